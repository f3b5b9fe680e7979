//! What a job does when its run has ended.
//!
//! A success goes into the job's *record*, its note of what is published. A failure is retried after a backoff. A `sync`
//! run may instead ask to be *postponed*, for example at a rate limit, and then does not count as failed.
//!
//! A `picored1` handler makes one run, a *call*, for each address. A *round* tries each outstanding call once.

use super::{CurrentRun, Job};
use crate::delivery::inputs::config::{Config, Mode};
use crate::delivery::records::record::Said;
use crate::delivery::runs::context::Outbox;
use crate::delivery::runs::output::{LastRun, ReportKind};
use crate::delivery::runs::retry::{FAILURES_MAX, RunResult};
use crate::time::Instant;

impl Job {
    /// Updates the record and the retry state with the result of the current run.
    pub(in crate::delivery) fn handle_exit(
        &mut self,
        now: Instant,
        config: &Config,
        result: RunResult,
        out: &mut Outbox,
    ) {
        let Some(current) = self.current.take() else { return };
        let succeeded = result == RunResult::Success;

        // The *debounce* is the wait after a run has become due. A retry or the next `picored1` call continues this
        // run's work and needs no new one, so it counts as due since this run started.
        if current.call.is_some() || !succeeded {
            self.due_since = self.state.last.as_ref().map(|last| last.started);
        }
        if result == RunResult::Failure && config.mode == Mode::Sync {
            let is_postponed = self.state.postpone(now, config, current.removes, out);
            if is_postponed {
                return;
            }
        }
        self.keep_last_line(&current, succeeded);

        // All failed calls of one round share a backoff and count as one failure.
        let is_in_backoff = self.has_failed_calls() && self.state.retry.retry_at > Some(now);
        if let (Some(calls), Some(call)) = (&mut self.calls, &current.call) {
            calls.handle_exit(call, succeeded);
        }
        match result {
            RunResult::Success => self.succeed(now, config, &current, out),
            RunResult::Failure if is_in_backoff => self.state.report_end(now, config, out),
            RunResult::Failure | RunResult::Fatal => self.fail(now, config, result, out),
        }
    }

    /// Keeps the last line that the run has printed, for `status`, the alerts and the peers.
    fn keep_last_line(&mut self, current: &CurrentRun, succeeded: bool) {
        let text = self.state.last.as_deref().map(LastRun::last_line).unwrap_or_default();
        // `said` has the last line of the newest run in `text`, and in `changed` that of the last run that changed
        // something. So a routine run that prints "unchanged" does not hide what was last done.
        let changed = if succeeded && (current.has_change || self.said.is_none()) {
            text.as_str().into()
        } else {
            self.said.as_ref().map(|said| said.changed.clone()).unwrap_or_default()
        };
        // The number of this run.
        let number = current.on_success.generation;
        let node = (*self.replica.me).into();
        self.handle_said(&Said { number, node, ok: succeeded, text: text.into(), changed });

        // Most runs print one line, which then need not be stored twice.
        if let (Some(last), Some(said)) = (&mut self.state.last, &self.said)
            && last.output == said.text
        {
            last.output = said.text.clone();
        }
    }

    /// Enters a successful run into the record.
    fn succeed(&mut self, now: Instant, config: &Config, current: &CurrentRun, out: &mut Outbox) {
        self.state.report_end(now, config, out);
        self.merge(now, config, &current.on_success, out);
        // The record now shows what this process has really published.
        self.is_record_trusted = true;

        // A `picored sync` is complete once nothing is left to change.
        if self.manual.has_started() && self.record().change_to(&current.desired).is_empty() {
            self.manual.end();
        }
        if !self.has_failed_calls() {
            self.state.retry.succeeded();
        }
    }

    /// Counts a failed run and plans its retry.
    fn fail(&mut self, now: Instant, config: &Config, result: RunResult, out: &mut Outbox) {
        self.state.fail(now, config, result, out);
        // After `FAILURES_MAX` failures this node lets the others go first. If it has run and failed once more, no
        // other node has done the work either, so the operator is told. The operator is also told when a fatal exit
        // code has disabled the handler here (`gave_up`).
        if self.state.retry.failures == FAILURES_MAX + 1 || self.state.retry.gave_up {
            out.report(config, Some(&self.app), ReportKind::Failing);
        }
    }

    /// Whether a `picored1` call of the current round has failed.
    fn has_failed_calls(&self) -> bool {
        self.calls.as_ref().is_some_and(|calls| calls.has_failed())
    }
}
