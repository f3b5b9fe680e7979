//! Connects the agent to its *streams*, the TCP connections over which members exchange their state.
//!
//! The agent decides what is sent and when to close, and knows a stream by its id. The event loop knows it by its `index`
//! in the driver's table `slots`. After the agent has closed a [`Stream`], it stays in that table for a while: it *flushes*
//! its unsent bytes, and then *lingers* so that the peer can read them. It is *active* only until the agent closes it.

mod stream;
#[cfg(test)]
pub mod tests;

use core::net::SocketAddr;
use std::io;

use mio::net::TcpStream;

use crate::driver::os::nonblocking::read_some;
use crate::driver::os::slots::{READ_WRITE, token};
use crate::driver::{Driver, Slot, net, read_buffer};
use crate::limits::{OWN_STREAMS, STREAMS_MAX};
use crate::membership::{StreamEvent, StreamId};
use crate::time::Instant;
pub use stream::Stream;
use stream::StreamState;

/// Bytes read in one round of the loop from one stream.
const READ_PER_ROUND: usize = 256 * 1024;
/// Connections taken in one round of the loop.
const ACCEPTS_PER_ROUND: usize = 2 * STREAMS_MAX;

impl Driver {
    /// Accepts waiting connections. If no descriptor is left, they wait until a later round of the loop.
    pub fn accept_streams(&mut self, now: Instant) {
        for _ in 0..ACCEPTS_PER_ROUND {
            match self.sockets.listener.accept() {
                Ok((socket, from)) => self.accept_stream(now, socket, net::normalise(from)),
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) if error.kind() == io::ErrorKind::ConnectionAborted => {}
                Err(error) => {
                    // Unless the queue is empty, leave the flag set that makes the next round try again.
                    self.backlog.streams = error.kind() != io::ErrorKind::WouldBlock;
                    return;
                }
            }
        }
    }

    fn accept_stream(&mut self, now: Instant, socket: TcpStream, from: SocketAddr) {
        // `OWN_STREAMS` places are kept free for the connections that this node opens. The agent applies the same limit,
        // but it does not know of the lingering streams.
        if self.stream_count() >= STREAMS_MAX - OWN_STREAMS {
            self.agent.refuse_stream(now, from);
        } else if let Some(id) = self.agent.accept_stream(now, from) {
            self.put_stream(now, Stream::new(id, socket, StreamState::Open));
        }
        self.perform_actions(now);
    }

    /// The number of streams. Lingering ones count, because they use descriptors too.
    fn stream_count(&self) -> usize {
        self.slots.count(|slot| matches!(slot, Slot::Stream(_)))
    }

    /// Adds a stream to the table. If that fails, tells the agent that it is closed.
    fn put_stream(&mut self, now: Instant, mut stream: Stream) {
        let id = stream.id;
        let Some(index) = self.slots.vacant() else {
            return self.agent.handle_stream(now, id, StreamEvent::Closed("too many connections"));
        };
        match self.poll.registry().register(&mut stream.socket, token(index), READ_WRITE) {
            Ok(()) => self.slots.put(index, Slot::Stream(stream)),
            Err(error) => self.agent.handle_stream(now, id, StreamEvent::Closed(&net::error_text(&error))),
        }
    }

    /// Begins to connect to `to`. A failure is reported to the agent as a closed stream.
    pub fn open_stream(&mut self, now: Instant, id: StreamId, to: SocketAddr) {
        if self.stream_count() >= STREAMS_MAX {
            return self.agent.handle_stream(now, id, StreamEvent::Closed("too many connections"));
        }
        match self.sockets.connect(to) {
            Ok(socket) => self.put_stream(now, Stream::new(id, socket, StreamState::Connecting)),
            Err(error) => self.agent.handle_stream(now, id, StreamEvent::Closed(&net::error_text(&error))),
        }
    }

    pub fn send_stream(&mut self, now: Instant, id: StreamId, bytes: &[u8]) {
        let Some(index) = self.stream_index(id) else { return };
        let Some(Slot::Stream(stream)) = self.slots.get_mut(index) else { return };
        if let Err(error) = stream.send(now, bytes) {
            self.break_stream(now, index, &error);
        }
    }

    /// Begins to close a stream, as the agent has asked.
    pub fn close_stream(&mut self, now: Instant, id: StreamId) {
        let Some(index) = self.stream_index(id) else { return };
        let Some(Slot::Stream(stream)) = self.slots.get_mut(index) else { return };
        let is_finished = stream.close(now);
        if is_finished {
            self.slots.close(index);
        }
    }

    /// Finds a stream that the agent has not closed.
    fn stream_index(&self, id: StreamId) -> Option<usize> {
        self.slots.find(|slot| matches!(slot, Slot::Stream(stream) if stream.id == id && stream.is_active()))
    }

    /// Continues a stream whose socket is ready: finishes connecting, writes, and reads.
    pub fn stream_event(&mut self, now: Instant, index: usize) {
        let Some(Slot::Stream(stream)) = self.slots.get_mut(index) else { return };
        if stream.state == StreamState::Connecting {
            match net::finish_connect(&stream.socket) {
                Ok(false) => return,
                Ok(true) => {
                    stream.state = StreamState::Open;
                    self.agent.handle_stream(now, stream.id, StreamEvent::Connected);
                    self.perform_actions(now);
                }
                Err(error) => return self.break_stream_and_perform(now, index, &error),
            }
        }
        let Some(Slot::Stream(stream)) = self.slots.get_mut(index) else { return };
        // `advance` writes what it can. It returns true if a closing stream is finished and can be dropped.
        match stream.advance(now) {
            Ok(false) => self.read_stream(now, index),
            Ok(true) => drop(self.slots.close(index)),
            Err(error) => self.break_stream_and_perform(now, index, &error),
        }
    }

    /// Reads at most [`READ_PER_ROUND`] bytes and gives them to the agent. They are discarded if the agent has closed
    /// the stream.
    fn read_stream(&mut self, now: Instant, index: usize) {
        let mut budget = READ_PER_ROUND;
        while budget > 0 {
            // Look the stream up each time, because the agent may have closed it.
            let Some(Slot::Stream(stream)) = self.slots.get_mut(index) else { return };
            if stream.peer_closed {
                return;
            }
            match read_some(&mut stream.socket, read_buffer(&mut self.scratch)) {
                Ok(None) => return,
                Ok(Some([])) => return self.handle_peer_closed(now, index),
                Ok(Some(data)) => {
                    budget = budget.saturating_sub(data.len());
                    if stream.is_active() {
                        self.agent.handle_stream(now, stream.id, StreamEvent::Data(data));
                        self.perform_actions(now);
                    }
                }
                Err(error) => return self.break_stream_and_perform(now, index, &error),
            }
        }
        // The budget is used up. Continue in the next round of the loop.
        let Some(Slot::Stream(stream)) = self.slots.get_mut(index) else { return };
        let _ = self.poll.registry().reregister(&mut stream.socket, token(index), READ_WRITE);
    }

    /// Handles the end of the peer's input. The peer may still want to read.
    fn handle_peer_closed(&mut self, now: Instant, index: usize) {
        let Some(Slot::Stream(stream)) = self.slots.get_mut(index) else { return };
        stream.peer_closed = true;
        match stream.state {
            StreamState::Lingering { .. } => drop(self.slots.close(index)),
            StreamState::Flushing { .. } => {}
            _ => {
                // The empty reason tells the agent that this is only the end of the input, and it can still write.
                self.agent.handle_stream(now, stream.id, StreamEvent::Closed(""));
                self.perform_actions(now);
            }
        }
    }

    fn break_stream_and_perform(&mut self, now: Instant, index: usize, error: &io::Error) {
        self.break_stream(now, index, error);
        self.perform_actions(now);
    }

    /// Drops a failed connection, and reports the error unless the agent has already closed the stream.
    fn break_stream(&mut self, now: Instant, index: usize, error: &io::Error) {
        let Some(Slot::Stream(stream)) = self.slots.close(index) else { return };
        if stream.is_active() {
            self.agent.handle_stream(now, stream.id, StreamEvent::Closed(&net::error_text(error)));
        }
    }
}
