//! Waits until the addresses of a server in maintenance have left DNS, and decides whether to cancel if they do not.
//!
//! If too few other servers would remain, a safety rule keeps the address in the desired set, and `maint on` cancels the
//! maintenance. When several servers enter maintenance at once, only as many cancel as are needed. Say that fra1 and par1
//! both do, and both are kept. par1 is the last by name, so it cancels, while fra1 waits and can then be removed. All nodes
//! agree on that order because they see the same tags.

use std::path::Path;
use std::time::{Duration, Instant};

use super::client::{Failure, reply_to};
use super::published::{is_desired, still_published, still_published_text};
use crate::check::AppState;
use crate::control::{Instance, Request, Status, Why, WhyAddress};
use crate::driver::os::console::print;
use crate::membership::State;
use crate::text::visible;

/// How long to wait for the removal. It allows for gossip, the handler's debounce and one run. A write at Hetzner can
/// take 17 s.
pub const WAIT_MAX: Duration = Duration::from_secs(30);
/// The time for a simultaneous command on another node to become known here.
pub const GOSSIP_DELAY: Duration = Duration::from_secs(1);
pub const POLL: Duration = Duration::from_millis(50);
/// The pause between two requests during a wait that may take an hour.
pub const SLOW_POLL: Duration = Duration::from_millis(300);

/// The scope of the maintenance. The defaults are all apps and this node.
#[derive(Clone, Copy)]
pub struct Withdrawn<'a> {
    pub app: Option<&'a str>,
    pub node: Option<&'a str>,
}

/// An address that is still published.
pub struct StillPublished {
    pub text: String,
    /// Whether to cancel the maintenance, because waiting longer would not help and it would do harm.
    pub should_cancel: bool,
}

/// Waits until the addresses are removed, except those of the apps in `except`. Returns an address that is still
/// published after `patience`, or that a safety rule keeps.
pub fn await_removal(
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

/// The app's instances on all servers.
fn instances(socket: &Path, name: &str) -> Result<Vec<Instance>, Failure> {
    let status: Status = reply_to(socket, &Request::Status { verbose: false })?.require("apps")?.parse()?;
    Ok(status.apps.into_iter().find(|app| app.name == name).map(|app| app.instances).unwrap_or_default())
}

fn is_running(instance: &Instance) -> bool {
    instance.member.known().is_some_and(State::is_running)
}

/// Whether a safety rule keeps a running instance published although it is in maintenance.
fn is_kept_in_maint(instance: &Instance) -> bool {
    let is_in_maint = instance.state == AppState::Maint || instance.withdrawn_by.is_some();
    // In the reply to `status`, `published` means the desired set.
    is_running(instance) && instance.published && is_in_maint
}
