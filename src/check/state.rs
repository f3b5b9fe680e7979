//! Derives the state that an app reports, in four steps:
//!
//! 1. The checks' states combine to up, down or unknown.
//! 2. A *flaky* app, which fails too large a share of its checks, counts as down if the setting `flaky` says so.
//! 3. The *hold* keeps a recovered app down until it has been stable for `hold_up`.
//! 4. The operator may *force* another state, such as maintenance.

use core::time::Duration;

use super::schedule::Schedule;
use super::version::Reading;
use super::{App, AppState};
use crate::time::Instant;

/// A state that the operator has set.
#[derive(Clone, Copy)]
pub(super) struct Forced {
    to: AppState,
    until: Option<Instant>,
}

impl App {
    /// Recomputes the reported state. Every change must call this.
    pub(super) fn update_state(&mut self, now: Instant) {
        if self.forced_until().is_some_and(|until| until <= now) {
            self.forced = None;
        }
        self.collect_failed_time(now);
        // `grace` is the time after a start in which failures do not count. It ends early once the checks are up.
        if self.state_of_checks() == AppState::Up {
            self.grace_until = self.grace_until.min(now);
        }

        let was_down = self.is_down();
        let was_flaky = self.is_out_as_flaky();
        self.findings = self.examine(now);
        self.update_hold(now, was_flaky);
        self.update_failure(now, was_down, was_flaky);

        let state = self.state_to_report();
        if state != self.state {
            self.state = state;
            self.since = now;
        }
    }

    /// Performs steps 2 and 3, and copies the result into the findings. `was_flaky` says whether the app was out as
    /// flaky before this update.
    fn update_hold(&mut self, now: Instant, was_flaky: bool) {
        let state = if self.is_out_as_flaky() { AppState::Down } else { self.state_of_checks() };
        // An app only stops being flaky after it has passed for a long time, so it needs no further hold.
        let hold_up = if was_flaky { Duration::ZERO } else { self.config.hold_up };

        self.hold.update(now, state, hold_up);
        self.findings.state = self.hold.shown();
        self.findings.held = self.hold.held();
    }

    /// Updates the text of [`App::failure`]. The text is written when the app goes down or cannot be checked. While the
    /// app stays down it keeps that first cause, unless the app becomes flaky.
    fn update_failure(&mut self, now: Instant, was_down: bool, was_flaky: bool) {
        let has_become_flaky = self.is_out_as_flaky() && !was_flaky;

        if !self.is_down() && !self.cannot_be_checked() {
            // The app is not down, and its checks run. The only thing left to report is a page that lacks its text.
            self.failure = self.missing_text();
        } else if !was_down || has_become_flaky {
            self.failure = Some(self.summary(now).into());
        }
    }

    /// Performs step 4, and handles the cases in which the state is unknown.
    fn state_to_report(&self) -> AppState {
        if !self.has_instance() {
            return AppState::Unknown;
        }
        if let Some(forced) = self.forced {
            return forced.to;
        }

        // The app's *version* is the file or page that tells which release this server has. An app is not reported as
        // up until the first reading of it has ended. An app that is already reported as up stays so.
        let awaits_version =
            self.version.last == Reading::Pending && self.is_healthy() && self.state != AppState::Up;
        if self.cannot_be_checked() || awaits_version { AppState::Unknown } else { self.hold.shown() }
    }

    /// Describes a page that lacks the expected text, if there is one. Such a page passes while no server of the site
    /// has the text. The description comes from such a passed run. If the latest run has failed instead, the earlier
    /// description is kept.
    fn missing_text(&mut self) -> Option<Box<str>> {
        let earlier = self.failure.take();
        if !self.findings.lacks_text {
            return None;
        }
        let pass = self.checks().filter_map(Schedule::last).find(|(_, outcome)| outcome.remarks().lacks_text);
        pass.map(|(_, pass)| pass.text().into()).or(earlier)
    }

    /// Overrides the state, optionally until a deadline. `None` ends the override.
    pub fn force(&mut self, now: Instant, to: Option<AppState>, until: Option<Instant>) {
        self.forced = to.map(|to| Forced { to, until });
        for check in &mut self.checks {
            check.schedule.is_in_maintenance = to == Some(AppState::Maint);
        }
        self.update_state(now);
    }

    /// Returns the forced state, or else the combined check result with `hold_up` applied.
    pub fn state(&self) -> AppState {
        self.state
    }

    /// Returns when [`App::state`] last changed.
    pub fn since(&self) -> Instant {
        self.since
    }
    /// Whether the app would be up without an override.
    pub fn is_healthy(&self) -> bool {
        self.hold.shown() == AppState::Up
    }

    /// Whether the app would be down without an override.
    fn is_down(&self) -> bool {
        self.hold.shown() == AppState::Down
    }

    /// Whether this machine lacks the resources to start a check. An app that is down stays down meanwhile.
    fn cannot_be_checked(&self) -> bool {
        !self.is_down() && self.has_untried_check()
    }

    /// Whether the state is unknown because a check cannot be started. Other nodes then test the app
    /// (`safety::ranking::server_choice`).
    pub fn is_untried(&self) -> bool {
        self.state == AppState::Unknown && self.has_untried_check()
    }

    /// Whether the app is flaky, and the setting `flaky` says that it counts as down for that.
    pub(super) fn is_out_as_flaky(&self) -> bool {
        self.findings.is_flaky && self.config.removes_flaky
    }

    /// What is wrong with the app, in words. For an app that is down, this is why its checks took it down. Otherwise it
    /// may say why a check cannot be started, or which expected text a page lacks.
    pub fn failure(&self) -> Option<&str> {
        self.failure.as_deref()
    }

    /// Whether the app is forced up or down. Maintenance does not count.
    pub fn is_forced(&self) -> bool {
        self.forced.is_some_and(|forced| forced.to != AppState::Maint)
    }

    /// When the forced state (or maintenance) ends by itself.
    pub fn forced_until(&self) -> Option<Instant> {
        self.forced.and_then(|forced| forced.until)
    }
}
