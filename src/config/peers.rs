//! Reads the three lists of other servers: `join`, the addresses to contact; `members`, the names to expect; and `allow`,
//! the networks from which packets are accepted.
//!
//! `report` collects errors and warnings, and the values that `check-config --show` prints. A `Spot` is a value with its
//! place in the file.

use super::file::Spot;
use super::gossip_address::warn_if_unclear;
use super::lists::node_names;
use super::report::{Report, quoted};
use super::schema::top::{self, Top};
use super::section::Section;
use super::{NodeContext, address};
use crate::collections::sorted_map::SortedMap;
use crate::membership::{Cidr, Target};

/// Reads `join`. If it is not set, it defaults to the gossip addresses of the entries in `nodes`.
pub fn join(
    report: &mut Report,
    root: &Section<'_, Top>,
    context: &NodeContext<'_>,
    allow: &[Cidr],
) -> Vec<Target> {
    let targets = if root.is_set(&top::JOIN) {
        listed_targets(report, root, allow)
    } else {
        let targets = context.nodes.join();
        if let Some(spot) = root.spot(&top::ALLOW) {
            for target in &targets {
                check_allowed(report, spot, target, allow);
            }
        }
        targets
    };
    report.show_list(&top::JOIN, targets.iter().map(address::show_target));
    targets
}

/// Reads the entries of `join`. An exact duplicate is an error, and a second spelling of one host name gets a warning.
fn listed_targets(report: &mut Report, root: &Section<'_, Top>, allow: &[Cidr]) -> Vec<Target> {
    let mut targets = Vec::new();
    let mut seen = SortedMap::default();
    // The host names so far, as they were written. The key is the name in lower case and without a final dot, and the
    // port.
    let mut hosts: SortedMap<(String, u16), Box<str>> = SortedMap::default();
    for (text, spot) in root.field(&top::JOIN).texts(report, "entries") {
        // Warn of an IPv6 address that is probably a mistake, such as `::1:7946`.
        warn_if_unclear(report, &spot, text);
        let Some(target) = report.ok(&spot, address::join_target(text)) else { continue };
        if seen.get(&target).is_some() {
            report.at(&spot, "appears twice; remove one");
            continue;
        }
        match &target {
            Target::Addr(_) => check_allowed(report, &spot, &target, allow),
            Target::Name { host, port } => {
                // Ignore case and a trailing dot.
                let bare = host.trim_suffix('.').to_ascii_lowercase();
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

/// Reports an address to join that lies outside `allow`.
fn check_allowed(report: &mut Report, spot: &Spot<'_>, target: &Target, allow: &[Cidr]) {
    let Target::Addr(addr) = target else { return };
    if !allow.is_empty() && !allow.iter().any(|network| network.contains(addr.ip())) {
        report.at(spot, format!("{} is not in \"allow\", so its answers would be dropped", addr.ip()));
    }
}

/// Reads `members`, adds the entries of `nodes`, and warns if this node is not among them.
pub fn members(report: &mut Report, root: &Section<'_, Top>, context: &NodeContext<'_>) -> Vec<Box<str>> {
    let mut names = node_names(report, root.field(&top::MEMBERS));
    // Drop the names that `nodes` has too, so that none appears twice.
    names.retain(|name| context.nodes.find(name).is_none());
    names.extend(context.nodes.names().map(Into::into));
    let node = context.name;
    if !names.iter().any(|name| name.as_ref() == node) {
        // Look for a name that differs from this node's only in case or by its domain.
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

/// Reads `allow`. An empty result allows all sources.
pub fn allow(report: &mut Report, root: &Section<'_, Top>) -> Vec<Cidr> {
    let mut networks = Vec::new();
    for (text, spot) in root.field(&top::ALLOW).texts(report, "entries") {
        warn_if_unclear(report, &spot, text);
        let Some(network) = report.ok(&spot, address::cidr(text)) else { continue };
        // A bare `0.0.0.0` or `::` is a single address, and not the wildcard that the operator probably meant.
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
