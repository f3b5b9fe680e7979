//! Waits until the addresses of a server in maintenance have left DNS, and decides whether to cancel if they do not.
//!
//! If too few other servers would remain, a safety rule keeps the address in the desired set, and `maint on` cancels the
//! maintenance. When several servers enter maintenance at once, only as many cancel as are needed. Say that fra1 and par1
//! both do, and both are kept. par1 is the last by name, so it cancels, while fra1 waits and can then be removed. All nodes
//! agree on that order because they see the same tags.

use std::path::Path;
use std::time::{Duration, Instant};

use super::published::{is_desired, still_published, still_published_text};
use crate::check::AppState;
use crate::control::{Instance, Request, Status, Why, WhyAddress};
use crate::driver::os::console::print;
use crate::membership::State;
use crate::text::visible;
use crate::tools::client::{Failure, reply_to};

/// How long to wait for the removal. It allows for gossip, the handler's debounce and one run. A write at Hetzner can
/// take 17 s.
pub const WAIT_MAX: Duration = Duration::from_secs(30);
/// The time for a simultaneous command on another node to become known here.
pub const GOSSIP_DELAY: Duration = Duration::from_secs(1);
/// The pause between two requests to the daemon.
pub const POLL: Duration = Duration::from_millis(50);
/// The pause between two requests during a wait that may take an hour.
pub const SLOW_POLL: Duration = Duration::from_millis(300);

/// What the maintenance covers.
#[derive(Clone, Copy)]
pub struct Withdrawn<'a> {
    /// `None` means all apps.
    pub app: Option<&'a str>,
    /// `None` means this node.
    pub node: Option<&'a str>,
}

/// An address that is still published.
pub struct StillPublished {
    /// The message for the operator, with the address and the reason.
    pub text: String,
    /// Whether the maintenance should be cancelled. The function `should_cancel` has the rules.
    pub should_cancel: bool,
}

/// Waits until the addresses are removed, and then returns `None`. The apps in `except` are not waited for. It gives up
/// and returns an address if that is still published after `patience`, or if a safety rule keeps it.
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
        // Another server is kept too, and comes later by name. That one cancels its maintenance, so this one goes on
        // waiting.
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
        // This is the only server of the app, so cancelling would not help: no other could ever take its visitors.
        return false;
    }
    if is_desired(remaining) {
        return true; // A safety rule keeps the address, so waiting will not help.
    }
    // The address is to be removed, but `waiting` says that this node may make no changes now. Then the maintenance is
    // cancelled, unless the server is not running anyway.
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
    // `withdrawn_by` is set if the maintenance was ordered on another node.
    let is_in_maint = instance.state == AppState::Maint || instance.withdrawn_by.is_some();
    // In the reply to `status`, `published` means the desired set.
    is_running(instance) && instance.published && is_in_maint
}
