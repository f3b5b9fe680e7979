//! Keeps the intents about members that this node does not know yet, until those members appear.
//!
//! An *intent* is Serf's announcement that a member joins or leaves on purpose. Gossip has no order, so it may arrive
//! before the member's alive message.

use core::time::Duration;
use std::rc::Rc;

use super::Serf;
use crate::limits;
use crate::membership::intent::Intent;
use crate::time::Instant;

/// How long an intent about an unknown member is kept (Serf: `RecentIntentTimeout`).
const KEPT_FOR: Duration = Duration::from_mins(5);

/// An intent that came before its member.
pub(in crate::membership) struct EarlyIntent {
    node: Rc<str>,
    pub intent: Intent,
    /// When the intent arrived.
    pub heard: Instant,
}

impl Serf {
    /// Keeps an intent, unless a later one about `node` is known. Returns whether it was kept.
    pub(super) fn keep_early_intent(&mut self, now: Instant, node: &str, intent: Intent) -> bool {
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
