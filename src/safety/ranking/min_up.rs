//! The min_up rule: what to publish when fewer than `min_up` servers are up and reachable. Removing all failed servers
//! could then leave the site without any address, so the setting `all_down` decides. For example, with `keep` the
//! published addresses stay, and with a list of addresses those are published instead. `choice.rs` calls the rule.

use super::choice::Chooser;
use super::instance::Instance;
use crate::safety::addresses::{self, Address, sorted, union};
use crate::safety::{AllDown, MinUp, Reason};

impl Chooser<'_> {
    /// Returns the set to publish, or `None` if there must be no run, and the reason. `set` and `held` are the result of
    /// judging each server by itself.
    pub(super) fn below_min_up(
        &self,
        set: &[Address],
        held: &[(Address, Reason)],
        good: usize,
        needed: usize,
    ) -> (Option<Vec<Address>>, Reason) {
        // Keeping an unknown or empty set would mean removing addresses, so then there is no run.
        let keep = |more: &[Address]| match self.published.map(|published| union(more, published)) {
            Some(kept) if !kept.is_empty() => (Some(kept), Reason::KeepLast { good, needed }),
            _ => (None, Reason::NothingToKeep { good, needed }),
        };
        // Case `min-up-undecided`: `all_down` waits for a server that may be good in seconds, as after a restart of
        // picored.
        let undecided = held.iter().any(|(_, reason)| is_brief(reason));
        let all = self.addresses_of(&|server| server.is_in_service() && !server.has_lost_address());

        match &self.policy.all_down {
            AllDown::All if !undecided && !all.is_empty() => {
                (Some(union(&all, self.published.unwrap_or_default())), Reason::MinUp { good, needed })
            }
            AllDown::Best => match self.best_rank().filter(|_| good == 0 && !undecided) {
                Some(set) => (Some(set), Reason::BestRank),
                None => keep(set),
            },
            AllDown::Keep | AllDown::All => keep(set),
            AllDown::Empty | AllDown::Fallback(_) if undecided => keep(&[]),
            AllDown::Empty => (Some(Vec::new()), Reason::MinUp { good, needed }),
            AllDown::Fallback(list) => {
                let list = list.iter().map(|&addr| Address { addr, node: "".into() });
                (Some(sorted(list.collect())), Reason::Fallback { good, needed })
            }
        }
    }

    /// Returns `set` without the *lost* addresses, at which their servers say that they can no longer be reached. Returns
    /// `None` if there must be no run.
    ///
    /// Somebody else may have a lost address by now, so no run writes it. That holds even if it counts as published,
    /// because after overlapping runs that is only a guess. But the server may only be behind a firewall. So a run that
    /// would just remove the address, and add no other, is not made. An address in `chosen` has a new owner, and is not
    /// lost.
    pub(super) fn without_lost(&self, set: Vec<Address>, chosen: &[Address]) -> Option<Vec<Address>> {
        let lost = addresses::difference(&self.addresses_of(&Instance::has_lost_address), chosen);
        let rest = addresses::difference(&set, &lost);
        let adds = !addresses::difference(&rest, self.published.unwrap_or_default()).is_empty();
        if rest.len() == set.len() || adds { Some(rest) } else { None }
    }
}

/// Whether a server that is held for this reason will soon be published or removed.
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
