//! `maint on`: starts maintenance and waits until the addresses are no longer published.
//!
//! If too few other servers would remain, a safety rule keeps the address in the desired set, and the command cancels the
//! maintenance. When several servers enter maintenance at once, only as many cancel as are needed. Say that fra1 and par1
//! both do, and both are kept. par1 is the last by name, so it cancels, while fra1 waits and can then be removed. All nodes
//! agree on that order because they see the same tags.
//!
//! In the reply to `why`, an address's `shown` says that it is in the published set, and `publish` that it is in the desired
//! set. In the reply to `status`, an instance's `published` means the desired set.

use std::path::Path;
use std::time::{Duration, Instant};

use super::client::{Failure, reply_to};
use super::render;
use crate::check::AppState;
use crate::control::{Instance, Members, Request, Status, Switch, Why, WhyAddress, WhyJob};
use crate::delivery::inputs::tag::{self, Hash, Tag};
use crate::driver::os::console::print;
use crate::driver::os::exit;
use crate::membership::State;
use crate::tags::Name;
use crate::text::{duration, visible};

/// How long to wait for the removal. It allows for gossip, the handler's debounce and one run. A write at Hetzner can
/// take 17 s.
const WAIT_MAX: Duration = Duration::from_secs(30);
/// The time for a simultaneous command on another node to become known here.
const GOSSIP_DELAY: Duration = Duration::from_secs(1);
const POLL: Duration = Duration::from_millis(50);
/// The pause between two requests during a wait that may take an hour.
const SLOW_POLL: Duration = Duration::from_millis(300);
const CANCELLED: &str = ". The maintenance was cancelled; try again later";

/// The scope of the maintenance. The defaults are all apps and this node.
#[derive(Clone, Copy)]
pub struct Withdrawn<'a> {
    pub app: Option<&'a str>,
    pub node: Option<&'a str>,
}

/// An address that is still published.
struct StillPublished {
    text: String,
    /// Whether to cancel the maintenance, because waiting longer would not help and it would do harm.
    should_cancel: bool,
}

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

/// `maint on --wait`: waits for this server's turn, and then for the removal of its addresses. If that fails, no reboot
/// follows, so it cancels the maintenance.
pub fn in_turn(socket: &Path, request: &Request, wait: Duration) -> Result<u8, Failure> {
    let (start, mut printed) = (Instant::now(), String::new());
    loop {
        let reply = reply_to(socket, request)?;
        let Some(waiting) = reply.value["waiting"].as_str().map(visible) else {
            print(&render::done(&reply.parse()?));
            break;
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
    let app = if let Request::TakeTurn { app, .. } = request { app.clone() } else { None };
    let patience = wait.saturating_sub(start.elapsed()).max(WAIT_MAX);
    // Apps that were already down are not waited for. `min_up` may keep such an address in DNS, but a reboot costs its
    // visitors nothing more.
    let status: Status = reply_to(socket, &Request::Status { verbose: false })?.parse()?;
    let down: Vec<String> =
        status.overrides.into_iter().filter(|it| it.was_down).filter_map(|it| it.app).collect();
    let failure = match await_removal(socket, Withdrawn { app: app.as_deref(), node: None }, &down, patience)
    {
        Ok(None) => return Ok(exit::DONE),
        Ok(Some(kept)) => Failure::new(exit::REFUSED, kept.text),
        Err(failure) => failure,
    };
    reply_to(socket, &Request::CancelTurn { app })?;
    Err(Failure::new(failure.code, failure.text + CANCELLED))
}

/// Waits until the addresses are removed, except those of the apps in `except`. Returns an address that is still
/// published after `patience`, or that a safety rule keeps.
fn await_removal(
    socket: &Path,
    what: Withdrawn<'_>,
    except: &[String],
    patience: Duration,
) -> Result<Option<StillPublished>, Failure> {
    let start = Instant::now();
    let mut waited = false;
    // Since when a safety rule has kept the address, with no other server about to cancel its maintenance instead.
    let mut needed_since: Option<Instant> = None;
    loop {
        let mut why: Why = reply_to(socket, &Request::Why { app: None })?.require("apps")?.parse()?;
        why.apps.retain(|app| !except.contains(&app.name));
        let node = what.node.unwrap_or(&why.node);
        let Some((app, remaining)) = still_published(socket, &why, what.app, node)? else {
            if waited {
                print("no longer published\n");
            }
            return Ok(None);
        };
        let instances = instances(socket, app)?;
        let another_cancels = instances.iter().any(|other| is_kept_in_maint(other) && *other.node > *node);
        if !is_desired(remaining) || another_cancels {
            needed_since = None;
        } else if needed_since.is_none() {
            needed_since = Some(Instant::now());
        }

        let stays_needed = needed_since.is_some_and(|since| since.elapsed() >= GOSSIP_DELAY);
        if start.elapsed() >= patience || stays_needed {
            let text = visible(&still_published_text(&why, remaining)).into_owned();
            let should_cancel = should_cancel(&why, remaining, &instances, node);
            return Ok(Some(StillPublished { text, should_cancel }));
        }
        waited = true;
        std::thread::sleep(if start.elapsed() < WAIT_MAX { POLL } else { SLOW_POLL });
    }
}

/// Whether to cancel the maintenance of `node`, whose address `remaining` is still published.
fn should_cancel(why: &Why, remaining: &WhyAddress, instances: &[Instance], node: &str) -> bool {
    if instances.iter().all(|instance| instance.node == node) {
        return false; // No other server could take its visitors.
    }
    if is_desired(remaining) {
        return true; // A safety rule keeps the address, so waiting will not help.
    }
    // The removal is decided, but it cannot happen while this node may not act. A failed server stays in maintenance anyway.
    why.waiting.is_some() && instances.iter().any(|instance| instance.node == node && is_running(instance))
}

pub fn still_published_text(why: &Why, remaining: &WhyAddress) -> String {
    let reason = why.waiting.as_ref().unwrap_or(&remaining.why);
    let state = if remaining.shown == Some(true) { "is still" } else { "may still be" };
    format!("{} {state} published: {reason} (see `picored why`)", remaining.address)
}

/// Finds an app and an address of `node` that may still be published. Prefers one in the desired set.
pub fn still_published<'a>(
    socket: &Path,
    why: &'a Why,
    only_app: Option<&str>,
    node: &str,
) -> Result<Option<(&'a str, &'a WhyAddress)>, Failure> {
    let mut found = None;
    for app in why.apps.iter().filter(|app| only_app.is_none_or(|name| app.name == name)) {
        let in_doubt = app.jobs.iter().any(is_in_doubt);
        let mut own = app.addresses.iter().filter(|address| address.node == node);
        let Some(address) = own.find(|address| address.shown != Some(false) || in_doubt) else { continue };
        if app.jobs.is_empty() && !has_handler_elsewhere(socket, &app.name)? {
            continue;
        }
        if app.jobs.is_empty() && !is_desired(address) {
            let text = "this node has no handler for the app, so it cannot confirm that the address was \
                 removed: run `picored why` on a node that has the handler";
            return Err(Failure::new(exit::REFUSED, text.into()));
        }
        if found.is_none_or(|(_, earlier)| !is_desired(earlier)) {
            found = Some((app.name.as_str(), address));
        }
    }
    Ok(found)
}

/// Returns a warning if this node's address stays published although its app is forced down.
/// Watches for [`GOSSIP_DELAY`], because another server may be forced down at the same moment.
pub fn stays_published(socket: &Path, app: &str) -> Option<String> {
    let start = Instant::now();
    loop {
        let why: Why = reply_to(socket, &Request::Why { app: Some(app.into()) }).ok()?.parse().ok()?;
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

/// Ends this maintenance and leaves the node's other overrides in place.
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

/// Whether the latest run is unfinished or failed, so that it is unknown what DNS has. Each node's tag for the job has the
/// number of its last run and a hash of the set that it has published. The highest number is the latest run.
fn is_in_doubt(job: &WhyJob) -> bool {
    let tags = job.records.iter().filter_map(|(node, record)| Some((Tag::parse(record)?, node)));
    tags.max_by_key(|(tag, node)| (tag.number, *node)).is_some_and(|(tag, _)| tag.hash == Hash::Unknown)
}

/// Whether another node has a handler for the app: its record is among the tags.
fn has_handler_elsewhere(socket: &Path, app: &str) -> Result<bool, Failure> {
    let Members { members } = reply_to(socket, &Request::Members)?.require("members")?.parse()?;
    let is_of_app = |name: &str| match Name::parse(name) {
        Some(Name::Handler(key)) => tag::split_key(key).1 == Some(app),
        _ => false,
    };
    Ok(members.iter().any(|member| member.tags.keys().any(|name| is_of_app(name))))
}

fn instances(socket: &Path, name: &str) -> Result<Vec<Instance>, Failure> {
    let status: Status = reply_to(socket, &Request::Status { verbose: false })?.require("apps")?.parse()?;
    Ok(status.apps.into_iter().find(|app| app.name == name).map(|app| app.instances).unwrap_or_default())
}

pub fn is_desired(address: &WhyAddress) -> bool {
    address.publish == Some(true)
}

fn is_running(instance: &Instance) -> bool {
    instance.member.known().is_some_and(State::is_running)
}

/// Whether a safety rule keeps a running instance published although it is in maintenance.
fn is_kept_in_maint(instance: &Instance) -> bool {
    let is_in_maint = instance.state == AppState::Maint || instance.withdrawn_by.is_some();
    is_running(instance) && instance.published && is_in_maint
}
