//! Which address of this machine the others are told, where the configuration does not say.

use core::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use super::routes::{self, Address};
use crate::config::address::is_private;
use crate::membership::Target;

/// The address that others reach us at, if the operator did not say: where we are bound or, bound to all
/// addresses, the source address of the default route. The kernel takes it from the interface which that
/// route uses, so a container bridge or a tunnel is named only if all traffic goes through it.
/// `None`: there is no such route (yet).
pub fn default_advertise(local: SocketAddr) -> Option<SocketAddr> {
    if !local.ip().is_unspecified() {
        return Some(local);
    }
    let v4 = source_address(anybody(false));
    // Bound to [::] we hear both; IPv4 first, since more peers can reach it.
    let v6 = || {
        let found = local.is_ipv6().then(|| source_address(anybody(true))).flatten()?;
        Some(lasting(found, &routes::addresses()))
    };
    let ip = v4.filter(|ip| !is_makeshift(*ip)).or_else(v6).or(v4)?;
    Some(SocketAddr::new(ip, local.port()))
}

/// The address to advertise if the operator did not say: [`default_advertise`]. Where that is a private one, `join` tells
/// whether the others know this machine by a public one: it names that among others that are public, too. An address that
/// moves between servers is mostly named alone, and one that several have (anycast) not at all.
pub fn find_advertise(local: SocketAddr, join: &[Target]) -> Option<SocketAddr> {
    let found = default_advertise(local)?;
    let joined: Vec<SocketAddr> = addrs(join).collect();
    let is_public = joined.len() > 1 && !joined.iter().any(|addr| is_private(addr.ip()));
    if !is_public || !local.ip().is_unspecified() || !is_private(found.ip()) {
        return Some(found);
    }
    let is_heard = |addr: &SocketAddr| addr.port() == local.port() && (addr.is_ipv4() || local.is_ipv6());
    let mut own = joined.into_iter().filter(|addr| is_heard(addr) && is_own(addr.ip()));
    own.next().filter(|_| own.next().is_none()).or(Some(found))
}

fn addrs(join: &[Target]) -> impl Iterator<Item = SocketAddr> {
    join.iter().filter_map(|target| match target {
        Target::Addr(addr) => Some(*addr),
        Target::Name { .. } => None,
    })
}

/// Whether this machine has the address: what goes there is then from there, too. To bind it would not show it: beside
/// keepalived that often works with any.
pub fn is_own(ip: IpAddr) -> bool {
    source_address(ip) == Some(ip)
}

/// Somebody on the internet: an address for documentation, which no route but the default one leads to.
pub fn anybody(is_ipv6: bool) -> IpAddr {
    match is_ipv6 {
        true => Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1).into(),
        false => Ipv4Addr::new(198, 51, 100, 1).into(),
    }
}

/// What a machine gives itself: without DHCP (RFC 3927), or for IPv4 over IPv6 alone (RFC 7335).
fn is_makeshift(ip: IpAddr) -> bool {
    matches!(ip, IpAddr::V4(ip) if ip.is_link_local() || ip.octets()[..3] == [192, 0, 0])
}

/// With privacy extensions the kernel sends from an address that it makes anew each day: another one of the same network, if
/// there is one that stays.
fn lasting(found: IpAddr, known: &[Address]) -> IpAddr {
    let network = |ip: IpAddr| match ip {
        IpAddr::V4(ip) => ip.to_ipv6_mapped().to_bits(),
        IpAddr::V6(ip) => ip.to_bits() >> 64,
    };
    let Some(passing) = known.iter().find(|own| own.ip == found && own.passes) else { return found };
    let is_better = |own: &&Address| {
        !own.passes && own.interface == passing.interface && network(own.ip) == network(found)
    };
    known.iter().find(is_better).map_or(found, |own| own.ip)
}

/// What to say where the address that was found is a private one, and the machine has public ones or `join` names some.
pub fn about_private(found: IpAddr, local: SocketAddr, join: &[IpAddr]) -> Option<String> {
    let is_public = |own: &Address| !own.passes && !is_private(own.ip) && !is_makeshift(own.ip);
    let is_heard = |own: &Address| own.ip.is_ipv4() || local.is_ipv6();
    if !is_private(found) {
        return None;
    }
    let known = routes::addresses();
    let public = known.iter().filter(|own| is_public(own) && is_heard(own)).take(4);
    let public: Vec<String> = public.map(|own| format!("\"advertise\": \"{}\"", own.ip)).collect();
    let what = match public.is_empty() {
        false => format!("set {}", public.join(" or ")),
        true if join.iter().all(|ip| is_private(*ip)) => return None,
        true => {
            "set it to this server's public address (behind NAT, as in most clouds, picored cannot detect it)"
                .to_owned()
        }
    };
    Some(format!(
        "is not set, so this node advertises the address of the default route, {found}, which is private; \
         unless all servers are in that network, {what}"
    ))
}

/// The address that [`find_advertise`] gives now, if the machine does not have `old` any more (a new lease, or a move by its
/// provider), or `old` was taken for want of one that `join` names. `None` also while there is none of that family.
pub fn new_address(old: IpAddr, local: SocketAddr, join: &[Target]) -> Option<IpAddr> {
    let new = find_advertise(local, join)?.ip();
    let is_named = || is_private(old) && !is_private(new) && addrs(join).any(|addr| addr.ip() == new);
    (may_replace(old, new) && (is_named() || !is_own(old))).then_some(new)
}

/// An interface that is down for a moment leaves those of the others: what the internet does not reach must not be published
/// for that.
fn may_replace(old: IpAddr, new: IpAddr) -> bool {
    new != old && new.is_ipv4() == old.is_ipv4() && (is_private(old) || !is_private(new))
}

/// The source address on the way to `to`. Connecting a datagram socket sends nothing.
fn source_address(to: IpAddr) -> Option<IpAddr> {
    let any =
        if to.is_ipv6() { IpAddr::V6(Ipv6Addr::UNSPECIFIED) } else { IpAddr::V4(Ipv4Addr::UNSPECIFIED) };
    let socket = std::net::UdpSocket::bind((any, 0)).ok()?;
    socket.connect((to, 9)).ok()?;
    let ip = socket.local_addr().ok()?.ip();
    (!ip.is_loopback() && !ip.is_unspecified()).then_some(ip)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_specific_address_is_the_one_to_advertise() {
        let bound = "192.0.2.7:7946".parse().unwrap();
        assert_eq!(default_advertise(bound), Some(bound));
    }

    #[test]
    fn a_server_does_not_move_to_a_private_address_or_the_other_family() {
        let may = |old: &str, new: &str| may_replace(old.parse().unwrap(), new.parse().unwrap());
        assert!(may("192.0.2.1", "192.0.2.2") && may("10.0.0.1", "192.0.2.2") && may("10.0.0.1", "10.0.0.2"));
        assert!(
            !may("192.0.2.1", "10.0.0.1") && !may("192.0.2.1", "2001:db8::1") && !may("10.0.0.1", "10.0.0.1")
        );
    }

    #[test]
    fn an_address_that_is_there_for_a_day_is_not_advertised_where_the_network_has_one_that_stays() {
        let known = [
            ("2001:db8::1", 2, false),
            ("2001:db8:1::a", 3, true),
            ("2001:db8:1::b", 3, true),
            ("2001:db8:1::c", 3, false),
            ("2001:db8:2::d", 4, true),
        ];
        let known =
            known.map(|(ip, interface, passes)| Address { ip: ip.parse().unwrap(), interface, passes });
        let of = |ip: &str| lasting(ip.parse().unwrap(), &known).to_string();
        assert_eq!([of("2001:db8:1::a"), of("2001:db8:1::b")], ["2001:db8:1::c"; 2]);
        for stays in ["2001:db8::1", "2001:db8:2::d", "2001:db8:9::1", "192.0.2.1"] {
            assert_eq!(of(stays), stays);
        }
    }
}
