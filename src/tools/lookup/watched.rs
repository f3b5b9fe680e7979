//! Watches one DNS name until its name servers no longer answer with this server's addresses.
//!
//! `drain.rs` has one of these for each name during `maint run`. This file asks the questions, and `spread.rs` decides which
//! name servers are still waited for. `Why` is the daemon's reply to `picored why`, and tells which addresses this server has
//! and which of them stay published. A *kind* is a record type: A or AAAA.

use core::net::{IpAddr, SocketAddr};
use core::time::Duration;

use domain::base::Rtype;

use super::message::{A, AAAA, Reply};
use super::spread::{RemovalAnswer, Spread};
use super::{DnsClient, Managed, NameAnswer};
use crate::config::Config;
use crate::control::{Why, WhyApp};

/// One DNS name that is being watched.
pub struct Watched<'a> {
    /// The name that has the addresses, after following any CNAME.
    pub name: Managed<'a>,
    /// The answer from before the removal. Its TTL is the one that counts, because the handler may lower the TTL while
    /// it removes the address.
    pub before: NameAnswer,
    /// Which of the name's servers have confirmed the removal so far.
    pub spread: Spread,
    /// This server's addresses that must disappear from the answers.
    removed: Vec<IpAddr>,
}

impl<'a> Watched<'a> {
    /// Looks the name up before the removal. `None` if no name server answers in two tries.
    pub fn new(client: &mut DnsClient, name: &Managed<'a>) -> Option<Self> {
        let before = client.look_up_at(name, DnsClient::all_servers_of).or_else(|| {
            client.transport.forget_unresponsive();
            client.look_up_at(name, DnsClient::all_servers_of)
        })?;

        let name = name.renamed(before.alias.as_ref().unwrap_or(&name.name));
        let spread = Spread::new(before.asked.clone(), &before.answered);
        Some(Self { name, before, spread, removed: Vec::new() })
    }

    /// Works out which addresses must disappear when this server leaves the `drained` apps.
    pub fn find_removed(&mut self, why: &Why, drained: &[String]) {
        self.removed.clear();
        for app in &why.apps {
            if !drained.contains(&app.name) || !self.name.handler.has_app(&app.name) {
                continue;
            }
            self.removed.extend(removed_addresses(self.name.config, why, app));

            // `before.is_proxied` was a guess, made because the answer had no address from the configuration. The
            // daemon may know more of the servers' addresses. If the answer has one of those, there is no proxy.
            if app.addresses.iter().any(|known| self.before.addresses.contains(&known.address)) {
                self.before.is_proxied = false;
            }
        }
        self.removed.retain(|&addr| self.name.kinds().has(kind_of(addr)));
    }

    /// Asks the name servers that have not confirmed the removal yet. `now` counts from the beginning of the wait.
    pub fn ask(&mut self, client: &mut DnsClient, now: Duration) {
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
                // This name server may not have answered before the removal, and then its TTL is missing from `before`.
                self.before.ttl = self.before.ttl.max(ttl.into());
                return RemovalAnswer::Has(addr);
            }
            confirmed_kinds += usize::from(reply.is_authoritative);
        }

        // The removal is confirmed only by an authoritative answer to every question.
        if confirmed_kinds == by_kind.len() { RemovalAnswer::Removed } else { RemovalAnswer::NoAnswer }
    }

    /// Says which name server is still waited for, if any.
    pub fn obstacle(&self) -> Option<String> {
        if self.shows_removal() { self.spread.obstacle(&self.name.name) } else { None }
    }

    /// Whether the removal can be seen in DNS. It cannot behind a proxy, or if there is nothing to remove.
    pub fn shows_removal(&self) -> bool {
        !self.before.is_proxied && !self.removed.is_empty()
    }
}

/// This server's addresses for the app, except those that stay published, as when another server shares them.
fn removed_addresses(config: &Config, why: &Why, app: &WhyApp) -> Vec<IpAddr> {
    let own = app.addresses.iter().filter(|entry| entry.node == why.node);
    let mut addrs: Vec<IpAddr> = own.filter_map(|entry| entry.address.parse().ok()).collect();
    // `short` is set if the daemon has shortened its reply, which may then lack this server. So this server's addresses
    // from the configuration are added.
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

fn kind_of(addr: IpAddr) -> Rtype {
    if addr.is_ipv4() { A } else { AAAA }
}
