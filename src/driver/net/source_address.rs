//! Whether a packet with a given source address would arrive and could be answered.
//!
//! For example, a packet from the private address 10.0.0.1 to a public one would get no answer. A packet from a public
//! address that leaves through a tunnel is dropped as spoofed. In such cases `sockets.rs` lets the kernel choose the source.

use core::net::IpAddr;

use super::advertise::{internet_address, is_own};
use super::routes;
use crate::config::address::is_private;

/// Returns whether both addresses have the same family and scope (loopback, private or public). Across scopes, the
/// receiver might be unable to answer, or a router might drop the packet.
pub(super) fn is_same_scope(from: IpAddr, to: IpAddr) -> bool {
    let (from, to) = (from.to_canonical(), to.to_canonical());
    from.is_ipv4() == to.is_ipv4()
        && from.is_loopback() == to.is_loopback()
        && is_private(from) == is_private(to)
}

/// Whether routers would drop packets from this source address: it is an IPv6 address that the machine does not have,
/// or a public address whose packets leave through another interface.
pub(super) fn looks_spoofed(from: IpAddr) -> bool {
    if from.is_ipv6() && !is_own(from) {
        return true;
    }
    !is_private(from) && leaves_elsewhere(from)
}

/// Whether packets from this address to the internet leave through another interface than the one that has the address.
/// This is false for an address on a loopback or dummy interface, whose packets always have to leave through another
/// one.
fn leaves_elsewhere(from: IpAddr) -> bool {
    let owner = routes::addresses().into_iter().find(|own| own.ip == from).map(|own| own.interface);
    let outgoing = routes::interface_to(internet_address(from.is_ipv6()), from);
    let (Some(owner), Some(outgoing)) = (owner, outgoing) else { return false };
    // `outgoing` is tested too, because for IPv6 the kernel reports a missing route as a route through `lo`.
    owner != outgoing && !routes::is_local_only(owner) && !routes::is_local_only(outgoing)
}
