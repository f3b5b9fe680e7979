//! The min_up rule: what to publish when fewer than `min_up` servers are up and reachable. Removing all failed servers
//! could then leave the site without any address, so the setting `all_down` decides. For example, with `keep` the
//! published addresses stay, and with a list of addresses those are published instead. `choice.rs` calls the rule.

use super::choice::Chooser;
use super::instance::{Addressing, Instance};
use super::need::can_do_without;
use super::verdict::Rank;
use crate::safety::addresses::{self, Address, sorted, union};
use crate::safety::{AllDown, MinUp, Reason};

impl Chooser<'_> {
    /// Returns the set to publish, or `None` if there must be no run, and the reason. `set` and `held` come from
    /// judging each server by itself: the addresses to publish, and those to leave as they are. `good` servers are up
    /// and reachable, and `min_up` asks for `needed`.
    pub(super) fn below_min_up(
        &self,
        set: &[Address],
        held: &[(Address, Reason)],
        good: usize,
        needed: usize,
    ) -> (Option<Vec<Address>>, Reason) {
        // `keep` gives the published addresses plus `more`. If the published set is unknown or the result is empty,
        // writing it could remove addresses from DNS, so then there is no run.
        let published = self.published.map(|published| self.without_doubtful_failures(published, set));
        let keep = |more: &[Address]| match published.as_ref().map(|published| union(more, published)) {
            Some(kept) if !kept.is_empty() => (Some(kept), Reason::KeepLast { good, needed }),
            _ => (None, Reason::NothingToKeep { good, needed }),
        };
        // Case `min-up-undecided`: some server may be up within seconds, as after a restart of its picored. Until that
        // is decided, the published addresses stay, whatever `all_down` says.
        let undecided = held.iter().any(|(_, reason)| is_brief(reason));
        let all = self.addresses_of(&|server| server.is_in_service() && !server.has_lost_address());

        match &self.policy.all_down {
            AllDown::All if !undecided && !all.is_empty() => {
                (Some(union(&all, self.published.unwrap_or_default())), Reason::MinUp { good, needed })
            }
            // While no server at all is up, publish those that fail in the least bad way.
            AllDown::Best => match self.best_rank().filter(|_| good == 0 && !undecided) {
                Some(set) => (Some(set), Reason::BestRank),
                None => keep(set),
            },
            AllDown::Keep | AllDown::All => keep(set),
            AllDown::Empty | AllDown::Fallback(_) if undecided => keep(&[]),
            AllDown::Empty => (Some(Vec::new()), Reason::MinUp { good, needed }),
            AllDown::Fallback(list) => {
                // Fallback addresses belong to no node.
                let list = list.iter().map(|&addr| Address { addr, node: "".into() });
                (Some(sorted(list.collect())), Reason::Fallback { good, needed })
            }
        }
    }

    /// Case `doubt-failed`: keeping a failed server that is in doubt could add it again, so it goes if enough others may
    /// serve. `chosen` are the addresses that the servers' own verdicts keep in DNS.
    fn without_doubtful_failures(&self, published: &[Address], chosen: &[Address]) -> Vec<Address> {
        let may_serve =
            |server: &Instance| server.verdict().rank() <= Rank::Impaired || server.is_recovering();
        let goes = |server: &Instance| {
            server.is_in_doubt
                && !may_serve(server)
                && !server.is_in(chosen)
                && can_do_without(server, self.instances, self.policy, &may_serve)
        };
        addresses::difference(published, &self.addresses_of(&goes))
    }

    /// Returns `set` without the *lost* addresses, at which their servers say that they can no longer be reached. Returns
    /// `None` if there must be no run.
    ///
    /// Somebody else may have a lost address by now, so no run may write it. That is so even if we believe that it is
    /// published already, because after overlapping runs that belief is only a guess.
    ///
    /// On the other hand, the server may still have the address, and only be behind a firewall. So no run is made just
    /// to remove it: if the set has a lost address and adds no new one, the result is `None`. That does not hold for
    /// an address from which its server has moved, which is removed as long as any other remains.
    ///
    /// `chosen` are the addresses that the servers' own verdicts put into DNS. One of those has a new owner, and is not
    /// lost.
    pub(super) fn without_lost(&self, set: Vec<Address>, chosen: &[Address]) -> Option<Vec<Address>> {
        let lost = addresses::difference(&self.addresses_of(&Instance::has_lost_address), chosen);
        let mut rest = addresses::difference(&set, &lost);
        if rest.len() == set.len() && !rest.iter().any(|address| self.is_left_behind(address)) {
            return Some(rest);
        }

        let published = self.published.unwrap_or_default();
        rest.retain(|address| !self.is_left_behind(address));
        let adds = !addresses::difference(&rest, published).is_empty();
        let removes_left = !rest.is_empty() && published.iter().any(|address| self.is_left_behind(address));
        if adds || removes_left { Some(rest) } else { None }
    }

    /// Whether the address was that of a server with a changing address, which has moved since.
    fn is_left_behind(&self, address: &Address) -> bool {
        let has_moved =
            |server: &Instance| server.node == address.node && server.addressing != Addressing::Fixed;
        self.instances.iter().any(has_moved)
            && !self.instances.iter().any(|server| server.addrs.contains(&address.addr))
    }
}

/// Whether a server that is held for this reason will soon be published or removed. The exceptions are servers that
/// supply no check results and stay as long as they answer probes.
fn is_brief(reason: &Reason) -> bool {
    !matches!(
        reason,
        Reason::StillServes { .. }
            | Reason::Untried { .. }
            | Reason::Dropped { .. }
            | Reason::TagsMissing { .. }
    )
}

impl MinUp {
    /// The number of good instances needed. A percentage needs at least one, even if all are in maintenance.
    pub fn of(self, instances: &[Instance]) -> usize {
        match self {
            Self::Count(count) => usize::try_from(count).unwrap_or(usize::MAX),
            Self::Percent(percent) => {
                let known = instances.iter().filter(|instance| instance.is_in_service()).count();
                (known * usize::from(percent)).div_ceil(100).max(1)
            }
        }
    }
}
