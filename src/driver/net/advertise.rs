//! Chooses the address to advertise when the configuration names none.
//!
//! That is the address at which the other nodes reach this one. The *default route's address* is the source address that
//! the kernel would use for a packet to the internet. `local` is the address that the gossip port is bound to, often a
//! wildcard, and `join` lists the configured peers, usually including this node.

use core::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use super::routes::{self, OwnAddress};
use crate::check::attempt;
use crate::config::address::is_private;
use crate::membership::Target;

/// Returns the bound address or, for a wildcard, the source address of the default route. So a container bridge or a
/// tunnel is chosen only if all traffic goes through it. Returns `None` if there is no default route.
pub fn default_advertise(local: SocketAddr) -> Option<SocketAddr> {
    if !local.ip().is_unspecified() {
        return Some(local);
    }
    let v4 = source_address(internet_address(false));
    // A socket on [::] receives both families. Prefer IPv4, because more peers can reach it.
    let has_usable_v4 = v4.is_some_and(|ip| !is_self_assigned(ip));
    let ip = if has_usable_v4 || local.is_ipv4() { v4 } else { default_ipv6().or(v4) };
    Some(SocketAddr::new(ip?, local.port()))
}

/// Returns the source address of the IPv6 default route, or a stable address of the same network.
fn default_ipv6() -> Option<IpAddr> {
    let found = source_address(internet_address(true))?;
    Some(prefer_stable(found, &routes::addresses()))
}

/// Returns the address to advertise, which is usually [`default_advertise`].
///
/// If that is private, and `join` lists several addresses that are all public, the one that belongs to this machine
/// wins. A single entry does not count, because it is often a floating address.
pub fn find_advertise(local: SocketAddr, join: &[Target]) -> Option<SocketAddr> {
    let found = default_advertise(local)?;
    let joined: Vec<SocketAddr> = join.iter().filter_map(Target::addr).collect();
    let is_public = joined.len() > 1 && !joined.iter().any(|addr| is_private(addr.ip()));
    if !is_public || !local.ip().is_unspecified() || !is_private(found.ip()) {
        return Some(found);
    }
    let own: Vec<_> = joined
        .into_iter()
        .filter(|addr| addr.port() == local.port() && receives_family(local, addr.ip()) && is_own(addr.ip()))
        .collect();
    Some(if let [only] = own[..] { only } else { found })
}

/// Whether a wildcard socket at `local` receives the address family of `ip`. One on `[::]` receives both.
fn receives_family(local: SocketAddr, ip: IpAddr) -> bool {
    ip.is_ipv4() || local.is_ipv6()
}

/// Whether `join` lists `ip`, with any port.
pub fn is_joined(join: &[Target], ip: IpAddr) -> bool {
    join.iter().filter_map(Target::addr).any(|addr| addr.ip() == ip)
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

/// Returns the machine's current public address of the same family, if it no longer has the public address `old`.
pub fn public_successor(old: IpAddr) -> Option<IpAddr> {
    let known = routes::addresses();
    let new = prefer_stable(source_address(internet_address(old.is_ipv6()))?, &known);
    let is_public = !is_private(old) && !is_private(new) && !is_self_assigned(new);
    (is_public && known.iter().all(|own| own.ip != old)).then_some(new)
}

/// Points a check of `{addr}` at `localhost` if this machine does not have that address.
///
/// Behind NAT, the published address may not lead back to this machine, and no web server can be bound to it. The test
/// binds the address, which unlike [`is_own`] also finds a second address in the same subnet.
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

/// Returns a documentation address, which only the default route leads to.
pub fn internet_address(is_ipv6: bool) -> IpAddr {
    match is_ipv6 {
        true => Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1).into(),
        false => Ipv4Addr::new(198, 51, 100, 1).into(),
    }
}

/// Recognises link-local addresses (RFC 3927) and those for IPv4 over an IPv6-only network (RFC 7335).
fn is_self_assigned(ip: IpAddr) -> bool {
    matches!(ip, IpAddr::V4(ip) if ip.is_link_local() || ip.octets()[..3] == [192, 0, 0])
}

/// Replaces a temporary address (IPv6 privacy extensions) with a stable one of the same network, if there is one.
fn prefer_stable(found: IpAddr, known: &[OwnAddress]) -> IpAddr {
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

/// Returns a warning if the detected address is private although the machine or `join` has public ones.
pub fn private_address_warning(found: IpAddr, local: SocketAddr, join: &[IpAddr]) -> Option<String> {
    let is_public = |own: &OwnAddress| !own.is_transient && !is_private(own.ip) && !is_self_assigned(own.ip);
    if !is_private(found) {
        return None;
    }
    let known = routes::addresses();
    let public = known.iter().filter(|own| is_public(own) && receives_family(local, own.ip)).take(4);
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

/// Returns the address that should replace `old`. That happens when the machine has lost `old`, or when `old` is
/// private and a public address from `join` has appeared.
pub fn new_address(old: IpAddr, local: SocketAddr, join: &[Target]) -> Option<IpAddr> {
    let new = find_advertise(local, join)?.ip();
    if !may_replace(old, new) {
        return None;
    }
    let has_become_public = is_private(old) && !is_private(new) && is_joined(join, new);
    if has_become_public || !is_own(old) { Some(new) } else { None }
}

/// Whether the node may switch from `old` to `new`. While the public interface is briefly down, it must not switch to a
/// private address or the other family.
fn may_replace(old: IpAddr, new: IpAddr) -> bool {
    new != old && new.is_ipv4() == old.is_ipv4() && (is_private(old) || !is_private(new))
}

/// Returns the source address that the kernel chooses for packets to `to`. Connecting a datagram socket sends nothing.
fn source_address(to: IpAddr) -> Option<IpAddr> {
    let any: IpAddr = if to.is_ipv6() { Ipv6Addr::UNSPECIFIED.into() } else { Ipv4Addr::UNSPECIFIED.into() };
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
