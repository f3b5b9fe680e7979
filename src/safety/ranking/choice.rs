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
    /// The addresses that are, or may be, in DNS at present. It is `None` if that is unknown.
    pub published: Option<&'a [Address]>,
    /// The addresses that the app's first shared job has published, or may have. All nodes know this set, so with
    /// `publish_max` they agree to keep these servers if they can.
    pub incumbents: &'a [Address],
    pub policy: &'a AppPolicy,
    /// How long a failed member's addresses stay in DNS.
    pub node_down_after: Duration,
    /// This node sees a majority. Without one, a server that seems dead may only be on the other side of a split.
    pub has_majority: bool,
    /// The servers whose picored has failed, and which the site needs back. Each is published again if its app answers
    /// a probe.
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
        // Enough servers are good. A few failed ones may still stay beside them.
        let kept = chooser.kept_beside(&set);
        let addresses = Vec::from_iter(kept.iter().map(|(address, _)| address.clone()));
        decision.desired = Some(union(&set, &addresses).into());
        decision.held.extend(kept);
    } else {
        // Too few are good, so `all_down` decides. Addresses that their servers have lost are never written.
        let (desired, guard) = chooser.below_min_up(&set, &decision.held, good, needed);
        decision.desired = desired.and_then(|desired| chooser.without_lost(desired, &set)).map(Into::into);
        decision.guard = Some(guard);
    }

    if let Some(backup) = &chooser.policy.backup {
        backup.limit(chooser.instances, &set, chooser.incumbents, &mut decision);
    }
    let mut reasons = decision.held.iter().map(|(_, reason)| reason);
    // If no rule has set a guard, the reason for a held address becomes it. Only a reason that has a value for
    // `PICORED_GUARD` qualifies.
    decision.guard = decision.guard.or_else(|| reasons.find(|reason| !reason.guard().is_empty()).cloned());
    decision
}

/// The set that a node without quorum publishes under `on_no_quorum: withdraw_self`: the published set without the
/// addresses of `me`. Returns `None` if `me` is not in that set, if too few good servers would remain, or if that would
/// remove the last working IPv4 address.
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
    /// Whether the instance counts for `min_up`: it is good, or its picored supplies no check results while the app
    /// answers this node's probes.
    pub(super) fn counts_as_up(&self, instance: &Instance) -> bool {
        instance.is_good() || instance.serves_unchecked()
    }

    /// How many of the servers in `set` count as up.
    fn count_good(&self, set: &[Address]) -> usize {
        self.instances.iter().filter(|instance| self.counts_as_up(instance) && instance.is_in(set)).count()
    }

    /// The published addresses of failed servers that stay although `set` satisfies min_up.
    fn kept_beside(&self, set: &[Address]) -> Vec<(Address, Reason)> {
        let mut kept = Vec::new();
        for address in self.last_ipv4(set) {
            kept.push((address.clone(), Reason::LastIpv4 { node: address.node }));
        }

        // In an outage that all servers may share, a failed one stays if it passes again, or if the others are not
        // fully well.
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
        // The rule applies only if the settings allow failed servers to stay, and do not limit the set by
        // `publish_max`.
        let keeps = matches!(self.policy.all_down, AllDown::Best | AllDown::Keep | AllDown::All)
            && self.policy.backup.is_none()
            && self.policy.min_up != MinUp::Count(0);
        if !keeps || self.has_good_ipv4(set) {
            return Vec::new();
        }
        // Servers in maintenance do not stay, except for one that has the turn. A server that is down is given its turn
        // even if it has the last IPv4 address, and that address must not be removed for it.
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
