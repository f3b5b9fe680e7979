//! An outage that the servers share, such as that of their database. They notice its beginning and its end seconds apart,
//! and DNS must not shrink to the one that is last to fail or first to pass: that one could not carry all visitors.
//!
//! So each server tells the result of its last check, and three things follow from these tags. The others check at once
//! ([`OutageSigns`]), a published server is not removed too early ([`Chooser::stays_in_outage`]), and while none is up, all
//! of the best verdict are published ([`Chooser::best_rank`]).
//!
//! The servers that fail are ranked by how they fail, best first: `Mismatch` (a page without the check's text), `Failing`
//! (errors), and `Down` (no reply). A server *hangs* if it is `Down` although its port is open. One that is up is *sound*
//! if it is well, and its last check has neither failed nor been slow. `all_down` is the setting for what is published
//! while too few servers are up; the last two of the three things apply only with its default, `Best`.

use core::time::Duration;

use super::choice::Chooser;
use super::instance::Instance;
use super::site::{SiteState, can_do_without};
use super::tags::Latest;
use super::verdict::{Rank, Verdict};
use crate::check::AppState;
use crate::safety::AllDown;
use crate::safety::addresses::{self, Address, sorted, union};
use crate::time::Instant;

/// How long the servers get after an outage of the site to work off the requests that have waited. If it were longer, a
/// server that hangs could stay for over 90 s beside slow ones, which take over 70 s to prove that they serve.
const BACKLOG_TIME: Duration = Duration::from_secs(15);

/// Whether the site is down, or has just been.
#[derive(Clone, Copy, Default, PartialEq)]
pub(super) enum LastOutage {
    #[default]
    LongAgo,
    Ongoing,
    Recent {
        until: Instant,
    },
}

impl LastOutage {
    pub(super) fn next(self, now: Instant, site: SiteState) -> Self {
        match self {
            _ if site == SiteState::Down => Self::Ongoing,
            Self::Ongoing => Self::Recent { until: now + BACKLOG_TIME },
            Self::Recent { until } if now < until => self,
            Self::Recent { .. } | Self::LongAgo => Self::LongAgo,
        }
    }

    pub(super) fn deadline(self) -> Option<Instant> {
        if let Self::Recent { until } = self { Some(until) } else { None }
    }
}

/// What the other servers' last checks say. Each field is set if it is true of any of them.
#[derive(Clone, Copy, Debug, Default)]
pub struct OutageSigns {
    /// Another server has just failed a check, or has just gone down with wrong answers.
    pub begins_to_fail: bool,
    /// Another server counts as down, but its checks pass again.
    pub recovers: bool,
    /// Another server recovers, or fails at an open port.
    pub may_recover: bool,
}

impl OutageSigns {
    pub fn of(servers: &[Instance], me: &str) -> Self {
        let mut signs = Self::default();
        for other in servers.iter().filter(|server| *server.node != *me) {
            signs.begins_to_fail |=
                (other.is_good() && other.report.latest == Some(Latest::JustFailed)) || is_just_down(other);
            signs.recovers |= other.is_recovering();
            signs.may_recover |= other.is_recovering() || fails_at_open_port(other);
        }
        signs
    }

    /// Case `hurry`: a server checks every `fastinter` while it is up and another begins to fail, or the reverse.
    pub fn hurries(self, own: AppState) -> bool {
        if own == AppState::Down { self.recovers } else { self.begins_to_fail }
    }
}

fn fails_at_open_port(server: &Instance) -> bool {
    server.verdict().answers_wrongly() || server.may_only_hang()
}

/// Whether `server` gives wrong answers, and has had a success within the last 60 s.
fn is_just_down(server: &Instance) -> bool {
    server.verdict().answers_wrongly() && server.report.latest == Some(Latest::JustDown)
}

impl Chooser<'_> {
    /// Whether a published server stays although it counts as down, while others are up.
    pub(super) fn stays_in_outage(&self, server: &Instance) -> bool {
        if self.policy.all_down != AllDown::Best {
            return false;
        }
        // Case `outage-ends`: it stays once it passes again.
        if server.is_recovering() {
            return true;
        }

        // Case `no-sound-server`: a server that fails at an open port stays while no server that is up is sound. That lasts
        // for 60 s after its last success, or for 15 s after an outage of the site.
        let may_share_fault = is_just_down(server) || (self.follows_outage && fails_at_open_port(server));
        let mut good = self.instances.iter().filter(|other| self.counts_as_up(other));
        let is_better = |other: &Instance| other.is_sound() && other.reported_verdict() < server.verdict();
        // Some server is up, but none is both sound and better than this one.
        may_share_fault && good.clone().next().is_some() && !good.any(is_better)
    }

    /// The set to publish while no server is up, which has all servers of the best rank. Returns `None` if that changes
    /// nothing.
    pub(super) fn best_rank(&self) -> Option<Vec<Address>> {
        let published = self.published?;
        let verdict = self.best_verdict(published)?;

        let is_best = |server: &&Instance| server.verdict() == verdict && server.app == AppState::Down;
        let mut best = Vec::from_iter(self.instances.iter().filter(is_best));
        let candidates = best.len();
        // Case `outage-old-copy`: an old copy is not added beside a current one.
        if best.iter().any(|server| !server.is_behind) {
            best.retain(|server| !server.is_behind || server.is_in(published));
        }
        // Case `hang-yields`: a server that hangs may stay only if all of the best rank get published. That is not certain
        // if an old copy was just left out, or if `publish_max` limits the set.
        let has_all_best = best.len() == candidates && self.policy.backup.is_none();

        // A worse server is removed if it has no reason to stay, and the best ones are enough without it.
        let mut gone = Vec::new();
        for worse in self.instances.iter().filter(|server| server.verdict().rank() > verdict.rank()) {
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

    /// The verdict whose servers are added. There is none while a server may still serve, or is about to.
    fn best_verdict(&self, published: &[Address]) -> Option<Verdict> {
        let inside = Vec::from_iter(self.instances.iter().filter(|server| server.is_in(published)));
        // Case `excluded-serves`: nothing changes while a published server in maintenance may still serve.
        if inside.iter().any(|server| server.may_serve_though_excluded()) {
            return None;
        }

        let are_all_down =
            !inside.is_empty() && inside.iter().all(|server| server.verdict() == Verdict::Down);
        match self.instances.iter().map(|server| server.verdict().rank()).min()? {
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
        // Case `excluded-stays`: a server in maintenance stays, because it may be the first that is repaired.
        if worse.verdict().rank() == Rank::Excluded {
            return true;
        }
        // Case `outage-split`: without a majority, a dead server stays. It may only be on the other side of a split.
        if !self.has_majority && !worse.member.is_running() {
            return true;
        }
        // Case `hang-stays`: a server that hangs stays, because it may wait for the same database.
        worse.is_kept_by_probe() || (worse.may_only_hang() && has_all_best)
    }
}
