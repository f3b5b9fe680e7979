//! Tags that only explain. They tell the other nodes' `status` and `why` what those cannot see for themselves.

use std::rc::Rc;

use crate::agent::Agent;
use crate::encoding::names::{Named, names};
use crate::membership::{Member, Membership, PacketLoss};
use crate::safety::Reason;
use crate::tags::{Entry, Name};

/// After a partition, half of a large cluster may be held at once.
const HOLDS_MAX: usize = 4;
/// The value of `t.loss` if the node has found the loss on several links.
const MOST_LINKS: &str = "*";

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
        if let PacketLoss::Heavy { only_peer } = self.membership.packet_loss() {
            hints.push(Name::PacketLoss.with(only_peer.as_deref().unwrap_or(MOST_LINKS)));
        }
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

/// Why a runner holds `node` out, if one does.
pub fn announced_hold(membership: &Membership, node: &Rc<str>) -> Option<Reason> {
    let mut running = membership.members().filter(|member| member.state.is_running());
    let hold = running.find_map(|member| Hold::named(member.tags().get(Name::HeldOut(node))?))?;

    Some(match hold {
        Hold::JustBack => Reason::JustBack { node: node.clone() },
        Hold::Flaps => Reason::Flaps { node: node.clone() },
    })
}

pub fn announced_loss(member: &Member) -> PacketLoss {
    match member.tags().get(Name::PacketLoss) {
        None => PacketLoss::Unknown,
        Some(MOST_LINKS) => PacketLoss::Heavy { only_peer: None },
        Some(peer) => PacketLoss::Heavy { only_peer: Some(peer.into()) },
    }
}
