//! Serf's part of a *push/pull*, the exchange of member lists over TCP. memberlist calls this part the *user state*.
//!
//! It makes up for lost *intents*, the announcements that a member joins or leaves on purpose. It has the *Lamport time*
//! (`ltime`) of the last intent about each member, and names the members that have left. It also has the sender's three
//! Lamport clocks: for intents, events and queries.

use super::Serf;
use super::forwarding::Queries;
use crate::membership::intent::Intent;
use crate::membership::{Member, Membership, Refusal, State};
use crate::time::Instant;
use crate::wire;
use crate::wire::serf::UserState;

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
