//! Step 3 of the ranking: judges how an app is on all its servers together. For example, a site is degraded if one server
//! fails and another serves. `own_need.rs` then finds how much the site needs this server.
//!
//! - A server is *good* if it announces `up`, and no other node has found it silent or unreachable. It may still fail some
//!   requests, and is then *overloaded*.
//! - A *place* is one of the `publish_max` slots in DNS. A server that gets none is a *backup*.
//! - A primary or standby is *barred* if it must get no visitors, for example because it has no data yet.

use super::Ranking;
use super::instance::Instance;
pub use super::need::{
    Need, OtherAnswers, SiteState, Strained, can_do_without, relieves, takes_more_visitors,
};
use super::verdict::{Rank, Verdict};
use crate::membership::State;
use crate::safety::Reason;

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

        // Case `spare-backup`: a strained backup does not make the site overloaded while well servers have all places.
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
        self.policy.backup.as_ref().is_some_and(|backup| well.count() >= backup.publish_max)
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
    /// or are backups that are not needed.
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
