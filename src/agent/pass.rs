//! The pass, which goes from the members' tags to the handlers' runs.
//!
//! A pass has three parts. It brings this server's own facts and tags up to date, and finds whether the node may act. It
//! then decides each app's desired set. Finally it acts: it logs, asks for probes, and starts handlers and other children.
//! An input asks for a pass by setting `needs_pass`, and `pacing.rs` decides when it runs.

use std::rc::Rc;

use super::addresses::admission;
use super::decisions::{Inputs, choice};
use super::logging::events::Event;
use super::logging::run_text;
use super::logging::similar_names::warn_of_similar_names;
use super::observer::{observing, reachability};
use super::probes::ProbePlan;
use super::probes::evidence::Evidence;
use super::probes::results::add_probe_results;
use super::state::saving::state_text;
use super::tags::hints::node_hints;
use super::tags::{Encoded, TagSource};
use super::{Action, Agent, Facts, HandOverJob, OwnApp, VERSION, old_copy, roles};
use crate::collections::lasting_list;
use crate::delivery::{self, AppDecision, Delivery, MemberEvent, ReportKind};
use crate::membership::Member;
use crate::safety::ranking::position::Stage;
use crate::tags::Name;
use crate::time::Instant;

impl Agent {
    /// Runs one pass. If its decisions change this server's own state, it sets `needs_pass` again, because those
    /// decisions are then out of date.
    pub(super) fn run_pass(&mut self, now: Instant) {
        self.update_facts(now);

        let Facts { identity, membership, rules, delivery, decisions, .. } = &mut self.facts;
        let apps = &mut self.apps;
        let evidence = Evidence { now, me: &identity.node, membership, rules };
        let inputs = Inputs { evidence, identity, delivery, overrides: &self.overrides };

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
        self.facts.rules.probes.handle_timeout(now);
        observing::count(self.facts.evidence(now), &mut self.apps);
        self.facts.identity.admission =
            admission::review(&self.facts, &self.apps, self.address_search.has_tested_itself);
        self.with_overrides(now, |overrides| overrides.end_turns(now));
        old_copy::review(
            now,
            &mut self.facts.identity,
            &self.facts.membership,
            &self.overrides,
            &mut self.apps,
        );
        for own in &mut self.apps {
            own.review(now, own.standing.situation);
        }
        let can_save = self.state_file.problem().is_none();
        roles::review(now, &self.facts, can_save, &mut self.apps, &mut self.standby_jobs);
        self.facts.rules.primary = self.agreed_primary();

        // The tags are updated before the node can settle. Otherwise its first check results would count as changes, and
        // start the event handlers.
        self.update_tags(now);
        let Facts { identity, membership, rules, delivery, .. } = &mut self.facts;
        warn_of_similar_names(now, membership, &mut self.outbox);
        rules.apply(now, &identity.node, membership, &self.apps, delivery, &mut self.outbox);
        self.needs_pass = false;
        observing::read_reports(membership, &mut self.apps);
    }

    /// The primary of the first app that has both a handler to publish it and a primary. The rules need it to judge a
    /// suspect. It is `None` while a member runs another version of picored, because that version may not know about
    /// primaries.
    fn agreed_primary(&self) -> Option<Rc<str>> {
        let primary =
            self.facts.decisions.iter().filter(|app| app.has_jobs).find_map(|app| app.primary.clone())?;
        let mut versions =
            self.facts.membership.members().filter_map(|member| member.tags().get(Name::Version));
        versions.all(|version| version == VERSION).then_some(primary)
    }

    /// Turns the decisions into log lines, probes, history, runs and tags.
    fn act(&mut self, now: Instant, events: Vec<Event>) {
        for event in events {
            self.outbox.emit(event);
        }
        self.report_apps(now);
        self.report_setup(now);
        self.report_renewals(now);

        self.with_overrides(now, |overrides| overrides.note_servers_out(now));
        self.with_overrides(now, |overrides| overrides.release_reservations());
        self.keep_published_members();
        self.update_probes(now);
        self.historian().record(now);
        self.drain_checks(now);

        // Start the handlers and other children that are due, and announce the new runs in the tags.
        self.with_world(now, |delivery, world| delivery.update(now, world));
        self.drain_delivery(now);
        self.web_files.start_due(now, &self.facts, &self.apps, &mut self.hand_over, &mut self.outbox);
        self.drain_hand_over(now);
        self.standby_jobs.start_due(now, self.facts.rules.has_settled, &mut self.apps, &mut self.outbox);
        self.address_search.start_if_due(now, &self.facts, &mut self.outbox);
        self.home_pages.start_if_due(now, &self.facts, &mut self.apps, &mut self.outbox);
        self.update_tags(now);
    }

    /// Asks for the probes that the pass needs, and copies their results into the decisions.
    fn update_probes(&mut self, now: Instant) {
        let mut wanted = Vec::new();
        let Facts { identity, decisions, rules, .. } = &mut self.facts;
        self.needs_pass |= identity.review_absent(&self.apps, decisions, rules, &mut wanted);

        let suspects = ProbePlan { facts: &self.facts, apps: &self.apps }.watched_suspects(now);
        self.facts.membership.watch(now, &suspects);
        wanted.append(&mut ProbePlan { facts: &self.facts, apps: &self.apps }.suspect_probes(now, &suspects));
        wanted.append(&mut observing::observe(now, &self.facts, &mut self.apps));
        ProbePlan { facts: &self.facts, apps: &self.apps }.add_regular(now, &mut wanted);

        let Facts { identity, membership, rules, decisions, .. } = &mut self.facts;
        rules.probes.want(now, wanted);
        add_probe_results(Evidence { now, me: &identity.node, membership, rules }, decisions);
    }

    /// Builds the tags, and announces them if they have changed.
    fn update_tags(&mut self, now: Instant) {
        let Encoded { meta, long, problem } = self.encoded_tags();
        self.announcer.note_problem(now, problem, &mut self.outbox);
        if !self.announcer.update(now, &meta, &self.facts, &mut self.rng) {
            return;
        }
        self.state_file.note_change();
        self.facts.membership.set_meta(now, &meta, &long);
        self.announcer.meta = meta;

        // Treat the change like that of any other member's tags.
        let node = self.facts.identity.node.clone();
        self.facts.delivery.handle_member(
            now,
            MemberEvent::Update,
            &node,
            self.facts.membership.member(&node),
        );
        self.compare_app_tags(now, &node);
    }

    /// Collects all of this node's tags, and fits them into the room that gossip has.
    fn encoded_tags(&self) -> Encoded {
        // The retired servers that are still members. This node announces them as in maintenance.
        let mut retired: Vec<&str> = self.facts.rules.config.retired.iter().map(|name| &**name).collect();
        retired.retain(|name| self.facts.membership.member(name).is_some());
        let source = TagSource {
            identity: &self.facts.identity,
            apps: &self.apps,
            delivery: &self.facts.delivery,
            overrides: &self.overrides,
            retired: &retired,
            is_leaving: self.shutdown.is_leaving(),
        };
        let mut tags = source.collect();
        tags.add_hints(node_hints(&self.facts, self.state_file.disk_tag(), self.renewals.tag()));

        tags.encode(self.facts.membership.members().len() - 1)
    }

    /// Forwards the checks' actions to the driver, and asks for a pass if their results have changed.
    pub(super) fn drain_checks(&mut self, now: Instant) {
        self.needs_pass |=
            self.attempts.drain_checks(now, &mut self.apps, &mut self.removed_apps, &mut self.outbox);
    }

    /// Keeps every published server in the member list, however long ago it failed.
    fn keep_published_members(&mut self) {
        let sets = self.apps.iter().filter_map(|own| own.published(&self.facts.delivery)).collect::<Vec<_>>();
        self.facts
            .membership
            .set_kept(sets.iter().flat_map(|set| set.iter()).map(|address| address.node.clone()).collect());
    }

    /// Calls `step` with delivery and its *world*: the members and the latest decisions, as delivery sees them.
    fn with_world(&mut self, now: Instant, step: impl FnOnce(&mut delivery::Delivery, &delivery::World<'_>)) {
        let members: Vec<&Member> = self.facts.membership.members().collect();
        let unix_now = self.facts.wall.unix_secs(now);
        let world = self.facts.rules.world(&self.facts.identity, unix_now, &members, &self.facts.decisions);
        step(&mut self.facts.delivery, &world);
    }
}

/// Updates this server's own state from the decisions. Returns whether a fact has changed, so that another pass is due.
fn apply_decisions(evidence: Evidence<'_>, apps: &mut [OwnApp], decisions: &[AppDecision]) -> bool {
    old_copy::track_absence(evidence, apps);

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
        events.extend(old_copy::report(now, me, own, delivery));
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

/// The alarms.
impl Agent {
    /// Raises or ends the alarms about each app on this server: its reachability, its certificates, its hand-over and its role.
    fn report_apps(&mut self, now: Instant) {
        let Facts { identity, membership, rules, delivery, decisions, wall } = &mut self.facts;
        let (apps, outbox) = (&mut self.apps, &mut self.outbox);
        let evidence = Evidence { now, me: &identity.node, membership, rules };

        for (own, app) in apps.iter_mut().zip(&*decisions) {
            reachability::report(evidence, identity, own, app, delivery, outbox);
        }
        for own in apps.iter_mut() {
            own.report_names(now, delivery, outbox);
        }
        for own in apps.iter_mut() {
            for change in [own.hand_over.poll_event(), own.standby.poll_event()].into_iter().flatten() {
                change.report(now, own.name(), change.text, delivery, outbox);
            }
        }
        for (own, app) in apps.iter_mut().zip(&*decisions).filter(|_| rules.has_settled) {
            for alarm in roles::report(now, wall.unix_secs(now), &identity.node, own, app) {
                alarm.change.report(now, &app.name, &alarm.text, delivery, outbox);
            }
        }
    }

    /// Reports that certificates would fail to renew.
    fn report_renewals(&mut self, now: Instant) {
        let Some(found) = self.renewals.update(now, &self.facts.identity.node, &self.facts.decisions) else {
            return;
        };

        let text = self.renewals.text();
        self.facts.delivery.handle_own_state(found.kind, None, &text);
        if found.kind.is_alarm() {
            self.outbox.emit(Event::warn(now, found.kind, text));
        }
    }

    /// Reports that the servers' configuration files differ. This waits until the node has settled, because it knows
    /// too few servers just after its start.
    fn report_setup(&mut self, now: Instant) {
        if !self.facts.rules.has_settled {
            return;
        }
        let members = Vec::from_iter(self.facts.membership.members());
        let retired = &self.facts.rules.config.retired;
        let found = self.setup_alarm.update(now, &self.facts.identity.node, members.iter().copied(), retired);
        let Some((kind, text)) = found else { return };

        self.facts.delivery.handle_own_state(kind, None, &text);
        if kind.is_alarm() {
            self.outbox.emit(Event::warn(now, kind, text));
        }
    }
}

/// The children. The state file is written before a handler starts and after it has succeeded, so that a crash loses no run.
impl Agent {
    /// Carries out everything that delivery has asked for.
    fn drain_delivery(&mut self, now: Instant) {
        while let Some(action) = self.facts.delivery.poll_action() {
            match action {
                delivery::Action::Run { id, run } => {
                    self.persist_changes(now);
                    self.outbox.push(Action::Run { id, run });
                }
                // Asks a peer what its runs have published. The empty request stands for its records, and not for its
                // history.
                delivery::Action::FetchRecords { node } => {
                    self.facts.membership.request_records(now, &node, &[]);
                    self.drain_membership(now); // the request may have failed at once
                }
                // A child asks the name servers whether they answer with the published sets.
                delivery::Action::Audit { questions } => self.outbox.push(Action::Audit { questions }),
                delivery::Action::FetchTags { node } => self.facts.membership.request_table(now, &node),
                // Delivery wants fresh facts. Repeat the app's local checks that get wrong answers, and exchange the
                // member lists with `peer`.
                delivery::Action::Confirm { app, peer } => {
                    if let Some(own) = self.apps.iter_mut().find(|own| own.checks.config().name == app) {
                        own.checks.repeat_wrong_checks(now);
                    }
                    self.facts.membership.request_sync(now, peer);
                }
                // Probes the app on its failed members again. Probes that began before `since` do not count.
                delivery::Action::Verify { app, since } => self.facts.rules.probes.refresh(now, &app, since),
                delivery::Action::Signal { id, signal } => {
                    self.outbox.push(Action::Signal { id, signal });
                }
                delivery::Action::Report(report) => {
                    // After a crash, a run whose success is not in the file would be repeated.
                    if matches!(report.what, ReportKind::Succeeded { .. }) {
                        self.persist_changes(now);
                    }
                    self.log_run(now, &report);
                }
            }
        }
    }

    /// Writes any change at once, as is needed before a run, after its success and before the exit.
    pub(super) fn persist_changes(&mut self, now: Instant) {
        if self.state_file.exists {
            let (text, members) = (state_text(self, now), self.facts.membership.members().len());
            self.state_file.write_if_changed(now, text, members, &mut self.outbox);
        }
    }

    /// Logs what has happened to a handler's run, and what the handler has printed.
    fn log_run(&mut self, now: Instant, report: &delivery::Report) {
        let event = run_text::of_report(now, report);
        let output = run_text::output_of(report, &event);
        self.outbox.emit(event);
        if let Some((level, output)) = output {
            let line = run_text::output_line(report, output);
            self.outbox.push(Action::Log { level: level.into(), line });
        }
    }

    /// Starts the children that write the marks and test the hand-over.
    fn drain_hand_over(&mut self, now: Instant) {
        if self.may_write_marks()
            && let Some(input) = self.hand_over.poll_marks(
                now,
                &self.facts.identity.node,
                &mut self.apps,
                &self.facts.decisions,
            )
        {
            self.outbox.push(Action::HandOver { job: HandOverJob::Mark, input });
        }
        if self.hand_over.poll_test(now) {
            self.outbox.push(Action::HandOver { job: HandOverJob::Prove, input: String::new() });
        }
    }

    /// Whether this process may replace the marks that the previous picored process has left.
    ///
    /// Normally it waits until it has settled. Three cases do not wait for that.
    fn may_write_marks(&self) -> bool {
        // Some apps are neither up nor down yet, and all of those have failed their latest check.
        let mut starting = self.apps.iter().filter(|own| own.awaits_checks()).peekable();
        let fails_to_start = starting.peek().is_some() && starting.all(|own| own.findings().has_just_failed);
        // A primary or standby is in a stage in which it must take no writes, for example because it has no data yet.
        let must_refuse_writes =
            self.apps.iter().any(|own| !matches!(own.role.stage, Stage::Ready | Stage::New));
        // This server is a primary or a standby, and this process has written marks before. They must follow its role.
        let has_written_roles = self.apps.iter().any(OwnApp::has_role) && self.hand_over.has_written();

        self.facts.rules.has_settled || fails_to_start || must_refuse_writes || has_written_roles
    }
}
