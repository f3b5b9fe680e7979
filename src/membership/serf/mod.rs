//! The Serf layer. Serf is the protocol on top of memberlist's gossip, and its messages travel as memberlist's *user
//! messages*.
//!
//! This file keeps the Lamport time, dispatches the messages, and applies the intents.
//!
//! - `leave`: the steps in which this node leaves
//! - `queries`, `channel`: events and queries, which each member passes on once, and the answers

mod channel;
mod leave;
mod queries;

use core::time::Duration;
use std::collections::VecDeque;
use std::rc::Rc;

use super::dissemination::Broadcasts;
use super::intent::Intent;
use super::{Event, Member, Membership, Refusal, State};
use crate::limits;
use crate::time::Instant;
use crate::wire::serf::{SerfMessage, UserState};
use crate::wire::{self, Message};

pub(super) use leave::Leave;
pub(super) use queries::Queries;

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

/// Applies and sends intents.
///
/// Of two intents about a member, the one with the higher Lamport time (`ltime`) counts. So if this node hears that it
/// leaves, although it does not, it corrects that with a later join intent.
impl Membership {
    /// Handles a gossiped intent, and passes it on if it is new.
    fn handle_intent(&mut self, now: Instant, message: &SerfMessage<'_>) {
        let (node, intent) = match *message {
            SerfMessage::Leave { node, ltime, .. } => (node, Intent { ltime, is_leave: true }),
            SerfMessage::Join { node, ltime } => (node, Intent { ltime, is_leave: false }),
            _ => return,
        };
        if !self.counters.check_lamport_time(intent.ltime) {
            return;
        }
        // Keep this node's Lamport clock ahead of the time that it has just seen.
        self.serf.witness(intent.ltime);

        let is_false_leave = intent.is_leave && *node == *self.config.node && self.leaving.is_none();
        if is_false_leave {
            self.correct_false_leave(intent.ltime);
        } else if self.apply_intent(now, node, intent) {
            self.serf.broadcast(node, message);
        }
    }

    /// Stores an intent about `node`, and returns whether it is new. A leave intent turns a failed member into a left
    /// one, like `serf force-leave`.
    fn apply_intent(&mut self, now: Instant, node: &str, intent: Intent) -> bool {
        let Some(member) = self.table.get_mut(node) else {
            // The member is not known yet, so its intent is kept until it appears.
            return self.serf.keep_early_intent(now, node, intent);
        };
        if intent.ltime <= member.intent_ltime {
            return false;
        }

        member.set_intent(intent);
        member.leave_heard = if intent.is_leave { Some(now) } else { None };
        if intent.is_leave && member.state == State::Dead {
            member.set_state(now, State::Left);
            self.joins.needs_review = true;
            self.events.push_back(Event::Left { node: node.into() });
        }
        true
    }

    /// Overrides a leave intent about this node, unless our last join intent already does. `own_join` is the Lamport
    /// time of that intent, or 0 if we have sent none.
    fn correct_false_leave(&mut self, ltime: u64) {
        if ltime >= self.serf.own_join {
            self.announce_join();
        }
    }

    /// Gossips a join intent, unless this process has already sent one. Call it after each successful join.
    pub(in crate::membership) fn announce_first_join(&mut self) {
        if self.serf.own_join == 0 {
            self.announce_join();
        }
    }

    /// Gossips a join intent for this node.
    fn announce_join(&mut self) {
        if !self.serf.active || self.leaving.is_some() {
            return;
        }
        let node = self.config.node.clone();
        // Take the next Lamport time, and advance the clock past it.
        let ltime = self.serf.clock;
        self.serf.witness(ltime);
        self.serf.own_join = ltime;
        self.me_mut().set_intent(Intent { ltime, is_leave: false });
        self.serf.broadcast(&node, &SerfMessage::Join { ltime, node: &node });
    }
}

/// How long an intent about an unknown member is kept (Serf: `RecentIntentTimeout`).
const KEPT_FOR: Duration = Duration::from_mins(5);

/// An intent that came before its member.
pub(in crate::membership) struct EarlyIntent {
    node: Rc<str>,
    pub intent: Intent,
    /// When the intent arrived.
    pub heard: Instant,
}

/// Keeps the intents about members that this node does not know yet, until those members appear.
///
/// Gossip has no order, so it may arrive before the member's alive message.
impl Serf {
    /// Keeps an intent, unless a later one about `node` is known. Returns whether it was kept.
    fn keep_early_intent(&mut self, now: Instant, node: &str, intent: Intent) -> bool {
        self.expire_early_intents(now);
        let known = self.early_intents.iter().find(|early| *early.node == *node);
        // `ltime` is the Lamport time, the counter by which Serf orders its messages.
        let known_ltime = known.map_or(0, |early| early.intent.ltime);
        if intent.ltime <= known_ltime || node.len() > limits::NAME_MAX {
            return false;
        }

        self.early_intents.retain(|early| *early.node != *node);
        if self.early_intents.len() >= limits::INTENTS_MAX {
            self.early_intents.pop_front();
        }
        self.early_intents.push_back(EarlyIntent { node: node.into(), intent, heard: now });
        true
    }

    /// Removes and returns the intent about a member that has just become known.
    pub fn take_early_intent(&mut self, now: Instant, node: &str) -> Option<EarlyIntent> {
        self.expire_early_intents(now);
        let at = self.early_intents.iter().position(|early| *early.node == *node)?;
        self.early_intents.remove(at)
    }

    fn expire_early_intents(&mut self, now: Instant) {
        self.early_intents.retain(|early| now.since(early.heard) <= KEPT_FOR);
    }
}

/// Serf's part of a *push/pull*, the exchange of member lists over TCP. memberlist calls this part the *user state*.
///
/// It makes up for lost intents. It has the Lamport time (`ltime`) of the last intent about each member, and names the
/// members that have left. It also has the sender's three Lamport clocks: for intents, events and queries.
impl Serf {
    /// Encodes Serf's part of a push/pull, which is empty without Serf.
    ///
    /// A member is listed as left only if its last intent was a leave intent. Serf agents take any other departed
    /// member for failed. If we listed it as left, the agents that talk to us would disagree with the rest.
    pub fn encode_user_state(&self, members: &[Member], queries: &Queries) -> Vec<u8> {
        let mut out = Vec::new();
        if self.active {
            let left = members.iter().filter(|m| m.state == State::Left && m.intent_leaves);
            let state = UserState {
                ltime: self.clock,
                event_ltime: queries.events.clock,
                query_ltime: queries.queries.clock,
                left_members: left.map(|m| &*m.name).collect(),
                status_ltimes: members.iter().map(|m| (&*m.name, m.intent_ltime)).collect(),
            };
            state.encode(&mut out);
        }
        out
    }
}

impl Membership {
    /// Merges Serf's part of a push/pull.
    pub(in crate::membership) fn handle_user_state(&mut self, now: Instant, bytes: &[u8]) {
        if !self.serf.active || bytes.is_empty() {
            return;
        }
        let mut state = match UserState::decode(bytes) {
            Ok(state) => state,
            Err(wire::Error::TooLong) => return self.counters.refuse(Refusal::Exchange),
            Err(error) => return self.counters.count_bad(error),
        };
        self.merge_clocks(&state);

        // Turn each member's entry back into an intent.
        state.left_members.sort_unstable();
        for (node, ltime) in state.status_ltimes {
            let has_left = state.left_members.binary_search(&node).is_ok();
            // As in Serf, a member that is listed as left counts as a leave intent just after the listed time.
            let ltime = if has_left { ltime.saturating_add(1) } else { ltime };
            self.merge_intent(now, node, Intent { ltime, is_leave: has_left });
        }
    }

    /// Advances our three Lamport clocks to the peer's. `check_lamport_time` rejects an implausibly high value.
    fn merge_clocks(&mut self, state: &UserState<'_>) {
        if state.ltime > 0 && self.counters.check_lamport_time(state.ltime) {
            // The peer's clock is the next time that it would use, so the last used one is one less.
            self.serf.witness(state.ltime - 1);
        }
        if self.counters.check_lamport_time(state.event_ltime) {
            self.queries.events.handle_clock(state.event_ltime);
        }
        if self.counters.check_lamport_time(state.query_ltime) {
            self.queries.queries.handle_clock(state.query_ltime);
        }
    }

    /// Applies an intent from the peer's list. If it wrongly says that this node leaves, we gossip a correction.
    fn merge_intent(&mut self, now: Instant, node: &str, intent: Intent) {
        if !self.counters.check_lamport_time(intent.ltime) {
            return;
        }
        // Advance our clock past this time. The time of a member that has left grows by one with each push/pull, as
        // `handle_user_state` shows. If the clocks did not follow, that member's next join intent would get a lower
        // time, and be ignored as outdated.
        self.serf.witness(intent.ltime);

        if *node != *self.config.node {
            self.apply_intent(now, node, intent);
        } else if intent.is_leave {
            self.correct_false_leave(intent.ltime);
        }
    }
}
