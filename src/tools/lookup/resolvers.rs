//! The resolvers of this machine.

use core::net::{IpAddr, SocketAddr, SocketAddrV6};
use std::os::unix::net::UnixDatagram;
use std::path::Path;

use super::PORT;
use crate::driver::disk::files;

/// The files that list resolvers. The first often names only a *stub*, a forwarder on this machine such as
/// systemd-resolved. A stub may hide the NS records of a domain that is in /etc/hosts, so the other files are read too:
/// they name the real resolvers behind it.
const FILES: [&str; 4] = [
    "/etc/resolv.conf",
    "/run/systemd/resolve/resolv.conf",
    "/run/NetworkManager/no-stub-resolv.conf",
    "/run/dnsmasq/resolv.conf",
];
/// The addresses that are tried last: the C library's default, and the two stubs of systemd-resolved, which may run
/// without being listed in any file.
const LOCAL: [[u8; 4]; 3] = [[127, 0, 0, 1], [127, 0, 0, 54], [127, 0, 0, 53]];
/// The most bytes that are read of each file.
const FILE_MAX: usize = 1 << 16;
/// How many resolvers are taken from the files. The C library uses three.
const LISTED_MAX: usize = 8;

/// All resolvers, in the order in which to ask them.
pub fn all() -> Vec<SocketAddr> {
    let texts = FILES.iter().filter_map(|path| files::head_of(Path::new(path), FILE_MAX).ok());
    let listed = texts.flat_map(|text| parse(&String::from_utf8_lossy(&text))).take(LISTED_MAX);

    let mut resolvers = Vec::new();
    for resolver in listed.chain(LOCAL.map(|addr| SocketAddr::from((addr, PORT)))) {
        if !resolvers.contains(&resolver) {
            resolvers.push(resolver);
        }
    }
    resolvers
}

/// The addresses in the `nameserver` lines of a resolv.conf.
fn parse(text: &str) -> Vec<SocketAddr> {
    let values = text.lines().filter_map(|line| line.trim_start().strip_prefix("nameserver"));
    values.filter_map(|value| address(value.trim().split([' ', '\t', '#', ';']).next()?)).collect()
}

/// Parses a resolver's address. A link-local one has its interface's name or number after a `%`.
fn address(text: &str) -> Option<SocketAddr> {
    let Some((addr, interface)) = text.split_once('%') else {
        return Some((text.parse::<IpAddr>().ok()?, PORT).into());
    };
    let scope = interface.parse().ok().or_else(|| interface_index(interface))?;
    Some(SocketAddrV6::new(addr.parse().ok()?, PORT, 0, scope).into())
}

fn interface_index(name: &str) -> Option<u32> {
    rustix::net::netdevice::name_to_index(UnixDatagram::unbound().ok()?, name).ok()
}
