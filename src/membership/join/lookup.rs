//! Decides from the result of a lookup whether a host name in the setting `join` means this node or other servers.
//!
//! All servers may have the same list, so par1 finds `par1.example.com` in it. That entry must not count as a missing
//! server, even if it resolves to 127.0.1.1 or does not resolve at all.

use core::net::{IpAddr, Ipv4Addr, SocketAddr};

use super::target::{Join, LeadsTo};
use crate::limits;
use crate::membership::{Config, Membership, Target};

/// A marker in the result of a lookup: the name is this machine's, and so are the addresses before the marker.
pub const THIS_MACHINE: IpAddr = IpAddr::V4(Ipv4Addr::UNSPECIFIED);

/// The error for a name that resolves to this machine's loopback address, although it is not this machine's name.
const STALE_HOSTS_ENTRY: &str =
    "it resolves to this server, which has another name: correct it in /etc/hosts";

impl Membership {
    /// Returns where `target` leads, or why that is unknown. If `addresses` is empty, `error` says why the lookup failed.
    pub(super) fn classify_lookup<'e>(
        &self,
        target: &Target,
        addresses: &[IpAddr],
        error: &'e str,
    ) -> Result<LeadsTo, &'e str> {
        let Target::Name { host, port } = target else { return Err(error) };
        let own_addr = self.config.advertise;
        let has_our_name = is_own_name(target, &self.config);
        // Similar names differ only in case or in the domain, like `par1` and `par1.example.com`.
        let has_similar_name = Target::are_alike(host, &self.config.node);

        // The lookup has failed.
        if addresses.is_empty() {
            // Many servers cannot resolve their own name. A name that is only similar to ours may be another server's
            // while DNS is down, so it counts as ours only if another name in `join` has resolved or matches a member.
            let other_names_work = self.joins.targets.iter().any(Join::is_known_name);
            let is_ours = has_our_name || (has_similar_name && other_names_work);
            return if is_ours { Ok(LeadsTo::ThisNode) } else { Err(error) };
        }
        if !other_addrs(addresses, *port, own_addr).is_empty() {
            return Ok(LeadsTo::Others);
        }
        if has_our_name || has_similar_name || addresses.contains(&THIS_MACHINE) {
            return Ok(LeadsTo::ThisNode);
        }

        // The name is not ours, but has resolved only to this node. A cloned server may still have the original's name
        // in /etc/hosts, with a loopback address. If the clone took that entry for itself before it knows any other
        // member, it would miss no server, and would publish only its own address. So that case is an error.
        let is_loopback = addresses.iter().all(|ip| is_own_loopback(SocketAddr::new(*ip, *port), own_addr));
        if is_loopback && !self.knows_somebody() {
            Err(STALE_HOSTS_ENTRY)
        } else {
            // It may be a round-robin name, so a later lookup may find other servers.
            Ok(LeadsTo::ThisNodeSoFar)
        }
    }
}

/// Whether `target` has this node's name and port.
pub(in crate::membership) fn is_own_name(target: &Target, config: &Config) -> bool {
    matches!(target, Target::Name { host, port }
        if *port == config.advertise.port() && host.eq_ignore_ascii_case(&config.node))
}

/// Whether `addr` is a loopback alias of `own`. Debian resolves a machine's own name to 127.0.1.1.
fn is_own_loopback(addr: SocketAddr, own: SocketAddr) -> bool {
    addr.ip().is_loopback() && addr.port() == own.port() && !own.ip().is_loopback()
}

/// Removes this node's addresses from the result of a lookup. One name may stand for all servers.
pub(in crate::membership) fn other_addrs(
    addresses: &[IpAddr],
    port: u16,
    own: SocketAddr,
) -> Vec<SocketAddr> {
    // The addresses before the marker are this machine's. With another port, they may still lead to another node.
    let candidates = match addresses.iter().position(|ip| *ip == THIS_MACHINE) {
        Some(marker) if port == own.port() => &addresses[marker..],
        _ => addresses,
    };
    candidates
        .iter()
        .filter(|ip| **ip != THIS_MACHINE)
        .map(|ip| SocketAddr::new(ip.to_canonical(), port))
        .filter(|addr| *addr != own && !is_own_loopback(*addr, own))
        .take(limits::MEMBERS_MAX)
        .collect()
}
