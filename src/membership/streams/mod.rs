//! The open TCP connections of the gossip protocol, called streams. Each carries one request and at most one reply.
//!
//! The driver owns the sockets. This module asks it with an [`Action`] to open, write or close one, and hears from it
//! through [`Membership::handle_stream`]. In all its files, a parameter `at` is an index into the open streams.
//!
//! `requests` opens streams, and answers those that peers open.

mod requests;

use core::net::SocketAddr;
use std::rc::Rc;

use super::join::JoinError;
use super::sync::{Exchange, SyncCause};
use super::{Action, Event, Membership, Refusal, StreamEvent, StreamId};
use crate::limits;
use crate::time::Instant;
use crate::wire;
use crate::wire::packet::Envelope;
use crate::wire::stream::{self, Reader, Received, StreamError, StreamMessage};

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

const UNREADABLE: &str = "its answer is unreadable (another key, label or protocol?)";
const NO_ANSWER: &str = "no answer in time";

/// Follows a TCP connection (a stream) as the driver reports on it: connected, data, closed.
///
/// Once a stream is connected, its request is sent. The bytes that arrive are collected until they form a message, which
/// goes to the code that waits for it. That code also hears of a failure or a timeout. A *push/pull* is an exchange of
/// member lists, and a parameter `at` is the stream's index among the open streams.
impl Membership {
    /// Takes the driver's report about the stream `id`. A report about a stream that is already closed is ignored.
    pub fn handle_stream(&mut self, now: Instant, id: StreamId, event: StreamEvent<'_>) {
        self.begin_input(now);
        if let Some(at) = self.streams.position(id) {
            match event {
                StreamEvent::Connected => self.stream_connected(now, at),
                StreamEvent::Data(bytes) => self.stream_data(now, at, bytes),
                // An empty reason means that there was no error: the peer has simply closed the connection.
                StreamEvent::Closed("") => self.stream_failed(now, at, "closed without an answer"),
                StreamEvent::Closed(reason) => self.stream_failed(now, at, reason),
            }
        }
        self.finish_input(now);
    }

    /// Closes the streams whose time limit has passed.
    pub(in crate::membership) fn expire_streams(&mut self, now: Instant) {
        while let Some(at) = self.streams.open.iter().position(|stream| stream.deadline <= now) {
            self.end_stream(now, at, JoinError::new(NO_ANSWER), NO_ANSWER);
        }
    }

    /// Sends the stream's request.
    fn stream_connected(&mut self, now: Instant, at: usize) {
        let Some(mut request) = self.streams.open[at].request.take() else { return };
        let stream = &self.streams.open[at];
        // An empty request stands for the member list, whose encoding was put off until the connection succeeds.
        if request.is_empty()
            && let StreamPurpose::PushPull { cause } = stream.purpose
        {
            request = self.encode_table(now, Exchange::Request(cause));
        }

        // `seal` compresses and encrypts. `true` says that we have opened the connection.
        let bytes = stream::seal(&self.envelope, true, self.outbox.nonces.next(), &request);
        self.counters.bytes_out += bytes.len() as u64;
        self.actions.push_back(Action::StreamSend { id: stream.id, bytes });

        // One of Serf's messages (`User`) gets no reply.
        let expects_reply = !matches!(stream.purpose, StreamPurpose::User);
        if !expects_reply {
            self.close_stream(at);
        }
    }

    /// Collects received bytes, and handles the message once it is complete.
    fn stream_data(&mut self, now: Instant, at: usize, bytes: &[u8]) {
        self.counters.bytes_in += bytes.len() as u64;
        if !self.streams.has_room(at, bytes.len()) {
            self.counters.refuse(Refusal::StreamBytes);
            return self.stream_failed(now, at, "too many bytes held by all streams");
        }

        let stream = &mut self.streams.open[at];
        // A stream has encryption keys of its own if the node's keys have changed while it was open.
        let envelope = stream.envelope.as_ref().unwrap_or(&self.envelope);
        match stream.reader.feed(envelope, bytes) {
            Ok(None) => {}
            Ok(Some(received)) => self.stream_complete(now, at, &received),
            Err(StreamError { error: wire::Error::TooLong, .. }) => self.stream_too_long(now, at),
            Err(problem) => self.stream_unreadable(now, at, problem),
        }
    }

    /// Handles a complete request or reply.
    fn stream_complete(&mut self, now: Instant, at: usize, received: &Received) {
        let message = match received.message() {
            Ok(message) => message,
            Err(error) => return self.stream_unreadable(now, at, StreamError { error, reply: None }),
        };
        match (&self.streams.open[at].purpose, message) {
            (StreamPurpose::Accepted, request) => self.serve(now, at, request),
            (&StreamPurpose::PushPull { cause }, StreamMessage::PushPull(mut table)) => {
                let peer = self.close_stream(at).peer;
                // Set aside the entries that list a failed or suspect member as alive, if they first need a ping as
                // proof.
                self.defer_refutations(now, &mut table, peer);
                self.push_pull_answered(now, peer, cause, &table);
            }
            (StreamPurpose::PushPull { .. }, StreamMessage::Error(text)) => {
                self.stream_failed(now, at, &format!("refused: {text}"));
            }
            (StreamPurpose::Ping { seq }, StreamMessage::Ack(ack)) => {
                if *seq != ack.seq {
                    return self.stream_failed(now, at, "an answer to another ping");
                }
                self.close_stream(at);
                self.tcp_ping_answered(now, ack);
            }
            (StreamPurpose::Records { node, is_history }, StreamMessage::Records(answer)) => {
                self.records_received(node.clone(), *is_history, answer);
                self.close_stream(at);
            }
            _ => self.stream_failed(now, at, "an unexpected answer"),
        }
    }

    /// Ends a stream whose message exceeds the size limit.
    fn stream_too_long(&mut self, now: Instant, at: usize) {
        let reason = format!("it sends {}", Refusal::Exchange);
        let stream = &self.streams.open[at];
        // `stream_failed` reports nothing for a stream that the peer has opened, so that case is reported here.
        if stream.is_accepted() {
            let error = Some(reason.as_str().into());
            self.events.push_back(Event::Synced { addr: stream.peer, join: false, error });
        }
        self.stream_failed(now, at, &reason);
    }

    /// Ends a stream whose bytes cannot be decrypted or decoded. If `problem` has a text for the peer, sends that
    /// first.
    fn stream_unreadable(&mut self, now: Instant, at: usize, problem: StreamError) {
        self.counters.count_bad(problem.error);
        if let Some(text) = problem.reply {
            let mut reply = Vec::new();
            stream::encode_error(text, &mut reply);
            self.reply(at, &reply);
        }
        self.stream_failed(now, at, UNREADABLE);
    }

    fn stream_failed(&mut self, now: Instant, at: usize, reason: &str) {
        // A peer that fails after it has got the request is reachable, and has probably refused it.
        let was_sent = self.streams.open[at].request.is_none();
        let error = if was_sent { JoinError::refusal(reason) } else { JoinError::new(reason) };
        self.end_stream(now, at, error, reason);
    }

    /// Closes a failed stream, and tells the code that waits for it. A push/pull is reported with `error`, which also
    /// says whether the peer was reachable. A ping is reported with the bare `reason`.
    fn end_stream(&mut self, now: Instant, at: usize, error: JoinError, reason: &str) {
        let stream = self.close_stream(at);
        match stream.purpose {
            StreamPurpose::PushPull { cause } => self.push_pull_done(now, stream.peer, cause, Some(error)),
            StreamPurpose::Ping { seq } => self.operator_tcp_ping_done(now, seq, Err(reason)),
            StreamPurpose::Records { node, is_history } => {
                self.events.push_back(Event::RecordsReceived { node, is_history, answer: None })
            }
            StreamPurpose::Accepted | StreamPurpose::User => {}
        }
    }
}
