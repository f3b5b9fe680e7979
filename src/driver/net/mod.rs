//! The gossip port: binding, the choice of source address, and the meaning of network errors.
//!
//! Peers expect this node's packets to come from the address that it advertises, which is the *preferred* source address.
//! The kernel chooses the source instead if the destination has another *scope* (loopback, private or public), if sending
//! fails, or if routers would drop the packet as spoofed.

pub mod advertise;
pub(super) mod listeners;
pub mod request;
mod routes;

use core::fmt;
use core::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::io;
use std::os::fd::{AsFd, OwnedFd};

use mio::net::{TcpListener, TcpStream, UdpSocket};
use mio::{Interest, Registry, Token};
use rustix::io::Errno;
use rustix::net::{AddressFamily, SocketFlags, SocketType, getpeername, getsockname, sockopt};

use crate::config::address::is_private;
use crate::membership::{SendError, Target};
use advertise::{internet_address, is_own};

/// The gossip port's UDP sockets and TCP listener.
pub struct Sockets {
    pub udp: Datagrams,
    pub listener: TcpListener,
    /// The address that the sockets are bound to.
    pub local: SocketAddr,
    /// The peers that decide which address to advertise if none is configured.
    pub join: Vec<Target>,
    /// The preferred source address of packets and connections.
    from: IpAddr,
    /// Whether routers would drop packets from the preferred address. See [`Sockets::check_routes`].
    pub looks_spoofed: bool,
    /// Sending from the preferred address has failed, so the machine may have a new one.
    pub source_failed: bool,
}

/// The UDP sockets. A wildcard socket lets the kernel choose the source address, but the peers' `allow` and firewalls
/// expect the advertised one. So `own` is bound to that address, and also receives the packets sent to it.
pub struct Datagrams {
    all: UdpSocket,
    own: Option<UdpSocket>,
}

/// Why nothing could be bound.
#[derive(Debug)]
pub enum BindError {
    /// The address (or the whole network) is not there yet; it is worth trying again.
    NotYet(SocketAddr),
    /// Somebody else has the port.
    InUse(SocketAddr),
    Other(SocketAddr, io::Error),
}

impl fmt::Display for BindError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotYet(addr) => write!(f, "cannot bind {addr}: address not available yet"),
            Self::InUse(addr) => write!(
                f,
                "cannot bind {addr}: another program (a second picored, a Serf agent?) uses this port; `ss \
                 -lnptu sport = :{}` shows which; stop it or set \"bind\" to another port",
                addr.port()
            ),
            Self::Other(addr, error) => write!(f, "cannot bind {addr}: {error}"),
        }
    }
}

impl Sockets {
    /// Tries `addrs` in turn. A port that is taken ends the search: the next address would only hide it.
    pub fn bind(addrs: &[SocketAddr]) -> Result<Self, BindError> {
        let mut failed = None;
        for &addr in addrs {
            let error = match Self::bind_one(addr) {
                Ok(sockets) => return Ok(sockets),
                Err(error) => error,
            };
            match error.kind() {
                io::ErrorKind::AddrInUse => return Err(BindError::InUse(addr)),
                io::ErrorKind::AddrNotAvailable | io::ErrorKind::NetworkDown => {
                    failed = Some(BindError::NotYet(addr));
                }
                _ if matches!(failed, Some(BindError::NotYet(_))) => {}
                _ => failed = Some(BindError::Other(addr, error)),
            }
        }
        let nowhere = SocketAddr::new(IpAddr::V4(Ipv4Addr::UNSPECIFIED), 0);
        Err(failed.unwrap_or(BindError::Other(nowhere, io::ErrorKind::InvalidInput.into())))
    }

    fn bind_one(addr: SocketAddr) -> io::Result<Self> {
        let udp = std::net::UdpSocket::from(socket(addr, SocketType::DGRAM)?);
        let local = udp.local_addr()?; // the kernel has replaced port 0
        let stream = socket(local, SocketType::STREAM)?;
        rustix::net::listen(&stream, 128)?;
        Ok(Self {
            udp: Datagrams { all: UdpSocket::from_std(udp), own: None },
            listener: TcpListener::from_std(std::net::TcpListener::from(stream)),
            local,
            join: Vec::new(),
            from: local.ip(),
            looks_spoofed: false,
            source_failed: false,
        })
    }

    /// Makes `advertise` the preferred source address. If the machine does not have it, as behind NAT, the kernel still
    /// chooses. Call this before registering the sockets.
    pub fn send_from(&mut self, advertise: IpAddr) {
        if self.local.ip().is_unspecified() {
            self.from = advertise;
            self.udp.own = self.udp.bind_own(SocketAddr::new(advertise, self.local.port())).ok();
            self.check_routes();
        }
    }

    /// Checks whether routers would drop packets from the preferred address as spoofed. That happens if they leave
    /// through another interface, such as a tunnel, or if the machine lacks that IPv6 address. Call this periodically,
    /// because routes change.
    pub fn check_routes(&mut self) {
        self.looks_spoofed = self.udp.own.is_some() && looks_spoofed(self.from);
    }

    /// Whether the preferred source address is IPv6. Sending datagrams from such an address does not fail when the
    /// machine has lost it.
    pub fn prefers_ipv6(&self) -> bool {
        self.from.is_ipv6()
    }

    /// Returns whether traffic to `to` should use the preferred source address.
    fn is_from_own(&self, to: IpAddr) -> bool {
        !self.looks_spoofed && is_same_scope(self.from, to)
    }

    /// Begins a connection.
    pub fn connect(&mut self, to: SocketAddr) -> io::Result<TcpStream> {
        if self.is_from_own(to.ip()) {
            match connect_from(self.from, to) {
                Ok(stream) => return Ok(stream),
                Err(_) => self.source_failed = true,
            }
        }
        TcpStream::connect(to)
    }

    /// Sends one datagram. From a dual stack socket IPv4 addresses are written as mapped ones.
    pub fn send(&mut self, packet: &[u8], to: SocketAddr) -> io::Result<()> {
        if let Some(own) = &self.udp.own
            && self.is_from_own(to.ip())
        {
            match own.send_to(packet, to) {
                Ok(_) => return Ok(()),
                Err(_) => self.source_failed = true,
            }
        }
        let to = match (self.local, to.ip()) {
            (SocketAddr::V6(_), IpAddr::V4(ip)) => SocketAddr::new(ip.to_ipv6_mapped().into(), to.port()),
            _ => to,
        };
        self.udp.all.send_to(packet, to).map(drop)
    }
}

impl Datagrams {
    /// Registers both sockets with the same token.
    pub fn register(&mut self, registry: &Registry, token: Token) -> io::Result<()> {
        let mut both = self.own.iter_mut().chain([&mut self.all]);
        both.try_for_each(|socket| registry.register(socket, token, Interest::READABLE))
    }

    /// Receives from either socket.
    pub fn recv_from(&self, buf: &mut [u8]) -> io::Result<(usize, SocketAddr)> {
        match self.own.as_ref().map(|own| own.recv_from(buf)) {
            Some(Err(error)) if error.kind() != io::ErrorKind::WouldBlock => Err(error),
            Some(Ok(received)) => Ok(received),
            _ => self.all.recv_from(buf),
        }
    }

    /// Binds a second socket to `addr`, on the wildcard socket's port. `SO_REUSEADDR` is set only during the bind, so
    /// that no other program can share the port later.
    fn bind_own(&self, addr: SocketAddr) -> io::Result<UdpSocket> {
        let own = unbound(addr.ip(), SocketType::DGRAM)?;
        // The address may appear later, as a floating address does.
        match addr {
            SocketAddr::V4(_) => sockopt::set_ip_freebind(&own, true)?,
            SocketAddr::V6(_) => sockopt::set_ipv6_freebind(&own, true)?,
        }
        sockopt::set_socket_reuseaddr(&own, true)?;
        sockopt::set_socket_reuseaddr(&self.all, true)?;
        let bound = rustix::net::bind(&own, &addr);
        sockopt::set_socket_reuseaddr(&self.all, false)?;
        bound?;
        sockopt::set_socket_reuseaddr(&own, false)?;
        Ok(UdpSocket::from_std(std::net::UdpSocket::from(own)))
    }
}

/// Returns whether both addresses have the same family and scope (loopback, private or public). Across scopes, the
/// receiver might be unable to answer, or a router might drop the packet.
fn is_same_scope(from: IpAddr, to: IpAddr) -> bool {
    let reach = |ip: IpAddr| (ip.is_ipv4(), ip.is_loopback(), is_private(ip));
    reach(from.to_canonical()) == reach(to.to_canonical())
}

/// Returns whether routers would drop packets from this source address. See [`Sockets::check_routes`].
fn looks_spoofed(from: IpAddr) -> bool {
    if from.is_ipv6() && !is_own(from) {
        return true;
    }
    !is_private(from) && leaves_elsewhere(from)
}

/// Returns whether packets from this address leave through an interface that does not have it. Addresses on loopback
/// and dummy interfaces are meant for that, and do not count.
fn leaves_elsewhere(from: IpAddr) -> bool {
    let own = routes::addresses().into_iter().find(|own| own.ip == from).map(|own| own.interface);
    // For IPv6, the kernel reports a missing route as a route through `lo`.
    own.zip(routes::interface_to(internet_address(from.is_ipv6()), from))
        .is_some_and(|(own, way)| own != way && !routes::is_local_only(own) && !routes::is_local_only(way))
}

fn connect_from(from: IpAddr, to: SocketAddr) -> io::Result<TcpStream> {
    let fd = unbound(from, SocketType::STREAM)?;
    rustix::net::bind(&fd, &SocketAddr::new(from, 0))?;
    match rustix::net::connect(&fd, &to) {
        Ok(()) | Err(Errno::INPROGRESS) => Ok(TcpStream::from_std(std::net::TcpStream::from(fd))),
        Err(error) => Err(error.into()),
    }
}

fn unbound(ip: IpAddr, kind: SocketType) -> rustix::io::Result<OwnedFd> {
    let family = if ip.is_ipv6() { AddressFamily::INET6 } else { AddressFamily::INET };
    rustix::net::socket_with(family, kind, SocketFlags::CLOEXEC | SocketFlags::NONBLOCK, None)
}

/// A bound socket that does not block; dual stack where the address is `[::]`.
fn socket(addr: SocketAddr, kind: SocketType) -> io::Result<OwnedFd> {
    let fd = unbound(addr.ip(), kind)?;
    if addr.is_ipv6() {
        // Always set this, because the system's default varies.
        sockopt::set_ipv6_v6only(&fd, !addr.ip().is_unspecified())?;
    }
    if kind == SocketType::STREAM {
        // The previous process may have left connections in TIME_WAIT.
        sockopt::set_socket_reuseaddr(&fd, true)?;
    }
    rustix::net::bind(&fd, &addr)?;
    Ok(fd)
}

/// Converts an IPv4-mapped address to IPv4.
pub fn normalise(addr: SocketAddr) -> SocketAddr {
    SocketAddr::new(addr.ip().to_canonical(), addr.port())
}

/// Classifies an error of `send_to` for the agent. `None` means ordinary packet loss.
pub fn send_error(error: &io::Error) -> Option<SendError> {
    match Errno::from_io_error(error) {
        Some(Errno::NETUNREACH | Errno::HOSTUNREACH | Errno::NETDOWN) => Some(SendError::Unreachable),
        Some(Errno::PERM | Errno::ACCESS) => Some(SendError::NotPermitted),
        Some(Errno::NOBUFS | Errno::NOMEM) => Some(SendError::NoBuffers),
        Some(Errno::AGAIN | Errno::INTR) => None,
        // This is the ICMP answer to an earlier datagram to a closed port.
        Some(Errno::CONNREFUSED) => None,
        _ => Some(SendError::Other),
    }
}

/// Returns whether a non-blocking connect has succeeded, or its error.
pub fn finish_connect(socket: impl AsFd) -> io::Result<bool> {
    sockopt::socket_error(&socket)??;
    match getpeername(&socket) {
        // A socket that connects to a closed local port may be assigned that same port. It then connects to itself (TCP
        // simultaneous open).
        Ok(Some(peer)) if peer == getsockname(&socket)? => Err(io::ErrorKind::ConnectionRefused.into()),
        Ok(_) => Ok(true),
        Err(Errno::NOTCONN) => Ok(false),
        Err(error) => Err(error.into()),
    }
}

/// Returns a short, lower-case description of a connection error.
pub fn error_text(error: &io::Error) -> String {
    use io::ErrorKind as Kind;
    let lacks_descriptors = matches!(Errno::from_io_error(error), Some(Errno::MFILE | Errno::NFILE));
    let text = match error.kind() {
        Kind::ConnectionRefused => "connection refused",
        Kind::ConnectionReset => "connection reset",
        Kind::ConnectionAborted => "connection aborted",
        Kind::HostUnreachable => "no route to host",
        Kind::NetworkUnreachable => "network unreachable",
        Kind::NetworkDown => "network down",
        Kind::TimedOut => "timed out",
        Kind::NotFound => "no such file",
        Kind::PermissionDenied => "permission denied",
        Kind::AddrNotAvailable => "no local address or port free",
        Kind::BrokenPipe => "broken pipe",
        Kind::WouldBlock => "busy: backlog full",
        _ if lacks_descriptors => "too many open files",
        other => return other.to_string(),
    };
    text.to_owned()
}

/// Whether this machine's own firewall or addresses prevent the connection.
pub fn is_local_error(error: &io::Error) -> bool {
    matches!(Errno::from_io_error(error), Some(Errno::PERM | Errno::ACCESS | Errno::ADDRNOTAVAIL))
}

/// Whether this machine is out of processes, memory or descriptors.
pub fn lacks_resources(error: &io::Error) -> bool {
    let lacks = [Errno::AGAIN, Errno::MFILE, Errno::NFILE, Errno::NOMEM, Errno::NOBUFS];
    Errno::from_io_error(error).is_some_and(|errno| lacks.contains(&errno))
}

/// Returns whether an immediate error of `connect` means that this machine has no route. The same errors come from a
/// router if they arrive later.
pub fn is_without_route(error: &io::Error) -> bool {
    let without = [Errno::NETUNREACH, Errno::HOSTUNREACH, Errno::AFNOSUPPORT];
    Errno::from_io_error(error).is_some_and(|errno| without.contains(&errno))
}

#[cfg(test)]
pub mod tests {
    use super::*;

    pub fn connected_to_itself() -> std::net::TcpStream {
        let fd = socket(addr("127.0.0.1:0"), SocketType::STREAM).unwrap();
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
        let idle = socket(addr("127.0.0.1:0"), SocketType::STREAM).unwrap();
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
        assert_eq!(first.udp.all.local_addr().unwrap(), first.listener.local_addr().unwrap());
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
}
