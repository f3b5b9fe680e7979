//! Failure detection, as the gossip protocol SWIM and its extension Lifeguard define it.
//!
//! A *round* begins once in each probe interval, and probes one member: it pings the member, and suspects it if no answer
//! comes. The members take turns in a random order.
//!
//! - `running`: the state of one probe
//! - `relay`: pings that one member sends for another
//! - `contact`: whether answers have arrived without a break

mod contact;
mod relay;
mod running;

use core::net::SocketAddr;
use core::time::Duration;
use std::rc::Rc;

use super::awareness::Awareness;
use super::link::ProbeReply;
use super::transmit::Outgoing;
use super::wire_addr::WireAddr;
use super::{Member, Membership, State};
use crate::rng::Rng;
use crate::time::Instant;
use crate::wire::{Ack, Claim, Ping, Source};
use contact::Contact;
use relay::RelayedPing;
use running::{Missed, RunningProbe};

pub(super) use relay::{PickedRelay, sends_nacks};

/// The health score after one probe that neither its target nor any helper has answered.
const UNANSWERED_SCORE: u32 = 3;

/// The cluster size from which every second probe goes to this node's *successor*, the alive member that follows it in
/// the order of names.
const SUCCESSOR_FROM: usize = 48;
/// How early a round may start, as a divisor of the probe interval: 10 means a tenth of it.
pub(super) const EARLY: u32 = 10;

/// The state of the failure detector.
#[derive(Default)]
pub(super) struct Prober {
    /// This node's health score. The worse it is, the longer a probe waits for its answer.
    pub awareness: Awareness,
    contact: Contact,
    pub next_round: Instant,
    /// Rounds begun since the start.
    pub rounds: u64,
    /// The probe that is under way.
    pub probe: Option<RunningProbe>,
    /// The last probe, if its direct ping is still unanswered although the member was reached in another way.
    pub missed: Option<Missed>,
    /// The last probe did not follow the random order, so the next one must.
    probed_out_of_order: bool,
    /// The pings that this node has sent for other members.
    pub relays: Vec<RelayedPing>,
    /// The sequence number of the last ping of any kind.
    seq: u32,
}

impl Prober {
    pub fn new(now: Instant, interval: Duration, rng: &mut Rng) -> Self {
        // The source of an ack is not checked, so sequence numbers must be hard to guess.
        let seq = rng.next_u64() as u32;
        Self { next_round: now + rng.duration_below(interval), seq, ..Self::default() }
    }

    pub fn deadlines(&self) -> impl Iterator<Item = Instant> {
        let of_probe = self.probe.iter().flat_map(RunningProbe::deadlines);
        let of_relays = self.relays.iter().map(|relay| relay.deadline);
        of_relays.chain(of_probe).chain([self.next_round])
    }

    pub fn next_seq(&mut self) -> u32 {
        self.seq = self.seq.wrapping_add(1);
        self.seq
    }

    /// Drops the outstanding pings. This process was not running for a while, so a missing answer proves nothing.
    pub fn handle_pause(&mut self) {
        self.probe = None;
        self.relays.clear();
        // The pause also worsens this node's health score by one.
        self.awareness.apply(1);
    }
}

impl Membership {
    /// Whether this node's pings have been answered without a break for the last minute.
    pub fn has_steady_contact(&self, now: Instant) -> bool {
        self.prober.contact.is_steady(now, self.config.timing.probe_interval)
    }

    /// Advances the running probe, and starts the next round if it is due.
    pub(super) fn probe_when_due(&mut self, now: Instant) {
        self.advance_probe(now);
        if self.prober.next_round <= now {
            self.start_round(now);
        }
    }

    /// Starts the next round now if it is almost due. A packet has already woken the process, so this saves a
    /// wake-up. Rounds are therefore 0.9 to 1 interval apart, and the rounds of a cluster tend to align.
    pub(super) fn probe_early(&mut self, now: Instant) {
        let slack = self.config.timing.probe_interval / EARLY;
        let soon = self.prober.next_round <= now + slack;
        if soon && self.prober.probe.is_none() {
            self.start_round(now);
        }
    }

    fn start_round(&mut self, now: Instant) {
        self.prober.next_round = now + self.config.timing.probe_interval;
        self.prober.rounds += 1;

        // Other periodic work uses the same wake-up. It counts towards the end of an alarm about packet loss, tests
        // whether a failed member is back, and tests this node's own address if the peers could not reach it.
        self.count_calm_round();
        self.ping_failed_member(now);
        self.ping_lost_address(now);

        // The direct ack of the last probe has not come by now. Record that the member has answered only by a detour,
        // through another member or by TCP.
        if let Some(missed) = self.prober.missed.take() {
            self.note_reply(&missed.node, ProbeReply::Detour);
        }
        if self.prober.probe.is_none() {
            self.probe_next_member(now);
        }
    }

    /// Starts the probe of a preferred member if there is one, or else of the next in the random order.
    fn probe_next_member(&mut self, now: Instant) {
        let preferred = self.preferred_member();
        self.prober.probed_out_of_order = preferred.is_some();
        if let Some(index) = preferred {
            return self.start_probe(now, index);
        }

        let me = &self.config.node;
        // A node that nobody answers probes slowly. It needs long to find out who is left if it spends probes on suspects.
        let skips_suspects = self.prober.awareness.score() >= UNANSWERED_SCORE
            && self.table.members().iter().any(|m| m.state == State::Alive && m.name != *me);
        let is_wanted =
            |m: &Member| m.state == State::Alive || (m.state == State::Suspect && !skips_suspects);
        let next = self.table.next_to_probe(&mut self.rng, |m| is_wanted(m) && m.name != *me);
        if let Some(index) = next.index {
            self.start_probe(now, index);
        }
        // Each time all members have had their probe, those that have been gone for long are removed from the table.
        if next.has_wrapped {
            self.forget_old(now);
        }
    }

    /// The index of a member to probe ahead of the random order. At most every second probe may do that.
    ///
    /// The first choice is a *challenged* member: another address claims its name, and it has missed a ping since. The
    /// second choice is this node's successor.
    fn preferred_member(&self) -> Option<usize> {
        if self.prober.probed_out_of_order {
            return None;
        }
        self.challenged().or_else(|| self.successor())
    }

    /// The index of this node's successor, or `None` in a small cluster.
    ///
    /// With the random order alone, one dead member in twenty is probed by no node for three rounds. If each node
    /// probes its successor in every second round, that takes at most two rounds, and no more packets are sent.
    fn successor(&self) -> Option<usize> {
        let members = self.table.members();
        if members.len() < SUCCESSOR_FROM {
            return None;
        }
        let own = members.partition_point(|member| member.name < self.config.node);
        (own + 1..members.len()).chain(0..own).find(|&at| members[at].state == State::Alive)
    }
}

/// A member answers TCP pings if it understands at least this version of the gossip protocol.
const TCP_PING_FROM: u8 = 3;

/// One probe of one member, from the first ping to its result.
///
/// 1. This node pings the member by UDP. An ack ends the probe.
/// 2. After `probe_timeout`, it pings by TCP, and asks a few other members, the *relays*, to ping for it. A relay that gets
///    no ack either replies with a *nack*.
/// 3. If nothing has reached the member by the end of the probe interval, the member is suspected.
///
/// Missing nacks suggest that the fault is at this node, so they worsen its health score (`awareness`). A good result
/// improves the score.
///
/// A suspect denies the suspicion with an alive message that has a higher one.
impl Membership {
    /// Pings the member with the index `at`.
    pub(in crate::membership) fn start_probe(&mut self, now: Instant, at: usize) {
        let member = &self.table.members()[at];
        let (node, addr, incarnation) = (member.name.clone(), member.addr, member.incarnation);
        // The ping to a suspect also tells it of the suspicion, so that it can deny that at once.
        let suspect = if member.state == State::Suspect { Some(incarnation) } else { None };
        let seq = self.prober.next_seq();
        self.send(addr, Outgoing::Ping { node: node.clone(), seq, suspect });
        self.prober.probe = Some(RunningProbe {
            node,
            addr,
            incarnation,
            seq,
            ask_others_at: Some(now + self.config.timing.probe_timeout),
            ends: now + self.prober.awareness.scale(self.config.timing.probe_interval),
            usual_end: now + self.config.timing.probe_interval,
            send_failed: false,
            relays: Vec::new(),
            relayed_seq: None,
            nacks_wanted: 0,
            nacks: 0,
            tcp_answered: false,
        });
    }

    /// Takes the steps of the running probe that are due.
    fn advance_probe(&mut self, now: Instant) {
        if let Some(probe) = self.prober.probe.take_if(|probe| probe.is_direct_ping_overdue(now)) {
            self.prober.probe = self.ask_others(probe);
        }
        if let Some(probe) = self.prober.probe.take_if(|probe| probe.ends <= now) {
            self.probe_ended(now, probe);
        }
    }

    /// Tries relays and TCP. Returns the probe, unless its member is no longer in the table.
    fn ask_others(&mut self, mut probe: RunningProbe) -> Option<RunningProbe> {
        let seq = self.prober.next_seq();
        probe.ask_others_at = None;
        probe.relayed_seq = Some(seq);
        let member = self.table.get(&probe.node)?;
        let target = member.wire_addr();
        let [_, highest_version, ..] = member.vsn;

        for relay in self.pick_relays(&probe.node) {
            let nack = relay.sends_nacks;
            self.send(relay.addr, Outgoing::IndirectPing { node: probe.node.clone(), target, seq, nack });
            probe.nacks_wanted += u32::from(nack);
            probe.relays.push(relay.addr);
        }
        if highest_version >= TCP_PING_FROM {
            self.tcp_ping(probe.addr, &probe.node, probe.seq, probe.ends);
        }
        Some(probe)
    }

    /// Ends a probe that was answered by UDP, directly or through a relay.
    fn probe_answered(&mut self, now: Instant, probe: RunningProbe, ack: Ack<'_>) {
        // The ack's payload may say whether the peer has sent it to this node's advertised address.
        self.inbound.handle_answered_probe(ack.payload);
        self.prober.awareness.apply(-1);
        self.note_sign_of_life(now, &probe.node);
        self.suspect_answered(now, &probe.node);

        if ack.seq == probe.seq {
            self.note_reply(&probe.node, ProbeReply::Direct);
            if let Some(member) = self.table.get_mut(&probe.node) {
                member.has_acked |= member.addr == probe.addr;
            }
        } else {
            self.udp_missed(probe);
        }
    }

    /// Handles the ack of a TCP ping. The probe goes on, to find out whether UDP works too.
    pub(in crate::membership) fn tcp_ping_answered(&mut self, now: Instant, ack: Ack<'_>) {
        let Some(probe) = self.prober.probe.as_mut().filter(|probe| probe.seq == ack.seq) else {
            // It may be an operator's ping.
            return self.operator_tcp_ping_done(now, ack.seq, Ok(()));
        };
        probe.tcp_answered = true;
        let node = probe.node.clone();

        self.note_sign_of_life(now, &node);
        self.note_tcp_answer(now, &node, ack.payload);
        if self.table.get(&node).is_some_and(|m| m.state == State::Suspect) {
            // With UDP blocked, only an exchange of member lists can carry the suspicion and the member's denial.
            self.ask_for_table(now, &node);
        }
    }

    /// Tells the other parts that wait for an answer from `node` that it has answered.
    fn note_sign_of_life(&mut self, now: Instant, node: &str) {
        // It keeps its name, if another address has claimed that.
        self.end_challenge(now, node);
        // It is confirmed as running, if only the state file had said so.
        self.note_heard(node);
        // The deadtime rule stops pinging it.
        self.end_watch(node);
    }

    /// Exchanges member lists with a suspect that answers, but has not denied the suspicion within two intervals. Either
    /// its denial was lost, or it has not heard of the suspicion.
    pub(in crate::membership) fn suspect_answered(&mut self, now: Instant, node: &str) {
        if let Some(member) = self.table.get(node)
            && member.state == State::Suspect
            && now.since(member.since) >= self.config.timing.probe_interval * 2
        {
            self.ask_for_table(now, node);
        }
    }

    /// Ends a probe whose interval is over without an ack by UDP, direct or relayed.
    fn probe_ended(&mut self, now: Instant, probe: RunningProbe) {
        if probe.tcp_answered {
            self.prober.awareness.apply(-1);
            return self.udp_missed(probe);
        }
        // If this machine could send neither the ping nor any request to a relay, the member is not to blame. A failed
        // ping alone does not excuse it, because the route to a crashed server may vanish with that server.
        if probe.send_failed && probe.relays.is_empty() {
            return;
        }

        self.note_reply(&probe.node, ProbeReply::Nothing);
        self.prober.awareness.apply(probe.health_penalty());
        let me = self.config.node.clone();
        let incarnation = self.incarnation_to_suspect(&probe);
        self.handle_suspect(now, &Claim { node: &probe.node, from: &me, incarnation });
    }

    /// The incarnation that the suspicion names. It is normally the one from the start of the probe, so the suspicion
    /// is void if the member has sent a newer alive message since.
    ///
    /// The exception is a member whose pings come from another address than it advertises. It may have lost its
    /// address, and can then still send alive messages. So it is suspected at its current incarnation.
    fn incarnation_to_suspect(&self, probe: &RunningProbe) -> u32 {
        match self.table.get(&probe.node) {
            Some(member) if member.pings_from.is_some_and(|ip| ip != member.addr.ip()) => member.incarnation,
            _ => probe.incarnation,
        }
    }

    /// Remembers that only a relay or TCP has answered the probe. The direct ack may still come before the next round.
    fn udp_missed(&mut self, probe: RunningProbe) {
        self.prober.missed = Some(Missed { node: probe.node, seq: probe.seq });
    }
}

/// Handles the pings, acks and nacks that arrive by UDP.
///
/// A ping is answered with an *ack*. Several parts of this node send pings, and all take their sequence numbers (`seq`)
/// from one counter. So the number shows to which part an ack or a nack belongs.
impl Membership {
    /// Answers a ping, even from an unknown node.
    pub(in crate::membership) fn handle_ping(&mut self, now: Instant, from: SocketAddr, ping: &Ping<'_>) {
        // A ping shows that the cluster knows this server by its name, and can reach it at its address.
        self.own_name.pinged(now, ping, &self.config.node);
        self.note_ping(now, from, ping);
        if ping.node.is_empty() || *ping.node == *self.config.node {
            let to = self.reply_address(from, &ping.source);
            let asker = self.pinger(to, ping.source.node);
            self.send(to, Outgoing::Ack { seq: ping.seq, asker });
            // If this node knows no other member, it fetches the sender's member list.
            self.sync_if_pinged_alone(now, from, ping);
        }
    }

    /// Matches an ack with its ping by sequence number alone, as memberlist does. Late acks are ignored.
    pub(in crate::membership) fn handle_ack(&mut self, now: Instant, ack: Ack<'_>) {
        self.prober.contact.handle_answer(now, self.config.timing.probe_interval);
        let seq = ack.seq;
        if let Some(probe) = self.prober.probe.take_if(|probe| probe.is_answered_by(seq)) {
            return self.probe_answered(now, probe, ack);
        }
        if self.operator_ping_answered(now, seq) {
            return;
        }
        for watch in &mut self.watches {
            if watch.handle_ack(seq) {
                return;
            }
        }

        if let Some(at) = self.prober.relays.iter().position(|relay| relay.seq == seq) {
            // We have sent this ping for another member.
            self.relayed_ping_answered(at);
        } else if let Some(at) = self.enquiries.iter().position(|enquiry| enquiry.seq == seq) {
            self.enquiry_answered(now, at);
        } else if let Some(missed) = self.prober.missed.take_if(|missed| missed.seq == seq) {
            // The last probe's direct ping was slow, but UDP is not blocked.
            self.note_reply(&missed.node, ProbeReply::Direct);
        }
    }

    /// Gives a nack to the probe, the watch or the operator's ping that it belongs to.
    pub(in crate::membership) fn handle_nack(&mut self, now: Instant, seq: u32) {
        self.prober.contact.handle_answer(now, self.config.timing.probe_interval);
        if let Some(probe) = &mut self.prober.probe
            && probe.handle_nack(seq, now + self.config.timing.probe_timeout)
        {
            return;
        }
        for watch in &mut self.watches {
            watch.handle_nack(now, seq);
        }
        self.operator_ping_nacked(seq);
    }

    /// Where the reply to a ping goes. The ping may state its sender's name and address in `source`. That address is
    /// used only if the member of that name really has it. Otherwise the reply goes to `from`, where the packet came
    /// from. So a sender cannot direct our replies at a third party.
    fn reply_address(&self, from: SocketAddr, source: &Source<'_>) -> SocketAddr {
        if source.port != 0
            && let Some(named) = WireAddr::parse(source.addr, source.port)
            && let Some(member) = self.table.get(source.node)
            && member.addr == named.socket()
        {
            return member.addr;
        }
        from
    }

    /// The member that has sent a ping. It is found by the name `node`, or by `addr` if the ping does not name its
    /// sender.
    fn pinger(&self, addr: SocketAddr, node: &str) -> Option<Rc<str>> {
        if node.is_empty() {
            return self.name_at(addr);
        }
        self.table.get(node).map(|member| member.name.clone())
    }

    /// The name of the member at `addr`.
    fn name_at(&self, addr: SocketAddr) -> Option<Rc<str>> {
        self.members().find(|member| member.addr == addr).map(|member| member.name.clone())
    }
}

/// Signs that this node itself has a problem. The self-check rule reads them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Evidence {
    /// This node's health score, from 0 (healthy) to 7. It rises when probes fail in a way that points to this node.
    pub score: u32,
    /// The number of other running members.
    pub others: usize,
    /// The number of other running members to which the last send failed.
    pub unsendable: usize,
    /// How many probe rounds have begun since the start. There is one in each probe interval.
    pub rounds: u64,
    /// Another server that the cluster knows under this node's name.
    pub namesake: Option<SocketAddr>,
    /// This node's advertised address, if the peers cannot reach this node at that address although it reaches them.
    pub unreachable_at: Option<SocketAddr>,
}

/// Collects the signs that this node itself is at fault when its probes fail.
///
/// The agent gives them to the self-check rule in `safety`, which keeps such a node from changing DNS.
impl Membership {
    pub fn evidence(&self, now: Instant) -> Evidence {
        Evidence {
            score: self.health_score(),
            others: self.count_running_peers(),
            unsendable: self.table.active().filter(|m| m.unsendable && self.is_running_peer(m)).count(),
            rounds: self.prober.rounds,
            namesake: self.own_name.namesake(now),
            unreachable_at: self.unreachable_at(),
        }
    }
}
