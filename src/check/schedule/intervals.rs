//! Decides when a check runs next. Normally it runs every `interval`. It runs every `fastinter`, which is shorter, in three
//! cases:
//!
//! - Its state is about to change, for example after the first of three failures.
//! - It is *in doubt*, because passes and failures have recently alternated.
//! - It is *hurried*, because another server shows a change that may affect this one too.

use core::time::Duration;

use super::streak::UNTRIED_MAX;
use super::{RunPhase, Schedule};
use crate::check::AppState;
use crate::check::trouble::TroubleLevel;
use crate::time::Instant;

/// The longest interval while a check cannot be started.
const UNTRIED_INTERVAL_MAX: Duration = Duration::from_secs(10);

impl Schedule {
    /// The time of the next run, after the result of the run that began at `started` has been counted. `is_prompt` says
    /// that the run could be made, and ended within its `timeout`.
    pub(super) fn next_run_after_result(
        &mut self,
        started: Instant,
        now: Instant,
        is_prompt: bool,
    ) -> Instant {
        let mut run_at = self.next_run(started, now);

        let needs_results_soon = self.is_hurried || self.streak.is_changing() || self.is_in_doubt(now);
        // An app that is only slow keeps the full interval to recover.
        if is_prompt && needs_results_soon {
            run_at = run_at.min(started + self.short_interval(now)).max(now);
        }
        if let Some(since) = self.streak.untried_since {
            run_at = run_at.min(now + UNTRIED_INTERVAL_MAX).min(since + UNTRIED_MAX);
        }
        run_at
    }

    /// Returns the time of the next run, normally one interval after the last start.
    ///
    /// A check that has never been up runs sooner. Otherwise a daily check would delay the node for days.
    pub(super) fn next_run(&mut self, started: Instant, now: Instant) -> Instant {
        if let Some(interval) = self.streak.startup_interval
            && interval < self.config.interval
        {
            return (started + interval).max(now);
        }
        let spread = core::mem::take(&mut self.spread);
        (started + self.config.interval.saturating_sub(spread)).max(now)
    }

    /// Whether the app may be failing a share of its requests. It must have failed recently, and either have passed just
    /// now or be under strain. A plain outage is neither, so it keeps the usual interval.
    fn is_in_doubt(&self, now: Instant) -> bool {
        let is_mixed = self.streak.passes > 0
            || (self.score.still_answers(now) && self.score.level() > TroubleLevel::Steady);
        is_mixed && self.score.is_in_doubt()
    }

    /// The interval while more results are needed soon: `fastinter`, or a third of that during a flaky app's long
    /// series of failures. Otherwise an app that passes a quarter of its checks would count as broken by chance about
    /// once an hour.
    fn short_interval(&self, now: Instant) -> Duration {
        // The long series begins at three times `fall` failures in a row.
        let may_be_chance = self.score.level() == TroubleLevel::Flaky
            && self.score.still_answers(now)
            && self.streak.fails / 3 >= self.config.fall;
        if may_be_chance { self.config.fastinter / 3 } else { self.config.fastinter }
    }

    /// Runs the check now, because there is a hint that its result has changed. `passes` is the expected result.
    ///
    /// Nothing happens if that agrees with the state, or if results against the state are already being counted.
    /// Otherwise repeated hints could bring `fall` failures in quick succession, and a short outage would take the check
    /// down.
    pub fn run_early(&mut self, now: Instant, passes: bool) {
        let is_first = !self.streak.is_changing() && passes != (self.streak.state == AppState::Up);
        if is_first {
            self.run_by(now);
        }
    }

    /// Sets whether the check runs every `fastinter`. The first such run starts at once, or `fastinter` after the last
    /// one. If the app has stopped answering, the current run no longer waits beyond its `timeout`.
    pub(in crate::check) fn set_hurried(&mut self, now: Instant, is_hurried: bool) {
        if is_hurried && !self.is_hurried && !self.streak.is_changing() {
            let rested_at = self.last.as_ref().map_or(now, |(at, _)| *at + self.config.fastinter);
            self.run_by(rested_at.max(now));
            if !self.score.still_answers(now) {
                self.end_patience(now);
            }
        }
        self.is_hurried = is_hurried;
    }

    /// Brings the next run forward to this time, unless one is under way.
    pub fn run_by(&mut self, time: Instant) {
        if let RunPhase::Waiting { run_at } = &mut self.phase {
            *run_at = time.min(*run_at);
        }
    }
}
