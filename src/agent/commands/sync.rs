//! The command `sync`, which runs the handlers that publish addresses although nothing has changed. Its reply says for each
//! job which addresses it adds and removes, and whether it runs. A dry run only gives that reply.

use super::shutdown::Shutdown;
use crate::agent::{CommandResult, Facts};
use crate::collections::sorted_set;
use crate::control::{SyncJob, Synced};
use crate::delivery::{Config, HandlerStatus, Mode, Phase, Place, Waiting, test_run};
use crate::safety::{Address, addresses};
use crate::time::Instant;

/// Builds the reply to `sync`.
pub struct SyncReport<'a> {
    pub facts: &'a Facts,
    pub shutdown: &'a Shutdown,
}

impl SyncReport<'_> {
    /// The state of the selected jobs before the command. Fails if the command cannot be carried out.
    pub fn before(
        &self,
        now: Instant,
        handler: Option<&str>,
        dry_run: bool,
    ) -> CommandResult<Vec<JobBeforeSync>> {
        if !dry_run {
            self.shutdown.allows_runs()?;
        }
        self.can_sync(handler)?;
        Ok(self.selected(now, handler).map(JobBeforeSync::of).collect())
    }

    /// The reply, once the pass has started what it can.
    pub fn after(
        &self,
        now: Instant,
        handler: Option<&str>,
        dry_run: bool,
        before: &[JobBeforeSync],
    ) -> Synced {
        let jobs = self.selected(now, handler).zip(before);
        Synced { dry_run, jobs: jobs.filter_map(|(job, was)| self.plan_job(&job, dry_run, was)).collect() }
    }

    /// Fails unless the request selects at least one handler that publishes addresses.
    fn can_sync(&self, handler: Option<&str>) -> CommandResult<()> {
        if self.facts.delivery.configs().any(|config| is_selected(config, handler)) {
            return Ok(());
        }
        let name = handler.ok_or("no configured handler has the mode sync or picored1")?;
        Err(
            match self.facts.delivery.configs().find(|config| *config.name == *name).map(|config| config.mode)
            {
                Some(mode) => {
                    format!("{name} has the mode {mode}: it handles events, so there is nothing to sync")
                }
                None => test_run::unknown(
                    "handler",
                    name,
                    self.facts.delivery.configs().map(|config| &*config.name),
                ),
            },
        )
    }

    /// The jobs of one handler, or of all that publish addresses. Only a reload changes that list, so two calls return
    /// the same jobs in the same order.
    fn selected(&self, now: Instant, handler: Option<&str>) -> impl Iterator<Item = HandlerStatus<'_>> {
        self.facts.handlers(now).into_iter().filter(move |job| is_selected(job.config, handler))
    }

    /// Builds one job's part of the reply. `was` is the job's state before the command.
    fn plan_job(&self, job: &HandlerStatus<'_>, dry_run: bool, was: &JobBeforeSync) -> Option<SyncJob> {
        let name = job.app?;
        let app = self.facts.decisions.iter().find(|app| *app.name == *name)?;

        let decision = app.decision_for(&job.config.name);
        let (_, state) =
            self.facts.delivery.jobs_of(name).find(|(config, _)| config.name == job.config.name)?;
        let record = state.record();
        // The desired set, or only this node's addresses in it for a handler with `where: self`.
        let publish =
            decision.desired.as_ref().map(|set| job.config.own_part(&self.facts.identity.node, set));
        let change = publish.as_ref().map(|set| record.change_to(set)).unwrap_or_default();

        let SyncOutcome { runs_here, mut text } = self.sync_outcome(job, publish.is_some(), was, dry_run);
        // The text of a job that waits for its first run already says that the published set is unknown.
        let is_explained = matches!(job.waiting, Some(Waiting::FirstRun(_)));
        if record.published.is_none() && publish.is_some() && !is_explained {
            text.push_str(" (the published addresses are unknown, so all count as added)");
        }

        Some(SyncJob {
            handler: job.config.name.to_string(),
            app: name.into(),
            publish: publish.as_deref().map(texts),
            add: texts(&change.add),
            remove: texts(&change.remove),
            // If the published set is unknown, so is what the run removes. List the addresses of known servers that it
            // may remove.
            removes_unknown: (record.published.is_none() && job.config.mode == Mode::Sync)
                .then(|| self.known_addresses_outside(publish.as_deref())),
            said: job.words(),
            guard: decision.guard.as_ref().map(ToString::to_string),
            runner: was.runner.as_deref().map(str::to_owned),
            here: runs_here,
            text,
        })
    }

    /// The addresses of the cluster's servers that are not in `set`. They are those of the apps' instances, and those
    /// of the `join` entries that lead to no member, except for this node's own.
    fn known_addresses_outside(&self, set: Option<&[Address]>) -> Vec<String> {
        let unmatched = self.facts.membership.join_entries().filter(|entry| entry.member.is_none());
        let joined = unmatched.flat_map(|entry| entry.addrs);
        let mut addrs: Vec<_> = joined.map(|addr| addr.ip().to_canonical()).collect();
        addrs.retain(|addr| *addr != self.facts.identity.advertise.ip());
        addrs.extend(
            self.facts.decisions.iter().flat_map(|app| &app.instances).flat_map(|instance| &instance.addrs),
        );
        addrs.retain(|addr| !addresses::contains(set.unwrap_or_default(), *addr));
        sorted_set(addrs).iter().map(ToString::to_string).collect()
    }
}

fn texts(set: &[Address]) -> Vec<String> {
    set.iter().map(|address| address.addr.to_string()).collect()
}

/// Whether the handler publishes addresses, and is the named one. With `None`, any name will do.
fn is_selected(config: &Config, handler: Option<&str>) -> bool {
    config.mode.publishes() && handler.is_none_or(|name| *config.name == *name)
}

const GAVE_UP: &str = "does not run: it gave up here; fix the cause, then run `picored reload`";

/// Whether a job runs on this node, and the sentence that says so.
struct SyncOutcome {
    pub runs_here: bool,
    pub text: String,
}

/// A job's state before `sync` changed it.
pub struct JobBeforeSync {
    is_running: bool,
    /// The node that was the job's runner.
    pub runner: Option<Box<str>>,
}

impl JobBeforeSync {
    pub fn of(job: HandlerStatus<'_>) -> Self {
        Self { is_running: job.phase == Phase::Running, runner: job.runner }
    }
}

impl SyncReport<'_> {
    /// Describes what the job will do, or with `dry_run` what it would do. `has_set` says whether its desired set is
    /// known.
    fn sync_outcome(
        &self,
        job: &HandlerStatus<'_>,
        has_set: bool,
        was: &JobBeforeSync,
        dry_run: bool,
    ) -> SyncOutcome {
        if let Err(text) = self.check_may_run(job, has_set, dry_run) {
            return SyncOutcome { runs_here: false, text };
        }

        let is_shared = job.config.place == Place::One;
        let other_runner =
            was.runner.as_deref().filter(|runner| is_shared && **runner != *self.facts.identity.node);
        let text = if job.phase == Phase::Stuck {
            "runs here after the stuck run has ended".into()
        } else if was.is_running {
            "is already running, and will run once more".into()
        } else if !dry_run {
            when_it_runs(job, other_runner)
        } else if let Some(runner) = other_runner {
            let text = format!("runs on {runner}; `picored sync {}` here would run it here", job.config.name);
            return SyncOutcome { runs_here: false, text };
        } else {
            when_it_would_run(job)
        };
        SyncOutcome { runs_here: true, text }
    }

    /// Fails with the sentence that says why the job does not run.
    fn check_may_run(&self, job: &HandlerStatus<'_>, has_set: bool, dry_run: bool) -> CommandResult<()> {
        self.shutdown.allows_runs().map_err(|reason| format!("does not run: {reason}"))?;
        if matches!(job.waiting, Some(Waiting::GaveUp)) {
            return Err(GAVE_UP.into());
        }
        // A real `sync` stays in effect for ten minutes, so the job still runs if the obstacle goes away.
        let later = if dry_run { "" } else { " (it will run if this clears within 10 min)" };
        self.facts.rules.may_act.as_ref().map_err(|reason| format!("does not run: {reason}{later}"))?;
        if !has_set {
            return Err(format!("does not run: it is not yet known which addresses to publish{later}"));
        }
        // After `sync`, a job that neither runs nor waits has given up.
        if !dry_run && job.phase == Phase::Idle && job.waiting.is_none() {
            return Err(GAVE_UP.into());
        }
        Ok(())
    }
}

/// The sentence after a real `sync`. `other_runner` is set if another node was the runner.
fn when_it_runs(job: &HandlerStatus<'_>, other_runner: Option<&str>) -> String {
    if let Some(waiting) = job.waiting {
        format!("runs here after a wait: {waiting}")
    } else if job.phase != Phase::Running {
        "runs here next".into()
    } else if let Some(runner) = other_runner {
        format!("runs here now, instead of on {runner}")
    } else {
        "runs here now".into()
    }
}

/// The sentence for a dry run. A real `sync` skips some waits, such as that before a job's first run.
fn when_it_would_run(job: &HandlerStatus<'_>) -> String {
    match job.waiting {
        Some(Waiting::FirstRun(wait)) => format!("would run here despite this: {wait}"),
        Some(waiting) if !waiting.is_skipped_by_sync() => format!("would run here after a wait: {waiting}"),
        _ => "would run here".into(),
    }
}
