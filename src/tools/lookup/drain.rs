//! Tells `maint run` when visitors no longer get this server's addresses. The wait for that is the *drain*.
//!
//! It has two parts. First every name server of each name must stop answering with the addresses
//! ([`Drain::still_answered`]). Then the resolvers' caches must expire ([`Drain::ttl`]). `Why` is the daemon's reply to
//! `picored why`, and tells which addresses this server has and which of them stay published.

use core::net::{IpAddr, SocketAddr};
use core::time::Duration;
use std::time::Instant;

use super::message::{A, AAAA, Reply};
use super::spread::{RemovalAnswer, Spread};
use super::{DnsClient, Managed, NameAnswer, providers};
use crate::config::Config;
use crate::control::{Why, WhyApp};

/// How long a zone's secondary servers may take to follow, unless the provider is known to be slower.
const SPREAD_MAX: Duration = Duration::from_secs(600);
/// The time after which [`Drain::still_answered`] leaves the remaining names to its next call.
const CALL_TIME: Duration = Duration::from_secs(2);

/// Watches the name servers while this server's addresses are removed from DNS.
pub struct Drain<'a> {
    apps: Vec<String>,
    names: Vec<Watched<'a>>,
    /// The index of the name to ask about next.
    next: usize,
    client: DnsClient,
    began: Instant,
}

/// One DNS name that is being watched.
struct Watched<'a> {
    /// The name that has the addresses, after following any CNAME.
    name: Managed<'a>,
    /// The answer from before the removal. Its TTL is the one that counts, because the handler may lower the TTL while
    /// it removes the address.
    before: NameAnswer,
    /// Which of the name's servers have confirmed the removal so far.
    spread: Spread,
    /// This server's addresses that must disappear from the answers.
    removed: Vec<IpAddr>,
}

impl<'a> Drain<'a> {
    /// Looks up the apps' names. Call it before the server leaves DNS. The error says why the TTL is unknown.
    pub fn new(config: &'a Config, apps: &[String]) -> Result<Self, String> {
        let mut managed = super::managed(config);
        managed.retain(|name| apps.iter().any(|app| name.handler.has_app(app)));
        if managed.is_empty() && !apps.is_empty() {
            return Err("the TTL is unknown, because no handler has a DNS_NAME".into());
        }

        let unknown = |name: &Managed<'_>| format!("no name server tells the TTL of {}", name.name);
        let mut client = DnsClient::default();
        let mut names = Vec::new();
        for name in &managed {
            names.push(Watched::new(&mut client, name).ok_or_else(|| unknown(name))?);
        }

        // One name without addresses has no visitors. If none has any, the wrong servers were probably asked.
        if !names.is_empty() && names.iter().all(|name| name.before.addresses.is_empty()) {
            return Err(unknown(&managed[0]));
        }
        Ok(Self { apps: apps.to_vec(), names, next: 0, client, began: Instant::now() })
    }

    /// How long the name servers may take to follow.
    pub fn spread_max(&self) -> Duration {
        let limits =
            self.names.iter().map(|watched| providers::patience(watched.name.handler).max(SPREAD_MAX));
        limits.max().unwrap_or_default()
    }

    /// Names a name server that may still hand out a removed address. A call takes up to about 5 s.
    pub fn still_answered(&mut self, why: &Why) -> Option<String> {
        for watched in &mut self.names {
            watched.find_removed(why, &self.apps);
        }

        if self.next == 0 {
            self.client.transport.forget_silence();
        }
        let call = Instant::now();
        while self.next < self.names.len() && call.elapsed() < CALL_TIME {
            self.names[self.next].ask(&mut self.client, self.began.elapsed());
            self.next += 1;
        }
        if self.next == self.names.len() {
            self.next = 0;
        }

        self.names.iter().find_map(Watched::obstacle)
    }

    /// How long visitors keep an address after the name servers have dropped it. Call it once [`Self::still_answered`]
    /// has returned `None`.
    pub fn ttl(&self) -> Duration {
        Duration::from_secs(self.names.iter().map(|watched| watched.before.kept_secs()).max().unwrap_or(0))
    }

    /// A line for the operator if the wait has ended without some name servers.
    pub fn warning(&self) -> Option<String> {
        let asked = self.names.iter().filter(|watched| watched.shows_removal());
        let mut hosts: Vec<_> = asked.flat_map(|watched| watched.spread.unconfirmed_hosts()).collect();
        hosts.sort_unstable();
        hosts.dedup();

        if hosts.is_empty() {
            return None;
        }
        Some(format!("going on without the name servers that do not answer: {}", hosts.join(", ")))
    }
}

impl<'a> Watched<'a> {
    fn new(client: &mut DnsClient, name: &Managed<'a>) -> Option<Self> {
        let before = client.look_up_at(name, DnsClient::all_servers_of).or_else(|| {
            client.transport.forget_silence();
            client.look_up_at(name, DnsClient::all_servers_of)
        })?;

        let name = name.renamed(before.alias.as_ref().unwrap_or(&name.name));
        let spread = Spread::new(before.asked.clone(), &before.answered);
        Some(Self { name, before, spread, removed: Vec::new() })
    }

    fn find_removed(&mut self, why: &Why, drained: &[String]) {
        self.removed.clear();
        for app in
            why.apps.iter().filter(|app| drained.contains(&app.name) && self.name.handler.has_app(&app.name))
        {
            self.removed.extend(removed_addresses(self.name.config, why, app));

            // The first answer was taken for a proxy's if it had no address from the file. The daemon knows more addresses,
            // and one of those in the answer shows that there is no proxy.
            if app.addresses.iter().any(|known| self.before.addresses.contains(&known.address)) {
                self.before.is_proxied = false;
            }
        }
        self.removed.retain(|&addr| self.name.kinds().has(kind_of(addr)));
    }

    fn ask(&mut self, client: &mut DnsClient, now: Duration) {
        if self.obstacle().is_none() {
            return;
        }

        let servers = self.spread.unconfirmed();
        let mut by_kind = Vec::new();
        for kind in [A, AAAA] {
            if self.removed.iter().any(|&addr| kind_of(addr) == kind) {
                by_kind.push(client.ask(&servers, &self.name.name, kind));
            }
        }

        for server in servers {
            let answer = self.judge(server.addr, &by_kind);
            self.spread.handle_answer(now, server.addr, answer);
        }
    }

    /// What one name server's replies say about the removal. `by_kind` has all servers' replies for each type of
    /// address.
    fn judge(&mut self, server: SocketAddr, by_kind: &[Vec<(SocketAddr, Reply)>]) -> RemovalAnswer {
        let mut confirmed_kinds = 0;
        for (_, reply) in by_kind.iter().flatten().filter(|(from, _)| *from == server) {
            if let Some((addr, ttl)) = reply.addresses().find(|(addr, _)| self.removed.contains(addr)) {
                // This name server may have been silent before the removal, so its TTL is not counted yet.
                self.before.ttl = self.before.ttl.max(ttl.into());
                return RemovalAnswer::Has(addr);
            }
            confirmed_kinds += usize::from(reply.is_authoritative);
        }

        if confirmed_kinds == by_kind.len() { RemovalAnswer::Removed } else { RemovalAnswer::NoAnswer }
    }

    /// Says which name server is still waited for, if any.
    fn obstacle(&self) -> Option<String> {
        if self.shows_removal() { self.spread.obstacle(&self.name.name) } else { None }
    }

    /// Whether the removal can be seen in DNS. It cannot behind a proxy, or if there is nothing to remove.
    fn shows_removal(&self) -> bool {
        !self.before.is_proxied && !self.removed.is_empty()
    }
}

/// This server's addresses for the app, except those that stay published, as when another server shares them.
fn removed_addresses(config: &Config, why: &Why, app: &WhyApp) -> Vec<IpAddr> {
    let own = app.addresses.iter().filter(|entry| entry.node == why.node);
    let mut addrs: Vec<IpAddr> = own.filter_map(|entry| entry.address.parse().ok()).collect();
    // The daemon has shortened its reply, which may then lack this server. So the file's addresses are added.
    if why.short.is_some() {
        let in_file = config.servers.iter().find(|server| *server.name == *why.node);
        addrs.extend(in_file.map_or(&config.agent.publish[..], |server| server.addresses(&app.name)));
    }

    // An address stays if it is published now (`shown`), and the safety rules do not want it removed (`publish`).
    for kept in app.addresses.iter().filter(|entry| entry.shown == Some(true) && entry.publish != Some(false))
    {
        addrs.retain(|addr| addr.to_string() != kept.address);
    }
    addrs
}

fn kind_of(addr: IpAddr) -> u16 {
    if addr.is_ipv4() { A } else { AAAA }
}
