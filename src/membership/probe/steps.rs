//! One probe of one member, from the first ping to its result.
//!
//! 1. This node pings the member by UDP. An ack ends the probe.
//! 2. After `probe_timeout`, it pings by TCP, and asks a few other members, the *relays*, to ping for it. A relay that gets
//!    no ack either replies with a *nack*.
//! 3. If nothing has reached the member by the end of the probe interval, the member is suspected.
//!
//! Missing nacks suggest that the fault is at this node, so they worsen its health score (`awareness`). A good result
//! improves the score.
//!
//! An *incarnation* is the counter that orders the messages about a member. A suspect denies the suspicion with an
//! alive message that has a higher one.

use super::running::{Missed, RunningProbe};
use crate::membership::link::ProbeReply;
use crate::membership::transmit::Outgoing;
use crate::membership::{Membership, State};
use crate::time::Instant;
use crate::wire::{Ack, Claim};

/// A member answers TCP pings if it understands at least this version of the gossip protocol.
const TCP_PING_FROM: u8 = 3;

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
    pub(super) fn advance_probe(&mut self, now: Instant) {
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
    pub(super) fn probe_answered(&mut self, now: Instant, probe: RunningProbe, ack: Ack<'_>) {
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
