//! Creates and connects non-blocking sockets, with the options that `std` and mio do not offer.

use core::net::{IpAddr, SocketAddr};
use std::io;
use std::os::fd::{AsFd, OwnedFd};

use mio::net::TcpStream;
use rustix::io::Errno;
use rustix::net::{AddressFamily, SocketFlags, SocketType, getpeername, getsockname, sockopt};

pub(super) fn unbound_socket(ip: IpAddr, kind: SocketType) -> rustix::io::Result<OwnedFd> {
    let family = if ip.is_ipv6() { AddressFamily::INET6 } else { AddressFamily::INET };
    rustix::net::socket_with(family, kind, SocketFlags::CLOEXEC | SocketFlags::NONBLOCK, None)
}

/// A bound socket that does not block; dual stack where the address is `[::]`.
pub(super) fn bound_socket(addr: SocketAddr, kind: SocketType) -> io::Result<OwnedFd> {
    let fd = unbound_socket(addr.ip(), kind)?;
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

/// Begins a TCP connection with the source address `from`.
pub(super) fn connect_from(from: IpAddr, to: SocketAddr) -> io::Result<TcpStream> {
    let fd = unbound_socket(from, SocketType::STREAM)?;
    rustix::net::bind(&fd, &SocketAddr::new(from, 0))?;
    match rustix::net::connect(&fd, &to) {
        Ok(()) | Err(Errno::INPROGRESS) => Ok(TcpStream::from_std(std::net::TcpStream::from(fd))),
        Err(error) => Err(error.into()),
    }
}

/// Checks on a non-blocking connect. Returns true once it has succeeded, false while it is under way, or its error.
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
