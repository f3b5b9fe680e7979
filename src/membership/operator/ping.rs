//! `picored ping`: tests three ways to a member at once, and reports when each has an answer or an error.
//!
//! The ways are UDP, TCP, and *relays*, which are other members that ping for us. A relay that gets no answer sends a
//! *nack*. These pings affect neither failure detection nor the health score.

use core::net::SocketAddr;
use std::rc::Rc;

use super::NO_STREAM;
use crate::limits;
use crate::membership::probe::PickedRelay;
use crate::membership::transmit::Outgoing;
use crate::membership::{Answer, Event, Membership, Pinged, SendError, Tried, TryId};
use crate::time::Instant;

const NO_ANSWER: &str = "no answer";

/// A running `picored ping`.
pub(super) struct MemberPing {
    pub id: TryId,
    node: Rc<str>,
    addr: SocketAddr,
    started: Instant,
    pub deadline: Instant,
    /// The sequence number of both the direct ping and the TCP ping.
    pub seq: u32,
    /// The members that were asked to ping for us.
    relays: Vec<AskedRelay>,

    // The result of each way, or `None` while it is awaited. The first result counts.
    udp: Option<Answer>,
    tcp: Option<Answer>,
    indirect: Option<Answer>,
    /// The relay that has brought the answer in `indirect`.
    via: Option<Rc<str>>,
}

/// A relay for an operator's ping. Each has its own sequence number, which identifies its ack.
struct AskedRelay {
    node: Rc<str>,
    addr: SocketAddr,
    seq: u32,
    /// It sent a nack, or we could not send to it.
    gave_up: bool,
}

impl MemberPing {
    fn is_done(&self) -> bool {
        self.udp.is_some() && self.indirect.is_some() && self.tcp.is_some()
    }

    /// Records that the relay with the index `at` will bring no answer. Once all have given up, the way through relays
    /// has failed.
    fn relay_gave_up(&mut self, at: usize) {
        self.relays[at].gave_up = true;
        if self.relays.iter().all(|relay| relay.gave_up) {
            self.indirect.get_or_insert(Err(NO_ANSWER.into()));
        }
    }
}

impl Membership {
    /// Pings `node` directly, through relays and by TCP. [`Event::Tried`] follows within [`limits::PING_TIME_MAX`].
    /// Returns `None` if the member is unknown or [`Membership::may_try`] is false.
    pub fn ping_member(&mut self, now: Instant, node: &str) -> Option<TryId> {
        let member = self.table.get(node)?;
        let (node, addr) = (member.name.clone(), member.addr);
        if !self.may_try() {
            return None;
        }
        self.begin_input(now);
        let id = self.operator.next_id();
        let seq = self.prober.next_seq();
        let deadline = now + limits::PING_TIME_MAX;

        // `suspect: None` makes it a plain ping, which does not tell the member that it is suspected.
        self.send(addr, Outgoing::Ping { node: node.clone(), seq, suspect: None });
        let relays = self.ask_relays(&node);
        let has_stream = self.tcp_ping(addr, &node, seq, deadline);

        self.operator.pings.push(MemberPing {
            id,
            node,
            addr,
            started: now,
            deadline,
            seq,
            udp: None,
            tcp: if has_stream { None } else { Some(Err(NO_STREAM.into())) },
            indirect: if relays.is_empty() { Some(Err("no other member to ask".into())) } else { None },
            via: None,
            relays,
        });
        self.finish_input(now);
        Some(id)
    }

    /// Picks relays, asks each to ping `node`, and returns them.
    fn ask_relays(&mut self, node: &str) -> Vec<AskedRelay> {
        let Some(member) = self.table.get(node) else { return Vec::new() };
        let target = member.wire_addr();

        let mut asked = Vec::new();
        for PickedRelay { node: relay, addr, sends_nacks } in self.pick_relays(node) {
            let seq = self.prober.next_seq();
            self.send(addr, Outgoing::IndirectPing { node: node.into(), target, seq, nack: sends_nacks });
            asked.push(AskedRelay { node: relay, addr, seq, gave_up: false });
        }
        asked
    }

    /// Records the ack with the sequence number `seq`. Returns whether it belongs to an operator's ping.
    pub(in crate::membership) fn operator_ping_answered(&mut self, now: Instant, seq: u32) -> bool {
        for ping in &mut self.operator.pings {
            let took = Ok(now.since(ping.started));
            if ping.seq == seq {
                ping.udp.get_or_insert(took);
                return true;
            }
            if let Some(relay) = ping.relays.iter().find(|relay| relay.seq == seq) {
                if ping.indirect.is_none() {
                    ping.indirect = Some(took);
                    ping.via = Some(relay.node.clone());
                }
                return true;
            }
        }
        false
    }

    /// Records a nack: the relay that was given the sequence number `seq` had no answer from the member.
    pub(in crate::membership) fn operator_ping_nacked(&mut self, seq: u32) {
        for ping in &mut self.operator.pings {
            if let Some(at) = ping.relays.iter().position(|relay| relay.seq == seq) {
                return ping.relay_gave_up(at);
            }
        }
    }

    /// A TCP ping ended. Ignored unless it is an operator's.
    pub(in crate::membership) fn operator_tcp_ping_done(
        &mut self,
        now: Instant,
        seq: u32,
        result: Result<(), &str>,
    ) {
        if let Some(ping) = self.operator.pings.iter_mut().find(|ping| ping.seq == seq) {
            ping.tcp.get_or_insert(result.map(|()| now.since(ping.started)).map_err(Box::from));
        }
    }

    /// Records that this machine could not send to `to`, which may be a pinged member or one of the relays.
    pub(in crate::membership) fn operator_ping_not_sent(&mut self, to: SocketAddr, error: SendError) {
        let text = match error {
            SendError::Unreachable => "this machine has no route to it",
            SendError::NotPermitted => "a firewall on this machine blocks it",
            SendError::NoBuffers => "this machine's send buffers are full",
            SendError::Other => "this machine cannot send to it",
        };
        for ping in &mut self.operator.pings {
            if ping.addr == to {
                ping.udp.get_or_insert(Err(text.into()));
            }
            if let Some(at) = ping.relays.iter().position(|relay| relay.addr == to) {
                ping.relay_gave_up(at);
            }
        }
    }

    /// Gives each ping whose time is up the error "no answer" for the ways that have no result yet.
    pub(in crate::membership) fn expire_operator_pings(&mut self, now: Instant) {
        for ping in self.operator.pings.iter_mut().filter(|ping| ping.deadline <= now) {
            for answer in [&mut ping.udp, &mut ping.indirect, &mut ping.tcp] {
                answer.get_or_insert_with(|| Err(NO_ANSWER.into()));
            }
        }
    }

    /// Reports the pings that have all three results.
    pub(in crate::membership) fn report_operator_pings(&mut self) {
        while let Some(at) = self.operator.pings.iter().position(MemberPing::is_done) {
            let MemberPing { id, node, addr, relays, udp, indirect, via, tcp, .. } =
                self.operator.pings.swap_remove(at);
            let (Some(udp), Some(indirect), Some(tcp)) = (udp, indirect, tcp) else { return };
            let relays = relays.into_iter().map(|relay| relay.node).collect();
            let pinged = Pinged { node, addr, udp, indirect, via, relays, tcp };
            self.events.push_back(Event::Tried { id, result: Tried::Ping(Box::new(pinged)) });
        }
    }
}
