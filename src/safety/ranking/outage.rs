//! The part of the choice for an outage that the servers may share, such as that of their database.

use super::choice::Facts;
use super::instance::Instance;
use super::site::can_do_without;
use super::verdict::{Rank, Verdict};
use crate::check::AppState;
use crate::safety::AllDown;
use crate::safety::addresses::{self, Address, contains, has_instance, sorted, union};

impl Facts<'_> {
    /// The published addresses that stay because the servers notice a shared outage seconds apart. At its beginning, all
    /// that are still up have failed their last check. At its end, some pass again and are about to end their hold.
    pub(super) fn sharing_outage(&self) -> Vec<Address> {
        let mut good = self.instances.iter().filter(|instance| self.is_good(instance)).peekable();
        let is_beginning = good.peek().is_some() && good.all(Instance::is_beginning_to_fail);
        let stays = |instance: &Instance| match instance.verdict() {
            // Case `outage-ends`: a published server that passes again stays.
            Verdict::Recovered | Verdict::Flapping => true,
            // Case `outage-begins`: one that gives errors stays while all that are up have failed a check.
            Verdict::Failing => is_beginning,
            _ => false,
        };
        if self.policy.all_down != AllDown::Best || !self.instances.iter().any(stays) {
            return Vec::new();
        }

        let mut staying = self.addresses_of(&stays);
        staying.retain(|address| contains(self.published.unwrap_or_default(), address.addr));
        staying
    }

    /// The last step of the ranking: while no server is up, all of the best rank are published. They usually share a
    /// fault, and the one that has noticed it last could not carry all visitors afterwards. Returns `None` if that
    /// changes nothing.
    pub(super) fn best_rank(&self) -> Option<Vec<Address>> {
        let published = self.published?;
        let rank = |instance: &Instance| instance.verdict().rank();
        let inside = || self.instances.iter().filter(|instance| has_instance(published, instance));

        let verdict = match self.instances.iter().map(rank).min()? {
            // Case `excluded-serves`: nothing changes while a published server in maintenance may still serve.
            _ if inside().any(Instance::may_serve_though_excluded) => return None,
            // Case `rank-failing`: servers that give errors replace those that do not answer.
            Rank::Failing => Verdict::Failing,
            // Case `all-silent`: servers that do not answer are added only while no published one may serve unheard.
            Rank::Dead
                if inside().next().is_some()
                    && inside().all(|instance| instance.verdict() == Verdict::Down) =>
            {
                Verdict::Down
            }
            _ => return None,
        };

        let is_best = |instance: &&Instance| instance.verdict() == verdict && instance.app == AppState::Down;
        let mut best = Vec::from_iter(self.instances.iter().filter(is_best));
        let candidates = best.len();
        // Case `outage-old-copy`: an old copy is not added beside a current one.
        if best.iter().any(|instance| !instance.is_behind) {
            best.retain(|instance| !instance.is_behind || has_instance(published, instance));
        }
        let has_all_best = best.len() == candidates && self.policy.backup.is_none();

        // Case `excluded-stays`: a server in maintenance stays, because it may be the first that is repaired.
        // Case `hang-stays`: one that hangs stays beside those that give errors, because it may wait for the same database.
        // Case `hang-yields`: it is never preferred to one of them.
        let stays =
            |worse: &Instance| rank(worse) == Rank::Excluded || (worse.may_only_hang() && has_all_best);
        let goes = |worse: &&Instance| {
            rank(worse) > verdict.rank()
                && !stays(worse)
                // Case `outage-split`: without a majority, a dead server may only be on the other side of a split.
                && (self.has_majority || worse.member.is_running())
                && can_do_without(worse, self.instances, self.policy, &|other| best.contains(&other))
        };

        let gone = sorted(self.instances.iter().filter(goes).flat_map(addresses::of).collect());
        let added = sorted(best.iter().copied().flat_map(addresses::of).collect());
        let set = union(&added, &addresses::difference(published, &gone));
        (set != published).then_some(set)
    }
}
