//! Watches the UDP datagrams that arrive at some ports in a *network*, which is a network namespace.
//!
//! A promotion uses this to see whether HTTP/3 connections are still in use. It reads from raw sockets, which get
//! copies of the datagrams, so the web server still receives all of them.

use core::net::SocketAddr;
use std::collections::BTreeSet;
use std::io;
use std::os::fd::OwnedFd;

use rustix::fs::fstat;
use rustix::io::Errno;
use rustix::net::{
    AddressFamily, RecvFlags, SocketFlags, SocketType, ipproto, recvfrom, socket_with, sockopt,
};

use crate::tools::host::place::network::Network;

/// The size of a raw socket's receive buffer. The kernel doubles it, which gives room for about 3,500 full datagrams between
/// two reads.
const QUEUE_BYTES: usize = 4 << 20;
/// The most datagrams that one read takes from a socket. Without a limit, a flood would never let the read end.
const DATAGRAMS_PER_READ_MAX: usize = 50_000;
/// Room for the longest IPv4 header, the UDP header, and the start of the payload.
const PACKET_BYTES_MAX: usize = 128;
const UDP_HEADER_SIZE: usize = 8;

/// The raw sockets in one network, for IPv4 and IPv6.
pub struct Capture {
    network: Network,
    ports: BTreeSet<u16>,
    sockets: Vec<OwnedFd>,
    /// The number of datagrams that the kernel had dropped by the last read, because a socket's queue was full.
    drops: u64,
}

impl Capture {
    /// Opens raw sockets in the network. That needs `CAP_NET_RAW`.
    pub fn open(network: Network, ports: BTreeSet<u16>) -> io::Result<Self> {
        let sockets = network.enter(|| {
            let mut sockets = vec![open_raw(AddressFamily::INET)?];
            match open_raw(AddressFamily::INET6) {
                Err(Errno::AFNOSUPPORT) => {}
                socket => sockets.push(socket?),
            }
            Ok(sockets)
        })?;
        Ok(Self { network, ports, sockets, drops: 0 })
    }

    /// Passes on the sender and the first bytes of each datagram since the last read. Returns false if some may have been
    /// missed.
    pub fn read(&mut self, mut handle: impl FnMut(SocketAddr, &[u8])) -> bool {
        let mut is_complete = true;
        for socket in &self.sockets {
            is_complete &= self.empty_queue(socket, &mut handle);
        }

        let Ok(drops) = self.count_drops() else { return false };
        is_complete &= drops == self.drops;
        self.drops = drops;
        is_complete
    }

    /// Passes on the datagrams that wait at one socket. Returns whether its queue is empty now.
    fn empty_queue(&self, socket: &OwnedFd, handle: &mut impl FnMut(SocketAddr, &[u8])) -> bool {
        let mut packet = [0; PACKET_BYTES_MAX];
        for _ in 0..DATAGRAMS_PER_READ_MAX {
            let (length, _, sender) = match recvfrom(socket, &mut packet, RecvFlags::empty()) {
                Ok(received) => received,
                Err(error) => return error == Errno::AGAIN,
            };

            if let Some(sender) = sender.and_then(|sender| SocketAddr::try_from(sender).ok())
                && let Some(datagram) = Datagram::parse(sender, &packet[..length])
                && self.ports.contains(&datagram.port)
            {
                handle(datagram.client, datagram.payload);
            }
        }
        false
    }

    /// Asks the kernel how many datagrams it has dropped at our sockets so far.
    fn count_drops(&self) -> io::Result<u64> {
        let (table, mut drops) = (self.network.sockets("raw")?, 0);
        for socket in &self.sockets {
            let inode = fstat(socket)?.st_ino;
            drops += table.iter().find(|listed| listed.inode == inode).ok_or(io::ErrorKind::NotFound)?.drops;
        }
        Ok(drops)
    }
}

fn open_raw(family: AddressFamily) -> Result<OwnedFd, Errno> {
    let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
    let socket = socket_with(family, SocketType::RAW, flags, Some(ipproto::UDP))?;

    // Try to exceed the system's limit for the buffer. Root in a user namespace may not, and gets what the limit
    // allows.
    sockopt::set_socket_recv_buffer_size_force(&socket, QUEUE_BYTES)
        .or_else(|_| sockopt::set_socket_recv_buffer_size(&socket, QUEUE_BYTES))?;
    Ok(socket)
}

struct Datagram<'a> {
    client: SocketAddr,
    /// The port that it was sent to.
    port: u16,
    payload: &'a [u8],
}

impl<'a> Datagram<'a> {
    /// Reads a packet from a raw socket. An IPv4 socket gets the IP header too, and an IPv6 socket does not; see raw(7).
    fn parse(sender: SocketAddr, packet: &'a [u8]) -> Option<Self> {
        // The low four bits of an IPv4 header's first byte are its length, in units of four bytes.
        let ip_header_size = if sender.is_ipv4() { usize::from(packet.first()? & 0x0f) * 4 } else { 0 };
        let (header, payload) = packet.get(ip_header_size..)?.split_first_chunk::<UDP_HEADER_SIZE>()?;

        // A UDP header begins with the source port and the destination port.
        Some(Self {
            client: SocketAddr::new(sender.ip(), u16::from_be_bytes([header[0], header[1]])),
            port: u16::from_be_bytes([header[2], header[3]]),
            payload,
        })
    }
}

#[cfg(test)]
mod tests {
    use std::net::UdpSocket;

    use super::*;

    /// `None` if this user may not open raw sockets, or the machine lacks the address.
    fn watched_server(ip: &str) -> Option<(UdpSocket, Capture)> {
        let server = UdpSocket::bind((ip, 0)).ok()?;
        match Capture::open(Network::own().unwrap(), [server.local_addr().unwrap().port()].into()) {
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => None,
            capture => Some((server, capture.unwrap())),
        }
    }

    #[test]
    fn a_datagram_to_a_watched_port_is_seen_and_still_arrives() {
        for ip in ["127.0.0.1", "::1"] {
            let Some((server, mut capture)) = watched_server(ip) else { continue };
            let client = UdpSocket::bind((ip, 0)).unwrap();

            client.send_to(b"request", server.local_addr().unwrap()).unwrap();
            let (_, sender) = server.recv_from(&mut [0; 16]).unwrap();
            server.send_to(b"answer", sender).unwrap();
            client.recv(&mut [0; 16]).unwrap();

            let mut seen = Vec::new();
            capture.read(|client, payload| seen.push((client, payload.to_vec())));
            assert_eq!(seen, [(sender, b"request".to_vec())]);
        }
    }

    #[test]
    fn a_full_queue_is_noticed() {
        let Some((server, mut capture)) = watched_server("127.0.0.1") else { return };
        sockopt::set_socket_recv_buffer_size(&capture.sockets[0], 0).unwrap();

        for _ in 0..20 {
            server.send_to(&[0; 1200], server.local_addr().unwrap()).unwrap();
            server.recv(&mut [0; 1200]).unwrap();
        }
        assert!(!capture.read(|_, _| {}));
    }
}
