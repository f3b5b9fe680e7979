//! The parts of a new configuration that depend on whether the servers have IPv4, IPv6 or both: the gossip addresses,
//! the witnesses and the types of DNS record. IPv4 and IPv6 are the two *families*.

use core::net::{IpAddr, SocketAddr};

use super::nodes::Node;

#[derive(Clone, Copy, PartialEq)]
enum IpFamily {
    V4,
    V6,
}

impl IpFamily {
    fn of(addr: IpAddr) -> Self {
        if addr.is_ipv4() { Self::V4 } else { Self::V6 }
    }

    /// The family in which the servers gossip. It is IPv6 if every server lists an IPv6 address first. Otherwise it is
    /// a family that all have, preferably IPv4, or `None` if there is no such family.
    fn common(nodes: &[Node]) -> Option<Self> {
        let is_ipv6_first = nodes.iter().all(|node| node.addrs.first().is_some_and(IpAddr::is_ipv6));
        if is_ipv6_first && !nodes.is_empty() {
            return Some(Self::V6);
        }
        [Self::V4, Self::V6].into_iter().find(|family| family.lacked_by(nodes).is_none())
    }

    fn address_of(self, node: &Node) -> Option<IpAddr> {
        node.addrs.iter().copied().find(|&addr| Self::of(addr) == self)
    }

    /// The name of the first node that has no address of this family.
    fn lacked_by(self, nodes: &[Node]) -> Option<&str> {
        nodes.iter().find(|node| self.address_of(node).is_none()).map(|node| &*node.name)
    }

    /// The public resolvers of Cloudflare and Quad9.
    fn resolvers(self) -> [&'static str; 2] {
        match self {
            Self::V4 => ["1.1.1.1:53", "9.9.9.9:53"],
            Self::V6 => ["[2606:4700:4700::1111]:53", "[2620:fe::fe]:53"],
        }
    }
}

/// The node's gossip address, if that is not its first address.
pub fn advertise(node: &Node, all: &[Node]) -> Option<IpAddr> {
    IpFamily::common(all)?.address_of(node).filter(|addr| node.addrs.first() != Some(addr))
}

/// The entries of `safety.witness`, as JSON text: two public resolvers, and the operator's `name_server` if it is
/// outside the cluster.
///
/// They use the same family as the gossip. Otherwise a server that lost only that family would still reach its
/// witnesses, and conclude that the other servers are dead.
pub fn witnesses(nodes: &[Node], name_server: Option<IpAddr>) -> String {
    let families = IpFamily::common(nodes).map_or(vec![IpFamily::V4, IpFamily::V6], |family| vec![family]);
    let name_server = name_server.filter(|addr| families.contains(&IpFamily::of(*addr)));

    let mut endpoints = Vec::new();
    if let Some(addr) = name_server
        && !addr.is_loopback()
        && nodes.iter().all(|node| !node.addrs.contains(&addr))
    {
        endpoints.push(SocketAddr::new(addr, 53).to_string());
    }
    endpoints.extend(families.into_iter().flat_map(IpFamily::resolvers).map(String::from));

    format!("\"tcp://{}\"", endpoints.join("\", \"tcp://"))
}

/// The value of `DNS_TYPES`. It leaves out a type for which no server has an address, because the handler would delete the
/// name's records of that type.
pub fn record_types(nodes: &[Node]) -> &'static str {
    let has = |family: IpFamily| nodes.iter().any(|node| family.address_of(node).is_some());
    match (has(IpFamily::V4), has(IpFamily::V6)) {
        (true, true) => "A AAAA",
        (true, false) => "A",
        (false, _) => "AAAA",
    }
}

/// The warnings about servers that may be unable to reach each other or the name server. They are not errors, because a
/// server may have a route for a family in which it publishes nothing.
pub fn warnings(nodes: &[Node], name_server: Option<IpAddr>) -> String {
    let mut text = String::new();
    if let (Some(only_v6), Some(only_v4)) = (IpFamily::V4.lacked_by(nodes), IpFamily::V6.lacked_by(nodes)) {
        text += &format!(
            "Warning: {only_v4} has only IPv4 and {only_v6} only IPv6, but all servers must reach each other. List an \
             address of one family for all, as in {only_v4}=IPV4+IPV6.\n"
        );
    }
    if let Some(addr) = name_server.filter(|addr| !addr.is_loopback())
        && let Some(node) = IpFamily::of(addr).lacked_by(nodes)
    {
        text += &format!(
            "Warning: {node} has no address of the same family as {addr}, so it may not reach that name server. Give \
             --dns-server its other address or its host name.\n"
        );
    }
    text
}
