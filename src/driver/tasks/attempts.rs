//! Runs TCP, Unix socket and HTTP checks, and starts a child for the others. The agent enforces their timeouts.
//!
//! An *attempt* is one run of a check. Its *verdict*, here pass or fail, is often known before the response has ended. The
//! rest is still read for a short time, so that the server can finish writing. A *slot* is an entry in the driver's table
//! of connections and children, and `index` is its position. A *turn* is one round of the event loop here. `drain` performs
//! the actions with which the agent has responded to an input.

use core::net::SocketAddr;
use core::time::Duration;
use std::fs::File;
use std::io;
use std::os::fd::{AsRawFd, OwnedFd};
use std::rc::Rc;

use mio::net::{TcpStream, UnixStream};
use mio::unix::SourceFd;
use mio::{Registry, Token};

use crate::agent::AttemptId;
use crate::check::attempt::{HttpTarget, Outcome, Target};
use crate::check::http::{Exchange, rest_limit};
use crate::check::redirect;
use crate::driver::children::{ChildCommand, Purpose, check_outcome, not_started};
use crate::driver::os::nonblocking::{read_some, write_some};
use crate::driver::os::slots::{READ_WRITE, token};
use crate::driver::{Driver, Slot, net, read_buffer};
use crate::limits::ATTEMPTS_MAX;
use crate::time::Instant;

/// Bytes read in one turn from one server.
const READ_PER_TURN: usize = 128 * 1024;

/// The connection of a running check.
pub struct Attempt {
    pub id: AttemptId,
    /// The request of an HTTP check.
    request: Option<Rc<HttpTarget>>,
    /// A TCP or Unix socket.
    socket: File,
    connected: bool,
    /// Whether the header of the PROXY protocol still has to be sent.
    owes_proxy_line: bool,
    /// The second address to try if the first one refuses: ::1, for a check of `localhost`.
    fallback: Fallback,
    /// The HTTP request and its response. `None` if connecting is the whole check.
    exchange: Option<Box<Exchange>>,
    /// How much of the request was written.
    sent: usize,
    /// When the agent aborts the attempt.
    timeout_at: Instant,
    /// When to stop reading the rest of the response. It is set once the verdict is known.
    pub rest_until: Option<Instant>,
}

/// The result of one step of an attempt. `Ok(None)` means that there is no outcome yet.
type Progress = io::Result<Option<Outcome>>;

enum Fallback {
    None,
    Untried(SocketAddr),
    Tried,
}

impl Attempt {
    /// Starts to connect.
    fn open(id: AttemptId, target: &Target, timeout_at: Instant) -> io::Result<Self> {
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

    /// Returns true once the connection is made. If the fallback fails too, the first refusal is the error.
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

    fn register(&self, registry: &Registry, token: Token) -> io::Result<()> {
        registry.register(&mut SourceFd(&self.socket.as_raw_fd()), token, READ_WRITE)
    }

    fn verdict(&self) -> Option<&Outcome> {
        self.exchange.as_ref()?.verdict()
    }

    /// Makes progress without blocking. Returns the result once there is one.
    fn advance(&mut self, registry: &Registry, token: Token, scratch: &mut [u8]) -> Option<Outcome> {
        self.try_advance(registry, token, scratch).unwrap_or_else(|error| Some(failure(&error)))
    }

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
        let outcome = match read(&mut self.socket, exchange, registry, token, scratch) {
            Err(error) if error.kind() == io::ErrorKind::ConnectionReset => {
                Some(exchange.handle_reset().ok_or(error)?)
            }
            read => read?,
        };
        match (outcome, written) {
            (Some(outcome), _) => Ok(Some(outcome)),
            (None, Err(error)) if exchange.verdict().is_none() => Err(error),
            (None, _) => Ok(None),
        }
    }
}

/// Classifies an immediate error of `connect`.
fn connect_failure(error: &io::Error) -> Outcome {
    match net::is_without_route(error) {
        true => Outcome::NotTried(net::error_text(error).into()),
        false => failure(error),
    }
}

/// Classifies an error. A local problem says nothing about the target.
fn failure(error: &io::Error) -> Outcome {
    // Errors with their own message come from picored, not from the system.
    let (is_own_error, text) = match error.get_ref() {
        Some(message) => (true, message.to_string()),
        None => (false, net::error_text(error)),
    };
    match error.kind() {
        // EAGAIN from a Unix socket means that the app's backlog is full.
        io::ErrorKind::WouldBlock => Outcome::Fail(text.into()),
        _ if is_own_error || net::lacks_resources(error) => Outcome::NoResources(text.into()),
        _ if net::is_local_error(error) => Outcome::NotTried(text.into()),
        io::ErrorKind::ConnectionRefused | io::ErrorKind::NotFound => Outcome::Closed(text.into()),
        _ => Outcome::Fail(text.into()),
    }
}

/// Reads what has arrived of the response, up to one turn's budget.
fn read(
    socket: &mut File,
    exchange: &mut Exchange,
    registry: &Registry,
    token: Token,
    scratch: &mut [u8],
) -> Progress {
    let mut budget = READ_PER_TURN;
    while budget > 0 {
        let Some(data) = read_some(socket, scratch)? else { return Ok(None) };
        budget = budget.saturating_sub(data.len());
        let outcome = if data.is_empty() { Some(exchange.end()) } else { exchange.feed(data) };
        if outcome.is_some() {
            return Ok(outcome);
        }
    }
    // The budget is used up. Continue in the next turn.
    registry.reregister(&mut SourceFd(&socket.as_raw_fd()), token, READ_WRITE)?;
    Ok(None)
}

fn connect(addr: SocketAddr) -> io::Result<File> {
    Ok(OwnedFd::from(TcpStream::connect(addr)?).into())
}

impl Driver {
    pub fn start_attempt(&mut self, now: Instant, id: AttemptId, target: Target, timeout: Duration) {
        let target = net::advertise::without_nat(target);
        if let Some(job) = ChildCommand::check(&target, timeout, &self.trusted) {
            let purpose = Purpose::Check { id, target: target.clone() };
            if let Err(error) = self.start_child(job, purpose, None) {
                self.agent.handle_attempt(now, id, check_outcome(&target, &not_started(&error), &[]));
            }
        } else if let Err(error) = self.try_start_attempt(id, &target, now + timeout) {
            self.agent.handle_attempt(now, id, connect_failure(&error));
        }
    }

    fn try_start_attempt(&mut self, id: AttemptId, target: &Target, timeout_at: Instant) -> io::Result<()> {
        let full = || io::Error::other("too many checks under way");
        if self.slots.count(|slot| matches!(slot, Slot::Attempt(_))) >= ATTEMPTS_MAX {
            return Err(full());
        }
        let index = self.slots.vacant().ok_or_else(full)?;
        let attempt = Attempt::open(id, target, timeout_at)?;
        attempt.register(self.poll.registry(), token(index))?;
        self.slots.put(index, Slot::Attempt(attempt));
        Ok(())
    }

    pub fn attempt_event(&mut self, now: Instant, index: usize) {
        let Some(Slot::Attempt(attempt)) = self.slots.get_mut(index) else { return };
        let outcome = attempt.advance(self.poll.registry(), token(index), read_buffer(&mut self.scratch));
        if let Some(outcome) = outcome {
            self.end_attempt(now, index, outcome);
        } else if attempt.verdict().is_some() && attempt.rest_until.is_none() {
            attempt.rest_until = Some(now + rest_limit(attempt.timeout_at.since(now)));
        }
    }

    /// Ends an attempt with its known verdict, because the rest of the response takes too long.
    pub fn attempt_timeout(&mut self, now: Instant, index: usize) {
        if let Some(Slot::Attempt(attempt)) = self.slots.get_mut(index)
            && let Some(outcome) = attempt.verdict().cloned()
        {
            self.end_attempt(now, index, outcome);
        }
    }

    fn end_attempt(&mut self, now: Instant, index: usize, mut outcome: Outcome) {
        // Drop the connection first, because the agent may start another at once.
        let Some(Slot::Attempt(Attempt { id, request, exchange, timeout_at, .. })) = self.slots.close(index)
        else {
            return;
        };

        // A redirect from a name to its `www`, or back, continues the same attempt with the time that is left.
        if let (Some(request), Some(exchange)) = (request, exchange) {
            if let Some(next) = redirect::follow(&request, &outcome, exchange.location()) {
                self.start_attempt(now, id, Target::Http(next.into()), timeout_at.since(now));
                return self.drain(now);
            }
            outcome = redirect::noted(&request, outcome);
        }
        self.agent.handle_attempt(now, id, outcome);
        self.drain(now);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::attempt::ExecTarget;
    use mio::{Events, Poll};
    use std::time::Instant;

    fn open(target: &Target) -> io::Result<Attempt> {
        Attempt::open(1, target, crate::time::Instant::ZERO)
    }

    fn outcome_of(target: &Target) -> Outcome {
        let mut poll = Poll::new().unwrap();
        let mut attempt = match open(target) {
            Ok(attempt) => attempt,
            Err(error) => return connect_failure(&error),
        };
        attempt.register(poll.registry(), Token(9)).unwrap();
        let start = Instant::now();
        while start.elapsed() < Duration::from_secs(10) {
            poll.poll(&mut Events::with_capacity(4), Some(Duration::from_millis(100))).unwrap();
            if let Some(outcome) = attempt.advance(poll.registry(), Token(9), &mut [0; 1024]) {
                return outcome;
            }
        }
        panic!("no result");
    }

    #[test]
    fn a_listener_passes_and_a_closed_port_is_refused() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let target = Target::Tcp(listener.local_addr().unwrap());
        assert!(outcome_of(&target).passed());
        stop_listening(&listener);
        assert_eq!(outcome_of(&target), Outcome::Closed("connection refused".into()));
    }

    /// Closing is not enough, because a child that another test is forking has a copy of the socket.
    fn stop_listening(listener: &std::net::TcpListener) {
        rustix::net::shutdown(listener, rustix::net::Shutdown::Read).unwrap();
    }

    #[test]
    fn localhost_means_both_loopback_addresses() {
        for addr in ["127.0.0.1:0", "[::1]:0"] {
            let listener = std::net::TcpListener::bind(addr).unwrap();
            let bound = listener.local_addr().unwrap();
            assert!(outcome_of(&Target::Localhost(bound.port())).passed(), "{addr}");
            let ipv4 = Target::Tcp(([127, 0, 0, 1], bound.port()).into());
            assert_eq!(outcome_of(&ipv4).passed(), bound.is_ipv4());
            stop_listening(&listener);
            assert_eq!(
                outcome_of(&Target::Localhost(bound.port())),
                Outcome::Closed("connection refused".into())
            );
        }
    }

    /// A connection that is never accepted looks like a hung server.
    #[test]
    fn a_reset_counts_as_an_answer_and_silence_does_not() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let http = HttpTarget::new(listener.local_addr().unwrap(), "h", "/");
        let target = Target::Http(http.into());
        let mut poll = Poll::new().unwrap();
        let mut attempt = open(&target).unwrap();
        attempt.register(poll.registry(), Token(9)).unwrap();
        while attempt.sent == 0 {
            poll.poll(&mut Events::with_capacity(4), Some(Duration::from_secs(10))).unwrap();
            assert_eq!(attempt.advance(poll.registry(), Token(9), &mut [0; 1024]), None);
        }
        // With the request unread this is a reset.
        drop(listener.accept().unwrap());
        poll.poll(&mut Events::with_capacity(4), Some(Duration::from_secs(10))).unwrap();
        let outcome = attempt.advance(poll.registry(), Token(9), &mut [0; 1024]);
        assert!(matches!(outcome, Some(Outcome::NoStatus(_))), "{outcome:?}");
    }

    #[test]
    fn a_unix_socket_passes_only_while_somebody_listens() {
        let path = std::env::temp_dir().join(format!("picored-attempt-{}", std::process::id()));
        let target = Target::Unix(path.to_str().unwrap().into());
        assert_eq!(outcome_of(&target), Outcome::Closed("no such file".into()));
        let listener = std::os::unix::net::UnixListener::bind(&path).unwrap();
        assert!(outcome_of(&target).passed());
        drop(listener);
        assert_eq!(outcome_of(&target), Outcome::Closed("connection refused".into()));
        let _ = std::fs::remove_file(path);
    }

    #[test]
    fn a_local_error_is_not_blamed_on_the_target() {
        use rustix::io::Errno;
        let of = |errno: Errno| failure(&io::Error::from(errno));
        for lack in [Errno::MFILE, Errno::NFILE, Errno::NOMEM, Errno::NOBUFS] {
            assert!(matches!(of(lack), Outcome::NoResources(_)), "{lack}");
        }
        for own in [Errno::PERM, Errno::ACCESS, Errno::ADDRNOTAVAIL] {
            assert!(matches!(of(own), Outcome::NotTried(_)), "{own}");
        }
        // After the connect has started, "unreachable" comes from a router.
        for others in [Errno::AGAIN, Errno::TIMEDOUT, Errno::HOSTUNREACH, Errno::NETUNREACH] {
            assert!(matches!(of(others), Outcome::Fail(_)), "{others}");
        }
        let connect_failure = |errno: Errno| connect_failure(&io::Error::from(errno));
        for own in [Errno::HOSTUNREACH, Errno::NETUNREACH, Errno::AFNOSUPPORT] {
            assert!(matches!(connect_failure(own), Outcome::NotTried(_)), "{own}");
        }
        assert!(matches!(connect_failure(Errno::CONNREFUSED), Outcome::Closed(_)));
        assert_eq!(failure(&io::Error::other("too many")), Outcome::NoResources("too many".into()));
        assert_eq!(of(Errno::MFILE).text(), "too many open files");
    }

    #[test]
    fn an_exec_target_cannot_be_opened_as_a_connection() {
        let exec = ExecTarget { argv: vec!["/bin/true".into()], warn_ok: false };
        assert!(!outcome_of(&Target::Exec(exec.into())).passed());
    }
}
