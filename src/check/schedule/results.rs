//! What the app and the reports can ask about one check's results, and the ways in which the app resets them. The *score*
//! is the check's record of failures that did not come in a row (`check/score.rs`).

use core::time::Duration;

use super::Schedule;
use super::streak::Streak;
use crate::check::AppState;
use crate::check::attempt::{Outcome, Unexpected};
use crate::check::score::{Score, silence_max};
use crate::check::trouble::TroubleLevel;
use crate::time::Instant;

/// Questions.
impl Schedule {
    /// `Unknown` until enough results agree, then `Up` or `Down`.
    pub fn state(&self) -> AppState {
        self.streak.state
    }

    /// How the last attempt ended, and when.
    pub fn last(&self) -> Option<(Instant, &Outcome)> {
        self.last.as_ref().map(|(at, outcome)| (*at, outcome))
    }

    /// Passes in a row.
    pub fn passes(&self) -> u16 {
        self.streak.passes
    }

    /// Failures in a row.
    pub fn fails(&self) -> u16 {
        self.streak.fails
    }

    /// When the current failures probably began.
    pub fn failing_since(&self) -> Option<Instant> {
        self.failing_since
    }

    /// Whether this machine lacks the resources to start the check, so that [`Schedule::state`] may be out of date.
    pub fn is_untried(&self) -> bool {
        self.streak.untried_since.is_some()
    }

    /// Whether the check is failing right now because of its responses: it has failed `fall` times in a row, and its
    /// latest run got a wrong status or body.
    pub fn answers_wrongly(&self) -> bool {
        self.streak.fails >= self.config.fall
            && self.last().is_some_and(|(_, outcome)| outcome.is_wrong_answer())
    }

    /// Whether the check's most recent failure was a wrong status or body. Unlike [`Schedule::answers_wrongly`], this
    /// needs only one failure, and stays true when the check passes again.
    pub(in crate::check) fn has_failed_by_answer(&self) -> bool {
        self.has_failed_by_answer
    }

    /// How the app's usual answer differs from the expected one.
    pub fn unexpected(&self) -> Option<Unexpected> {
        self.unexpected.usual
    }

    /// Whether the last pass took much longer than usual.
    pub(in crate::check) fn was_busy(&self) -> bool {
        self.latency.is_high()
    }

    /// Whether a pass has taken much longer than usual within about the last minute.
    pub(in crate::check) fn is_busy(&self) -> bool {
        self.latency.is_busy()
    }

    pub(in crate::check) fn score(&self) -> &Score {
        &self.score
    }

    /// How long the app may give no right answer, and still count as busy rather than broken.
    pub fn silence_max(&self) -> Duration {
        silence_max(&self.config)
    }
}

/// The time for which the app has failed its visitors.
impl Schedule {
    /// Counts the time from the last run until `now` as failed, if the check has failed `fall` times in a row.
    pub(in crate::check) fn count_outage_until(&mut self, now: Instant) {
        if self.streak.fails >= self.config.fall {
            self.loss.extend_failure(now, silence_max(&self.config));
        }
    }

    /// Returns the failed time that has accrued since the last call.
    pub(in crate::check) fn take_failed_time(&mut self) -> Duration {
        self.loss.take()
    }
}

/// Resets.
impl Schedule {
    /// Resets all results. An aborted run still has to exit before the next one starts.
    pub fn forget(&mut self) {
        self.streak = Streak::default();
        self.last = None;
        self.score = Score::default();
        self.unexpected = Default::default();
    }

    /// Resets the score, after a turn's command that may have repaired the app.
    ///
    /// A *flaky* check, which fails a large share of its runs, may be up only by chance. So it is set to down, and
    /// needs `rise` new passes. That is skipped if `is_tested` says that the check has passed since the command.
    pub(in crate::check) fn forget_score(&mut self, is_tested: bool) {
        if self.score.level() == TroubleLevel::Flaky && !is_tested {
            self.streak.set_down();
        }
        self.score = Score::default();
    }

    /// Starts the score at `level`, which says how badly the app was failing before picored restarted or reloaded. A
    /// check that already has a result keeps its own score.
    pub(in crate::check) fn resume(&mut self, now: Instant, level: TroubleLevel) {
        if self.last.is_none() {
            self.score = Score::resumed(now, &self.config, level);
        }
    }
}
