//! The pings and joins that an operator requests with `picored ping` and `picored join`.
//!
//! A *try* is a request of either kind. Only a few may run at once, so each takes a *slot*. Its result is reported as an
//! [`Event::Tried`](super::Event::Tried).

use core::net::{IpAddr, SocketAddr};
use std::collections::VecDeque;
use std::rc::Rc;

use super::join::{IS_SELF, is_own_name, other_addrs};
use super::probe::PickedRelay;
use super::sync::SyncCause;
use super::transmit::Outgoing;
use super::{Action, Answer, Event, Membership, Pinged, ResolveId, SendError, Target, Tried, TryId};
use crate::limits;
use crate::time::Instant;

/// The error of a try that cannot start because all of this node's TCP connections are in use.
const NO_STREAM: &str = "no connection is free here; try again";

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

impl Membership {
    /// Whether there is a free slot for [`Membership::ping_member`].
    pub fn may_try(&self) -> bool {
        self.operator.pings.len() + self.operator.joins.len() < limits::TRIES_MAX
    }

    /// Whether [`Membership::join_once`] can start. A join that gets no answer keeps its slot for a long time, so joins
    /// may not take the last slot, which is left for pings.
    pub fn may_join(&self) -> bool {
        self.leaving.is_none() && self.may_try() && self.operator.joins.len() < limits::TRIES_MAX - 1
    }

    /// Cancels a ping or join. No event follows.
    pub fn cancel_try(&mut self, id: TryId) {
        if let Some(at) = self.operator.joins.iter().position(|join| join.id == id) {
            self.cancel_operator_join(at);
        } else if let Some(at) = self.operator.pings.iter().position(|ping| ping.id == id) {
            let ping = self.operator.pings.swap_remove(at);
            // Close the ping's TCP connection, which is known by the ping's sequence number.
            self.abandon_streams(Some(ping.seq), id);
        }
    }
}

const NO_ANSWER: &str = "no answer";

/// A running `picored ping`.
struct MemberPing {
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

/// `picored ping`: tests three ways to a member at once, and reports when each has an answer or an error.
///
/// The ways are UDP, TCP, and *relays*. A relay that gets no answer sends a nack. These pings affect neither failure
/// detection nor the health score.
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

/// The error of a join that is cut short because this node has begun to leave the cluster.
const LEAVES: &str = "this node is leaving and cannot join others";

/// A running `picored join`.
#[derive(Default)]
pub(in crate::membership) struct OperatorJoin {
    pub id: TryId,
    pub deadline: Instant,
    lookup: Option<Lookup>,
    /// The addresses that are still to be tried.
    untried: VecDeque<SocketAddr>,
    /// One of the addresses has answered.
    reached: bool,
    /// Why the last address could not be joined.
    error: Option<Box<str>>,
    /// The join was cancelled, so its result is not reported. It stays in the list until its lookup ends. It thus still
    /// counts towards the limit on joins, and lookups cannot pile up.
    cancelled: bool,
}

/// The running lookup of a host name.
#[derive(Clone, Copy)]
struct Lookup {
    id: ResolveId,
    /// The port for the addresses that it finds.
    port: u16,
}

/// `picored join`: looks a host name up, and then exchanges member lists with each of its addresses in turn.
///
/// Such an exchange is called a *push/pull*. The join succeeds if any address answers. Unlike an entry of the setting
/// `join`, it is not tried again. A parameter `at` is an index into the running joins.
impl OperatorJoin {
    fn waits_for(&self, id: ResolveId) -> bool {
        self.lookup.is_some_and(|lookup| lookup.id == id)
    }
}

impl Membership {
    /// Tries each address of `target` once, and reports the result with [`Event::Tried`]. The target is not stored.
    /// Returns `None` if [`Membership::may_join`] is false.
    pub fn join_once(&mut self, now: Instant, target: &Target) -> Option<TryId> {
        if !self.may_join() {
            return None;
        }
        self.begin_input(now);
        let id = self.operator.next_id();
        let mut join = OperatorJoin { id, deadline: now + limits::JOIN_TIME_MAX, ..OperatorJoin::default() };
        // A join of this node itself gets no address, and so ends at once.
        match target {
            Target::Addr(addr) if *addr == self.config.advertise => {}
            Target::Addr(addr) => join.untried.push_back(*addr),
            Target::Name { .. } if is_own_name(target, &self.config) => {}
            Target::Name { host, port } => {
                let lookup = Lookup { id: self.streams.next_id(), port: *port };
                self.actions.push_back(Action::Resolve { id: lookup.id, host: host.clone() });
                join.lookup = Some(lookup);
            }
        }
        self.operator.joins.push(join);
        self.continue_operator_join(now, self.operator.joins.len() - 1);
        self.finish_input(now);
        Some(id)
    }

    /// Takes the result of a lookup. If `addresses` is empty, `error` says why.
    pub(in crate::membership) fn operator_join_resolved(
        &mut self,
        now: Instant,
        id: ResolveId,
        addresses: &[IpAddr],
        error: &str,
    ) {
        let Some(at) = self.operator.joins.iter().position(|join| join.waits_for(id)) else { return };
        let join = &mut self.operator.joins[at];
        if let Some(lookup) = join.lookup.take() {
            join.untried = other_addrs(addresses, lookup.port, self.config.advertise).into();
        }
        if addresses.is_empty() {
            join.error = Some(error.into());
        }
        self.continue_operator_join(now, at);
    }

    /// Tries the next address, or ends the join after the last one.
    fn continue_operator_join(&mut self, now: Instant, at: usize) {
        let join = &mut self.operator.joins[at];
        let id = join.id;
        let next = join.untried.pop_front();
        if join.lookup.is_some() {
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
            // All TCP connections are in use, so this address counts as failed.
            self.operator_join_tried(now, id, Some(NO_STREAM.into()));
        }
    }

    /// Takes the result of the push/pull with one address, and goes on to the next.
    pub(in crate::membership) fn operator_join_tried(
        &mut self,
        now: Instant,
        id: TryId,
        error: Option<Box<str>>,
    ) {
        if error.is_none() {
            // Tell the cluster that this node has joined. The new members may also match entries of the setting `join`.
            self.announce_first_join();
            self.joins.needs_review = true;
        }
        let Some(at) = self.operator.joins.iter().position(|join| join.id == id) else { return };
        let join = &mut self.operator.joins[at];
        join.reached |= error.is_none();
        join.error = error;
        self.continue_operator_join(now, at);
    }

    /// Closes the join's connection, and removes the join unless its lookup is still running.
    fn cancel_operator_join(&mut self, at: usize) {
        // `None`: there is no TCP ping to close.
        self.abandon_streams(None, self.operator.joins[at].id);
        self.operator.joins[at].cancelled = true;
        if self.operator.joins[at].lookup.is_none() {
            self.end_operator_join(at);
        }
    }

    /// Ends the joins whose time limit has passed, and closes their connections.
    pub(in crate::membership) fn expire_operator_joins(&mut self, now: Instant) {
        while let Some(at) = self.operator.joins.iter().position(|join| join.deadline <= now) {
            self.abandon_streams(None, self.operator.joins[at].id);
            self.operator.joins[at].error.get_or_insert("no answer in time".into());
            self.end_operator_join(at);
        }
    }

    /// Removes the join and reports its result. If it has neither an answer nor an error, all its addresses were this
    /// node's.
    fn end_operator_join(&mut self, at: usize) {
        let OperatorJoin { id, reached, error, cancelled, .. } = self.operator.joins.swap_remove(at);
        let error = if reached { None } else { Some(error.unwrap_or(IS_SELF.into())) };
        if !cancelled {
            self.events.push_back(Event::Tried { id, result: Tried::Join { error } });
        }
    }
}
