//! `picored join`: looks a host name up, and then exchanges member lists with each of its addresses in turn.
//!
//! Such an exchange is called a *push/pull*. The join succeeds if any address answers. Unlike an entry of the setting
//! `join`, it is not tried again. A parameter `at` is an index into the running joins.

use core::net::{IpAddr, SocketAddr};
use std::collections::VecDeque;

use super::NO_STREAM;
use crate::limits;
use crate::membership::join::{IS_SELF, is_own_name, other_addrs};
use crate::membership::sync::SyncCause;
use crate::membership::{Action, Event, Membership, ResolveId, Target, Tried, TryId};
use crate::time::Instant;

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
    pub(super) fn cancel_operator_join(&mut self, at: usize) {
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
