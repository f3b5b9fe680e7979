//! Combines the results of an app's checks into one state and one set of [`Findings`], whose fields say what each means.
//!
//! An app is under *strain* while it fails repeatedly or answers late, but *still answers*: it has recently given a
//! right answer. A check's *score* keeps track of that. Its *trouble* is the record of its recent failures.

use super::attempt::Outcome;
use super::schedule::Schedule;
use super::trouble::TroubleLevel;
use super::{App, AppState, Findings};
use crate::time::{Instant, earliest};

impl App {
    /// The checks' combined state: down if any is down, and up if all are up. Otherwise it is unknown, as it is if a
    /// check cannot be started, or if this node does not serve the app.
    pub(super) fn state_of_checks(&self) -> AppState {
        let any = |state| self.checks.iter().any(|check| check.schedule.state() == state);
        if any(AppState::Down) {
            AppState::Down
        } else if any(AppState::Unknown) || self.has_untried_check() || !self.has_instance() {
            AppState::Unknown
        } else {
            AppState::Up
        }
    }

    /// Brings the findings up to date. Every change must call this.
    pub(super) fn update_findings(&mut self, now: Instant) {
        self.collect_failed_time(now);
        if self.state_of_checks() == AppState::Up {
            self.grace_until = self.grace_until.min(now);
        }
        self.findings = self.examine(now);
        if self.is_out_as_flaky() {
            self.findings.state = AppState::Down;
        }
    }

    fn examine(&self, now: Instant) -> Findings {
        // The worst level among the checks. `Steady` is the lowest, and means at most one plain outage.
        let level = self.checks().map(|check| check.score().level()).max().unwrap_or_default();
        let still_answers = self.checks_not_up().all(|check| check.score().still_answers(now));
        let is_down = self.state_of_checks() == AppState::Down;
        let trend = self.checks().map(|check| check.score().trend(now, check.state())).max();

        Findings {
            state: self.state_of_checks(),
            still_answers,
            is_strained: still_answers && level > TroubleLevel::Steady,
            is_slow: still_answers && self.checks().any(|check| check.score().is_slow()),
            is_flaky: still_answers && level == TroubleLevel::Flaky,
            has_trouble: self.checks().any(|check| check.score().trouble().is_some()),
            // `has_failed_by_answer` looks at a check's last failure, even if the check has passed since.
            gives_errors: is_down && self.checks_not_up().all(Schedule::has_failed_by_answer),
            answers_wrongly: self.checks().any(Schedule::answers_wrongly),
            unexpected: self.checks().filter_map(Schedule::unexpected).max(),
            is_last_unexpected: self.unexpected_answer().is_some(),
            is_closed: self.checks_not_up().any(found_port_closed),
            has_just_failed: self.has_just_failed(),
            is_overdue: self.checks().any(Schedule::is_overdue),
            was_busy: self.checks().any(Schedule::was_busy),
            is_busy: self.checks().any(Schedule::is_busy),
            trend: trend.unwrap_or_default(),
        }
    }

    /// The findings as of the last change.
    pub fn findings(&self) -> Findings {
        self.findings
    }

    /// Whether the latest run of any check has failed. This includes a failure during `grace`, the time after a start
    /// in which failures do not count towards the state.
    fn has_just_failed(&self) -> bool {
        self.checks().filter_map(Schedule::last).any(|(_, outcome)| outcome.was_tried() && !outcome.passed())
    }

    /// Describes the usual, unexpected answer, if the latest run of a check has got it.
    pub fn unexpected_answer(&self) -> Option<&str> {
        let mut outcomes = self.checks().filter_map(Schedule::last).map(|(_, outcome)| outcome);
        outcomes.find(|outcome| outcome.remarks().unexpected.is_some()).map(Outcome::text)
    }

    /// Whether the app is flaky, and the setting `flaky` says that it counts as down for that.
    pub fn is_out_as_flaky(&self) -> bool {
        self.findings.is_flaky && self.config.removes_flaky
    }

    /// Whether this machine lacks the resources to start one of the checks.
    pub fn has_untried_check(&self) -> bool {
        self.checks.iter().any(|check| check.schedule.is_untried())
    }

    /// When an app under strain will count as broken, unless it gives another correct response before.
    pub(super) fn strain_until(&self) -> Option<Instant> {
        if !self.findings.still_answers || !self.findings.has_trouble {
            return None;
        }
        earliest(self.checks_not_up().map(|check| check.score().answers_until()))
    }

    fn checks_not_up(&self) -> impl Iterator<Item = &Schedule> {
        self.checks().filter(|check| check.state() != AppState::Up)
    }
}

fn found_port_closed(check: &Schedule) -> bool {
    matches!(check.last(), Some((_, Outcome::Closed(_))))
}
