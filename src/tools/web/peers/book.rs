//! Decides where the other servers are, and which addresses get a lease. This file does no I/O.

use core::net::IpAddr;
use std::collections::{BTreeMap, BTreeSet};

use crate::config::{Config, Server};
use crate::control::Member;
use crate::membership::State;
use crate::tools::roster::{self, all_addresses};
use crate::tools::web::facts::book::{Advance, PeerBook};
use crate::tools::web::facts::learned::Learned;
use crate::tools::web::facts::plan::HandOverPlan;
use crate::tools::web::hand_over::sites::current_peers;
use crate::tools::web::render::relay::PEERS_MAX;
use crate::tools::web::renewals::relay_addresses;

/// How long a new server has for getting its first certificate and joining.
const ADVANCE_SECS: u64 = 3 * 86_400;
/// The same for a server with version 0.10, which shows no secret. The daemon renews it at least every ten minutes.
const UPGRADE_SECS: u64 = 3_600;
/// The purpose for which the secret is derived from a gossip key.
const PURPOSE: &[u8; 12] = b"picored web1";

/// What this server knows now.
pub struct Sighting<'a> {
    /// The plan as it was written. Deploy writes it before the configuration, so it may have a newer server.
    pub plan: &'a HandOverPlan,
    /// The configuration, with the servers that `members` add.
    pub config: Option<&'a Config>,
    pub members: &'a [Member],
    /// Unset while the daemon may have yet to learn of some members.
    pub is_complete: bool,
    pub learned: &'a Learned,
    /// Whether a server of this name has ever been a member.
    pub has_history: &'a dyn Fn(&str) -> bool,
    /// The time in seconds since 1970.
    pub now: u64,
}

impl Sighting<'_> {
    /// The book that follows `former`, and the addresses at which the daemon hears a server.
    pub fn next_book(&self, former: Option<&PeerBook>) -> (PeerBook, BTreeSet<IpAddr>) {
        // A suspect loses little with its lease, because it can still show the certificate and the secret.
        let heard = self.heard_from(|member| member.state == State::Alive);
        let mut book = former.cloned().unwrap_or_default();
        if let Some(config) = self.config {
            book.secrets = secrets(config);
        }

        let (listed, unfixed) = self.relay_addresses();
        book.advances = self.advances(former, &listed);
        book.listed = listed.iter().copied().collect();

        let may_lack_servers =
            !self.is_complete && self.config.is_none_or(|config| !roster::is_fixed(config));
        let mut relayed = [listed, unfixed].concat();
        if may_lack_servers {
            relayed.extend(&book.relayed);
        } else {
            book.senders.clear();
        }
        // A server without a lease is probably dead, and would delay the others.
        relayed.sort_by_key(|addr| (!heard.contains(addr), !book.advances.contains_key(addr)));
        let mut seen = BTreeSet::new();
        book.relayed = relayed.into_iter().filter(|addr| seen.insert(*addr)).take(PEERS_MAX).collect();

        book.senders.extend(self.plan.peers.iter().map(|peer| peer.addr));
        book.senders.extend(self.with_sources(self.others().flat_map(all_addresses).collect()));
        book.own = self.with_sources(self.own().into_iter().flat_map(all_addresses).collect());
        book.own.extend(self.plan.addr().filter(|_| self.own().is_none()));
        self.update_sites(&mut book, may_lack_servers);
        (book, heard)
    }

    fn update_sites(&self, book: &mut PeerBook, may_lack_servers: bool) {
        let former = core::mem::take(&mut book.sites);
        let (Some(config), Some(own)) = (self.config, self.own()) else { return };
        for app in self.plan.sites.iter().map(|site| &site.app) {
            let peers = former.get(app).map(|site| &site.peers);
            let Some(mut site) = current_peers(config, own, peers.map_or(&[], |peers| peers), app) else {
                continue;
            };
            if may_lack_servers && let Some(peers) = peers {
                site.peers.clone_from(peers);
            }
            book.sites.insert(app.clone(), site);
        }
    }

    /// The addresses at which the relay can ask: the fixed ones, and the others.
    fn relay_addresses(&self) -> (Vec<IpAddr>, Vec<IpAddr>) {
        let (mut listed, mut unfixed) = (self.plan.relayed.clone(), Vec::new());
        let known = self.config.zip(self.own()).and_then(|(config, own)| relay_addresses(config, own));
        for (server, addr) in known.unwrap_or_default() {
            if server.is_fixed() { listed.push(addr) } else { unfixed.push(addr) }
        }
        (listed, unfixed)
    }

    /// The leases of the `listed` addresses that have yet to join, and those of the members that show no secret.
    fn advances(&self, former: Option<&PeerBook>, listed: &[IpAddr]) -> BTreeMap<IpAddr, Advance> {
        let joined = roster::addresses_of_all(self.members);
        let mut advances = BTreeMap::new();
        for &addr in listed.iter().filter(|addr| !joined.contains(addr)) {
            let advance = match former {
                Some(former) if former.listed.contains(&addr) => former.advances.get(&addr).copied(),
                _ => Some(Advance { until: self.now + ADVANCE_SECS, is_inherited: former.is_none() }),
            };
            if let Some(advance) = advance
                && advance.until > self.now
                && !(advance.is_inherited && self.was_member(addr))
            {
                advances.insert(addr, advance);
            }
        }

        // Their hand-over must outlast the restarts of an upgrade.
        let lacks_secret =
            |member: &Member| member.version.as_ref().is_some_and(|version| version.starts_with("0.10."));
        for addr in self.heard_from(lacks_secret) {
            advances.insert(addr, Advance { until: self.now + UPGRADE_SECS, is_inherited: false });
        }
        advances
    }

    fn was_member(&self, addr: IpAddr) -> bool {
        let mut servers = self.others().filter(|server| all_addresses(server).any(|own| own == addr));
        servers.any(|server| (self.has_history)(&server.name))
    }

    /// The addresses that the configuration and a running member agree on, for the chosen members.
    fn heard_from(&self, is_chosen: impl Fn(&Member) -> bool) -> BTreeSet<IpAddr> {
        let chosen = self.members.iter().filter(|member| is_chosen(member));
        let by_name = BTreeMap::from_iter(chosen.map(|member| (&*member.name, member)));
        let pairs = self.others().filter_map(|server| Some((server, *by_name.get(&*server.name)?)));
        self.with_sources(
            pairs.flat_map(|(server, member)| roster::proved_addresses(server, member)).collect(),
        )
    }

    /// Adds the addresses from which deploy has seen these servers connect.
    fn with_sources(&self, mut addrs: BTreeSet<IpAddr>) -> BTreeSet<IpAddr> {
        let sources = self.learned.sources.iter().filter(|source| addrs.contains(&source.server));
        let sources = Vec::from_iter(sources.map(|source| source.addr));
        addrs.extend(sources);
        addrs
    }

    fn servers(&self) -> impl Iterator<Item = &Server> {
        self.config.iter().flat_map(|config| &config.servers)
    }

    fn own(&self) -> Option<&Server> {
        self.servers().find(|server| *server.name == *self.plan.node)
    }

    fn others(&self) -> impl Iterator<Item = &Server> {
        self.servers().filter(|server| *server.name != *self.plan.node)
    }
}

/// A secret for each gossip key, the first key's first. A cluster without keys has one that everybody knows.
fn secrets(config: &Config) -> Vec<String> {
    let keys = &config.agent.membership.keys.keys;
    if keys.is_empty() { vec!["0".repeat(32)] } else { keys.iter().map(|key| key.derive(PURPOSE)).collect() }
}

#[cfg(test)]
mod tests;
