//! Serf's user events and queries. Each is forwarded once. picored acknowledges queries, and answers those about
//! keys and name conflicts. `src/wire/README.md` lists the differences from a Serf agent.
//!
//! Both are messages that Serf agents gossip to the whole cluster, and a query asks each member for a direct answer. Each
//! has a *Lamport time* (`ltime`), a counter that every node keeps above all values that it has seen. The time and an id
//! identify a message, so that a duplicate is not forwarded again.

use core::net::SocketAddr;
use core::time::Duration;
use std::collections::VecDeque;
use std::rc::Rc;

use super::dissemination::{Broadcasts, hash_of};
use super::member::{Member, State, WireAddr};
use super::transmit::Outgoing;
use super::{Event, KeyChange, Membership, QueryId, Refusal};
use crate::limits;
use crate::time::Instant;
use crate::wire::Message;
use crate::wire::crypt::{Key, KeyError, KeyRing};
use crate::wire::packet::{Builder, Envelope};
use crate::wire::serf::query::{
    Query, QueryResponse, Record, Relay, Status, UserEvent, key_response, requested_key,
};

/// How long another application's message is remembered. No node gossips a message for longer.
const FOREIGN_TIME: Duration = Duration::from_secs(60);

/// The events and queries that were seen, are being forwarded, or wait for an answer.
#[derive(Debug, Default)]
pub(super) struct Queries {
    pub events: Channel,
    pub queries: Channel,
    /// The times and hashes of another application's messages that were forwarded.
    foreign: VecDeque<(Instant, u64)>,
    /// Queries that are answered once the keys are stored.
    waiting: VecDeque<(QueryId, Asker)>,
    last_id: QueryId,
}

/// Where an answer goes, and to which query.
#[derive(Clone, Copy, Debug)]
struct Asker {
    to: SocketAddr,
    ltime: u64,
    query: u32,
}

impl Queries {
    pub fn is_empty(&self) -> bool {
        self.queries.passed_on.is_empty() && self.events.passed_on.is_empty()
    }

    /// See [`Broadcasts::take`]. Queries go first, because their sender is waiting.
    pub fn take(&mut self, limit: u32, put: &mut impl FnMut(&[u8]) -> bool) {
        self.queries.passed_on.take(limit, &mut *put);
        self.events.passed_on.take(limit, put);
    }
}

/// Events or queries: their Lamport clock, a duplicate filter, and those that are being forwarded.
#[derive(Debug)]
pub(super) struct Channel {
    pub clock: u64,
    passed_on: Broadcasts,
    /// The times and ids of the newest messages, sorted.
    newest: Vec<(u64, u64)>,
    /// Messages at or before this time are ignored.
    floor: u64,
    /// This process has received a peer's clock.
    synced: bool,
}

impl Default for Channel {
    fn default() -> Self {
        let passed_on = Broadcasts::with_max(limits::SERF_PASSED_ON_MAX);
        Self { clock: 1, passed_on, newest: Vec::new(), floor: 0, synced: false }
    }
}

impl Channel {
    /// Records a message. Returns false if it is a duplicate or too old.
    fn is_news(&mut self, ltime: u64, id: u64) -> bool {
        self.clock = self.clock.max(ltime.saturating_add(1));
        let window = limits::SERF_SEEN_MAX as u64;
        if ltime <= self.floor || ltime.saturating_add(window) < self.clock {
            return false;
        }
        let Err(at) = self.newest.binary_search(&(ltime, id)) else { return false };
        self.newest.insert(at, (ltime, id));
        // The list is full, so its oldest entry goes. From now on, all messages that old are ignored. Otherwise the dropped
        // one would look new again, and a flood of messages would circulate forever.
        if self.newest.len() > limits::SERF_SEEN_MAX {
            (self.floor, _) = self.newest.remove(0);
        }
        true
    }

    fn pass_on(&mut self, ltime: u64, id: u64, payload: &[u8]) {
        self.passed_on.push(&format!("{ltime} {id}"), &Message::User(payload).to_bytes());
    }

    /// Takes a peer's clock from a push/pull. That is the next time that the peer would stamp.
    pub fn handle_clock(&mut self, clock: u64) {
        if !self.synced {
            self.synced = true;
            // Ignore everything from before this process joined, because it could be a replayed packet.
            self.floor = self.floor.max(clock.saturating_sub(1));
        }
        self.clock = self.clock.max(clock);
    }
}

impl Membership {
    /// The keys in use. The first one encrypts.
    pub fn keys(&self) -> &KeyRing {
        &self.envelope.keys
    }

    /// Replaces the keys. Returns false and changes nothing if that would turn encryption on or off.
    pub fn set_keys(&mut self, now: Instant, keys: KeyRing) -> bool {
        let possible = keys.is_empty() == self.keys().is_empty();
        if possible {
            self.begin_input(now);
            self.swap_keys(keys);
            self.finish_input(now);
        }
        possible
    }

    fn swap_keys(&mut self, keys: KeyRing) {
        let envelope = Envelope { keys, ..(*self.envelope).clone() };
        self.streams.keep_keys(&self.envelope, &envelope);
        self.envelope = Rc::new(envelope);
    }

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

    /// Forwards a gossiped user message in a cluster that does not run Serf. memberlist leaves forwarding to its
    /// applications, and they rely on every member doing it (Alertmanager, Loki, Cortex).
    pub(super) fn pass_on_foreign(&mut self, now: Instant, payload: &[u8]) {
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
        self.queries.events.pass_on(0, id, payload);
    }

    /// Whether a user message fits one packet. Counts a refusal if not.
    fn fits(&mut self, payload: &[u8]) -> bool {
        let fits = payload.len() < Builder::default().room(&self.envelope); // the type takes a byte
        self.counters.check(fits, Refusal::UserMessage)
    }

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
        if query.asks(&self.config.node)
            && let Some(to) = self.others_addr(query.addr, query.port)
        {
            let asker = Asker { to, ltime: query.ltime, query: query.id };
            if query.wants_ack() {
                self.respond(asker, true, &[]);
            }
            self.answer_query(asker, query);
        }
    }

    /// Parses an address, and returns it if it belongs to another member. Otherwise one packet could make all nodes
    /// send to any address.
    fn others_addr(&self, addr: &[u8], port: u16) -> Option<SocketAddr> {
        let to = WireAddr::parse(addr, port)?.socket();
        let is_members = self.table.members().iter().any(|m| m.addr == to && m.name != self.config.node);
        if is_members { Some(to) } else { None }
    }

    /// Forwards another node's query response.
    pub(super) fn handle_relay(&mut self, relay: &Relay<'_>) {
        if let Some(to) = self.others_addr(relay.addr, relay.port)
            && !relay.message.is_empty()
            && self.fits(relay.message)
        {
            self.send(to, Outgoing::User { payload: relay.message.into() });
        }
    }

    fn answer_query(&mut self, asker: Asker, query: &Query<'_>) {
        let change = match query.name {
            "_serf_install-key" => KeyChange::Install,
            "_serf_use-key" => KeyChange::Use,
            "_serf_remove-key" => KeyChange::Remove,
            "_serf_list-keys" => return self.list_keys(asker),
            "_serf_conflict" => return self.answer_conflict(asker, query.payload),
            // `_serf_ping` and the application's queries get only the acknowledgement.
            _ => return,
        };
        let from = Rc::from(if query.source_node.len() <= limits::NAME_MAX { query.source_node } else { "" });
        let asked = requested_key(query.payload).map_err(|_| NOT_READABLE.into());
        match asked.and_then(|key| self.change_keys(change, key).map(|changed| (key, changed))) {
            Ok((key, changed)) => {
                let fingerprint = Key::new(key).map(|key| key.fingerprint()).unwrap_or_default().into();
                let id = self.wait(asker);
                self.events.push_back(Event::KeysAsked { id, change, fingerprint, from, changed });
            }
            Err(error) => {
                self.respond_about_keys(asker, false, &error);
                self.events.push_back(Event::KeysRefused { change, from, error });
            }
        }
    }

    /// Returns whether the keys changed.
    fn change_keys(&mut self, change: KeyChange, key: &[u8]) -> Result<bool, Box<str>> {
        // Without keys, the query was not authenticated.
        if self.envelope.keys.is_empty() {
            return Err(NOT_ENCRYPTED.into());
        }
        let mut keys = self.envelope.keys.clone();
        let changed = match change {
            KeyChange::Install => keys.install(key),
            KeyChange::Use => keys.make_primary(key),
            KeyChange::Remove => keys.remove(key),
        };
        let changed = changed.map_err(|error: KeyError| error.to_string())?;
        if changed {
            self.swap_keys(keys);
        }
        Ok(changed)
    }

    /// Queues a query until the keys are stored. A full queue drops its oldest query without an answer.
    fn wait(&mut self, asker: Asker) -> QueryId {
        let queries = &mut self.queries;
        if queries.waiting.len() >= limits::KEY_QUERIES_MAX {
            queries.waiting.pop_front();
            self.counters.refuse(Refusal::KeyQueries);
        }
        queries.last_id = queries.last_id.wrapping_add(1);
        queries.waiting.push_back((queries.last_id, asker));
        queries.last_id
    }

    /// Answers the query behind an [`Event::KeysAsked`]. `Ok` means that the keys were stored, and may carry a
    /// remark. `Err` says why they are only in memory. Keep the text within [`limits::REASON_MAX`].
    pub fn handle_keys_stored(&mut self, now: Instant, id: QueryId, result: Result<&str, &str>) {
        self.begin_input(now);
        if let Some(at) = self.queries.waiting.iter().position(|(waiting, _)| *waiting == id)
            && let Some((_, asker)) = self.queries.waiting.remove(at)
        {
            self.respond_about_keys(asker, result.is_ok(), result.unwrap_or_else(|error| error));
        }
        self.finish_input(now);
    }

    fn respond_about_keys(&mut self, asker: Asker, result: bool, message: &str) {
        self.respond(asker, false, &key_response(result, message, &[]));
    }

    /// The list always fits one answer, because there are at most [`limits::KEYS_MAX`] keys.
    fn list_keys(&mut self, asker: Asker) {
        if self.envelope.keys.is_empty() {
            return self.respond_about_keys(asker, false, NOT_ENCRYPTED);
        }
        let response = key_response(true, "", &self.envelope.keys.keys);
        self.respond(asker, false, &response);
    }

    /// Tells an agent which address owns the disputed `name`. A node does not vote on its own name.
    fn answer_conflict(&mut self, asker: Asker, name: &[u8]) {
        let known = core::str::from_utf8(name).ok().filter(|name| *name != &*self.config.node);
        let Some(member) = known.and_then(|name| self.table.get(name)) else { return };
        let status = match member.state {
            State::Alive | State::Suspect => Status::Alive,
            State::Left => Status::Left,
            State::Dead => Status::Failed,
        };
        let addr = member.wire_addr();
        let Member { name, meta, vsn, .. } = member;
        let record = Record { name, addr: addr.bytes(), port: addr.port, meta, status, vsn: *vsn };
        let response = record.conflict_response();
        self.respond(asker, false, &response);
    }

    fn respond(&mut self, asker: Asker, ack: bool, payload: &[u8]) {
        let Asker { to, ltime, query: id } = asker;
        let mut out = Vec::new();
        QueryResponse { ltime, id, from: &self.config.node, ack, payload }.encode(&mut out);
        if self.counters.check(out.len() <= limits::QUERY_RESPONSE_MAX, Refusal::Answer) {
            self.send(to, Outgoing::User { payload: out.into() });
        }
    }
}

const NOT_ENCRYPTED: &str = "this node runs without keys; turning encryption on takes a restart";

const NOT_READABLE: &str = "invalid key change request; nothing was changed";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_filter_is_bounded_and_evicted_messages_stay_duplicates() {
        let mut seen = Channel::default();
        let all = || (1..=2_000).map(|n| (1 + n / 10, n));
        assert_eq!(all().filter(|&(ltime, id)| seen.is_news(ltime, id)).count(), 2_000);
        assert_eq!(seen.newest.len(), limits::SERF_SEEN_MAX);
        assert_eq!(all().filter(|&(ltime, id)| seen.is_news(ltime, id)).count(), 0);
        assert_eq!(seen.clock, 202);
        assert!(seen.is_news(202, 1));
    }

    #[test]
    fn the_clock_saturates() {
        let mut seen = Channel::default();
        assert!(seen.is_news(u64::MAX, 1));
        assert_eq!(seen.clock, u64::MAX);
        assert!(seen.is_news(u64::MAX, 2) && !seen.is_news(1, 1));
    }
}
