//! Sends one question to several servers at once, so that the dead ones share one timeout.

use core::net::{IpAddr, SocketAddr};
use core::time::Duration;
use std::io::{Read, Write};
use std::net::{TcpStream, UdpSocket};
use std::time::Instant;

use domain::base::Rtype;

use super::message::{self, Reply};

/// How often a question is sent over UDP, since a datagram may be lost.
const TRIES: usize = 2;
/// The largest message over UDP (RFC 1035, 4.2.1).
const DATAGRAM_MAX: usize = 512;
/// The room for a reply over UDP, which is larger if the question has allowed that (RFC 6891).
const BUFFER_SIZE: usize = 4_096;

/// Sends questions. It remembers which servers have timed out over UDP or altogether, so that each timeout is waited
/// for only once.
#[derive(Default)]
pub struct Transport {
    /// The servers that have answered neither over UDP nor over TCP. They are not asked again.
    unresponsive: Vec<SocketAddr>,
    /// The servers that have answered only over TCP. They are not asked over UDP again.
    tcp_only: Vec<SocketAddr>,
}

/// Replies that are not yet decoded, each with its sender.
type RawReplies = Vec<(SocketAddr, Vec<u8>)>;

impl Transport {
    /// Asks by UDP, and by TCP where that brings no whole reply. It takes at most four times `timeout`.
    pub fn ask(
        &mut self,
        servers: &[SocketAddr],
        name: &str,
        kind: Rtype,
        timeout: Duration,
    ) -> Vec<(SocketAddr, Reply)> {
        let Some(question) = message::question(random_id(), name, kind) else { return Vec::new() };
        let servers = without(servers, &self.unresponsive);

        let mut received = by_udp(&without(&servers, &self.tcp_only), &question, timeout);
        let no_datagram = without(&servers, &senders(&received));
        received.retain(|(_, reply)| !message::is_truncated(reply));
        received.extend(by_tcp(&without(&servers, &senders(&received)), &question, timeout));

        // A server that sent no datagram is remembered as `tcp_only` if it has answered over TCP, and otherwise as
        // `unresponsive`.
        self.unresponsive.extend(without(&no_datagram, &senders(&received)));
        self.tcp_only.extend(without(&no_datagram, &self.tcp_only));
        self.tcp_only = without(&self.tcp_only, &self.unresponsive);

        received
            .iter()
            .filter_map(|(server, bytes)| Some((*server, message::reply(&question, bytes)?)))
            .collect()
    }

    pub fn is_unresponsive(&self, server: SocketAddr) -> bool {
        self.unresponsive.contains(&server)
    }

    /// Gives the servers that did not answer another chance.
    pub fn forget_unresponsive(&mut self) {
        self.unresponsive.clear();
    }
}

/// The ID for a new message.
pub fn random_id() -> u16 {
    getrandom::u32().unwrap_or_else(|_| std::process::id()) as u16
}

/// Sends a message to one server, and returns its reply. It uses TCP only if one of the two is too large for UDP.
pub fn exchange(server: SocketAddr, message: &[u8], timeout: Duration) -> Option<Vec<u8>> {
    if message.len() <= DATAGRAM_MAX {
        let (_, reply) = by_udp(&[server], message, timeout / TRIES as u32).pop()?;
        if !message::is_truncated(&reply) {
            return Some(reply);
        }
    }
    by_tcp(&[server], message, timeout).pop().map(|(_, reply)| reply)
}

/// Sends the question to all servers over UDP, and repeats it to those that do not reply within `timeout`.
fn by_udp(servers: &[SocketAddr], question: &[u8], timeout: Duration) -> RawReplies {
    let mut waiting: Vec<_> =
        servers.iter().filter_map(|&server| Some((server, udp_socket(server)?))).collect();
    let mut received = RawReplies::new();

    for _ in 0..TRIES {
        waiting.retain(|(_, socket)| socket.send(question).is_ok());
        let deadline = Instant::now() + timeout;
        for (server, socket) in core::mem::take(&mut waiting) {
            match read_datagram(&socket, deadline) {
                Some(reply) => received.push((server, reply)),
                None => waiting.push((server, socket)),
            }
        }
    }
    received
}

/// Opens a socket that is connected to `server`. It takes no datagrams from anyone else, and fails at once if the port
/// is closed.
fn udp_socket(server: SocketAddr) -> Option<UdpSocket> {
    let any = if server.is_ipv4() { IpAddr::from([0; 4]) } else { IpAddr::from([0; 16]) };
    let socket = UdpSocket::bind((any, 0)).ok()?;
    socket.connect(server).ok()?;
    Some(socket)
}

fn read_datagram(socket: &UdpSocket, deadline: Instant) -> Option<Vec<u8>> {
    let mut buffer = [0; BUFFER_SIZE];
    socket.set_read_timeout(Some(time_left(deadline))).ok()?;
    let length = socket.recv(&mut buffer).ok()?;
    Some(buffer[..length].to_vec())
}

/// Sends the question to all servers over TCP. Connecting and reading may each take `timeout`.
fn by_tcp(servers: &[SocketAddr], question: &[u8], timeout: Duration) -> RawReplies {
    let mut streams: Vec<_> =
        servers.iter().filter_map(|&server| Some((server, begin_connection(server)?))).collect();
    let framed = [&(question.len() as u16).to_be_bytes(), question].concat();

    let deadline = Instant::now() + timeout;
    streams.retain_mut(|(_, stream)| {
        stream.set_write_timeout(Some(time_left(deadline))).is_ok() && stream.write_all(&framed).is_ok()
    });

    let deadline = Instant::now() + timeout;
    streams.iter().filter_map(|(server, stream)| Some((*server, read_frame(stream, deadline)?))).collect()
}

/// Starts a TCP connection, and returns at once. The first write waits until the connection is made.
fn begin_connection(server: SocketAddr) -> Option<TcpStream> {
    let stream = TcpStream::from(mio::net::TcpStream::connect(server).ok()?);
    stream.set_nonblocking(false).ok()?;
    Some(stream)
}

/// Reads one message from a TCP stream, where two bytes with its length come first.
fn read_frame(stream: &TcpStream, deadline: Instant) -> Option<Vec<u8>> {
    let length = u16::from_be_bytes(read_bytes(stream, 2, deadline)?.try_into().ok()?);
    read_bytes(stream, length.into(), deadline)
}

fn read_bytes(mut stream: &TcpStream, length: usize, deadline: Instant) -> Option<Vec<u8>> {
    let (mut bytes, mut filled) = (vec![0; length], 0);
    while filled < length {
        stream.set_read_timeout(Some(time_left(deadline))).ok()?;
        filled += stream.read(&mut bytes[filled..]).ok().filter(|&count| count > 0)?;
    }
    Some(bytes)
}

/// The time until `deadline`. It is never zero, so that a reply that has arrived is still read after the deadline.
fn time_left(deadline: Instant) -> Duration {
    deadline.saturating_duration_since(Instant::now()).max(Duration::from_millis(1))
}

fn senders(received: &RawReplies) -> Vec<SocketAddr> {
    received.iter().map(|(server, _)| *server).collect()
}

/// The servers that are not among `others`.
fn without(servers: &[SocketAddr], others: &[SocketAddr]) -> Vec<SocketAddr> {
    servers.iter().copied().filter(|server| !others.contains(server)).collect()
}
