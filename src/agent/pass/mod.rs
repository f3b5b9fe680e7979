//! The pass, which goes from the members' tags to the handlers' runs.
//!
//! A pass has three parts. It brings this server's own facts and tags up to date, and finds whether the node may act. It
//! then decides each app's desired set. Finally it acts: it logs, asks for probes, and starts handlers and other children.
//! An input asks for a pass by setting `needs_pass`, and `pacing.rs` decides when it runs.
//!
//! A node has *settled* once it has finished waiting, after its start, for its peers and its first check results.

mod alarms;
mod children;
mod pacing;

use std::rc::Rc;

use crate::agent::decisions::{Inputs, choice};
use crate::agent::inputs::evidence::Evidence;
use crate::agent::inputs::{absence, copies};
use crate::agent::logging::events::Event;
use crate::agent::{Agent, OwnApp, VERSION};
use crate::delivery::{self, AppDecision, Delivery};
use crate::membership::Member;
use crate::tags::Name;
use crate::time::Instant;

impl Agent {
    /// One pass from the members' tags to the handlers' runs. If it changes a fact itself, the next pass is due at once.
    pub(super) fn run_pass(&mut self, now: Instant) {
        self.update_facts(now);

        let Self { identity, membership, rules, delivery, operator, apps, decisions, .. } = self;
        let evidence = Evidence { now, me: &identity.node, membership, rules };
        let inputs = Inputs { evidence, identity, delivery, overrides: &operator.overrides };

        decisions.clear();
        decisions.reserve_exact(apps.len());
        decisions.extend(apps.iter_mut().map(|own| inputs.decide(own)));
        self.needs_pass |= apply_decisions(evidence, apps, decisions);
        let events = report_decisions(evidence, apps, decisions, delivery);

        self.act(now, events);
    }

    /// Brings this server's own facts and tags up to date, and finds whether it may act.
    fn update_facts(&mut self, now: Instant) {
        self.with_world(now, |delivery, world| delivery.read_tags(now, world));
        self.rules.probes.handle_timeout(now);
        self.count_observations();
        self.review_admission();
        self.end_turns(now);
        self.review_copies(now);
        for own in &mut self.apps {
            own.review(now, own.standing.situation);
        }
        self.review_roles(now);
        self.rules.primary = self.agreed_primary();

        // The tags are updated before the node can settle. Otherwise its first check results would count as changes, and
        // start the event handlers.
        self.update_tags(now);
        self.warn_of_similar_names(now);
        self.apply_node_rules(now);
        self.needs_pass = false;
        self.read_reports();
    }

    /// The primary of the first published app that has one. It is `None` while a member runs another version, because
    /// that version may not know about primaries.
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
        self.report_reachability(now);
        self.report_names(now);
        self.report_hand_over(now);
        self.report_roles(now);
        self.report_setup(now);
        self.report_renewals(now);
        self.note_servers_out(now);
        self.release_reservations();
        self.keep_published_members();

        let mut probes = self.review_own_addresses();
        probes.append(&mut self.watch_suspects(now));
        probes.append(&mut self.observe(now));
        self.update_probes(now, probes);
        self.record_history(now);
        self.drain_checks();

        self.with_world(now, |delivery, world| delivery.update(now, world));
        self.drain_delivery(now);
        self.drain_hand_over(now);
        self.start_standby_jobs(now);
        self.update_tags(now);
    }

    /// Keeps every published server in the member list, however long ago it failed.
    fn keep_published_members(&mut self) {
        let sets = self.apps.iter().filter_map(|own| own.published(&self.delivery)).collect::<Vec<_>>();
        self.membership
            .set_kept(sets.iter().flat_map(|set| set.iter()).map(|address| address.node.clone()).collect());
    }

    /// Calls a method of delivery that needs the members and the decisions of this pass.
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
