//! Changes the keys that encrypt the gossip while the daemon runs, and answers the queries of `serf keys`.
//!
//! A query that installs, uses or removes a key takes effect at once. Its answer waits until the agent has stored the keys:
//! this file reports [`Event::KeysAsked`], and the agent calls [`Membership::handle_keys_stored`].

use std::collections::VecDeque;
use std::rc::Rc;

use super::queries::Asker;
use crate::limits;
use crate::membership::{Event, KeyChange, Membership, QueryId, Refusal};
use crate::time::Instant;
use crate::wire::crypt::{Key, KeyError, KeyRing};
use crate::wire::packet::Envelope;
use crate::wire::serf::query::{Query, key_response, requested_key};

const NOT_ENCRYPTED: &str = "this node runs without keys; turning encryption on takes a restart";
const NOT_READABLE: &str = "invalid key change request; nothing was changed";

/// The queries that are answered once the keys are stored.
#[derive(Debug, Default)]
pub(super) struct KeyQueries {
    /// The id of each waiting query and where its answer goes, oldest first.
    waiting: VecDeque<(QueryId, Asker)>,
    last_id: QueryId,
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
