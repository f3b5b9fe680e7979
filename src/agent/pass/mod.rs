//! The pass, which goes from the members' tags to the handlers' runs.
//!
//! A pass has three parts. It brings this server's own facts and tags up to date, and finds whether the node may act. It
//! then decides each app's desired set. Finally it acts: it logs, asks for probes, and starts handlers and other children.
//! An input asks for a pass by setting `needs_pass`, and `pacing.rs` decides when it runs. In a large cluster, most nodes
//! put off the passes for news about other members (`rest.rs`).
//!
//! A node has *settled* once it has finished waiting, after its start, for its peers and its first check results.

mod alarms;
mod children;
mod pacing;
mod rest;

use std::rc::Rc;

use crate::agent::decisions::{Inputs, choice};
use crate::agent::inputs::evidence::Evidence;
use crate::agent::inputs::{absence, copies};
use crate::agent::logging::events::Event;
use crate::agent::{Agent, OwnApp, VERSION};
use crate::collections::lasting_list;
use crate::delivery::{self, AppDecision, Delivery};
use crate::membership::Member;
use crate::tags::Name;
use crate::time::Instant;

pub(super) use rest::Rest;

impl Agent {
    /// Runs one pass. If its decisions change this server's own state, it sets `needs_pass` again, because those
    /// decisions are then out of date.
    pub(super) fn run_pass(&mut self, now: Instant) {
        self.update_facts(now);

        let Self { identity, membership, rules, delivery, operator, apps, decisions, .. } = self;
        let evidence = Evidence { now, me: &identity.node, membership, rules };
        let inputs = Inputs { evidence, identity, delivery, overrides: &operator.overrides };

        // Decide each app's desired set. `decisions` has the same order as `apps`.
        decisions.clear();
        if decisions.capacity() < apps.len() {
            *decisions = lasting_list(apps.len());
        }
        decisions.extend(apps.iter_mut().map(|own| inputs.decide(own)));
        self.needs_pass |= apply_decisions(evidence, apps, decisions);
        let events = report_decisions(evidence, apps, decisions, delivery);

        self.act(now, events);
    }

    /// Brings this server's own facts and tags up to date, and finds whether it may act.
    fn update_facts(&mut self, now: Instant) {
        // Take in what the peers' tags say about their runs, and what this node's probes have found.
        self.with_world(now, |delivery, world| delivery.read_tags(now, world));
        self.rules.probes.handle_timeout(now);
        self.count_observations();
        // A new server stays out of DNS until another one has reached its web port. That is its *admission*.
        self.review_admission();
        // End the turns whose work is over, and find out whether this server has an old copy of a site.
        self.end_turns(now);
        self.review_copies(now);
        // Decide whether this server announces each app as up. `situation` is the last known situation of the whole
        // site.
        for own in &mut self.apps {
            own.review(now, own.standing.situation);
        }
        // A *role* is this server's part in an app with data: primary or standby.
        self.review_roles(now);
        self.rules.primary = self.agreed_primary();

        // The tags are updated before the node can settle. Otherwise its first check results would count as changes, and
        // start the event handlers.
        self.update_tags(now);
        self.warn_of_similar_names(now);
        // Decide whether this node may act.
        self.apply_node_rules(now);
        self.needs_pass = false;
        // Note which servers the observers report as unreachable.
        self.read_reports();
    }

    /// The primary of the first app that has both a handler to publish it and a primary. The rules need it to judge a
    /// suspect. It is `None` while a member runs another version of picored, because that version may not know about
    /// primaries.
    fn agreed_primary(&self) -> Option<Rc<str>> {
        let primary = self.decisions.iter().filter(|app| app.has_jobs).find_map(|app| app.primary.clone())?;
        let mut versions = self.membership.members().filter_map(|member| member.tags().get(Name::Version));
        versions.all(|version| version == VERSION).then_some(primary)
    }

    /// Turns the decisions into log lines, probes, history, runs and tags.
    fn act(&mut self, now: Instant, events: Vec<Event>) {
        for event in events {
            self.emit(event);
        }
        // Raise or end the alarms: about this server's reachability, the certificates of the sites' names, the
        // hand-over, the primary and its standbys, differing configuration files, and certificate renewals.
        self.report_reachability(now);
        self.report_names(now);
        self.report_hand_over(now);
        self.report_roles(now);
        self.report_setup(now);
        self.report_renewals(now);

        // Note since when each server has been out.
        self.note_servers_out(now);
        // A *reservation* keeps this server's place in DNS during its turn. It ends once the server is back.
        self.release_reservations();
        self.keep_published_members();

        // Ask for probes of this server's own addresses that seem lost, of the suspects, and of the observed servers.
        let mut probes = self.review_own_addresses();
        probes.append(&mut self.watch_suspects(now));
        probes.append(&mut self.observe(now));
        self.update_probes(now, probes);

        self.record_history(now);
        self.drain_checks(now);

        // Start the handlers and other children that are due, and announce the new runs in the tags.
        self.with_world(now, |delivery, world| delivery.update(now, world));
        self.drain_delivery(now);
        self.update_web_files(now);
        self.drain_hand_over(now);
        self.start_standby_jobs(now);
        self.start_address_search(now);
        self.update_tags(now);
    }

    /// Whether a job has published an address of this server.
    pub(crate) fn is_published(&self) -> bool {
        self.delivery.jobs().any(|(_, job)| job.record().has_address_of(&self.identity.node))
    }

    /// Keeps every published server in the member list, however long ago it failed.
    fn keep_published_members(&mut self) {
        let sets = self.apps.iter().filter_map(|own| own.published(&self.delivery)).collect::<Vec<_>>();
        self.membership
            .set_kept(sets.iter().flat_map(|set| set.iter()).map(|address| address.node.clone()).collect());
    }

    /// Calls `step` with delivery and its *world*: the members and the latest decisions, as delivery sees them.
    fn with_world(&mut self, now: Instant, step: impl FnOnce(&mut delivery::Delivery, &delivery::World<'_>)) {
        let members: Vec<&Member> = self.membership.members().collect();
        let unix_now = self.wall.unix_secs(now);
        let world = self.rules.world(&self.identity, unix_now, &members, &self.decisions);
        step(&mut self.delivery, &world);
    }
}

/// Updates this server's own state from the decisions. Returns whether a fact has changed, so that another pass is due.
fn apply_decisions(evidence: Evidence<'_>, apps: &mut [OwnApp], decisions: &[AppDecision]) -> bool {
    absence::track_absence(evidence, apps);

    let mut has_changed = false;
    for (own, app) in apps.iter_mut().zip(decisions) {
        has_changed |= choice::apply(evidence, own, app);
    }
    has_changed
}

/// Updates the alarms about an old copy of a site on this server, and returns the events to log about the decisions.
fn report_decisions(
    evidence: Evidence<'_>,
    apps: &mut [OwnApp],
    decisions: &[AppDecision],
    delivery: &mut Delivery,
) -> Vec<Event> {
    let Evidence { now, me, membership, rules } = evidence;
    let mut events = Vec::new();

    for (own, app) in apps.iter_mut().zip(decisions) {
        events.extend(copies::report(now, me, own, delivery));
        // `own.logged` remembers what was logged about the app, and returns events only for changes: of single servers,
        // of the desired set, and of the whole site.
        events.extend(own.logged.of_servers(now, me, membership, app));
        // While this node may not act, its desired set has no effect.
        if rules.may_act.is_ok() {
            events.extend(own.logged.of_set(now, app));
        }
        if rules.has_settled {
            events.extend(own.logged.of_site(now, app));
        }
    }
    events
}
