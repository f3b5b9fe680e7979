//! Finds this node's addresses that are still in DNS when it leaves the cluster.
//!
//! Normally the other nodes remove them, and the leaving node waits for that. But the last node has nobody to do it, and a
//! safety rule may keep an address. The reply to `leave` then tells the operator to remove them by hand.

use core::net::IpAddr;

use crate::agent::Agent;
use crate::collections::sorted_set;
use crate::delivery::{AppDecision, Mode};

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

impl Agent {
    /// Whether one of this node's addresses is published but no longer desired, and a peer exists that can remove it.
    pub(super) fn is_still_published(&self) -> bool {
        let me = &self.identity.node;
        let is_alone = false; // The result is only used if there is a peer.
        let awaits_removal =
            |app: &AppDecision| !app.overall.desires(me) && !self.own_published(app, is_alone).is_empty();
        self.membership.knows_somebody() && self.decisions.iter().any(awaits_removal)
    }

    /// Collects this node's addresses that are still published as it leaves.
    pub(super) fn left_behind(&self) -> LeftBehind {
        let is_alone = !self.membership.knows_somebody();
        let mut left = LeftBehind::default();
        for app in &self.decisions {
            // The addresses that are known to be published. `why` ends up with the reason for the last of them.
            for (handler, addr) in self.own_published(app, is_alone) {
                let by = format!("by {handler} for {}", app.name);
                left.why = match &app.overall.guard {
                    _ if is_alone => format!("{by}, and no other node is left to run the handler"),
                    Some(guard) if app.overall.desires(&self.identity.node) => format!("{by}: {guard}"),
                    _ => format!("{by}: no other node could run the handler; see `picored status` there"),
                };
                left.addrs.push(addr.to_string());
                left.is_known = true;
            }
            // The last node also warns if it cannot tell what a shared job has published, because it has missed the
            // result of a run or a run has failed halfway.
            let mut shared = self.delivery.jobs_of(&app.name).filter(|(config, _)| config.place.is_one());
            let is_uncertain =
                shared.any(|(_, job)| !job.record().certain && job.record().newest_run().is_some());
            if is_alone && left.addrs.is_empty() && is_uncertain {
                let local = app.instance(&self.identity.node).into_iter();
                left.addrs.extend(local.flat_map(|instance| &instance.addrs).map(ToString::to_string));
                left.why = format!("for {}, and no other node is left to run the handler", app.name);
            }
        }
        LeftBehind { addrs: sorted_set(left.addrs), ..left }
    }

    /// This node's published addresses that another node must remove, each with its handler. Those are the addresses of
    /// the shared jobs. If this node `is_alone`, those of all `picored1` handlers count too, because no node is left to
    /// run them.
    fn own_published(&self, app: &AppDecision, is_alone: bool) -> Vec<(&str, IpAddr)> {
        let mut found = Vec::new();
        for (config, job) in self.delivery.jobs_of(&app.name) {
            if config.place.is_one() || (is_alone && config.mode == Mode::Picored1) {
                let own =
                    job.record().addresses().iter().filter(|address| address.node == self.identity.node);
                found.extend(own.map(|address| (&*config.name, address.addr)));
            }
        }
        found
    }
}
