//! Finds the name servers of the zone that holds a name.
//!
//! There are three sources: this machine's resolvers, the *delegation* (the NS records that the parent zone has for the
//! zone), and the zone's own servers. The *public* servers are those that the first two name, and that visitors' resolvers
//! ask. The *primary* here is the handler's `DNS_SERVER`, which takes the updates and need not be public.

use super::answer::NameServer;
use super::hosts::{distinct, named};
use super::message::{Data, NS, Record, Reply};
use super::{DnsClient, Managed, PORT, parents, variable};

/// How many servers of the parent zone are tried.
const PARENTS_MAX: usize = 2;

impl DnsClient {
    /// Servers that know the name's records: the handler's `DNS_SERVER`, or else those of the zone.
    pub(super) fn servers_of(&mut self, name: &Managed<'_>) -> Vec<NameServer> {
        if !variable(name.handler, "DNS_SERVER").is_empty() {
            return self.primary(name);
        }
        self.public_servers_of(&name.name)
    }

    /// The zone's public servers, or `DNS_SERVER` if none is found.
    pub(super) fn visitors_servers_of(&mut self, name: &Managed<'_>) -> Vec<NameServer> {
        let public = self.public_servers_of(&name.name);
        if public.is_empty() { self.primary(name) } else { public }
    }

    /// The public servers of the zone that holds `name`. It tries the name itself, and then each domain above it.
    pub(super) fn public_servers_of(&mut self, name: &str) -> Vec<NameServer> {
        for zone in parents(name) {
            let hosts = self.public_hosts(zone);
            if !hosts.is_empty() {
                return self.with_addresses(&hosts, &[]);
            }
        }
        Vec::new()
    }

    /// The handler's `DNS_SERVER`, and every server that a visitor's resolver may ask.
    pub(super) fn all_servers_of(&mut self, name: &Managed<'_>) -> Vec<NameServer> {
        let primary = self.primary(name);
        let mut servers = Vec::new();

        // Go up from the name to the first domain that has name servers. That is its zone.
        for zone in parents(&name.name) {
            let mut hosts = [self.hosts_listed_by(&primary, zone), self.public_hosts(zone)].concat();
            if hosts.is_empty() {
                continue;
            }

            // A resolver's list may be out of date, and the zone's own list may differ from the delegation. So the
            // servers found so far are asked for their list, and the delegation is added too.
            let known = self.with_addresses(&hosts, &primary);
            hosts.extend(self.hosts_listed_by(&known, zone));
            hosts.extend(self.delegation(zone));
            servers = self.with_addresses(&hosts, &primary);
            break;
        }

        servers.extend(primary);
        distinct(servers)
    }

    /// The addresses of the handler's `DNS_SERVER`, if it has one.
    fn primary(&mut self, name: &Managed<'_>) -> Vec<NameServer> {
        let host = variable(name.handler, "DNS_SERVER");
        if host.is_empty() {
            return Vec::new();
        }
        let port = variable(name.handler, "DNS_PORT").parse().unwrap_or(PORT);
        named(host, self.system_addresses(host, port))
    }

    /// The host names of the zone's public name servers. There are none if `zone` is only a name within a zone.
    fn public_hosts(&mut self, zone: &str) -> Vec<String> {
        self.hosts_from_resolvers(zone).unwrap_or_else(|| self.delegation(zone))
    }

    /// Asks the resolvers for the zone's NS records. Returns `None` if no resolver knows whether this is a zone.
    fn hosts_from_resolvers(&mut self, zone: &str) -> Option<Vec<String>> {
        for resolver in self.resolvers.clone() {
            let Some(reply) = self.ask_once(resolver, zone, NS) else { continue };
            let hosts = hosts_in(&reply.records);
            if !hosts.is_empty() || denies_zone(&reply, zone) {
                return Some(hosts);
            }
        }
        None
    }

    /// The host names in the zone's delegation, from one of the parent zone's servers.
    fn delegation(&mut self, zone: &str) -> Vec<String> {
        let Some((_, parent)) = zone.split_once('.') else { return Vec::new() };

        for host in self.hosts_from_resolvers(parent).unwrap_or_default().iter().take(PARENTS_MAX) {
            let servers = named(host, self.addresses_of(host, &[]));
            if let Some((_, reply)) = self.ask(&servers, zone, NS).first() {
                return [hosts_in(&reply.records), hosts_in(&reply.referral)].concat();
            }
        }
        Vec::new()
    }

    /// Asks these servers for the zone's NS records, and returns the host names in them.
    fn hosts_listed_by(&mut self, servers: &[NameServer], zone: &str) -> Vec<String> {
        self.ask(servers, zone, NS).iter().flat_map(|(_, reply)| hosts_in(&reply.records)).collect()
    }
}

/// Whether the reply proves that `name` is not a zone. It does if it has a CNAME, or the SOA record of a domain above
/// `name` (RFC 2308, 3). An empty reply alone is no proof, because a local forwarder such as systemd-resolved may have
/// made it up.
fn denies_zone(reply: &Reply, name: &str) -> bool {
    let is_below = parents(name).iter().skip(1).any(|&zone| reply.zone.as_deref() == Some(zone));
    is_below || reply.records.iter().any(|record| matches!(record.data, Data::Alias(_)))
}

/// The host names in the NS records, in lower case and without the final dot.
fn hosts_in(records: &[Record]) -> Vec<String> {
    let mut hosts = Vec::new();
    for record in records {
        if let Data::NameServer(host) = &record.data {
            hosts.push(host.trim_end_matches('.').to_ascii_lowercase());
        }
    }
    hosts
}
