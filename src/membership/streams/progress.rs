//! Follows a TCP connection (a *stream*) as the driver reports on it: connected, data, closed.
//!
//! Once a stream is connected, its request is sent. The bytes that arrive are collected until they form a message, which
//! goes to the code that waits for it. That code also hears of a failure or a timeout. A *push/pull* is an exchange of
//! member lists, and a parameter `at` is the stream's index among the open streams.

use super::StreamPurpose;
use crate::membership::join::JoinError;
use crate::membership::sync::Exchange;
use crate::membership::{Action, Event, Membership, Refusal, StreamEvent, StreamId};
use crate::time::Instant;
use crate::wire;
use crate::wire::stream;
use crate::wire::stream::{Received, StreamError, StreamMessage};

const UNREADABLE: &str = "its answer is unreadable (another key, label or protocol?)";
const NO_ANSWER: &str = "no answer in time";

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
