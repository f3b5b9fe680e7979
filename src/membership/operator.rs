//! The pings and joins that an operator requests. These pings affect neither failure detection nor the health
//! score.
//!
//! `picored ping` tries three ways at once: UDP, TCP, and *relays*, which are other members that ping for us. A relay that
//! gets no answer sends a *nack*. `picored join` exchanges member lists (a *push/pull*) with each address of its target. A
//! *try* is a request of either kind, and takes one of a few *slots*.

use core::net::{IpAddr, SocketAddr};
use std::collections::VecDeque;
use std::rc::Rc;

use super::join::IS_SELF;
use super::probe::PickedRelay;
use super::streams::SyncCause;
use super::target::{is_own_name, other_addrs};
use super::transmit::Outgoing;
use super::{Action, Answer, Event, Membership, Pinged, ResolveId, SendError, Target, Tried, TryId};
use crate::limits;
use crate::time::Instant;

/// The pings and joins that operators are waiting for.
#[derive(Default)]
pub(super) struct OperatorRequests {
    pings: Vec<MemberPing>,
    pub joins: Vec<OperatorJoin>,
    last_id: TryId,
}

impl OperatorRequests {
    pub fn deadlines(&self) -> impl Iterator<Item = Instant> {
        self.pings.iter().map(|ping| ping.deadline).chain(self.joins.iter().map(|join| join.deadline))
    }

    fn next_id(&mut self) -> TryId {
        self.last_id = self.last_id.wrapping_add(1);
        self.last_id
    }
}

/// A running `picored join`. Each address of the target is tried once.
#[derive(Default)]
pub(super) struct OperatorJoin {
    pub id: TryId,
    untried: VecDeque<SocketAddr>,
    /// The running lookup, and the port for its addresses.
    resolving: Option<(ResolveId, u16)>,
    deadline: Instant,
    reached: bool,
    /// Why the last address could not be joined.
    error: Option<Box<str>>,
    /// A cancelled join keeps its slot until its lookup ends, which limits the number of lookups.
    cancelled: bool,
}

/// A running `picored ping`.
struct MemberPing {
    id: TryId,
    node: Rc<str>,
    addr: SocketAddr,
    started: Instant,
    deadline: Instant,
    /// The sequence number of both the direct ping and the TCP ping.
    seq: u32,
    relays: Vec<AskedRelay>,
    udp: Option<Answer>,
    indirect: Option<Answer>,
    via: Option<Rc<str>>,
    tcp: Option<Answer>,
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

    fn relay_gave_up(&mut self, at: usize) {
        self.relays[at].gave_up = true;
        if self.relays.iter().all(|relay| relay.gave_up) {
            self.indirect.get_or_insert(Err(NO_ANSWER.into()));
        }
    }
}

const LEAVES: &str = "this node is leaving and cannot join others";

const NO_STREAM: &str = "no connection is free here; try again";
const NO_ANSWER: &str = "no answer";

impl Membership {
    /// Pings `node` directly, through relays and by TCP. [`Event::Tried`] follows within [`limits::PING_TIME_MAX`].
    /// Returns `None` if the member is unknown or [`Membership::may_try`] is false.
    pub fn ping_member(&mut self, now: Instant, node: &str) -> Option<TryId> {
        let (node, addr) = self.table.get(node).map(|m| (m.name.clone(), m.addr))?;
        if !self.may_try() {
            return None;
        }
        self.begin_input(now);
        let id = self.operator.next_id();
        let seq = self.prober.next_seq();
        let deadline = now + limits::PING_TIME_MAX;
        self.send(addr, Outgoing::Ping { node: node.clone(), seq, suspect: None });
        let relays = self.ask_relays(&node);
        let indirect = if relays.is_empty() { Some(Err("no other member to ask".into())) } else { None };
        let tcp = if self.tcp_ping(addr, &node, seq, deadline) { None } else { Some(Err(NO_STREAM.into())) };
        let (started, udp, via) = (now, None, None);
        let ping = MemberPing { id, node, addr, started, deadline, seq, relays, udp, indirect, via, tcp };
        self.operator.pings.push(ping);
        self.finish_input(now);
        Some(id)
    }

    fn ask_relays(&mut self, node: &str) -> Vec<AskedRelay> {
        let Some(target) = self.table.get(node) else { return Vec::new() };
        let target = target.wire_addr();
        let picked = self.pick_relays(node);
        let ask = |PickedRelay { node: relay, addr, sends_nacks: nack }| {
            let seq = self.prober.next_seq();
            self.send(addr, Outgoing::IndirectPing { node: node.into(), target, seq, nack });
            AskedRelay { node: relay, addr, seq, gave_up: false }
        };
        picked.into_iter().map(ask).collect()
    }

    /// Returns whether the ack belongs to an operator's ping.
    pub(super) fn ping_answered(&mut self, now: Instant, seq: u32) -> bool {
        for ping in &mut self.operator.pings {
            let took = Ok(now.since(ping.started));
            if ping.seq == seq {
                ping.udp.get_or_insert(took);
                return true;
            }
            if let Some(relay) = ping.relays.iter().find(|relay| relay.seq == seq) {
                if ping.indirect.is_none() {
                    (ping.indirect, ping.via) = (Some(took), Some(relay.node.clone()));
                }
                return true;
            }
        }
        false
    }

    /// A relay had no answer from the member.
    pub(super) fn ping_nacked(&mut self, seq: u32) {
        for ping in &mut self.operator.pings {
            if let Some(at) = ping.relays.iter().position(|relay| relay.seq == seq) {
                return ping.relay_gave_up(at);
            }
        }
    }

    /// A TCP ping ended. Ignored unless it is an operator's.
    pub(super) fn ping_by_tcp_done(&mut self, now: Instant, seq: u32, result: Result<(), &str>) {
        if let Some(ping) = self.operator.pings.iter_mut().find(|ping| ping.seq == seq) {
            ping.tcp.get_or_insert(result.map(|()| now.since(ping.started)).map_err(Box::from));
        }
    }

    /// This machine could not send to `to`.
    pub(super) fn ping_not_sent(&mut self, to: SocketAddr, error: SendError) {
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

    pub(super) fn expire_pings(&mut self, now: Instant) {
        for ping in self.operator.pings.iter_mut().filter(|ping| ping.deadline <= now) {
            for answer in [&mut ping.udp, &mut ping.indirect, &mut ping.tcp] {
                answer.get_or_insert_with(|| Err(NO_ANSWER.into()));
            }
        }
    }

    /// Reports the pings that have all three results.
    pub(super) fn report_pings(&mut self) {
        while let Some(at) = self.operator.pings.iter().position(MemberPing::is_done) {
            let MemberPing { id, node, addr, relays, udp, indirect, via, tcp, .. } =
                self.operator.pings.swap_remove(at);
            let (Some(udp), Some(indirect), Some(tcp)) = (udp, indirect, tcp) else { return };
            let relays = relays.into_iter().map(|relay| relay.node).collect();
            let pinged = Pinged { node, addr, udp, indirect, via, relays, tcp };
            self.events.push_back(Event::Tried { id, result: Tried::Ping(Box::new(pinged)) });
        }
    }

    /// Cancels a ping or join. No event follows.
    pub fn cancel_try(&mut self, id: TryId) {
        if let Some(at) = self.operator.joins.iter().position(|join| join.id == id) {
            self.abandon_streams(None, id);
            self.operator.joins[at].cancelled = true;
            if self.operator.joins[at].resolving.is_none() {
                self.end_operator_join(at);
            }
        } else if let Some(at) = self.operator.pings.iter().position(|ping| ping.id == id) {
            let ping = self.operator.pings.swap_remove(at);
            self.abandon_streams(Some(ping.seq), id);
        }
    }

    /// Whether there is a free slot for [`Membership::ping_member`].
    pub fn may_try(&self) -> bool {
        self.operator.pings.len() + self.operator.joins.len() < limits::TRIES_MAX
    }

    /// Tries each address of `target` once, and reports the result with [`Event::Tried`]. The target is not stored.
    /// Returns `None` if [`Membership::may_join`] is false.
    pub fn join_once(&mut self, now: Instant, target: &Target) -> Option<TryId> {
        if !self.may_join() {
            return None;
        }
        self.begin_input(now);
        let id = self.operator.next_id();
        let mut join = OperatorJoin { id, deadline: now + limits::JOIN_TIME_MAX, ..OperatorJoin::default() };
        match target {
            Target::Addr(addr) if *addr == self.config.advertise => {}
            Target::Addr(addr) => join.untried.push_back(*addr),
            Target::Name { .. } if is_own_name(target, &self.config) => {}
            Target::Name { host, port } => {
                let lookup = self.streams.next_id();
                self.actions.push_back(Action::Resolve { id: lookup, host: host.clone() });
                join.resolving = Some((lookup, *port));
            }
        }
        self.operator.joins.push(join);
        self.continue_operator_join(now, self.operator.joins.len() - 1);
        self.finish_input(now);
        Some(id)
    }

    /// Whether [`Membership::join_once`] can start. Unanswered joins hold their slots for long, so one slot is
    /// reserved for pings.
    pub fn may_join(&self) -> bool {
        self.leaving.is_none() && self.may_try() && self.operator.joins.len() < limits::TRIES_MAX - 1
    }

    pub(super) fn operator_join_resolved(
        &mut self,
        now: Instant,
        id: ResolveId,
        addresses: &[IpAddr],
        error: &str,
    ) {
        let is_waiting = |join: &OperatorJoin| join.resolving.is_some_and(|(lookup, _)| lookup == id);
        let Some(at) = self.operator.joins.iter().position(is_waiting) else { return };
        let join = &mut self.operator.joins[at];
        if let Some((_, port)) = join.resolving.take() {
            join.untried = other_addrs(addresses, port, self.config.advertise).into();
        }
        if addresses.is_empty() {
            join.error = Some(error.into());
        }
        self.continue_operator_join(now, at);
    }

    /// Tries the next address, or ends the join after the last one.
    fn continue_operator_join(&mut self, now: Instant, at: usize) {
        let join = &mut self.operator.joins[at];
        let (id, next) = (join.id, join.untried.pop_front());
        if join.resolving.is_some() {
            return;
        }
        if self.leaving.is_some() && next.is_some() {
            join.error.get_or_insert(LEAVES.into());
            return self.end_operator_join(at);
        }
        if join.cancelled {
            return self.end_operator_join(at);
        }
        let Some(to) = next else { return self.end_operator_join(at) };
        if !self.push_pull(now, to, SyncCause::Operator(id)) {
            self.operator_join_tried(now, id, Some(NO_STREAM.into()));
        }
    }

    /// A push/pull of an operator's join ended.
    pub(super) fn operator_join_tried(&mut self, now: Instant, id: TryId, error: Option<Box<str>>) {
        if error.is_none() {
            self.announce_first_join();
            self.joins.needs_review = true;
        }
        let Some(at) = self.operator.joins.iter().position(|join| join.id == id) else { return };
        let join = &mut self.operator.joins[at];
        join.reached |= error.is_none();
        join.error = error;
        self.continue_operator_join(now, at);
    }

    fn end_operator_join(&mut self, at: usize) {
        let OperatorJoin { id, reached, error, cancelled, .. } = self.operator.joins.swap_remove(at);
        let error = if reached { None } else { Some(error.unwrap_or(IS_SELF.into())) };
        if !cancelled {
            self.events.push_back(Event::Tried { id, result: Tried::Join { error } });
        }
    }

    pub(super) fn expire_operator_joins(&mut self, now: Instant) {
        while let Some(at) = self.operator.joins.iter().position(|join| join.deadline <= now) {
            self.abandon_streams(None, self.operator.joins[at].id);
            self.operator.joins[at].error.get_or_insert("no answer in time".into());
            self.end_operator_join(at);
        }
    }
}
