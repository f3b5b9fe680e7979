//! Turns what a pass has found about a site and its instances into observations for the history of uptime.
//!
//! An *observation* has a state such as up or down, says whether the server was in DNS, and has an *authority*, which says
//! how reliable it is.

use core::time::Duration;

use super::Historian;
use super::open_span::{OpenSpan, find};
use crate::agent::OwnApp;
use crate::check::AppState;
use crate::delivery::inputs::server_status::{Contact, Placement, ServerStatus};
use crate::delivery::{AppDecision, MAINT_ASSUMED, Place, Verified};
use crate::history::span::{Authority, Observation, State};
use crate::membership::State as MemberState;
use crate::safety::addresses::Address;
use crate::safety::hand_over::takes_over;
use crate::safety::ranking::site::SiteState;
use crate::safety::ranking::{Instance, Verdict};
use crate::tags::Name;
use crate::time::Instant;

impl Historian<'_> {
    /// The spans of the site and its instances, as if they began now. `own` is this node's state of the app, and `app`
    /// is the decision about it.
    pub(super) fn observe_app(&self, now: Instant, own: &OwnApp, app: &AppDecision) -> Vec<OpenSpan> {
        let since = self.history.process_time(now);
        let set = self.published_set(&app.name);
        let published_count =
            app.instances.iter().filter(|instance| is_in(set.unwrap_or_default(), instance)).count();
        let sees_others = !self.learns_too_late();
        let mut spans = Vec::with_capacity(if sees_others { app.instances.len() + 1 } else { 1 });

        // The site's own row. Its state depends on the published set, so it has none while that set is unknown.
        if set.is_some() && sees_others {
            let observation = self.observe_site(app, published_count);
            spans.push(OpenSpan {
                node: self.history.site_row.clone(),
                since,
                last_answer_at: None,
                observation,
            });
        }

        // The row of each instance.
        for instance in app.instances.iter().filter(|it| sees_others || it.node == self.facts.identity.node) {
            let server = ServerFacts {
                instance,
                status: app.status(instance),
                probe: app.verified.iter().find(|probe| probe.node == instance.node),
                // The number of published servers if this one is among them, and otherwise 0.
                published: set.map(|set| if is_in(set, instance) { published_count as u16 } else { 0 }),
                previous: find(&own.history.spans, &instance.node),
            };
            if let Some(mut observation) = self.observe_server(now, &server) {
                observation.is_handed_over = observation.state == State::Down
                    && instance.node == self.facts.identity.node
                    && proxies_visitors(own, app, instance);
                let last_answer_at = self.last_answer_at(&server);
                spans.push(OpenSpan { node: instance.node.clone(), since, last_answer_at, observation });
            }
        }
        spans
    }

    /// Whether this node rests for so long that it would date the others' changes too late. A merge keeps the worse of two
    /// states, so that would overrule the nodes that saw the change at once. Such a node records only its own rows.
    pub(super) fn learns_too_late(&self) -> bool {
        self.facts.rest_in_reserve() > self.facts.membership.probe_interval()
    }

    /// How reliable this node's observations are now. When the servers merge their histories, the observation with the
    /// higher authority wins.
    ///
    /// `Majority` is the highest. `Witnessed` means that the node has no majority, but reaches its witnesses. That is
    /// enough only if the observation `is_first_hand`, that is, comes from this node's own checks. `Alone` is lower
    /// than both, and means that the node may be cut off.
    pub(super) fn authority(&self, is_first_hand: bool) -> Authority {
        let rules = &self.facts.rules;
        let reaches_witnesses = rules.witnesses().answered >= Some(rules.config.witness_min as u64);

        // `lost_since` is set while this node has no majority.
        match rules.quorum.lost_since() {
            None if rules.may_act.is_ok() && rules.votes.has_unsuspected_majority() => Authority::Majority,
            Some(_) if is_first_hand && reaches_witnesses => Authority::Witnessed,
            _ => Authority::Alone,
        }
    }

    /// The app's published set. A shared job's record is preferred, and one with `where: self` is never used, because
    /// it does not have the whole set.
    fn published_set(&self, app: &str) -> Option<&[Address]> {
        let jobs = self
            .facts
            .delivery
            .jobs()
            .filter(|(config, job)| *job.app == *app && config.place != Place::SelfOnly);
        // `is_one` is true for a shared job, so the key of such a job is the smaller one.
        let (_, job) = jobs.min_by_key(|(config, _)| !config.place.is_one())?;
        job.record().published.as_deref()
    }

    /// The observation for the row of the whole site.
    fn observe_site(&self, app: &AppDecision, published_servers: usize) -> Observation {
        let site = app.site;
        let has_no_server = published_servers == 0;
        let state = match site {
            _ if has_no_server => State::Down,
            // The site works. `stand_in` is the standby that serves in place of the primary, if any.
            SiteState::Well | SiteState::Degraded | SiteState::Unknown => match app.stand_in() {
                Some(standby) if standby.is_read_only => State::ReadOnly,
                Some(_) => State::OnStandby,
                None => State::Up,
            },
            SiteState::Overloaded => State::Overloaded,
            SiteState::Down => State::Down,
            SiteState::Maintenance => State::Maintenance,
        };

        // In these two states some server still serves, which counts as first-hand. So this observation wins over that
        // of a node which is cut off and sees every server fail.
        let authority = self.authority(matches!(site, SiteState::Degraded | SiteState::Overloaded));
        // In a site's row, `published` is no count of servers. It is 1 if DNS has no server at all, and otherwise 0.
        Observation { published: Some(has_no_server.into()), ..Observation::new(authority, state) }
    }
}

/// Whether the web server here passes the app's visitors on to another server.
fn proxies_visitors(own: &OwnApp, app: &AppDecision, local: &Instance) -> bool {
    let has_taker = app.instances.iter().any(|other| takes_over(other, local));
    own.hand_over.protection.works() && has_taker && app.unexpected().is_none()
}

/// Whether the set has an address of the instance's node.
fn is_in(set: &[Address], instance: &Instance) -> bool {
    set.iter().any(|address| address.node == instance.node)
}

/// What is known of one instance in this pass.
pub(super) struct ServerFacts<'a> {
    pub instance: &'a Instance,
    pub status: ServerStatus<'a>,
    /// The requests to the instance's public address, if its picored has failed and it is probed.
    pub probe: Option<&'a Verified>,
    /// The number of published servers if this one is among them, and otherwise 0. `None` if the published set is unknown.
    pub published: Option<u16>,
    /// The instance's span after the previous pass.
    pub previous: Option<&'a OpenSpan>,
}

/// Chooses the state that the history of uptime records for one instance, from its verdict in this pass.
///
/// Three states are easily confused. `Down` is an app that fails, `Failed` a server that no longer answers, and `Off` a
/// server that does not answer during its maintenance, as in a reboot.
impl ServerFacts<'_> {
    /// The state to record. While a member is suspected or its probe is awaited, the previous state stays. `None` if
    /// there is no state to record.
    fn state(&self) -> Option<State> {
        let ServerStatus { verdict, contact, placement, strain, .. } = self.status;
        let previous = self.previous.map(|span| span.observation);
        let was_just_removed = previous.is_some_and(Observation::is_published) && self.published == Some(0);

        Some(match verdict {
            Verdict::Left => State::Left,
            Verdict::Maintenance if contact == Contact::Failed => State::Off,
            Verdict::Maintenance => State::Maintenance,
            Verdict::Dead => State::Failed,
            Verdict::Unreachable => State::Unreachable,
            Verdict::Unchecked => State::Up,

            // A suspect that is silent counts as failed. But only the node that runs the handler tests that. The other
            // nodes conclude it if the suspect's address was removed although its app is announced as up.
            _ if contact == Contact::Suspected && was_just_removed && self.instance.is_up() => State::Failed,
            _ if contact == Contact::Suspected => previous?.state,
            // The app has never come up, and its checks fail.
            Verdict::Pending if self.status.fails_to_start => State::Down,
            // Keep the previous state if a probe is awaited. If the first check is awaited, record nothing.
            Verdict::Pending => self.probe.and(previous)?.state,

            Verdict::Well => State::Up,
            // `Held` means that the server's own checks pass, and it only waits after an absence of its node.
            Verdict::Recovered | Verdict::Flapping if placement == Placement::Held => State::Up,
            Verdict::Recovered | Verdict::Flapping => State::Recovered,
            // An old copy counts as up unless the safety rules have taken it out of DNS.
            Verdict::OldCopy if placement != Placement::Out => State::Up,
            Verdict::Strained | Verdict::Slow | Verdict::Flaky => State::Flaky,
            Verdict::Failing if strain.is_some() => State::Flaky,
            Verdict::OldCopy | Verdict::Mismatch | Verdict::Failing | Verdict::Down | Verdict::ForcedDown => {
                State::Down
            }
        })
    }
}

impl Historian<'_> {
    /// The instance's state with its authority. `None` if nothing is known about the instance now.
    pub(super) fn observe_server(&self, now: Instant, server: &ServerFacts<'_>) -> Option<Observation> {
        let is_own = server.instance.node == self.facts.identity.node;
        let state = match server.state()? {
            // A server that is not back by the end of its maintenance has failed.
            State::Off if self.due_back_at(now, server.instance).is_some_and(|at| at <= now) => State::Failed,
            state => state,
        };

        let mut authority = self.authority(is_own);
        match server.previous.map(|span| span.observation) {
            // A node that was cut off has seen its peers as failed. When it regains the majority, it has yet to learn
            // which of them really have. So an outage that goes on never gains authority.
            Some(previous) if previous.state == State::Failed && state == State::Failed => {
                authority = authority.min(previous.authority);
            }
            // `Witnessed` is the authority of a node that has no majority but reaches its witnesses. The peers have
            // returned since, but this node may not act yet, which would lower its authority. Keep the earlier one,
            // because the node's view is no less reliable than before.
            Some(previous)
                if previous.authority == Authority::Witnessed
                    && self.facts.rules.votes.has_unsuspected_majority() =>
            {
                authority = authority.max(previous.authority);
            }
            _ => {}
        }
        Some(Observation { published: server.published, ..Observation::new(authority, state) })
    }

    /// When a server should be back that has stopped answering during a maintenance which was set on that server
    /// itself. It cannot announce the end of the maintenance while it is off. `None` for any other server.
    pub(super) fn due_back_at(&self, now: Instant, instance: &Instance) -> Option<Instant> {
        // `withdrawn_by` is set if another node has set the maintenance.
        let has_own_maintenance = instance.app == AppState::Maint && instance.withdrawn_by.is_none();
        if instance.member != MemberState::Dead || !has_own_maintenance {
            return None;
        }

        // `MaintEnd` has the end of a maintenance, and `Until` the end of a turn, both in Unix seconds.
        let tags = self.facts.membership.member(&instance.node)?.tags();
        match tags.get(Name::MaintEnd).or(tags.get(Name::Until)).and_then(|end| end.parse::<u64>().ok()) {
            Some(end) => Some(now + Duration::from_secs(end.saturating_sub(self.facts.wall.unix_secs(now)))),
            // The tags name no end, so assume a day from the server's failure.
            None => Some(instance.since + MAINT_ASSUMED),
        }
    }

    /// When a suspected or failed server has probably given its last answer, in Unix seconds.
    pub(super) fn last_answer_at(&self, server: &ServerFacts<'_>) -> Option<u32> {
        // If the app has answered its last probe, take the end of that probe.
        if let Some(Verified { answered: true, last: Some((_, answered_at)), .. }) = server.probe {
            return Some(self.history.process_time(*answered_at));
        }
        if !matches!(server.instance.member, MemberState::Suspect | MemberState::Dead) {
            return None;
        }

        // On average, the first unanswered ping is sent half an interval after the failure, and the suspicion begins
        // one interval after that ping. An estimate from an earlier pass is kept.
        let estimate = server.instance.since - self.facts.membership.probe_interval() * 3 / 2;
        let known = server.previous.and_then(|previous| previous.last_answer_at);
        known.or(Some(self.history.process_time(estimate)))
    }
}
