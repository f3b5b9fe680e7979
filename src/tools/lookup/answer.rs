//! What a zone's name servers say about one name, collected from the replies of all of them.
//!
//! A name is *proxied* if Cloudflare answers with its proxy's addresses in place of the servers'.

use core::net::{IpAddr, SocketAddr};

use serde::Serialize;

use super::managed::{Managed, server_addresses};
use super::message::{Data, Record};
use super::providers::{self, PROXY_SECS, PROXY_TTL};

/// One address of a name server.
#[derive(Clone)]
pub struct NameServer {
    pub host: String,
    pub addr: SocketAddr,
}

/// What a name's servers answer, taken together.
#[derive(Default, Serialize)]
pub struct NameAnswer {
    /// The addresses that any of the name servers gave, each once.
    pub addresses: Vec<String>,
    /// The longest TTL of those addresses, in seconds.
    pub ttl: u64,
    /// The name at the end of the chain of CNAMEs, if there is one. The other fields are then about that name.
    pub alias: Option<String>,
    /// Whether the addresses and the TTL are those of Cloudflare's proxy. A failover then does not change these
    /// addresses, and does not have to wait for this TTL.
    #[serde(rename = "proxied")]
    pub is_proxied: bool,
    /// Set if A or AAAA records were asked for, and no name server answered that question.
    #[serde(skip)]
    pub(super) is_partial: bool,
    /// The name servers that were asked.
    #[serde(skip)]
    pub(super) asked: Vec<NameServer>,
    /// The name servers that have answered with authority. One that has answered for both A and AAAA is listed twice.
    #[serde(skip)]
    pub(super) answered: Vec<SocketAddr>,
    /// Each address in the replies, with the name server that gave it.
    #[serde(skip)]
    pub(super) sources: Vec<(SocketAddr, IpAddr)>,
}

impl NameAnswer {
    /// The host name and address of each server that was asked.
    pub fn name_servers(&self) -> impl Iterator<Item = (&str, IpAddr)> {
        self.asked.iter().map(|server| (&*server.host, server.addr.ip()))
    }

    pub fn has(&self, addr: IpAddr) -> bool {
        self.addresses.contains(&addr.to_string())
    }

    /// For how many seconds visitors still reach an address after its removal.
    pub(super) fn kept_secs(&self) -> u64 {
        if self.is_proxied { PROXY_SECS } else { self.ttl }
    }

    /// Whether the answer looks like that of Cloudflare's proxy: it has the proxy's TTL, and none of the servers'
    /// addresses from the configuration. A plain record can look the same, and only Cloudflare's API could tell them
    /// apart.
    pub(super) fn looks_proxied(&self, name: &Managed<'_>) -> bool {
        let has_server = server_addresses(name.config).into_iter().any(|addr| self.has(addr));
        providers::name(name.handler) == "cloudflare" && self.ttl == PROXY_TTL && !has_server
    }

    /// Adds the records of one server's reply.
    pub(super) fn add(&mut self, server: SocketAddr, records: &[Record]) {
        for record in records {
            if let Data::Alias(target) = &record.data {
                self.alias = Some(target.clone());
            }
            let Data::Address(addr) = record.data else { continue };
            self.sources.push((server, addr));
            if !self.has(addr) {
                self.addresses.push(addr.to_string());
            }
            self.ttl = self.ttl.max(record.ttl.into());
        }
    }
}
