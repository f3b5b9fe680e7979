//! The ways in which the safety rules and the operator's commands steer an app's checks. The rules know the rest of the site,
//! and may ask for a run sooner. They never change what a run finds.

use core::time::Duration;

use super::App;
use crate::time::Instant;

/// How late the event loop may wake up without disturbing a run. A run takes about four wake-ups, which together must stay
/// below the 0.5 s that make it slow.
const LATENESS_MAX: Duration = Duration::from_millis(100);

impl App {
    /// Sets whether the checks run every `fastinter`, because another server shows a change that may affect this one
    /// too.
    pub fn set_hurried(&mut self, now: Instant, is_hurried: bool) {
        for check in &mut self.checks {
            check.schedule.set_hurried(now, is_hurried);
        }
    }

    /// Sets whether the checks look out for a hang, because the hand-over could then begin before one has timed out.
    pub fn set_watched(&mut self, is_watched: bool) {
        for check in &mut self.checks {
            check.schedule.set_watched(is_watched);
        }
    }

    /// Reports that the event loop has woken up `late`. If that is much, the time of the current runs is partly this
    /// node's own wait for the CPU, and says nothing about the app.
    pub fn handle_lateness(&mut self, now: Instant, late: Duration) {
        if late > LATENESS_MAX {
            for check in &mut self.checks {
                check.schedule.handle_late_loop(now);
            }
        }
    }

    /// Brings the next run of each check forward to `time`.
    pub fn run_checks_by(&mut self, time: Instant) {
        for check in &mut self.checks {
            check.schedule.run_by(time);
        }
    }

    /// Repeats at once each check that is down because of a wrong status or body. A repair is then noticed without
    /// waiting for the check's interval.
    pub fn repeat_wrong_checks(&mut self, now: Instant) {
        for check in &mut self.checks {
            check.schedule.repeat_if_wrong(now);
        }
    }

    /// Sets whether the app is in maintenance. Failures do not add to the score then.
    pub fn set_in_maintenance(&mut self, is_in_maintenance: bool) {
        for check in &mut self.checks {
            check.schedule.is_in_maintenance = is_in_maintenance;
        }
    }

    /// Forgets earlier failures, because the operator's command in a turn, such as a release, may have repaired the
    /// app. `is_tested` says that the checks have passed since that command.
    pub fn forget_failures(&mut self, now: Instant, is_tested: bool) {
        for check in &mut self.checks {
            check.schedule.forget_score(is_tested);
        }
        self.update_findings(now);
    }
}
