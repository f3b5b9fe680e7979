//! One TCP connection to another member, with a bounded buffer and a graceful close.
//!
//! After the agent has closed a stream, it first *flushes* its unsent bytes. Then it *lingers* for a second, so that the
//! peer can read them.

use core::time::Duration;
use std::io;
use std::net::Shutdown;

use mio::net::TcpStream;

use crate::driver::os::nonblocking::Unsent;
use crate::limits::STREAM_MAX;
use crate::membership::StreamId;
use crate::time::Instant;

/// The most bytes that may wait to be written to one stream. It is twice the largest message, which leaves room for
/// what encryption adds.
pub(super) const UNSENT_MAX: usize = 2 * STREAM_MAX;
/// How long the peer has to accept the remaining bytes after the agent has closed a stream.
pub(super) const FLUSH_MAX: Duration = Duration::from_secs(10);
/// How long the socket stays open after its last byte was sent. A closed socket answers further bytes with a reset,
/// which destroys data that the peer has not read yet.
pub(super) const LINGER: Duration = Duration::from_secs(1);

/// An incoming or outgoing gossip connection.
pub struct Stream {
    pub(super) id: StreamId,
    pub(super) socket: TcpStream,
    pub(super) state: StreamState,
    pub(super) unsent: Unsent,
    /// The other side has closed its direction.
    pub(super) peer_closed: bool,
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum StreamState {
    /// An outgoing connection that is not established yet.
    Connecting,
    /// The agent gets the bytes that arrive.
    Open,
    /// The agent has closed the stream and gets no more events for it. The unsent bytes are still being written.
    Flushing { until: Instant },
    /// Everything is sent and the sending side is shut down. Incoming bytes are discarded.
    Lingering { until: Instant },
}

impl Stream {
    pub(super) fn new(id: StreamId, socket: TcpStream, state: StreamState) -> Self {
        Self { id, socket, state, unsent: Unsent::default(), peer_closed: false }
    }

    /// Returns when a closing stream is dropped at the latest.
    pub fn deadline(&self) -> Option<Instant> {
        match self.state {
            StreamState::Flushing { until } | StreamState::Lingering { until } => Some(until),
            _ => None,
        }
    }

    /// Returns false once the agent has closed the stream.
    pub(super) fn is_active(&self) -> bool {
        matches!(self.state, StreamState::Connecting | StreamState::Open)
    }

    /// Writes without blocking, and shuts down a closing stream after its last byte. Returns true if it can be dropped.
    pub(super) fn advance(&mut self, now: Instant) -> io::Result<bool> {
        if self.state == StreamState::Connecting || !self.unsent.write_to(&mut self.socket)? {
            return Ok(false);
        }
        if let StreamState::Flushing { .. } = self.state {
            self.socket.shutdown(Shutdown::Write)?;
            self.state = StreamState::Lingering { until: now + LINGER };
        }
        Ok(self.peer_closed && !self.is_active())
    }

    /// Begins the graceful close. Returns true if the stream can be dropped at once.
    pub(super) fn close(&mut self, now: Instant) -> bool {
        let was_connecting = self.state == StreamState::Connecting;
        self.state = StreamState::Flushing { until: now + FLUSH_MAX };
        was_connecting || self.advance(now).unwrap_or(true)
    }

    /// Queues `bytes`, and writes as much as possible without blocking. Fails if too much is waiting.
    pub(super) fn send(&mut self, now: Instant, bytes: &[u8]) -> io::Result<()> {
        self.unsent.push(&[bytes], UNSENT_MAX)?;
        self.advance(now).map(drop)
    }
}
