//! Turns what a pass has found about a site and its instances into observations for the history of uptime.
//!
//! An *observation* has a state such as up or down, says whether the server was in DNS, and has an *authority*. The
//! authority decides whose observation counts when the servers merge their histories. `Majority` is the highest.
//! `Witnessed` means that the node had no majority, but reached its witnesses and speaks about its own server. `Alone`
//! means that it may have been cut off. A *span* is a time with one observation, and a *row* has the spans of one instance
//! or of the site.
//!
//! Three states are easily confused. `Down` is an app that fails, `Failed` a server that no longer answers, and `Off` a
//! server that does not answer during its maintenance, as in a reboot.

use core::time::Duration;

use super::open_span::{OpenSpan, find};
use crate::agent::{Agent, OwnApp};
use crate::check::AppState;
use crate::delivery::inputs::server_status::{Contact, Placement, ServerStatus};
use crate::delivery::{AppDecision, MAINT_ASSUMED, Place, Verified};
use crate::history::span::{Authority, Observation, State};
use crate::membership::State as Member;
use crate::safety::addresses::Address;
use crate::safety::hand_over::takes_over;
use crate::safety::ranking::site::SiteState;
use crate::safety::ranking::{Instance, Verdict};
use crate::tags::Name;
use crate::time::Instant;

/// What is known of one instance in this pass.
struct ServerFacts<'a> {
    instance: &'a Instance,
    status: ServerStatus<'a>,
    /// The verify rule's probe of the instance, if that rule probes it.
    probe: Option<&'a Verified>,
    /// The number of published servers if this one is among them, and otherwise 0. `None` if the published set is unknown.
    published: Option<u16>,
    /// The instance's span after the previous pass.
    previous: Option<&'a OpenSpan>,
}

impl Agent {
    /// The spans of the site and its instances, as if they began now.
    pub(super) fn observe_app(&self, now: Instant, own: &OwnApp, app: &AppDecision) -> Vec<OpenSpan> {
        let since = self.history.process_time(now);
        let set = self.published_set(&app.name);
        let count = app.instances.iter().filter(|instance| is_in(set.unwrap_or_default(), instance)).count();
        let mut spans = Vec::with_capacity(app.instances.len() + 1);

        if set.is_some() {
            let observation = self.observe_site(app, count);
            spans.push(OpenSpan {
                node: self.history.site_row.clone(),
                since,
                silent_since: None,
                observation,
            });
        }

        for instance in &app.instances {
            let server = ServerFacts {
                instance,
                status: app.status(instance),
                probe: app.verified.iter().find(|probe| probe.node == instance.node),
                published: set.map(|set| if is_in(set, instance) { count as u16 } else { 0 }),
                previous: find(&own.history.spans, &instance.node),
            };
            if let Some(mut observation) = self.observe_server(now, &server) {
                observation.is_handed_over = observation.state == State::Down
                    && instance.node == self.identity.node
                    && hands_over(own, app, instance);
                let silent_since = self.silent_since(&server);
                spans.push(OpenSpan { node: instance.node.clone(), since, silent_since, observation });
            }
        }
        spans
    }

    /// How reliable this node's observations are now. `is_first_hand` says that one rests on this node's own checks.
    pub(super) fn authority(&self, is_first_hand: bool) -> Authority {
        let rules = &self.rules;
        let reaches_witnesses = rules.witnesses().answered >= Some(rules.config.witness_min as u64);

        match rules.quorum.lost_since() {
            None if rules.may_act.is_ok() && rules.votes.has_unsuspected_majority() => Authority::Majority,
            Some(_) if is_first_hand && reaches_witnesses => Authority::Witnessed,
            _ => Authority::Alone,
        }
    }

    /// When a server that is off in its own maintenance should be back. It cannot announce the end itself.
    pub(super) fn due_back_at(&self, now: Instant, instance: &Instance) -> Option<Instant> {
        if instance.member != Member::Dead
            || instance.app != AppState::Maint
            || instance.withdrawn_by.is_some()
        {
            return None;
        }

        let tags = self.membership.member(&instance.node)?.tags();
        match tags.get(Name::MaintEnd).or(tags.get(Name::Until)).and_then(|end| end.parse::<u64>().ok()) {
            Some(end) => Some(now + Duration::from_secs(end.saturating_sub(self.wall.unix_secs(now)))),
            None => Some(instance.since + MAINT_ASSUMED),
        }
    }

    /// The app's published set. A shared job's record is preferred, and one with `where: self` is never used, because
    /// it does not have the whole set.
    fn published_set(&self, app: &str) -> Option<&[Address]> {
        let jobs =
            self.delivery.jobs().filter(|(config, job)| *job.app == *app && config.place != Place::SelfOnly);
        let (_, job) = jobs.min_by_key(|(config, _)| !config.place.is_one())?;
        job.record().published.as_deref()
    }

    fn observe_site(&self, app: &AppDecision, published_servers: usize) -> Observation {
        let site = app.site;
        let has_no_server = published_servers == 0;
        let state = match site {
            _ if has_no_server => State::Down,
            SiteState::Well | SiteState::Degraded | SiteState::Unknown => match app.stand_in() {
                Some(standby) if standby.is_read_only => State::ReadOnly,
                Some(_) => State::OnStandby,
                None => State::Up,
            },
            SiteState::Overloaded => State::Overloaded,
            SiteState::Down => State::Down,
            SiteState::Maintenance => State::Maintenance,
        };

        // A node that still serves overrules one that is cut off and sees every server fail.
        let authority = self.authority(matches!(site, SiteState::Degraded | SiteState::Overloaded));
        // In a site's row, `published` is no count of servers. It is 1 if DNS has no server at all, and otherwise 0.
        Observation { published: Some(has_no_server.into()), ..Observation::new(authority, state) }
    }

    /// The observation of one instance, or `None` if nothing is known about it now.
    fn observe_server(&self, now: Instant, server: &ServerFacts<'_>) -> Option<Observation> {
        let is_own = server.instance.node == self.identity.node;
        let state = match server.state()? {
            State::Off if self.due_back_at(now, server.instance).is_some_and(|at| at <= now) => State::Failed,
            state => state,
        };

        let mut authority = self.authority(is_own);
        match server.previous.map(|span| span.observation) {
            // A node that regains the majority has yet to learn which of its peers have really failed.
            Some(previous) if previous.state == State::Failed && state == State::Failed => {
                authority = authority.min(previous.authority);
            }
            // The peers have returned, but this node may not act yet. Its observation is no less reliable than before.
            Some(previous)
                if previous.authority == Authority::Witnessed
                    && self.rules.votes.has_unsuspected_majority() =>
            {
                authority = authority.max(previous.authority);
            }
            _ => {}
        }
        Some(Observation { published: server.published, ..Observation::new(authority, state) })
    }

    /// When a suspected or failed server has probably given its last answer.
    fn silent_since(&self, server: &ServerFacts<'_>) -> Option<u32> {
        if let Some(Verified { answered: true, last: Some((_, answered_at)), .. }) = server.probe {
            return Some(self.history.process_time(*answered_at));
        }
        if !matches!(server.instance.member, Member::Suspect | Member::Dead) {
            return None;
        }

        // A suspicion begins one interval after the first unanswered ping, which follows the failure by half of one.
        let estimate = server.instance.since - self.membership.probe_interval() * 3 / 2;
        let known = server.previous.and_then(|previous| previous.silent_since);
        known.or(Some(self.history.process_time(estimate)))
    }
}

impl ServerFacts<'_> {
    /// The state to record. While the verdict on a member is open, it stays as it was.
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

            // Only the node that runs the handler finds a suspect silent. The others conclude it from the removal of its
            // address.
            _ if contact == Contact::Suspected && was_just_removed && self.instance.is_up() => State::Failed,
            _ if contact == Contact::Suspected => previous?.state,
            Verdict::Pending if self.status.fails_to_start => State::Down,
            Verdict::Pending => self.probe.and(previous)?.state,

            Verdict::Well => State::Up,
            Verdict::Recovered | Verdict::Flapping if placement == Placement::Held => State::Up,
            Verdict::Recovered | Verdict::Flapping => State::Recovered,
            Verdict::OldCopy if placement != Placement::Out => State::Up,
            Verdict::Strained | Verdict::Slow | Verdict::Flaky => State::Flaky,
            Verdict::Failing if strain.is_some() => State::Flaky,
            Verdict::OldCopy | Verdict::Mismatch | Verdict::Failing | Verdict::Down | Verdict::ForcedDown => {
                State::Down
            }
        })
    }
}

/// Whether the web server here passes the app's visitors on to another server.
fn hands_over(own: &OwnApp, app: &AppDecision, local: &Instance) -> bool {
    let has_taker = app.instances.iter().any(|other| takes_over(other, local));
    own.hand_over.protection.works() && has_taker && !app.lacks_text()
}

fn is_in(set: &[Address], instance: &Instance) -> bool {
    set.iter().any(|address| address.node == instance.node)
}
