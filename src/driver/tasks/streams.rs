//! memberlist's TCP connections, with bounded buffers and a graceful close.
//!
//! A *stream* is one such connection to another member. The agent decides what is sent and when to close. After that close,
//! the stream first *flushes* its unsent bytes, and then *lingers*, so that the peer can read them. A *slot* is an entry in
//! the driver's table of connections and children, and `index` is its position. A *turn* is one round of the event loop
//! here. `drain` performs the actions with which the agent has responded to an input.

use core::net::SocketAddr;
use core::time::Duration;
use std::io;
use std::net::Shutdown;

use mio::net::TcpStream;

use crate::driver::os::nonblocking::{Unsent, read_some};
use crate::driver::os::slots::{READ_WRITE, token};
use crate::driver::{Driver, Slot, net, read_buffer};
use crate::limits::{OWN_STREAMS, STREAM_MAX, STREAMS_MAX};
use crate::membership::{StreamEvent, StreamId};
use crate::time::Instant;

/// Bytes waiting to be written to one stream: the largest message twice, once as it is and once encrypted.
const UNSENT_MAX: usize = 2 * STREAM_MAX;
/// How long the peer has to accept the remaining bytes after the agent has closed a stream.
const FLUSH_MAX: Duration = Duration::from_secs(10);
/// How long the socket stays open after its last byte was sent. A closed socket answers further bytes with a reset,
/// which destroys data that the peer has not read yet.
const LINGER: Duration = Duration::from_secs(1);
/// Bytes read in one turn from one stream.
const READ_PER_TURN: usize = 256 * 1024;
/// Connections taken in one turn.
const ACCEPTS_PER_TURN: usize = 2 * STREAMS_MAX;

/// An incoming or outgoing gossip connection.
pub struct Stream {
    id: StreamId,
    socket: TcpStream,
    state: StreamState,
    unsent: Unsent,
    /// The other side has closed its direction.
    ended: bool,
}

#[derive(Clone, Copy, PartialEq)]
enum StreamState {
    /// An outgoing connection that is not established yet.
    Connecting,
    /// The agent gets the bytes that arrive.
    Open,
    /// The agent has closed the stream and gets no more events for it.
    Flushing { until: Instant },
    /// Everything is sent and the sending side is shut down. Incoming bytes are discarded.
    Lingering { until: Instant },
}

impl Stream {
    fn new(id: StreamId, socket: TcpStream, state: StreamState) -> Self {
        Self { id, socket, state, unsent: Unsent::default(), ended: false }
    }

    /// Returns when a closing stream is dropped at the latest.
    pub fn deadline(&self) -> Option<Instant> {
        match self.state {
            StreamState::Flushing { until } | StreamState::Lingering { until } => Some(until),
            _ => None,
        }
    }

    /// Returns false once the agent has closed the stream.
    fn is_active(&self) -> bool {
        matches!(self.state, StreamState::Connecting | StreamState::Open)
    }

    /// Writes without blocking, and shuts down a closing stream after its last byte. Returns true if it can be dropped.
    fn advance(&mut self, now: Instant) -> io::Result<bool> {
        if self.state == StreamState::Connecting || !self.unsent.write_to(&mut self.socket)? {
            return Ok(false);
        }
        if let StreamState::Flushing { .. } = self.state {
            self.socket.shutdown(Shutdown::Write)?;
            self.state = StreamState::Lingering { until: now + LINGER };
        }
        Ok(self.ended && !self.is_active())
    }

    fn send(&mut self, now: Instant, bytes: &[u8]) -> io::Result<()> {
        self.unsent.push(&[bytes], UNSENT_MAX)?;
        self.advance(now).map(drop)
    }
}

impl Driver {
    /// Accepts waiting connections. If no descriptor is left, they wait until a later turn.
    pub fn accept_streams(&mut self, now: Instant) {
        for _ in 0..ACCEPTS_PER_TURN {
            match self.sockets.listener.accept() {
                Ok((socket, from)) => self.accept_stream(now, socket, net::normalise(from)),
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) if error.kind() == io::ErrorKind::ConnectionAborted => {}
                Err(error) => {
                    self.accept_again = error.kind() != io::ErrorKind::WouldBlock;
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
        self.drain(now);
    }

    /// The number of streams. Lingering ones count, because they hold descriptors too.
    fn stream_count(&self) -> usize {
        self.slots.count(|slot| matches!(slot, Slot::Stream(_)))
    }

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

    pub fn close_stream(&mut self, now: Instant, id: StreamId) {
        let Some(index) = self.stream_index(id) else { return };
        let Some(Slot::Stream(stream)) = self.slots.get_mut(index) else { return };
        let connecting = stream.state == StreamState::Connecting;
        stream.state = StreamState::Flushing { until: now + FLUSH_MAX };
        if connecting || stream.advance(now).unwrap_or(true) {
            self.slots.close(index);
        }
    }

    fn stream_index(&self, id: StreamId) -> Option<usize> {
        self.slots.find(|slot| matches!(slot, Slot::Stream(stream) if stream.id == id && stream.is_active()))
    }

    pub fn stream_event(&mut self, now: Instant, index: usize) {
        let Some(Slot::Stream(stream)) = self.slots.get_mut(index) else { return };
        if stream.state == StreamState::Connecting {
            match net::finish_connect(&stream.socket) {
                Ok(false) => return,
                Ok(true) => {
                    stream.state = StreamState::Open;
                    self.agent.handle_stream(now, stream.id, StreamEvent::Connected);
                    self.drain(now);
                }
                Err(error) => return self.break_stream_and_drain(now, index, &error),
            }
        }
        let Some(Slot::Stream(stream)) = self.slots.get_mut(index) else { return };
        match stream.advance(now) {
            Ok(false) => self.read_stream(now, index),
            Ok(true) => drop(self.slots.close(index)),
            Err(error) => self.break_stream_and_drain(now, index, &error),
        }
    }

    fn read_stream(&mut self, now: Instant, index: usize) {
        let mut budget = READ_PER_TURN;
        while budget > 0 {
            // Look the stream up each time, because the agent may have closed it.
            let Some(Slot::Stream(stream)) = self.slots.get_mut(index) else { return };
            if stream.ended {
                return;
            }
            match read_some(&mut stream.socket, read_buffer(&mut self.scratch)) {
                Ok(None) => return,
                Ok(Some([])) => return self.end_stream(now, index),
                Ok(Some(data)) => {
                    budget = budget.saturating_sub(data.len());
                    if stream.is_active() {
                        self.agent.handle_stream(now, stream.id, StreamEvent::Data(data));
                        self.drain(now);
                    }
                }
                Err(error) => return self.break_stream_and_drain(now, index, &error),
            }
        }
        // The budget is used up. Continue in the next turn.
        let Some(Slot::Stream(stream)) = self.slots.get_mut(index) else { return };
        let _ = self.poll.registry().reregister(&mut stream.socket, token(index), READ_WRITE);
    }

    /// Handles the end of the peer's input. The peer may still want to read.
    fn end_stream(&mut self, now: Instant, index: usize) {
        let Some(Slot::Stream(stream)) = self.slots.get_mut(index) else { return };
        stream.ended = true;
        match stream.state {
            StreamState::Lingering { .. } => drop(self.slots.close(index)),
            StreamState::Flushing { .. } => {}
            _ => {
                self.agent.handle_stream(now, stream.id, StreamEvent::Closed(""));
                self.drain(now);
            }
        }
    }

    fn break_stream_and_drain(&mut self, now: Instant, index: usize, error: &io::Error) {
        self.break_stream(now, index, error);
        self.drain(now);
    }

    /// Drops a failed connection, and reports the error unless the agent has already closed the stream.
    fn break_stream(&mut self, now: Instant, index: usize, error: &io::Error) {
        let Some(Slot::Stream(stream)) = self.slots.close(index) else { return };
        if stream.is_active() {
            self.agent.handle_stream(now, stream.id, StreamEvent::Closed(&net::error_text(error)));
        }
    }
}

#[cfg(test)]
pub mod tests {
    use std::io::Read;
    use std::path::PathBuf;
    use std::sync::atomic::{AtomicU32, Ordering};

    use mio::Poll;
    use signal_hook_mio::v1_0::Signals;

    use super::*;
    use crate::agent::Agent;
    use crate::agent::state::Saved;
    use crate::config::Config;
    use crate::driver::disk::files;
    use crate::driver::disk::statefile::StateFile;
    use crate::driver::os::notify::Notify;
    use crate::driver::parsers::Parsers;
    use crate::driver::tasks::control::Control;
    use crate::driver::{ConfigReader, Sources};
    use crate::rng::Seed;

    fn connected() -> (Stream, std::net::TcpStream) {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let theirs = std::net::TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let (ours, _) = listener.accept().unwrap();
        ours.set_nonblocking(true).unwrap();
        (Stream::new(1, TcpStream::from_std(ours), StreamState::Open), theirs)
    }

    #[test]
    fn a_connection_with_itself_is_no_peer() {
        let socket = net::tests::connected_to_itself();
        let stream = Stream::new(1, TcpStream::from_std(socket), StreamState::Connecting);
        assert_eq!(net::finish_connect(&stream.socket).unwrap_err().kind(), io::ErrorKind::ConnectionRefused);
    }

    #[test]
    fn a_closed_stream_sends_all_it_has_before_it_ends() {
        let (mut stream, mut theirs) = connected();
        let now = Instant::ZERO;
        stream.send(now, &vec![b'x'; STREAM_MAX]).unwrap();
        stream.state = StreamState::Flushing { until: now + FLUSH_MAX };
        let reader = std::thread::spawn(move || {
            let mut all = Vec::new();
            theirs.read_to_end(&mut all).unwrap();
            all.len()
        });
        while !matches!(stream.state, StreamState::Lingering { .. }) {
            assert!(!stream.advance(now).unwrap());
        }
        assert_eq!(reader.join().unwrap(), STREAM_MAX);
        assert_eq!(stream.deadline(), Some(now + LINGER));
    }

    #[test]
    fn a_peer_that_does_not_read_cannot_make_us_grow() {
        let (mut stream, _theirs) = connected();
        let block = vec![b'x'; STREAM_MAX];
        let sent = (0..100).take_while(|_| stream.send(Instant::ZERO, &block).is_ok()).count();
        assert!((2..100).contains(&sent), "{sent}");
        assert!(stream.unsent.waiting() <= UNSENT_MAX);
    }

    /// Returns a driver on loopback that handles no signals.
    pub(in crate::driver) fn driver() -> Driver {
        static NEXT: AtomicU32 = AtomicU32::new(0);
        let text = r#"{ "node": "a", "insecure": true }"#;
        let config = Config::parse(text, "a", Ok(()), &mut |_| Err("no file".into())).unwrap();
        let loopback = "127.0.0.1:0".parse().unwrap();
        let sockets = (0..100).find_map(|_| net::Sockets::bind(&[loopback]).ok()).expect("a port");
        let name = format!("picored-driver-{}-{}", std::process::id(), NEXT.fetch_add(1, Ordering::Relaxed));
        let path = std::env::temp_dir().join(name);
        let control = Control::bind(&path).unwrap();
        let signals = Signals::new([0; 0]).unwrap();
        let notify = Notify::from_env(Instant::ZERO);
        let sources =
            Sources { poll: Poll::new().unwrap(), signals, sockets, control, notify, detected_address: None };
        let seed = Seed { rng: 1, nonce: [1; 12] };
        let agent = Agent::new(config.agent, seed, Instant::ZERO);
        let parsers = Parsers { config: files::load_from, state: Saved::parse };
        let reader = ConfigReader { reload: Box::new(|_, _| unreachable!()), path: PathBuf::new(), parsers };
        Driver {
            trampoline: PathBuf::new(),
            ..Driver::new(sources, agent, StateFile::new(PathBuf::new()), reader)
        }
    }

    #[test]
    fn streams_that_linger_leave_our_own_share_free() {
        let (mut driver, now) = (driver(), Instant::ZERO);
        let to = driver.sockets.local;
        let mut theirs = Vec::new();
        for _ in 0..2 {
            theirs.extend((0..STREAMS_MAX).map(|_| std::net::TcpStream::connect(to).unwrap()));
            driver.accept_streams(now);
            let ids = driver.slots.iter().filter_map(|(_, slot)| match slot {
                Slot::Stream(stream) => Some(stream.id),
                _ => None,
            });
            for id in ids.collect::<Vec<_>>() {
                driver.agent.handle_stream(now, id, StreamEvent::Data(b"rubbish")); // the agent closes it
                driver.drain(now);
            }
            assert_eq!(driver.stream_count(), STREAMS_MAX - OWN_STREAMS);
        }
    }
}
