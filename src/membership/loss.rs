//! Finds heavy packet loss at this server in the results of its probes. It sends nothing, and removes nobody.
//!
//! A lossy link does not show which end is at fault. So each node judges only itself, by whether most of its links are
//! lossy, and announces that in the tag `t.loss`. The others then leave their links to it out of their own judgement.
//!
//! A *link* is the path to one member. A *gap* is a run of pings on it that got no direct ack. A *detour* is an answer that
//! came only through another member or by TCP, which proves that the member was running and a packet was dropped.

use super::link::{Losses, ProbeReply};
use super::{Event, Member, Membership, PacketLoss};
use crate::tags::Name;

/// The number of probes that are judged, over all links. More than a quarter of them must be lost. A ping needs two
/// packets, so that is 13 % packet loss. At 2 %, it happens by chance about once in a year.
const PROBES: u32 = 40;
/// The fewest probes that are judged on each link. In a larger cluster, each link still needs room for several gaps.
const PROBES_PER_LINK_MIN: u32 = 12;
/// The fewest gaps that count as packet loss. Fewer may be short outages.
const GAPS_MIN: u32 = 5;
/// How many lost pings must have been answered by a detour. A member that keeps stalling or restarting leaves gaps too, but
/// no detour reaches it then.
const DETOURS_MIN: u32 = 4;
/// The number of probe rounds without a loss after which the alarm ends.
const CALM_ROUNDS: u32 = 100;
/// How many calm rounds each lost ping cancels. The alarm therefore lasts while more than about 3 % of packets are lost.
const ROUNDS_PER_LOSS: u32 = 20;

#[derive(Default)]
pub(super) struct LossDetector {
    verdict: PacketLoss,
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

    /// Records how a probe of `node` ended, and reports a lasting change once.
    pub(super) fn note_reply(&mut self, node: &str, reply: ProbeReply) {
        let Some(member) = self.table.get_mut(node) else { return };
        let was_blocked = member.link.is_udp_blocked();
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

        // In a large cluster, the links would remember the losses for longer than the alarm lasts.
        for member in self.table.members_mut() {
            member.link.forget_losses();
        }
        self.events.push_back(Event::PacketLossOver);
        self.loss.verdict = PacketLoss::Low;
    }

    fn note_lost_ping(&mut self, node: &str) {
        let peers: Vec<&Member> = self.running_peers().filter(|peer| has_no_known_fault(peer)).collect();
        // Ignore a loss on the link to a peer with a known fault. But if all peers have one, their losses do count.
        // Otherwise nothing would keep this node's alarm on.
        if !peers.is_empty() && !peers.iter().any(|peer| *peer.name == *node) {
            return;
        }

        // No new alarm begins. The lost ping only delays the end of one that is on.
        if self.loss.is_heavy() || !is_loss_heavy(&peers) {
            self.loss.calm_rounds = self.loss.calm_rounds.saturating_sub(ROUNDS_PER_LOSS);
            return;
        }

        let only_peer = if let [peer] = peers[..] { Some(peer.name.clone()) } else { None };
        self.events
            .push_back(Event::PacketLoss { node: self.config.node.clone(), only_peer: only_peer.clone() });
        self.loss = LossDetector { verdict: PacketLoss::Heavy { only_peer }, calm_rounds: 0 };
    }
}

fn has_no_known_fault(peer: &Member) -> bool {
    !peer.link.is_udp_blocked() && !peer.tags().has(Name::PacketLoss)
}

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
