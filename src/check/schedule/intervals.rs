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

        let needs_results_soon = self.is_hurried
            || self.streak.is_changing()
            || self.unexpected.is_changing()
            || self.is_in_doubt(now);
        // The short interval only follows a prompt run. A slow app keeps the full interval, so that it has time to
        // recover.
        if is_prompt && needs_results_soon {
            run_at = run_at.min(started + self.short_interval(now)).max(now);
        }
        // This machine lacks the resources to start the check. Try again soon, and also at the moment when that has
        // lasted for `UNTRIED_MAX` and takes the check down.
        if let Some(since) = self.streak.untried_since {
            run_at = run_at.min(now + UNTRIED_INTERVAL_MAX).min(since + UNTRIED_MAX);
        }
        run_at
    }

    /// Returns the time of the next run, normally one interval after the last start.
    ///
    /// A check that has never been up uses the shorter `startup_interval`. Otherwise a check with an interval of a day
    /// would take days to come up.
    pub(super) fn next_run(&mut self, started: Instant, now: Instant) -> Instant {
        if let Some(interval) = self.streak.startup_interval
            && interval < self.config.interval
        {
            return (started + interval).max(now);
        }
        // `spread` is a random time that shortens only the first interval, so that checks drift apart.
        let spread = core::mem::take(&mut self.spread);
        (started + self.config.interval.saturating_sub(spread)).max(now)
    }

    /// Whether the app may be failing only a share of its requests. That takes a recent failure, together with a sign
    /// of life: the last run has passed, or the app is under strain. A plain outage has no sign of life, and keeps the
    /// usual interval.
    fn is_in_doubt(&self, now: Instant) -> bool {
        let has_just_passed = self.streak.passes > 0;
        let is_strained = self.score.still_answers(now) && self.score.level() > TroubleLevel::Steady;
        let has_failed_recently = self.score.is_in_doubt();
        // An app whose right answers all come late never passes, so only those answers show that its errors are a share.
        let is_slow = !has_just_passed && self.score.is_slow();
        (has_failed_recently && (has_just_passed || is_strained)) || (is_slow && is_strained)
    }

    /// The interval while more results are needed soon. It is normally `fastinter`.
    ///
    /// It is a third of that while a *flaky* app, which fails a large share of its checks, has a long series of
    /// failures. An app counts as broken if it gives no right answer for some time, and more runs in that time give it
    /// more chances. Otherwise an app that passes a quarter of its checks would count as broken about once an hour, by
    /// bad luck alone.
    fn short_interval(&self, now: Instant) -> Duration {
        // The long series begins at three times `fall` failures in a row.
        let may_be_chance = self.score.level() == TroubleLevel::Flaky
            && self.score.still_answers(now)
            && self.streak.fails / 3 >= self.config.fall;
        if may_be_chance { self.config.fastinter / 3 } else { self.config.fastinter }
    }

    /// Runs the check at once, because there is a hint that its result has changed, such as a socket that has gone.
    /// `passes` is the result that the hint suggests.
    ///
    /// The hint is ignored if it agrees with the check's state. It is also ignored if the last run already contradicts
    /// the state. Otherwise repeated hints could cause `fall` failures in quick succession, and a very short outage
    /// would take the check down.
    pub fn run_early(&mut self, now: Instant, passes: bool) {
        let contradicts_state = passes != (self.streak.state == AppState::Up);
        if contradicts_state && !self.streak.is_changing() {
            self.run_by(now);
        }
    }

    /// Runs the check at once if it keeps getting a wrong status or body.
    pub(in crate::check) fn repeat_if_wrong(&mut self, now: Instant) {
        let is_last_unexpected = self.last().is_some_and(|(_, last)| last.remarks().unexpected.is_some());
        if self.answers_wrongly() || is_last_unexpected {
            self.run_by(now);
        }
    }

    /// Sets whether the check is hurried, and so runs every `fastinter`. The first hurried run starts `fastinter` after
    /// the last result, or at once if that time is over.
    pub(in crate::check) fn set_hurried(&mut self, now: Instant, is_hurried: bool) {
        // A check whose state is about to change runs every `fastinter` anyway.
        if is_hurried && !self.is_hurried && !self.streak.is_changing() {
            let rested_at = self.last.as_ref().map_or(now, |(at, _)| *at + self.config.fastinter);
            self.run_by(rested_at.max(now));
        }
        self.is_hurried = is_hurried;
    }

    /// Brings the next run forward to this time, unless one is under way. A run that has started early stands for the
    /// next one, so it becomes due by this time.
    pub fn run_by(&mut self, time: Instant) {
        match &mut self.phase {
            RunPhase::Waiting { run_at } => *run_at = time.min(*run_at),
            RunPhase::Running { started, due_at, give_up_at, .. } if time.max(*started) < *due_at => {
                *due_at = time.max(*started);
                *give_up_at = *due_at + self.config.timeout;
            }
            _ => {}
        }
    }
}
