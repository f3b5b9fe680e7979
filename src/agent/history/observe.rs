//! Turns what a pass has found about a site and its instances into observations for the history of uptime.
//!
//! An *observation* has a state such as up or down, says whether the server was in DNS, and has an *authority*, which says
//! how reliable it is. A *span* is a time with one observation, and a *row* has the spans of one instance or of the site.
//! This file observes the site, and `server_state.rs` each instance.

use super::open_span::{OpenSpan, find};
use super::server_state::ServerFacts;
use crate::agent::{Agent, OwnApp};
use crate::delivery::{AppDecision, Place};
use crate::history::span::{Authority, Observation, State};
use crate::safety::addresses::Address;
use crate::safety::hand_over::takes_over;
use crate::safety::ranking::Instance;
use crate::safety::ranking::site::SiteState;
use crate::time::Instant;

impl Agent {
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
        for instance in app.instances.iter().filter(|it| sees_others || it.node == self.identity.node) {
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
                    && instance.node == self.identity.node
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
        self.rest_in_reserve() > self.membership.probe_interval()
    }

    /// How reliable this node's observations are now. When the servers merge their histories, the observation with the
    /// higher authority wins.
    ///
    /// `Majority` is the highest. `Witnessed` means that the node has no majority, but reaches its witnesses. That is
    /// enough only if the observation `is_first_hand`, that is, comes from this node's own checks. `Alone` is lower
    /// than both, and means that the node may be cut off.
    pub(super) fn authority(&self, is_first_hand: bool) -> Authority {
        let rules = &self.rules;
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
        let jobs =
            self.delivery.jobs().filter(|(config, job)| *job.app == *app && config.place != Place::SelfOnly);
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
