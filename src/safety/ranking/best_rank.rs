//! Chooses what to publish while no server is up and the setting `all_down` has its default. The answer is all servers
//! that fail in the least bad way. For example, two servers give errors because their database is down, and a third is
//! dead. The two are published, and the third is removed.
//!
//! The ways to fail are, best first: `Mismatch` (a page without the check's text), `Failing` (errors), and `Down` (no
//! reply). A server *hangs* if it is `Down` although its port is open. Ranks compare from best to worst, so `>` means
//! worse.

use super::choice::Chooser;
use super::instance::Instance;
use super::need::can_do_without;
use super::verdict::{Rank, Verdict};
use crate::check::AppState;
use crate::safety::addresses::{self, Address, sorted, union};

impl Chooser<'_> {
    /// The set to publish while no server is up, which has all servers of the best rank. Returns `None` if that changes
    /// nothing.
    pub(super) fn best_rank(&self) -> Option<Vec<Address>> {
        let published = self.published?;
        let verdict = self.best_verdict(published)?;

        // The candidates have the best verdict, and have announced themselves that they are down.
        let is_best = |server: &&Instance| server.verdict() == verdict && server.app == AppState::Down;
        let mut best =
            Vec::from_iter(self.instances.iter().filter(is_best).filter(|server| !is_cut_off(server)));
        let candidates = best.len();
        // Case `outage-old-copy`: a server that lacks the newest release (`is_behind`) is not added if a candidate has
        // that release. It stays if it is already published.
        if best.iter().any(|server| !server.is_behind) {
            best.retain(|server| !server.is_behind || server.is_in(published));
        }
        // Case `hang-yields`: a worse server that hangs must not be published in place of a better one. So it may stay
        // only if all candidates get published. They may not if one was just left out, or if the app has `publish_max`
        // (`policy.backup`).
        let has_all_best = best.len() == candidates && self.policy.backup.is_none();

        // A worse server is removed if it has no reason to stay, and the best ones are enough without it.
        let mut gone = Vec::new();
        let is_worse = |server: &&Instance| server.verdict().rank() > verdict.rank() || is_cut_off(server);
        for worse in self.instances.iter().filter(is_worse) {
            if !self.stays_beside_best(worse, has_all_best)
                && can_do_without(worse, self.instances, self.policy, &|other| best.contains(&other))
            {
                gone.extend(worse.addresses());
            }
        }

        let added = sorted(best.iter().copied().flat_map(Instance::addresses).collect());
        let set = union(&added, &addresses::difference(published, &sorted(gone)));
        if set == published { None } else { Some(set) }
    }

    /// The verdict of the servers that should be added. Returns `None` if some server has a better rank than
    /// `Mismatch`, because it may still serve, or be about to.
    fn best_verdict(&self, published: &[Address]) -> Option<Verdict> {
        // A server that has moved is still published, under its old address.
        let is_published = |server: &&Instance| {
            server.is_in(published)
                || (is_cut_off(server) && published.iter().any(|address| address.node == server.node))
        };
        let in_dns = Vec::from_iter(self.instances.iter().filter(is_published));
        // Case `excluded-serves`: nothing changes while a published server in maintenance may still serve.
        if in_dns.iter().any(|server| server.may_serve_though_excluded()) {
            return None;
        }

        let is_down = |server: &&Instance| server.verdict() == Verdict::Down || is_cut_off(server);
        let are_all_down = !in_dns.is_empty() && in_dns.iter().all(is_down);
        let reachable = self.instances.iter().filter(|server| !is_cut_off(server));
        match reachable.map(|server| server.verdict().rank()).min()? {
            Rank::Mismatch => Some(Verdict::Mismatch),
            // Case `rank-failing`: servers that give errors replace those that do not answer.
            Rank::Failing => Some(Verdict::Failing),
            // Case `all-silent`: servers that do not answer are added only if every published one is known to be down.
            Rank::Dead if are_all_down => Some(Verdict::Down),
            _ => None,
        }
    }

    /// Whether a server of a worse rank stays published beside those of the best rank. `has_all_best` is true if none of
    /// the best is left out.
    fn stays_beside_best(&self, worse: &Instance, has_all_best: bool) -> bool {
        // Case `excluded-stays`: a server that the operator has taken out stays, because it may be the first that is
        // repaired.
        if worse.verdict().rank() == Rank::Excluded {
            return true;
        }
        // Case `outage-split`: without a majority, a dead server stays. It may only be on the other side of a split.
        if !self.has_majority && !worse.member.is_running() {
            return true;
        }
        // Case `hang-stays`: a server that hangs stays, because it may only be waiting for the same broken database as
        // the others. A server without a working picored stays while it answers this node's probes.
        worse.is_kept_by_probe() || (worse.may_only_hang() && has_all_best)
    }
}

/// Whether the server is down, and has lost its changing address or not proved the new one. However its app fails,
/// its visitors may reach a stranger, so every other server is better.
fn is_cut_off(server: &Instance) -> bool {
    server.app == AppState::Down && server.has_changing_address() && server.has_lost_address()
}
