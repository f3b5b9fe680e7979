//! After the change: waits until this server works in its cluster, and shows what DNS answers.
//!
//! The operator installs on one server after another, so the others may not be ready. One is *absent* if the file lists it
//! but it is no member yet. A *former* server is one that the new file no longer lists. A new server whose web port nobody
//! could test beforehand stays out of DNS until a peer has reached it, which is its *admission*.

use core::time::Duration;
use std::time::Instant;

use super::server::LocalServer;
use super::terminal::say;
use super::wanted;
use crate::check::AppState;
use crate::config::Config;
use crate::control::{Member, Request, Status};
use crate::driver::os::console::{has_colour, print};
use crate::membership::State;
use crate::tags::Name;
use crate::tools::commands::screen;
use crate::tools::setup::daemon::{self, retry};
use crate::tools::setup::facts::is_running;
use crate::tools::setup::plan::members::Former;
use crate::tools::setup::verify::{self, Expected};

/// How long to wait for `settle`, the first checks, `hold_up` and a handler's run.
const PATIENCE: Duration = Duration::from_secs(120);
/// How long to wait for a daemon or a name server that works normally.
const SHORT_PATIENCE: Duration = Duration::from_secs(20);
/// How long to wait for a new server's admission, which takes a quorum, the first checks and two probes.
const ADMISSION_PATIENCE: Duration = Duration::from_secs(45);

/// Makes the daemon forget the former servers. Errors are ignored, because it refuses that for a member that still
/// runs.
pub fn forget(server: &mut LocalServer, former: &[Former]) {
    for Former { name, .. } in former {
        let _ = server.shell.call(&["ask", "forget", name]);
    }
}

/// Waits until the servers in `answered`, whose picored has answered the tests, are running members.
pub fn join(answered: &[String]) -> Result<(), String> {
    retry(SHORT_PATIENCE, || {
        status()?;
        let peers = daemon::peers();
        let is_met = |name: &&String| peers.iter().any(|peer| peer.name == **name && is_running(peer));
        match answered.iter().find(|name| !is_met(name)) {
            Some(name) => Err(format!("it has not joined {name}. See `picored status`")),
            None => Ok(()),
        }
    })
}

/// The file's other servers that are not members of the cluster.
pub fn absent(config: &Config) -> Vec<String> {
    let peers = daemon::peers();
    let others = config.servers.iter().map(|entry| entry.name.to_string());
    let others = others.filter(|name| **name != *config.agent.membership.node);
    others.filter(|name| peers.iter().all(|peer| peer.name != *name)).collect()
}

pub fn note_unlisted(config: &Config) {
    let peers = daemon::peers();
    for Member { name, .. } in peers.iter().filter(|peer| !wanted::lists(config, &peer.name)) {
        say(&format!(
            "Note: {name} is a member, but not in the file. To retire it, run `picored uninstall --leave` there."
        ));
    }
}

/// Waits until another server has reached this server's web port. It returns at once unless this server is new.
pub fn be_admitted() -> Result<(), String> {
    let is_waiting =
        |member: &Member| member.is_self && member.tags.get(&Name::Newcomer.to_string()).is_some();
    retry(ADMISSION_PATIENCE, || {
        if daemon::members().iter().any(is_waiting) { Err(NOT_ADMITTED.into()) } else { Ok(()) }
    })
}

/// Waits until DNS has what the file asks for. A slow provider is not a failure, because it may take minutes and the
/// daemon keeps comparing.
pub fn publish(server: &mut LocalServer, expected: &Expected) -> Result<(), String> {
    say("Waiting for the checks and for DNS.");
    if wait_for(&has_settled)? == WaitEnd::PeerIsDown {
        return Ok(());
    }
    // A reload alone does not run a handler whose settings have changed.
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

/// Repeats `test` until it passes. It gives up early if another server is down.
fn wait_for(test: &dyn Fn() -> Result<(), String>) -> Result<WaitEnd, String> {
    let began = Instant::now();
    retry(PATIENCE, || match test() {
        Err(_) if began.elapsed() > SHORT_PATIENCE && !daemon::peers().iter().all(is_running) => {
            Ok(WaitEnd::PeerIsDown)
        }
        result => result.map(|()| WaitEnd::Passed),
    })
}

/// The file's other servers that are running members.
pub fn running_servers(config: &Config) -> Vec<String> {
    let running = daemon::peers().into_iter().filter(is_running).map(|peer| peer.name);
    running.filter(|name| !config.servers.is_empty() && wanted::lists(config, name)).collect()
}

/// The running servers of the file whose set-up or settings for DNS differ from this one's.
pub fn with_other_file(config: &Config) -> Vec<String> {
    let members = daemon::members();
    let Some(own) = members.iter().find(|member| member.is_self) else { return Vec::new() };

    let differs_in = |member: &Member, tag: Name<'_>| {
        let name = tag.to_string();
        own.tags.get(&name).zip(member.tags.get(&name)).is_some_and(|(own, other)| own != other)
    };
    let mut others = Vec::from_iter(members.iter().filter(|member| wanted::lists(config, &member.name)));
    // Both tags are hashes of parts of a member's configuration. A tag that either side lacks shows no difference.
    others.retain(|member| differs_in(member, Name::Fingerprint) || differs_in(member, Name::Setup));
    others.into_iter().filter(|member| is_running(member)).map(|member| member.name.clone()).collect()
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
