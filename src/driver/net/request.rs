//! Makes one HTTP request and waits for its end. This is for `doctor` and `picored-https`; the daemon never blocks.

use core::cell::Cell;
use core::time::Duration;
use std::io::{self, ErrorKind, IoSlice, Read, Write};
use std::net::TcpStream;
use std::time::Instant;

use crate::check::attempt::{Outcome, Target};
use crate::check::http::{Exchange, proxy_line, rest_limit};

/// A connection on which every call fails with [`ErrorKind::TimedOut`] after the deadline.
pub struct Connection {
    stream: TcpStream,
    deadline: Cell<Instant>,
}

impl Connection {
    /// Connects to `target`. `timeout` limits the connecting and the request together.
    pub fn open(target: &Target, timeout: Duration) -> io::Result<Self> {
        let addr = target.addr().ok_or(ErrorKind::Unsupported)?;
        let deadline = Cell::new(Instant::now() + timeout);
        // A target on `localhost` has a fallback: ::1 is tried if 127.0.0.1 refuses the connection.
        let stream = match (TcpStream::connect_timeout(&addr, timeout), target.fallback()) {
            (Err(error), Some(addr)) if error.kind() == ErrorKind::ConnectionRefused => {
                TcpStream::connect_timeout(&addr, timeout).map_err(|_| error)?
            }
            (result, _) => result?,
        };
        // Otherwise a request that follows a TLS handshake waits for a delayed ACK.
        stream.set_nodelay(true)?;
        if target.has_proxy_line() {
            send_proxy_line(&stream)?;
        }
        Ok(Self { stream, deadline })
    }

    /// Sends the request and reads the answer. `stream` is this connection, or TLS on top of it.
    pub fn exchange(&self, stream: &mut (impl Read + Write), exchange: &mut Exchange) -> io::Result<Outcome> {
        // A server may answer and close without reading the whole request, so only the read reports an error.
        let _ = stream.write_all(exchange.request());
        let mut buffer = [0; 16 * 1024];
        // Whether the outcome is known, although the response has not ended.
        let mut is_judged = false;
        loop {
            let outcome = match stream.read(&mut buffer) {
                Ok(0) => Some(exchange.end()),
                Ok(count) => exchange.feed(&buffer[..count]),
                Err(error) => Some(match error.kind() {
                    ErrorKind::Interrupted => continue,
                    // Many servers close without TLS's close_notify. HTTP's own lengths show whether anything is
                    // missing.
                    ErrorKind::UnexpectedEof => exchange.end(),
                    // A reset counts as an ordinary close before any answer, or once the outcome is known.
                    ErrorKind::ConnectionReset => exchange.handle_reset().ok_or(error)?,
                    // If only the rest of the body is late, the outcome that is already known counts.
                    ErrorKind::TimedOut => exchange.verdict().cloned().ok_or(error)?,
                    _ => return Err(error),
                }),
            };
            if let Some(outcome) = outcome {
                return Ok(outcome);
            }
            // Once the outcome is known, shorten the deadline. The rest is read only briefly, to let the server finish.
            if exchange.verdict().is_some() && !is_judged {
                is_judged = true;
                self.deadline.set(Instant::now() + rest_limit(self.time_left().unwrap_or_default()));
            }
        }
    }

    fn time_left(&self) -> io::Result<Duration> {
        let left = self.deadline.get().saturating_duration_since(Instant::now());
        if left.is_zero() { Err(ErrorKind::TimedOut.into()) } else { Ok(left) }
    }
}

/// Sends the header of the PROXY protocol. A new connection has room for it, so this does not block.
pub fn send_proxy_line(mut stream: &TcpStream) -> io::Result<()> {
    stream.write_all(proxy_line(stream.local_addr()?, stream.peer_addr()?).as_bytes())
}

impl Read for &Connection {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.stream.set_read_timeout(Some(self.time_left()?))?;
        (&self.stream).read(buffer).map_err(timed_out)
    }
}

impl Write for &Connection {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.stream.set_write_timeout(Some(self.time_left()?))?;
        (&self.stream).write(bytes).map_err(timed_out)
    }

    /// Sends several TLS records in one packet. The default would send only the first.
    fn write_vectored(&mut self, parts: &[IoSlice<'_>]) -> io::Result<usize> {
        self.stream.set_write_timeout(Some(self.time_left()?))?;
        (&self.stream).write_vectored(parts).map_err(timed_out)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Converts EAGAIN, with which a socket reports its own timeout, to [`ErrorKind::TimedOut`].
fn timed_out(error: io::Error) -> io::Error {
    if error.kind() == ErrorKind::WouldBlock { ErrorKind::TimedOut.into() } else { error }
}
