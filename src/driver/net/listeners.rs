//! Asks the kernel whether a TCP socket listens at an address, through sock_diag(7). This needs no privileges, and the
//! listener does not notice it.

use core::net::{IpAddr, SocketAddr};
use std::os::fd::OwnedFd;

use rustix::net::{
    AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType, netlink, recv, send, socket_with,
};

/// linux/sock_diag.h: the type of the request, and of a reply that describes a socket.
pub(super) const SOCK_DIAG_BY_FAMILY: u16 = 20;
/// A `nlmsghdr` (linux/netlink.h) and an `inet_diag_req_v2` (linux/inet_diag.h).
pub(super) const REQUEST_SIZE: usize = 16 + 56;
const NLM_F_REQUEST: u16 = 1;
const IPPROTO_TCP: u8 = 6;

/// The netlink socket through which the kernel is asked.
pub struct Listeners(OwnedFd);

impl Listeners {
    /// Opens the netlink socket, and tests it by asking for `known`, the address of a listener that exists. Returns
    /// `None` if the test fails, which means that netlink is forbidden or the kernel module `tcp_diag` is missing.
    pub fn open(known: SocketAddr) -> Option<Self> {
        open_socket().map(Self).filter(|listeners| listeners.exists(known))
    }

    /// Whether a connection to `addr` would find a listener, including one on a wildcard address.
    pub fn exists(&self, addr: SocketAddr) -> bool {
        // Only the reply's length (4 bytes) and type (2 bytes) are read. Without a listener, the type is that of an
        // error.
        let mut reply = [0; 6]; // the length and the type; the kernel discards the rest
        send(&self.0, &request(addr), SendFlags::empty()).is_ok()
            && recv(&self.0, &mut reply, RecvFlags::empty()).is_ok()
            && reply[4..] == SOCK_DIAG_BY_FAMILY.to_ne_bytes()
    }
}

/// Opens a netlink socket for sock_diag.
pub(super) fn open_socket() -> Option<OwnedFd> {
    let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK; // the kernel answers synchronously
    socket_with(AddressFamily::NETLINK, SocketType::RAW, flags, Some(netlink::SOCK_DIAG)).ok()
}

/// Builds a request about the TCP sockets of `family`, in which all other fields are zero.
pub(super) fn empty_request(family: AddressFamily, flags: u16) -> [u8; REQUEST_SIZE] {
    let mut bytes = [0; REQUEST_SIZE];
    // The header: the length, the type and the flags.
    bytes[..4].copy_from_slice(&(REQUEST_SIZE as u32).to_ne_bytes());
    bytes[4..6].copy_from_slice(&SOCK_DIAG_BY_FAMILY.to_ne_bytes());
    bytes[6..8].copy_from_slice(&(NLM_F_REQUEST | flags).to_ne_bytes());
    // The request begins with the family and the protocol.
    bytes[16..18].copy_from_slice(&[family.as_raw() as u8, IPPROTO_TCP]);
    bytes
}

/// Builds the request for the listener at `addr`. Without `NLM_F_DUMP`, the kernel looks up this one socket as it does
/// for a packet, instead of listing all.
fn request(addr: SocketAddr) -> [u8; REQUEST_SIZE] {
    let family = if addr.is_ipv6() { AddressFamily::INET6 } else { AddressFamily::INET };
    let mut bytes = empty_request(family, 0);
    // The local port and address of the wanted socket.
    bytes[24..26].copy_from_slice(&addr.port().to_be_bytes()); // idiag_sport
    match addr.ip() {
        IpAddr::V4(ip) => bytes[28..32].copy_from_slice(&ip.octets()), // idiag_src
        IpAddr::V6(ip) => bytes[28..44].copy_from_slice(&ip.octets()),
    }
    bytes[64..].fill(0xff); // INET_DIAG_NOCOOKIE
    bytes
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn a_listener_is_found_until_it_closes() {
        let known = TcpListener::bind("127.0.0.1:0").unwrap();
        let listeners = Listeners::open(known.local_addr().unwrap()).expect("the kernel has sock_diag");
        let cases = [
            ("127.0.0.71", "127.0.0.71", true),
            ("127.0.0.71", "127.0.0.72", false),
            ("0.0.0.0", "127.0.0.71", true),
            ("::", "::1", true),
            ("::1", "::1", true),
        ];
        for (bound, asked, is_found) in cases {
            let (bound, asked): (IpAddr, IpAddr) = (bound.parse().unwrap(), asked.parse().unwrap());
            let listener = match TcpListener::bind((bound, 0)) {
                Err(_) if bound.is_ipv6() => continue, // this machine has no IPv6
                listener => listener.unwrap(),
            };
            let addr = SocketAddr::new(asked, listener.local_addr().unwrap().port());
            assert_eq!(listeners.exists(addr), is_found, "{bound} at {addr}");
            // An open connection on the same port is no listener.
            let _connection = TcpStream::connect(addr).map(|client| (client, listener.accept()));
            // A child process of another test may hold a copy of the descriptor.
            rustix::net::shutdown(&listener, rustix::net::Shutdown::Read).unwrap();
            assert!(!listeners.exists(addr), "{bound} at {addr}");
        }
    }

    #[test]
    fn lookups_are_off_if_the_known_listener_is_not_found() {
        assert!(Listeners::open("127.0.0.1:0".parse().unwrap()).is_none());
    }
}
