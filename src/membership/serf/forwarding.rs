//! Passes on the gossip of other programs in the cluster. Each message is forwarded once.
//!
//! A Serf agent gossips *events*, and *queries*, which ask each member for a direct answer. Both have a Lamport time
//! (`ltime`), the counter by which Serf orders its messages. Other programs that use memberlist have messages of their
//! own, which are called *foreign* here. `src/wire/README.md` lists the differences from a Serf agent.

use core::time::Duration;
use std::collections::VecDeque;

use super::channel::Channel;
use super::keys::KeyQueries;
use crate::limits;
use crate::membership::dissemination::hash_of;
use crate::membership::transmit::Outgoing;
use crate::membership::{Membership, Refusal};
use crate::time::Instant;
use crate::wire::packet::Builder;
use crate::wire::serf::query::{Query, Relay, UserEvent};

/// How long another application's message is remembered. No node gossips a message for longer.
const FOREIGN_TIME: Duration = Duration::from_mins(1);

/// The events and queries that were seen, are being forwarded, or wait for an answer.
#[derive(Debug, Default)]
pub(in crate::membership) struct Queries {
    /// The events that were seen, and those that wait to be gossiped. Foreign messages wait here too.
    pub events: Channel,
    /// The queries that were seen, and those that wait to be gossiped.
    pub queries: Channel,
    /// When each recent foreign message was forwarded, and its hash.
    foreign: VecDeque<(Instant, u64)>,
    /// The queries that have changed the encryption keys, and are answered once the keys are stored.
    pub(super) about_keys: KeyQueries,
}

impl Queries {
    /// Whether no message waits to be gossiped.
    pub fn is_empty(&self) -> bool {
        self.queries.passed_on.is_empty() && self.events.passed_on.is_empty()
    }

    /// Fills a packet as [`Broadcasts::take`] does. Queries go first, because their sender is waiting.
    pub fn take(&mut self, limit: u32, room: usize, put: &mut dyn FnMut(&[u8]) -> usize) {
        let room = self.queries.passed_on.take(limit, room, put);
        self.events.passed_on.take(limit, room, put);
    }
}

impl Membership {
    /// Forwards a `serf event`. picored does not act on it.
    pub(super) fn handle_user_event(&mut self, payload: &[u8], event: &UserEvent<'_>) {
        if !self.fits(payload) || !self.counters.check_lamport_time(event.ltime) {
            return;
        }
        // Events have no id, so their content distinguishes those with the same time.
        let id = hash_of((event.name, event.payload));
        if self.queries.events.is_news(event.ltime, id) {
            self.queries.events.pass_on(event.ltime, id, payload);
        }
    }

    /// Forwards a query, and answers it if it is meant for this node.
    pub(super) fn handle_query(&mut self, payload: &[u8], query: &Query<'_>) {
        if !self.fits(payload) || !self.counters.check_lamport_time(query.ltime) {
            return;
        }
        let id = u64::from(query.id);
        if !self.queries.queries.is_news(query.ltime, id) {
            return;
        }
        if query.is_passed_on() {
            self.queries.queries.pass_on(query.ltime, id, payload);
        }
        if query.asks(&self.config.node) {
            self.answer_query(query);
        }
    }

    /// Forwards another node's answer to a query. Serf agents may send an answer through other members too, in case the
    /// direct packet is lost.
    pub(super) fn handle_relay(&mut self, relay: &Relay<'_>) {
        if let Some(to) = self.peer_addr(relay.addr, relay.port)
            && !relay.message.is_empty()
            && self.fits(relay.message)
        {
            self.send(to, Outgoing::User { payload: relay.message.into() });
        }
    }

    /// Forwards a gossiped user message in a cluster that does not run Serf. memberlist leaves forwarding to its
    /// applications, and they rely on every member doing it (Alertmanager, Loki, Cortex).
    pub(in crate::membership) fn pass_on_foreign(&mut self, now: Instant, payload: &[u8]) {
        if payload.is_empty() || !self.fits(payload) {
            return;
        }
        let id = hash_of(payload);
        let seen = &mut self.queries.foreign;
        while seen.front().is_some_and(|(at, _)| now.since(*at) > FOREIGN_TIME) {
            seen.pop_front();
        }
        if seen.iter().any(|(_, known)| *known == id) {
            return;
        }
        // A message that we forward without remembering it could circulate forever.
        if seen.len() >= limits::USER_MESSAGES_MAX {
            return self.counters.refuse(Refusal::UserMessages);
        }
        seen.push_back((now, id));
        // A foreign message has no Lamport time, so 0 stands in for it.
        self.queries.events.pass_on(0, id, payload);
    }

    /// Whether a user message fits one packet. Counts a refusal if not.
    fn fits(&mut self, payload: &[u8]) -> bool {
        let fits = payload.len() < Builder::default().room(&self.envelope); // the type takes a byte
        self.counters.check(fits, Refusal::UserMessage)
    }
}
