//! Finds configured addresses that no longer lead to this server. It prints nothing about addresses that work.

use core::net::IpAddr;
use std::path::Path;

use super::report::{DoctorReport, Test};
use crate::collections::sorted_set;
use crate::config::Config;
use crate::control::{Request, Status};
use crate::driver::blocking;
use crate::driver::net::advertise;
use crate::safety::verify::PROBE_TIMEOUT;
use crate::tools::client;

const ADVICE: &str =
    "If the address has changed, correct it in \"nodes\" and deploy, or install on each server";

/// Reports this server's configured addresses that do not lead to it.
///
/// An address that is on none of this machine's interfaces may be out of date, or may be behind NAT. Only the running
/// daemon can tell which, and it lists the out-of-date ones as *lost*. So only a lost address is a failure. With
/// `is_staged`, even that is only a note, because the file is about to be installed and may be the repair.
pub fn own(report: &mut DoctorReport, path: &Path, config: &Config, is_staged: bool) {
    report.begin(Test::Address, "");
    let configured = configured(config);
    let lost = lost_addresses(path).unwrap_or_default();

    for &addr in &configured {
        // If this machine no longer has the public address `addr`, `successor` is the public address that it has
        // instead. That is ignored if the file lists it too.
        let successor = advertise::public_successor(addr).filter(|new| !configured.contains(new));
        let instead = successor.map(|new| format!(", which has {new}")).unwrap_or_default();

        let advice = match &config.host {
            Some(host) if config.agent.changing_address == Some(addr) => {
                format!("If the address has changed, check that the dynamic DNS has updated {host}")
            }
            _ => ADVICE.into(),
        };

        if lost.contains(&addr.to_string()) {
            let text = format!("{addr} does not lead to this server{instead}");
            if is_staged {
                report.note(&format!("{text}. {advice}"));
            } else {
                report.fail(&text, &format!("{advice}. Otherwise check the interface and the firewalls."));
            }
        } else if successor.is_some() && fails_verify(config, addr) {
            report.note(&format!("{addr} does not answer, and is not on this server{instead}. {advice}"));
        }
    }
}

/// All addresses that the file gives for this server.
fn configured(config: &Config) -> Vec<IpAddr> {
    let mut addrs = config.agent.publish.clone();
    addrs.extend(config.advertise.map(|addr| addr.ip()));
    for app in config.agent.apps.iter().filter(|app| app.check.is_served()) {
        addrs.extend(&app.publish);
    }
    sorted_set(addrs)
}

/// The addresses that the running daemon has found not to lead to this server.
fn lost_addresses(config: &Path) -> Option<Vec<String>> {
    let reply = client::reply_to(&client::named(config).control, &Request::Status { verbose: false }).ok()?;
    Some(reply.parse::<Status>().ok()?.lost_addresses)
}

/// Whether the request that the peers use to verify this server fails at `addr`. It is taken from the first app that
/// has a `verify`. Without one, the answer is false.
fn fails_verify(config: &Config, addr: IpAddr) -> bool {
    let mut served = config.agent.apps.iter().filter(|app| app.check.is_served());
    let verify = served.find_map(|app| app.policy.verify.as_ref());
    verify.is_some_and(|verify| !blocking::attempt(&verify.target(addr), PROBE_TIMEOUT).passed())
}
