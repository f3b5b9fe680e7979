//! Chooses the address to advertise when the configuration names none. The other nodes reach this one at that address.
//!
//! The *default route's address* is the source address that the kernel would use for a packet to the internet. `local` is
//! the address that the gossip port is bound to, often a wildcard, and `join` lists the configured peers, usually including
//! this node. `own_addresses` asks the kernel which addresses this machine has.

mod own_addresses;

use core::net::{IpAddr, SocketAddr};

use super::routes::{self, OwnAddress};
use crate::config::address::is_private;
use crate::membership::Target;
pub use own_addresses::{
    default_ipv6, interface_addresses, internet_address, is_own, public_successor, without_nat,
};
use own_addresses::{is_self_assigned, source_address};

/// Returns the address to advertise, which is usually [`default_advertise`].
///
/// There is one exception. The default route's address may be private, while `join` lists several addresses that are
/// all public. If exactly one of those belongs to this machine, it is advertised instead. A `join` with a single
/// address is not used in this way, because that is often a floating address, which moves between servers.
pub fn find_advertise(local: SocketAddr, join: &[Target]) -> Option<SocketAddr> {
    let found = default_advertise(local)?;
    let joined: Vec<SocketAddr> = join.iter().filter_map(Target::addr).collect();
    let is_cluster_public = joined.len() > 1 && !joined.iter().any(|addr| is_private(addr.ip()));
    let is_default_route_private = local.ip().is_unspecified() && is_private(found.ip());
    if !(is_cluster_public && is_default_route_private) {
        return Some(found);
    }

    let own: Vec<_> = joined
        .into_iter()
        .filter(|addr| addr.port() == local.port() && receives_family(local, addr.ip()) && is_own(addr.ip()))
        .collect();
    Some(if let [only] = own[..] { only } else { found })
}

/// Returns the bound address or, for a wildcard, the source address of the default route. So a container bridge or a
/// tunnel is chosen only if all traffic goes through it. Returns `None` if there is no default route.
pub fn default_advertise(local: SocketAddr) -> Option<SocketAddr> {
    if !local.ip().is_unspecified() {
        return Some(local);
    }
    let v4 = source_address(internet_address(/* is_ipv6 */ false));
    // A socket on [::] receives both families. Prefer IPv4, because more peers can reach it. A self-assigned address,
    // such as 169.254.0.1, is of no use to peers.
    let has_usable_v4 = v4.is_some_and(|ip| !is_self_assigned(ip));
    let ip = if has_usable_v4 || local.is_ipv4() { v4 } else { default_ipv6().or(v4) };
    Some(SocketAddr::new(ip?, local.port()))
}

/// Returns the address to advertise in place of `old`, or `None` if `old` should stay. It is replaced if the machine no
/// longer has it, or if it is private and the machine has gained a public address that `join` lists.
pub fn new_address(old: IpAddr, local: SocketAddr, join: &[Target]) -> Option<IpAddr> {
    let new = find_advertise(local, join)?.ip();
    if !may_replace(old, new) {
        return None;
    }
    let has_become_public = is_private(old) && !is_private(new) && is_joined(join, new);
    if has_become_public || !is_own(old) { Some(new) } else { None }
}

/// Whether the node may switch from `old` to `new`. It never switches from a public address to a private one, or
/// between IPv4 and IPv6. Such a `new` is what it would find while the public interface is briefly down.
fn may_replace(old: IpAddr, new: IpAddr) -> bool {
    new != old && new.is_ipv4() == old.is_ipv4() && (is_private(old) || !is_private(new))
}

/// Returns a warning if the detected address `found` is private, although the machine or `join` has public ones. The
/// text continues a sentence that begins with the setting's name, `advertise`.
pub fn private_address_warning(found: IpAddr, local: SocketAddr, join: &[IpAddr]) -> Option<String> {
    if !is_private(found) {
        return None;
    }

    let known = routes::addresses();
    let public = known.iter().filter(|own| is_stable_and_public(own) && receives_family(local, own.ip));
    let settings: Vec<String> = public.take(4).map(|own| format!("\"advertise\": \"{}\"", own.ip)).collect();
    // What the operator should do.
    let what = if !settings.is_empty() {
        format!("set {}", settings.join(" or "))
    } else if join.iter().all(|ip| is_private(*ip)) {
        return None; // The whole cluster seems to be in a private network.
    } else {
        "set it to this server's public address (behind NAT, as in most clouds, picored cannot detect it)"
            .to_owned()
    };
    Some(format!(
        "is not set, so this node advertises the address of the default route, {found}, which is private; \
         unless all servers are in that network, {what}"
    ))
}

fn is_stable_and_public(own: &OwnAddress) -> bool {
    !own.is_transient && !is_private(own.ip) && !is_self_assigned(own.ip)
}

/// Whether a wildcard socket at `local` receives the address family of `ip`. One on `[::]` receives both.
fn receives_family(local: SocketAddr, ip: IpAddr) -> bool {
    ip.is_ipv4() || local.is_ipv6()
}

/// Whether `join` lists `ip`, with any port.
pub fn is_joined(join: &[Target], ip: IpAddr) -> bool {
    join.iter().filter_map(Target::addr).any(|addr| addr.ip() == ip)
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
}
