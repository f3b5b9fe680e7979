//! Judges one check by its recent results. `fall` only finds failures that come in a row. This file finds an app that fails
//! now and then, or answers late, as an overloaded one does.
//!
//! The [`Trouble`] is the record of these failures, and is forgotten after [`calm_time`]. Apart from that, an app *still
//! answers* while its last right answer, even a late one, is recent. After that it counts as broken rather than busy.
//!
//! The trouble has *points*, which rise with each new series of failures and fall with each pass. At [`FLAKY_POINTS`], the
//! check is flaky: it fails too large a share of its runs.

use core::time::Duration;

use super::trouble::{FLAKY_POINTS, FailedRun, Trouble, TroubleLevel};
use super::{AppState, CheckConfig, Config, Trend};
use crate::time::Instant;

/// One check's recent failures, and whether its app still answers.
#[derive(Debug, Default)]
pub struct Score {
    /// The record of recent failures. It exists from a failure until the check has passed for [`calm_time`].
    trouble: Option<Box<Trouble>>,
    /// When the app stops counting as answering: [`silence_max`] after its last correct response, even a late one.
    /// `None` if the port has closed since.
    answers_until: Option<Instant>,
}

impl Score {
    /// The score of a new check that continues from before a restart or a reload, when the app's trouble was at
    /// `level`.
    pub fn resumed(now: Instant, config: &CheckConfig, level: TroubleLevel) -> Self {
        Self {
            trouble: Some(Box::new(Trouble::resumed(now, level))),
            answers_until: Some(now + silence_max(config)),
        }
    }

    /// Records a right answer that took longer than the timeout. The regular runs have counted the failure.
    pub fn handle_late_answer(&mut self, now: Instant, config: &CheckConfig) {
        self.answers_until = Some(now + silence_max(config));
    }

    /// Records a run that has passed. The trouble is forgotten once the check has been calm for [`calm_time`].
    pub fn handle_pass(&mut self, now: Instant, config: &CheckConfig) {
        self.answers_until = Some(now + silence_max(config));

        let Some(trouble) = &mut self.trouble else { return };
        trouble.add_pass();
        if now.since(trouble.calm_since()) >= calm_time(config) {
            self.trouble = None;
        }
    }

    /// Records a run that has failed although the port was open.
    pub fn handle_failure(&mut self, now: Instant, config: &CheckConfig, failure: &FailedRun<'_>) {
        if failure.is_late {
            self.answers_until = Some(now + silence_max(config));
        } else if !self.still_answers(now) && !failure.has_timed_out {
            // The app has given no right answer for `silence_max`, and has not timed out lately either. That is a plain
            // outage and not an overload, so the record starts afresh.
            self.trouble = Some(Box::new(Trouble::of_one_outage()));
        }

        self.trouble.get_or_insert_default().add_failure(now, failure);
    }

    /// Handles a run that found the port closed. That adds no points: it is no sign of load, and restarts of the web
    /// server must not add up.
    pub fn handle_closed_port(&mut self) {
        self.answers_until = None;
    }

    pub fn level(&self) -> TroubleLevel {
        self.trouble.as_ref().map_or(TroubleLevel::Steady, |trouble| trouble.level)
    }

    pub fn trouble(&self) -> Option<&Trouble> {
        self.trouble.as_deref()
    }

    /// Whether the recent failures include a correct answer that came after the timeout.
    pub fn is_slow(&self) -> bool {
        self.trouble.as_ref().is_some_and(|trouble| trouble.delay.is_some())
    }

    /// Says whether the app passes or fails now. After repeated failures the trend is mixed, because a few results in a
    /// row prove nothing then.
    pub fn trend(&self, now: Instant, state: AppState) -> Trend {
        self.trouble().map_or(Trend::Passes, |trouble| trouble.trend(now, state))
    }

    /// Whether a recent failure still counts against the check. The check may then run at a shorter interval, to show
    /// sooner whether the failures recur.
    pub fn is_in_doubt(&self) -> bool {
        self.trouble.as_ref().is_some_and(|trouble| trouble.points > 0)
    }

    /// Whether the app has given a right answer lately. That tells a busy app from a broken one.
    pub fn still_answers(&self, now: Instant) -> bool {
        self.answers_until() > Some(now)
    }

    /// When [`Score::still_answers`] ends.
    pub fn answers_until(&self) -> Option<Instant> {
        self.answers_until
    }
}

impl Config {
    /// How long the app may give no right answer and still count as busy.
    pub fn silence_max(&self) -> Duration {
        self.checks.iter().map(silence_max).max().unwrap_or_default()
    }

    /// How long quick failures take to make a check down.
    pub fn time_to_fall(&self) -> Duration {
        self.checks.iter().map(|check| check.fastinter * u32::from(check.fall)).max().unwrap_or_default()
    }

    /// How long the checks must pass until their failures are forgotten.
    pub fn calm_time(&self) -> Duration {
        self.checks.iter().map(calm_time).max().unwrap_or_default()
    }
}

/// How long a check must pass until its failures are forgotten: 5 minutes by default.
pub(super) fn calm_time(config: &CheckConfig) -> Duration {
    // Each pass takes off one point, so this is the time that a flaky check needs to lose all its points.
    (config.fastinter * u32::from(FLAKY_POINTS)).min(CALM_TIME_MAX)
}

/// How long an app may give no right answer and still count as busy: 60 s by default.
pub fn silence_max(config: &CheckConfig) -> Duration {
    // Twice the time that `fall` runs take at the normal interval.
    config.interval * 2 * u32::from(config.fall)
}

/// The upper limit of [`calm_time`], for checks with a long `fastinter`.
const CALM_TIME_MAX: Duration = Duration::from_mins(10);
