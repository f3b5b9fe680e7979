//! An outage that the servers share, such as that of their database. They notice its beginning and its end seconds apart,
//! and DNS must not shrink to the one that is last to fail or first to pass: that one could not carry all visitors.
//!
//! So each server tells the result of its last check, and three things follow from these tags. The others check at once
//! ([`OutageSigns`]), a published server is not removed too early ([`Facts::stays_in_outage`]), and while none is up, all
//! are published ([`Facts::best_rank`]). Nothing here has a memory or a timer.

use super::choice::Facts;
use super::instance::Instance;
use super::site::can_do_without;
use super::tags::Latest;
use super::verdict::{Rank, Verdict};
use crate::check::{AppState, Findings};
use crate::safety::AllDown;
use crate::safety::addresses::{self, Address, has_instance, sorted, union};

/// What the other servers' last checks say. Each field is set if it is true of any of them.
#[derive(Clone, Copy, Debug, Default)]
pub struct OutageSigns {
    pub begins_to_fail: bool,
    pub recovers: bool,
    /// It recovers, or fails at an open port.
    pub may_recover: bool,
}

impl OutageSigns {
    pub fn of(servers: &[Instance], me: &str) -> Self {
        let mut signs = Self::default();
        for other in servers.iter().filter(|server| *server.node != *me) {
            signs.begins_to_fail |=
                (other.is_good() && other.report.latest == Some(Latest::JustFailed)) || is_just_down(other);
            signs.recovers |= other.is_recovering();
            signs.may_recover |=
                other.is_recovering() || other.verdict() == Verdict::Failing || other.may_only_hang();
        }
        signs
    }

    /// Case `hurry`: a server checks every `fastinter` while it is up and another begins to fail, or the reverse.
    pub fn hurries(self, checks: Findings) -> bool {
        if checks.state == AppState::Down { self.recovers } else { self.begins_to_fail }
    }
}

fn is_just_down(server: &Instance) -> bool {
    server.verdict() == Verdict::Failing && server.report.latest == Some(Latest::JustDown)
}

impl Facts<'_> {
    /// Whether a published server stays although it counts as down, while others are up.
    pub(super) fn stays_in_outage(&self, server: &Instance) -> bool {
        // Case `outage-ends`: it stays once it passes again.
        // Case `outage-begins`: it stays for 60 s after its last success, while every server that is up wavers.
        self.policy.all_down == AllDown::Best
            && (server.is_recovering() || (is_just_down(server) && self.do_all_waver()))
    }

    fn do_all_waver(&self) -> bool {
        let mut good = self.instances.iter().filter(|server| self.is_good(server)).peekable();
        good.peek().is_some() && good.all(Instance::is_wavering)
    }

    /// While no server is up, all of the best rank are published. Returns `None` if that changes nothing.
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
&& !worse.is_kept_by_probe()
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
