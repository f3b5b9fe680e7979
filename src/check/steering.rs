//! The ways in which the safety rules and the operator's commands steer an app's checks. The checks know only this server.
//! The callers also know the rest of the site, for example that it needs this server, or that another one has just failed.
//!
//! The *hold* is the time for which a recovered app still counts as down. It grows with each *flap*, an outage soon after
//! another.

use core::time::Duration;

use super::App;
use super::hold::Hold;
use crate::time::Instant;

/// How late the event loop may wake up without disturbing a run. A run takes about four wake-ups, which together must stay
/// below the 0.5 s that make it slow.
const LATENESS_MAX: Duration = Duration::from_millis(100);

impl App {
    /// Sets whether a late answer would keep the server in DNS, or bring a new server in. If so, the checks may wait
    /// longer than `timeout` for one.
    pub fn set_in_demand(&mut self, now: Instant, is_in_demand: bool) {
        for check in &mut self.checks {
            check.schedule.set_in_demand(now, is_in_demand);
        }
    }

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
        for check in self.checks.iter_mut().filter(|check| check.schedule.answers_wrongly()) {
            // Stop waiting for a late answer, and start a run that is expected to pass (`true`).
            check.schedule.end_patience(now);
            check.schedule.run_early(now, true);
        }
    }

    /// Sets whether the checks ignore the text that they expect in a page, and judge only the status. The agent asks
    /// for that while no server of the site has the text. A change applies at once.
    pub fn set_ignores_text(&mut self, now: Instant, ignores_text: bool) {
        if self.ignores_text == ignores_text {
            return;
        }
        self.ignores_text = ignores_text;

        // `is_mismatch` means that the app is down only for the missing text. It is up again at once, without a hold.
        if ignores_text && self.findings.is_mismatch {
            for check in &mut self.checks {
                check.schedule.excuse_missing_text();
            }
            self.hold = Hold::default();
            self.failure = None;
        }
        self.run_checks_by(now);
        self.update_state(now);
    }

    /// Forgets earlier failures, because the operator's command in a turn, such as a release, may have repaired the
    /// app. `is_tested` says that the checks have passed since that command. Any hold then ends too.
    pub fn forget_failures(&mut self, now: Instant, is_tested: bool) {
        for check in &mut self.checks {
            check.schedule.forget_score(is_tested);
        }
        self.forget_flaps();
        if is_tested {
            self.hold.end(now);
        }
        self.update_state(now);
    }

    /// Forgets the flaps, so that the next hold has its normal length.
    pub fn forget_flaps(&mut self) {
        self.hold.forget_flaps();
    }

    /// Ends the current hold, because the site needs this server.
    pub fn end_hold(&mut self, now: Instant) {
        self.hold.end(now);
        self.update_state(now);
    }
}
