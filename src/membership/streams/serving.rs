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
        self.note_ping(peer, ping);

        let is_for_me = ping.node.is_empty() || *ping.node == *self.config.node;
        if is_for_me {
            // The payload tells a suspect or failed sender whether it has connected from its advertised address.
            let payload = self.ack_payload(ping.source.node, peer);
            self.reply(at, &Message::Ack(Ack { seq: ping.seq, payload }).to_bytes());
        }
        self.close_stream(at);
    }
}
