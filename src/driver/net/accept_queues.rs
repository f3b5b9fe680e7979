//! Counts the connections that wait to be accepted at all listening TCP and Unix sockets of this network namespace, through
//! sock_diag(7). `ss -ltx` shows the same numbers as `Recv-Q`.

use std::os::fd::OwnedFd;

use rustix::net::{AddressFamily, RecvFlags, SendFlags, recv, send};

use super::listeners::{REQUEST_SIZE, SOCK_DIAG_BY_FAMILY, empty_request, open_socket};

/// linux/netlink.h: asks for all matching sockets.
const NLM_F_DUMP: u16 = 0x300;
/// The bit of `TCP_LISTEN` in a request's mask of states. Unix sockets use the same one.
const LISTENING: u32 = 1 << 10;
/// linux/unix_diag.h: asks for the attribute `UNIX_DIAG_RQLEN`.
const UDIAG_SHOW_RQLEN: u32 = 0x10;
/// Where a reply has `idiag_rqueue`: after the `nlmsghdr`, and 56 bytes of the `inet_diag_msg`.
const TCP_QUEUE_AT: usize = 16 + 56;
/// Where a reply has `udiag_rqueue`: after the `nlmsghdr`, the `unix_diag_msg`, and the header of the first attribute. That
/// is `UNIX_DIAG_RQLEN`, because no other is asked for and the kernel appends its own.
const UNIX_QUEUE_AT: usize = 16 + 16 + 4;
/// The kernel fills no more than this for one read, unless it is offered more (netlink(7)).
const READ_SIZE: usize = 8_192;
/// The most reads for one family, which is enough for about a thousand sockets. Any further ones are not counted.
const READS_MAX: usize = 32;

/// Returns the number of waiting connections. A family that the kernel does not report counts as none.
pub fn waiting_connections(buffer: &mut [u8]) -> u32 {
    // A socket of its own, so that a list which is not read to its end cannot be taken for a later answer.
    let (Some(socket), Some(buffer)) = (open_socket(), buffer.get_mut(..READ_SIZE)) else { return 0 };
    let mut waiting = 0;
    for family in [AddressFamily::UNIX, AddressFamily::INET, AddressFamily::INET6] {
        waiting = count_family(&socket, family, buffer).saturating_add(waiting);
    }
    waiting
}

/// Lists the listening sockets of one family, and adds up their queues.
fn count_family(socket: &OwnedFd, family: AddressFamily, buffer: &mut [u8]) -> u32 {
    let queue_at = if family == AddressFamily::UNIX { UNIX_QUEUE_AT } else { TCP_QUEUE_AT };
    let mut waiting = 0;
    if send(socket, &request(family), SendFlags::empty()).is_err() {
        return waiting;
    }
    for _ in 0..READS_MAX {
        let Ok((size, _)) = recv(socket, &mut *buffer, RecvFlags::empty()) else { break };
        let mut messages = buffer.get(..size).unwrap_or_default();
        while !messages.is_empty() {
            // Any other message is the end of the list, or an error.
            let Some((reply, rest)) = split_reply(messages) else { return waiting };
            waiting = number_at(reply, queue_at).unwrap_or(0).saturating_add(waiting);
            messages = rest;
        }
    }
    waiting
}

/// Builds the request for all listening sockets of `family`.
fn request(family: AddressFamily) -> [u8; REQUEST_SIZE] {
    let mut bytes = empty_request(family, NLM_F_DUMP);
    bytes[20..24].copy_from_slice(&LISTENING.to_ne_bytes()); // idiag_states, udiag_states
    // A `unix_diag_req` is shorter than the request for TCP. The kernel ignores the rest.
    if family == AddressFamily::UNIX {
        bytes[17] = 0; // sdiag_protocol
        bytes[28..32].copy_from_slice(&UDIAG_SHOW_RQLEN.to_ne_bytes()); // udiag_show
    }
    bytes
}

/// Splits the first message off, if it describes a socket. The length of such a message needs no padding.
fn split_reply(messages: &[u8]) -> Option<(&[u8], &[u8])> {
    let (reply, rest) = messages.split_at_checked(number_at(messages, 0)? as usize)?;
    (reply.get(4..6)? == SOCK_DIAG_BY_FAMILY.to_ne_bytes()).then_some((reply, rest))
}

fn number_at(bytes: &[u8], offset: usize) -> Option<u32> {
    bytes.get(offset..)?.first_chunk().copied().map(u32::from_ne_bytes)
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};
    use std::os::linux::net::SocketAddrExt;
    use std::os::unix::net::{SocketAddr, UnixListener, UnixStream};

    use super::*;

    /// Other programs have queues too, so the tests can only ask for a lower limit.
    const CLIENTS: u32 = 40;

    fn count(family: AddressFamily) -> u32 {
        count_family(&open_socket().unwrap(), family, &mut [0; READ_SIZE])
    }

    #[test]
    fn connections_that_nobody_accepts_are_counted_even_after_their_clients_have_left() {
        let tcp = TcpListener::bind("127.0.0.1:0").unwrap();
        let name = SocketAddr::from_abstract_name(format!("picored-queue-{}", std::process::id())).unwrap();
        let _unix = UnixListener::bind_addr(&name).unwrap();
        // The last handshake may not have reached the queue when `connect` returns, so there is one more.
        for _ in 0..=CLIENTS {
            TcpStream::connect(tcp.local_addr().unwrap()).unwrap();
            UnixStream::connect_addr(&name).unwrap();
        }
        assert!(count(AddressFamily::INET) >= CLIENTS && count(AddressFamily::UNIX) >= CLIENTS);
        assert!(waiting_connections(&mut [0; READ_SIZE]) >= 2 * CLIENTS);
    }

    #[test]
    fn a_message_that_is_cut_off_or_has_no_length_ends_the_list() {
        let mut message = request(AddressFamily::INET);
        assert!(split_reply(&message).is_some());
        assert!(split_reply(&message[..REQUEST_SIZE - 1]).is_none());
        message[..4].fill(0);
        assert!(split_reply(&message).is_none());
    }
}
