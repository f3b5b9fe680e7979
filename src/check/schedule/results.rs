//! What the app and the reports can ask about one check's results, and the ways in which the app resets them. The *score*
//! is the check's record of failures that did not come in a row (`check/score.rs`).

use core::time::Duration;

use super::Schedule;
use super::streak::Streak;
use crate::check::AppState;
use crate::check::attempt::Outcome;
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

    /// Whether the check cannot be started, so that [`Schedule::state`] may be out of date.
    pub fn is_untried(&self) -> bool {
        self.streak.untried_since.is_some()
    }

    /// Whether the last `fall` runs have failed, and the last of them by its status or body.
    pub fn answers_wrongly(&self) -> bool {
        self.streak.fails >= self.config.fall
            && self.last().is_some_and(|(_, outcome)| outcome.is_wrong_answer())
    }

    /// Whether the last failure was a wrong status or body.
    pub(in crate::check) fn has_failed_by_answer(&self) -> bool {
        self.has_failed_by_answer
    }

    /// Whether the page lacks the text that the check expects.
    pub(in crate::check) fn lacks_text(&self) -> bool {
        self.lacks_text
    }

    /// Whether the last pass took much longer than usual.
    pub(in crate::check) fn was_busy(&self) -> bool {
        self.latency.is_high()
    }

    pub(in crate::check) fn score(&self) -> &Score {
        &self.score
    }

    /// How long the app may go without a success, and still count as busy.
    pub fn silence_max(&self) -> Duration {
        silence_max(&self.config)
    }
}

/// The time for which the app has failed its visitors.
impl Schedule {
    /// Counts the time since the last run as failed, if the last `fall` runs have failed.
    pub(in crate::check) fn count_outage_until(&mut self, now: Instant) {
        if self.streak.fails >= self.config.fall {
            self.loss.extend_failure(now, silence_max(&self.config));
        }
    }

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
        self.lacks_text = false;
    }

    /// If the check is down for a missing text, it is up from now on, and those failures are forgotten.
    pub(in crate::check) fn excuse_missing_text(&mut self) {
        if self.streak.state != AppState::Down {
            return;
        }
        let Some((_, outcome @ Outcome::Mismatch(..))) = &mut self.last else { return };

        *outcome = outcome.clone().ignoring_text();
        self.streak.set_up(&self.config);
        self.failing_since = None;
        self.score = Score::default();
    }

    /// Resets the score. A flaky check may be up by chance, so it goes down and needs `rise` new passes, unless
    /// `is_tested` says that it has just passed a test.
    pub(in crate::check) fn forget_score(&mut self, is_tested: bool) {
        if self.score.level() == TroubleLevel::Flaky && !is_tested {
            self.streak.set_down();
        }
        self.score = Score::default();
    }

    /// Gives a check without results the level that its app had before.
    pub(in crate::check) fn resume(&mut self, now: Instant, level: TroubleLevel) {
        if self.last.is_none() {
            self.score = Score::resumed(now, &self.config, level);
        }
    }
}
