//! Starts this node's requests over TCP, and cancels those of an operator.
//!
//! Each request gets a connection (a stream) of its own. A *push/pull* is the request in which two nodes exchange their
//! member lists. The request is sent once the driver has connected.

use core::net::SocketAddr;
use core::time::Duration;
use std::rc::Rc;

use super::{Stream, StreamPurpose};
use crate::collections::passing_buffer;
use crate::limits;
use crate::membership::join::RETRY_MIN;
use crate::membership::sync::{Exchange, SyncCause};
use crate::membership::transmit::ping_source;
use crate::membership::{Event, Membership, Refusal, StreamId, TryId};
use crate::time::Instant;
use crate::wire::stream::{self, PushPull, StreamMessage};
use crate::wire::{Ack, Message, Ping};

impl Membership {
    /// Starts a TCP ping. Returns false if no stream is free.
    pub(in crate::membership) fn tcp_ping(
        &mut self,
        to: SocketAddr,
        node: &str,
        seq: u32,
        deadline: Instant,
    ) -> bool {
        let addr = self.me().wire_addr();
        let source = ping_source(&self.config, &addr);
        let request = Message::Ping(Ping { node, seq, source }).to_bytes();
        self.open_stream(to, StreamPurpose::Ping { seq }, request, deadline)
    }

    /// Sends one of Serf's messages by TCP. The gossip protocol calls it a user message.
    pub(in crate::membership) fn send_user(&mut self, now: Instant, to: SocketAddr, payload: &[u8]) {
        let mut request = Vec::new();
        stream::encode_user(payload, &mut request);
        let deadline = now + self.config.timing.tcp_timeout;
        self.open_stream(to, StreamPurpose::User, request, deadline);
    }

    /// Starts a push/pull with `to`, unless one is under way. One that is slow to connect does not count.
    pub(in crate::membership) fn sync_with(&mut self, now: Instant, to: SocketAddr) {
        let is_under_way = self.streams.open.iter().any(|stream| {
            let is_push_pull = matches!(stream.purpose, StreamPurpose::PushPull { .. });
            stream.peer == to && is_push_pull && !self.is_slow_to_connect(now, stream)
        });
        if !is_under_way {
            self.push_pull(now, to, SyncCause::Member);
        }
    }

    /// Whether a push/pull has been connecting for [`RETRY_MIN`] or more. It then probably began when the peer was
    /// unreachable, and a new attempt may succeed sooner.
    fn is_slow_to_connect(&self, now: Instant, stream: &Stream) -> bool {
        // The request is taken out of the stream as soon as it is connected.
        let is_connecting = stream.request.is_some();
        // The deadline is `tcp_timeout` after the stream was opened, so this says `opened + RETRY_MIN <= now`.
        is_connecting && stream.deadline + RETRY_MIN <= now + self.config.timing.tcp_timeout
    }

    /// Starts a push/pull. Returns false if no stream is free.
    pub(in crate::membership) fn push_pull(
        &mut self,
        now: Instant,
        to: SocketAddr,
        cause: SyncCause,
    ) -> bool {
        // The member list is encoded only once we are connected, and until then the request is empty. Encoding it for
        // each attempt to reach a dead server would be most of a node's work, and would hold memory meanwhile.
        let request = Vec::new();
        let deadline = now + self.config.timing.tcp_timeout;
        self.open_stream(to, StreamPurpose::PushPull { cause }, request, deadline)
    }

    /// Closes the streams of the operator's request `id`. If that is a ping, `ping_seq` is its sequence number.
    pub(in crate::membership) fn abandon_streams(&mut self, ping_seq: Option<u32>, id: TryId) {
        while let Some(at) = self.streams.open.iter().position(|stream| belongs_to(stream, ping_seq, id)) {
            self.close_stream(at);
        }
    }
}

/// Whether `stream` is the TCP ping with the number `ping_seq`, or a push/pull of the operator's request `id`.
fn belongs_to(stream: &Stream, ping_seq: Option<u32>, id: TryId) -> bool {
    match stream.purpose {
        StreamPurpose::Ping { seq } => ping_seq == Some(seq),
        StreamPurpose::PushPull { cause } => cause == SyncCause::Operator(id),
        StreamPurpose::Accepted | StreamPurpose::User | StreamPurpose::Records { .. } => false,
    }
}

/// Accepts the TCP connections (streams) that peers open, and answers the one request on each.
///
/// A parameter `at` is the stream's index among the open streams.
impl Membership {
    /// Registers an incoming connection. Returns `None` if the driver must close it.
    pub fn accept_stream(&mut self, now: Instant, from: SocketAddr) -> Option<StreamId> {
        self.begin_input(now);
        let accepted = self.streams.open.iter().filter(|stream| stream.is_accepted()).count();
        // Some streams are reserved for this node's own requests.
        let is_full = accepted >= limits::STREAMS_MAX - limits::OWN_STREAMS;
        let id = if is_full || !self.is_allowed(from.ip()) {
            self.refuse_stream(from);
            None
        } else {
            self.counters.streams_in += 1;
            // `None`: we have no request to send on this stream.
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

    /// Handles the request on an incoming stream.
    pub(super) fn serve(&mut self, now: Instant, at: usize, request: StreamMessage<'_>) {
        match request {
            StreamMessage::PushPull(table) => self.serve_push_pull(now, at, table),
            StreamMessage::Ping(ping) => self.serve_ping(now, at, &ping),
            // One of Serf's messages, which gets no reply.
            StreamMessage::User(payload) => {
                self.close_stream(at);
                self.handle_user(now, payload);
            }
            // The peer asks what our jobs have published, or for our history. The agent has the answer.
            StreamMessage::Records(request) => {
                // The stream stays open until `answer_records` or its deadline closes it.
                let id = self.streams.open[at].id;
                self.events.push_back(Event::RecordsRequested { id, request: request.into() });
            }
            // These are replies, and make no sense as a request.
            StreamMessage::Ack(_) | StreamMessage::Error(_) => {
                self.close_stream(at);
            }
        }
    }

    /// Answers the peer's member list with ours. Such an exchange is called a *push/pull*. This replies first and
    /// merges the lists afterwards, as a Serf agent does.
    fn serve_push_pull(&mut self, now: Instant, at: usize, mut table: PushPull<'_>) {
        let reply = self.encode_table(now, Exchange::Reply(&table));
        self.reply(at, &reply);
        let peer = self.close_stream(at).peer;

        // Set aside the entries that list a failed or suspect member as alive, if they first need a ping as proof.
        self.defer_refutations(now, &mut table, peer);
        // `None`: the list is not the reply to a request of ours.
        if let Err(error) = self.merge(now, &table, None) {
            self.events.push_back(Event::Synced { addr: peer, join: false, error: Some(error) });
        }
    }

    /// Answers a TCP ping with an ack, unless it is meant for a node of another name.
    fn serve_ping(&mut self, now: Instant, at: usize, ping: &Ping<'_>) {
        let peer = self.streams.open[at].peer;
        // A ping shows that the cluster knows this server by its name, and can reach it at its address.
        self.own_name.pinged(now, ping, &self.config.node);
        self.note_ping(now, peer, ping);

        let is_for_me = ping.node.is_empty() || *ping.node == *self.config.node;
        if is_for_me {
            // The payload tells a suspect or failed sender whether it has connected from its advertised address.
            let payload = self.ack_payload(ping.source.node, peer);
            self.reply(at, &Message::Ack(Ack { seq: ping.seq, payload }).to_bytes());
        }
        self.close_stream(at);
    }
}

/// The time limit for connecting, sending a request for records and receiving the answer.
const RECORDS_TIMEOUT: Duration = Duration::from_secs(3);
/// The time limit for a request for the history. A history is longer than records, and the peer reads it from its disk.
const HISTORY_TIMEOUT: Duration = Duration::from_secs(10);

/// Carries the agent's requests for a peer's records or history over TCP, and the answers to them.
///
/// *Records* say what a node's jobs have published, and the *history* has its uptime. Both are opaque bytes here. This is
/// picored's own extension of the gossip protocol.
impl Membership {
    /// Asks the member `node` for its records if `request` is empty. Otherwise asks for its history, and `request` is
    /// the agent's encoded question. In both cases, exactly one [`Event::RecordsReceived`] follows.
    pub fn request_records(&mut self, now: Instant, node: &str, request: &[u8]) {
        self.begin_input(now);
        let is_history = !request.is_empty();
        let purpose = StreamPurpose::Records { node: node.into(), is_history };
        let deadline = now + if is_history { HISTORY_TIMEOUT } else { RECORDS_TIMEOUT };
        let is_open = match self.table.get(node) {
            Some(member) => self.open_stream(member.addr, purpose, records_message(request), deadline),
            None => false,
        };
        if !is_open {
            self.events.push_back(Event::RecordsReceived { node: node.into(), is_history, answer: None });
        }
        self.finish_input(now);
    }

    /// Reports the answer to [`Membership::request_records`].
    pub(super) fn records_received(&mut self, node: Rc<str>, is_history: bool, bytes: &[u8]) {
        let mut answer = passing_buffer(bytes.len());
        answer.extend_from_slice(bytes);
        self.events.push_back(Event::RecordsReceived { node, is_history, answer: Some(answer) });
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
}

/// Wraps a request or an answer as a message. `passing_buffer` gives a buffer that leaves no memory in use afterwards.
fn records_message(payload: &[u8]) -> Vec<u8> {
    let mut message = passing_buffer(payload.len());
    stream::encode_records(payload, &mut message);
    message
}
