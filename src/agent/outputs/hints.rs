//! The tags about this node as a whole: which servers it holds out, whether its link, its disk or the renewal of its
//! certificates fails, a summary of its configuration file, and when its handlers' settings last changed.
//!
//! They are *hints*: short tags that are announced only if there is room. A server is *held out* if it is up again but
//! the hold keeps it out of DNS. A server does not know how often the others have seen it fail, so it learns of its
//! hold from the runner's tag.

use crate::agent::Agent;
use crate::safety::ranking::tags::HeldOut;
use crate::tags::{Entry, Name};

/// The most held-out servers that the tags name. After a partition, half of a large cluster may be held out at once.
const HOLDS_MAX: usize = 4;

impl Agent {
    /// Collects the hints about this node as a whole.
    pub(crate) fn status_hints(&self) -> Vec<Entry> {
        let mut hints = self.hold_hints();
        hints.extend(self.membership.packet_loss().tag().map(|value| Name::PacketLoss.with(value)));
        hints.extend(self.state_file.disk_tag());
        hints.extend(self.renewals.tag());
        hints.extend(self.identity.setup.map(|setup| Name::Setup.with(&setup.tag())));
        hints.extend(self.delivery.last_change().map(|at| Name::Changed.with(&at.to_string())));
        hints
    }

    /// The tags for the servers that this node holds out of DNS as the runner of a shared job.
    fn hold_hints(&self) -> Vec<Entry> {
        let mut hints: Vec<Entry> = Vec::new();
        for app in self.decisions.iter().filter(|app| !app.overall.held.is_empty()) {
            if !self.delivery.jobs_of(&app.name).any(|(config, job)| config.place.is_one() && job.runs_here())
            {
                continue;
            }
            for (address, reason) in &app.overall.held {
                // `held` also lists the failed servers that a hold keeps in DNS. For those, `by` returns `None`.
                let Some(hold) = HeldOut::by(reason) else { continue };
                let (name, value) = hold.entry(&address.node);
                if hints.len() < HOLDS_MAX && hints.iter().all(|(other, _)| *other != name) {
                    hints.push((name, value));
                }
            }
        }
        hints
    }
}
