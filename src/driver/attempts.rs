//! Runs TCP, Unix socket and HTTP checks. The agent enforces their timeouts.

use core::net::SocketAddr;
use std::io::{self, Read, Write};
use std::path::Path;

use mio::net::{TcpStream, UnixStream};
use mio::{Interest, Registry, Token};

use super::slots::token;
use super::unsent::write_some;
use super::{Driver, Slot, net, read_buffer};
use crate::agent::AttemptId;
use crate::check::attempt::{HttpTarget, Outcome, Target};
use crate::check::http::Exchange;
use crate::limits::ATTEMPTS_MAX;
use crate::time::Instant;

/// Bytes read in one turn from one server.
const READ_PER_TURN: usize = 128 * 1024;

/// The connection of a running check.
pub struct Attempt {
    pub id: AttemptId,
    socket: Socket,
    connected: bool,
    /// `None` if connecting is the whole check.
    exchange: Option<Box<Exchange>>,
    /// How much of the request was written.
    sent: usize,
}

enum Socket {
    Tcp(TcpStream),
    Unix(UnixStream),
}

impl Attempt {
    /// Starts to connect.
    fn open(id: AttemptId, target: &Target) -> io::Result<Self> {
        let (socket, exchange) = match target {
            Target::Tcp(addr) => (Socket::tcp(*addr)?, None),
            Target::Unix(path) => (Socket::Unix(UnixStream::connect(Path::new(&**path))?), None),
            Target::Http(http) => (Socket::tcp(http.addr)?, Some(Self::exchange(http))),
            Target::Exec(_) => return Err(io::ErrorKind::Unsupported.into()), // runs as a child instead
        };
        Ok(Self { id, socket, connected: false, exchange, sent: 0 })
    }

    fn exchange(target: &HttpTarget) -> Box<Exchange> {
        Box::new(Exchange::new(target))
    }

    /// Makes progress without blocking. Returns the result once there is one.
    fn advance(&mut self, registry: &Registry, token: Token, scratch: &mut [u8]) -> Option<Outcome> {
        match self.try_advance(registry, token, scratch) {
            Ok(outcome) => outcome,
            Err(error) => Some(failure(&error)),
        }
    }

    fn try_advance(
        &mut self,
        registry: &Registry,
        token: Token,
        scratch: &mut [u8],
    ) -> io::Result<Option<Outcome>> {
        if !self.connected && !self.socket.finish_connect()? {
            return Ok(None);
        }
        self.connected = true;
        let Some(exchange) = &mut self.exchange else {
            return Ok(Some(Outcome::Pass("connected".into())));
        };
        let written = write_some(&mut self.socket, exchange.request(), &mut self.sent);
        // Read even if the write failed, because a server may answer and close without reading the whole request. A
        // reset before any answer counts as an ordinary close, because only timing decides between the two.
        let outcome = match read(&mut self.socket, exchange, registry, token, scratch) {
            Err(error) if error.kind() == io::ErrorKind::ConnectionReset && !exchange.is_answered() => {
                Some(exchange.end())
            }
            read => read?,
        };
        match (outcome, written) {
            (Some(outcome), _) => Ok(Some(outcome)),
            (None, Err(error)) => Err(error),
            (None, Ok(_)) => Ok(None),
        }
    }
}

/// Classifies an immediate error of `connect`.
fn unopened(error: &io::Error) -> Outcome {
    match net::is_without_route(error) {
        true => Outcome::NotTried(net::error_text(error).into()),
        false => failure(error),
    }
}

/// Classifies an error. A local problem says nothing about the target.
fn failure(error: &io::Error) -> Outcome {
    // Errors with their own message come from picored, not from the system.
    let (ours, text) = match error.get_ref() {
        Some(ours) => (true, ours.to_string()),
        None => (false, net::error_text(error)),
    };
    match () {
        // EAGAIN from a Unix socket means that the app's backlog is full.
        () if error.kind() == io::ErrorKind::WouldBlock => Outcome::Fail(text.into()),
        () if ours || net::lacks_resources(error) => Outcome::NoResources(text.into()),
        () if net::is_local_error(error) => Outcome::NotTried(text.into()),
        () => Outcome::Fail(text.into()),
    }
}

fn read(
    socket: &mut Socket,
    exchange: &mut Exchange,
    registry: &Registry,
    token: Token,
    scratch: &mut [u8],
) -> io::Result<Option<Outcome>> {
    let mut budget = READ_PER_TURN;
    while budget > 0 {
        match socket.read(scratch) {
            Ok(0) => return Ok(Some(exchange.end())),
            Ok(n) => {
                budget = budget.saturating_sub(n);
                if let Some(outcome) = exchange.feed(scratch.get(..n).unwrap_or_default()) {
                    return Ok(Some(outcome));
                }
            }
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(None),
            Err(error) => return Err(error),
        }
    }
    // The budget is used up. Continue in the next turn.
    socket.reregister(registry, token)?;
    Ok(None)
}

impl Socket {
    fn tcp(addr: SocketAddr) -> io::Result<Self> {
        TcpStream::connect(addr).map(Self::Tcp)
    }

    fn register(&mut self, registry: &Registry, token: Token) -> io::Result<()> {
        let both = Interest::READABLE | Interest::WRITABLE;
        match self {
            Self::Tcp(socket) => registry.register(socket, token, both),
            Self::Unix(socket) => registry.register(socket, token, both),
        }
    }

    fn reregister(&mut self, registry: &Registry, token: Token) -> io::Result<()> {
        let both = Interest::READABLE | Interest::WRITABLE;
        match self {
            Self::Tcp(socket) => registry.reregister(socket, token, both),
            Self::Unix(socket) => registry.reregister(socket, token, both),
        }
    }

    fn finish_connect(&self) -> io::Result<bool> {
        match self {
            Self::Tcp(socket) => net::finish_connect(socket),
            Self::Unix(socket) => net::finish_connect(socket),
        }
    }
}

impl Read for Socket {
    fn read(&mut self, buf: &mut [u8]) -> io::Result<usize> {
        match self {
            Self::Tcp(socket) => socket.read(buf),
            Self::Unix(socket) => socket.read(buf),
        }
    }
}

impl Write for Socket {
    fn write(&mut self, buf: &[u8]) -> io::Result<usize> {
        match self {
            Self::Tcp(socket) => socket.write(buf),
            Self::Unix(socket) => socket.write(buf),
        }
    }
    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Driver {
    pub(super) fn start_attempt(&mut self, now: Instant, id: AttemptId, target: Target) {
        let target = match target {
            Target::Exec(exec) => return self.start_check(now, id, exec),
            other => other,
        };
        if let Err(error) = self.try_start_attempt(id, &target) {
            self.agent.handle_attempt(now, id, unopened(&error));
        }
    }

    fn try_start_attempt(&mut self, id: AttemptId, target: &Target) -> io::Result<()> {
        let full = || io::Error::other("too many checks under way");
        if self.slots.count(|slot| matches!(slot, Slot::Attempt(_))) >= ATTEMPTS_MAX {
            return Err(full());
        }
        let index = self.slots.vacant().ok_or_else(full)?;
        let mut attempt = Attempt::open(id, target)?;
        attempt.socket.register(self.poll.registry(), token(index))?;
        self.slots.put(index, Slot::Attempt(attempt));
        Ok(())
    }

    pub(super) fn attempt_event(&mut self, now: Instant, index: usize) {
        let Some(Slot::Attempt(attempt)) = self.slots.get_mut(index) else { return };
        let outcome = attempt.advance(self.poll.registry(), token(index), read_buffer(&mut self.scratch));
        if let Some(outcome) = outcome {
            let id = attempt.id;
            self.slots.close(index);
            self.agent.handle_attempt(now, id, outcome);
            self.drain(now);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::attempt::{Body, ExecTarget};
    use mio::{Events, Poll};
    use std::time::{Duration, Instant};

    fn outcome_of(target: &Target) -> Outcome {
        let mut poll = Poll::new().unwrap();
        let mut attempt = match Attempt::open(1, target) {
            Ok(attempt) => attempt,
            Err(error) => return unopened(&error),
        };
        attempt.socket.register(poll.registry(), Token(9)).unwrap();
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
        drop(listener);
        assert_eq!(outcome_of(&target), Outcome::Fail("connection refused".into()));
    }

    /// A connection that is never accepted looks like a hung server.
    #[test]
    fn a_reset_counts_as_an_answer_and_silence_does_not() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let (addr, status) = (listener.local_addr().unwrap(), Vec::new());
        let http = HttpTarget { addr, host: "h".into(), path: "/".into(), status, body: Body::Any };
        let target = Target::Http(Box::new(http));
        let mut poll = Poll::new().unwrap();
        let mut attempt = Attempt::open(1, &target).unwrap();
        attempt.socket.register(poll.registry(), Token(9)).unwrap();
        while attempt.sent == 0 {
            poll.poll(&mut Events::with_capacity(4), Some(Duration::from_secs(10))).unwrap();
            assert_eq!(attempt.advance(poll.registry(), Token(9), &mut [0; 1024]), None);
        }
        // With the request unread this is a reset.
        drop(listener.accept().unwrap());
        poll.poll(&mut Events::with_capacity(4), Some(Duration::from_secs(10))).unwrap();
        let outcome = attempt.advance(poll.registry(), Token(9), &mut [0; 1024]);
        assert!(matches!(outcome, Some(Outcome::Wrong(_))), "{outcome:?}");
    }

    #[test]
    fn a_unix_socket_passes_only_while_somebody_listens() {
        let path = std::env::temp_dir().join(format!("picored-attempt-{}", std::process::id()));
        let target = Target::Unix(path.to_str().unwrap().into());
        assert_eq!(outcome_of(&target), Outcome::Fail("no such file".into()));
        let listener = std::os::unix::net::UnixListener::bind(&path).unwrap();
        assert!(outcome_of(&target).passed());
        drop(listener);
        assert_eq!(outcome_of(&target), Outcome::Fail("connection refused".into()));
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
        for others in
            [Errno::CONNREFUSED, Errno::AGAIN, Errno::TIMEDOUT, Errno::HOSTUNREACH, Errno::NETUNREACH]
        {
            assert!(matches!(of(others), Outcome::Fail(_)), "{others}");
        }
        let unopened = |errno: Errno| unopened(&io::Error::from(errno));
        for own in [Errno::HOSTUNREACH, Errno::NETUNREACH, Errno::AFNOSUPPORT] {
            assert!(matches!(unopened(own), Outcome::NotTried(_)), "{own}");
        }
        assert!(matches!(unopened(Errno::CONNREFUSED), Outcome::Fail(_)));
        assert_eq!(failure(&io::Error::other("too many")), Outcome::NoResources("too many".into()));
        assert_eq!(of(Errno::MFILE).text(), "too many open files");
    }

    #[test]
    fn an_exec_target_cannot_be_opened_as_a_connection() {
        let exec = ExecTarget { argv: vec!["/bin/true".into()], warn_ok: false };
        assert!(!outcome_of(&Target::Exec(exec.into())).passed());
    }
}
