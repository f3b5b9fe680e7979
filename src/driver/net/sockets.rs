//! The gossip port: binds its UDP and TCP sockets, sends packets and opens connections to other members.
//!
//! Peers expect this node's traffic to come from the address that it advertises, so that is the *preferred* source
//! address. The kernel chooses the source instead if sending from the preferred address fails, or if `source_address.rs`
//! says that the packet would not arrive.

use core::fmt;
use core::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::io;

use mio::net::{TcpListener, TcpStream, UdpSocket};
use rustix::net::SocketType;

use super::datagrams::Datagrams;
use super::source_address::{is_same_scope, looks_spoofed};
use super::syscalls::{bound_socket, connect_from};
use crate::membership::Target;

/// The gossip port's UDP sockets and TCP listener.
pub struct Sockets {
    pub udp: Datagrams,
    pub listener: TcpListener,
    /// The address that the sockets are bound to.
    pub local: SocketAddr,
    /// The peers that decide which address to advertise if none is configured.
    pub join: Vec<Target>,
    /// The preferred source address of packets and connections.
    preferred: IpAddr,
    /// Whether routers would drop packets from the preferred address. See [`Sockets::check_routes`].
    looks_spoofed: bool,
    /// Sending from the preferred address has failed, so the machine may have a new one.
    pub source_failed: bool,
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
                // An earlier address may still appear, so that error is the one to report.
                _ if matches!(failed, Some(BindError::NotYet(_))) => {}
                _ => failed = Some(BindError::Other(addr, error)),
            }
        }
        let nowhere = SocketAddr::new(IpAddr::V4(Ipv4Addr::UNSPECIFIED), 0);
        Err(failed.unwrap_or(BindError::Other(nowhere, io::ErrorKind::InvalidInput.into())))
    }

    fn bind_one(addr: SocketAddr) -> io::Result<Self> {
        let udp = std::net::UdpSocket::from(bound_socket(addr, SocketType::DGRAM)?);
        let local = udp.local_addr()?; // the kernel has replaced port 0
        let stream = bound_socket(local, SocketType::STREAM)?;
        rustix::net::listen(&stream, 128)?;
        Ok(Self {
            udp: Datagrams { main: UdpSocket::from_std(udp), advertised: None },
            listener: TcpListener::from_std(std::net::TcpListener::from(stream)),
            local,
            join: Vec::new(),
            preferred: local.ip(),
            looks_spoofed: false,
            source_failed: false,
        })
    }

    /// Makes `advertise` the preferred source address. If the machine does not have it, as behind NAT, the kernel still
    /// chooses. Call this before registering the sockets.
    pub fn send_from(&mut self, advertise: IpAddr) {
        if self.local.ip().is_unspecified() {
            self.preferred = advertise;
            self.udp.advertised =
                self.udp.bind_advertised(SocketAddr::new(advertise, self.local.port())).ok();
            self.check_routes();
        }
    }

    /// Checks whether routers would drop packets from the preferred address as spoofed. That happens if they leave
    /// through another interface, such as a tunnel, or if the machine lacks that IPv6 address. Call this periodically,
    /// because routes change.
    pub fn check_routes(&mut self) {
        self.looks_spoofed = self.udp.advertised.is_some() && looks_spoofed(self.preferred);
    }

    /// Whether [`Self::check_routes`] should run before its usual time. `source_failed` is the last value of that field.
    pub fn needs_route_check(&self, source_failed: bool) -> bool {
        // Datagrams from a lost IPv6 address are sent without an error, so only the check would stop them.
        let may_have_lost_ipv6 = source_failed && self.preferred.is_ipv6();
        // While the preferred address is not used, the check lets this node return to it soon.
        self.looks_spoofed || may_have_lost_ipv6
    }

    /// Returns whether traffic to `to` should use the preferred source address.
    fn uses_preferred(&self, to: IpAddr) -> bool {
        !self.looks_spoofed && is_same_scope(self.preferred, to)
    }

    /// Begins a connection.
    pub fn connect(&mut self, to: SocketAddr) -> io::Result<TcpStream> {
        if self.uses_preferred(to.ip()) {
            match connect_from(self.preferred, to) {
                Ok(stream) => return Ok(stream),
                Err(_) => self.source_failed = true,
            }
        }
        TcpStream::connect(to)
    }

    /// Sends one datagram. From a dual stack socket IPv4 addresses are written as mapped ones.
    pub fn send(&mut self, packet: &[u8], to: SocketAddr) -> io::Result<()> {
        if let Some(socket) = &self.udp.advertised
            && self.uses_preferred(to.ip())
        {
            match socket.send_to(packet, to) {
                Ok(_) => return Ok(()),
                Err(_) => self.source_failed = true,
            }
        }
        let to = match (self.local, to.ip()) {
            (SocketAddr::V6(_), IpAddr::V4(ip)) => SocketAddr::new(ip.to_ipv6_mapped().into(), to.port()),
            _ => to,
        };
        self.udp.main.send_to(packet, to).map(drop)
    }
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

/// Converts an IPv4-mapped address to IPv4.
pub fn normalise(addr: SocketAddr) -> SocketAddr {
    SocketAddr::new(addr.ip().to_canonical(), addr.port())
}
