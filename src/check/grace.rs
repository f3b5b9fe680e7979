//! *Grace* is the time after a start or a reload in which an app's failures do not count, because the app may still be
//! starting. It ends early once the app is up. If only picored has restarted, the agent may end it at once.

use super::trouble::TroubleLevel;
use super::{App, Strain};
use crate::time::Instant;

impl App {
    pub fn begin_grace(&mut self, now: Instant) {
        self.grace_until = now + self.config.grace;
    }

    pub fn end_grace(&mut self, now: Instant) {
        self.grace_until = now;
    }

    /// Whether `grace` is over, so that failures count.
    pub fn failures_count(&self, now: Instant) -> bool {
        now >= self.grace_until
    }

    /// Carries a known strain over to checks that have no results yet, after a restart of picored or a reload.
    /// Otherwise an overloaded app would look as if it had never failed. This also ends the grace.
    pub fn resume(&mut self, now: Instant, strain: Strain) {
        // A check has only two levels of strain: `Flaky` if it fails too large a share of its runs, and else
        // `Suspected`.
        let level = if strain == Strain::Flaky { TroubleLevel::Flaky } else { TroubleLevel::Suspected };
        for check in &mut self.checks {
            check.schedule.resume(now, level);
        }

        self.end_grace(now);
        self.update_findings(now);
    }
}
