//! Answers Serf's *queries*: questions that a Serf agent gossips to the cluster, and that each member answers directly
//! by UDP.
//!
//! picored acknowledges every query that asks for it. It answers only Serf's own queries, about the encryption keys
//! and about two agents that have the same name.

use core::net::SocketAddr;
use core::time::Duration;
use std::collections::VecDeque;
use std::rc::Rc;

use super::channel::Channel;
use crate::limits;
use crate::membership::dissemination::hash_of;
use crate::membership::transmit::Outgoing;
use crate::membership::wire_addr::WireAddr;
use crate::membership::{Event, KeyChange, Member, Membership, QueryId, Refusal, State};
use crate::time::Instant;
use crate::wire::crypt::{Key, KeyError, KeyRing};
use crate::wire::packet::{Builder, Envelope};
use crate::wire::serf::query::{
    Query, QueryResponse, Record, Relay, Status, UserEvent, key_response, requested_key,
};

/// Where an answer goes, and to which query.
#[derive(Clone, Copy, Debug)]
pub(super) struct Asker {
    to: SocketAddr,
    /// The query's Lamport time. Together with the id, it identifies the query.
    ltime: u64,
    id: u32,
}

impl Membership {
    /// Acknowledges a query if it asks for that, and answers it if it is one of Serf's own.
    pub(super) fn answer_query(&mut self, query: &Query<'_>) {
        let Some(to) = self.peer_addr(query.addr, query.port) else { return };
        let asker = Asker { to, ltime: query.ltime, id: query.id };
        if query.wants_ack() {
            // `true`: this is only an acknowledgement, so it has no payload.
            self.send_response(asker, true, &[]);
        }

        match query.name {
            "_serf_install-key" => self.handle_key_query(asker, query, KeyChange::Install),
            "_serf_use-key" => self.handle_key_query(asker, query, KeyChange::Use),
            "_serf_remove-key" => self.handle_key_query(asker, query, KeyChange::Remove),
            "_serf_list-keys" => self.list_keys(asker),
            "_serf_conflict" => self.answer_conflict(asker, query.payload),
            // `_serf_ping` and the application's queries get only the acknowledgement.
            _ => {}
        }
    }

    /// Parses an address, and returns it if it belongs to another member. Otherwise one packet could make all nodes
    /// send to any address.
    pub(super) fn peer_addr(&self, addr: &[u8], port: u16) -> Option<SocketAddr> {
        let to = WireAddr::parse(addr, port)?.socket();
        let is_members = self.table.members().iter().any(|m| m.addr == to && m.name != self.config.node);
        if is_members { Some(to) } else { None }
    }

    /// Tells a Serf agent which address has the disputed `name` in our member list. The agent goes by the majority of
    /// such answers. This node gives none if the name is its own.
    fn answer_conflict(&mut self, asker: Asker, name: &[u8]) {
        let Ok(name) = core::str::from_utf8(name) else { return };
        let Some(member) = self.table.get(name).filter(|member| member.name != self.config.node) else {
            return;
        };

        let status = match member.state {
            State::Alive | State::Suspect => Status::Alive,
            State::Left => Status::Left,
            State::Dead => Status::Failed,
        };
        let addr = member.wire_addr();
        let Member { name, meta, vsn, .. } = member;
        let record = Record { name, addr: addr.bytes(), port: addr.port, meta, status, vsn: *vsn };
        let response = record.conflict_response();
        self.respond(asker, &response);
    }

    /// Sends the answer to a query.
    pub(super) fn respond(&mut self, asker: Asker, payload: &[u8]) {
        self.send_response(asker, false, payload);
    }

    /// Sends an answer, or with `ack` an acknowledgement.
    fn send_response(&mut self, asker: Asker, ack: bool, payload: &[u8]) {
        let Asker { to, ltime, id } = asker;
        let mut out = Vec::new();
        QueryResponse { ltime, id, from: &self.config.node, ack, payload }.encode(&mut out);
        if self.counters.check(out.len() <= limits::QUERY_RESPONSE_MAX, Refusal::Answer) {
            self.send(to, Outgoing::User { payload: out.into() });
        }
    }
}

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

/// Passes on the gossip of other programs in the cluster. Each message is forwarded once.
///
/// A Serf agent gossips *events*, and *queries*, which ask each member for a direct answer. Both have a Lamport time
/// (`ltime`), the counter by which Serf orders its messages. Other programs that use memberlist have messages of their
/// own, which are called *foreign* here. `src/wire/README.md` lists the differences from a Serf agent.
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

const NOT_ENCRYPTED: &str = "this node runs without keys; turning encryption on takes a restart";
const NOT_READABLE: &str = "invalid key change request; nothing was changed";

/// The queries that are answered once the keys are stored.
#[derive(Debug, Default)]
pub(super) struct KeyQueries {
    /// The id of each waiting query and where its answer goes, oldest first.
    waiting: VecDeque<(QueryId, Asker)>,
    last_id: QueryId,
}

/// Changes the keys that encrypt the gossip while the daemon runs, and answers the queries of `serf keys`.
///
/// A query that installs, uses or removes a key takes effect at once. Its answer waits until the agent has stored the keys:
/// this file reports [`Event::KeysAsked`], and the agent calls [`Membership::handle_keys_stored`].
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

    /// Puts `keys` into use. Connections that are already open can still decrypt with the old ones.
    fn swap_keys(&mut self, keys: KeyRing) {
        let envelope = Envelope { keys, ..(*self.envelope).clone() };
        self.streams.keep_keys(&self.envelope, &envelope);
        self.envelope = Rc::new(envelope);
    }

    /// Handles a query that asks for a change of the keys.
    pub(super) fn handle_key_query(&mut self, asker: Asker, query: &Query<'_>, change: KeyChange) {
        // The sender's name, for the log. A name that is too long is left out.
        let from = Rc::from(if query.source_node.len() <= limits::NAME_MAX { query.source_node } else { "" });
        let Ok(key) = requested_key(query.payload) else {
            return self.refuse_key_query(asker, change, from, NOT_READABLE.into());
        };

        match self.change_keys(change, key) {
            Ok(changed) => {
                let fingerprint = Key::new(key).map(|key| key.fingerprint()).unwrap_or_default().into();
                let id = self.answer_when_stored(asker);
                self.events.push_back(Event::KeysAsked { id, change, fingerprint, from, changed });
            }
            Err(error) => self.refuse_key_query(asker, change, from, error),
        }
    }

    fn refuse_key_query(&mut self, asker: Asker, change: KeyChange, from: Rc<str>, error: Box<str>) {
        self.respond_about_keys(asker, false, &error);
        self.events.push_back(Event::KeysRefused { change, from, error });
    }

    /// Installs `key`, makes it the one that encrypts, or removes it. Returns whether the keys changed.
    fn change_keys(&mut self, change: KeyChange, key: &[u8]) -> Result<bool, Box<str>> {
        // Without encryption, anybody could have sent the query.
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
    fn answer_when_stored(&mut self, asker: Asker) -> QueryId {
        let queries = &mut self.queries.about_keys;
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
        if let Some(at) = self.queries.about_keys.waiting.iter().position(|(waiting, _)| *waiting == id)
            && let Some((_, asker)) = self.queries.about_keys.waiting.remove(at)
        {
            self.respond_about_keys(asker, result.is_ok(), result.unwrap_or_else(|error| error));
        }
        self.finish_input(now);
    }

    /// Answers a query for the list of keys. The list always fits one answer, because there are at most
    /// [`limits::KEYS_MAX`] keys.
    pub(super) fn list_keys(&mut self, asker: Asker) {
        if self.envelope.keys.is_empty() {
            return self.respond_about_keys(asker, false, NOT_ENCRYPTED);
        }
        let response = key_response(true, "", &self.envelope.keys.keys);
        self.respond(asker, &response);
    }

    /// Sends an answer that says whether the query has succeeded, and lists no keys.
    fn respond_about_keys(&mut self, asker: Asker, is_success: bool, message: &str) {
        self.respond(asker, &key_response(is_success, message, &[]));
    }
}
