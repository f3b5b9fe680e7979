//! Tags that only explain. They tell the other nodes' `status`, `why` and alerts what those cannot see for themselves.

use crate::agent::Agent;
use crate::encoding::names::{Named, names};
use crate::membership::Membership;
use crate::safety::Reason;
use crate::tags::{Entry, Name};
use crate::view::Verdict;

/// After a partition, half of a large cluster may be held at once.
const HOLDS_MAX: usize = 4;

names! {
    /// The value of `w.o.NODE`.
    pub enum Hold {
        JustBack = "back",
        Flaps = "flaps",
    }
}

impl Agent {
    pub(crate) fn status_hints(&self) -> Vec<Entry> {
        let mut hints = self.hold_hints();
        for own in &self.apps {
            hints.extend(own.latest().map(|verdict| Name::Latest(own.name()).with(verdict.as_str())));
        }
        hints.extend(self.membership.packet_loss().tag().map(|value| Name::PacketLoss.with(value)));
        hints
    }

    /// A node does not see its own absences, so the runner announces which servers it holds out for them.
    fn hold_hints(&self) -> Vec<Entry> {
        let mut hints: Vec<Entry> = Vec::new();
        for app in self.decisions.iter().filter(|app| !app.overall.held.is_empty()) {
            if !self.delivery.jobs_of(&app.name).any(|(config, job)| config.place.is_one() && job.runs_here())
            {
                continue;
            }
            for (name, value) in app.overall.held.iter().filter_map(|(_, reason)| hold_hint(reason)) {
                if hints.len() < HOLDS_MAX && hints.iter().all(|(other, _)| *other != name) {
                    hints.push((name, value));
                }
            }
        }
        hints
    }
}

fn hold_hint(reason: &Reason) -> Option<Entry> {
    match reason {
        Reason::JustBack { node } => Some(Name::HeldOut(node).with(Hold::JustBack.as_str())),
        Reason::Flaps { node } => Some(Name::HeldOut(node).with(Hold::Flaps.as_str())),
        _ => None,
    }
}

/// The servers that a runner holds out.
pub fn announced_holds(membership: &Membership) -> Vec<(&str, Verdict)> {
    let running = membership.members().filter(|member| member.state.is_running());
    let verdict =
        |word| if Hold::named(word) == Some(Hold::Flaps) { Verdict::Flapping } else { Verdict::Recovered };
    running
        .flat_map(|member| member.tags().each(Name::HeldOut))
        .map(|(node, word)| (node, verdict(word)))
        .collect()
}
