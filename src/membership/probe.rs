//! Failure detection with direct, indirect and TCP pings (SWIM, and Lifeguard's LHA-Probe). This file also answers
//! and relays other members' pings.
//!
//! Each *round* probes one member. If the direct ping gets no ack in time, this node tries TCP, and asks a few other
//! members, the *relays*, to ping for it. A relay that gets no ack either replies with a *nack*. If nothing reaches the
//! member, it is suspected. It can *refute* that by raising its *incarnation*, the counter that orders the messages about
//! it.
//!
//! Missing nacks suggest that the fault is at this node. They raise its health score (`awareness`), which makes it wait
//! longer for acks. A member is *challenged* while another address claims its name.

use core::net::SocketAddr;
use core::time::Duration;
use std::rc::Rc;

use super::awareness::Awareness;
use super::link::ProbeReply;
use super::member::{State, WireAddr};
use super::transmit::Outgoing;
use super::{Member, Membership, Refusal};
use crate::limits;
use crate::rng::Rng;
use crate::time::Instant;
use crate::wire::{Ack, Claim, IndirectPing, Ping, Source};

/// The lowest protocol version (PMax) at which a member answers TCP pings.
const TCP_PING_FROM: u8 = 3;
/// The lowest protocol version (PMax) at which a member sends nacks.
pub(super) const NACK_FROM: u8 = 4;
/// The cluster size from which every second probe goes to the next member by name.
const SUCCESSOR_FROM: usize = 48;
/// How early a round may start, as a divisor of the probe interval: 10 means a tenth of it.
pub(super) const EARLY: u32 = 10;

/// The state of the failure detector.
#[derive(Default)]
pub(super) struct Prober {
    pub awareness: Awareness,
    pub next_round: Instant,
    /// Rounds begun since the start.
    pub rounds: u64,
    pub probe: Option<RunningProbe>,
    pub missed: Option<Missed>,
    /// The last probe checked a challenged member or the successor. The next one follows the normal order.
    probed_out_of_turn: bool,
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
        let probe = self.probe.iter().flat_map(|probe| [probe.ask_others_at, Some(probe.ends)]).flatten();
        self.relays.iter().map(|relay| relay.deadline).chain(probe).chain([self.next_round])
    }

    pub fn next_seq(&mut self) -> u32 {
        self.seq = self.seq.wrapping_add(1);
        self.seq
    }

    /// Drops the outstanding pings. This process was not running for a while, so a missing answer proves nothing.
    pub fn handle_pause(&mut self) {
        self.probe = None;
        self.relays.clear();
        self.awareness.apply(1);
    }
}

/// The probe that is under way.
#[derive(Debug)]
pub(super) struct RunningProbe {
    pub node: Rc<str>,
    addr: SocketAddr,
    /// The member's incarnation when the probe began. A suspicion would name this one.
    incarnation: u32,
    seq: u32,
    /// When to try relays and TCP; `None` once that is done.
    ask_others_at: Option<Instant>,
    ends: Instant,
    /// This machine could not send the ping. That alone is no reason for a suspicion.
    send_failed: bool,
    /// The relays that we could send a request to.
    relays: Vec<SocketAddr>,
    /// Indirect pings have their own sequence number, because an ack's source address does not show which way it
    /// came.
    relayed_seq: Option<u32>,
    nacks_wanted: u32,
    nacks: u32,
    tcp_answered: bool,
}

/// Signs that this node itself has a problem. The self-check rule reads them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Evidence {
    /// Lifeguard's health score.
    pub score: u32,
    /// The number of other running members.
    pub others: usize,
    /// The number of other running members to which the last send failed.
    pub unsendable: usize,
    /// Probe rounds begun since the start.
    pub rounds: u64,
    /// Another server that the cluster knows under this node's name.
    pub namesake: Option<SocketAddr>,
    /// This node's advertised address, while it reaches its peers but they cannot reach it there.
    pub unreachable_at: Option<SocketAddr>,
}

/// A probe that only relays or TCP answered. A slow direct ack still counts until the next round begins.
#[derive(Debug)]
pub(super) struct Missed {
    node: Rc<str>,
    pub seq: u32,
}

impl RunningProbe {
    fn is_direct_ping_overdue(&self, now: Instant) -> bool {
        self.ask_others_at.is_some_and(|at| at <= now)
    }

    pub fn note_send_error(&mut self, to: SocketAddr) {
        self.send_failed |= to == self.addr;
        self.relays.retain(|relay| *relay != to);
    }
}

/// A member that was chosen to ping another one for us.
pub(super) struct PickedRelay {
    pub node: Rc<str>,
    pub addr: SocketAddr,
    pub sends_nacks: bool,
}

/// A ping that we sent for somebody else.
#[derive(Debug)]
pub(super) struct RelayedPing {
    seq: u32,
    requester: SocketAddr,
    requester_seq: u32,
    nack: bool,
    deadline: Instant,
}

impl Membership {
    pub(super) fn probe_when_due(&mut self, now: Instant) {
        if let Some(mut probe) = self.prober.probe.take_if(|probe| probe.is_direct_ping_overdue(now)) {
            probe.ask_others_at = None;
            self.prober.probe = self.ask_others(probe);
        }
        if let Some(probe) = self.prober.probe.take_if(|probe| probe.ends <= now) {
            self.probe_ended(now, probe);
        }
        if self.prober.next_round <= now {
            self.probe_next(now);
        }
    }

    /// Starts the next round now if it is almost due. A packet has already woken the process, so this saves a
    /// wake-up. Rounds are therefore 0.9 to 1 interval apart, and the rounds of a cluster tend to align.
    pub(super) fn probe_early(&mut self, now: Instant) {
        let slack = self.config.timing.probe_interval / EARLY;
        let soon = self.prober.next_round <= now + slack;
        if soon && self.prober.probe.is_none() {
            self.probe_next(now);
        }
    }

    /// Starts a round and probes the next member, unless the previous probe is still running.
    fn probe_next(&mut self, now: Instant) {
        self.prober.next_round = now + self.config.timing.probe_interval;
        self.prober.rounds += 1;
        self.count_calm_round();
        self.ping_failed_member(now);
        self.ping_lost_address(now);
        if let Some(missed) = self.prober.missed.take() {
            self.note_reply(&missed.node, ProbeReply::Detour);
        }
        if self.prober.probe.is_some() {
            return;
        }
        let keeps_order = self.prober.probed_out_of_turn;
        let out_of_turn = if keeps_order { None } else { self.challenged().or_else(|| self.successor()) };
        self.prober.probed_out_of_turn = out_of_turn.is_some();
        if let Some(at) = out_of_turn {
            return self.start_probe(now, at);
        }
        let wanted = |m: &Member| m.state.is_running() && m.name != self.config.node;
        let (at, wrapped) = self.table.next_to_probe(&mut self.rng, wanted);
        if let Some(at) = at {
            self.start_probe(now, at);
        }
        if wrapped {
            self.forget_old(now);
        }
    }

    /// The index of the next alive member by name, in a large cluster. In SWIM's random order, one dead member in twenty
    /// goes three rounds without a probe. This limits it to two, with no more packets.
    fn successor(&self) -> Option<usize> {
        let members = self.table.members();
        if members.len() < SUCCESSOR_FROM {
            return None;
        }
        let own = members.partition_point(|member| member.name < self.config.node);
        (own + 1..members.len()).chain(0..own).find(|&at| members[at].state == State::Alive)
    }

    fn start_probe(&mut self, now: Instant, at: usize) {
        let member = &self.table.members()[at];
        let (node, addr, incarnation) = (member.name.clone(), member.addr, member.incarnation);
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
            send_failed: false,
            relays: Vec::new(),
            relayed_seq: None,
            nacks_wanted: 0,
            nacks: 0,
            tcp_answered: false,
        });
    }

    /// The direct ping timed out, so try relays and TCP. Returns the probe, unless the member is forgotten.
    fn ask_others(&mut self, mut probe: RunningProbe) -> Option<RunningProbe> {
        let seq = self.prober.next_seq();
        probe.relayed_seq = Some(seq);
        let member = self.table.get(&probe.node)?;
        // `vsn[1]` is the highest protocol version that the member understands (PMax).
        let (target, speaks_tcp) = (member.wire_addr(), member.vsn[1] >= TCP_PING_FROM);
        for PickedRelay { addr: to, sends_nacks: nack, .. } in self.pick_relays(&probe.node) {
            self.send(to, Outgoing::IndirectPing { node: probe.node.clone(), target, seq, nack });
            probe.nacks_wanted += u32::from(nack);
            probe.relays.push(to);
        }
        if speaks_tcp {
            self.tcp_ping(probe.addr, &probe.node, probe.seq, probe.ends);
        }
        Some(probe)
    }

    /// Picks the members that ping `node` for us.
    pub(super) fn pick_relays(&mut self, node: &str) -> Vec<PickedRelay> {
        let is_fit = |m: &Member| m.state == State::Alive && m.name != self.config.node && *m.name != *node;
        let picked = self.table.pick(&mut self.rng, self.config.timing.indirect_checks, is_fit);
        picked
            .iter()
            .map(|m| PickedRelay { node: m.name.clone(), addr: m.addr, sends_nacks: m.vsn[1] >= NACK_FROM })
            .collect()
    }

    /// Ends a probe whose interval is over without an ack by UDP, direct or relayed.
    fn probe_ended(&mut self, now: Instant, probe: RunningProbe) {
        if probe.tcp_answered {
            self.prober.awareness.apply(-1);
            return self.udp_missed(probe);
        }
        // A crashed server's route may vanish with it. So a send error excuses it only if no relay could be asked.
        if probe.send_failed && probe.relays.is_empty() {
            return;
        }
        self.note_reply(&probe.node, ProbeReply::Nothing);
        // Each missing nack worsens this node's health score. If no relay could send one, the failed probe counts as one.
        let missing = probe.nacks_wanted as i32 - probe.nacks as i32;
        self.prober.awareness.apply(if probe.nacks_wanted == 0 { 1 } else { missing.max(0) });
        let from = self.config.node.clone();
        // A newer incarnation shows that the member is alive, but not that it still has its address. So a member that sends
        // from another address is accused at its current incarnation, or changing tags would keep it from being suspected.
        let has_moved = |member: &&Member| member.pings_from.is_some_and(|ip| ip != member.addr.ip());
        let moved = self.table.get(&probe.node).filter(has_moved);
        let incarnation = moved.map_or(probe.incarnation, |member| member.incarnation);
        self.handle_suspect(now, &Claim { node: &probe.node, from: &from, incarnation });
    }

    /// A TCP ping was answered.
    pub(super) fn tcp_ping_answered(&mut self, now: Instant, Ack { seq, payload }: Ack<'_>) {
        if let Some(probe) = self.prober.probe.as_mut().filter(|probe| probe.seq == seq) {
            probe.tcp_answered = true;
            let node = probe.node.clone();
            self.end_challenge(now, &node);
            self.mark_heard(&node);
            self.end_watch(&node);
            self.note_tcp_answer(now, &node, payload);
            if self.table.get(&node).is_some_and(|m| m.state == State::Suspect) {
                // With UDP blocked, only a push/pull can carry the suspicion and its refutation.
                self.ask_for_table(now, &node);
            }
        } else {
            self.ping_by_tcp_done(now, seq, Ok(()));
        }
    }

    /// Answers a ping, even from an unknown node.
    pub(super) fn handle_ping(&mut self, now: Instant, from: SocketAddr, ping: &Ping<'_>) {
        self.own_name.pinged(now, ping, &self.config.node);
        self.note_ping(from, ping);
        if ping.node.is_empty() || *ping.node == *self.config.node {
            let to = self.reply_address(from, &ping.source);
            let asker = self.pinger(to, ping.source.node);
            self.send(to, Outgoing::Ack { seq: ping.seq, asker });
            self.sync_if_pinged_alone(now, from, ping);
        }
    }

    /// Somebody asks us to ping another member for it.
    pub(super) fn handle_indirect_ping(
        &mut self,
        now: Instant,
        from: SocketAddr,
        request: &IndirectPing<'_>,
    ) {
        let target = self.parse_addr(request.target, request.port).map(WireAddr::socket);
        // Relay only to members, or anybody could make us send packets anywhere.
        let known = |to: &SocketAddr| self.table.members().iter().any(|m| m.addr == *to);
        let target = target.filter(known);
        let requester = self.reply_address(from, &request.source);
        if self.prober.relays.len() >= limits::RELAYS_MAX {
            self.counters.refuse(Refusal::Relays);
            if request.nack {
                self.send(requester, Outgoing::Nack { seq: request.seq });
            }
            return;
        }
        let seq = self.prober.next_seq();
        let deadline = now + self.config.timing.probe_timeout;
        let relay = RelayedPing { seq, requester, requester_seq: request.seq, nack: request.nack, deadline };
        self.prober.relays.push(relay);
        match target {
            Some(to) => self.send(to, Outgoing::Ping { node: request.node.into(), seq, suspect: None }),
            // Without a nack, the requester would doubt its own health. It gets one at the deadline, as from
            // memberlist (net.go, handleIndirectPing).
            None => self.counters.refuse(Refusal::NoMember),
        }
    }

    /// Matches an ack with its ping by sequence number alone, as memberlist does. Late acks are ignored.
    pub(super) fn handle_ack(&mut self, now: Instant, Ack { seq, payload }: Ack<'_>) {
        let is_answered = |probe: &mut RunningProbe| probe.seq == seq || probe.relayed_seq == Some(seq);
        if let Some(probe) = self.prober.probe.take_if(is_answered) {
            self.inbound.handle_answered_probe(payload);
            self.prober.awareness.apply(-1);
            self.end_challenge(now, &probe.node);
            self.mark_heard(&probe.node);
            self.end_watch(&probe.node);
            self.suspect_answered(now, &probe.node);
            if probe.seq == seq {
                self.note_reply(&probe.node, ProbeReply::Direct);
            } else {
                self.udp_missed(probe);
            }
            return;
        }

        let is_handled =
            self.ping_answered(now, seq) || self.watches.iter_mut().any(|watch| watch.handle_ack(seq));
        if is_handled {
            return;
        }

        if let Some(at) = self.prober.relays.iter().position(|relay| relay.seq == seq) {
            let relay = self.prober.relays.swap_remove(at);
            let asker = self.pinger(relay.requester, "");
            self.send(relay.requester, Outgoing::Ack { seq: relay.requester_seq, asker });
        } else if let Some(at) = self.enquiries.iter().position(|enquiry| enquiry.seq == seq) {
            self.enquiry_answered(now, at);
        } else if let Some(missed) = self.prober.missed.take_if(|missed| missed.seq == seq) {
            // Slow, but not blocked.
            self.note_reply(&missed.node, ProbeReply::Direct);
        }
    }

    /// Starts a push/pull with a suspect that answers, but whose refutation has not arrived within two intervals. That
    /// fetches the lost refutation, or tells the suspect of the suspicion.
    pub(super) fn suspect_answered(&mut self, now: Instant, node: &str) {
        let patience = self.config.timing.probe_interval * 2;
        let is_late = |m: &Member| m.state == State::Suspect && now.since(m.since) >= patience;
        if self.table.get(node).is_some_and(is_late) {
            self.ask_for_table(now, node);
        }
    }

    /// Handles a nack, which shows that a relay is reachable, but that the target did not answer it.
    pub(super) fn handle_nack(&mut self, now: Instant, seq: u32) {
        if let Some(probe) = self.prober.probe.as_mut().filter(|probe| probe.relayed_seq == Some(seq)) {
            probe.nacks = (probe.nacks + 1).min(probe.nacks_wanted);
        } else {
            for watch in &mut self.watches {
                watch.handle_nack(now, seq);
            }
            self.ping_nacked(seq);
        }
    }

    /// Sends the requested nacks for relayed pings that timed out.
    pub(super) fn expire_relays(&mut self, now: Instant) {
        while let Some(at) = self.prober.relays.iter().position(|relay| relay.deadline <= now) {
            let relay = self.prober.relays.swap_remove(at);
            if relay.nack {
                self.send(relay.requester, Outgoing::Nack { seq: relay.requester_seq });
            }
        }
    }

    pub fn evidence(&self, now: Instant) -> Evidence {
        Evidence {
            score: self.health_score(),
            others: self.running_peers().count(),
            unsendable: self.running_peers().filter(|m| m.unsendable).count(),
            rounds: self.prober.rounds,
            namesake: self.own_name.namesake(now),
            unreachable_at: self.unreachable_at(),
        }
    }

    /// Returns the address that the sender names if it belongs to that member, or else the packet's source. This
    /// keeps senders from directing our replies at a third party.
    fn reply_address(&self, from: SocketAddr, source: &Source<'_>) -> SocketAddr {
        let named = WireAddr::parse(source.addr, source.port).map(WireAddr::socket);
        let is_its = |named| source.port != 0 && self.table.get(source.node).is_some_and(|m| m.addr == named);
        named.filter(|named| is_its(*named)).unwrap_or(from)
    }

    /// Identifies the sender of a ping by name, or by address if the ping has no name.
    fn pinger(&self, addr: SocketAddr, node: &str) -> Option<Rc<str>> {
        let member = match node {
            "" => self.table.members().iter().find(|m| m.addr == addr),
            _ => self.table.get(node),
        };
        member.map(|m| m.name.clone())
    }

    /// The probe was answered, but not by UDP from the member itself.
    fn udp_missed(&mut self, probe: RunningProbe) {
        self.prober.missed = Some(Missed { node: probe.node, seq: probe.seq });
    }
}
