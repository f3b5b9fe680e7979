//! Tests the checks' connections against local listeners.

use super::connection::Attempt;
use super::errors::{connect_failure, failure};
use crate::check::attempt::ExecTarget;
use crate::check::attempt::{HttpTarget, Outcome, Target};
use core::time::Duration;
use mio::Token;
use mio::{Events, Poll};
use std::io;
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
    std::assert_matches!(connect_failure(Errno::CONNREFUSED), Outcome::Closed(_));
    assert_eq!(failure(&io::Error::other("too many")), Outcome::NoResources("too many".into()));
    assert_eq!(of(Errno::MFILE).text(), "too many open files");
}

#[test]
fn an_exec_target_cannot_be_opened_as_a_connection() {
    let exec = ExecTarget { argv: vec!["/bin/true".into()], warn_ok: false };
    assert!(!outcome_of(&Target::Exec(exec.into())).passed());
}
