//! The pings and joins that an operator requests: `picored ping` is in `ping.rs`, and `picored join` in `join.rs`.
//!
//! A *try* is a request of either kind. Only a few may run at once, so each takes a *slot*. Its result is reported as an
//! [`Event::Tried`](super::Event::Tried).

mod join;
mod ping;

use super::{Membership, TryId};
use crate::limits;
use crate::time::Instant;
use join::OperatorJoin;
use ping::MemberPing;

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
