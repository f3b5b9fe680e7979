//! Asks a zone's own name servers for the names that the handlers manage. A resolver's cache would hide both a change
//! and the real TTL. The commands, the daemon's children and `picored-dns` use this.
//!
//! A *managed* name is one in the `DNS_NAME` of a shared handler. A *kind* is a record type, such as A or AAAA. A name is
//! *proxied* if Cloudflare answers with its proxy's addresses in place of the servers'.
//!
//! The name servers to ask are chosen in one of three ways. `public_servers_of` gives those in the zone's NS records.
//! `servers_of` prefers the handler's `DNS_SERVER`, which gets the updates. `visitors_servers_of` prefers the public ones.

pub mod compare;
pub mod drain;
pub mod limits;
mod message;
pub mod others;
pub mod providers;
mod resolvers;
mod spread;
mod transport;
pub mod unmanaged;
mod zones;

use core::cell::LazyCell;
use core::net::{IpAddr, SocketAddr};
use core::time::Duration;
use std::path::Path;
use std::time::Instant;

use serde::Serialize;

use crate::collections::sorted_map::SortedMap;
use crate::config::Config;
use crate::delivery;
use crate::driver::disk::files;
use crate::membership::Target;
use message::{A, AAAA, Data, Record, Reply};
use providers::{PROXY_SECS, PROXY_TTL};
use transport::Transport;
use zones::NameServer;

const PORT: u16 = 53;
/// The default of `DNS_TTL` in the shipped handlers.
const TTL_DEFAULT: u32 = 60;
/// The time for all look-ups of [`ttls`]. The child that calls it has a minute in all.
const TTLS_TIME_MAX: Duration = Duration::from_secs(30);
/// The timeout for each try at a zone's own server.
const TIMEOUT: Duration = Duration::from_secs(1);
/// How many CNAMEs are followed.
const ALIASES_MAX: usize = 4;

/// A name in `DNS_NAME` of a handler that one node runs for all.
#[derive(Clone)]
pub struct Managed<'a> {
    config: &'a Config,
    pub handler: &'a delivery::Config,
    pub name: String,
}

/// The types of addresses to ask for.
#[derive(Clone, Copy)]
pub struct Kinds {
    pub a: bool,
    pub aaaa: bool,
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
    is_partial: bool,
    #[serde(skip)]
    asked: Vec<NameServer>,
    /// The servers that have answered with authority, each once for every type of address that it answered for.
    #[serde(skip)]
    answered: Vec<SocketAddr>,
    /// Each address in the replies, with the name server that gave it.
    #[serde(skip)]
    sources: Vec<(SocketAddr, IpAddr)>,
}

impl Managed<'_> {
    /// Another name, to be looked up with the same handler's settings.
    pub fn renamed(&self, name: &str) -> Self {
        Self { name: name.trim_end_matches('.').to_ascii_lowercase(), ..*self }
    }

    /// Whether the handler writes records of this address's type.
    pub fn has_type_of(&self, addr: IpAddr) -> bool {
        self.kinds().has(if addr.is_ipv4() { A } else { AAAA })
    }

    fn kinds(&self) -> Kinds {
        let types = variable(self.handler, "DNS_TYPES").trim();
        Kinds { a: types != "AAAA", aaaa: types != "A" }
    }

    /// Whether the answer looks like that of Cloudflare's proxy. Only the API could say for sure: a plain record looks
    /// the same if it has the proxy's TTL and no address from the file.
    fn is_proxied(&self, answer: &NameAnswer) -> bool {
        let has_server = server_addresses(self.config).into_iter().any(|addr| answer.has(addr));
        providers::name(self.handler) == "cloudflare" && answer.ttl == PROXY_TTL && !has_server
    }
}

impl Kinds {
    /// The numbers of these record types in a DNS message.
    fn numbers(self) -> impl Iterator<Item = u16> {
        [A, AAAA].into_iter().filter(move |&kind| self.has(kind))
    }

    fn has(self, kind: u16) -> bool {
        (kind == A && self.a) || (kind == AAAA && self.aaaa)
    }
}

/// All addresses that the file gives for the servers.
pub fn server_addresses(config: &Config) -> Vec<IpAddr> {
    let mut addrs = config.agent.publish.clone();
    for server in &config.servers {
        addrs.extend(server.apps.iter().flat_map(|(_, addrs)| addrs));
    }
    if config.servers.is_empty() {
        addrs.extend(config.agent.membership.join.iter().filter_map(Target::addr).map(|addr| addr.ip()));
    }
    addrs.sort_unstable();
    addrs.dedup();
    addrs
}

/// The names in `DNS_NAME` of all handlers that one node runs for the cluster.
pub fn managed(config: &Config) -> Vec<Managed<'_>> {
    let mut all = Vec::new();
    for handler in shared_handlers(config) {
        for name in variable(handler, "DNS_NAME").split_ascii_whitespace() {
            all.push(Managed { config, handler, name: name.trim_end_matches('.').to_ascii_lowercase() });
        }
    }
    all
}

fn shared_handlers(config: &Config) -> impl Iterator<Item = &delivery::Config> {
    config.agent.handlers.iter().filter(|handler| handler.mode.publishes() && handler.place.is_one())
}

/// Returns a function that says for how long visitors keep a removed address of an app. It loads the file only if it is
/// called. Without an answer, `DNS_TTL` counts.
pub fn ttls(path: &Path) -> impl FnMut(&str) -> u32 {
    let config = LazyCell::new(|| files::load(path).ok());
    let deadline = Some(Instant::now() + TTLS_TIME_MAX);
    let mut client = None;
    let mut known = SortedMap::<String, u32>::default();

    move |app| {
        let Some(config) = &*config else { return 0 };
        if let Some(&ttl) = known.get(app) {
            return ttl;
        }

        let client = client.get_or_insert_with(|| DnsClient { deadline, ..DnsClient::default() });
        let handlers = shared_handlers(config).filter(|handler| handler.has_app(app));
        let ttl = handlers.map(|handler| client.longest_ttl(config, handler)).max().unwrap_or(0);
        known.insert(app.into(), ttl);
        ttl
    }
}

/// The DNS client. It remembers where the name servers are and which of them do not answer, but never a managed name's
/// records.
pub struct DnsClient {
    transport: Transport,
    resolvers: Vec<SocketAddr>,
    /// The replies about name servers, by server, name and type.
    replies: SortedMap<String, Reply>,
    /// The C library's addresses, by host name and port.
    resolved: SortedMap<String, Vec<SocketAddr>>,
    /// The time after which no further question is sent.
    deadline: Option<Instant>,
    /// The longest timeout for one try, so that one dead server does not use up all the time.
    timeout_max: Duration,
}

/// Chooses the servers to ask about a name.
type FindServers = fn(&mut DnsClient, &Managed<'_>) -> Vec<NameServer>;

impl Default for DnsClient {
    fn default() -> Self {
        Self {
            transport: Transport::default(),
            resolvers: resolvers::all(),
            replies: SortedMap::default(),
            resolved: SortedMap::default(),
            deadline: None,
            timeout_max: Duration::MAX,
        }
    }
}

impl DnsClient {
    /// A client that sends no further question once `time` has passed.
    pub fn for_time(time: Duration) -> Self {
        Self { deadline: Some(Instant::now() + time), timeout_max: time / 8, ..Self::default() }
    }

    /// Extends the deadline by `time`. The timeout for each try stays the same.
    pub fn with_more_time(self, time: Duration) -> Self {
        Self { deadline: self.deadline.map(|deadline| deadline + time), ..self }
    }

    /// What the zone's public name servers have for this name, without following a CNAME. `None` unless each type has
    /// got an answer.
    pub fn public_records(&mut self, name: &str, kinds: Kinds) -> Option<NameAnswer> {
        let mut answer = NameAnswer { asked: self.public_servers_of(name), ..NameAnswer::default() };
        let is_whole = kinds.numbers().all(|kind| self.add_records(&mut answer, name, kind));
        is_whole.then_some(answer)
    }

    /// Looks up the name's addresses, and follows CNAMEs. Returns `None` if no server answers with authority.
    pub fn look_up(&mut self, name: &Managed<'_>) -> Option<NameAnswer> {
        self.look_up_at(name, Self::servers_of)
    }

    /// The target of the name's CNAME, as visitors see it.
    pub fn alias_of(&mut self, name: &Managed<'_>) -> Option<String> {
        let target = self.own_records(name, Self::visitors_servers_of)?.alias?;
        Some(name.renamed(&target).name)
    }

    fn look_up_at(&mut self, name: &Managed<'_>, servers: FindServers) -> Option<NameAnswer> {
        let mut answer = self.own_records(name, servers)?;
        let mut alias = None;
        for _ in 0..ALIASES_MAX {
            let Some(target) = answer.alias.as_ref().map(|target| name.renamed(target)) else { break };
            answer = self.own_records(&target, servers)?;
            alias = Some(target.name);
        }
        Some(NameAnswer { alias, is_proxied: name.is_proxied(&answer), ..answer })
    }

    /// Looks up the name's records, without following a CNAME.
    fn own_records(&mut self, name: &Managed<'_>, servers: FindServers) -> Option<NameAnswer> {
        let mut answer = NameAnswer { asked: servers(self, name), ..NameAnswer::default() };
        for kind in name.kinds().numbers() {
            answer.is_partial |= !self.add_records(&mut answer, &name.name, kind);
        }

        if answer.answered.is_empty() { None } else { Some(answer) }
    }

    /// Asks for one type of record, and adds the replies to `answer`. Returns whether a server has answered with
    /// authority.
    fn add_records(&mut self, answer: &mut NameAnswer, name: &str, kind: u16) -> bool {
        let before = answer.answered.len();
        for (server, reply) in self.ask(&answer.asked, name, kind) {
            if reply.is_authoritative {
                answer.add(server, &reply.records);
                answer.answered.push(server);
            }
        }
        answer.answered.len() > before
    }

    fn longest_ttl(&mut self, config: &Config, handler: &delivery::Config) -> u32 {
        let configured = variable(handler, "DNS_TTL").parse().unwrap_or(TTL_DEFAULT);

        let mut longest = None;
        for name in managed(config).iter().filter(|name| name.handler.name == handler.name) {
            let ttl = match self.look_up(name) {
                Some(answer) if answer.addresses.is_empty() => continue,
                Some(answer) => answer.kept_secs() as u32,
                None => configured,
            };
            longest = longest.max(Some(ttl));
        }
        longest.unwrap_or(configured)
    }

    fn ask(&mut self, servers: &[NameServer], name: &str, kind: u16) -> Vec<(SocketAddr, Reply)> {
        if !self.has_time() {
            return Vec::new();
        }
        let addrs: Vec<_> = servers.iter().map(|server| server.addr).collect();
        self.transport.ask(&addrs, name, kind, TIMEOUT.min(self.timeout_max))
    }

    pub fn has_time(&self) -> bool {
        self.deadline.is_none_or(|deadline| Instant::now() < deadline)
    }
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
    fn kept_secs(&self) -> u64 {
        if self.is_proxied { PROXY_SECS } else { self.ttl }
    }

    fn add(&mut self, server: SocketAddr, records: &[Record]) {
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

/// The name and the domains above it, without the top-level domain. For `www.example.com`, those are `www.example.com`
/// and `example.com`.
pub fn parents(mut name: &str) -> Vec<&str> {
    let mut all = Vec::new();
    while let Some((_, above)) = name.split_once('.') {
        all.push(name);
        name = above;
    }
    all
}

/// The value of a variable in the handler's environment. It is empty if the variable is not set.
pub fn variable<'a>(handler: &'a delivery::Config, name: &str) -> &'a str {
    handler.env.iter().find(|(its, _)| **its == *name).map_or("", |(_, value)| value)
}
