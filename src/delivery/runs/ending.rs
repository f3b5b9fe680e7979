//! What all handler modes do when a run has ended: count a failure, plan the retry, and report the result.
//!
//! A failed run is retried after a backoff, and after several failures this node *pauses*, so that other nodes go
//! first. A run may instead ask to be repeated later, for example at a rate limit. It is then *postponed*, and does not
//! count as failed.

use core::time::Duration;

use super::context::Outbox;
use super::output::{LastRun, ReportKind};
use super::retry::{FAILURES_MAX, RunResult, retry_after};
use super::run_state::RunState;
use crate::delivery::inputs::config::{Config, Mode};
use crate::time::Instant;

impl RunState {
    /// Counts and reports the failure of the last run.
    pub fn fail(&mut self, now: Instant, config: &Config, result: RunResult, out: &mut Outbox) {
        self.last_failure = self.last.as_deref().map(LastRun::last_line).unwrap_or_default().into();
        let was_paused = self.retry.is_paused(now) && self.retry.failures >= FAILURES_MAX;
        self.retry.failed(now, result, &mut out.rng);
        // Even a run that counts as failed may have asked for a wait. An `event` handler gets that wait, because a chat
        // service may ban a sender that retries too soon. A DNS handler does not need it, because it keeps track of its
        // provider's limits itself.
        if config.mode == Mode::Event
            && let Some(wait) = self.asked_wait()
        {
            self.retry.wait_at_least(now, wait);
        }

        self.report_end(now, config, out);
        let app = self.app.as_deref();
        // A fatal exit code disables the handler here until a reload, so that pause has no end.
        if self.retry.gave_up {
            out.report(config, app, ReportKind::Paused { until: None });
        } else if config.place.is_one() && !was_paused && self.retry.is_paused(now) {
            out.report(config, app, ReportKind::Paused { until: self.retry.paused_until });
        }
    }

    /// Lets each of the running `peers` try first, because a run of the handler has timed out here.
    pub fn stand_back(&mut self, now: Instant, config: &Config, peers: u32, out: &mut Outbox) {
        let was_paused = self.retry.is_paused(now);
        self.retry.handle_timeout(now, config.patience() * peers);
        if !was_paused {
            out.report(config, self.app.as_deref(), ReportKind::Paused { until: self.retry.paused_until });
        }
    }

    /// Postpones a failed run that has asked to be repeated later, so that it does not count as a failure. Returns
    /// false if it has not asked, or if the wait is too long. `removes` says that the run removes an address, which may
    /// not be postponed for as long.
    pub fn postpone(&mut self, now: Instant, config: &Config, removes: bool, out: &mut Outbox) -> bool {
        let (Some(last), Some(wait)) = (self.last.as_deref(), self.asked_wait()) else { return false };

        let is_granted = self.retry.postpone(now, wait, removes);
        if is_granted {
            out.report(
                config,
                self.app.as_deref(),
                ReportKind::Postponed { wait, last_line: last.last_line().into() },
            );
        }
        is_granted
    }

    /// The wait that the last run has asked for, as at a rate limit.
    fn asked_wait(&self) -> Option<Duration> {
        let last = self.last.as_deref()?;
        retry_after(last.exit.as_ref()?, &last.output)
    }

    /// Logs the success or the failure of the last run.
    pub fn report_end(&self, now: Instant, config: &Config, out: &mut Outbox) {
        let Some(last @ LastRun { exit: Some(exit), output, .. }) = self.last.as_deref() else { return };
        let report = if last.ok {
            ReportKind::Succeeded { took: now.since(last.started), last_line: last.last_line().into() }
        } else {
            let retry_in = self.retry.retry_at.map(|at| at.since(now));
            ReportKind::Failed { exit: exit.clone(), output: (**output).into(), retry_in }
        };
        out.report(config, self.app.as_deref(), report);
    }
}
