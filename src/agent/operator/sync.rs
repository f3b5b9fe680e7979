//! The command `sync`. It requests runs and describes what each job will do.

use crate::agent::Agent;
use crate::agent::operator::Result;
use crate::collections::sorted_set;
use crate::control::{SyncJob, Synced};
use crate::delivery::{Config, HandlerStatus, Mode, Phase, Place, Waiting, test_run};
use crate::safety::{Address, addresses};
use crate::time::Instant;

impl Agent {
    /// Syncs one handler, or all. No message can ask the runner to do it, so the handler runs here. The new run number
    /// then makes this node the runner.
    pub(super) fn sync(
        &mut self,
        now: Instant,
        handler: Option<&str>,
        dry_run: bool,
        force: bool,
    ) -> Result<Synced> {
        if !dry_run {
            self.can_start_runs()?;
        }
        self.can_sync(handler)?;
        let note = |job: HandlerStatus<'_>| JobBeforeSync {
            is_running: job.phase == Phase::Running,
            runner: job.runner,
        };
        let before: Vec<JobBeforeSync> = self.selected(now, handler).map(note).collect();
        if !dry_run {
            self.delivery.sync(now, handler, force);
            // Run a pass now, so that the reply can report what started and what waits.
            self.dirty = true;
            self.run_pass(now);
            self.store.note_change();
        }
        let jobs = self.selected(now, handler).zip(&before);
        let jobs = jobs.filter_map(|(job, was)| self.plan_job(&job, dry_run, was)).collect();
        Ok(Synced { dry_run, jobs })
    }

    fn can_sync(&self, handler: Option<&str>) -> Result<()> {
        if self.delivery.configs().any(|config| is_selected(config, handler)) {
            return Ok(());
        }
        let name = handler.ok_or("no configured handler has the mode sync or picored1")?;
        Err(match self.handler(name).map(|config| config.mode) {
            Some(mode) => {
                format!("{name} has the mode {mode}: it handles events, so there is nothing to sync")
            }
            None => test_run::unknown("handler", name, self.delivery.configs().map(|config| &*config.name)),
        })
    }

    /// The jobs of one handler, or of all that publish a set. Only a reload changes that list.
    fn selected(&self, now: Instant, handler: Option<&str>) -> impl Iterator<Item = HandlerStatus<'_>> {
        self.handlers(now).into_iter().filter(move |job| is_selected(job.config, handler))
    }

    fn plan_job(&self, job: &HandlerStatus<'_>, dry_run: bool, was: &JobBeforeSync) -> Option<SyncJob> {
        let name = job.app?;
        let app = self.decisions.iter().find(|app| *app.name == *name)?;
        let decision = app.decision_for(&job.config.name);
        let record =
            self.delivery.jobs_of(name).find(|(config, _)| config.name == job.config.name)?.1.record();
        let publish = decision.desired.as_ref().map(|set| job.config.own_part(&self.identity.node, set));
        let change = publish.as_ref().map(|set| record.change_to(set)).unwrap_or_default();
        let texts = |set: &[Address]| set.iter().map(|address| address.addr.to_string()).collect();
        let happens = self.describe_outcome(job, publish.is_some(), was, dry_run);
        let here = happens.is_ok();
        let (Ok(mut text) | Err(mut text)) = happens;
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
            removes_unknown: (record.published.is_none() && job.config.mode == Mode::Sync)
                .then(|| self.absent(publish.as_deref())),
            said: job.words(),
            guard: decision.guard.as_ref().map(ToString::to_string),
            runner: was.runner.as_deref().map(str::to_owned),
            here,
            text,
        })
    }

    /// The addresses of the members and of the entries in `join` that are not in `set`.
    fn absent(&self, set: Option<&[Address]>) -> Vec<String> {
        let unmatched = self.membership.join_entries().filter(|entry| entry.member.is_none());
        let joined = unmatched.flat_map(|entry| entry.addrs);
        let mut addrs: Vec<_> = joined.map(|addr| addr.ip().to_canonical()).collect();
        addrs.retain(|addr| *addr != self.identity.advertise.ip());
        addrs.extend(self.decisions.iter().flat_map(|app| &app.instances).flat_map(|it| &it.addrs));
        addrs.retain(|addr| !addresses::contains(set.unwrap_or_default(), *addr));
        sorted_set(addrs).iter().map(ToString::to_string).collect()
    }

    /// Describes what the job will do. Returns `Err` if it does not run here.
    fn describe_outcome(
        &self,
        job: &HandlerStatus<'_>,
        has_set: bool,
        was: &JobBeforeSync,
        dry_run: bool,
    ) -> Result<String> {
        self.can_start_runs().map_err(|reason| format!("does not run: {reason}"))?;
        if matches!(job.waiting, Some(Waiting::GaveUp)) {
            return Err(GAVE_UP.into());
        }
        // The request stays pending for a while.
        let later = if dry_run { "" } else { " (it will run if this clears within 10 min)" };
        self.rules.may_act.as_ref().map_err(|reason| format!("does not run: {reason}{later}"))?;
        if !has_set {
            return Err(format!("does not run: it is not yet known which addresses to publish{later}"));
        }
        // After `sync`, a job that neither runs nor waits has given up.
        if !dry_run && job.phase == Phase::Idle && job.waiting.is_none() {
            return Err(GAVE_UP.into());
        }
        self.when_it_runs(job, was, dry_run)
    }

    fn when_it_runs(&self, job: &HandlerStatus<'_>, was: &JobBeforeSync, dry_run: bool) -> Result<String> {
        let is_one = job.config.place == Place::One;
        let other = was.runner.as_deref().filter(|runner| is_one && **runner != *self.identity.node);
        match (dry_run, job.waiting, other) {
            _ if job.phase == Phase::Stuck => Ok("runs here after the stuck run has ended".into()),
            _ if was.is_running => Ok("is already running, and will run once more".into()),
            (true, _, Some(runner)) => {
                let name = &job.config.name;
                Err(format!("runs on {runner}; `picored sync {name}` here would run it here"))
            }
            (true, Some(Waiting::FirstRun(wait)), _) => Ok(format!("would run here despite this: {wait}")),
            (true, Some(waiting), _) if !waiting.is_skipped_by_sync() => {
                Ok(format!("would run here after a wait: {waiting}"))
            }
            (true, ..) => Ok("would run here".into()),
            (false, Some(waiting), _) => Ok(format!("runs here after a wait: {waiting}")),
            (false, None, _) if job.phase != Phase::Running => Ok("runs here next".into()),
            (false, None, Some(runner)) => Ok(format!("runs here now, instead of on {runner}")),
            (false, None, None) => Ok("runs here now".into()),
        }
    }
}

const GAVE_UP: &str = "does not run: it gave up here; fix the cause, then run `picored reload`";

/// A job's state before `sync` changed it.
struct JobBeforeSync {
    is_running: bool,
    runner: Option<Box<str>>,
}

fn is_selected(config: &Config, handler: Option<&str>) -> bool {
    config.mode.publishes() && handler.is_none_or(|name| *config.name == *name)
}
