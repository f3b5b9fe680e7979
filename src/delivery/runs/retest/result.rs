//! What follows from the result of a periodic dry run, which tests a handler with the setting `retest`.
//!
//! After a success, the next app is tested, until the *round* of all apps has passed. A failed dry run is first
//! repeated after a pause or two. Only if those fail as well does the failure *count*, which raises an alarm. The alarm
//! ends when a whole round passes. A dry run that asks to be repeated later, as at a rate limit, is *postponed* and has
//! not failed.

use core::time::Duration;

use super::{PostponedDryRun, Retest, SPREAD};
use crate::check::attempt::Exit;
use crate::delivery::inputs::config::Config;
use crate::delivery::inputs::occurrence::one_line;
use crate::delivery::runs::context::Outbox;
use crate::delivery::runs::output::{ReportKind, RunId};
use crate::delivery::runs::retry::{RunResult, retry_after};
use crate::delivery::runs::waiting::Waiting;
use crate::encoding::hash::gist;
use crate::time::Instant;

/// The pauses before a failure counts, if the provider may just have a temporary problem.
const PAUSES_TEMPORARY: [Duration; 2] = [Duration::from_mins(1), Duration::from_mins(5)];

/// The pauses before a failure counts, if the handler has reported a permanent error.
const PAUSES_REFUSED: [Duration; 1] = [Duration::from_secs(10)];

/// How often a handler is tested while it fails.
const WHILE_FAILING: Duration = Duration::from_mins(10);

/// A dry run that has been postponed for this long counts as failed. The time is long because the provider deSEC allows
/// so few requests that testing many sites takes days.
const POSTPONED_MAX: Duration = Duration::from_hours(7 * 24);

impl Retest {
    /// Takes the result of a child. Does nothing unless `id` is this handler's dry run.
    pub fn handle_exit(
        &mut self,
        now: Instant,
        config: &Config,
        id: RunId,
        exit: &Exit,
        output: &[u8],
        out: &mut Outbox,
    ) {
        let Some(child) = self.child.take_if(|child| child.id == id) else { return };
        let every = config.retest.unwrap_or_default();
        let (result, run) = child.handle_exit(now, exit, output);
        // The dry run has asked to be repeated later. If that has gone on for too long, it is treated as a failure
        // below.
        if let Some(wait) = retry_after(exit, &run.output) {
            let is_postponed = self.postpone(now, config, wait.min(every), &run.last_line(), out);
            if is_postponed {
                return;
            }
        } else {
            self.postponed = None;
        }

        if result == RunResult::Success {
            self.handle_success(now, config, out);
        } else {
            let pauses = pauses_after(result, exit, child.has_timed_out());
            self.handle_failure(now, config, pauses, &run.last_line(), out);
        }
    }

    /// Goes on to the next app. Once all have passed, ends the alarm and plans the next round.
    fn handle_success(&mut self, now: Instant, config: &Config, out: &mut Outbox) {
        // A handler that publishes no addresses needs only one dry run for all its apps.
        let apps = if config.mode.publishes() { config.apps.len().max(1) } else { 1 };
        self.next_app = (self.next_app + 1) % apps;
        if self.next_app != 0 {
            return;
        }

        self.failures = 0;
        self.last.passed = Some(self.started_unix);
        // A random part is taken off, so that the nodes drift apart and none is late.
        let every = config.retest.unwrap_or_default();
        // The interval is shortened by up to a tenth, at random, so that the nodes do not all test at the same time.
        self.due = Some(now + (every - out.rng.duration_below(every / 10)));
        if self.last.failure.is_some() {
            self.last.failure = None;
            out.report(config, None, ReportKind::Retested { failure: None });
        }
    }

    /// Plans a new round after a failure. `pauses` has the pause after the first failure in a row, after the second,
    /// and so on. When no pause is left, the failure counts.
    fn handle_failure(
        &mut self,
        now: Instant,
        config: &Config,
        pauses: &[Duration],
        last_line: &str,
        out: &mut Outbox,
    ) {
        let every = config.retest.unwrap_or_default();
        let pause = pauses.get(self.failures).copied();
        self.failures += 1;
        self.next_app = 0;
        self.last.passed = None;
        self.due = Some(now + pause.unwrap_or(WHILE_FAILING).min(every));

        let message = one_line(last_line);
        // `gist` is a hash of the message without its times, addresses and IDs.
        let cause = gist(&message);
        let is_news = match &self.last.failure {
            None => true,
            // A new cause is only reported when it comes twice in a row, so that one timeout in between raises no alarm.
            Some(reported) => cause == self.cause && cause != gist(reported),
        };
        self.cause = cause;
        if pause.is_none() && is_news {
            self.last.failure = Some(message.clone());
            out.report(config, None, ReportKind::Retested { failure: Some(message) });
        }
    }

    /// Repeats the dry run after `wait`. Returns false if it has been postponed for too long. Only the first wait is
    /// logged.
    fn postpone(
        &mut self,
        now: Instant,
        config: &Config,
        wait: Duration,
        why: &str,
        out: &mut Outbox,
    ) -> bool {
        if self.postponed.is_none() {
            out.report(config, None, ReportKind::Postponed { wait, last_line: why.into() });
        }

        let since = self.postponed.as_ref().map_or(now, |postponed| postponed.since);
        let until = now + wait + out.rng.duration_below(SPREAD);
        self.due = Some(until);
        self.postponed = Some(Box::new(PostponedDryRun {
            since,
            waiting: Waiting::Postponed { until, why: one_line(&format!("this server's dry run: {why}")) },
        }));
        now < since + POSTPONED_MAX
    }
}

/// The pauses between the attempts that must fail before a failure counts.
fn pauses_after(result: RunResult, exit: &Exit, has_timed_out: bool) -> &'static [Duration] {
    match (result, exit) {
        // The exit code says that the handler cannot work on this node, so the failure counts at once.
        (RunResult::Fatal, _) => &[],
        // Exit code 75 means a temporary problem.
        (_, Exit::Code(code)) if *code != 75 && !has_timed_out => &PAUSES_REFUSED,
        _ => &PAUSES_TEMPORARY,
    }
}
