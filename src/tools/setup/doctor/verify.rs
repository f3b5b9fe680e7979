//! Tries each app's `verify` at the other servers.
//!
//! An app's `verify` is the request with which the daemon tests a failed member's app at its public address. If a firewall
//! blocks it, a server is taken out of DNS as soon as its picored stops, although its site works.

use core::net::SocketAddr;
use std::io::{self, ErrorKind};

use mio::net::TcpStream;

use super::report::{DoctorReport, Test};
use crate::check::attempt::{Outcome, Target};
use crate::config::Config;
use crate::driver::blocking;
use crate::driver::os::clock::wait_until;
use crate::safety::verify::PROBE_TIMEOUT;

/// A TCP connection attempt at one address of another server. It only finds out quickly whether the port is open. If it
/// is, the real request follows.
struct PortProbe<'a> {
    server: &'a str,
    /// The app's `verify` request for this address.
    target: Target,
    stream: io::Result<TcpStream>,
}

/// Tries each app's `verify` at each other server. A failure is only a note, because the operator may want a firewall
/// that admits only a CDN. A closed port is reported once, even if several apps share it.
pub fn others(report: &mut DoctorReport, config: &Config) {
    // The addresses with ports that did not answer, and are not tried again for another app.
    let mut unreachable = Vec::new();
    for app in &config.agent.apps {
        let (name, Some(verify)) = (&app.check.name, &app.policy.verify) else { continue };
        let mut probes = Vec::new();
        for server in config.servers.iter().filter(|it| *it.name != *config.agent.membership.node) {
            for target in server.addresses(name).iter().map(|&addr| verify.target(addr)) {
                let Some(addr) = target.addr().filter(|addr| !unreachable.contains(addr)) else { continue };
                probes.push(PortProbe { server: &server.name, target, stream: TcpStream::connect(addr) });
            }
        }
        // All connect at once, so a firewall that drops packets costs one timeout.
        wait_until(PROBE_TIMEOUT, &mut || probes.iter_mut().filter_map(PortProbe::pending).count() == 0);
        for of_server in probes.chunk_by_mut(|a, b| a.server == b.server) {
            report.begin(Test::Verify, of_server[0].server);
            report_server(report, name, of_server, &mut unreachable);
        }
    }
}

/// Reports the probes of one server. One address that answers is enough, as it is for the daemon. If none does, they
/// are all added to `unreachable`.
fn report_server(
    report: &DoctorReport,
    app: &str,
    probes: &mut [PortProbe<'_>],
    unreachable: &mut Vec<SocketAddr>,
) {
    let mut failure = None;
    for probe in &mut *probes {
        let outcome = probe.outcome();
        let text = format!("{}: {}", probe.target, outcome.text());
        match outcome {
            _ if outcome.passed() => return report.ok(&text),
            // The port is open, but the answer is not the expected one. That is no fault of the firewall.
            Outcome::Wrong(_) | Outcome::Mismatch(..) | Outcome::NoStatus(_) => {
                return report.ok(&format!("{text}, which counts if the other servers answer so too"));
            }
            Outcome::ServerError(_) => {
                let server = probe.server;
                return report.ok(&format!(
                    "{text}; the port is open, but {app} fails, so run `picored doctor` on {server}"
                ));
            }
            _ if failure.is_none() => failure = Some(text),
            _ => {}
        }
    }
    unreachable.extend(probes.iter().filter_map(|probe| probe.target.addr()));
    report.note(&format!(
        "{}. If picored crashes on {}, that server is removed although {app} is healthy. Let the servers reach \
         each other's port in the firewall, or correct \"verify\"",
        failure.unwrap_or_default(),
        probes[0].server
    ));
}

impl PortProbe<'_> {
    /// Returns the "not connected" error while the connection is under way, and `None` once it is made or has failed.
    fn pending(&mut self) -> Option<io::Error> {
        if let Ok(Some(error)) = self.stream.as_ref().ok()?.take_error() {
            self.stream = Err(error);
        }
        self.stream.as_ref().ok()?.peer_addr().err()
    }

    /// Ends the connection attempt. If it has succeeded, this makes the real request, and returns its outcome.
    fn outcome(&mut self) -> Outcome {
        let timeout = || Err(ErrorKind::TimedOut.into());
        if self.pending().is_some() {
            self.stream = timeout();
        }
        // Close the connection before the real request, because a simple server answers one client at a time. The error
        // that takes its place is only a placeholder.
        match core::mem::replace(&mut self.stream, timeout()).map(drop) {
            Ok(()) => blocking::attempt(&self.target, PROBE_TIMEOUT),
            Err(error) => Outcome::Fail(blocking::why(&error, PROBE_TIMEOUT).into()),
        }
    }
}
