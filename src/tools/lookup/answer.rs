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
    pub addresses: Vec<String>,
    pub ttl: u64,
    /// The name at the end of the chain of CNAMEs, if there is one. The other fields are then about that name.
    pub alias: Option<String>,
    /// Whether the addresses and the TTL are a proxy's. A failover then neither shows in them nor waits for that TTL.
    #[serde(rename = "proxied")]
    pub is_proxied: bool,
    /// Whether one of the types of address has got no answer.
    #[serde(skip)]
    pub(super) is_partial: bool,
    #[serde(skip)]
    pub(super) asked: Vec<NameServer>,
    /// The servers that have answered with authority, each once for every type of address that it answered for.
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

    /// For how long visitors still reach an address after its removal.
    pub(super) fn kept_secs(&self) -> u64 {
        if self.is_proxied { PROXY_SECS } else { self.ttl }
    }

    /// Whether the answer looks like that of Cloudflare's proxy. Only the API could say for sure: a plain record looks
    /// the same if it has the proxy's TTL and no address from the file.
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
