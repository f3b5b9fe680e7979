//! Reads `publish`, the addresses that a server puts into DNS, and warns of likely mistakes in it.

use core::net::IpAddr;
use std::collections::BTreeSet;

use super::address::{self, Host};
use super::field::Field;
use super::report::Report;
use super::schema::top::{self, Top};
use super::section::Section;
use super::setting::List;
use crate::agent;

/// Reads a list of addresses to publish.
pub fn addresses(report: &mut Report, field: Field<'_, '_, List>) -> Vec<IpAddr> {
    let (mut addresses, mut known) = (Vec::new(), BTreeSet::new());
    for (text, spot) in field.texts(report, "addresses") {
        let Some(ip) = report.ok(&spot, address::public_ip(text)) else { continue };
        if !known.insert(ip.to_string()) {
            report.at(&spot, "is the same address again; remove it");
            continue;
        }
        if address::is_private(ip) {
            report.warn(&spot, format!("{ip} is a private address"));
        }
        if let Some(how) = address::unclear_port(text) {
            report.warn(&spot, format!("{how}, but no port is allowed here"));
        }
        addresses.push(ip);
    }
    report.show_list(field.key, &addresses);
    addresses
}

/// Warns if `publish` seems to list all servers. A dead server's address would then stay published.
pub fn warn_of_other_servers(report: &mut Report, root: &Section<'_, Top>, addresses: &[IpAddr]) {
    let ipv4 = addresses.iter().filter(|ip| ip.is_ipv4()).count();
    if ipv4.max(addresses.len() - ipv4) <= 1 {
        return;
    }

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

/// Returns a warning if handlers would publish a private gossip address by default. Loopback is exempt
/// because it is used for experiments.
pub fn private_default(agent: &agent::Config, advertise: IpAddr) -> Option<String> {
    let is_published = agent.publish.is_empty()
        && agent.apps.iter().any(|app| app.publish.is_empty() && app.check.is_served())
        && agent.handlers.iter().any(|handler| handler.mode.publishes());
    (is_published && address::is_private(advertise) && !advertise.is_loopback()).then(|| {
        format!(
            "is not set, so handlers would publish this node's gossip address, {advertise}, which is \
             private; list the public address, or this one if you want it published"
        )
    })
}
