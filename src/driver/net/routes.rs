//! Reads this machine's addresses and routes through rtnetlink(7). Errors lead to empty results.

use core::net::IpAddr;

use rustix::net::{AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType, recv, send, socket_with};

// linux/netlink.h: the size of nlmsghdr, the flags NLM_F_REQUEST and NLM_F_DUMP, and the types NLMSG_ERROR and
// NLMSG_DONE.
const HEADER: usize = 16;
const REQUEST: u16 = 1;
const DUMP: u16 = 0x300;
const FAILED: u16 = 2;
const DONE: u16 = 3;
// linux/rtnetlink.h
const RTM_GETLINK: u16 = 18;
const RTM_GETADDR: u16 = 22;
const RTM_GETROUTE: u16 = 26;
const RTA_DST: u16 = 1;
const RTA_SRC: u16 = 2;
const RTA_OIF: u16 = 4;
// linux/if_addr.h. IFA_LOCAL is preferred, because on a tunnel IFA_ADDRESS is the address of the other end.
const IFA_ADDRESS: u16 = 1;
const IFA_LOCAL: u16 = 2;
// linux/if.h
const IFF_LOOPBACK: u32 = 0x08;
const IFF_POINTOPOINT: u32 = 0x10;
const IFF_NOARP: u32 = 0x80;
/// The size of the largest datagram in the kernel's reply.
const PART_MAX: usize = 8 * 1024;

/// An address of this machine.
pub struct OwnAddress {
    pub ip: IpAddr,
    /// The index of its interface.
    pub interface: u32,
    /// The address is temporary, deprecated or not usable yet.
    pub is_transient: bool,
}

/// Returns all addresses, in the kernel's order.
pub fn addresses() -> Vec<OwnAddress> {
    // IFA_F_TEMPORARY (for IPv4, that bit marks a secondary address), IFA_F_DADFAILED, IFA_F_DEPRECATED, IFA_F_TENTATIVE
    const TRANSIENT: u8 = 0x01 | 0x08 | 0x20 | 0x40;
    let mut found = Vec::new();
    // The request is an empty ifaddrmsg. The closure always returns `None`, so that it is called for every address.
    ask::<()>(RTM_GETADDR, DUMP, &[0; 8], &mut |body| {
        // An ifaddrmsg has the family, prefix length, flags, scope and interface index. Attributes follow it.
        let (&[_, _, flags, _, interface @ ..], attributes) = body.split_first_chunk::<8>()?;
        let ip = ip(attribute(attributes, IFA_LOCAL).or_else(|| attribute(attributes, IFA_ADDRESS))?)?;
        let is_transient = ip.is_ipv6() && flags & TRANSIENT != 0;
        found.push(OwnAddress { ip, interface: u32::from_ne_bytes(interface), is_transient });
        None
    });
    found
}

/// Returns the index of the interface by which a packet from `from` to `to` leaves. Both must be of the same family.
pub fn interface_to(to: IpAddr, from: IpAddr) -> Option<u32> {
    let (family, bytes) = if to.is_ipv6() { (AddressFamily::INET6, 16) } else { (AddressFamily::INET, 4) };
    // An rtmsg of 12 bytes begins with the family and the prefix lengths of the destination and the source.
    let mut body = vec![u8::try_from(family.as_raw()).ok()?, 8 * bytes, 8 * bytes, 0, 0, 0, 0, 0, 0, 0, 0, 0];
    for (kind, ip) in [(RTA_DST, to), (RTA_SRC, from)] {
        // An attribute has its length, including these 4 bytes, then its type, and then the value.
        body.extend([u16::from(4 + bytes), kind].map(u16::to_ne_bytes).as_flattened());
        match ip {
            IpAddr::V4(ip) => body.extend(ip.octets()),
            IpAddr::V6(ip) => body.extend(ip.octets()),
        }
    }
    // In the reply, the attributes follow the rtmsg. RTA_OIF is the outgoing interface.
    ask(RTM_GETROUTE, 0, &body, &mut |body| number(attribute(body.get(12..)?, RTA_OIF)?))
}

/// Returns whether the interface leads to no other machine, like `lo` and dummy interfaces.
pub fn is_local_only(interface: u32) -> bool {
    // An ifinfomsg is four words: the family and type, the interface index, the flags, and a mask of changes.
    let body = [0, interface, 0, 0].map(u32::to_ne_bytes);
    let flags = ask(RTM_GETLINK, 0, body.as_flattened(), &mut |body| number(body.get(8..)?)).unwrap_or(0);
    // A dummy interface has no ARP. Neither has a tunnel, but that is point-to-point.
    let is_dummy = flags & (IFF_POINTOPOINT | IFF_NOARP) == IFF_NOARP;
    flags & IFF_LOOPBACK != 0 || is_dummy
}

/// Sends a request and calls `read` on each message of the reply, until it returns `Some`.
fn ask<T>(kind: u16, flags: u16, body: &[u8], read: &mut dyn FnMut(&[u8]) -> Option<T>) -> Option<T> {
    let socket_flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK; // the kernel answers synchronously
    let socket = socket_with(AddressFamily::NETLINK, SocketType::RAW, socket_flags, None).ok()?;
    // An nlmsghdr has the length, type, flags, sequence number and port id. The last two may be zero.
    let mut message = u32::try_from(HEADER + body.len()).ok()?.to_ne_bytes().to_vec();
    message.extend([kind, REQUEST | flags, 0, 0, 0, 0].map(u16::to_ne_bytes).as_flattened());
    message.extend(body);
    send(&socket, &message, SendFlags::empty()).ok()?;
    // The reply comes in one or more datagrams. Each has several messages, padded to a multiple of four bytes.
    let mut buffer = vec![0; PART_MAX];
    loop {
        let (n, _) = recv(&socket, &mut *buffer, RecvFlags::empty()).ok()?;
        let mut rest = buffer.get(..n).filter(|part| !part.is_empty())?;
        while !rest.is_empty() {
            let kind = rest.get(4..6)?;
            if [FAILED, DONE].map(u16::to_ne_bytes).iter().any(|end| end == kind) {
                return None;
            }
            let length = usize::try_from(number(rest)?).ok()?;
            if let Some(found) = read(rest.get(HEADER..length)?) {
                return Some(found);
            }
            rest = rest.get(length.next_multiple_of(4)..).unwrap_or_default();
        }
    }
}

/// Returns the value of the first netlink attribute of the type `wanted`.
fn attribute(mut rest: &[u8], wanted: u16) -> Option<&[u8]> {
    loop {
        // Each attribute begins with its length and its type, and is padded to a multiple of four bytes.
        let (&[a, b, c, d], _) = rest.split_first_chunk::<4>()?;
        let length = usize::from(u16::from_ne_bytes([a, b]));
        if u16::from_ne_bytes([c, d]) == wanted {
            return rest.get(4..length);
        }
        rest = rest.get(length.max(4).next_multiple_of(4)..)?;
    }
}

/// Reads the first four bytes as a number.
fn number(bytes: &[u8]) -> Option<u32> {
    bytes.first_chunk().map(|bytes| u32::from_ne_bytes(*bytes))
}

fn ip(bytes: &[u8]) -> Option<IpAddr> {
    let v4 = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
    v4.or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from)).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_loopback_address_is_routed_through_lo() {
        let home: IpAddr = "127.0.0.1".parse().unwrap();
        let known = addresses();
        let lo = known.iter().find(|address| address.ip == home).expect("lo is up").interface;
        assert_eq!(interface_to(home, home), Some(lo));
        assert!(is_local_only(lo) && !is_local_only(lo + 1000));
        assert!(known.iter().all(|address| !address.ip.is_ipv4() || !address.is_transient));
    }
}
