//! The work around every input, and the pass that decides the sets and starts handlers.
//!
//! A pass has three parts. It brings this server's own facts and tags up to date, and finds whether the node may act. It
//! then decides each app's desired set. Finally it acts: it logs, asks for probes, and starts handlers and other children.
//! An input asks for a pass by setting `dirty`. A node has *settled* once it has finished waiting, after its start, for its
//! peers and its first check results. Until then it knows too little to raise most alarms.

use core::time::Duration;
use std::rc::Rc;

use crate::agent::decisions::{Inputs, choice};
use crate::agent::inputs::copies;
use crate::agent::inputs::evidence::Evidence;
use crate::agent::logging::events::Event;
use crate::agent::logging::throttle::Kind;
use crate::agent::logging::{event_text, run_text};
use crate::agent::operator::shutdown::Shutdown;
use crate::agent::outputs::tags;
use crate::agent::{Action, Agent, HandOverJob, OwnApp, VERSION};
use crate::delivery::{self, AppDecision, Delivery, MemberEvent, ReportKind};
use crate::membership::{Member, SILENCE_LONG};
use crate::safety::ranking::position::Stage;
use crate::tags::Name;
use crate::text;
use crate::time::Instant;

/// The size up to which a pass follows every change at once. It applies both to the number of members and to the
/// estimated cost of a pass.
const SMALL_MAX: usize = 64;
/// The longest pause between two passes, unless [`STANDBY_REST_MAX`] applies.
const REST_MAX: Duration = Duration::from_millis(200);
/// The longest pause between two passes on a node of a large cluster that runs no job and watches no suspect. Nothing
/// urgent depends on such a node. It is a standby for the runner, which has nothing to do with the standby of a primary.
const STANDBY_REST_MAX: Duration = Duration::from_secs(2);

impl Agent {
    /// Runs before each input, and detects a stalled event loop.
    pub(super) fn begin(&mut self, now: Instant) {
        if let Some(late) = self.lateness.note(now, self.lateness.deadline.get()) {
            self.rules.was_late(now);
            if late > SILENCE_LONG {
                self.note_absence(now);
                self.interrupt_history(now - late);
            }
            self.dirty = true;
            let late = text::duration(late);
            let event = self.log_throttle.hit(now, Kind::Late, 1, || {
                format!(
                    "picored stalled for {late} (suspended or overloaded); answers missed in that time do \
                     not count as failures"
                )
            });
            self.log_throttled(event);
        }
    }

    /// Runs after each input.
    pub(super) fn finish(&mut self, now: Instant) {
        self.rests_until = now;
        self.finish_frequent(now);
    }

    /// Runs after an input that can come by the hundred, such as a packet. Unlike [`Agent::finish`] it keeps the pause
    /// between passes, so that in a large setup one pass handles many inputs.
    pub(super) fn finish_frequent(&mut self, now: Instant) {
        self.drain_membership(now);
        self.advance_pings(now);
        self.review_gossip_address();
        self.dirty |= self.rules.awaits_ping != self.membership.awaits_ping();
        if self.dirty && now >= self.rests_until {
            self.run_pass(now);
            self.rests_until = now + self.rest();
            self.store.note_change();
        }
        self.drain_probes();
        self.persist_when_due(now);
        self.begin_round_when_due(now);
        self.advance_shutdown(now);
    }

    /// The pause after a pass, which is several times as long as the pass itself.
    fn rest(&self) -> Duration {
        if !matches!(self.shutdown, Shutdown::NotRequested) {
            return Duration::ZERO;
        }

        let members = self.membership.members().len();
        if members > SMALL_MAX && !self.has_urgent_duties() {
            return Duration::from_millis(10 * (members - SMALL_MAX) as u64).min(STANDBY_REST_MAX);
        }

        // Each app costs one unit per member, and about eight units by itself.
        let cost = self.apps.len() * (members + 8);
        Duration::from_micros(150 * cost.saturating_sub(SMALL_MAX) as u64).min(REST_MAX)
    }

    /// Whether this node watches a suspect or is the runner of a job.
    fn has_urgent_duties(&self) -> bool {
        self.membership.watches().next().is_some() || self.delivery.jobs().any(|(_, job)| job.runs_here())
    }

    /// One pass from the members' tags to the handlers' runs. If it changes a fact itself, the next pass is due at once.
    pub(super) fn run_pass(&mut self, now: Instant) {
        self.update_facts(now);

        let Self { identity, membership, rules, delivery, operator, apps, decisions, .. } = self;
        let evidence = Evidence { now, me: &identity.node, membership, rules };
        let inputs = Inputs { evidence, identity, delivery, overrides: &operator.overrides };

        decisions.clear();
        decisions.reserve_exact(apps.len());
        decisions.extend(apps.iter_mut().map(|own| inputs.decide(own)));
        self.dirty |= apply_decisions(evidence, apps, decisions);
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

        // Before the settle rule can pass, so that this node's first check results are no events (see `transitions`).
        self.update_tags(now);
        self.warn_of_similar_names(now);
        self.apply_node_rules(now);
        self.dirty = false;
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

        let mut wanted = self.review_own_addresses();
        wanted.append(&mut self.watch_suspects(now));
        wanted.append(&mut self.observe(now));
        self.update_probes(now, wanted);
        self.record_history(now);
        self.drain_checks();

        self.with_world(now, |delivery, world| delivery.update(now, world));
        self.drain_delivery(now);
        self.drain_hand_over(now);
        self.start_standby_jobs(now);
        self.update_tags(now);
    }

    fn report_hand_over(&mut self, now: Instant) {
        let mut events = Vec::new();
        for own in &mut self.apps {
            for found in [own.hand_over.poll_event(), own.standby.poll_event()].into_iter().flatten() {
                self.delivery.handle_own_state(found.kind, Some(own.name()), found.text);
                if found.is_news {
                    events.push(event_text::of_own_app(now, found.kind, own.name(), found.text));
                }
            }
        }
        for event in events {
            self.emit(event);
        }
    }

    fn report_renewals(&mut self, now: Instant) {
        let Some(found) = self.renewals.update(now, &self.identity.node, &self.decisions) else { return };

        let text = self.renewals.text();
        self.delivery.handle_own_state(found.kind, None, &text);
        if found.kind.is_alarm() {
            self.emit(Event::warn(now, found.kind, text));
        }
    }

    fn report_setup(&mut self, now: Instant) {
        if !self.rules.has_settled {
            return;
        }
        let members = Vec::from_iter(self.membership.members());
        let retired = &self.rules.config.retired;
        let found = self.setup_alarm.update(now, &self.identity.node, members.iter().copied(), retired);
        let Some((kind, text)) = found else { return };

        self.delivery.handle_own_state(kind, None, &text);
        if kind.is_alarm() {
            self.emit(Event::warn(now, kind, text));
        }
    }

    /// Starts the children that write the marks and test the hand-over. After a restart, the old marks stay until this
    /// node has settled, its first checks show an app that does not start, or it must refuse writes.
    fn drain_hand_over(&mut self, now: Instant) {
        let Self { hand_over, identity, apps, decisions, actions, rules, .. } = self;

        let has_roles = apps.iter().any(OwnApp::has_role);
        let mut starting = apps.iter().filter(|own| own.awaits_checks()).peekable();
        let fails_to_start = starting.peek().is_some() && starting.all(|own| own.app.has_just_failed());
        let must_refuse_writes = apps.iter().any(|own| !matches!(own.role.stage, Stage::Ready | Stage::New));
        let may_write_marks = rules.has_settled
            || fails_to_start
            || must_refuse_writes
            || (has_roles && hand_over.has_written());

        if may_write_marks && let Some(input) = hand_over.poll_marks(now, &identity.node, apps, decisions) {
            actions.push_back(Action::HandOver { job: HandOverJob::Mark, input });
        }
        if hand_over.poll_test(now) {
            actions.push_back(Action::HandOver { job: HandOverJob::Prove, input: String::new() });
        }
    }

    /// Keeps every published server in the member list, however long ago it failed.
    fn keep_published_members(&mut self) {
        let sets = self.apps.iter().filter_map(|own| own.published(&self.delivery)).collect::<Vec<_>>();
        self.membership
            .set_kept(sets.iter().flat_map(|set| set.iter()).map(|address| address.node.clone()).collect());
    }

    fn update_tags(&mut self, now: Instant) {
        let (withdrawn, overrides) = (self.shutdown.is_leaving(), &self.operator.overrides);
        let mut retired: Vec<&str> = self.rules.config.retired.iter().map(|name| &**name).collect();
        retired.retain(|name| self.membership.member(name).is_some());
        let mut own = tags::own(&self.identity, &self.apps, &self.delivery, overrides, &retired, withdrawn);
        own.add_hints(self.status_hints());
        let peers = Vec::from_iter(self.membership.members().filter(|it| it.name != self.identity.node));
        let tags::Encoded { meta, long, problem: tags_problem } = own.encode(&peers);
        if tags_problem != self.operator.tags_problem {
            if let Some(text) = &tags_problem {
                let event = self.log_throttle.hit(now, Kind::TagsTooLong, 1, || text.clone());
                self.log_throttled(event);
            }
            self.operator.tags_problem = tags_problem;
        }
        if meta == self.meta {
            return;
        }
        self.membership.set_meta(now, &meta, &long);
        self.meta = meta;
        let node = self.identity.node.clone();
        self.delivery.handle_member(now, MemberEvent::Update, &node, self.membership.member(&node));
        self.compare_app_tags(now, &node);
    }

    fn with_world(&mut self, now: Instant, step: impl FnOnce(&mut delivery::Delivery, &delivery::World<'_>)) {
        let members: Vec<&Member> = self.membership.members().collect();
        let unix_now = self.wall.unix_secs(now);
        let world = self.rules.world(&self.identity, unix_now, &members, &self.decisions);
        step(&mut self.delivery, &world);
    }

    fn drain_delivery(&mut self, now: Instant) {
        while let Some(action) = self.delivery.poll_action() {
            match action {
                delivery::Action::Run { id, run } => {
                    self.persist_changes(now);
                    self.actions.push_back(Action::Run { id, run });
                }
                delivery::Action::FetchRecords { node } => {
                    self.membership.request_records(now, &node, &[]);
                    self.drain_membership(now); // it may have failed at once
                }
                delivery::Action::Audit { questions } => self.actions.push_back(Action::Audit { questions }),
                delivery::Action::FetchTags { node } => self.membership.request_table(now, &node),
                delivery::Action::Confirm { app, peer } => {
                    if let Some(own) = self.apps.iter_mut().find(|own| own.app.config().name == app) {
                        own.app.repeat_wrong_checks(now);
                    }
                    self.membership.request_sync(now, peer);
                }
                delivery::Action::Verify { app, since } => self.rules.probes.refresh(now, &app, since),
                delivery::Action::Signal { id, signal } => {
                    self.actions.push_back(Action::Signal { id, signal });
                }
                delivery::Action::Report(report) => {
                    // After a crash, a run whose success is not in the file would be repeated.
                    if matches!(report.what, ReportKind::Succeeded { .. }) {
                        self.persist_changes(now);
                    }
                    let event = run_text::of_report(now, &report);
                    let output = run_text::output_of(&report, &event);
                    self.emit(event);
                    if let Some((level, output)) = output {
                        let line = run_text::output_line(&report, output);
                        self.actions.push_back(Action::Log { level: level.into(), line });
                    }
                }
            }
        }
    }
}

/// Updates this server's own state from the decisions. Returns whether a fact has changed, so that another pass is due.
fn apply_decisions(evidence: Evidence<'_>, apps: &mut [OwnApp], decisions: &[AppDecision]) -> bool {
    copies::track_absence(evidence, apps);

    let mut has_changed = false;
    for (own, app) in apps.iter_mut().zip(decisions) {
        has_changed |= choice::apply(evidence, own, app);
    }
    has_changed
}

/// Updates the alarms about this server's copies, and returns the events to log about the decisions.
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
