//! Finds heavy packet loss at this server in the results of its probes. It sends nothing, and removes nobody.
//!
//! A lossy link does not show which end is at fault. So each node judges only itself, by whether most of its links are
//! lossy, and announces that in the tag `t.loss`. The others then leave their links to it out of their own judgement.

use super::link::{Losses, ProbeReply};
use super::{Event, Member, Membership, PacketLoss};
use crate::tags::Name;

/// The number of recent probes that are judged, over all links together. The loss is heavy if more than a quarter of
/// them got no direct ack. A ping and its ack are two packets, so that means that about 13 % of packets are lost. If
/// only 2 % are, chance causes such a result about once a year.
const PROBES: u32 = 40;
/// The fewest probes that are judged on each link. In a larger cluster, each link still needs room for several gaps.
const PROBES_PER_LINK_MIN: u32 = 12;
/// The fewest gaps that count as packet loss. Fewer may be short outages.
const GAPS_MIN: u32 = 5;
/// How many lost pings must have been answered by a detour. A member that keeps stalling or restarting leaves gaps too, but
/// no detour reaches it then.
const DETOURS_MIN: u32 = 4;
/// The number of calm probe rounds after which the alarm about packet loss ends. There is one round in each probe
/// interval.
const CALM_ROUNDS: u32 = 100;
/// How many calm rounds each lost ping cancels. The alarm therefore lasts while more than about 3 % of packets are lost.
const ROUNDS_PER_LOSS: u32 = 20;

/// This node's judgement of its own packet loss.
#[derive(Default)]
pub(super) struct LossDetector {
    /// Whether the loss is heavy. While it is, *the alarm is on*.
    verdict: PacketLoss,
    /// The probe rounds since the alarm began, less [`ROUNDS_PER_LOSS`] for each lost ping.
    calm_rounds: u32,
}

impl LossDetector {
    fn is_heavy(&self) -> bool {
        matches!(self.verdict, PacketLoss::Heavy { .. })
    }
}

impl Membership {
    pub fn packet_loss(&self) -> &PacketLoss {
        &self.loss.verdict
    }

    /// Restores the verdict from before a restart.
    pub fn resume_packet_loss(&mut self, verdict: PacketLoss) {
        self.loss.verdict = verdict;
    }

    /// Records how a probe of `node` ended, and reports when UDP becomes blocked or works again, or when heavy loss
    /// begins.
    pub(super) fn note_reply(&mut self, node: &str, reply: ProbeReply) {
        let Some(member) = self.table.get_mut(node) else { return };
        let was_blocked = member.link.is_udp_blocked();
        // A ping that is lost during a long outage of the member does not count as lost here.
        let is_lost = member.link.handle_reply(reply);

        if member.link.is_udp_blocked() != was_blocked {
            let (node, addr) = (member.name.clone(), member.addr);
            let event =
                if was_blocked { Event::UdpRestored { node } } else { Event::UdpBlocked { node, addr } };
            self.events.push_back(event);
        }
        if is_lost {
            self.note_lost_ping(node);
        }
    }

    /// Counts a probe round while the alarm is on, and ends the alarm after [`CALM_ROUNDS`].
    pub(super) fn count_calm_round(&mut self) {
        if self.loss.verdict == PacketLoss::Low {
            return;
        }
        self.loss.calm_rounds += 1;
        if self.loss.calm_rounds < CALM_ROUNDS {
            return;
        }

        // In a large cluster each link is probed rarely, so it still remembers the old losses. They must not start a
        // new alarm.
        for member in self.table.members_mut() {
            member.link.forget_losses();
        }
        self.events.push_back(Event::PacketLossOver);
        self.loss.verdict = PacketLoss::Low;
    }

    /// Handles a lost ping to `node`. It starts the alarm if the loss has become heavy, or else delays the alarm's end.
    fn note_lost_ping(&mut self, node: &str) {
        let peers: Vec<&Member> = self.running_peers().filter(|peer| has_no_known_fault(peer)).collect();
        // Ignore a loss on the link to a peer with a known fault. But if all peers have one, their losses do count.
        // Otherwise nothing would keep this node's alarm on.
        if !peers.is_empty() && !peers.iter().any(|peer| *peer.name == *node) {
            return;
        }

        // If the alarm is already on, or the loss is not heavy, the lost ping only lowers the count of calm rounds.
        if self.loss.is_heavy() || !is_loss_heavy(&peers) {
            self.loss.calm_rounds = self.loss.calm_rounds.saturating_sub(ROUNDS_PER_LOSS);
            return;
        }

        // With just one link to judge, the other end may be at fault instead, so the alarm names it.
        let only_peer = if let [peer] = peers[..] { Some(peer.name.clone()) } else { None };
        self.events
            .push_back(Event::PacketLoss { node: self.config.node.clone(), only_peer: only_peer.clone() });
        self.loss = LossDetector { verdict: PacketLoss::Heavy { only_peer }, calm_rounds: 0 };
    }
}

/// Whether nothing is known about `peer` that explains lost pings: UDP to it is not blocked, and it announces no loss.
fn has_no_known_fault(peer: &Member) -> bool {
    !peer.link.is_udp_blocked() && !peer.tags().has(Name::PacketLoss)
}

/// Whether the links to `peers` together show heavy packet loss at this node.
fn is_loss_heavy(peers: &[&Member]) -> bool {
    let links = peers.len() as u32;
    let probes_per_link = PROBES.div_ceil(links.max(1)).max(PROBES_PER_LINK_MIN);

    let mut total = Losses::default();
    let mut lossy_links = 0;
    for peer in peers {
        let losses = peer.link.losses(probes_per_link);
        total.pings += losses.pings;
        total.detours += losses.detours;
        total.gaps += losses.gaps;
        // A link is lossy if it has lost a fifth of its pings, in at least two gaps.
        if losses.gaps >= 2 && losses.pings >= probes_per_link.div_ceil(5) {
            lossy_links += 1;
        }
    }

    let are_most_links_lossy = lossy_links > links / 2;
    let is_quarter_lost = total.pings > links * probes_per_link / 4;
    let may_be_outages = total.gaps < GAPS_MIN || total.detours < DETOURS_MIN;
    are_most_links_lossy && is_quarter_lost && !may_be_outages
}
