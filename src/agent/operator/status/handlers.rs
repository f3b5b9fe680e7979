//! Builds each handler's part of the reply to `status`. The types in `control` explain the fields.

use core::time::Duration;

use super::view::View;
use crate::control;
use crate::delivery::{HandlerStatus, LastRun};

impl View<'_> {
    pub(super) fn handler(&self, handler: &HandlerStatus<'_>, verbose: bool) -> control::Handler {
        control::Handler {
            name: handler.config.name.to_string(),
            app: handler.app.map(str::to_owned),
            mode: handler.config.mode.into(),
            // The setting `where`.
            place: handler.config.place.configured().into(),
            phase: handler.phase.into(),
            waits: self.waits_for(handler),
            runner: handler.runner.as_deref().map(str::to_owned),
            // For how long the runner has published other addresses than this node would.
            differs_for_secs: handler.config_mismatch_since.map(|since| self.now.since(since).as_secs()),
            failures_in_a_row: handler.failures_in_a_row,
            failing: handler.is_failing,
            gave_up: handler.gave_up,
            // What the handler last said that it changed, or why it fails.
            said: handler.words(),
            door: handler.door.map(Into::into),
            last_run: handler.last.map(|run| self.last_run(run, verbose)),
        }
    }

    fn last_run(&self, run: &LastRun, verbose: bool) -> control::LastRun {
        control::LastRun {
            started: self.wall.unix_secs(run.started),
            started_secs_ago: self.now.since(run.started).as_secs(),
            took_ms: run.ended.map(|ended| millis(ended.since(run.started))),
            ended_secs_ago: run.ended.map(|ended| self.now.since(ended).as_secs()),
            exit: run.exit.as_ref().map(ToString::to_string),
            ok: run.ok,
            // The output is shown only with `-v`, and only for a run that has failed.
            output: (verbose && !run.ok && run.ended.is_some()).then(|| run.output.to_string()),
        }
    }
}

pub(super) fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}
