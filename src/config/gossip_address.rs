//! Reads a node's addresses for gossip: `bind`, where it listens, and `advertise`, where its peers reach it.
//!
//! If `advertise` is not set, the first of these applies. If `bind` is a specific address and not a wildcard, that is
//! advertised. If the node's entry in `nodes` publishes an address that is also in `join`, that is advertised.
//! So is the address of a host name in `publish`, and the first published address of an unlisted member of a pool.
//! Otherwise the daemon detects the address when it starts.
//!
//! `report` collects errors and warnings, and the values that `check-config --show` prints. A *spot* is a value with
//! its place in the file.

use core::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use super::field::Field;
use super::file::{Kind, Spot};
use super::report::Report;
use super::schema::top::{self, Top};
use super::section::Section;
use super::setting::Text;
use super::{NodeContext, address, publish};
use crate::membership::{Config, Target};

/// The error for gossip that anybody could join.
const NO_KEYS: &str = "the address is not loopback and there are no keys, so anybody could join; set \"keys_file\" or \
     \"keys\" (`picored keygen` makes one), or \"insecure\": true";

/// A node's addresses for gossip.
pub struct GossipAddresses {
    /// The addresses to try to bind, in order.
    pub bind: Vec<SocketAddr>,
    /// The address to advertise. `None` if the driver has to detect it.
    pub advertise: Option<SocketAddr>,
}

/// Reads the addresses of the node in `context`, and stores the advertised one in `config`.
pub fn read_for_node(
    report: &mut Report,
    root: &Section<'_, Top>,
    context: &NodeContext<'_>,
    config: &mut Config,
) -> GossipAddresses {
    let GossipAddresses { bind, mut advertise } = read_written(report, root);
    check_keys_or_loopback(report, root, &bind);

    let port = bind.first().map_or(address::GOSSIP_PORT, SocketAddr::port);
    let is_ipv4_only = matches!(bind[..], [SocketAddr::V4(_)]);
    if advertise.is_none() {
        // The published address of this node at which the others join it. An IPv6 address is useless if `bind` is IPv4.
        let joined_at = context.entry.and_then(|entry| entry.joined_at(&config.join, port));
        advertise = joined_at.filter(|addr| addr.is_ipv4() || !is_ipv4_only);
    }
    if advertise.is_none() && (context.changing_address.is_some() || context.is_pool_member()) {
        let published = publish::of_server(&mut Report::default(), root.field(&top::PUBLISH));
        advertise = first_reachable(&published, &bind);
    }
    if let Some(addr) = &advertise {
        report.show(&top::ADVERTISE, address::show_addr(addr));
    }

    if !context.is_pool_member() && joins_only_itself(&config.join, context.name, advertise) {
        root.field(&top::JOIN)
            .warn(report, "lists only this server, so it cannot find the others; list all servers");
    }

    // This placeholder stands in for the advertised address until the driver has detected one.
    let unspecified: IpAddr =
        if is_ipv4_only { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    config.advertise = advertise.unwrap_or(SocketAddr::new(unspecified, port));
    GossipAddresses { bind, advertise }
}

/// The first address in `publish` at which the node can be reached for gossip, with the port of `bind`. An IPv6 address
/// only counts if the node listens on IPv6.
pub fn first_reachable(publish: &[IpAddr], bind: &[SocketAddr]) -> Option<SocketAddr> {
    let listens_on_ipv6 = bind.iter().any(SocketAddr::is_ipv6);
    let ip = publish.iter().find(|ip| ip.is_ipv4() || listens_on_ipv6)?;
    Some(SocketAddr::new(*ip, bind.first()?.port()))
}

/// Reports an error if the node would listen beyond loopback with neither keys nor `insecure`.
fn check_keys_or_loopback(report: &mut Report, root: &Section<'_, Top>, bind: &[SocketAddr]) {
    // A valid `bind` gives one address, and an invalid one leaves the two defaults.
    let is_bind_invalid = root.is_set(&top::BIND) && bind.len() != 1;
    let is_insecure_invalid =
        root.spot(&top::INSECURE).is_some_and(|spot| !matches!(spot.value.kind, Kind::Bool(_)));
    if is_bind_invalid || is_insecure_invalid {
        return; // That mistake is already reported, and this error might only follow from it.
    }

    let has_keys = root.is_set(&top::KEYS) || root.is_set(&top::KEYS_FILE);
    let is_insecure = root.get(&top::INSECURE, &mut Report::default());
    if has_keys || is_insecure || bind.iter().all(|addr| addr.ip().is_loopback()) {
        return;
    }
    match root.spot(&top::BIND) {
        Some(spot) => report.at(spot, NO_KEYS),
        None => report.problem(root.at, top::KEYS_FILE.name(), NO_KEYS),
    }
}

/// Whether `join` has entries, and all of them are this node's own address or name.
fn joins_only_itself(join: &[Target], node: &str, advertise: Option<SocketAddr>) -> bool {
    !join.is_empty()
        && join.iter().all(|target| match target {
            Target::Addr(addr) => advertise == Some(*addr),
            Target::Name { host, .. } => host.eq_ignore_ascii_case(node),
        })
}

/// Reads `bind` and `advertise`, without the default that `nodes` may supply.
pub fn read_written(report: &mut Report, root: &Section<'_, Top>) -> GossipAddresses {
    // Without a valid `bind`, try the IPv6 wildcard, which accepts IPv4 too, and then the IPv4 wildcard.
    let any = |ip: IpAddr| SocketAddr::new(ip, address::GOSSIP_PORT);
    let dual_stack = vec![any(Ipv6Addr::UNSPECIFIED.into()), any(Ipv4Addr::UNSPECIFIED.into())];
    let bind =
        socket(report, root.field(&top::BIND), address::GOSSIP_PORT).map_or(dual_stack, |addr| vec![addr]);
    let port = bind.first().map_or(address::GOSSIP_PORT, SocketAddr::port);
    let Some(advertise) = socket(report, root.field(&top::ADVERTISE), port) else {
        // A specific `bind` address is the default for `advertise`.
        let specific = bind.first().copied().filter(|addr| !addr.ip().is_unspecified());
        return GossipAddresses { bind, advertise: specific };
    };
    if advertise.ip().is_unspecified() || advertise.ip().is_multicast() {
        root.field(&top::ADVERTISE)
            .reject(report, &format!("{} is not the address of a host", advertise.ip()));
    } else if advertise.is_ipv6() && bind.iter().all(SocketAddr::is_ipv4) {
        root.field(&top::ADVERTISE).reject(report, "is an IPv6 address, but \"bind\" listens on IPv4 only");
    }
    GossipAddresses { bind, advertise: Some(advertise) }
}

/// Reads an IP address with an optional port. Returns `None` if the key is not set or is invalid.
fn socket(report: &mut Report, field: Field<'_, '_, Option<Text>>, default_port: u16) -> Option<SocketAddr> {
    let text = field.get(report)?;
    warn_if_unclear(report, field.spot()?, text);
    field
        .parsed(report, address::socket(text, default_port))
        .inspect(|addr| report.show(field.key, address::show_addr(addr)))
}

/// Warns of an IPv6 address that probably does not mean what the operator intends, such as `::1:7946`.
pub fn warn_if_unclear(report: &mut Report, spot: &Spot<'_>, text: &str) {
    if let Some(how) = address::unclear_port(text).or_else(|| address::lacks_zone(text)) {
        report.warn(spot, how);
    }
}
