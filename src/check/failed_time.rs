//! Adds up the time for which an app has failed its visitors, for the history of uptime. Each check estimates that time by
//! itself (`loss.rs`), and the app collects the estimates.

use core::time::Duration;

use super::App;
use super::schedule::Schedule;
use crate::time::{Instant, earliest};

/// The sum of the checks' estimates.
#[derive(Default)]
pub(super) struct FailedTime {
    total: Duration,
    /// When `total` last grew.
    grew_at: Instant,
}

impl App {
    /// The estimated total time for which the app has failed its visitors while its port was open.
    pub fn failed_time(&self) -> Duration {
        self.failed_time.total
    }

    /// Brings the total up to `now` during an outage. Normally the total only grows when a check has a result. This
    /// also adds the time since the last result of each check that keeps failing.
    pub fn count_outage_until(&mut self, now: Instant) {
        for check in &mut self.checks {
            check.schedule.count_outage_until(now);
        }
        self.collect_failed_time(now);
    }

    /// When the failure that the checks see has probably begun.
    pub fn failing_since(&self) -> Option<Instant> {
        earliest(self.checks().map(Schedule::failing_since))
    }

    /// Adds the checks' failed time to the app's. Two checks that fail at the same time count once.
    pub(super) fn collect_failed_time(&mut self, now: Instant) {
        let is_single = self.checks.len() == 1;
        for check in &mut self.checks {
            let failed = check.schedule.take_failed_time();
            if !failed.is_zero() {
                let FailedTime { total, grew_at } = &mut self.failed_time;
                // With several checks, add no more than the time that has passed since the total last grew. Otherwise
                // two checks would count the same outage twice.
                *total += if is_single { failed } else { failed.min(now.since(*grew_at)) };
                *grew_at = now;
            }
        }
    }
}
