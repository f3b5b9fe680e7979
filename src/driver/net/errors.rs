//! Classifies and describes network errors.
//!
//! The main question is whose fault an error is. A check must not blame an app if this machine has run out of descriptors.

use std::io;

use rustix::io::Errno;

use crate::membership::SendError;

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

/// Whether an error means that this machine has no route to the target. Use it only for an error that `connect` returns
/// at once. If the same error arrives later, it comes from a router on the way.
pub fn is_without_route(error: &io::Error) -> bool {
    let without = [Errno::NETUNREACH, Errno::HOSTUNREACH, Errno::AFNOSUPPORT];
    Errno::from_io_error(error).is_some_and(|errno| without.contains(&errno))
}
