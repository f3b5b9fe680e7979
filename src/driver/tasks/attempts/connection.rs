//! The connection of one running check. It never blocks: the event loop calls `advance` whenever the socket is ready.
//!
//! A TCP or Unix socket check passes once it is connected. An HTTP check goes on to write its request and read the
//! response, which its [`Exchange`] judges.

use core::net::SocketAddr;
use std::fs::File;
use std::io;
use std::os::fd::{AsRawFd, OwnedFd};
use std::rc::Rc;

use mio::net::{TcpStream, UnixStream};
use mio::unix::SourceFd;
use mio::{Registry, Token};

use super::errors::failure;
use crate::agent::AttemptId;
use crate::check::attempt::{HttpTarget, Outcome, Target};
use crate::check::http::Exchange;
use crate::driver::net;
use crate::driver::os::nonblocking::{read_some, write_some};
use crate::driver::os::slots::READ_WRITE;
use crate::time::Instant;

/// Bytes read in one round of the loop from one server.
const READ_PER_ROUND: usize = 128 * 1024;

/// The connection of a running check.
pub struct Attempt {
    pub id: AttemptId,
    /// The request of an HTTP check.
    pub(super) request: Option<Rc<HttpTarget>>,
    /// A TCP or Unix socket.
    socket: File,
    connected: bool,
    /// Whether the header of the PROXY protocol still has to be sent.
    owes_proxy_line: bool,
    /// The second address to try if the first one refuses: ::1, for a check of `localhost`.
    fallback: Fallback,
    /// The HTTP request and its response. `None` if connecting is the whole check.
    pub(super) exchange: Option<Box<Exchange>>,
    /// How much of the request was written.
    pub(super) sent: usize,
    /// When the agent aborts the attempt.
    pub(super) timeout_at: Instant,
    /// When to stop reading the rest of the response. It is set once the outcome is known.
    pub rest_until: Option<Instant>,
}

/// The state of an attempt's second address.
enum Fallback {
    None,
    Untried(SocketAddr),
    Tried,
}

/// The result of one step of an attempt. `Ok(None)` means that there is no outcome yet.
type Progress = io::Result<Option<Outcome>>;

impl Attempt {
    /// Starts to connect.
    pub(super) fn open(id: AttemptId, target: &Target, timeout_at: Instant) -> io::Result<Self> {
        let socket = match (target, target.addr()) {
            (Target::Unix(path), _) => OwnedFd::from(UnixStream::connect(&**path)?).into(),
            (_, Some(addr)) => connect(addr)?,
            (_, None) => return Err(io::ErrorKind::Unsupported.into()), // runs as a child instead
        };
        let request = if let Target::Http(http) = target { Some(http.clone()) } else { None };
        let exchange = request.as_ref().map(|request| Box::new(Exchange::new(request)));
        let fallback = target.fallback().map_or(Fallback::None, Fallback::Untried);
        Ok(Self {
            id,
            request,
            socket,
            connected: false,
            owes_proxy_line: target.has_proxy_line(),
            fallback,
            exchange,
            sent: 0,
            timeout_at,
            rest_until: None,
        })
    }

    /// Returns true once the connection is made. If the first address refuses it, this starts to connect to the
    /// fallback address. If that fails too, the error is the first address's "connection refused".
    fn finish_connect(&mut self, registry: &Registry, token: Token) -> io::Result<bool> {
        match (net::finish_connect(&self.socket), &self.fallback) {
            (Err(error), &Fallback::Untried(addr)) if error.kind() == io::ErrorKind::ConnectionRefused => {
                self.socket = connect(addr).map_err(|_| error)?;
                self.fallback = Fallback::Tried;
                self.register(registry, token).map(|()| false)
            }
            (Err(_), Fallback::Tried) => Err(rustix::io::Errno::CONNREFUSED.into()),
            (result, _) => result,
        }
    }

    pub(super) fn register(&self, registry: &Registry, token: Token) -> io::Result<()> {
        registry.register(&mut SourceFd(&self.socket.as_raw_fd()), token, READ_WRITE)
    }

    /// The outcome, if it is known although the response has not ended.
    pub(super) fn early_outcome(&self) -> Option<&Outcome> {
        self.exchange.as_ref()?.verdict()
    }

    /// Makes progress without blocking. Returns the result once there is one.
    pub(super) fn advance(
        &mut self,
        registry: &Registry,
        token: Token,
        scratch: &mut [u8],
    ) -> Option<Outcome> {
        self.try_advance(registry, token, scratch).unwrap_or_else(|error| Some(failure(&error)))
    }

    /// Does the next steps as far as the socket allows: connects, writes the request, and reads the response.
    fn try_advance(&mut self, registry: &Registry, token: Token, scratch: &mut [u8]) -> Progress {
        if !self.connected && !self.finish_connect(registry, token)? {
            return Ok(None);
        }
        self.connected = true;

        if self.owes_proxy_line {
            self.owes_proxy_line = false;
            net::request::send_proxy_line(&OwnedFd::from(self.socket.try_clone()?).into())?;
        }

        let Some(exchange) = &mut self.exchange else { return Ok(Some(Outcome::Pass("connected".into()))) };
        let written = write_some(&mut self.socket, exchange.request(), &mut self.sent);
        // Read even if the write failed, because a server may answer and close without reading the whole request.
        let outcome = match read_response(&mut self.socket, exchange, registry, token, scratch) {
            Err(error) if error.kind() == io::ErrorKind::ConnectionReset => {
                // A reset counts as an ordinary close before any answer, or once the outcome is known.
                Some(exchange.handle_reset().ok_or(error)?)
            }
            read => read?,
        };
        match (outcome, written) {
            (Some(outcome), _) => Ok(Some(outcome)),
            // A failed write matters only if the response has not already decided the outcome.
            (None, Err(error)) if exchange.verdict().is_none() => Err(error),
            (None, _) => Ok(None),
        }
    }
}

/// Reads what has arrived of the response, but stops after [`READ_PER_ROUND`] bytes.
fn read_response(
    socket: &mut File,
    exchange: &mut Exchange,
    registry: &Registry,
    token: Token,
    scratch: &mut [u8],
) -> Progress {
    let mut budget = READ_PER_ROUND;
    while budget > 0 {
        let Some(data) = read_some(socket, scratch)? else { return Ok(None) };
        budget = budget.saturating_sub(data.len());
        let outcome = if data.is_empty() { Some(exchange.end()) } else { exchange.feed(data) };
        if outcome.is_some() {
            return Ok(outcome);
        }
    }
    // The budget is used up. Continue in the next round of the loop.
    registry.reregister(&mut SourceFd(&socket.as_raw_fd()), token, READ_WRITE)?;
    Ok(None)
}

fn connect(addr: SocketAddr) -> io::Result<File> {
    Ok(OwnedFd::from(TcpStream::connect(addr)?).into())
}
