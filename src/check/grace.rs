//! *Grace* is the time after a start or a reload in which an app's failures do not count, because the app may still be
//! starting. It ends early once the app is up. If only picored has restarted, the agent may end it at once.

use super::trouble::TroubleLevel;
use super::{App, AppState, Strain};
use crate::time::Instant;

impl App {
    pub fn begin_grace(&mut self, now: Instant) {
        self.grace_until = now + self.config.grace;
    }

    pub fn end_grace(&mut self, now: Instant) {
        self.grace_until = now;
    }

    /// Whether `grace` is over, so that failures count.
    pub(super) fn failures_count(&self, now: Instant) -> bool {
        now >= self.grace_until
    }

    /// Whether the app needs no `grace` after a restart of picored: it is up, or has no result yet and no `grace` left.
    pub fn has_started(&self, now: Instant) -> bool {
        let is_unchecked = self.has_instance() && self.hold.shown() == AppState::Unknown;
        self.is_healthy() || (is_unchecked && self.failures_count(now))
    }

    /// Continues with the strain that earlier checks have found, as after a restart of picored.
    pub fn resume(&mut self, now: Instant, strain: Strain) {
        let level = if strain == Strain::Flaky { TroubleLevel::Flaky } else { TroubleLevel::Suspected };
        for check in &mut self.checks {
            check.schedule.resume(now, level);
        }

        self.end_grace(now);
        self.update_state(now);
    }
}
