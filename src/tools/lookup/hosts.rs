//! Finds the addresses of name servers, whose host names `zones.rs` has found.
//!
//! The answer should be what a visitor's resolver gets, so /etc/hosts is used only as a last resort. A *stub* is a
//! forwarder on this machine, such as systemd-resolved, which may make up answers from that file.
//!
//! The parameter `primary` is the name server to which the handler sends its updates (`DNS_SERVER`), or empty. It is
//! asked for the addresses too.

use core::net::{IpAddr, SocketAddr};
use core::time::Duration;
use std::net::ToSocketAddrs;

use domain::base::Rtype;

use super::answer::NameServer;
use super::message::{A, AAAA, Reply};
use super::{DnsClient, PORT};

/// The timeout for each try at a resolver, which may have to ask several servers itself.
const RESOLVER_TIMEOUT: Duration = Duration::from_secs(2);
/// How many name servers of one zone are used. The root zone has 13.
const HOSTS_MAX: usize = 16;
/// How many addresses of one name server are used. Cloudflare's have six.
const ADDRESSES_MAX: usize = 16;

impl DnsClient {
    /// All addresses of these hosts, each once.
    pub(super) fn with_addresses(&mut self, hosts: &[String], primary: &[NameServer]) -> Vec<NameServer> {
        let mut hosts = hosts.to_vec();
        hosts.sort();
        hosts.dedup();

        let mut servers = Vec::new();
        for host in hosts.iter().take(HOSTS_MAX) {
            servers.extend(named(host, self.addresses_of(host, primary)));
        }
        distinct(servers)
    }

    /// The addresses of a name server, from the resolvers and from `primary`. The C library is asked last, because it
    /// reads /etc/hosts, which visitors do not see.
    pub(super) fn addresses_of(&mut self, host: &str, primary: &[NameServer]) -> Vec<SocketAddr> {
        let mut addrs = Vec::new();
        for resolver in self.resolvers.clone() {
            addrs = self.addresses_from(resolver, host);
            // A loopback address is dropped, because a stub has probably taken it from /etc/hosts.
            addrs.retain(|addr| !addr.ip().is_loopback());
            if !addrs.is_empty() {
                break;
            }
        }
        for server in primary {
            addrs.extend(self.addresses_from(server.addr, host));
        }

        if addrs.is_empty() { self.system_addresses(host, PORT) } else { addrs }
    }

    /// Asks one server for the host's IPv4 and IPv6 addresses.
    fn addresses_from(&mut self, server: SocketAddr, host: &str) -> Vec<SocketAddr> {
        let replies = [A, AAAA].map(|kind| self.ask_once(server, host, kind));
        replies
            .iter()
            .flatten()
            .flat_map(Reply::addresses)
            .map(|(addr, _)| SocketAddr::new(addr, PORT))
            .collect()
    }

    /// Asks the C library for the host's addresses, and keeps the answer.
    pub(super) fn system_addresses(&mut self, host: &str, port: u16) -> Vec<SocketAddr> {
        // The C library cannot be given a deadline. If the first resolver is known to be dead, the library would wait
        // for it too. So a client with short timeouts does not ask the library, unless `host` is an address and needs
        // no resolver.
        let would_hang = self.resolvers.first().is_some_and(|&first| self.transport.is_unresponsive(first));
        let is_in_a_hurry = self.timeout_max < RESOLVER_TIMEOUT;
        let needs_resolver = host.parse::<IpAddr>().is_err();
        if would_hang && is_in_a_hurry && needs_resolver {
            return Vec::new();
        }

        let key = format!("{host} {port}");
        if self.resolved.get(&key).is_none() && self.has_time() {
            let addrs = (host, port).to_socket_addrs().into_iter().flatten().collect();
            self.resolved.insert(key.clone(), addrs);
        }
        self.resolved.get(&key).cloned().unwrap_or_default()
    }

    /// Asks one server, and keeps the reply, because many names share their zone or its servers.
    pub(super) fn ask_once(&mut self, server: SocketAddr, name: &str, kind: Rtype) -> Option<Reply> {
        let key = format!("{server} {name} {kind}");
        if self.replies.get(&key).is_none() && self.has_time() {
            let (_, reply) =
                self.transport.ask(&[server], name, kind, RESOLVER_TIMEOUT.min(self.timeout_max)).pop()?;
            self.replies.insert(key.clone(), reply);
        }
        self.replies.get(&key).cloned()
    }
}

/// Pairs a host's name with each of its addresses.
pub fn named(host: &str, addrs: Vec<SocketAddr>) -> Vec<NameServer> {
    addrs.into_iter().take(ADDRESSES_MAX).map(|addr| NameServer { host: host.into(), addr }).collect()
}

/// Sorts the servers by address, and keeps one for each.
pub fn distinct(mut servers: Vec<NameServer>) -> Vec<NameServer> {
    servers.sort_by_key(|server| server.addr);
    servers.dedup_by_key(|server| server.addr);
    servers
}
