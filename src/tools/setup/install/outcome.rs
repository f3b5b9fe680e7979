//! The waits of `install` after the change: until this server has joined its cluster, and until DNS has it.
//!
//! A *former* server is one that the new file no longer lists. A new server whose web port nobody could test beforehand stays
//! out of DNS until a peer has reached it, which is its *admission*.

use core::time::Duration;
use std::time::Instant;

use super::server::LocalServer;
use crate::check::AppState;
use crate::control::{Member, Request, Status};
use crate::driver::os::console::{has_colour, print};
use crate::membership::State;
use crate::tags::Name;
use crate::tools::commands::screen;
use crate::tools::host::terminal::say;
use crate::tools::setup::daemon::{self, retry};
use crate::tools::setup::facts::is_running;
use crate::tools::setup::plan::members::Former;
use crate::tools::setup::verify::{self, Expected};

/// How long to wait for all that must happen before this server is published: the new daemon's `settle` time, in which
/// it makes no changes, the first checks, the hold of a server that has just come up, and a handler's run.
const PATIENCE: Duration = Duration::from_mins(2);
/// How long to wait for a daemon or a name server that works normally.
const SHORT_PATIENCE: Duration = Duration::from_secs(20);
/// How long to wait for a new server's admission, which takes a quorum, the first checks and two probes.
const ADMISSION_PATIENCE: Duration = Duration::from_secs(45);

/// Runs `picored forget` for each former server. Errors are ignored, because the daemon refuses to forget a member that
/// still runs.
pub fn forget(server: &mut LocalServer, former: &[Former]) {
    for Former { name, .. } in former {
        let _ = server.shell.call(&["ask", "forget", name]);
    }
}

/// Waits until this server has joined the servers in `answered`, whose picored has answered `doctor`'s tests before the
/// change.
pub fn wait_to_join(answered: &[String]) -> Result<(), String> {
    retry(SHORT_PATIENCE, || {
        status()?; // Fails while the daemon does not answer.
        let peers = daemon::peers();
        let is_met = |name: &&String| peers.iter().any(|peer| peer.name == **name && is_running(peer));
        match answered.iter().find(|name| !is_met(name)) {
            Some(name) => Err(format!("it has not joined {name}. See `picored status`")),
            None => Ok(()),
        }
    })
}

/// Waits until another server has reached this server's web port. It returns at once unless this server is new.
pub fn wait_for_admission() -> Result<(), String> {
    // A server has the tag `Newcomer` until its admission.
    let is_waiting =
        |member: &Member| member.is_self && member.tags.get(&Name::Newcomer.to_string()).is_some();
    retry(ADMISSION_PATIENCE, || {
        if !daemon::members().iter().any(is_waiting) {
            return Ok(());
        }
        // The others test a web port only while they may act.
        Err(match status()?.waiting {
            Some(reason) => format!("it stays out of DNS until the cluster can make changes: {reason}"),
            None => NOT_ADMITTED.into(),
        })
    })
}

/// Waits until the handlers have published what the file asks for, which is `expected`, and prints what DNS answers. It
/// is no failure if the name servers still have the old records, because a provider may take minutes, and the daemon
/// keeps watching them.
pub fn wait_for_dns(server: &mut LocalServer, expected: &Expected) -> Result<(), String> {
    say("Waiting for the checks and for DNS.");
    if wait_for(&has_settled)? == WaitEnd::PeerIsDown {
        return Ok(());
    }
    // A daemon that ran before the install was perhaps only reloaded, which does not run a handler whose settings have
    // changed. So `picored sync` is run.
    if server.facts.status.is_some() {
        let _ = server.shell.call(&["ask", "sync"]);
    }
    if wait_for(&|| handlers_are_done(expected))? == WaitEnd::PeerIsDown {
        return Ok(());
    }

    let (Ok(lines) | Err(lines)) = retry(SHORT_PATIENCE, || {
        let outlook = verify::dns(expected);
        let late =
            Vec::from_iter(outlook.faults.iter().map(|fault| format!("{fault}. DNS has not changed yet.")));
        if late.is_empty() { Ok(outlook.answers) } else { Err(late) }
    });
    say(&lines.join("\n"));
    Ok(())
}

/// Fails with the first thing that this server's handlers still have to do.
fn handlers_are_done(expected: &Expected) -> Result<(), String> {
    match verify::handlers(expected).faults.into_iter().next() {
        Some(fault) => Err(fault),
        None => Ok(()),
    }
}

/// How a wait has ended without an error.
#[derive(PartialEq)]
enum WaitEnd {
    Passed,
    /// The test still fails, but another server is down, which is not the fault of this install.
    PeerIsDown,
}

/// Repeats `test` until it passes. If another server is down, it gives up after [`SHORT_PATIENCE`], without an error.
fn wait_for(test: &dyn Fn() -> Result<(), String>) -> Result<WaitEnd, String> {
    let began = Instant::now();
    retry(PATIENCE, || match test() {
        Err(_) if began.elapsed() > SHORT_PATIENCE && !daemon::peers().iter().all(is_running) => {
            Ok(WaitEnd::PeerIsDown)
        }
        result => result.map(|()| WaitEnd::Passed),
    })
}

/// Fails until the daemon may act and has a check result from every live server. `sync` must wait for that, because it
/// publishes what this server knows.
fn has_settled() -> Result<(), String> {
    let status = status()?;
    if let Some(reason) = status.waiting {
        return Err(format!("it makes no changes: {reason}"));
    }

    for app in &status.apps {
        let mut running = app.instances.iter().filter(|one| one.member == State::Alive);
        if let Some(instance) = running.find(|instance| instance.state == AppState::Unknown) {
            return Err(format!("{} has no check result on {}", app.name, instance.node));
        }
    }
    Ok(())
}

/// Prints the output of `picored status`, if the daemon answers.
pub fn show_status() {
    if let Some(status) = daemon::ask(&Request::Status { verbose: false }) {
        print(&format!("\n{}", screen::status(&status, false, has_colour())));
    }
}

fn status() -> Result<Status, String> {
    daemon::status().ok_or("it does not answer; see its log".into())
}

const NOT_ADMITTED: &str = "no other server reaches its web port, so it stays out of DNS. Open that port in this server's \
    firewall and its provider's, and the server is published within a minute. If the firewall is to admit only a CDN, write \
    \"outside\": \"off\" in the app";
