//! The sentence in the reply to `sync` that says whether a job runs on this node, and when.

use crate::agent::Agent;
use crate::agent::operator::Result;
use crate::delivery::{HandlerStatus, Phase, Place, Waiting};

const GAVE_UP: &str = "does not run: it gave up here; fix the cause, then run `picored reload`";

/// Whether a job runs on this node, and the sentence that says so.
pub(super) struct SyncOutcome {
    pub runs_here: bool,
    pub text: String,
}

/// A job's state before `sync` changed it.
pub(super) struct JobBeforeSync {
    is_running: bool,
    /// The node that was the job's runner.
    pub runner: Option<Box<str>>,
}

impl JobBeforeSync {
    pub fn of(job: HandlerStatus<'_>) -> Self {
        Self { is_running: job.phase == Phase::Running, runner: job.runner }
    }
}

impl Agent {
    /// Describes what the job will do, or with `dry_run` what it would do. `has_set` says whether its desired set is
    /// known.
    pub(super) fn sync_outcome(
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
            was.runner.as_deref().filter(|runner| is_shared && **runner != *self.identity.node);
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
    fn check_may_run(&self, job: &HandlerStatus<'_>, has_set: bool, dry_run: bool) -> Result<()> {
        self.can_start_runs().map_err(|reason| format!("does not run: {reason}"))?;
        if matches!(job.waiting, Some(Waiting::GaveUp)) {
            return Err(GAVE_UP.into());
        }
        // A real `sync` stays in effect for ten minutes, so the job still runs if the obstacle goes away.
        let later = if dry_run { "" } else { " (it will run if this clears within 10 min)" };
        self.rules.may_act.as_ref().map_err(|reason| format!("does not run: {reason}{later}"))?;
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
