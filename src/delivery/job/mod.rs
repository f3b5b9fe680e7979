//! A job is one app of one `sync` or `picored1` handler. It decides whether a run is due and when it may start.
//!
//! The job's *record* has the published set and each node's last run. In each pass, `Job::update` compares that record
//! with the desired set, in the steps of this table.
//!
//! | File | Question |
//! | --- | --- |
//! | `runner`, `first_run` | Which node runs the job, and is this one ready to? |
//! | `plan`, `calls`, `minority` | What would a run add and remove? |
//! | `due`, `resync`, `dns_watch`, `trial_watch`, `manual` | Is a run needed? |
//! | `waits`, `verify` | May this node make the run, and must it wait? |
//! | `start`, `exit` | What changes when a run starts and ends? |
//!
//! `replication` learns of other nodes' runs, `dns_questions` and `audit` check the result in DNS, and `status` answers
//! queries.

pub mod audit;
mod calls;
mod dns_questions;
mod dns_watch;
mod due;
mod exit;
mod first_run;
mod manual;
mod minority;
mod plan;
mod replication;
mod resync;
mod runner;
mod start;
mod status;
mod trial_watch;
mod verify;
mod waits;

use std::rc::Rc;

use super::inputs::config::{Config, Mode};
use super::peers::config_mismatch::ConfigMismatch;
use super::peers::overdue::Overdue;
use super::records::record::{Change, Record, Said};
use super::records::replica::Replica;
use super::runs::context::{HandlerContext, Pass};
use super::runs::run::Run;
use super::runs::run_state::RunState;
use super::runs::waiting::Waiting;
use crate::safety::addresses::Addresses;
use crate::time::Instant;
use audit::Audit;
use calls::{AddressCall, Calls};
use dns_watch::DnsWatch;
use manual::ManualSync;
use minority::Minority;
use resync::Resync;
use trial_watch::TrialWatch;
use verify::ProbeWait;

/// One app of one `sync` or `picored1` handler, with its record and the state of its runs.
#[derive(Default)]
pub struct Job {
    pub app: Box<str>,

    // What has been published.
    /// This node's version of the record.
    pub(super) replica: Replica,
    /// Set once this process has run the job successfully, or has seen a running peer that has the job. Until then the
    /// record comes only from the state file, and may be out of date: the other servers may have dropped the site while
    /// this node was off.
    is_record_trusted: bool,
    /// The hash of the handler's settings when the record last got a successful run.
    settings_hash: u32,
    /// The last line that the newest finished run has printed, on any node.
    said: Option<Said>,

    // The runs on this node.
    pub(super) state: RunState,
    /// Whether this node was the runner in the last pass.
    is_runner: bool,
    /// When the job was configured.
    created: Instant,
    /// When the next run became due. The *debounce*, the wait that lets changes close together share one run, counts
    /// from then.
    due_since: Option<Instant>,
    /// The run that is under way.
    current: Option<Box<CurrentRun>>,
    /// The repeated and failed calls of a `picored1` handler. `None` in mode `sync`.
    calls: Option<Box<Calls>>,

    // One field for each rule that has its own state and its own file.
    /// The operator's `picored sync`, if one is in effect.
    manual: ManualSync,
    /// The schedule of the runs that repeat an unchanged set.
    resync: Resync,
    /// A primary's watch on DNS during a partition.
    dns_watch: DnsWatch,
    /// The runner's watch on DNS while a member has failed.
    trial_watch: Option<Box<TrialWatch>>,
    /// What this node may change without a quorum.
    minority: Minority,
    /// The probes of failed members that the next run waits for.
    verify: ProbeWait,
    /// Whether the name servers show what was published.
    pub(super) audit: Audit,
    /// Whether the runner keeps publishing another set than this node would.
    mismatch: ConfigMismatch,
    /// Set while this node, as the next in line, waits for the runner to start a run that is due.
    overdue: Option<Overdue>,
}

/// What the next run would do.
struct NextRun {
    desired: Addresses,
    change: Change,
    mandate: Mandate,
}

/// What entitles a node to a run.
#[derive(Clone, Copy, PartialEq)]
enum Mandate {
    /// It has a quorum, and publishes the desired set.
    Quorum,
    /// It has no quorum, and `withdraw_self` lets it remove its own addresses.
    Withdrawal,
    /// It has no quorum, and makes a step of the Minority rule.
    Minority,
}

/// The run that is under way.
struct CurrentRun {
    desired: Addresses,
    /// The one address of a `picored1` run. `None` in mode `sync`.
    call: Option<AddressCall>,
    /// The run adds or removes an address.
    has_change: bool,
    /// The run removes an address.
    removes: bool,
    /// The record as it will be if the run succeeds. It is then merged into the job's record like a peer's, which
    /// reveals any runs on other nodes that overlapped this one.
    on_success: Record,
}

impl Job {
    pub(super) fn new(me: &Rc<str>, config: &Config, app: &str, now: Instant) -> Self {
        // A `picored1` handler that is not shared keeps a table on its own machine, which is empty at first. For any
        // other handler the published set is unknown, because addresses may have been published before picored was
        // installed.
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

    /// Returns the run to start, if one is due here and has nothing left to wait for.
    pub(super) fn update(&mut self, pass: &mut Pass<'_>, handler: &HandlerContext<'_>) -> Option<Run> {
        let config = handler.config;
        let app = pass.world.app(&self.app)?;
        self.expire_manual_sync(pass);
        // Who is the runner? `first_run` is what the job's very first run still has to wait for.
        let first_run = self.update_availability(pass, handler, app);
        // The watch on the runner ends here, unless `watch_runner` below renews it.
        let overdue = self.overdue.take();
        let runner = self.find_runner(config, pass.world, app);
        self.is_runner = runner == Some(pass.world.node);
        self.update_watches(pass, config, app);

        // What would a run do?
        let plan = self.plan(pass, config, app, runner);
        let differs = plan.as_ref().is_some_and(|plan| self.record().last_published_other(&plan.desired));
        self.mismatch.update(pass, config, &self.app, if differs { runner } else { None });
        if let Some(current) = &self.current {
            // If the desired set changes during a run, the debounce of the next run begins at once.
            if plan.is_some_and(|plan| plan.desired != current.desired) {
                self.due_since.get_or_insert(pass.now);
            }
            return None;
        }
        // There is no plan while the safety rules have not decided on a set.
        let Some(plan) = plan else {
            let guard = app.decision_for(&config.name).guard.clone();
            self.skip_run(pass, config, Some(Waiting::Undecided(guard)));
            return None;
        };

        // Is it needed?
        let Some(reason) = self.due(pass, config, app, &plan) else {
            self.become_idle(pass, config);
            return None;
        };

        // May this node make it?
        if let Some(waiting) = self.blocked(pass, config, app, &plan, first_run, runner) {
            // The run is left to the runner, so watch that the runner starts it.
            if let Waiting::Runner(Some(runner)) = &waiting {
                self.watch_runner(pass, handler, runner, overdue);
            }
            self.skip_run(pass, config, Some(waiting));
            return None;
        }
        // A removal does not wait if the handler has only asked to delay a run without one.
        if !plan.change.remove.is_empty() {
            self.state.retry.handle_removal();
        }

        // Must it wait?
        if let Some(waiting) = self.delay(pass, handler, app, &plan) {
            self.state.wait(pass, config, Some(waiting));
            return None;
        }
        let purpose = self.purpose(&plan);
        // The handlers of one program must not start too often, because they share a provider's rate limit.
        if !self.passes_pace(pass, config, purpose) {
            return None;
        }
        Some(self.start(pass, config, app, plan, reason, purpose))
    }

    /// Notes that no run is due, which also completes a `picored sync`.
    fn become_idle(&mut self, pass: &mut Pass<'_>, config: &Config) {
        if self.manual.has_started() {
            self.manual.end();
        }
        self.state.retry.nothing_due(pass.now, config.place);
        self.skip_run(pass, config, None);
    }

    /// Notes that this node will not start a run, and why. A later run starts its debounce and its probes anew.
    fn skip_run(&mut self, pass: &mut Pass<'_>, config: &Config, why: Option<Waiting>) {
        self.due_since = None;
        self.verify.reset();
        self.state.wait(pass, config, why);
    }

    pub fn record(&self) -> &Record {
        &self.replica.record
    }
}
