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
    /// The targets of the setting `join`. They are kept for choosing the address to advertise, if none is configured.
    pub join: Vec<Target>,
    /// The preferred source address of packets and connections.
    preferred: IpAddr,
    /// Whether routers would drop packets from the preferred address. See [`Sockets::check_routes`].
    looks_spoofed: bool,
    /// Sending from the preferred address has failed, so the machine may have a new one.
    pub source_failed: bool,
}

impl Sockets {
    /// Binds the first of `addrs` that works. If the port is in use, it fails without trying further addresses, because
    /// binding one of those would hide that another program has the port.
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
                // An earlier address was not available yet. Keep that error, because it makes the caller try again.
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
        rustix::net::listen(&stream, 128)?; // the backlog of connections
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

    /// Whether [`Self::check_routes`] should run before its usual time. `source_failed` is the value that the caller
    /// has just taken out of the field of that name.
    pub fn needs_route_check(&self, source_failed: bool) -> bool {
        // If the machine has lost an IPv6 address, connecting from it fails, but datagrams still leave from it without
        // an error. Only `check_routes` stops those.
        let may_have_lost_ipv6 = source_failed && self.preferred.is_ipv6();
        // While the preferred address looks spoofed, frequent checks let this node use it again soon after the routes
        // are repaired.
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

    /// Sends one datagram, from the preferred address if possible.
    pub fn send(&mut self, packet: &[u8], to: SocketAddr) -> io::Result<()> {
        if let Some(socket) = &self.udp.advertised
            && self.uses_preferred(to.ip())
        {
            match socket.send_to(packet, to) {
                Ok(_) => return Ok(()),
                Err(_) => self.source_failed = true,
            }
        }
        // An IPv6 socket reaches an IPv4 address through its mapped form, such as `::ffff:192.0.2.1`.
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
