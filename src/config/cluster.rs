//! Reads the cluster settings: addresses, names, `join` and `allow`.
//!
//! [`read`] takes what all servers share. [`own`] takes what an entry of `nodes` can change, so it also runs once for each
//! entry.
//!
//! `report` collects errors and warnings, and the values that `check-config --show` prints (`show`, `hide`). A *spot* is a
//! value with its place in the file. Reading with a fresh `Report` discards its messages, where another reading of the same
//! key reports them.

use core::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use super::field::Field;
use super::file::{Kind, Spot};
use super::lists::node_names;
use super::report::{Report, quoted};
use super::schema::top::{self, Peers, Top};
use super::section::Section;
use super::setting::Text;
use super::{NodeContext, address, keys, profile};
use crate::collections::sorted_map::SortedMap;
use crate::membership::{Cidr, Config, Target};

/// A node's addresses for gossip.
pub struct GossipAddresses {
    /// The addresses to try to bind, in order.
    pub bind: Vec<SocketAddr>,
    /// The address to advertise. `None` if the driver has to detect it.
    pub advertise: Option<SocketAddr>,
}

/// Reads `bind` and `advertise`.
pub fn addresses(report: &mut Report, root: &Section<'_, Top>) -> GossipAddresses {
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

fn socket(report: &mut Report, field: Field<'_, '_, Option<Text>>, default_port: u16) -> Option<SocketAddr> {
    let text = field.get(report)?;
    note_unclear(report, field.spot()?, text);
    field
        .parsed(report, address::socket(text, default_port))
        .inspect(|addr| report.show(field.key, address::show_addr(addr)))
}

fn note_unclear(report: &mut Report, spot: &Spot<'_>, text: &str) {
    if let Some(how) = address::unclear_port(text).or_else(|| address::lacks_zone(text)) {
        report.warn(spot, how);
    }
}

/// Reads the settings of the membership layer. [`own`] adds the address.
pub fn read(report: &mut Report, root: &Section<'_, Top>, context: &mut NodeContext<'_>) -> Config {
    let keys = keys::read(report, root, context);
    root.get(&top::INSECURE, report);
    match root.is_set(&top::KEYS) || root.is_set(&top::KEYS_FILE) {
        true => report.hide(&top::INSECURE),
        false => report.show(&top::INSECURE, true),
    }
    let allow = allow(report, root);
    let join = if root.is_set(&top::JOIN) { join(report, root, &allow) } else { context.nodes.join() };
    if !root.is_set(&top::JOIN)
        && let Some(spot) = root.spot(&top::ALLOW)
    {
        for target in &join {
            check_allowed(report, spot, target, &allow);
        }
    }
    report.show_list(&top::JOIN, join.iter().map(address::show_target));
    report.show(&top::NODE, context.name);
    Config {
        cluster: name(report, root),
        advertise: (Ipv6Addr::UNSPECIFIED, 0).into(),
        label: label(report, root),
        keys,
        // The lowest, highest and current version of the protocol on top of memberlist. Plain memberlist has none.
        delegate_versions: match root.get(&top::PEERS, report) {
            Peers::Serf => [2, 5, 5],
            Peers::Memberlist => [0, 0, 0],
        },
        timing: profile::read(report, root),
        join,
        members: members(report, root, context),
        node: context.name.into(),
        allow,
        forget_after: root.get(&top::FORGET_AFTER, report),
    }
}

/// Reads one node's `bind` and `advertise`, for which `nodes` may supply a default.
pub fn own(
    report: &mut Report,
    root: &Section<'_, Top>,
    context: &NodeContext<'_>,
    config: &mut Config,
) -> GossipAddresses {
    let GossipAddresses { bind, mut advertise } = addresses(report, root);
    let keys_given = root.is_set(&top::KEYS) || root.is_set(&top::KEYS_FILE);
    let insecure = root.get(&top::INSECURE, &mut Report::default());
    // Without keys, only loopback may be bound. That error is left out if `bind` or `insecure` is itself invalid, because
    // it would only follow from that mistake. A valid `bind` gives one address, and an invalid one leaves the two defaults.
    let readable = (!root.is_set(&top::BIND) || bind.len() == 1)
        && root.spot(&top::INSECURE).is_none_or(|spot| matches!(spot.value.kind, Kind::Bool(_)));
    if readable && !keys_given && !insecure && bind.iter().any(|addr| !addr.ip().is_loopback()) {
        match root.spot(&top::BIND) {
            Some(spot) => report.at(spot, NO_KEYS),
            None => report.problem(root.at, top::KEYS_FILE.name(), NO_KEYS),
        }
    }
    let port = bind.first().map_or(address::GOSSIP_PORT, SocketAddr::port);
    // This placeholder stands in for the advertised address until the driver has detected one.
    let unspecified: IpAddr = match bind[..] {
        [one] if one.is_ipv4() => Ipv4Addr::UNSPECIFIED.into(),
        _ => Ipv6Addr::UNSPECIFIED.into(),
    };
    if advertise.is_none() {
        let is_bound_family = |addr: &SocketAddr| addr.is_ipv4() || unspecified.is_ipv6();
        advertise =
            context.entry.and_then(|entry| entry.joined_at(&config.join, port)).filter(is_bound_family);
    }
    if let Some(addr) = &advertise {
        report.show(&top::ADVERTISE, address::show_addr(addr));
    }
    let is_own = |target: &Target| match target {
        Target::Addr(addr) => advertise == Some(*addr),
        Target::Name { host, .. } => host.eq_ignore_ascii_case(context.name),
    };
    if !config.join.is_empty() && config.join.iter().all(is_own) {
        root.field(&top::JOIN)
            .warn(report, "lists only this server, so it cannot find the others; list all servers");
    }
    config.advertise = advertise.unwrap_or(SocketAddr::new(unspecified, port));
    GossipAddresses { bind, advertise }
}

const NO_KEYS: &str = "the address is not loopback and there are no keys, so anybody could join; set \"keys_file\" or \
     \"keys\" (`picored keygen` makes one), or \"insecure\": true";

/// The value of `node`, or else the host name.
pub fn node<'a>(report: &mut Report, root: &Section<'a, Top>, host_name: &'a str) -> &'a str {
    let node = root.get(&top::NODE, report);
    match address::node_name(node.unwrap_or(host_name)) {
        Err(why) if node.is_some() => root.field(&top::NODE).reject(report, &why),
        Err(why) if !root.is_set(&top::NODE) => {
            report.problem(root.at, top::NODE.name(), format!("the host name {why}; set \"node\""))
        }
        _ => {}
    }
    node.unwrap_or(host_name)
}

/// Reads the cluster's name, which becomes a tag's value. It may contain the characters of node names and `_`.
fn name(report: &mut Report, root: &Section<'_, Top>) -> Box<str> {
    let name = root.get(&top::CLUSTER, report);
    if address::plain_name(&name.replace('.', "-")).is_err() {
        root.field(&top::CLUSTER).reject(report, "may contain letters, digits, -, _ and . only, at most 64");
    }
    name
}

fn label(report: &mut Report, root: &Section<'_, Top>) -> Box<[u8]> {
    let spot = root.spot(&top::LABEL).filter(|spot| spot.value.text() != Some(""));
    let label = spot.and_then(|spot| spot.text(report, top::LABEL.of.length_max())).unwrap_or_default();
    report.show(&top::LABEL, label);
    label.as_bytes().into()
}

fn join(report: &mut Report, root: &Section<'_, Top>, allow: &[Cidr]) -> Vec<Target> {
    let mut targets = Vec::new();
    let mut seen = SortedMap::default();
    let mut hosts: SortedMap<(String, u16), Box<str>> = SortedMap::default();
    for (text, spot) in root.field(&top::JOIN).texts(report, "entries") {
        note_unclear(report, &spot, text);
        let Some(target) = report.ok(&spot, address::join_target(text)) else { continue };
        if seen.get(&target).is_some() {
            report.at(&spot, "appears twice; remove one");
            continue;
        }
        match &target {
            Target::Addr(_) => check_allowed(report, &spot, &target, allow),
            Target::Name { host, port } => {
                // Ignore case and a trailing dot.
                let bare = host.strip_suffix('.').unwrap_or(host).to_ascii_lowercase();
                match hosts.get(&(bare.clone(), *port)) {
                    None => hosts.insert((bare, *port), host.clone()),
                    Some(same) => {
                        let text =
                            format!("is the same host as {}: is another server missing?", quoted(same));
                        report.warn(&spot, text);
                    }
                }
            }
        }
        seen.insert(target.clone(), ());
        targets.push(target);
    }
    targets
}

fn check_allowed(report: &mut Report, spot: &Spot<'_>, target: &Target, allow: &[Cidr]) {
    let Target::Addr(addr) = target else { return };
    if !allow.is_empty() && !allow.iter().any(|network| network.contains(addr.ip())) {
        report.at(spot, format!("{} is not in \"allow\", so its answers would be dropped", addr.ip()));
    }
}

/// Reads `members`, adds the entries of `nodes`, and warns if this node is not among them.
fn members(report: &mut Report, root: &Section<'_, Top>, context: &NodeContext<'_>) -> Vec<Box<str>> {
    let mut names = node_names(report, root.field(&top::MEMBERS));
    names.retain(|name| context.nodes.find(name).is_none());
    names.extend(context.nodes.names().map(Into::into));
    let node = context.name;
    if !names.iter().any(|name| name.as_ref() == node) {
        let meant = names.iter().find(|name| Target::are_alike(name, node));
        let meant = meant.map_or(String::new(), |name| {
            format!(
                "; {} does not count, because names must match letter for letter: correct it, or set \"node\"",
                quoted(name)
            )
        });
        root.field(&top::MEMBERS)
            .warn(report, &format!("this node, {}, is not in the list{meant}", quoted(node)));
    }
    report.show_list(&top::MEMBERS, &names);
    names
}

fn allow(report: &mut Report, root: &Section<'_, Top>) -> Vec<Cidr> {
    let mut networks = Vec::new();
    for (text, spot) in root.field(&top::ALLOW).texts(report, "entries") {
        note_unclear(report, &spot, text);
        let Some(network) = report.ok(&spot, address::cidr(text)) else { continue };
        if network.addr.is_unspecified() && network.prefix != 0 && !text.contains('/') {
            report.warn(&spot, format!("{text} matches no host; to allow all, write {text}/0"));
        }
        networks.push(network);
    }
    if root.field(&top::ALLOW).is_empty_list() {
        root.field(&top::ALLOW).reject(report, "is an empty list; leave it out to allow all sources");
    }
    if !networks.is_empty() {
        let shown = networks.iter().map(|network| format!("{}/{}", network.addr, network.prefix));
        report.show_list(&top::ALLOW, shown);
    }
    networks
}

#[cfg(test)]
mod tests {
    use crate::config::Config;

    /// The notes of a file with these settings, on fra1.
    fn notes(settings: &str) -> String {
        let text = format!("{{ \"insecure\": true, \"safety\": {{ \"quorum\": \"off\" }}, {settings} }}");
        let config = Config::parse(&text, "fra1", Ok(()), &mut |_| Err("no file".into()));
        let config = config.unwrap_or_else(|problems| panic!("{problems:?}"));
        config.notes.iter().map(|note| format!("{}: {}\n", note.path, note.text)).collect()
    }

    #[test]
    fn likely_mistakes_cause_warnings() {
        for (settings, noted) in [
            (
                r#""bind": "::1:7946""#,
                "bind: is read as an address without a port; an IPv6 address with a port is written [::1]:7946",
            ),
            (r#""join": ["2001:db8::1:7946"]"#, "[2001:db8::1]:7946"),
            (r#""allow": ["2001:db8::1:7946"]"#, "[2001:db8::1]:7946"),
            (r#""publish": ["2001:db8::1:443"]"#, "publish[0]: is read as an address without a port"),
            (r#""allow": ["0.0.0.0"]"#, "write 0.0.0.0/0"),
            (
                r#""bind": "127.0.0.1", "join": ["[fe80::1]:7946", "par1"]"#,
                "join[0]: fe80::1 is a link-local address",
            ),
            (
                r#""members": ["fra1", "par1", "FRA1"]"#,
                r#"members[2]: "FRA1" and "fra1" count as two servers"#,
            ),
            (
                r#""members": ["fra1.example.com", "par1"]"#,
                r#""fra1", is not in the list; "fra1.example.com" does not count"#,
            ),
            (r#""join": ["fra1"]"#, "join: lists only this server"),
            (r#""join": ["par1", "PAR1.", "fra1"]"#, r#"join[1]: is the same host as "par1""#),
            (
                r#""join": ["192.0.2.1", "192.0.2.2"], "publish": ["192.0.2.1", "192.0.2.2"]"#,
                "publish: lists several servers from \"join\"",
            ),
        ] {
            assert!(notes(settings).contains(noted), "{settings}: {}", notes(settings));
        }
        for well in [
            r#""join": ["fra1", "par1", "2001:db8::10"], "members": ["fra1", "par1", "fra10"]"#,
            r#""join": ["192.0.2.1", "192.0.2.2"], "publish": ["192.0.2.1", "2001:db8::1"]"#,
        ] {
            assert_eq!(notes(well), "", "{well}");
        }
    }
}
