//! The open TCP connections of the gossip protocol, called *streams*. Each carries one request and at most one reply.
//!
//! The driver owns the sockets. This module asks it with an [`Action`] to open, write or close one, and hears from it
//! through [`Membership::handle_stream`]. In all its files, a parameter `at` is an index into the open streams.
//!
//! - `requests`: opens streams for pings, Serf's messages and exchanges of member lists
//! - `records`: requests for a peer's records or history, and their answers
//! - `serving`: accepts streams, and answers their requests
//! - `progress`: sends a request, reads what arrives, and reports failures

mod progress;
mod records;
mod requests;
mod serving;

use core::net::SocketAddr;
use std::rc::Rc;

use super::sync::SyncCause;
use super::{Action, Membership, Refusal, StreamId};
use crate::limits;
use crate::time::Instant;
use crate::wire::packet::Envelope;
use crate::wire::stream;
use crate::wire::stream::Reader;

/// One TCP connection.
struct Stream {
    id: StreamId,
    peer: SocketAddr,
    purpose: StreamPurpose,
    /// When the stream is closed if its exchange has not finished.
    deadline: Instant,
    /// Collects the received bytes until they form a message.
    reader: Reader,
    /// The message to send once connected. It is `None` after it was sent, and on a stream that the peer has opened. An
    /// empty message stands for the member list, which is encoded only once the connection is made.
    request: Option<Vec<u8>>,
    /// Set if the encryption keys have changed since the stream was opened. It has both the old and the new keys.
    envelope: Option<Rc<Envelope>>,
}

/// What a stream is for.
#[derive(Debug)]
enum StreamPurpose {
    /// The other side opened it.
    Accepted,
    /// We exchange member lists.
    PushPull { cause: SyncCause },
    /// We send a TCP ping.
    Ping { seq: u32 },
    /// We send one of Serf's messages, which has no reply.
    User,
    /// We ask this member for records, or for its history.
    Records { node: Rc<str>, is_history: bool },
}

impl Stream {
    fn is_accepted(&self) -> bool {
        matches!(self.purpose, StreamPurpose::Accepted)
    }
}

/// All exchanges that are under way.
#[derive(Default)]
pub(super) struct Streams {
    open: Vec<Stream>,
    last_id: StreamId,
}

impl Streams {
    pub fn deadlines(&self) -> impl Iterator<Item = Instant> {
        self.open.iter().map(|stream| stream.deadline)
    }

    pub fn next_id(&mut self) -> StreamId {
        self.last_id = self.last_id.wrapping_add(1);
        self.last_id
    }

    fn position(&self, id: StreamId) -> Option<usize> {
        self.open.iter().position(|stream| stream.id == id)
    }

    /// Whether this node can open a stream that is not urgent. Two of the streams that are reserved for its own
    /// requests must stay free after that, for probes and joins.
    pub fn has_spare(&self) -> bool {
        self.open.iter().filter(|stream| !stream.is_accepted()).count() < limits::OWN_STREAMS - 2
    }

    /// Whether the stream at `at` may buffer `more` bytes. All streams share one limit. Incoming streams must leave
    /// room for one of ours, or a few stalled peers could block all our requests.
    fn has_room(&self, at: usize, more: usize) -> bool {
        let stream = &self.open[at];
        let of_all: usize = self.open.iter().map(|open| open.reader.held()).sum();
        let of_others = of_all - stream.reader.held();
        let reserved = if stream.is_accepted() { limits::STREAM_MAX } else { 0 };
        of_others + stream.reader.held_with(more) + reserved <= limits::STREAMS_TOTAL_MAX
    }

    /// Lets open streams go on decrypting with keys that are being removed.
    pub fn keep_keys(&mut self, old: &Rc<Envelope>, new: &Envelope) {
        for stream in &mut self.open {
            let old_ring = &stream.envelope.as_ref().unwrap_or(old).keys;
            let removed = old_ring.keys.iter().filter(|key| !new.keys.keys.contains(key));
            let mut ring = new.keys.clone();
            ring.keys.extend(removed.cloned());
            // Keep at most one full set of new keys and one of old ones.
            ring.keys.truncate(2 * limits::KEYS_MAX);
            stream.envelope = Some(Rc::new(Envelope { keys: ring, ..new.clone() }));
        }
    }

    /// Follows a change of the setting `join`. `new_index` maps an entry's old index to its new one, if it still exists.
    pub fn renumber_targets(&mut self, new_index: impl Fn(usize) -> Option<usize>) {
        for stream in &mut self.open {
            if let StreamPurpose::PushPull { cause } = &mut stream.purpose
                && let SyncCause::Target(old_index) = *cause
            {
                // If the entry is gone, the exchange goes on as an ordinary one with a member.
                *cause = new_index(old_index).map_or(SyncCause::Member, SyncCause::Target);
            }
        }
    }
}

impl Membership {
    pub fn stream_peer(&self, id: StreamId) -> Option<SocketAddr> {
        self.streams.open.iter().find(|stream| stream.id == id).map(|stream| stream.peer)
    }

    /// Asks the driver to connect to `to`. Returns false if no stream is free.
    fn open_stream(
        &mut self,
        to: SocketAddr,
        purpose: StreamPurpose,
        request: Vec<u8>,
        deadline: Instant,
    ) -> bool {
        let Some(id) = self.add_stream(to, purpose, Some(request), deadline) else { return false };
        self.counters.streams_out += 1;
        self.actions.push_back(Action::StreamOpen { id, to });
        true
    }

    /// Registers a stream that either side opens. Returns `None` if too many are open.
    fn add_stream(
        &mut self,
        peer: SocketAddr,
        purpose: StreamPurpose,
        request: Option<Vec<u8>>,
        deadline: Instant,
    ) -> Option<StreamId> {
        if self.streams.open.len() >= limits::STREAMS_MAX {
            self.counters.refuse(Refusal::Streams);
            return None;
        }
        let id = self.streams.next_id();
        let reader = Reader::new(matches!(purpose, StreamPurpose::Accepted));
        self.streams.open.push(Stream { id, peer, purpose, deadline, reader, request, envelope: None });
        Some(id)
    }

    /// Sends the reply on a stream that the peer has opened.
    fn reply(&mut self, at: usize, body: &[u8]) {
        // `seal` compresses and encrypts. `false` says that we have not opened the connection.
        let bytes = stream::seal(&self.envelope, false, self.outbox.nonces.next(), body);
        self.counters.bytes_out += bytes.len() as u64;
        self.actions.push_back(Action::StreamSend { id: self.streams.open[at].id, bytes });
    }

    fn close_stream(&mut self, at: usize) -> Stream {
        let stream = self.streams.open.swap_remove(at);
        self.actions.push_back(Action::StreamClose { id: stream.id });
        if self.streams.open.is_empty() {
            self.streams.open.shrink_to_fit();
        }
        stream
    }
}
