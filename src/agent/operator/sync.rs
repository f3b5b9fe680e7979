//! The command `sync`, which runs the handlers that publish addresses although nothing has changed. Its reply says for each
//! job which addresses it adds and removes, and whether it runs (`sync_outcome.rs`). A dry run only gives that reply.

use super::sync_outcome::{JobBeforeSync, SyncOutcome};
use crate::agent::Agent;
use crate::agent::operator::Result;
use crate::collections::sorted_set;
use crate::control::{SyncJob, Synced};
use crate::delivery::{Config, HandlerStatus, Mode, Waiting, test_run};
use crate::safety::{Address, addresses};
use crate::time::Instant;

impl Agent {
    /// Syncs one handler, or all. A node has no way to ask the runner for a run, so the handler runs here. This node
    /// then has the job's newest run, which makes it the runner.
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

        let before: Vec<JobBeforeSync> = self.selected(now, handler).map(JobBeforeSync::of).collect();
        if !dry_run {
            self.delivery.sync(now, handler, force);
            // Run a pass now, so that the reply can report what started and what waits.
            self.needs_pass = true;
            self.run_pass(now);
            self.state_file.note_change();
        }
        let jobs = self.selected(now, handler).zip(&before);
        let jobs = jobs.filter_map(|(job, was)| self.plan_job(&job, dry_run, was)).collect();
        Ok(Synced { dry_run, jobs })
    }

    /// Fails unless the request selects at least one handler that publishes addresses.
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

    /// The jobs of one handler, or of all that publish addresses. Only a reload changes that list, so two calls return
    /// the same jobs in the same order.
    fn selected(&self, now: Instant, handler: Option<&str>) -> impl Iterator<Item = HandlerStatus<'_>> {
        self.handlers(now).into_iter().filter(move |job| is_selected(job.config, handler))
    }

    /// Builds one job's part of the reply. `was` is the job's state before the command.
    fn plan_job(&self, job: &HandlerStatus<'_>, dry_run: bool, was: &JobBeforeSync) -> Option<SyncJob> {
        let name = job.app?;
        let app = self.decisions.iter().find(|app| *app.name == *name)?;

        let decision = app.decision_for(&job.config.name);
        let (_, state) = self.delivery.jobs_of(name).find(|(config, _)| config.name == job.config.name)?;
        let record = state.record();
        // The desired set, or only this node's addresses in it for a handler with `where: self`.
        let publish = decision.desired.as_ref().map(|set| job.config.own_part(&self.identity.node, set));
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
        let unmatched = self.membership.join_entries().filter(|entry| entry.member.is_none());
        let joined = unmatched.flat_map(|entry| entry.addrs);
        let mut addrs: Vec<_> = joined.map(|addr| addr.ip().to_canonical()).collect();
        addrs.retain(|addr| *addr != self.identity.advertise.ip());
        addrs.extend(
            self.decisions.iter().flat_map(|app| &app.instances).flat_map(|instance| &instance.addrs),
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
