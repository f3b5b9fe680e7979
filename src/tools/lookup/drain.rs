//! Tells `maint run` when visitors no longer get this server's addresses. The wait for that is the *drain*.
//!
//! It has two parts. First every name server of each name must stop answering with the addresses
//! ([`Drain::still_answered`]). Then the resolvers' caches must expire ([`Drain::ttl`]). `Why` is the daemon's reply to
//! `picored why`, and tells which addresses this server has and which of them stay published.

use core::time::Duration;
use std::time::Instant;

use super::watched::Watched;
use super::{DnsClient, Managed, providers};
use crate::config::Config;
use crate::control::Why;

/// How long a zone's secondary servers may take to get a change, unless the provider is known to be slower.
const SPREAD_MAX: Duration = Duration::from_mins(10);
/// The time after which [`Drain::still_answered`] leaves the remaining names to its next call.
const CALL_TIME: Duration = Duration::from_secs(2);

/// Watches the name servers while this server's addresses are removed from DNS.
pub struct Drain<'a> {
    /// The apps that this server leaves.
    apps: Vec<String>,
    /// The DNS names of those apps, each with what its name servers have answered so far.
    names: Vec<Watched<'a>>,
    /// The index of the name to ask about next.
    next: usize,
    client: DnsClient,
    began: Instant,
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

        // `before` is the answer from before the removal. A single name without addresses is fine, and simply has no
        // visitors. But if no name has any, the wrong name servers were probably asked.
        if !names.is_empty() && names.iter().all(|name| name.before.addresses.is_empty()) {
            return Err(unknown(&managed[0]));
        }
        Ok(Self { apps: apps.to_vec(), names, next: 0, client, began: Instant::now() })
    }

    /// The longest wait for all name servers to have the change.
    pub fn spread_max(&self) -> Duration {
        let limits =
            self.names.iter().map(|watched| providers::patience(watched.name.handler).max(SPREAD_MAX));
        limits.max().unwrap_or_default()
    }

    /// Asks the name servers again. Returns a message about one that may still hand out a removed address, or `None` if
    /// the wait is over. A call takes up to about 5 s.
    pub fn still_answered(&mut self, why: &Why) -> Option<String> {
        for watched in &mut self.names {
            watched.find_removed(why, &self.apps);
        }

        // At the start of each round through the names, the name servers that did not answer get another chance.
        if self.next == 0 {
            self.client.transport.forget_unresponsive();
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

    /// A warning for the operator if some name servers never confirmed the removal, because they did not answer.
    pub fn warning(&self) -> Option<String> {
        // Names whose removal cannot be seen in DNS, as behind a proxy, were not asked about.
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
