//! Step 3 of the ranking: judges how an app is on all its servers together. For example, a site is degraded if one server
//! fails and another serves.
//!
//! - A server is *good* if it announces `up`, and no other node has found it silent or unreachable. It may still fail some
//!   requests, and is then *overloaded*.
//! - A *place* is one of the `publish_max` slots in DNS. A server that gets none is a *spare*.
//! - A primary or standby is *barred* if it must get no visitors, for example because it has no data yet.

use std::rc::Rc;

use super::instance::Instance;
use super::verdict::{Rank, Verdict};
use super::{Memory, Ranking};
use crate::check::attempt::Unexpected;
use crate::membership::State;
use crate::safety::{AppPolicy, Reason};

pub use super::need::{
    Need, OtherAnswers, SiteState, Strained, can_do_without, relieves, takes_more_visitors,
};

/// An app on all its servers.
pub struct Site<'a> {
    /// All instances of the app, sorted by node.
    pub(super) instances: &'a [Instance],
    /// The instances that are meant to serve visitors.
    pub(super) servers: Vec<&'a Instance>,
}

impl Ranking<'_> {
    /// Builds the site from its `servers`. Good servers that get no visitors are left out, so that they do not count as
    /// serving.
    pub(super) fn site<'s>(&self, servers: &'s [Instance]) -> Site<'s> {
        // Servers get no visitors if they are barred, or have only private addresses while others have public ones.
        let mut unvisited = self.private_servers(servers, self.published.as_deref().unwrap_or_default());
        unvisited.extend(servers.iter().filter(|server| server.is_barred()));

        // Case `spare-backup`: a strained spare does not make the site overloaded while well servers have all places.
        if self.has_well_places(servers) {
            unvisited
                .extend(servers.iter().filter(|server| server.is_overloaded() && !self.has_in_dns(server)));
        }
        Site::new(servers, &unvisited)
    }

    /// Whether the app has `publish_max`, and that many published servers are well.
    pub(super) fn has_well_places(&self, servers: &[Instance]) -> bool {
        let well =
            servers.iter().filter(|server| server.verdict() == Verdict::Well && self.has_in_dns(server));
        self.policy.publish_limit.as_ref().is_some_and(|limit| well.count() >= limit.publish_max)
    }

    /// The site's state for reports. Unlike [`Site::state`], it goes by the servers' latest checks.
    pub(super) fn reported_state(&self, site: &Site<'_>) -> SiteState {
        self.doubted(site.state_by(&|server| match server.reported_verdict() {
            _ if self.is_out_on_suspicion(site, server) => Verdict::Dead,
            // An unexpected answer is reported as a failure, even while it is tolerated. `max`
            // picks the worse verdict.
            verdict if server.report.unexpected.is_some() && !server.is_overloaded() => {
                verdict.max(Verdict::Mismatch)
            }
            verdict => verdict,
        }))
    }

    /// Case `cut-off`: returns `state`, but `Unknown` in place of `Down` if this node is cut off. The servers that it
    /// cannot reach may well be serving.
    pub(super) fn doubted(&self, state: SiteState) -> SiteState {
        let is_cut_off =
            matches!(self.may_act, Err(Reason::WitnessSilent { .. } | Reason::CannotSend { .. }));
        if is_cut_off && state == SiteState::Down { SiteState::Unknown } else { state }
    }

    /// Whether `server` is suspected and out of DNS, while another server is published. A suspect is not added to DNS, so
    /// it serves nobody until it is heard again.
    pub(super) fn is_out_on_suspicion(&self, site: &Site<'_>, server: &Instance) -> bool {
        server.member == State::Suspect
            && !self.has_in_dns(server)
            && site.instances.iter().any(|other| self.has_in_dns(other))
    }

    /// Whether any handler may have published an address of `server`.
    pub(super) fn has_in_dns(&self, server: &Instance) -> bool {
        server.is_in(self.published.as_deref().unwrap_or_default())
    }
}

impl<'a> Site<'a> {
    /// Creates the site. Good servers in `unvisited` do not count as serving: they have only private addresses, are barred,
    /// or are spares that are not needed.
    pub fn new(instances: &'a [Instance], unvisited: &[&Instance]) -> Self {
        let is_meant =
            |server: &&Instance| server.is_in_service() && !(server.is_good() && unvisited.contains(server));
        Self { instances, servers: instances.iter().filter(is_meant).collect() }
    }

    /// The state that the safety rules go by.
    pub fn state(&self) -> SiteState {
        self.state_by(&Instance::verdict)
    }

    /// The site's state if each server has the given `verdict`.
    fn state_by(&self, verdict: &dyn Fn(&Instance) -> Verdict) -> SiteState {
        let servers = || self.servers.iter();
        if servers().any(|server| server.is_good() && verdict(server).fails_some_requests()) {
            return SiteState::Overloaded;
        }

        let has_failure = servers().any(|server| has_failed(server, verdict(server)));
        if servers().any(|server| serves_right_page(server, verdict(server))) {
            return if has_failure { SiteState::Degraded } else { SiteState::Well };
        }

        // Case `impaired-comes`: no server serves. But the site is not down while one has no result yet, or is only
        // slow, flaky or an old copy. Such a server will announce `up` as soon as it hears that it is needed.
        let may_serve = servers().any(|server| {
            matches!(verdict(server), Verdict::Pending | Verdict::OldCopy | Verdict::Slow | Verdict::Flaky)
        });
        if may_serve || self.instances.is_empty() {
            return SiteState::Unknown;
        }
        if has_failure { SiteState::Down } else { SiteState::Maintenance }
    }

    /// Whether `instance` is meant to serve visitors.
    pub(super) fn has(&self, instance: &Instance) -> bool {
        self.servers.binary_search_by(|server| server.node.cmp(&instance.node)).is_ok()
    }
}

/// Whether the server serves, and its page has the text that the checks look for. A lower rank is better.
fn serves_right_page(server: &Instance, verdict: Verdict) -> bool {
    server.serves() && verdict.rank() < Rank::Mismatch
}

/// Whether the server does not serve, and is not merely waiting for its first results.
fn has_failed(server: &Instance, verdict: Verdict) -> bool {
    !serves_right_page(server, verdict) && (verdict != Verdict::Pending || server.fails_to_start())
}

/// Finds how much the site needs one server, normally this node's. The need is high if fewer than `min_up` other servers
/// are well, or if most servers are under strain. For example, a pair with `min_up` 1 needs a slow server only while the
/// other is not well.
///
/// A place is one of the `publish_max` slots in DNS. Ranks compare from best to worst, so `<` means better.
impl Ranking<'_> {
    /// How much the site needs this node's server.
    pub(super) fn own_need(&self, site: &Site<'_>) -> Need {
        let local = site.instances.iter().find(|server| *server.node == *self.me);
        let need = local.map(|local| site.need_for(local, self.policy)).unwrap_or_default();

        // The rest matters only for an app with `publish_max`, where some servers get no visitors.
        // The places are *loaded* if a published server is under strain, and no published server is fully well.
        let published = || site.instances.iter().filter(|server| self.has_in_dns(server));
        let has_strained_place =
            self.policy.publish_limit.is_some() && published().any(|server| server.strain().is_some());
        let has_loaded_places = has_strained_place
            && !published().any(|server| server.verdict() == Verdict::Well && server.strain().is_none());

        // If well servers without strain fill all places, any strain is on servers without visitors. It is then no sign
        // of load.
        let is_idle = !has_strained_place && self.has_well_places(site.instances);
        let strained = if is_idle { Strained::None } else { need.strained };
        let other_answers = self.other_answers(site);
        // `doubted` turns "down" into "unknown" if this node may be cut off.
        Need { site: self.doubted(need.site), strained, has_loaded_places, other_answers, ..need }
    }
}

impl Site<'_> {
    /// How much the site needs `server`.
    ///
    /// Case `pending-neutral`: another server whose verdict is pending does not change whether `server` is needed. The
    /// cause is usually a restart of picored. But one that has failed its last check replaces nobody.
    pub fn need_for(&self, server: &Instance, policy: &AppPolicy) -> Need {
        // Another server can replace `server` if it is well. One with a pending verdict (`Rank::Unknown`) is counted in
        // the way that changes nothing. If `server` is impaired and announces `up` because it is needed, the pending
        // one does not count, so `server` stays. Otherwise the pending one counts, so `server` is not brought in.
        let is_helping = server.is_up() && server.verdict().rank() == Rank::Impaired;
        let good_enough = if is_helping { Rank::Well } else { Rank::Unknown };
        let counts = |other: &Instance| {
            other.verdict().rank() <= good_enough && !other.fails_to_start() && self.has(other)
        };

        let is_short = !can_do_without(server, self.instances, policy, &counts);
        let is_strained = |other: &Instance| other.strain().is_some();
        // A server has no room for more visitors if it is under strain, is busy, or has failed its last check
        // (`is_wavering`).
        let has_no_room =
            |other: &Instance| other.node == server.node || is_strained(other) || other.is_wavering();
        let is_crowded = self.strained(&has_no_room) == Strained::Most;
        Need {
            site: self.state(),
            is_short,
            strained: self.strained(&is_strained),
            is_crowded,
            ..Need::default()
        }
    }

    /// Case `site-overload`: says whether none, some or most of the servers satisfy `is_strained`. It is most if they
    /// are at least two, and outnumber the other servers that serve.
    ///
    /// Servers that are dead, silent, unreachable or without a proven address count on neither side.
    fn strained(&self, is_strained: &dyn Fn(&Instance) -> bool) -> Strained {
        let (mut strained, mut others) = (0, 0);
        for server in &self.servers {
            if is_strained(server) && server.fault.is_none() && !server.has_lost_address() {
                strained += 1;
            } else if server.serves() {
                others += 1;
            }
        }

        match strained {
            0 => Strained::None,
            _ if strained > others.max(1) => Strained::Most,
            _ => Strained::Some,
        }
    }
}

/// Compares this server's answer with those of the others, in case it is not the one that the checks expect. An answer that
/// all servers share is more likely a changed site than a broken one.
impl Ranking<'_> {
    /// Case `unexpected`: whether another usable server has a better answer than this one, were this one's unexpected.
    pub(super) fn other_answers(&self, site: &Site<'_>) -> OtherAnswers {
        let own = site.instances.iter().find(|server| *server.node == *self.me);
        let own_answer = own.and_then(|own| own.report.unexpected).unwrap_or(Unexpected::Text);
        let is_better =
            |other: &&Instance| *other.node != *self.me && other.report.unexpected < Some(own_answer);
        let others = site.instances.iter().filter(is_better).map(|other| self.answer_of(site, other));

        // A node that may not act may be cut off from a better server. And a server in a turn reports nothing, so a
        // release that breaks the last server's page still fails.
        let is_reported = |server: &Instance| {
            server.report.unexpected.is_some() && (server.member.is_running() || server.serves_unchecked())
        };
        let is_certain = self.may_act.is_ok() && site.instances.iter().any(is_reported);
        others.fold(if is_certain { OtherAnswers::NoBetter } else { OtherAnswers::Undecided }, Ord::min)
    }

    /// What a server counts for that has not reported an answer as bad as this one's.
    fn answer_of(&self, site: &Site<'_>, other: &Instance) -> OtherAnswers {
        match other.verdict().rank() {
            Rank::Well | Rank::Impaired if site.has(other) && !self.is_out_on_suspicion(site, other) => {
                if other.may_have_failed() {
                    OtherAnswers::Undecided
                } else if other.verdict().fails_some_requests() || other.verdict() == Verdict::Unchecked {
                    OtherAnswers::BetterButLate
                } else {
                    OtherAnswers::Better
                }
            }
            Rank::Unknown if !other.fails_to_start() => OtherAnswers::Undecided,
            Rank::Excluded if self.has_in_dns(other) && other.may_serve_though_excluded() => {
                OtherAnswers::Undecided
            }
            _ => OtherAnswers::NoBetter,
        }
    }
}

/// Brings a server back into DNS although its picored has failed. For example, picored crashes on par1, whose web server
/// goes on serving. Later par1 fails one probe and leaves DNS. It cannot announce that it is up again, so this node
/// *recalls* it while the site needs it. A recalled server is published as soon as it answers a probe.
impl Ranking<'_> {
    /// Case `recall`: returns the failed members that may be published again. Such a server went on serving after its
    /// picored had failed, and has left DNS since. It may return while the site needs it. Also updates
    /// `memory.seen_serving`, the list of failed members that have been seen serving.
    pub(super) fn recalled(&self, site: &Site<'_>, memory: &mut Memory) -> Vec<Rc<str>> {
        let seen_before = core::mem::take(&mut memory.seen_serving);
        let mut recalled = Vec::new();

        for server in site.instances.iter().filter(|server| server.member == State::Dead) {
            // Skip a member that has never stayed in DNS by answering probes since it failed.
            if !server.is_kept_by_probe() && !seen_before.contains(&server.node) {
                continue;
            }
            memory.seen_serving.push(server.node.clone());

            if self.probes_page() && !self.has_in_dns(server) {
                let need = site.need_for(server, self.policy);
                // `is_short`: too few other servers are well.
                if need.is_short || need.site == SiteState::Overloaded {
                    recalled.push(server.node.clone());
                }
            }
        }
        recalled
    }
}
