//! Step 4 of the ranking: chooses the addresses for one job.
//!
//! First each server is judged by itself (`server_choice.rs`). It is published, removed, or *held*: left as it is,
//! whether in DNS or not. Then the whole set is judged. If fewer than `min_up` of its servers are *good* (up, and found
//! neither silent nor unreachable), the setting `all_down` says what to publish instead (`min_up.rs`). Last, the backup
//! rule cuts the set to `publish_max` servers.

use core::time::Duration;
use std::rc::Rc;

use super::instance::Instance;
use crate::safety::addresses::{self, Address, Addresses, contains, union};
use crate::safety::{AllDown, AppPolicy, Decision, MinUp, Reason};
use crate::time::Instant;

/// Everything that the choice for one job depends on.
#[derive(Clone, Copy)]
pub struct Chooser<'a> {
    pub now: Instant,
    pub instances: &'a [Instance],
    /// The addresses that may be published now; `None` if unknown.
    pub published: Option<&'a [Address]>,
    /// What the whole cluster knows as published. The backup rule leaves these servers in place if it can.
    pub incumbents: &'a [Address],
    pub policy: &'a AppPolicy,
    pub node_down_after: Duration,
    /// This node sees a majority. Without one, a server that seems dead may only be on the other side of a split.
    pub has_majority: bool,
    /// The servers without a running picored that are published again if they answer a probe.
    pub recalled: &'a [Rc<str>],
    /// The site has just been down.
    pub follows_outage: bool,
}

/// Chooses the desired set for one job.
pub fn decide(chooser: &Chooser<'_>) -> Decision {
    let (set, mut decision) = chooser.each_address();
    let good = chooser.count_good(&set);
    let needed = chooser.policy.min_up.of(chooser.instances);

    if good >= needed {
        let kept = chooser.kept_beside(&set);
        let addresses = Vec::from_iter(kept.iter().map(|(address, _)| address.clone()));
        decision.desired = Some(union(&set, &addresses).into());
        decision.held.extend(kept);
    } else {
        let (desired, guard) = chooser.below_min_up(&set, &decision.held, good, needed);
        decision.desired = desired.and_then(|desired| chooser.without_lost(desired, &set)).map(Into::into);
        decision.guard = Some(guard);
    }

    if let Some(backup) = &chooser.policy.backup {
        backup.limit(chooser.instances, &set, chooser.incumbents, &mut decision);
    }
    let mut reasons = decision.held.iter().map(|(_, reason)| reason);
    // Without another guard, the first hold that handlers are told about becomes the guard.
    decision.guard = decision.guard.or_else(|| reasons.find(|reason| !reason.guard().is_empty()).cloned());
    decision
}

/// `withdraw_self`: the published set without the addresses of `me`, if it has any and enough good ones remain.
pub fn withdrawal(chooser: &Chooser<'_>, me: &str) -> Option<Addresses> {
    let own = chooser.instances.iter().find(|instance| *instance.node == *me);
    let is_own =
        |address: &Address| *address.node == *me || own.is_some_and(|own| own.addrs.contains(&address.addr));
    let published = chooser.published?;
    let rest: Addresses = published.iter().filter(|address| !is_own(address)).cloned().collect();
    let is_enough =
        !rest.is_empty() && chooser.count_good(&rest) >= chooser.policy.min_up.of(chooser.instances);

    let removes_any = rest.len() < published.len();
    if removes_any && is_enough && chooser.last_ipv4(&rest).is_empty() { Some(rest) } else { None }
}

impl Chooser<'_> {
    /// Whether the instance counts for `min_up`: it is alive and up, or has no checks but still answers.
    pub(super) fn counts_as_up(&self, instance: &Instance) -> bool {
        instance.is_good() || instance.serves_unchecked()
    }

    fn count_good(&self, set: &[Address]) -> usize {
        self.instances.iter().filter(|instance| self.counts_as_up(instance) && instance.is_in(set)).count()
    }

    /// The published addresses of failed servers that stay although `set` satisfies min_up.
    fn kept_beside(&self, set: &[Address]) -> Vec<(Address, Reason)> {
        let mut kept = Vec::new();
        for address in self.last_ipv4(set) {
            kept.push((address.clone(), Reason::LastIpv4 { node: address.node }));
        }

        for server in self.instances.iter().filter(|server| self.stays_in_outage(server)) {
            let node = server.node.clone();
            let reason = if server.is_recovering() {
                Reason::PassesAgain { node }
            } else {
                Reason::OthersWaver { node }
            };
            let published =
                server.addresses().filter(|own| contains(self.published.unwrap_or_default(), own.addr));
            kept.extend(published.map(|address| (address, reason.clone())));
        }
        kept
    }

    /// Case `last-ipv4`: the published IPv4 addresses stay while the good servers have only IPv6. Resolvers keep an
    /// answer without A records for the zone's negative TTL, often an hour.
    fn last_ipv4(&self, set: &[Address]) -> Vec<Address> {
        let keeps = matches!(self.policy.all_down, AllDown::Best | AllDown::Keep | AllDown::All)
            && self.policy.backup.is_none()
            && self.policy.min_up != MinUp::Count(0);
        if !keeps || self.has_good_ipv4(set) {
            return Vec::new();
        }
        // A server that has the turn counts too, because one that is down gets its turn even if it is the last with IPv4.
        let candidates = self.addresses_of(&|server| server.is_in_service() || server.has_turn);
        let mut kept = addresses::difference(&candidates, set);
        kept.retain(|address| {
            address.addr.is_ipv4() && self.published.is_none_or(|old| contains(old, address.addr))
        });
        kept
    }

    /// Whether `set` has an IPv4 address of a server that counts as up.
    fn has_good_ipv4(&self, set: &[Address]) -> bool {
        let mut good = self.instances.iter().filter(|server| self.counts_as_up(server));
        good.any(|server| server.addrs.iter().any(|addr| addr.is_ipv4() && contains(set, *addr)))
    }
}
