//! One connection to the control socket, usually from the command line.
//!
//! The client sends each request as a line. A request may get several reply lines, at once or later, as with
//! `events --follow`. The agent says which reply is the last, and the connection is closed once that is sent.

use std::io;

use mio::net::UnixStream;
use mio::{Registry, Token};

use crate::agent::ClientId;
use crate::driver::os::nonblocking::{Unsent, read_some};
use crate::driver::os::slots::READ_WRITE;
use crate::limits::{CLIENT_BACKLOG_MAX, REQUEST_MAX};

/// A connection to the control socket.
pub struct Client {
    pub id: ClientId,
    /// The peer's user id, from the kernel.
    pub(super) uid: Option<u32>,
    socket: UnixStream,
    /// The bytes that were read but not yet returned as a line.
    request: Vec<u8>,
    unsent: Unsent,
    phase: Phase,
    /// Whether the client has closed both directions. Requests that it sent before may still be unread.
    pub(super) hung_up: bool,
}

#[derive(Clone, Copy, PartialEq)]
enum Phase {
    /// No request has arrived yet.
    New,
    /// A request has arrived, and more may follow.
    Asked,
    /// The client has closed its sending side after a request, and waits for the replies.
    HalfClosed,
    /// The connection is closed as soon as the queued replies are sent.
    Closing,
}

impl Client {
    pub fn new(id: ClientId, socket: UnixStream) -> Self {
        let uid = rustix::net::sockopt::socket_peercred(&socket).ok().map(|peer| peer.uid.as_raw());
        Self {
            id,
            uid,
            socket,
            request: Vec::new(),
            unsent: Unsent::default(),
            phase: Phase::New,
            hung_up: false,
        }
    }

    /// Returns the next complete line. Fails if the client has closed the connection or the line is too long.
    pub fn next_line(&mut self, scratch: &mut [u8]) -> io::Result<Option<Vec<u8>>> {
        loop {
            if let Some(end) = self.request.iter().position(|&byte| byte == b'\n') {
                let rest = self.request.split_off(end + 1);
                let mut line = core::mem::replace(&mut self.request, rest);
                line.pop();
                self.phase = Phase::Asked;
                return Ok(Some(line));
            }
            if self.request.len() >= REQUEST_MAX {
                return Err(io::ErrorKind::InvalidData.into());
            }
            let room = scratch.len().min(REQUEST_MAX - self.request.len());
            match read_some(&mut self.socket, &mut scratch[..room])? {
                None => return Ok(None),
                Some([]) => return Err(io::ErrorKind::UnexpectedEof.into()),
                Some(data) => self.request.extend_from_slice(data),
            }
        }
    }

    /// Queues a reply and starts to send it. An error means that the connection should be closed.
    pub fn reply(&mut self, line: &str, is_last: bool) -> io::Result<()> {
        self.unsent.push(&[line.as_bytes(), b"\n"], CLIENT_BACKLOG_MAX)?;
        if is_last {
            self.phase = Phase::Closing;
        }
        self.flush()
    }

    /// Writes queued replies without blocking. An error means that the connection should be closed. It also returns one
    /// after the last reply has been sent.
    pub(super) fn flush(&mut self) -> io::Result<()> {
        let is_all_sent = self.unsent.write_to(&mut self.socket)?;
        if is_all_sent && self.phase == Phase::Closing {
            return Err(io::ErrorKind::ConnectionAborted.into());
        }
        Ok(())
    }

    /// Stops reading, after [`Self::next_line`] has failed with `error`. A client that has made a request and then
    /// closed only its sending side still gets its replies. Any other connection is closed once the queued replies are
    /// sent.
    pub(super) fn stop_reading(&mut self, error: io::ErrorKind) {
        let is_half_closed = error == io::ErrorKind::UnexpectedEof && !self.hung_up;
        self.phase =
            if is_half_closed && self.phase == Phase::Asked { Phase::HalfClosed } else { Phase::Closing };
    }

    /// Whether further requests are read.
    pub(super) fn is_reading(&self) -> bool {
        matches!(self.phase, Phase::New | Phase::Asked)
    }

    /// Whether the connection only stays open to send the replies that are already queued.
    pub(super) fn is_closing(&self) -> bool {
        self.phase == Phase::Closing
    }

    /// Whether the client has hung up, and has left no requests to read.
    pub(super) fn is_gone(&self) -> bool {
        self.hung_up && !self.is_reading()
    }

    pub fn register(&mut self, registry: &Registry, token: Token) -> io::Result<()> {
        registry.register(&mut self.socket, token, READ_WRITE)
    }

    /// Makes mio raise a new event if input is still waiting.
    pub(super) fn reregister(&mut self, registry: &Registry, token: Token) -> io::Result<()> {
        registry.reregister(&mut self.socket, token, READ_WRITE)
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    #[test]
    fn requests_are_lines_of_limited_length() {
        let (ours, mut theirs) = UnixStream::pair().unwrap();
        let mut client = Client::new(1, ours);
        let mut scratch = [0; 65_536];
        theirs.write_all(b"one\ntw").unwrap();
        assert_eq!(client.next_line(&mut scratch).unwrap(), Some(b"one".to_vec()));
        assert_eq!(client.next_line(&mut scratch).unwrap(), None);
        theirs.write_all(b"o\n").unwrap();
        assert_eq!(client.next_line(&mut scratch).unwrap(), Some(b"two".to_vec()));
        theirs.write_all(&[b'x'; REQUEST_MAX]).unwrap();
        assert_eq!(client.next_line(&mut scratch).unwrap_err().kind(), io::ErrorKind::InvalidData);
    }

    #[test]
    fn a_client_that_does_not_read_is_dropped_at_the_limit() {
        let (ours, _theirs) = UnixStream::pair().unwrap();
        let mut client = Client::new(1, ours);
        let line = "x".repeat(64 * 1024);
        let replies = (0..100).take_while(|_| client.reply(&line, false).is_ok()).count();
        assert!((16..40).contains(&replies), "{replies}");
    }
}
