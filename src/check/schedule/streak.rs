//! Turns a check's results into its state. `rise` passes in a row make it up, and `fall` failures in a row make it down
//! (the names are HAProxy's). Anything less changes nothing, so one slow reply never reaches a handler.
//!
//! A check is *untried* while this machine lacks the resources to start it. That counts as no result, until it has lasted
//! for ten minutes. Then the check goes down at once.

use core::time::Duration;

use crate::check::attempt::Outcome;
use crate::check::{AppState, CheckConfig};
use crate::time::Instant;

/// The first value of `startup_interval`. If the check goes down, each further failure doubles that value.
const STARTUP_INTERVAL_FIRST: Duration = Duration::from_secs(10);
/// How long a check may be impossible to start before it counts as down.
pub(super) const UNTRIED_MAX: Duration = Duration::from_mins(10);

/// A check's current series of equal results, and its state.
#[derive(Debug)]
pub(super) struct Streak {
    /// `Unknown` at first, then `Up` or `Down`.
    pub(super) state: AppState,
    /// Passes in a row.
    pub(super) passes: u16,
    /// Failures in a row.
    pub(super) fails: u16,
    /// Set after a long pause of picored, until the next result. If that is a failure, the check goes down at once, before the
    /// peers publish this server again.
    pub(super) is_outdated: bool,
    /// Since when the check could not be started. That counts as a failure only after [`UNTRIED_MAX`].
    pub(super) untried_since: Option<Instant>,
    /// An upper limit on the interval until the check is up for the first time, so that a check with a long interval
    /// does not delay the app's start. It is `None` afterwards.
    pub(super) startup_interval: Option<Duration>,
}

impl Default for Streak {
    fn default() -> Self {
        Self {
            state: AppState::Unknown,
            passes: 0,
            fails: 0,
            is_outdated: false,
            untried_since: None,
            startup_interval: Some(STARTUP_INTERVAL_FIRST),
        }
    }
}

impl Streak {
    /// Counts one result. `failures_count` is false while the app is starting.
    pub(super) fn add(
        &mut self,
        now: Instant,
        outcome: &Outcome,
        config: &CheckConfig,
        failures_count: bool,
    ) {
        // A check that is already down is not excused: for it, a lack of resources is one more failure.
        if matches!(outcome, Outcome::NoResources(_)) && self.state != AppState::Down {
            return self.add_untried(now, config);
        }

        self.untried_since = None;
        if core::mem::take(&mut self.is_outdated) {
            self.fails = self.fails.max(config.fall - 1);
        }
        if outcome.passed() {
            self.add_pass(config);
        } else if failures_count {
            self.add_failure(config);
        } else {
            self.passes = 0;
        }
    }

    fn add_pass(&mut self, config: &CheckConfig) {
        self.passes = self.passes.saturating_add(1);
        self.fails = 0;
        if self.passes >= config.rise {
            self.state = AppState::Up;
            self.startup_interval = None;
        }
    }

    fn add_failure(&mut self, config: &CheckConfig) {
        self.passes = 0;
        self.fails = self.fails.saturating_add(1);
        if self.fails >= config.fall {
            self.state = AppState::Down;
            self.startup_interval = self.startup_interval.map(|interval| interval.saturating_mul(2));
        }
    }

    /// Counts a run that could not be started. The check goes down once that has lasted for [`UNTRIED_MAX`].
    fn add_untried(&mut self, now: Instant, config: &CheckConfig) {
        let untried_since = self.untried_since.take().unwrap_or(now);
        if now.since(untried_since) < UNTRIED_MAX {
            self.untried_since = Some(untried_since);
        } else {
            self.state = AppState::Down;
            self.passes = 0;
            self.fails = config.fall;
        }
    }

    /// Makes the check up, as if it had passed `rise` times.
    pub(super) fn set_up(&mut self, config: &CheckConfig) {
        self.state = AppState::Up;
        self.passes = config.rise;
        self.fails = 0;
        self.startup_interval = None;
    }

    /// Makes the check down, so that it needs `rise` new passes.
    pub(super) fn set_down(&mut self) {
        self.state = AppState::Down;
        self.passes = 0;
    }

    /// Whether the last results contradict the state, but are too few to change it.
    pub(super) fn is_changing(&self) -> bool {
        (self.passes > 0 && self.state != AppState::Up) || (self.fails > 0 && self.state != AppState::Down)
    }

    /// Whether the next failure takes the check down.
    pub(super) fn is_decisive(&self, config: &CheckConfig) -> bool {
        self.state != AppState::Down && self.fails >= config.fall - 1
    }
}
