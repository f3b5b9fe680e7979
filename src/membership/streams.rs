//! TCP streams. Each carries one request and at most one reply: a push/pull, a ping, a user message or records.
//!
//! In a *push/pull*, two nodes exchange their member lists, the *tables*. A *user message* belongs to Serf, the layer above
//! memberlist. *Records* say what a node's jobs have published, and are opaque bytes here. The *envelope* is the label and
//! the keys with which messages are wrapped. A parameter `at` is an index into the open streams.

use core::net::SocketAddr;
use core::time::Duration;
use std::rc::Rc;

use super::target::{JoinError, RETRY_MIN};
use super::transmit::source;
use super::{Action, Event, Membership, Refusal, StreamEvent, StreamId, TryId};
use crate::collections::passing_buffer;
use crate::limits;
use crate::time::Instant;
use crate::wire::packet::Envelope;
use crate::wire::stream::{self, PushPull, Reader, Received, StreamError, StreamMessage};
use crate::wire::{self, Ack, Message, Ping};

/// The time limit for connecting, sending a request for records and receiving the answer.
const RECORDS_TIMEOUT: Duration = Duration::from_secs(3);
/// The time limit for a request for the history. A history is longer than records, and the peer reads it from its disk.
const HISTORY_TIMEOUT: Duration = Duration::from_secs(10);

/// What a stream is for.
#[derive(Debug)]
enum StreamPurpose {
    /// The other side opened it.
    Accepted,
    /// We exchange tables.
    PushPull { cause: SyncCause },
    /// We send a TCP ping.
    Ping { seq: u32 },
    /// We send a user message, which has no reply.
    User,
    /// We ask this member for records, or for its history.
    Records { node: Rc<str>, is_history: bool },
}

/// Why tables are exchanged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SyncCause {
    /// To bring our table and a member's into agreement.
    Member,
    /// To fetch the refutation of a suspect that has just learned of the suspicion, or to supply our long tags.
    Refutation,
    /// To join the target with this index.
    Target(usize),
    /// For `picored join`.
    Operator(TryId),
    /// To rejoin a member from the state file.
    Restored,
}

impl SyncCause {
    pub fn is_join(self) -> bool {
        !matches!(self, Self::Member | Self::Refutation)
    }
}

/// One half of a push/pull.
#[derive(Clone, Copy)]
pub(super) enum Exchange<'a> {
    Request(SyncCause),
    /// The reply to a peer that has sent this table.
    Reply(&'a PushPull<'a>),
}

/// One TCP exchange.
struct Stream {
    id: StreamId,
    peer: SocketAddr,
    purpose: StreamPurpose,
    deadline: Instant,
    reader: Reader,
    /// The message to send once connected; `None` afterwards. If it is empty, the table is sent.
    request: Option<Vec<u8>>,
    /// The old and new keys, if they changed after the stream was opened.
    envelope: Option<Rc<Envelope>>,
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

    /// Lets open streams go on decrypting with keys that are being removed.
    pub fn keep_keys(&mut self, before: &Rc<Envelope>, now: &Envelope) {
        for stream in &mut self.open {
            let known = &stream.envelope.as_ref().unwrap_or(before).keys.keys;
            let mut keys = now.keys.clone();
            keys.keys.extend(known.iter().filter(|key| !now.keys.keys.contains(key)).cloned());
            keys.keys.truncate(2 * limits::KEYS_MAX);
            stream.envelope = Some(Rc::new(Envelope { keys, ..now.clone() }));
        }
    }

    /// Updates the indexes of the join targets after the list changed.
    pub fn move_joins(&mut self, place: impl Fn(usize) -> Option<usize>) {
        for stream in &mut self.open {
            if let StreamPurpose::PushPull { cause } = &mut stream.purpose
                && let SyncCause::Target(i) = *cause
            {
                *cause = place(i).map_or(SyncCause::Member, SyncCause::Target);
            }
        }
    }

    /// Whether the stream at `at` may buffer `more` bytes. Incoming streams must leave room for one of ours, or a
    /// few stalled peers could block all our push/pulls.
    fn has_room(&self, at: usize, more: usize) -> bool {
        let Stream { reader, purpose, .. } = &self.open[at];
        let others = self.open.iter().map(|stream| stream.reader.held()).sum::<usize>() - reader.held();
        let reserved = if matches!(purpose, StreamPurpose::Accepted) { limits::STREAM_MAX } else { 0 };
        others + reader.held_with(more) + reserved <= limits::STREAMS_TOTAL_MAX
    }

    /// Whether enough of our own streams would be left for probes and joins.
    pub fn has_spare(&self) -> bool {
        let own = self.open.iter().filter(|stream| !matches!(stream.purpose, StreamPurpose::Accepted));
        own.count() < limits::OWN_STREAMS - 2
    }

    fn position(&self, id: StreamId) -> Option<usize> {
        self.open.iter().position(|stream| stream.id == id)
    }

    pub fn next_id(&mut self) -> StreamId {
        self.last_id = self.last_id.wrapping_add(1);
        self.last_id
    }
}

impl Membership {
    /// Registers an incoming connection. Returns `None` if the driver must close it.
    pub fn accept_stream(&mut self, now: Instant, from: SocketAddr) -> Option<StreamId> {
        self.begin_input(now);
        let accepted =
            self.streams.open.iter().filter(|stream| matches!(stream.purpose, StreamPurpose::Accepted));
        let full = accepted.count() >= limits::STREAMS_MAX - limits::OWN_STREAMS;
        let id = if full || !self.is_allowed(from.ip()) {
            self.refuse_stream(from);
            None
        } else {
            self.counters.streams_in += 1;
            self.add_stream(from, StreamPurpose::Accepted, None, now + self.config.timing.tcp_timeout)
        };
        self.finish_input(now);
        id
    }

    /// Counts an incoming connection that was refused.
    pub fn refuse_stream(&mut self, from: SocketAddr) {
        if self.is_allowed(from.ip()) {
            self.counters.refuse(Refusal::Streams);
        } else {
            self.counters.not_allowed += 1;
        }
    }

    pub fn stream_peer(&self, id: StreamId) -> Option<SocketAddr> {
        self.streams.open.iter().find(|stream| stream.id == id).map(|stream| stream.peer)
    }

    pub fn handle_stream(&mut self, now: Instant, id: StreamId, event: StreamEvent<'_>) {
        self.begin_input(now);
        if let Some(at) = self.streams.position(id) {
            match event {
                StreamEvent::Connected => self.stream_connected(now, at),
                StreamEvent::Data(bytes) => self.stream_data(now, at, bytes),
                StreamEvent::Closed("") => self.stream_failed(now, at, "closed without an answer"),
                StreamEvent::Closed(reason) => self.stream_failed(now, at, reason),
            }
        }
        self.finish_input(now);
    }

    pub(super) fn expire_streams(&mut self, now: Instant) {
        while let Some(at) = self.streams.open.iter().position(|stream| stream.deadline <= now) {
            self.end_stream(now, at, JoinError::new(NO_ANSWER), NO_ANSWER);
        }
    }

    /// Starts a TCP ping. Returns false if no stream is free.
    pub(super) fn tcp_ping(&mut self, to: SocketAddr, node: &str, seq: u32, deadline: Instant) -> bool {
        let addr = self.me().wire_addr();
        let source = source(&self.config, &addr);
        let request = Message::Ping(Ping { node, seq, source }).to_bytes();
        self.open_stream(to, StreamPurpose::Ping { seq }, request, deadline)
    }

    /// Sends a user message by TCP.
    pub(super) fn send_user(&mut self, now: Instant, to: SocketAddr, payload: &[u8]) {
        let mut request = Vec::new();
        stream::encode_user(payload, &mut request);
        let deadline = now + self.config.timing.tcp_timeout;
        self.open_stream(to, StreamPurpose::User, request, deadline);
    }

    /// Asks the member `node` for its records. Exactly one [`Event::RecordsReceived`] follows. A `request` that is not
    /// empty asks for its history instead.
    pub fn request_records(&mut self, now: Instant, node: &str, request: &[u8]) {
        self.begin_input(now);
        let (to, is_history) = (self.table.get(node).map(|member| member.addr), !request.is_empty());
        let purpose = StreamPurpose::Records { node: node.into(), is_history };
        let deadline = now + if is_history { HISTORY_TIMEOUT } else { RECORDS_TIMEOUT };
        let is_open = match to {
            Some(to) => self.open_stream(to, purpose, records_message(request), deadline),
            None => false,
        };
        if !is_open {
            self.events.push_back(Event::RecordsReceived { node: node.into(), is_history, answer: None });
        }
        self.finish_input(now);
    }

    /// Answers an [`Event::RecordsRequested`] and closes its stream. Does nothing if the stream is already closed.
    /// An answer that is too long for a stream makes the peer's request fail.
    pub fn answer_records(&mut self, now: Instant, id: StreamId, answer: &[u8]) {
        self.begin_input(now);
        if let Some(at) = self.streams.position(id) {
            if answer.len() <= limits::STREAM_MAX {
                self.reply(at, &records_message(answer));
            }
            self.close_stream(at);
        }
        self.finish_input(now);
    }

    /// Starts a push/pull with `to` unless one is running. An attempt that has been connecting for a while does not
    /// count, because it probably began when the peer was unreachable.
    pub(super) fn sync_with(&mut self, now: Instant, to: SocketAddr) {
        let tcp_timeout = self.config.timing.tcp_timeout;
        // The stream has not connected yet, and was opened at least `RETRY_MIN` ago. Its deadline is `tcp_timeout` after
        // that.
        let hangs = |s: &Stream| s.request.is_some() && s.deadline + RETRY_MIN <= now + tcp_timeout;
        let busy =
            |s: &Stream| s.peer == to && matches!(s.purpose, StreamPurpose::PushPull { .. }) && !hangs(s);
        if !self.streams.open.iter().any(busy) {
            self.push_pull(now, to, SyncCause::Member);
        }
    }

    /// Starts a push/pull. Returns false if no stream is free.
    pub(super) fn push_pull(&mut self, now: Instant, to: SocketAddr, cause: SyncCause) -> bool {
        // Encoding a large table for each dead server would be most of a node's work, so that waits for the connection.
        let is_large = self.members().len() > limits::STREAMS_MAX;
        // A large table is encoded only once the connection stands, which the empty request asks for. Encoding it for each
        // attempt to reach a dead server would be most of a node's work.
        let request = if is_large { Vec::new() } else { self.encode_table(now, Exchange::Request(cause)) };
        let deadline = now + self.config.timing.tcp_timeout;
        self.open_stream(to, StreamPurpose::PushPull { cause }, request, deadline)
    }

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

    fn stream_connected(&mut self, now: Instant, at: usize) {
        let Some(mut request) = self.streams.open[at].request.take() else { return };
        let stream = &self.streams.open[at];
        if let (StreamPurpose::PushPull { cause }, []) = (&stream.purpose, &request[..]) {
            request = self.encode_table(now, Exchange::Request(*cause));
        }
        let id = stream.id;
        let bytes = stream::seal(&self.envelope, true, self.outbox.nonces.next(), &request);
        self.counters.bytes_out += bytes.len() as u64;
        self.actions.push_back(Action::StreamSend { id, bytes });
        if matches!(stream.purpose, StreamPurpose::User) {
            self.close_stream(at);
        }
    }

    fn stream_data(&mut self, now: Instant, at: usize, bytes: &[u8]) {
        self.counters.bytes_in += bytes.len() as u64;
        if !self.streams.has_room(at, bytes.len()) {
            self.counters.refuse(Refusal::StreamBytes);
            return self.stream_failed(now, at, "too many bytes held by all streams");
        }
        let stream = &mut self.streams.open[at];
        let envelope = stream.envelope.as_ref().unwrap_or(&self.envelope);
        match stream.reader.feed(envelope, bytes) {
            Ok(None) => {}
            Ok(Some(received)) => self.stream_complete(now, at, &received),
            Err(StreamError { error: wire::Error::TooLong, .. }) => {
                let (error, addr) = (format!("it sends {}", Refusal::Exchange), stream.peer);
                if let StreamPurpose::Accepted = stream.purpose {
                    let error = Some(error.as_str().into());
                    self.events.push_back(Event::Synced { addr, join: false, error });
                }
                self.stream_failed(now, at, &error);
            }
            Err(problem) => {
                self.counters.count_bad(problem.error);
                if let Some(text) = problem.reply {
                    let mut reply = Vec::new();
                    stream::encode_error(text, &mut reply);
                    self.reply(at, &reply);
                }
                self.stream_failed(now, at, UNREADABLE);
            }
        }
    }

    /// Handles a complete request or reply.
    fn stream_complete(&mut self, now: Instant, at: usize, received: &Received) {
        let message = match received.message() {
            Ok(message) => message,
            Err(error) => {
                self.counters.count_bad(error);
                return self.stream_failed(now, at, UNREADABLE);
            }
        };
        match (&self.streams.open[at].purpose, message) {
            (StreamPurpose::Accepted, message) => self.serve(now, at, message),
            (&StreamPurpose::PushPull { cause }, StreamMessage::PushPull(mut table)) => {
                let peer = self.close_stream(at).peer;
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
                let mut copy = passing_buffer(answer.len());
                copy.extend_from_slice(answer);
                let (node, answer) = (node.clone(), Some(copy));
                self.events.push_back(Event::RecordsReceived { node, is_history: *is_history, answer });
                self.close_stream(at);
            }
            _ => self.stream_failed(now, at, "an unexpected answer"),
        }
    }

    /// Handles the request on an incoming stream.
    fn serve(&mut self, now: Instant, at: usize, message: StreamMessage<'_>) {
        match message {
            StreamMessage::PushPull(mut table) => {
                // Like memberlist, reply before merging.
                let reply = self.encode_table(now, Exchange::Reply(&table));
                self.reply(at, &reply);
                let Stream { peer: addr, .. } = self.close_stream(at);
                self.defer_refutations(now, &mut table, addr);
                if let Err(error) = self.merge(now, &table, None) {
                    self.events.push_back(Event::Synced { addr, join: false, error: Some(error) });
                }
            }
            StreamMessage::Ping(ping) => {
                self.own_name.pinged(now, &ping, &self.config.node);
                self.note_ping(self.streams.open[at].peer, &ping);
                if ping.node.is_empty() || *ping.node == *self.config.node {
                    let payload = self.ack_payload(ping.source.node, self.streams.open[at].peer);
                    self.reply(at, &Message::Ack(Ack { seq: ping.seq, payload }).to_bytes());
                }
                self.close_stream(at);
            }
            StreamMessage::User(payload) => {
                self.close_stream(at);
                self.handle_user(now, payload);
            }
            StreamMessage::Records(request) => {
                // The stream stays open until `answer_records` or its deadline closes it.
                let id = self.streams.open[at].id;
                self.events.push_back(Event::RecordsRequested { id, request: request.into() });
            }
            StreamMessage::Ack(_) | StreamMessage::Error(_) => {
                self.close_stream(at);
            }
        }
    }

    fn reply(&mut self, at: usize, body: &[u8]) {
        let bytes = stream::seal(&self.envelope, false, self.outbox.nonces.next(), body);
        self.counters.bytes_out += bytes.len() as u64;
        self.actions.push_back(Action::StreamSend { id: self.streams.open[at].id, bytes });
    }

    fn stream_failed(&mut self, now: Instant, at: usize, reason: &str) {
        // A peer that fails after it has got the request is reachable, and has probably refused it.
        let was_sent = self.streams.open[at].request.is_none();
        let error = if was_sent { JoinError::refusal(reason) } else { JoinError::new(reason) };
        self.end_stream(now, at, error, reason);
    }

    /// Closes a failed stream. A push/pull is reported with `error`, and a ping with `reason`.
    fn end_stream(&mut self, now: Instant, at: usize, error: JoinError, reason: &str) {
        let stream = self.close_stream(at);
        match stream.purpose {
            StreamPurpose::PushPull { cause } => self.push_pull_done(now, stream.peer, cause, Some(error)),
            StreamPurpose::Ping { seq } => self.ping_by_tcp_done(now, seq, Err(reason)),
            StreamPurpose::Records { node, is_history } => {
                self.events.push_back(Event::RecordsReceived { node, is_history, answer: None })
            }
            StreamPurpose::Accepted | StreamPurpose::User => {}
        }
    }

    /// Closes the streams of an operator's request. `ping` is the ping's sequence number.
    pub(super) fn abandon_streams(&mut self, ping: Option<u32>, join: TryId) {
        let is_its = |stream: &Stream| match stream.purpose {
            StreamPurpose::Ping { seq } => ping == Some(seq),
            StreamPurpose::PushPull { cause } => cause == SyncCause::Operator(join),
            StreamPurpose::Accepted | StreamPurpose::User | StreamPurpose::Records { .. } => false,
        };
        while let Some(at) = self.streams.open.iter().position(is_its) {
            self.close_stream(at);
        }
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

fn records_message(payload: &[u8]) -> Vec<u8> {
    let mut message = passing_buffer(payload.len());
    stream::encode_records(payload, &mut message);
    message
}

const UNREADABLE: &str = "its answer is unreadable (another key, label or protocol?)";
const NO_ANSWER: &str = "no answer in time";
