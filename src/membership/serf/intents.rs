//! Applies and sends *intents*, Serf's announcements that a member joins or leaves on purpose.
//!
//! Of two intents about a member, the one with the higher *Lamport time* (`ltime`) counts. So if this node hears that it
//! leaves, although it does not, it corrects that with a later join intent.

use crate::membership::intent::Intent;
use crate::membership::{Event, Membership, State};
use crate::time::Instant;
use crate::wire::serf::SerfMessage;

impl Membership {
    /// Handles a gossiped intent, and passes it on if it is new.
    pub(super) fn handle_intent(&mut self, now: Instant, message: &SerfMessage<'_>) {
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
    pub(super) fn apply_intent(&mut self, now: Instant, node: &str, intent: Intent) -> bool {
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
    pub(super) fn correct_false_leave(&mut self, ltime: u64) {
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
