//! The Serf layer: join and leave intents, Serf's part of a push/pull, and leaving gracefully. Events and queries
//! are in `queries.rs`.
//!
//! Serf is the protocol on top of memberlist's gossip, and its messages travel as memberlist's *user messages*. An *intent*
//! announces that a member joins or leaves on purpose, so that its disappearance is not taken for a failure. Intents are
//! ordered by their *Lamport time* (`ltime`), a counter that each node keeps above every value that it has seen. A
//! *push/pull*, the exchange of member lists over TCP, also carries the time of each member's last intent.

use core::time::Duration;
use std::collections::VecDeque;
use std::rc::Rc;

use super::dissemination::Broadcasts;
use super::queries::Queries;
use super::{Event, Member, Membership, Refusal, State};
use crate::limits;
use crate::time::Instant;
use crate::wire::serf::{SerfMessage, UserState};
use crate::wire::{self, Message};

/// The minimum time between the leave intent and the dead message. memberlist processes its queue newest first.
const INTENT_LEAD: Duration = Duration::from_millis(300);
/// The time limit for gossiping the intent, and again for the dead message (Serf: `BroadcastTimeout`).
const STEP_MAX: Duration = Duration::from_secs(5);
/// How long pings are still answered after the dead message (Serf: `LeavePropagateDelay`).
const LINGER: Duration = Duration::from_secs(1);
/// How often a step of leaving checks whether its message has been sent.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How many members also get the leave intent by TCP, which is reliable.
const LEAVE_STREAMS: usize = 3;

/// How long an intent about an unknown member is kept (Serf: `RecentIntentTimeout`).
const BUFFERED_TIME: Duration = Duration::from_secs(300);

/// An intent that came before its member.
pub(super) struct Intent {
    node: Rc<str>,
    pub ltime: u64,
    /// True for a leave intent, false for a join intent.
    pub leaves: bool,
    pub heard: Instant,
}

/// The Lamport clock and the queued intents.
#[derive(Default)]
pub(super) struct Serf {
    /// Whether the cluster's application is Serf: plain memberlist programs have other user messages.
    pub active: bool,
    /// The membership clock.
    clock: u64,
    pub broadcasts: Broadcasts,
    /// The newest intents about members that are not known (yet).
    pub buffered: VecDeque<Intent>,
    /// The Lamport time of our last join intent, or 0.
    own_join: u64,
}

/// How far leaving has come.
#[derive(Clone, Copy)]
pub(super) struct Leave {
    step: LeaveStep,
    since: Instant,
    /// When to check the step. `None` once the last one is complete.
    pub next_at: Option<Instant>,
}

#[derive(Clone, Copy)]
enum LeaveStep {
    /// Serf's leave intent is being gossiped.
    Intent,
    /// memberlist's dead message is being gossiped.
    Dead,
    /// Both are sent, but pings are still answered.
    Linger,
}

impl Serf {
    pub fn new(delegate_versions: [u8; 3]) -> Self {
        Self { active: delegate_versions != [0; 3], clock: 1, ..Self::default() }
    }

    /// Lamport's rule: the clock is ahead of everything seen.
    fn witness(&mut self, ltime: u64) {
        self.clock = self.clock.max(ltime.saturating_add(1));
    }

    /// The intent about a member that just became known.
    pub fn take_buffered(&mut self, now: Instant, node: &str) -> Option<Intent> {
        self.expire_buffered(now);
        let at = self.buffered.iter().position(|intent| *intent.node == *node)?;
        self.buffered.remove(at)
    }

    fn expire_buffered(&mut self, now: Instant) {
        self.buffered.retain(|intent| now.since(intent.heard) <= BUFFERED_TIME);
    }

    /// Keeps the newest intent about an unknown member. Returns whether this one is new.
    fn buffer(&mut self, now: Instant, node: &str, ltime: u64, leaves: bool) -> bool {
        self.expire_buffered(now);
        let known =
            self.buffered.iter().find(|intent| *intent.node == *node).map_or(0, |intent| intent.ltime);
        if ltime <= known || node.len() > limits::NAME_MAX {
            return false;
        }
        self.buffered.retain(|intent| *intent.node != *node);
        if self.buffered.len() >= limits::INTENTS_MAX {
            self.buffered.pop_front();
        }
        self.buffered.push_back(Intent { node: node.into(), ltime, leaves, heard: now });
        true
    }

    /// Gossips an intent, and returns it as the payload of a user message.
    fn broadcast(&mut self, node: &str, intent: &SerfMessage<'_>) -> Vec<u8> {
        let mut payload = Vec::new();
        intent.encode(&mut payload);
        self.broadcasts.push(node, &Message::User(&payload).to_bytes());
        payload
    }

    /// Encodes Serf's part of a push/pull, which is empty without Serf. Members that left without an intent are not
    /// listed as left: Serf agents consider them failed, and listing them would make the agents disagree.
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

    fn handle_intent(&mut self, now: Instant, message: &SerfMessage<'_>) {
        let (node, ltime, leaves) = match *message {
            SerfMessage::Leave { node, ltime, .. } => (node, ltime, true),
            SerfMessage::Join { node, ltime } => (node, ltime, false),
            _ => return,
        };
        if !self.counters.check_lamport_time(ltime) {
            return;
        }
        self.serf.witness(ltime);
        if leaves && *node == *self.config.node && self.leaving.is_none() {
            // Refute a false leave intent about this node.
            if ltime >= self.serf.own_join {
                self.announce_join();
            }
            return;
        }
        if self.note_intent(now, node, ltime, leaves) {
            self.serf.broadcast(node, message);
        }
    }

    /// Returns whether the intent is new. A leave intent turns a failed member into a left one, like `serf
    /// force-leave`.
    fn note_intent(&mut self, now: Instant, node: &str, ltime: u64, leaves: bool) -> bool {
        let Some(member) = self.table.get_mut(node) else {
            return self.serf.buffer(now, node, ltime, leaves);
        };
        if ltime <= member.intent_ltime {
            return false;
        }
        (member.intent_ltime, member.intent_leaves) = (ltime, leaves);
        member.leave_heard = if leaves { Some(now) } else { None };
        if leaves && member.state == State::Dead {
            (member.state, member.since) = (State::Left, now);
            self.joins.needs_review = true;
            self.events.push_back(Event::Left { node: node.into() });
        }
        true
    }

    /// Merges Serf's part of a push/pull.
    pub(super) fn handle_user_state(&mut self, now: Instant, bytes: &[u8]) {
        if !self.serf.active || bytes.is_empty() {
            return;
        }
        let state = match UserState::decode(bytes) {
            Ok(state) => state,
            Err(wire::Error::TooLong) => return self.counters.refuse(Refusal::Exchange),
            Err(error) => return self.counters.count_bad(error),
        };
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
        let mut left_members = state.left_members;
        left_members.sort_unstable();
        for (node, ltime) in state.status_ltimes {
            let left = left_members.binary_search(&node).is_ok();
            // As in Serf, a member that is listed as left counts as a leave intent just after the listed time.
            let ltime = if left { ltime.saturating_add(1) } else { ltime };
            if !self.counters.check_lamport_time(ltime) {
                continue;
            }
            // Witness these like any intent. Otherwise each push/pull would raise a left member's time further
            // beyond all clocks, and its next join intent would look outdated.
            self.serf.witness(ltime);
            if *node != *self.config.node {
                self.note_intent(now, node, ltime, left);
            } else if left && ltime >= self.serf.own_join {
                self.announce_join();
            }
        }
    }

    /// Sends a join intent after the first successful join only.
    pub(super) fn announce_first_join(&mut self) {
        if self.serf.own_join == 0 {
            self.announce_join();
        }
    }

    /// Gossips a join intent for this node.
    fn announce_join(&mut self) {
        if !self.serf.active || self.leaving.is_some() {
            return;
        }
        let (node, ltime) = (self.config.node.clone(), self.serf.clock);
        self.serf.witness(ltime);
        self.serf.own_join = ltime;
        let me = self.me_mut();
        (me.intent_ltime, me.intent_leaves) = (ltime, false);
        self.serf.broadcast(&node, &SerfMessage::Join { ltime, node: &node });
    }

    // Leaving.

    /// Leaves the cluster: sends Serf's intent, then memberlist's dead message. Ends with [`Event::LeaveDone`].
    pub fn leave(&mut self, now: Instant) {
        self.begin_input(now);
        if self.leaving.is_none() {
            self.leaving =
                Some(Leave { step: LeaveStep::Intent, since: now, next_at: Some(now + POLL_INTERVAL) });
            if self.serf.active && self.has_running_peers() {
                self.announce_leave(now);
            } else {
                self.announce_dead(now);
            }
        }
        self.finish_input(now);
    }

    fn announce_leave(&mut self, now: Instant) {
        let (node, ltime) = (self.config.node.clone(), self.serf.clock);
        self.serf.clock = self.serf.clock.saturating_add(1);
        let intent = SerfMessage::Leave { ltime, node: &node, prune: false };
        let me = self.me_mut();
        (me.intent_ltime, me.intent_leaves) = (ltime, true);
        let payload = self.serf.broadcast(&node, &intent);
        let picked =
            self.table.pick(&mut self.rng, LEAVE_STREAMS, |m| m.state == State::Alive && m.name != node);
        let told: Vec<_> = picked.iter().map(|m| m.addr).collect();
        for to in told {
            self.send_user(now, to, &payload);
        }
    }

    fn announce_dead(&mut self, now: Instant) {
        self.leaving = Some(Leave { step: LeaveStep::Dead, since: now, next_at: Some(now + POLL_INTERVAL) });
        self.declare_dead(now, &self.config.node.clone());
    }

    /// Moves on to the next step of leaving if the current one is complete.
    pub(super) fn leave_when_due(&mut self, now: Instant) {
        let is_due = |leave: &Leave| leave.next_at.is_some_and(|at| at <= now);
        let Some(leave @ Leave { step, since, .. }) = self.leaving.filter(is_due) else { return };
        let alone = !self.has_running_peers();
        let is_sending =
            |queue: &Broadcasts| !alone && queue.has(&self.config.node) && now.since(since) < STEP_MAX;
        let until = |at| Leave { next_at: Some(at), ..leave };
        self.leaving = Some(match step {
            LeaveStep::Intent if is_sending(&self.serf.broadcasts) => until(now + POLL_INTERVAL),
            LeaveStep::Intent if !alone && now.since(since) < INTENT_LEAD => until(since + INTENT_LEAD),
            LeaveStep::Intent => return self.announce_dead(now),
            LeaveStep::Dead if is_sending(&self.outbox.broadcasts) => until(now + POLL_INTERVAL),
            LeaveStep::Dead => {
                Leave { step: LeaveStep::Linger, ..until(if alone { now } else { now + LINGER }) }
            }
            LeaveStep::Linger => {
                self.events.push_back(Event::LeaveDone);
                Leave { next_at: None, ..leave }
            }
        });
    }
}
