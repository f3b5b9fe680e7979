//! Decides how long a run of an HTTP check may take. Normally that is `timeout`. After a timeout, later runs may wait
//! longer, to tell an app that is only slow from one that *hangs* and gives no answer at all. A late answer still counts
//! as a failure, but a slow server may stay in DNS if the site needs it.
//!
//! For example, with the defaults a run waits 5 s, and 10 s after a timeout. Once the check is down, it waits up to 60 s if
//! the server is *in demand*, which means that a late answer would keep it in DNS, or bring a new server in.
//!
//! `silence_max` is the time for which an app may give no right answer and still count as busy rather than broken. It
//! is 60 s by default.

use core::time::Duration;

use super::streak::Streak;
use super::{RunPhase, Schedule};
use crate::check::attempt::{Outcome, Target};
use crate::check::score::{Score, silence_max};
use crate::check::{AppState, CheckConfig};
use crate::time::Instant;

/// The longest wait for a late answer. No visitor waits longer, and nginx gives up on an app by then
/// (`proxy_read_timeout`).
pub(super) const PATIENCE_MAX: Duration = Duration::from_mins(1);
/// While an app hangs, its check makes a long wait only now and then. The time between two such waits is this number
/// times [`silence_max`], which is ten minutes by default.
const RETRIAL_PERIODS: u32 = 10;

/// What decides whether a run waits beyond its `timeout`.
#[derive(Debug, Default)]
pub(super) struct Patience {
    /// A run has used up its `timeout` since the last pass.
    pub(super) has_timed_out: bool,
    /// When the current series of timeouts probably began. A pass, an error response or a closed port ends it.
    hanging_since: Option<Instant>,
    /// Since when the server has been in demand.
    in_demand_since: Option<Instant>,
}

impl Patience {
    /// The time limit of a run that starts now.
    pub(super) fn time_limit(
        &self,
        now: Instant,
        config: &CheckConfig,
        streak: &Streak,
        score: &Score,
    ) -> Duration {
        let CheckConfig { timeout, interval, .. } = *config;
        if !self.has_timed_out || !matches!(config.target, Target::Http(_)) {
            return timeout;
        }
        if streak.is_decisive(config) {
            return timeout; // A longer wait would delay the moment at which the check goes down.
        }

        // While a run waits, no other run starts, so a long wait can delay noticing that the app has recovered. It is
        // only worth that if the server is in demand, and if the app may be slow rather than hung.
        let may_be_slow = self.is_long_wait_due(now, config) || score.still_answers(now);
        let waits_long = streak.state == AppState::Down && self.in_demand_since.is_some() && may_be_slow;
        let limit = if waits_long {
            silence_max(config)
        } else {
            // Wait until the next run would be due. A check that has never been up has a shorter `startup_interval`.
            interval.min(streak.startup_interval.unwrap_or(interval))
        };
        limit.min(PATIENCE_MAX).max(timeout)
    }

    /// Whether a run that starts now should wait long, to find out whether the app is only slow. Runs do so at the
    /// beginning of a hang. They repeat it at intervals (see [`RETRIAL_PERIODS`]), because a hung app may begin to
    /// answer slowly.
    fn is_long_wait_due(&self, now: Instant, config: &CheckConfig) -> bool {
        let Some(hanging_since) = self.hanging_since else { return true };
        // Count from the start of the hang, or from when the server came to be in demand, whichever is later.
        let since = hanging_since.max(self.in_demand_since.unwrap_or(hanging_since));
        let time = now.since(since);

        let longest = silence_max(config);
        let period = (RETRIAL_PERIODS * longest).as_millis();
        // With the defaults, runs wait long during the first two minutes, and then during the first 20 s of every ten
        // minutes. That window is two intervals long, so that a run starts within it.
        let has_just_begun = time < 2 * longest;
        has_just_begun || time.as_millis() % period < 2 * config.interval.as_millis()
    }

    /// Records how a run has ended. `is_timeout` says that it has used up its `timeout`. `changed_at` is the estimated
    /// start of the hang, in case this run is the first to show one.
    pub(super) fn handle_result(&mut self, outcome: &Outcome, is_timeout: bool, changed_at: Instant) {
        self.has_timed_out = !outcome.passed() && (self.has_timed_out || is_timeout);

        let hangs = is_timeout && !outcome.passed() && !outcome.is_wrong_answer();
        if !hangs {
            self.hanging_since = None;
        } else if self.hanging_since.is_none() {
            self.hanging_since = Some(changed_at);
        }
    }
}

impl Schedule {
    /// Sets whether the server is in demand, and remembers since when.
    pub(in crate::check) fn set_in_demand(&mut self, now: Instant, is_in_demand: bool) {
        if !is_in_demand {
            self.patience.in_demand_since = None;
        } else if self.patience.in_demand_since.is_none() {
            self.patience.in_demand_since = Some(now);
        }
    }

    /// Ends the current run's wait for a late answer at `time`. The run still gets its full `timeout`.
    pub fn end_patience(&mut self, time: Instant) {
        if let RunPhase::Running { due_at, give_up_at, .. } = &mut self.phase {
            *give_up_at = (*due_at + self.config.timeout).max(time).min(*give_up_at);
        }
    }
}
