//! Tests the gossip port's sockets on loopback.

use core::net::SocketAddr;
use std::io;

use rustix::net::{SocketType, getsockname};

use super::source_address::is_same_scope;
use super::syscalls::bound_socket;
use super::*;

pub fn connected_to_itself() -> std::net::TcpStream {
    let fd = bound_socket(addr("127.0.0.1:0"), SocketType::STREAM).unwrap();
    let itself = SocketAddr::try_from(getsockname(&fd).unwrap()).unwrap();
    rustix::io::ioctl_fionbio(&fd, false).unwrap();
    rustix::net::connect(&fd, &itself).unwrap();
    std::net::TcpStream::from(fd)
}

#[test]
fn a_connect_succeeds_only_with_a_real_peer() {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let ours = std::net::TcpStream::connect(listener.local_addr().unwrap()).unwrap();
    assert!(finish_connect(&ours).unwrap());
    let idle = bound_socket(addr("127.0.0.1:0"), SocketType::STREAM).unwrap();
    assert!(!finish_connect(&idle).unwrap());
    let error = finish_connect(connected_to_itself()).unwrap_err();
    assert_eq!(error.kind(), io::ErrorKind::ConnectionRefused);
}

fn addr(text: &str) -> SocketAddr {
    text.parse().unwrap()
}

#[test]
fn a_dual_stack_socket_speaks_with_ipv4_peers() {
    let Ok(mut sockets) = Sockets::bind(&[addr("[::]:0")]) else {
        return crate::skip::skip("this machine has no IPv6");
    };
    let peer = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
    sockets.send(b"hello", peer.local_addr().unwrap()).unwrap();
    let mut buf = [0; 8];
    let (n, from) = peer.recv_from(&mut buf).unwrap();
    assert_eq!(&buf[..n], b"hello");
    assert_eq!(from.port(), sockets.local.port());
}

/// Retries, because a free UDP port may be taken for TCP.
fn bind_some_port(list: &[SocketAddr]) -> Sockets {
    (0..100).find_map(|_| Sockets::bind(list).ok()).expect("a port that is free for both")
}

#[test]
fn udp_and_tcp_share_a_port_and_a_second_bind_fails() {
    let first = bind_some_port(&[addr("127.0.0.1:0")]);
    assert_eq!(first.udp.main.local_addr().unwrap(), first.listener.local_addr().unwrap());
    let second = Sockets::bind(&[first.local, addr("127.0.0.1:0")]);
    let Err(BindError::InUse(at)) = second else { panic!("must be refused") };
    assert_eq!(at, first.local);
}

#[test]
fn an_address_that_is_not_there_is_worth_another_try() {
    assert!(matches!(Sockets::bind(&[addr("203.0.113.77:0")]), Err(BindError::NotYet(_))));
}

#[test]
fn the_next_address_is_tried() {
    let sockets = bind_some_port(&[addr("203.0.113.77:0"), addr("127.0.0.1:0")]);
    assert_eq!(sockets.local.ip(), addr("127.0.0.1:0").ip());
}

/// All of 127.0.0.0/8 is local, and 192.0.2.0/24 is not.
#[test]
fn packets_and_connections_leave_from_the_advertised_address_where_the_machine_has_it() {
    let peer = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    for (advertise, seen) in [("127.0.0.2", "127.0.0.2"), ("192.0.2.1", "127.0.0.1")] {
        for all in ["0.0.0.0:0", "[::]:0"] {
            let mut sockets = bind_some_port(&[addr(all), addr("0.0.0.0:0")]);
            sockets.send_from(advertise.parse().unwrap());
            let port = sockets.local.port();
            sockets.send(b"hello", peer.local_addr().unwrap()).unwrap();
            let from = peer.recv_from(&mut [0; 8]).unwrap().1;
            assert_eq!(from, SocketAddr::new(seen.parse().unwrap(), port), "{all}");
            let _stream = sockets.connect(listener.local_addr().unwrap()).unwrap();
            assert_eq!(listener.accept().unwrap().1.ip(), from.ip(), "{all}");
            for to in ["127.0.0.1", seen] {
                peer.send_to(to.as_bytes(), (to, port)).unwrap();
                let mut buf = [0; 16];
                let n = (0..5_000).find_map(|_| {
                    std::thread::sleep(std::time::Duration::from_millis(1));
                    sockets.udp.recv_from(&mut buf).ok()
                });
                assert_eq!(&buf[..n.expect("a packet").0], to.as_bytes(), "{all}");
            }
            let second = Sockets::bind(&[sockets.local]);
            assert!(matches!(second, Err(BindError::InUse(_))), "the port stays this node's");
        }
    }
}

#[test]
fn source_and_destination_must_have_the_same_scope() {
    let same = |from: &str, to: &str| is_same_scope(from.parse().unwrap(), to.parse().unwrap());
    assert!(same("192.0.2.1", "203.0.113.1") && same("10.0.0.1", "192.168.0.1"));
    assert!(same("192.0.2.1", "::ffff:203.0.113.1") && same("127.0.0.2", "127.0.0.1"));
    for (from, to) in [
        ("192.0.2.1", "10.0.0.1"),
        ("10.0.0.1", "192.0.2.1"),
        ("10.0.0.1", "127.0.0.1"),
        ("2001:db8::1", "192.0.2.1"),
        ("2001:db8::1", "fd00::1"),
    ] {
        assert!(!same(from, to), "{from} {to}");
    }
}

#[test]
fn mapped_addresses_are_shown_as_ipv4() {
    assert_eq!(normalise(addr("[::ffff:192.0.2.1]:5")), addr("192.0.2.1:5"));
    assert_eq!(normalise(addr("[2001:db8::1]:5")), addr("[2001:db8::1]:5"));
}
