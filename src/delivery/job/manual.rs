//! The operator's command `picored sync`, which makes a job run here and now, whichever node is the runner.
//!
//! The command is *pending* until its run starts. It then stays in effect until the desired set is published, which may
//! take retries, or for at most ten minutes.

use core::time::Duration;

use super::Job;
use crate::delivery::runs::context::Pass;
use crate::time::Instant;

/// How long a `picored sync` stays in effect at most.
const MANUAL_MAX: Duration = Duration::from_mins(10);

/// The `picored sync` that is in effect for a job, if there is one.
#[derive(Default)]
pub struct ManualSync(Option<Box<SyncCommand>>);

struct SyncCommand {
    /// When the command lapses.
    until: Instant,
    /// The command was given with `--force`.
    force: bool,
    has_started: bool,
}

impl Job {
    /// Takes the command, and ends any wait after failed runs. `force` also lifts the setting `max_remove`, the limit
    /// on the share of addresses that may be removed within five minutes.
    pub(in crate::delivery) fn sync(&mut self, now: Instant, force: bool) {
        // After a fatal exit code, only a reload lets the handler run again.
        if self.state.retry.gave_up {
            return;
        }
        let force = force || self.is_forced(now);
        let command = SyncCommand { until: now + MANUAL_MAX, force, has_started: false };
        self.manual = ManualSync(Some(Box::new(command)));
        self.state.retry.retry_at = None;
        self.state.retry.paused_until = None;
    }

    /// Forgets a `picored sync` that has lapsed, and the `picored1` calls that it has requested.
    pub(super) fn expire_manual_sync(&mut self, pass: &mut Pass<'_>) {
        let Some(command) = &self.manual.0 else { return };
        if pass.has_reached(command.until) {
            self.manual.end();
            if let Some(calls) = &mut self.calls {
                calls.requested_by_sync.clear();
            }
        }
    }

    /// Whether a `picored sync` is in effect.
    pub fn is_manual(&self, now: Instant) -> bool {
        self.manual.0.as_ref().is_some_and(|command| now < command.until)
    }

    /// Whether a `picored sync --force` is in effect.
    pub fn is_forced(&self, now: Instant) -> bool {
        self.manual.0.as_ref().is_some_and(|command| now < command.until && command.force)
    }
}

impl ManualSync {
    /// Whether there is a command, be it pending or started.
    pub fn is_requested(&self) -> bool {
        self.0.is_some()
    }

    pub fn is_pending(&self) -> bool {
        self.0.as_ref().is_some_and(|command| !command.has_started)
    }

    pub fn has_started(&self) -> bool {
        self.0.as_ref().is_some_and(|command| command.has_started)
    }

    /// Notes that a run of the job has started.
    pub fn handle_start(&mut self) {
        if let Some(command) = &mut self.0 {
            command.has_started = true;
        }
    }

    pub fn end(&mut self) {
        self.0 = None;
    }
}
