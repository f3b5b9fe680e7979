//! Asks the kernel which addresses this machine has, and which one it uses to reach the internet.
//!
//! Most questions are answered by connecting a UDP socket and reading its local address, which sends no packet.

use core::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use crate::check::attempt;
use crate::config::address::is_private;
use crate::driver::net::routes::{self, OwnAddress};

/// Returns the source address that the kernel chooses for packets to `to`. Connecting a datagram socket sends nothing.
pub(super) fn source_address(to: IpAddr) -> Option<IpAddr> {
    let any: IpAddr = if to.is_ipv6() { Ipv6Addr::UNSPECIFIED.into() } else { Ipv4Addr::UNSPECIFIED.into() };
    let socket = std::net::UdpSocket::bind((any, 0)).ok()?;
    socket.connect((to, 9)).ok()?; // any port will do; 9 is "discard"
    let ip = socket.local_addr().ok()?.ip();
    (!ip.is_loopback() && !ip.is_unspecified()).then_some(ip)
}

/// Returns an address that stands for the internet in questions about routes. It is from a range reserved for
/// documentation, so no route but the default route leads to it.
pub fn internet_address(is_ipv6: bool) -> IpAddr {
    match is_ipv6 {
        true => Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1).into(),
        false => Ipv4Addr::new(198, 51, 100, 1).into(),
    }
}

/// Returns whether this machine has the address. Binding it would prove nothing, because keepalived setups often allow
/// binding any address.
pub fn is_own(ip: IpAddr) -> bool {
    source_address(ip) == Some(ip)
}

/// The addresses of all interfaces. It is empty if the kernel does not tell.
pub fn interface_addresses() -> Vec<IpAddr> {
    routes::addresses().iter().map(|own| own.ip).collect()
}

/// Returns the source address of the IPv6 default route, or a stable address of the same network.
pub fn default_ipv6() -> Option<IpAddr> {
    let found = source_address(internet_address(/* is_ipv6 */ true))?;
    Some(prefer_stable(found, &routes::addresses()))
}

/// Replaces a temporary address (IPv6 privacy extensions) with a stable one of the same network, if there is one.
fn prefer_stable(found: IpAddr, known: &[OwnAddress]) -> IpAddr {
    // The network of an IPv6 address is its first 64 bits. IPv4 has no temporary addresses.
    let network = |ip: IpAddr| match ip {
        IpAddr::V4(ip) => ip.to_ipv6_mapped().to_bits(),
        IpAddr::V6(ip) => ip.to_bits() >> 64,
    };
    let Some(transient) = known.iter().find(|own| own.ip == found && own.is_transient) else { return found };
    let is_better = |own: &&OwnAddress| {
        !own.is_transient && own.interface == transient.interface && network(own.ip) == network(found)
    };
    known.iter().find(is_better).map_or(found, |own| own.ip)
}

/// If the machine no longer has the public address `old`, returns its current public address of the same family, if
/// any.
pub fn public_successor(old: IpAddr) -> Option<IpAddr> {
    let known = routes::addresses();
    let new = prefer_stable(source_address(internet_address(old.is_ipv6()))?, &known);
    let is_public = !is_private(old) && !is_private(new) && !is_self_assigned(new);
    (is_public && known.iter().all(|own| own.ip != old)).then_some(new)
}

/// Recognises link-local addresses (RFC 3927) and those for IPv4 over an IPv6-only network (RFC 7335).
pub(super) fn is_self_assigned(ip: IpAddr) -> bool {
    matches!(ip, IpAddr::V4(ip) if ip.is_link_local() || ip.octets()[..3] == [192, 0, 0])
}

/// Redirects an HTTP check to `localhost` if it is aimed at this server's published address (`{addr}` in the
/// configuration), and the machine does not have that address. Behind NAT, the published address may not lead back to
/// this machine, and no web server can be bound to it.
///
/// Whether the machine has the address is tested by binding a socket to it. [`is_own`] would miss a second address in
/// the same subnet.
pub fn without_nat(mut target: attempt::Target) -> attempt::Target {
    if let attempt::Target::Http(http) = &mut target
        && http.is_published
        && std::net::UdpSocket::bind((http.addr.ip(), 0))
            .is_err_and(|error| error.kind() == std::io::ErrorKind::AddrNotAvailable)
    {
        let http = std::rc::Rc::make_mut(http);
        http.addr.set_ip(Ipv4Addr::LOCALHOST.into());
        http.is_localhost = true;
    }
    target
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stable_address_is_preferred_to_a_temporary_one() {
        let known = [
            ("2001:db8::1", 2, false),
            ("2001:db8:1::a", 3, true),
            ("2001:db8:1::b", 3, true),
            ("2001:db8:1::c", 3, false),
            ("2001:db8:2::d", 4, true),
        ];
        let known = known.map(|(ip, interface, is_transient)| OwnAddress {
            ip: ip.parse().unwrap(),
            interface,
            is_transient,
        });
        let of = |ip: &str| prefer_stable(ip.parse().unwrap(), &known).to_string();
        assert_eq!([of("2001:db8:1::a"), of("2001:db8:1::b")], ["2001:db8:1::c"; 2]);
        for stays in ["2001:db8::1", "2001:db8:2::d", "2001:db8:9::1", "192.0.2.1"] {
            assert_eq!(of(stays), stays);
        }
    }
}
