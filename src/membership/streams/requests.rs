//! Starts this node's requests over TCP, and cancels those of an operator.
//!
//! Each request gets a connection (a *stream*) of its own. A *push/pull* is the request in which two nodes exchange their
//! member lists. `progress.rs` sends the request once the driver has connected.

use core::net::SocketAddr;

use super::{Stream, StreamPurpose};
use crate::membership::join::RETRY_MIN;
use crate::membership::sync::SyncCause;
use crate::membership::transmit::ping_source;
use crate::membership::{Membership, TryId};
use crate::time::Instant;
use crate::wire::{Message, Ping, stream};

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

    /// Sends one of Serf's messages by TCP. The gossip protocol calls it a *user message*.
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
