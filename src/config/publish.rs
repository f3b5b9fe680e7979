//! Reads `publish`, the addresses that a server puts into DNS, and warns of likely mistakes in it.

use core::net::IpAddr;
use std::collections::BTreeSet;

use super::address::{self, Host};
use super::field::Field;
use super::file::Spot;
use super::hosts::host_name;
use super::report::Report;
use super::schema::top::{self, Top};
use super::section::Section;
use super::setting::List;
use crate::agent;

/// Reads a server's own `publish`, which may begin with a host name. The result has only the fixed addresses.
pub fn of_server(report: &mut Report, field: Field<'_, '_, List>) -> Vec<IpAddr> {
    let mut texts = field.texts(report, "addresses");
    for (_, spot) in texts.iter().skip(1).filter(|(text, _)| host_name(text).is_some()) {
        report.at(spot, "a host name must be the first in the list, and there can be only one");
    }
    let host = texts.first().and_then(|(text, _)| host_name(text));
    texts.retain(|(text, _)| host_name(text).is_none());

    let addresses = read(report, texts);
    report.show_list(
        field.key,
        host.map(String::from).into_iter().chain(addresses.iter().map(IpAddr::to_string)),
    );
    addresses
}

/// Reads a list of addresses to publish.
pub fn addresses(report: &mut Report, field: Field<'_, '_, List>) -> Vec<IpAddr> {
    let texts = field.texts(report, "addresses");
    let addresses = read(report, texts);
    report.show_list(field.key, &addresses);
    addresses
}

/// Parses the addresses. Invalid and repeated ones are reported and left out.
fn read(report: &mut Report, texts: Vec<(&str, Spot<'_>)>) -> Vec<IpAddr> {
    let (mut addresses, mut known) = (Vec::new(), BTreeSet::new());
    for (text, spot) in texts {
        let Some(ip) = report.ok(&spot, address::public_ip(text)) else { continue };
        if !known.insert(ip.to_string()) {
            report.at(&spot, "is the same address again; remove it");
            continue;
        }
        if address::is_private(ip) {
            report.warn(&spot, format!("{ip} is a private address"));
        }
        // The last group of an IPv6 address may have been meant as a port.
        if let Some(how) = address::unclear_port(text) {
            report.warn(&spot, format!("{how}, but no port is allowed here"));
        }
        addresses.push(ip);
    }
    addresses
}

/// Warns if `publish` seems to list other servers' addresses too. This server would keep those in DNS even after their
/// own server has died.
pub fn warn_of_other_servers(report: &mut Report, root: &Section<'_, Top>, addresses: &[IpAddr]) {
    let ipv4 = addresses.iter().filter(|ip| ip.is_ipv4()).count();
    let ipv6 = addresses.len() - ipv4;
    if ipv4 <= 1 && ipv6 <= 1 {
        return;
    }

    // Count the published addresses that are also in `join`. The mistakes in `join` are reported elsewhere.
    let joins = root.field(&top::JOIN).list(&mut Report::default());
    let hosts = joins.iter().filter_map(|spot| address::host_port(spot.value.text()?).ok());
    let is_joined = |ip: &&IpAddr| hosts.clone().any(|(host, _)| host == Host::Ip(**ip));
    let joined_ipv4 = addresses.iter().filter(|ip| ip.is_ipv4()).filter(is_joined).count();
    let joined_ipv6 = addresses.iter().filter(|ip| ip.is_ipv6()).filter(is_joined).count();
    // A server usually has one address of each family in `join`. Two of the same family suggest two servers.
    if joined_ipv4 > 1 || joined_ipv6 > 1 {
        let text = "lists several servers from \"join\"; list only this server's own addresses";
        root.field(&top::PUBLISH).warn(report, text);
    }
}

/// Returns a warning if a private address would end up in DNS by default. Without `publish`, handlers publish
/// `advertise`, the node's gossip address. Loopback gets no warning, because it is used for experiments.
pub fn private_default(agent: &agent::Config, advertise: IpAddr) -> Option<String> {
    let uses_gossip_address = agent.publish.is_empty()
        && agent.apps.iter().any(|app| app.publish.is_empty() && app.check.is_served());
    let has_publishing_handler = agent.handlers.iter().any(|handler| handler.mode.publishes());
    let is_private = address::is_private(advertise) && !advertise.is_loopback();

    (uses_gossip_address && has_publishing_handler && is_private).then(|| {
        format!(
            "is not set, so handlers would publish this node's gossip address, {advertise}, which is \
             private; list the public address, or this one if you want it published"
        )
    })
}
