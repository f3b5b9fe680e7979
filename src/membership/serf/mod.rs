//! The Serf layer. Serf is the protocol on top of memberlist's gossip, and its messages travel as memberlist's *user
//! messages*.
//!
//! An *intent* announces that a member joins or leaves on purpose, so that its disappearance is not taken for a failure.
//! Serf orders its messages by their *Lamport time* (`ltime`), a counter that each node keeps above every value that it
//! has seen. This file has that counter, and dispatches the messages.
//!
//! - `intents`, `early_intents`: the intents about known and unknown members
//! - `user_state`: Serf's part of an exchange of member lists
//! - `leave`: the steps in which this node leaves
//! - `forwarding`, `channel`: events and queries, which each member passes on once
//! - `queries`, `keys`: the answers to queries

mod channel;
mod early_intents;
mod forwarding;
mod intents;
mod keys;
mod leave;
mod queries;
mod user_state;

use std::collections::VecDeque;

use super::Membership;
use super::dissemination::Broadcasts;
use crate::time::Instant;
use crate::wire::Message;
use crate::wire::serf::SerfMessage;
use early_intents::EarlyIntent;
pub(super) use forwarding::Queries;
pub(super) use leave::Leave;

/// The Lamport clock and the queued intents.
#[derive(Default)]
pub(super) struct Serf {
    /// Whether the cluster's application is Serf: plain memberlist programs have other user messages.
    pub active: bool,
    /// The Lamport time that the next intent of this node gets.
    clock: u64,
    /// The intents that wait to be gossiped.
    pub broadcasts: Broadcasts,
    /// The newest intents about members that are not known (yet).
    pub early_intents: VecDeque<EarlyIntent>,
    /// The Lamport time of our last join intent, or 0 if we have sent none.
    own_join: u64,
}

impl Serf {
    /// `delegate_versions` are the configured protocol versions of the program on top of memberlist. They are all 0 if
    /// that program is not Serf.
    pub fn new(delegate_versions: [u8; 3]) -> Self {
        Self { active: delegate_versions != [0; 3], clock: 1, ..Self::default() }
    }

    /// Keeps the clock ahead of a Lamport time that this node has seen.
    fn witness(&mut self, ltime: u64) {
        self.clock = self.clock.max(ltime.saturating_add(1));
    }

    /// Gossips an intent, and returns it as the payload of a user message.
    fn broadcast(&mut self, node: &str, intent: &SerfMessage<'_>) -> Vec<u8> {
        let mut payload = Vec::new();
        intent.encode(&mut payload);
        self.broadcasts.push(node, &Message::User(&payload).to_bytes());
        payload
    }
}

impl Membership {
    /// Dispatches a Serf message. Unknown types are ignored.
    pub(super) fn handle_user(&mut self, now: Instant, payload: &[u8]) {
        if !self.serf.active {
            return;
        }
        match SerfMessage::decode(payload) {
            Ok(SerfMessage::UserEvent(event)) => self.handle_user_event(payload, &event),
            Ok(SerfMessage::Query(query)) => self.handle_query(payload, &query),
            Ok(SerfMessage::Relay(relay)) => self.handle_relay(&relay),
            Ok(message) => self.handle_intent(now, &message),
            Err(error) => self.counters.count_bad(error),
        }
    }
}
