//! The min_up rule: what to publish when fewer than `min_up` servers are up and reachable. Removing all failed servers
//! could then leave the site without any address, so the setting `all_down` decides. For example, with `keep` the
//! published addresses stay, and with a list of addresses those are published instead. `choice.rs` calls the rule.

use super::choice::Chooser;
use super::instance::{Addressing, Instance};
use super::need::can_do_without;
use super::verdict::{Rank, Verdict};
use crate::check::AppState;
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
        let is_awaited =
            |node: &str| !self.instances.iter().any(|it| *it.node == *node && fails_outside_dns(it));
        let undecided = held.iter().any(|(address, reason)| is_brief(reason) && is_awaited(&address.node));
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

/// Whether the server has no verdict yet, but is not worth waiting for: it is out of DNS, and its last check has failed.
fn fails_outside_dns(server: &Instance) -> bool {
    server.fails_to_start() && !server.is_published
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

/// Chooses what to publish while no server is up and the setting `all_down` has its default. The answer is all servers
/// that fail in the least bad way. For example, two servers give errors because their database is down, and a third is
/// dead. The two are published, and the third is removed.
///
/// The ways to fail are, best first: `Mismatch` (a page without the check's text), `Failing` (errors), and `Down` (no
/// reply). A server *hangs* if it is `Down` although its port is open. Ranks compare from best to worst, so `>` means
/// worse.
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
        // only if all candidates get published. They may not if one was just left out, or if the app has `publish_max`.
        let has_all_best = best.len() == candidates && self.policy.publish_limit.is_none();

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
        let reachable =
            self.instances.iter().filter(|server| !is_cut_off(server) && !fails_outside_dns(server));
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
