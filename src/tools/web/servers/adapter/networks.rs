//! Compares our servers' addresses with a web server's list of trusted proxies, such as `10.0.0.0/8` and `::1`.

use core::net::IpAddr;
use std::collections::BTreeSet;

/// The addresses that are in none of the networks, sorted. A network is an address, with or without a prefix length.
pub fn outside_of(networks: &[String], addrs: &[IpAddr]) -> Vec<String> {
    let outside = addrs.iter().filter(|addr| !networks.iter().any(|network| contains(network, **addr)));
    BTreeSet::from_iter(outside).iter().map(ToString::to_string).collect()
}

fn contains(network: &str, addr: IpAddr) -> bool {
    // A single address is a network with the longest possible prefix. That fits IPv4 too, whose unused bits are all
    // zero.
    let (start, length) = network.trim().split_once('/').unwrap_or((network.trim(), "128"));
    let (Ok(start), Ok(length)) = (start.parse::<IpAddr>(), length.parse::<u32>()) else { return false };
    // The leading zeros of the XOR are the bits that the two addresses share.
    start.is_ipv4() == addr.is_ipv4() && (bits(start) ^ bits(addr)).leading_zeros() >= length
}

/// An address as a number. An IPv4 address goes into the top 32 bits, so that a prefix length counts from the same end in both
/// families.
fn bits(addr: IpAddr) -> u128 {
    match addr {
        IpAddr::V4(addr) => u128::from(addr.to_bits()) << 96,
        IpAddr::V6(addr) => addr.to_bits(),
    }
}
