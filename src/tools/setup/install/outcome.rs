//! After the change: waits until this server works in its cluster, and shows what DNS answers.

use core::time::Duration;
use std::time::Instant;

use super::server::{self, Server, ask_daemon};
use super::terminal::say;
use super::wanted::{self, Wanted};
use crate::check::AppState;
use crate::config::Config;
use crate::control::{Flag, Member, Members, Request, Status, TestResult, Why};
use crate::delivery::Phase;
use crate::driver::os::console::{has_colour, print};
use crate::encoding::json;
use crate::membership::State;
use crate::tags::Name;
use crate::tools::commands::screen;
use crate::tools::lookup::{self, Client};

/// For `settle`, the first checks, `hold_up` and a handler's run.
const PATIENCE: Duration = Duration::from_secs(120);
/// For a daemon or a name server that works.
pub const SHORT_PATIENCE: Duration = Duration::from_secs(20);
const PAUSE: Duration = Duration::from_millis(500);
const NO_ANSWER: &str = "it does not answer; see its log";

/// Returns once the servers whose picored has `answered` are members.
pub fn join(server: &mut Server, wanted: &Wanted, answered: &[String]) -> Result<(), String> {
    let Members { members } = ask_daemon(&Request::Members).unwrap_or_default();
    for Member { name, state, .. } in &members {
        if wanted.retired.contains(name) || (*state == State::Left && !wanted::lists(&wanted.config, name)) {
            let _ = server.shell.call(&["ask", "forget", name]);
        }
    }

    retry(SHORT_PATIENCE, || {
        status()?;
        let peers = server::peers();
        let is_met =
            |name: &&String| peers.iter().any(|peer| peer.name == **name && server::is_running(peer));
        match answered.iter().find(|name| !is_met(name)) {
            Some(name) => Err(format!("it has not joined {name}. See `picored status`")),
            None => Ok(()),
        }
    })
}

/// The other servers of the file that are no members.
pub fn absent(config: &Config) -> Vec<String> {
    let peers = server::peers();
    let others = config.servers.iter().map(|entry| entry.name.to_string());
    let others = others.filter(|name| **name != *config.agent.membership.node);
    others.filter(|name| peers.iter().all(|peer| peer.name != *name)).collect()
}

pub fn note_unlisted(config: &Config) {
    let peers = server::peers();
    for Member { name, .. } in peers.iter().filter(|peer| !wanted::lists(config, &peer.name)) {
        say(&format!(
            "Note: {name} is a member, but not in the file. To retire it, run `picored uninstall --leave` there."
        ));
    }
}

/// Waits until DNS follows the file.
pub fn publish(server: &mut Server, config: &Config) -> Result<(), String> {
    say("Waiting for the checks and for DNS.");
    if !wait_for(has_settled)? {
        return Ok(());
    }
    // A reload alone does not run a handler whose settings have changed.
    if server.status.is_some() {
        let _ = server.shell.call(&["ask", "sync"]);
    }
    if wait_for(is_published)? {
        show_answers(config, &status()?);
    }
    Ok(())
}

/// Returns false if another server is down, or fails meanwhile, and that takes long. It is no fault of this install.
fn wait_for(test: fn() -> Result<(), String>) -> Result<bool, String> {
    let began = Instant::now();
    retry(PATIENCE, || match test() {
        Err(_) if began.elapsed() > SHORT_PATIENCE && !server::peers().iter().all(server::is_running) => {
            Ok(false)
        }
        result => result.map(|()| true),
    })
}

/// The other servers of the file that run.
pub fn running_servers(config: &Config) -> Vec<String> {
    let running = server::peers().into_iter().filter(server::is_running).map(|peer| peer.name);
    running.filter(|name| !config.servers.is_empty() && wanted::lists(config, name)).collect()
}

/// The running servers of the file whose set-up or settings for DNS differ from this one's.
pub fn with_other_file(config: &Config) -> Vec<String> {
    let Members { members } = ask_daemon(&Request::Members).unwrap_or_default();
    let Some(own) = members.iter().find(|member| member.is_self) else { return Vec::new() };

    let differs_in = |member: &Member, tag: Name<'_>| {
        let name = tag.to_string();
        own.tags.get(&name).zip(member.tags.get(&name)).is_some_and(|(own, other)| own != other)
    };
    let mut others = Vec::from_iter(members.iter().filter(|member| wanted::lists(config, &member.name)));
    others.retain(|member| differs_in(member, Name::Fingerprint) || differs_in(member, Name::Setup));
    others.into_iter().filter(|member| server::is_running(member)).map(|member| member.name.clone()).collect()
}

/// `sync` publishes what this server knows, so it must know all.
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

/// Whether the handlers are done with each app that is up here, and have published this server if they are going to.
fn is_published() -> Result<(), String> {
    let status = status()?;
    let why: Why = ask_daemon(&Request::Why { app: None }).ok_or(NO_ANSWER)?;

    for app in status.apps.iter().filter(|app| app.state == AppState::Up) {
        let Some(explained) = why.apps.iter().find(|one| one.name == app.name && !one.jobs.is_empty()) else {
            continue;
        };
        if let Some(job) = explained.jobs.iter().find(|job| job.phase != Phase::Idle) {
            let reason = job.waits.as_deref().or(job.said.as_deref()).unwrap_or("see `picored status`");
            return Err(format!("the handler {} is not done: {reason}", job.handler));
        }

        let is_withdrawn =
            app.instances.iter().any(|one| one.node == status.node && one.withdrawn_by.is_some());
        for address in explained.addresses.iter().filter(|address| address.node == status.node) {
            let is_backup = address.flags.iter().any(|flag| *flag == Flag::Backup);
            if address.shown != Some(true) && !is_backup && !is_withdrawn {
                return Err(format!("{} is not published: {}", address.address, address.why));
            }
        }
    }
    Ok(())
}

/// A provider may take minutes. The daemon goes on comparing, so a difference is no failure here.
fn show_answers(config: &Config, status: &Status) {
    let mut client = Client::default();
    let deadline = Instant::now() + SHORT_PATIENCE;

    for managed in lookup::managed(config) {
        let name = &managed.name;
        let apps = status.apps.iter().filter(|app| managed.handler.has_app(&app.name));
        let published = Vec::from_iter(apps.flat_map(|app| app.publish.iter().flatten()));

        let (Ok(line) | Err(line)) = retry(deadline.saturating_duration_since(Instant::now()), || {
            let Some(answer) = client.look_up(&managed) else {
                return Ok(format!("DNS is not confirmed: no name server answers for {name}."));
            };
            if answer.is_proxied {
                return Ok(format!("Cloudflare's proxy answers for {name}."));
            }

            let expected =
                published.iter().filter(|addr| addr.parse().is_ok_and(|ip| managed.has_type_of(ip)));
            let agrees = expected.count() == answer.addresses.len()
                && answer.addresses.iter().all(|addr| published.contains(&addr));
            let line = format!("DNS answers {} for {name}", screen::or_dash(&answer.addresses.join(", ")));
            if agrees { Ok(line + ".") } else { Err(line + ", and has not followed yet.") }
        });
        say(&line);
    }
}

/// Only a real message shows that it is taken. The daemon refuses a test while the handler is sending an alert.
pub fn send_test_alert(server: &mut Server, handler: &str) -> Result<(), String> {
    let result = retry(SHORT_PATIENCE, || {
        let (Ok(said) | Err(said)) = server.shell.call(&["ask", "test-handler", handler, "--send", "--json"]);
        json::read::<TestResult>(&said).ok().filter(|result| !result.handler.is_empty()).ok_or(said)
    })?;

    if !result.succeeded {
        return Err(format!("the handler {handler} cannot send alerts: {}", result.output.trim()));
    }
    say(&format!("Sent a test alert by {handler}; check that it arrives."));
    Ok(())
}

pub fn show_status() {
    if let Some(status) = ask_daemon(&Request::Status { verbose: false }) {
        print(&format!("\n{}", screen::status(&status, false, has_colour())));
    }
}

fn status() -> Result<Status, String> {
    server::status().ok_or(NO_ANSWER.into())
}

/// Returns the last error when the time is over.
pub fn retry<T>(time: Duration, mut attempt: impl FnMut() -> Result<T, String>) -> Result<T, String> {
    let deadline = Instant::now() + time;
    loop {
        match attempt() {
            Err(_) if Instant::now() < deadline => std::thread::sleep(PAUSE),
            result => return result,
        }
    }
}
