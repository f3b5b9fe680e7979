//! Accepts the TCP connections (*streams*) that peers open, and answers the one request on each.
//!
//! A parameter `at` is the stream's index among the open streams.

use core::net::SocketAddr;

use super::StreamPurpose;
use crate::limits;
use crate::membership::sync::Exchange;
use crate::membership::{Event, Membership, Refusal, StreamId};
use crate::time::Instant;
use crate::wire::stream::{PushPull, StreamMessage};
use crate::wire::{Ack, Message, Ping};

impl Membership {
    /// Registers an incoming connection. Returns `None` if the driver must close it.
    pub fn accept_stream(&mut self, now: Instant, from: SocketAddr) -> Option<StreamId> {
        self.begin_input(now);
        let accepted = self.streams.open.iter().filter(|stream| stream.is_accepted()).count();
        let is_full = accepted >= limits::STREAMS_MAX - limits::OWN_STREAMS;
        let id = if is_full || !self.is_allowed(from.ip()) {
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

    /// Handles the request on an incoming stream.
    pub(super) fn serve(&mut self, now: Instant, at: usize, request: StreamMessage<'_>) {
        match request {
            StreamMessage::PushPull(table) => self.serve_push_pull(now, at, table),
            StreamMessage::Ping(ping) => self.serve_ping(now, at, &ping),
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

    /// Answers the peer's member list with ours. Like memberlist, this replies first and merges the lists afterwards.
    fn serve_push_pull(&mut self, now: Instant, at: usize, mut table: PushPull<'_>) {
        let reply = self.encode_table(now, Exchange::Reply(&table));
        self.reply(at, &reply);
        let peer = self.close_stream(at).peer;

        self.defer_refutations(now, &mut table, peer);
        if let Err(error) = self.merge(now, &table, None) {
            self.events.push_back(Event::Synced { addr: peer, join: false, error: Some(error) });
        }
    }

    fn serve_ping(&mut self, now: Instant, at: usize, ping: &Ping<'_>) {
        let peer = self.streams.open[at].peer;
        self.own_name.pinged(now, ping, &self.config.node);
        self.note_ping(peer, ping);

        let is_for_me = ping.node.is_empty() || *ping.node == *self.config.node;
        if is_for_me {
            let payload = self.ack_payload(ping.source.node, peer);
            self.reply(at, &Message::Ack(Ack { seq: ping.seq, payload }).to_bytes());
        }
        self.close_stream(at);
    }
}
