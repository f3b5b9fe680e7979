//! Judges one check by its recent results. `fall` only finds failures that come in a row. This file finds an app that fails
//! now and then, or answers late, as an overloaded one does.
//!
//! The [`Trouble`] is the record of these failures, and is forgotten after [`calm_time`]. Apart from that, an app *still
//! answers* while its last right answer, even a late one, is recent. After that it counts as broken rather than busy.

use core::time::Duration;

use super::trouble::{FLAKY_POINTS, FailedRun, Trouble, TroubleLevel};
use super::{AppState, CheckConfig, Config, Trend};
use crate::time::Instant;

#[derive(Debug, Default)]
pub struct Score {
    /// The record of recent failures. It exists from a failure until the check has passed for [`calm_time`].
    trouble: Option<Box<Trouble>>,
    /// When the app stops counting as answering: [`silence_max`] after its last correct response, even a late one.
    /// `None` if the port has closed since.
    answers_until: Option<Instant>,
    /// When the current run should have its answer, if the app is as slow as before. The app counts as answering until
    /// then.
    awaited_until: Option<Instant>,
}

impl Score {
    /// The score of a new check whose app is known to be at `level`.
    pub fn resumed(now: Instant, config: &CheckConfig, level: TroubleLevel) -> Self {
        Self {
            trouble: Some(Box::new(Trouble::resumed(now, level))),
            answers_until: Some(now + silence_max(config)),
            awaited_until: None,
        }
    }

    /// If an app that still answers has been late before, gives this run as long as that answer took, plus the timeout. The
    /// app still counts as answering during that wait.
    pub fn handle_run_start(&mut self, now: Instant, config: &CheckConfig) {
        self.awaited_until = None;
        if self.answers_until > Some(now)
            && let Some(delay) = self.trouble().and_then(|trouble| trouble.delay)
        {
            self.awaited_until = Some(now + delay + config.timeout);
        }
    }

    pub fn handle_run_end(&mut self) {
        self.awaited_until = None;
    }

    pub fn handle_pass(&mut self, now: Instant, config: &CheckConfig) {
        self.answers_until = Some(now + silence_max(config));

        let Some(trouble) = &mut self.trouble else { return };
        trouble.add_pass();
        if now.since(trouble.calm_since()) >= calm_time(config) {
            self.trouble = None;
        }
    }

    pub fn handle_failure(&mut self, now: Instant, config: &CheckConfig, failure: &FailedRun<'_>) {
        if failure.is_late {
            self.answers_until = Some(now + silence_max(config));
        } else if !self.still_answers(now) && !failure.has_timed_out {
            // The app has given only errors for `silence_max`. That is a plain outage, so its earlier score is dropped.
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
        self.answers_until.max(self.awaited_until)
    }
}

impl Config {
    /// How long the checks must pass until their failures are forgotten.
    pub fn calm_time(&self) -> Duration {
        self.checks.iter().map(calm_time).max().unwrap_or_default()
    }
}

/// How long a check must pass until its failures are forgotten: 5 minutes by default.
fn calm_time(config: &CheckConfig) -> Duration {
    (config.fastinter * u32::from(FLAKY_POINTS)).min(CALM_TIME_MAX)
}

/// How long an app may give no right answer and still count as busy: 60 s by default.
pub fn silence_max(config: &CheckConfig) -> Duration {
    config.interval * 2 * u32::from(config.fall)
}

const CALM_TIME_MAX: Duration = Duration::from_secs(600);
