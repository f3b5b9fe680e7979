//! Records the outcome of one run of a check. A right answer after `timeout` is *late*, and counts as a failure. Each
//! result goes to three places:
//!
//! - the streak of passes or failures, which makes the check up or down;
//! - the score, which finds an app that fails now and then;
//! - the loss meter, which takes the run as a sample of what visitors get.

use core::time::Duration;

use super::Schedule;
use super::late::WAIT_MAX;
use crate::check::AppState;
use crate::check::attempt::{Outcome, Target};
use crate::check::loss::Visit;
use crate::check::score::{Score, calm_time, silence_max};
use crate::check::trouble::{FailedRun, TroubleLevel};
use crate::time::{Instant, duration};

/// What is known about a run that has ended, apart from its outcome.
struct EndedRun {
    took: Duration,
    /// The answer was right, but came after the timeout.
    is_late: bool,
    /// The run has lasted for its whole `timeout`, or nearly so, whether or not an answer came in the end.
    is_timeout: bool,
    /// The previous run passed.
    follows_pass: bool,
    /// The check was down before this run.
    was_down: bool,
}

impl Schedule {
    /// Records the result of a run. `failures_count` is false while the app is starting.
    pub(super) fn count(&mut self, now: Instant, mut outcome: Outcome, took: Duration, failures_count: bool) {
        outcome = self.count_unexpected(now, outcome);
        let run = EndedRun {
            took,
            is_late: outcome.passed() && took > self.config.timeout,
            // Nine tenths are enough, because the child that makes HTTPS requests gives up slightly before the timeout.
            is_timeout: took >= self.config.timeout * 9 / 10,
            follows_pass: self.streak.passes > 0,
            was_down: self.streak.state == AppState::Down,
        };
        if run.is_late || (run.is_timeout && !outcome.passed() && self.late.delay(now).is_some()) {
            outcome = Outcome::Fail(format!("slower than {}", duration::exact(self.config.timeout)).into());
        }

        // Any retry of an error response is over.
        self.is_confirming = false;
        self.follow_timeouts(now, &outcome, &run);
        self.streak.add(now, &outcome, &self.config, failures_count);
        if outcome.passed() {
            self.failing_since = None;
        } else {
            self.note_failure(now, &outcome);
        }

        let visit = self.update_score(now, &outcome, &run, failures_count);
        // The run stands for the time since the previous one, but for at most `silence_max` (60 s by default).
        self.loss.add(now - took, visit, silence_max(&self.config));
        // The time that this run has spent waiting counts as failed too.
        if visit == Visit::Failed {
            self.loss.extend_failure(now, WAIT_MAX);
        }
        self.last = Some((now, outcome));
        self.hang_watch.has_counted = false;
    }

    /// Counts the run for the streak of unexpected answers. Returns it as a pass if it makes its answer the usual one.
    fn count_unexpected(&mut self, now: Instant, outcome: Outcome) -> Outcome {
        let was_expected = self.unexpected.usual.is_none();
        self.unexpected.add(now, &outcome, &self.config);

        if was_expected && self.unexpected.usual.is_some() {
            self.streak.set_up(&self.config);
            if self.score.level() == TroubleLevel::Steady {
                self.score = Score::default();
            }
        }
        self.interpret(outcome)
    }

    /// Asks for a late answer while runs time out, or gives that up.
    fn follow_timeouts(&mut self, now: Instant, outcome: &Outcome, run: &EndedRun) {
        if outcome.passed() {
            self.timeout_counts_until = Instant::ZERO;
        } else if run.is_timeout {
            self.timeout_counts_until = now + calm_time(&self.config);
        }
        // An app that gives errors at once may still answer its other requests late.
        let may_be_slow =
            run.is_timeout || (now < self.timeout_counts_until && self.score.still_answers(now));

        if outcome.passed() || matches!(outcome, Outcome::Closed(_)) {
            self.late.cancel(now);
        } else if may_be_slow && matches!(self.config.target, Target::Http(_)) {
            self.late.want(now);
        }
    }

    /// Notes how the run has failed, and since when the check has been failing.
    fn note_failure(&mut self, now: Instant, outcome: &Outcome) {
        self.has_failed_by_answer = outcome.is_wrong_answer();
        if self.failing_since.is_none() {
            self.failing_since = Some(self.halfway_to(now));
        }
    }

    /// Updates the score, and returns what a visitor would have got in place of this run.
    fn update_score(
        &mut self,
        now: Instant,
        outcome: &Outcome,
        run: &EndedRun,
        failures_count: bool,
    ) -> Visit {
        // If this machine lacks the resources to start the check, that is excused for ten minutes, during which
        // `is_untried` is true. Any other run that could not be made counts like a closed port.
        let is_unexcused = !outcome.was_tried() && !self.is_untried();

        if outcome.passed() {
            self.score.handle_pass(now, &self.config);
        } else if matches!(outcome, Outcome::Closed(_)) || is_unexcused {
            self.score.handle_closed_port();
        } else if outcome.was_tried() && failures_count {
            self.score_failure(now, outcome, run);
            return self.visit_during_failure(now, run);
        }
        // Only a failure at an open port counts as lost time, and only once the app's start is over.
        Visit::Served
    }

    /// Adds a failed run to the score, unless the app is in maintenance.
    fn score_failure(&mut self, now: Instant, outcome: &Outcome, run: &EndedRun) {
        if self.is_in_maintenance {
            return;
        }
        let failure = FailedRun {
            cause: outcome.text(),
            follows_pass: run.follows_pass,
            is_late: run.is_late,
            was_busy: self.was_busy(),
            delay: self.delay_of(now, run),
            is_down: self.streak.state == AppState::Down,
            has_timed_out: now < self.timeout_counts_until,
        };
        self.score.handle_failure(now, &self.config, &failure);
    }

    /// How long this failed run's answer has taken or would have taken, if the app is only slow.
    fn delay_of(&self, now: Instant, run: &EndedRun) -> Option<Duration> {
        if run.is_late { Some(run.took) } else { self.late.delay(now).filter(|_| run.is_timeout) }
    }

    /// What a visitor would have got in place of this failed run. A visitor waits for twice the timeout.
    fn visit_during_failure(&self, now: Instant, run: &EndedRun) -> Visit {
        let patience = 2 * self.config.timeout;
        if let Some(delay) = self.delay_of(now, run) {
            return if delay <= patience { Visit::ServedLate } else { Visit::Failed };
        }
        // In an overload, one pass does not bring the check up, and the next late answer is still under way.
        let expects_answer = self.was_busy()
            && self.score.still_answers(now)
            && self.late.age(now).is_some_and(|age| age <= patience);
        if !run.is_timeout || (run.was_down && !expects_answer) {
            return Visit::Failed;
        }
        // The run did not wait as long as a visitor would. If the last pass was unusually slow (`was_busy`), the app
        // has probably answered a moment later. Otherwise the next run decides (`CutShort`).
        if self.was_busy() { Visit::ServedLate } else { Visit::CutShort }
    }

    /// The time halfway between the previous result and `now`. If the two results differ, that is the best guess at
    /// when the app changed.
    fn halfway_to(&self, now: Instant) -> Instant {
        self.last.as_ref().map_or(now, |(before, _)| now - now.since(*before) / 2)
    }
}
