//! The phases of the shutdown. `stop` and `restart` go from `NotRequested` through `Stopping` to `Ended`. `leave` goes
//! through `Withdrawing` and `Leaving` instead.
//!
//! The other nodes normally remove a leaving node's addresses from DNS. But the last node has nobody to do it, and a safety rule
//! may keep an address. The reply to `leave` then tells the operator to remove them by hand.

use core::net::IpAddr;

use crate::agent::Facts;
use crate::collections::sorted_set;
use crate::control::Lifecycle;
use crate::delivery::{AppDecision, Mode};
use crate::time::Instant;

/// The phase of the shutdown.
pub enum Shutdown {
    /// Nobody has asked the agent to stop, restart or leave.
    NotRequested,
    /// Waiting for running handlers, whose timeouts limit the wait.
    Stopping {
        /// Set if picored starts again afterwards.
        restart: bool,
        /// Set while the exit waits for the peers to learn the result of this node's last run.
        until: Option<Instant>,
    },
    /// This node's apps are announced as in maintenance. It leaves at `until`, which a handler's run on any
    /// node can postpone up to `latest`.
    Withdrawing { until: Instant, latest: Instant },
    /// Waiting for the leave message to spread.
    Leaving {
        /// After this time only a running handler delays the exit. `None` once it has passed.
        give_up: Option<Instant>,
        /// Set once the message has spread, or the time is up.
        done: bool,
        /// This node's addresses that are still in DNS, for the final reply.
        left_behind: LeftBehind,
    },
    /// `Action::Exit` or `Action::Restart` was queued.
    Ended,
}

impl Shutdown {
    /// When the current phase ends or has to be looked at again.
    pub fn deadline(&self) -> Option<Instant> {
        match self {
            Self::Stopping { until, .. } => *until,
            Self::Withdrawing { until, .. } => Some(*until),
            // A handler that runs beyond this has its own deadlines.
            Self::Leaving { give_up, .. } => *give_up,
            _ => None,
        }
    }
    pub fn is_leaving(&self) -> bool {
        matches!(self, Self::Withdrawing { .. } | Self::Leaving { .. })
    }
    /// Notes that the leave message has spread.
    pub fn leave_done(&mut self) {
        if let Self::Leaving { done, .. } = self {
            *done = true;
        }
    }
    /// Refuses commands that would run a handler during the shutdown.
    pub fn allows_runs(&self) -> Result<(), String> {
        match self {
            Self::NotRequested => Ok(()),
            _ => Err(format!("this node is {} and starts no more handlers", self.phase())),
        }
    }
    /// Refuses `picored join` during the shutdown.
    pub fn allows_joins(&self) -> Result<(), String> {
        match self {
            Self::NotRequested => Ok(()),
            _ => Err(format!("this node is {} and cannot join others", self.phase())),
        }
    }
    /// The phase as replies name it.
    pub fn phase(&self) -> Lifecycle {
        match self {
            Self::NotRequested => Lifecycle::Running,
            Self::Stopping { restart: true, .. } => Lifecycle::Restarting,
            Self::Stopping { .. } | Self::Ended => Lifecycle::Stopping,
            Self::Withdrawing { .. } | Self::Leaving { .. } => Lifecycle::Leaving,
        }
    }
}

/// Addresses that a node leaves behind when it leaves.
#[derive(Default)]
pub struct LeftBehind {
    pub addrs: Vec<String>,
    /// False if it is uncertain whether they are published.
    is_known: bool,
    /// Why they stay, and what the operator can do.
    why: String,
}

impl LeftBehind {
    /// The reply to `leave`.
    pub fn message(&self) -> String {
        let Self { addrs, is_known, why } = self;
        let (state, them) = match (is_known, addrs.len()) {
            (_, 0) => return "left the cluster".into(),
            (false, _) => ("may still be", "any that remain"),
            (true, 1) => ("is still", "it"),
            (true, _) => ("are still", "them"),
        };
        let addrs = addrs.join(", ");
        format!("left the cluster, but {addrs} {state} published {why}; remove {them} by hand")
    }
}

/// Whether one of this node's addresses is published but no longer desired, and a peer exists that can remove it.
pub fn is_still_published(facts: &Facts) -> bool {
    let me = &facts.identity.node;
    let is_alone = false; // The result is only used if there is a peer.
    let awaits_removal =
        |app: &AppDecision| !app.overall.desires(me) && !own_published(facts, app, is_alone).is_empty();
    facts.membership.knows_somebody() && facts.decisions.iter().any(awaits_removal)
}

/// Collects this node's addresses that are still published as it leaves.
pub fn left_behind(facts: &Facts) -> LeftBehind {
    let is_alone = !facts.membership.knows_somebody();
    let mut left = LeftBehind::default();
    for app in &facts.decisions {
        // The addresses that are known to be published. `why` ends up with the reason for the last of them.
        for (handler, addr) in own_published(facts, app, is_alone) {
            let by = format!("by {handler} for {}", app.name);
            left.why = match &app.overall.guard {
                _ if is_alone => format!("{by}, and no other node is left to run the handler"),
                Some(guard) if app.overall.desires(&facts.identity.node) => format!("{by}: {guard}"),
                _ => format!("{by}: no other node could run the handler; see `picored status` there"),
            };
            left.addrs.push(addr.to_string());
            left.is_known = true;
        }
        // The last node also warns if it cannot tell what a shared job has published, because it has missed the
        // result of a run or a run has failed halfway.
        let mut shared = facts.delivery.jobs_of(&app.name).filter(|(config, _)| config.place.is_one());
        let is_uncertain =
            shared.any(|(_, job)| !job.record().certain && job.record().newest_run().is_some());
        if is_alone && left.addrs.is_empty() && is_uncertain {
            let local = app.instance(&facts.identity.node).into_iter();
            left.addrs.extend(local.flat_map(|instance| &instance.addrs).map(ToString::to_string));
            left.why = format!("for {}, and no other node is left to run the handler", app.name);
        }
    }
    LeftBehind { addrs: sorted_set(left.addrs), ..left }
}

/// This node's published addresses that another node must remove, each with its handler. Those are the addresses of
/// the shared jobs. If this node `is_alone`, those of all `picored1` handlers count too, because no node is left to
/// run them.
fn own_published<'a>(facts: &'a Facts, app: &AppDecision, is_alone: bool) -> Vec<(&'a str, IpAddr)> {
    let mut found = Vec::new();
    for (config, job) in facts.delivery.jobs_of(&app.name) {
        if config.place.is_one() || (is_alone && config.mode == Mode::Picored1) {
            let own = job.record().addresses().iter().filter(|address| address.node == facts.identity.node);
            found.extend(own.map(|address| (&*config.name, address.addr)));
        }
    }
    found
}
