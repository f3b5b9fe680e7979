//! A job is one app of one `sync` or `picored1` handler. It decides whether a run is due and when it may start.
//!
//! The job's *record* holds the published set and each node's last run; `replica` is this node's copy of it. An address is
//! *doubtful* if a failed or overlapping run may have changed it, and a record is *certain* if no such run needs repair. A
//! *resync* repeats an unchanged set. `update` asks in turn: what would a run do (`plan`), is one needed (`due`), may this
//! node make it (`blocked`), and must it wait (`delay`)?

pub mod audit;
mod calls;
mod exit;
mod first_run;
mod resync;
mod verify;

use core::time::Duration;
use std::rc::Rc;

use super::inputs::config::{Config, Mode};
use super::inputs::occurrence::one_line;
use super::inputs::tag::{Availability, Tag};
use super::inputs::world::{AppDecision, World};
use super::peers::config_mismatch::ConfigMismatch;
use super::peers::fetch;
use super::peers::overdue::Overdue;
use super::peers::peer_runs::PeerRuns;
use super::records::record::{Change, Record, Said, hash};
use super::records::replica::Replica;
use super::runs::context::{HandlerContext, Outbox, Pass};
use super::runs::output::{HandlerStatus, ReportKind};
use super::runs::pace::Purpose;
use super::runs::retry::FAILURES_MAX;
use super::runs::run::{Run, RunInput};
use super::runs::run_state::RunState;
use super::runs::waiting::{FirstRunWait, Waiting};
use super::saved::SavedJob;
use crate::check::AppState;
use crate::membership::{Member, State};
use crate::safety::Reason;
use crate::safety::addresses::{Addresses, contains};
use crate::safety::ranking::position::Stage;
use crate::safety::ranking::{Instance, ROLLOUT_TIME};
use crate::time::Instant;
use audit::{Audit, Question};
use calls::{AddressCall, Calls};
use resync::Resync;
use verify::ProbeWait;

/// `picored sync` lapses if the run cannot start within this time.
const MANUAL_MAX: Duration = Duration::from_secs(600);

/// One app of one `sync` or `picored1` handler, with its record and the state of its runs.
#[derive(Default)]
pub struct Job {
    pub app: Box<str>,
    pub(super) replica: Replica,
    pub(super) state: RunState,
    /// When the job was configured, for the First run rule.
    created: Instant,
    /// The hash of the handler's settings when the record last got a successful run.
    settings_hash: u32,
    /// When the next run became due. The debounce counts from then.
    due_since: Option<Instant>,
    /// Set while this node, as the next in line, waits for the runner to start a run that is due.
    overdue: Option<Overdue>,
    current: Option<Box<CurrentRun>>,
    manual: Option<ManualSync>,
    /// The repeated and failed calls of a `picored1` handler. `None` in mode `sync`.
    calls: Option<Box<Calls>>,
    resync: Resync,
    pub(super) audit: Audit,
    verify: ProbeWait,
    mismatch: ConfigMismatch,
    /// The last line of the newest run that has ended, on any node.
    said: Option<Said>,
    /// This node was the runner in the last pass.
    is_runner: bool,
    /// Whether this process has run the job, or has seen a peer that has it. Until then, the record may date from
    /// before the site was removed from the other servers' configuration.
    is_confirmed: bool,
}

/// What the next run would do.
struct NextRun {
    desired: Addresses,
    change: Change,
    /// `withdraw_self`: this node has no quorum and only removes its own addresses.
    withdraws: bool,
}

/// The run that is under way.
struct CurrentRun {
    desired: Addresses,
    call: Option<AddressCall>,
    has_change: bool,
    removes: bool,
    /// The record as it will be if the run succeeds. It is then merged, which detects any runs that overlapped this
    /// one.
    on_success: Record,
}

/// An operator's `picored sync`. It stays in effect until the desired set is published, or until it lapses.
struct ManualSync {
    until: Instant,
    force: bool,
    started: bool,
}

impl Job {
    pub(super) fn new(me: &Rc<str>, config: &Config, app: &str, now: Instant) -> Self {
        // A node's own `picored1` table starts empty. Anything else may have been published before picored came.
        let starts_empty = config.mode == Mode::Picored1 && !config.place.is_one();
        let record = Record { published: starts_empty.then(Addresses::default), ..Record::default() };
        Self {
            app: app.into(),
            replica: Replica::new(me.clone(), record, now),
            state: RunState::new(config, Some(app)),
            created: now,
            settings_hash: config.settings_hash(),
            calls: (config.mode == Mode::Picored1).then(Box::default),
            ..Self::default()
        }
    }

    // Keeping the record up to date.

    /// Notes the runs that the members' tags announce, and gives up on those whose record does not arrive.
    pub(super) fn read_tags(&mut self, pass: &mut Pass<'_>, config: &Config, peer_runs: &PeerRuns) {
        for member in pass.world.others() {
            if let Some(tag) = Tag::of(member, &self.state.key) {
                self.replica.handle_tag(pass.now, &member.name, tag);
                // Just after a start, even the tags of a member that was heard may be out of date.
                self.is_confirmed |= pass.world.is_past_settle && member.heard && member.state.is_running();
            }
        }
        let Some((node, missing)) = self.replica.newest_missing() else { return };
        let is_lost =
            pass.has_reached(missing.lost_at) && !peer_runs.is_running(pass.now, node, &self.state.key);
        let Some(app) = pass.world.app(&self.app) else { return };
        let recognized = self.replica.recognize(app.decision_for(&config.name).desired.as_ref());
        let is_old_version = pass.world.member(node).is_some_and(|member| !fetch::serves_records(member));
        if is_lost || (is_old_version && recognized.is_some()) {
            // A `sync` run drops servers that are out of service anyway. `picored1` needs a call for each.
            let known = app.addresses(&|it| it.is_in_service() || config.mode == Mode::Picored1);
            let record = self.replica.reconstruct(recognized, &known);
            self.merge(pass.now, config, &record, pass.out);
        }
    }

    pub(super) fn merge(&mut self, now: Instant, config: &Config, record: &Record, out: &mut Outbox) {
        // The other record may know more about a run of the previous process: that it began, or that it succeeded.
        let own = record.run_of(&self.replica.me);
        if own > self.replica.own_run() {
            let may_be_running = own.hash.is_none() && own.number == record.greatest_number();
            self.state.orphan_until = may_be_running.then(|| now + config.patience());
        }
        let generation = self.record().generation;
        let before = self.record().published.clone().unwrap_or_default();
        if let Some(with) = self.replica.merge(now, record) {
            out.report(config, Some(&self.app), ReportKind::Overlapped { with });
        }
        if before.iter().any(|address| !contains(self.record().addresses(), address.addr)) {
            self.resync.handle_removal(now);
        }
        if generation != self.record().generation {
            self.settings_hash = config.settings_hash();
        }
    }

    /// Keeps the last line of a run, unless that of a newer run is already known.
    pub(super) fn handle_said(&mut self, said: &Said) {
        let is_newer = self.said.as_ref().is_none_or(|own| own.number < said.number);
        if is_newer && self.replica.is_plausible(said.number) {
            let (node, text, changed) = (one_line(&said.node), one_line(&said.text), one_line(&said.changed));
            self.said = Some(Said { node, text, changed, ..*said });
        }
    }

    // Starting a run.

    /// Returns the run to start, if one is due here and has nothing left to wait for.
    pub(super) fn update(&mut self, pass: &mut Pass<'_>, handler: &HandlerContext<'_>) -> Option<Run> {
        let config = handler.config;
        let app = pass.world.app(&self.app)?;
        self.expire_manual_sync(pass);
        let first_run = self.update_availability(pass, handler, app);
        let overdue = self.overdue.take();
        // A runner that the deadtime rule has found silent is replaced without waiting for it to be declared failed.
        let is_silent = |member: &Member| app.instance(&member.name).is_some_and(Instance::is_silent);
        let runner = self.state.runner_without(config, pass.world, self.tag(), &is_silent);
        self.is_runner = runner == Some(pass.world.node);
        let plan = self.plan(pass.world, config, app, runner);
        let differs = plan.as_ref().is_some_and(|plan| self.record().last_published_other(&plan.desired));
        self.mismatch.update(pass, config, &self.app, if differs { runner } else { None });

        // If the desired set changes during a run, the debounce of the next run begins at once.
        if let Some(current) = &self.current {
            if plan.is_some_and(|plan| plan.desired != current.desired) {
                self.due_since.get_or_insert(pass.now);
            }
            return None;
        }
        let Some(plan) = plan else {
            let guard = app.decision_for(&config.name).guard.clone();
            return self.stand_by(pass, config, Some(Waiting::Undecided(guard)));
        };
        let Some(reason) = self.due(pass, config, app, &plan) else {
            if self.has_sync_started() {
                self.manual = None;
            }
            self.state.retry.nothing_due(pass.now, config.place);
            return self.stand_by(pass, config, None);
        };
        if let Some(waiting) = self.blocked(pass, config, app, &plan, first_run, runner) {
            // The Overdue rule: the node that is next in line watches that the runner starts this run.
            if let (Waiting::Runner(Some(runner)), None) = (&waiting, &handler.other_run)
                && self.is_next(config, pass.world, runner)
            {
                let mut overdue = overdue.unwrap_or(Overdue::new(pass.now, config));
                overdue.update(pass, runner);
                self.overdue = Some(overdue);
            }
            return self.stand_by(pass, config, Some(waiting));
        }
        if !plan.change.remove.is_empty() {
            self.state.retry.handle_removal();
        }
        if let Some(waiting) = self.delay(pass, handler, app, &plan) {
            self.state.wait(pass, config, Some(waiting));
            return None;
        }
        let purpose = self.purpose(&plan);
        if let Err(until) = pass.out.pace.admit(pass.now, config, purpose) {
            pass.wake_at(until);
            // Nobody waits for a run that changes nothing.
            let waiting = if purpose == Purpose::Change { Some(Waiting::Pace) } else { None };
            self.state.wait(pass, config, waiting);
            return None;
        }

        let mut run = self.start(pass, config, app, plan, reason);
        if config.mode == Mode::Sync && config.place.is_one() {
            run.set("PICORED_PURPOSE", purpose.as_str().into());
            run.set("PICORED_SHARE", pass.out.pace.share(config));
        }
        Some(run)
    }

    /// Forgets a `picored sync` that has lapsed, and the calls that it has requested.
    fn expire_manual_sync(&mut self, pass: &mut Pass<'_>) {
        let Some(manual) = &self.manual else { return };
        if pass.has_reached(manual.until) {
            self.manual = None;
            if let Some(calls) = &mut self.calls {
                calls.requested_by_sync.clear();
            }
        }
    }

    /// Which of the Pace rule's allowances the run uses.
    fn purpose(&self, plan: &NextRun) -> Purpose {
        if !plan.change.is_empty() || !self.record().certain || self.is_sync_pending() {
            Purpose::Change
        } else if self.resync.is_repair() {
            Purpose::Repair
        } else {
            Purpose::Resync
        }
    }

    /// Whether this node would be the runner without `runner`.
    fn is_next(&self, config: &Config, world: &World<'_>, runner: &str) -> bool {
        self.state.runner_without(config, world, self.tag(), &|member| *member.name == *runner)
            == Some(world.node)
    }

    /// Notes that this node will not start a run, and why. Always returns `None`.
    fn stand_by(&mut self, pass: &mut Pass<'_>, config: &Config, why: Option<Waiting>) -> Option<Run> {
        self.due_since = None;
        self.verify.reset();
        self.state.wait(pass, config, why);
        None
    }

    /// Sets the state that the tag shows. Returns what the first run is waiting for.
    fn update_availability(
        &mut self,
        pass: &mut Pass<'_>,
        handler: &HandlerContext<'_>,
        app: &AppDecision,
    ) -> Option<FirstRunWait> {
        let is_first = self.record().published.is_none() && self.manual.is_none();
        let first_run =
            if is_first { first_run::wait(pass, handler.config, app, self.created) } else { None };
        let first_run = first_run.or_else(|| self.wait_for_same_file(handler.config, app));
        // Another node may know more about the earlier runs, and so be able to decide.
        let is_undecided =
            app.decision_for(&handler.config.name).desired.is_none() && self.record().newest_run().is_some();
        let hands_over = handler.hands_over || is_undecided || first_run.is_some() || app.awaits_checks;
        self.state.update_availability(pass, self.current.is_some() && !handler.run_is_stuck, hands_over);
        first_run
    }

    /// The wait for a member whose configuration lacks the app. The rollout rule can only keep that member in DNS if
    /// the record says whether it is published.
    fn wait_for_same_file(&self, config: &Config, app: &AppDecision) -> Option<FirstRunWait> {
        let knows_published = self.is_confirmed && self.record().published.is_some();
        if knows_published || self.manual.is_some() || !config.place.is_one() {
            return None;
        }
        app.other_file.clone().map(|node| FirstRunWait::OtherFile { node })
    }

    /// Works out what a run would do now. `None` if the safety rules have not decided on a set.
    fn plan(
        &mut self,
        world: &World<'_>,
        config: &Config,
        app: &AppDecision,
        runner: Option<&str>,
    ) -> Option<NextRun> {
        let decision = app.decision_for(&config.name);
        // A runner that can see this node would add its addresses again.
        let is_alone = runner.is_none() || !config.place.is_one();
        let may_withdraw = config.mode == Mode::Sync && is_alone;
        if may_withdraw && let Some(rest) = decision.withdrawal.clone() {
            let change = Change::between(self.record().addresses(), &rest);
            return Some(NextRun { desired: rest, change, withdraws: true });
        }
        let desired = config.own_part(world.node, decision.desired.as_ref()?);
        let mut change = self.record().change_to(&desired);
        let is_sync_pending = self.is_sync_pending();
        if let Some(calls) = &mut self.calls {
            if is_sync_pending {
                calls.repeat_all(world.node, config.place, app, &desired);
            }
            calls.plan(&mut change, &desired, decision);
            // min_up keeps doubtful addresses too. That is no reason to add a server that is out of service.
            let out_of_service = app.addresses(&|instance| !instance.is_in_service());
            let published = self.record().addresses();
            change.add.retain(|it| !out_of_service.contains(it) || contains(published, it.addr));
        }
        Some(NextRun { desired, change, withdraws: false })
    }

    /// The Due rule. Returns the value of `PICORED_REASON`.
    fn due(
        &mut self,
        pass: &mut Pass<'_>,
        config: &Config,
        app: &AppDecision,
        plan: &NextRun,
    ) -> Option<&'static str> {
        // Only a run that publishes the whole set is useful if nothing has changed.
        let publishes_all = config.mode == Mode::Sync && !plan.withdraws;
        let is_stale = publishes_all && self.is_resync_due(pass, config, app, plan);
        let record = self.record();
        // Reasons to run although no address changes.
        let repeats = publishes_all && (!record.certain || is_stale || self.is_sync_pending());
        if plan.change.is_empty() && !repeats {
            return None;
        }
        let unfinished = record.newest_run().filter(|(_, run)| run.hash.is_none());
        Some(match unfinished {
            _ if self.is_sync_pending() => "manual",
            Some((node, _)) if *node != self.replica.me => "takeover",
            Some(_) => "retry",
            None if record.published.as_deref().map(hash) == Some(hash(&plan.desired)) => "resync",
            None if self.state.retry.failures > 0 => "retry",
            None => "change",
        })
    }

    /// Updates the schedule of the Resync rule, and returns whether it asks for a run now.
    fn is_resync_due(
        &mut self,
        pass: &mut Pass<'_>,
        config: &Config,
        app: &AppDecision,
        plan: &NextRun,
    ) -> bool {
        let desired: Vec<&Instance> = app.instances.iter().filter(|it| it.is_in(&plan.desired)).collect();
        if app.instances.iter().all(|it| !is_kept_out(it, &plan.desired)) {
            self.resync.handle_none_out();
        }
        let due_at = self.resync.due_at(
            config,
            pass.world,
            &self.state.key,
            self.replica.changed_at,
            &desired,
            app.primary.as_deref(),
        );
        let is_displaced = self.is_displaced(pass, config, app, &desired);
        !config.resync.is_zero() && (is_displaced || due_at.is_some_and(|at| pass.has_reached(at)))
    }

    /// Whether this node is the primary in a split, and the other half has replaced its address in DNS. Also starts or
    /// stops watching DNS for that.
    fn is_displaced(
        &mut self,
        pass: &mut Pass<'_>,
        config: &Config,
        app: &AppDecision,
        desired: &[&Instance],
    ) -> bool {
        let has_primary = desired.iter().any(|server| {
            app.primary.as_ref() == Some(&server.node) && server.is_good() && server.stage != Stage::Trial
        });
        let can_repair = self.is_runner && pass.world.may_act.is_ok() && audit::is_audited(config);
        self.resync.watch(pass.now, pass.world.is_half && has_primary && can_repair)
    }

    /// Why this node must not make the run that is due.
    fn blocked(
        &self,
        pass: &Pass<'_>,
        config: &Config,
        app: &AppDecision,
        plan: &NextRun,
        first_run: Option<FirstRunWait>,
        runner: Option<&str>,
    ) -> Option<Waiting> {
        if self.state.retry.gave_up {
            return Some(Waiting::GaveUp);
        }
        if !plan.withdraws
            && let Err(reason) = &pass.world.may_act
        {
            return Some(Waiting::Safety(reason.clone()));
        }
        if app.awaits_checks {
            return Some(Waiting::Safety(Reason::NoLocalResult { app: app.name.clone() }));
        }
        if let Some(wait) = first_run {
            return Some(Waiting::FirstRun(wait));
        }

        let needs_runner = config.place.is_one() && !plan.withdraws && !self.is_sync_pending();
        if needs_runner && runner != Some(pass.world.node) {
            return Some(self.state.left_to(pass.now, runner));
        }
        None
    }

    /// What the run still has to wait for.
    fn delay(
        &mut self,
        pass: &mut Pass<'_>,
        handler: &HandlerContext<'_>,
        app: &AppDecision,
        plan: &NextRun,
    ) -> Option<Waiting> {
        let config = handler.config;
        let due_since = *self.due_since.get_or_insert(pass.now);
        // A retry or the next `picored1` call continues the work of the last run.
        let continues = self.state.last.as_ref().is_some_and(|last| due_since <= last.started);
        let is_untried_call = self.calls.as_ref().is_some_and(|calls| calls.has_untried(&plan.change));
        let is_urgent = app.instances.iter().any(|it| is_broken(it) && it.is_in(&plan.change.remove));
        let debounce = if is_urgent { config.removal_debounce } else { config.debounce };
        let debounce = Waiting::Debounce { until: due_since + debounce };
        let timers = [
            if continues || self.is_sync_pending() { None } else { Some(debounce) },
            if is_untried_call || self.is_sync_pending() { None } else { self.state.backoff() },
            if self.calls.is_some() && continues { None } else { self.state.min_interval(config) },
            handler.other_run.clone(),
        ];
        let peer = self.replica.missing.keys().next().or(handler.unasked_peer);
        let fetch = peer.map(|node| Waiting::Fetch { node: node.clone() });
        let waiting = Waiting::longest(pass.now, &timers).or(fetch).or(handler.busy.clone());
        if waiting.is_some() {
            self.verify.reset();
            return waiting;
        }
        // Last, so that the results are fresh when the run starts.
        self.verify.wait(pass, app, self.replica.record.possibly_published().as_deref(), &plan.desired)
    }

    /// Starts the run: enters it into the record, reports it, and builds its input.
    fn start(
        &mut self,
        pass: &mut Pass<'_>,
        config: &Config,
        app: &AppDecision,
        plan: NextRun,
        reason: &'static str,
    ) -> Run {
        let call = self.calls.as_mut().and_then(|calls| calls.next(&plan.change));
        let generation = self.begin(pass.now, &plan, call.clone());
        let attempt = self.state.retry.failures.saturating_add(1);
        let publish = match &call {
            Some(call) => vec![call.address.addr],
            None => plan.desired.iter().map(|address| address.addr).collect(),
        };
        self.state.start(pass);
        pass.out.report(config, Some(&self.app), ReportKind::Started { reason, attempt, publish });
        let input = RunInput {
            generation,
            attempt,
            publish: &plan.desired,
            guard: if plan.withdraws { "" } else { app.decision_for(&config.name).guard() },
            change: Some((self.record(), &plan.change)),
            about: call.map(|call| call.event(&self.app)),
            ..RunInput::new(config, pass.now, pass.world, Some(app), reason)
        };
        input.run()
    }

    /// Enters the run into the record and the tag. Returns its number.
    fn begin(&mut self, now: Instant, plan: &NextRun, call: Option<AddressCall>) -> u32 {
        let Replica { me, record, .. } = &mut self.replica;
        let (change, set) = match &call {
            Some(call) => (call.change(), call.change().applied_to(record.addresses())),
            None => (plan.change.clone(), plan.desired.clone()),
        };
        let number = record.begin(me, &change);
        let mut on_success = record.clone();
        on_success.succeed(me, &change, set);
        let has_change = !change.is_empty();
        let removes = !change.remove.is_empty();
        let current = CurrentRun { desired: plan.desired.clone(), call, has_change, removes, on_success };
        self.current = Some(Box::new(current));
        self.state.availability = Availability::Running;
        self.resync.handle_run(now);
        self.due_since = None;
        self.verify.reset();
        if let Some(manual) = &mut self.manual {
            manual.started = true;
        }
        number
    }

    // Commands and queries.

    /// The question to ask the name servers now, if the Audit rule or the Resync rule has one.
    pub(super) fn poll_audit(&mut self, pass: &mut Pass<'_>, config: &Config) -> Option<Question> {
        let is_check_due = self.resync.next_dns_check().is_some_and(|at| pass.has_reached(at));
        if is_check_due {
            self.resync.handle_dns_check(pass.now);
        }
        self.audit.poll(
            config,
            pass.world.app(&self.app)?,
            &self.replica.record,
            self.is_runner,
            is_check_due,
        )
    }

    /// Returns whether a fault of the Audit rule has begun or ended.
    pub(super) fn handle_finding(&mut self, now: Instant, finding: &audit::AuditFinding) -> bool {
        self.resync.handle_answer(finding.is_displaced);
        self.audit.handle_finding(now, finding)
    }

    /// `picored sync`: runs here and now, whichever node is the runner. `force` also lifts `max_remove`.
    pub(super) fn sync(&mut self, now: Instant, force: bool) {
        if !self.state.retry.gave_up {
            let force = force || self.is_forced(now);
            self.manual = Some(ManualSync { until: now + MANUAL_MAX, force, started: false });
            self.state.retry.retry_at = None;
            self.state.retry.paused_until = None;
        }
    }

    /// Whether a `picored sync` has not started its run yet.
    fn is_sync_pending(&self) -> bool {
        self.manual.as_ref().is_some_and(|manual| !manual.started)
    }

    /// Whether a `picored sync` has started its run, and is still in effect.
    fn has_sync_started(&self) -> bool {
        self.manual.as_ref().is_some_and(|manual| manual.started)
    }

    /// Whether the job's next run would be on this node.
    pub fn runs_here(&self) -> bool {
        self.is_runner || self.is_sync_pending()
    }

    /// Whether a `picored sync` is in effect.
    pub fn is_manual(&self, now: Instant) -> bool {
        self.manual.as_ref().is_some_and(|manual| now < manual.until)
    }

    /// Whether a `picored sync --force` is in effect.
    pub fn is_forced(&self, now: Instant) -> bool {
        self.manual.as_ref().is_some_and(|manual| now < manual.until && manual.force)
    }

    /// Whether this node would make the run that removes another node, if all suspects failed.
    pub fn would_remove(&self, config: &Config, world: &World<'_>) -> bool {
        self.state.would_run(config, world, self.tag())
    }

    /// When the last run here began, if it has succeeded.
    pub fn last_success(&self) -> Option<Instant> {
        self.state.last.as_ref().filter(|run| run.ok).map(|run| run.started)
    }

    pub fn record(&self) -> &Record {
        &self.replica.record
    }

    /// What the last run has printed, on whichever node.
    pub fn said(&self) -> Option<&Said> {
        self.said.as_ref().filter(|said| said.number >= self.record().generation)
    }

    /// What the last run has printed, on whichever node, if that run has failed.
    pub(super) fn failure(&self) -> Option<&Said> {
        self.said().filter(|said| !said.ok)
    }

    /// Whether the last run has failed, and a takeover is unlikely to help: no node is available, or two are not.
    pub(super) fn is_stuck(&self, config: &Config, world: &World<'_>) -> bool {
        let peers = world.others().filter(|member| member.state.is_running() && config.place.is_one());
        let tags = peers.filter_map(|member| Tag::of(member, &self.state.key)).chain([self.tag()]);
        let (able, failed): (Vec<Tag>, Vec<Tag>) =
            tags.partition(|tag| matches!(tag.state, Availability::Idle | Availability::Running));
        self.failure().is_some() && (able.is_empty() || failed.len() >= 2)
    }

    /// Whether the alarm `handler-failing` holds.
    pub(super) fn keeps_failing(&self) -> bool {
        let retry = &self.state.retry;
        retry.gave_up || (retry.failures > FAILURES_MAX && retry.is_failing())
    }

    /// Whether the job's work is done, here or on another node. A site without anything to publish has no work.
    pub(super) fn is_done(&self) -> bool {
        let is_idle = match &self.state.waiting {
            Some(Waiting::Undecided(Some(Reason::NothingToKeep { .. }))) => self.state.retry.failures == 0,
            waiting => waiting.is_none(),
        };
        self.current.is_none() && is_idle && !self.state.retry.gave_up
    }

    /// Whether the job was configured recently, and its published set is still unknown.
    pub(super) fn is_new(&self, now: Instant) -> bool {
        self.record().published.is_none() && now < self.created + ROLLOUT_TIME
    }

    /// Whether the set was published with other settings, for example under another DNS name.
    pub fn has_new_settings(&self, config: &Config) -> bool {
        config.mode == Mode::Sync
            && self.record().published.is_some()
            && self.settings_hash != config.settings_hash()
    }

    pub(super) fn tag(&self) -> Tag {
        self.replica.tag(self.state.availability)
    }

    pub(super) fn status<'a>(&'a self, config: &'a Config, world: &World<'_>) -> HandlerStatus<'a> {
        HandlerStatus {
            app: Some(&self.app),
            config_mismatch_since: self.mismatch.reported_since(),
            said: self.said(),
            ..self.state.status(config, world, self.tag())
        }
    }

    pub(super) fn saved(&self) -> SavedJob {
        SavedJob {
            app: self.app.clone(),
            record: self.record().clone(),
            running_since: self.state.running_since(),
            settings: Some(self.settings_hash),
            dns_differs: self.audit.fault.clone(),
            unmanaged: self.audit.unmanaged.clone(),
            repeat: self.calls.as_ref().map(|calls| calls.requested_by_sync.clone()).unwrap_or_default(),
        }
    }

    pub(super) fn restore(&mut self, now: Instant, unix_now: u64, config: &Config, saved: SavedJob) {
        self.settings_hash = saved.settings.unwrap_or(self.settings_hash);
        self.replica.record = saved.record;
        self.audit.fault = saved.dns_differs;
        self.audit.unmanaged = saved.unmanaged;
        if let Some(calls) = &mut self.calls {
            calls.requested_by_sync = saved.repeat;
        }
        if let Some(started) = saved.running_since {
            self.state.adopt_orphan(now, unix_now, config, started);
        }
    }
}

/// Whether the instance's own checks fail, or it is silent. It takes time to reach either verdict, so a shorter
/// debounce is enough.
fn is_broken(instance: &Instance) -> bool {
    (instance.member.is_running() && instance.app == AppState::Down && !instance.forced)
        || instance.is_silent()
}

/// Whether the instance is unhealthy and has to stay out of DNS. Suspect and failed members do not count, because the
/// Resync rule treats them separately.
fn is_kept_out(instance: &Instance, desired: &Addresses) -> bool {
    matches!(instance.member, State::Alive | State::Left) && !instance.is_good() && !instance.is_in(desired)
}
