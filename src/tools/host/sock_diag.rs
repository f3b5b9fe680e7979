//! Lists and closes the TCP connections of one network namespace, through the netlink interface sock_diag(7).

use core::net::IpAddr;
use core::time::Duration;
use std::collections::BTreeSet;
use std::io::{self, ErrorKind};
use std::os::fd::OwnedFd;

use rustix::net::{
    AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType, netlink, recv, send, socket_with,
};

// linux/netlink.h
const HEADER_SIZE: usize = 16;
const NLMSG_ERROR: u16 = 2;
const NLMSG_DONE: u16 = 3;
const NLM_F_REQUEST: u16 = 1;
const NLM_F_ACK: u16 = 4;
const NLM_F_DUMP: u16 = 0x300;
// linux/sock_diag.h
const SOCK_DIAG_BY_FAMILY: u16 = 20;
const SOCK_DESTROY: u16 = 21;
// linux/inet_diag.h: the sizes of `inet_diag_sockid` and `inet_diag_msg`, and the attribute with a `tcp_info`.
const SOCKID_SIZE: usize = 48;
const MESSAGE_SIZE: usize = 72;
const INET_DIAG_INFO: u16 = 2;
// linux/tcp.h: offsets in `tcp_info`.
const LAST_DATA_SENT: usize = 44;
const LAST_DATA_RECV: usize = 52;
const BYTES_ACKED: usize = 120;
const BYTES_RECEIVED: usize = 128;

const IPPROTO_TCP: u8 = 6;
/// `TCP_ESTABLISHED` and `TCP_CLOSE_WAIT`, the states in which the server can still answer.
const OPEN_STATES: u32 = 1 << 1 | 1 << 8;
/// The size of the largest part of an answer that the kernel sends.
const PART_MAX: usize = 32 << 10;

/// A netlink socket for sock_diag.
pub struct SockDiag(OwnedFd);

/// The kernel's ID of a connection. It includes a unique number, the *cookie*, so a later connection between the same
/// ports has another ID.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct SocketId {
    family: u8,
    /// An `inet_diag_sockid`. It has the local port at offset 0, the remote port at 2, and the remote address at 20.
    sockid: [u8; SOCKID_SIZE],
}

/// What a connection has carried, as the server sees it. Only data counts, not bare acknowledgements.
#[derive(Clone, Copy)]
pub struct Traffic {
    /// The time since the client last sent data.
    pub since_received: Duration,
    /// The time since the server last sent data.
    pub since_sent: Duration,
    pub bytes_received: u64,
    pub bytes_sent: u64,
}

impl SockDiag {
    /// Opens a socket that sees the network of the calling thread.
    pub fn open() -> io::Result<Self> {
        let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK; // The kernel answers synchronously.
        Ok(Self(socket_with(AddressFamily::NETLINK, SocketType::RAW, flags, Some(netlink::SOCK_DIAG))?))
    }

    /// The open connections at these local ports.
    pub fn list(&self, ports: &BTreeSet<u16>) -> io::Result<Vec<(SocketId, Traffic)>> {
        self.list_where(|id| ports.contains(&id.local_port()))
    }

    /// The open connections that `is_wanted` selects.
    pub fn list_where(&self, is_wanted: impl Fn(&SocketId) -> bool) -> io::Result<Vec<(SocketId, Traffic)>> {
        let mut found = Vec::new();
        for family in [AddressFamily::INET, AddressFamily::INET6] {
            let any = SocketId { family: family.as_raw() as u8, sockid: [0; SOCKID_SIZE] };
            self.send(SOCK_DIAG_BY_FAMILY, NLM_F_DUMP, &any)?;

            self.receive(|message| {
                // An `inet_diag_msg` begins with the family, and has the ID at offset 4. Its attributes follow it.
                let id = SocketId { family: *message.first()?, sockid: field(message, 4)? };
                if is_wanted(&id) {
                    found.push((
                        id,
                        Traffic::parse(attribute(message.get(MESSAGE_SIZE..)?, INET_DIAG_INFO)?)?,
                    ));
                }
                Some(())
            })?;
        }
        Ok(found)
    }

    /// Resets the connection. That takes `CAP_NET_ADMIN`, and a kernel with `CONFIG_INET_DIAG_DESTROY`.
    pub fn close(&self, id: &SocketId) -> io::Result<()> {
        self.send(SOCK_DESTROY, NLM_F_ACK, id)?;
        self.receive(|_| Some(()))
    }

    /// Sends a `nlmsghdr` and an `inet_diag_req_v2`.
    fn send(&self, kind: u16, flags: u16, id: &SocketId) -> io::Result<()> {
        // The header has the length, the type and the flags. Its sequence number and port stay 0.
        let mut request = Vec::from(((HEADER_SIZE + 8 + SOCKID_SIZE) as u32).to_ne_bytes());
        request.extend(kind.to_ne_bytes());
        request.extend((NLM_F_REQUEST | flags).to_ne_bytes());
        request.resize(HEADER_SIZE, 0);

        // These 8 bytes are the family, the protocol, a bit that asks for `tcp_info`, padding, and the states to list.
        request.extend([id.family, IPPROTO_TCP, 1 << (INET_DIAG_INFO - 1), 0]);
        request.extend(OPEN_STATES.to_ne_bytes());
        request.extend(id.sockid);
        send(&self.0, &request, SendFlags::empty())?;
        Ok(())
    }

    /// Passes each message of the answer to `read`, which returns `None` for a malformed one.
    fn receive(&self, mut read: impl FnMut(&[u8]) -> Option<()>) -> io::Result<()> {
        let mut buffer = vec![0; PART_MAX];
        loop {
            let (length, _) = recv(&self.0, &mut *buffer, RecvFlags::empty())?;
            let mut rest = &buffer[..length];

            while !rest.is_empty() {
                let (kind, body) = take_message(&mut rest).ok_or(ErrorKind::InvalidData)?;
                if kind == NLMSG_DONE || kind == NLMSG_ERROR {
                    return status(body);
                }
                read(body).ok_or(ErrorKind::InvalidData)?;
            }
        }
    }
}

impl SocketId {
    fn local_port(&self) -> u16 {
        u16::from_be_bytes([self.sockid[0], self.sockid[1]])
    }

    pub fn remote_port(&self) -> u16 {
        u16::from_be_bytes([self.sockid[2], self.sockid[3]])
    }

    /// The address of the other end.
    pub fn remote(&self) -> IpAddr {
        let octets: [u8; 16] = field(&self.sockid, 20).expect("idiag_dst is within the ID");
        if u16::from(self.family) == AddressFamily::INET.as_raw() {
            IpAddr::from([octets[0], octets[1], octets[2], octets[3]])
        } else {
            IpAddr::from(octets).to_canonical()
        }
    }
}

impl Traffic {
    fn parse(tcp_info: &[u8]) -> Option<Self> {
        Some(Self {
            since_received: Duration::from_millis(
                u32::from_ne_bytes(field(tcp_info, LAST_DATA_RECV)?).into(),
            ),
            since_sent: Duration::from_millis(u32::from_ne_bytes(field(tcp_info, LAST_DATA_SENT)?).into()),
            bytes_received: u64::from_ne_bytes(field(tcp_info, BYTES_RECEIVED)?),
            bytes_sent: u64::from_ne_bytes(field(tcp_info, BYTES_ACKED)?),
        })
    }
}

/// Returns the type and the body of the first message, and moves past it.
fn take_message<'a>(rest: &mut &'a [u8]) -> Option<(u16, &'a [u8])> {
    // The header has the length at offset 0, and the type at offset 4. Each message is padded to a multiple of 4 bytes.
    let length = u32::from_ne_bytes(field(rest, 0)?) as usize;
    let message = (u16::from_ne_bytes(field(rest, 4)?), rest.get(HEADER_SIZE..length)?);
    *rest = rest.get(length.next_multiple_of(4)..).unwrap_or_default();
    Some(message)
}

/// Reads the result from the last message of an answer, which begins with 0 or with a negative error number.
fn status(body: &[u8]) -> io::Result<()> {
    match field(body, 0).map(i32::from_ne_bytes) {
        Some(0) => Ok(()),
        Some(code) => Err(io::Error::from_raw_os_error(-code)),
        None => Err(ErrorKind::InvalidData.into()),
    }
}

/// Finds the value of a netlink attribute. Each has a 16-bit length and a 16-bit type before its value, and is padded to 4
/// bytes.
fn attribute(mut rest: &[u8], wanted: u16) -> Option<&[u8]> {
    loop {
        let length = usize::from(u16::from_ne_bytes(field(rest, 0)?));
        let value = rest.get(4..length)?;
        if u16::from_ne_bytes(field(rest, 2)?) == wanted {
            return Some(value);
        }
        rest = rest.get(length.next_multiple_of(4)..)?;
    }
}

/// The `N` bytes at this offset, or `None` if there are too few.
fn field<const N: usize>(bytes: &[u8], offset: usize) -> Option<[u8; N]> {
    bytes.get(offset..)?.first_chunk().copied()
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};
    use std::net::{TcpListener, TcpStream};

    use rustix::io::Errno;

    use super::*;

    #[test]
    fn a_connection_is_listed_with_its_traffic_until_it_is_closed() {
        let kernel = SockDiag::open().unwrap();
        for (bound, client) in [("127.0.0.1", "127.0.0.1"), ("::1", "::1"), ("::ffff:127.0.0.1", "127.0.0.1")]
        {
            let listener = match TcpListener::bind((bound, 0)) {
                Err(_) if bound.contains(':') => continue, // This machine has no IPv6.
                listener => listener.unwrap(),
            };
            let port = listener.local_addr().unwrap().port();
            let mut visitor = TcpStream::connect((client, port)).unwrap();
            let (mut server, _) = listener.accept().unwrap();

            server.write_all(b"hi").unwrap();
            visitor.read_exact(&mut [0; 2]).unwrap();
            visitor.write_all(b"upload").unwrap();
            server.read_exact(&mut [0; 6]).unwrap();

            let [(id, traffic)] = kernel.list(&[port].into()).unwrap()[..] else { panic!("one at {bound}") };
            assert_eq!(id.remote().to_string(), client);
            assert_eq!((traffic.bytes_received, traffic.bytes_sent), (6, 2));
            assert!(traffic.since_received <= traffic.since_sent && traffic.since_sent.as_secs() < 60);

            match kernel.close(&id).map_err(|error| Errno::from_io_error(&error)) {
                Err(Some(Errno::PERM | Errno::OPNOTSUPP)) => continue,
                result => result.unwrap(),
            }
            assert!(kernel.list(&[port].into()).unwrap().is_empty());
            assert_eq!(visitor.read(&mut [0]).unwrap_err().kind(), ErrorKind::ConnectionReset);
        }
    }
}
