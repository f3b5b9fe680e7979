//! The one or two UDP sockets of the gossip port.
//!
//! A wildcard socket, such as `[::]:7946`, lets the kernel choose the source address. But the peers' firewalls expect the
//! address that this node advertises. So a second socket is bound to that address on the same port. It also receives the
//! packets that are sent to that address, so both sockets must be read.

use core::net::SocketAddr;
use std::io;

use mio::net::UdpSocket;
use mio::{Interest, Registry, Token};
use rustix::net::{SocketType, sockopt};

use super::syscalls::unbound_socket;

/// The UDP sockets of the gossip port.
pub struct Datagrams {
    /// The socket at the configured `bind` address, which is usually the wildcard.
    pub(super) main: UdpSocket,
    /// The socket at the advertised address, if `main` is a wildcard socket.
    pub(super) advertised: Option<UdpSocket>,
}

impl Datagrams {
    /// Registers both sockets with the same token.
    pub fn register(&mut self, registry: &Registry, token: Token) -> io::Result<()> {
        if let Some(socket) = &mut self.advertised {
            registry.register(socket, token, Interest::READABLE)?;
        }
        registry.register(&mut self.main, token, Interest::READABLE)
    }

    /// Receives from either socket.
    pub fn recv_from(&self, buf: &mut [u8]) -> io::Result<(usize, SocketAddr)> {
        if let Some(socket) = &self.advertised {
            match socket.recv_from(buf) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                result => return result,
            }
        }
        self.main.recv_from(buf)
    }

    /// Binds a second socket to `addr`, on the wildcard socket's port. `SO_REUSEADDR` is set only during the bind, so
    /// that no other program can share the port later.
    pub(super) fn bind_advertised(&self, addr: SocketAddr) -> io::Result<UdpSocket> {
        let own = unbound_socket(addr.ip(), SocketType::DGRAM)?;
        // `FREEBIND` allows binding an address that the machine does not have yet, such as a floating address.
        match addr {
            SocketAddr::V4(_) => sockopt::set_ip_freebind(&own, true)?,
            SocketAddr::V6(_) => sockopt::set_ipv6_freebind(&own, true)?,
        }
        sockopt::set_socket_reuseaddr(&own, true)?;
        sockopt::set_socket_reuseaddr(&self.main, true)?;
        let bound = rustix::net::bind(&own, &addr);
        sockopt::set_socket_reuseaddr(&self.main, false)?;
        bound?;
        sockopt::set_socket_reuseaddr(&own, false)?;
        Ok(UdpSocket::from_std(std::net::UdpSocket::from(own)))
    }
}
