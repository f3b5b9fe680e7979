//! `maint on`: starts maintenance and waits until the addresses are no longer published.
//!
//! `removal.rs` does the waiting, and says when the maintenance has to be cancelled because this server is needed. With
//! `--wait`, the command first waits for a *turn*, so that only one server is out at a time.
//!
//! The file also has the warning for an app that was forced down but stays published.

use std::path::Path;
use std::time::{Duration, Instant};

use super::published::is_desired;
use super::removal::{GOSSIP_DELAY, POLL, SLOW_POLL, StillPublished, WAIT_MAX, Withdrawn, await_removal};
use super::render;
use crate::control::{Request, Status, Switch, Why};
use crate::driver::os::console::print;
use crate::driver::os::exit;
use crate::text::{duration, visible};
use crate::tools::client::{Failure, reply_to};

/// Appended to the error message if the maintenance was cancelled.
const CANCELLED: &str = ". The maintenance was cancelled; try again later";

/// Starts the maintenance. It succeeds only once the addresses are removed, so that `picored maint on && poweroff` is
/// safe.
pub fn withdraw(socket: &Path, request: &Request, what: Withdrawn<'_>) -> Result<u8, Failure> {
    print(&render::done(&reply_to(socket, request)?.parse()?));
    let Some(StillPublished { mut text, should_cancel }) = await_removal(socket, what, &[], WAIT_MAX)? else {
        return Ok(exit::DONE);
    };
    if should_cancel {
        cancel(socket, what)?;
        text.push_str(CANCELLED);
    }
    Err(Failure::new(exit::REFUSED, text))
}

/// `maint on --wait`: waits for this server's turn, and then for the removal of its addresses.
///
/// If they are not removed, the command fails, and the caller will not go on to reboot. So the turn is cancelled, and
/// the server returns.
pub fn in_turn(socket: &Path, request: &Request, wait: Duration) -> Result<u8, Failure> {
    let start = Instant::now();
    await_turn(socket, request, wait)?;

    let app = if let Request::TakeTurn { app, .. } = request { app.clone() } else { None };
    let what = Withdrawn { app: app.as_deref(), node: None };
    let patience = wait.saturating_sub(start.elapsed()).max(WAIT_MAX);
    let down = apps_already_down(socket)?;
    let failure = match await_removal(socket, what, &down, patience) {
        Ok(None) => return Ok(exit::DONE),
        Ok(Some(kept)) => Failure::new(exit::REFUSED, kept.text),
        Err(failure) => failure,
    };
    reply_to(socket, &Request::CancelTurn { app })?;
    Err(Failure::new(failure.code, failure.text + CANCELLED))
}

/// Repeats the request for the turn until the daemon grants it, or `wait` has passed.
fn await_turn(socket: &Path, request: &Request, wait: Duration) -> Result<(), Failure> {
    let start = Instant::now();
    let mut printed = String::new();
    loop {
        let reply = reply_to(socket, request)?;
        let Some(waiting) = reply.value["waiting"].as_str().map(visible) else {
            print(&render::done(&reply.parse()?));
            return Ok(());
        };
        if start.elapsed() >= wait {
            let text = format!("gave up after {}: {waiting}", duration(wait));
            return Err(Failure::new(exit::REFUSED, text));
        }
        if waiting != printed {
            printed = waiting.into_owned();
            print(&format!("waiting: {printed}\n"));
        }
        std::thread::sleep(SLOW_POLL);
    }
}

/// The apps that were down when the turn began. They are not waited for: `min_up` may keep such an address in DNS, but a
/// reboot costs its visitors nothing more.
fn apps_already_down(socket: &Path) -> Result<Vec<String>, Failure> {
    let status: Status = reply_to(socket, &Request::Status { verbose: false })?.parse()?;
    Ok(status.overrides.into_iter().filter(|entry| entry.was_down).filter_map(|entry| entry.app).collect())
}

/// Returns a warning if this node's address stays published although its app is forced down.
/// Watches for [`GOSSIP_DELAY`], because another server may be forced down at the same moment.
pub fn stays_published(socket: &Path, app: &str) -> Option<String> {
    let start = Instant::now();
    loop {
        let why: Why = reply_to(socket, &Request::Why { app: Some(app.into()) }).ok()?.parse().ok()?;
        // The reply is about this one app. If it has no handler here, there is nothing to warn of.
        let addresses = &why.apps.iter().find(|app| !app.jobs.is_empty())?.addresses;
        if let Some(kept) = addresses.iter().find(|address| address.node == why.node && is_desired(address)) {
            return Some(format!("{} stays published: {}", kept.address, visible(&kept.why)));
        }
        if start.elapsed() >= GOSSIP_DELAY {
            return None;
        }
        std::thread::sleep(POLL);
    }
}

/// Ends this maintenance. The request's `exact` leaves the node's other overrides in place.
fn cancel(socket: &Path, what: Withdrawn<'_>) -> Result<(), Failure> {
    let [app, node] = [what.app, what.node].map(|name| name.map(str::to_owned));
    let (by, reason, for_secs) = (None, None, None);
    let request = Request::Maint { to: Switch::Off, exact: true, app, node, for_secs, reason, by };
    match reply_to(socket, &request) {
        // A refusal means that the maintenance has already ended.
        Err(failure) if failure.code != exit::REFUSED => Err(failure),
        _ => Ok(()),
    }
}
