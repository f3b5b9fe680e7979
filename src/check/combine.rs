//! Combines the results of an app's checks into one state and one set of [`Findings`], whose fields say what each means.
//! Nothing here changes the app. `state.rs` calls it after every change.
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

    /// Computes the current findings. The fields `state` and `held` keep their old values. They depend on the hold,
    /// which the caller updates afterwards.
    pub(super) fn examine(&self, now: Instant) -> Findings {
        // The worst level among the checks. `Steady` is the lowest, and means at most one plain outage.
        let level = self.checks().map(|check| check.score().level()).max().unwrap_or_default();
        let still_answers = self.checks_not_up().all(|check| check.score().still_answers(now));
        let is_down = self.state_of_checks() == AppState::Down;
        let trend = self.checks().map(|check| check.score().trend(now, check.state())).max();

        Findings {
            still_answers,
            is_strained: still_answers && level > TroubleLevel::Steady,
            is_slow: still_answers && self.checks().any(|check| check.score().is_slow()),
            is_flaky: still_answers && level == TroubleLevel::Flaky,
            has_trouble: self.checks().any(|check| check.score().trouble().is_some()),
            // `has_failed_by_answer` looks at a check's last failure, even if the check has passed since.
            gives_errors: is_down && self.checks_not_up().all(Schedule::has_failed_by_answer),
            is_mismatch: is_down && self.checks_not_up().all(got_wrong_text),
            lacks_text: self.checks().any(Schedule::lacks_text),
            is_closed: self.checks_not_up().any(found_port_closed),
            has_just_failed: self.has_just_failed(),
            is_overdue: self.checks().any(Schedule::is_overdue),
            was_busy: self.checks().any(Schedule::was_busy),
            is_busy: self.checks().any(Schedule::is_busy),
            trend: trend.unwrap_or_default(),
            ..self.findings
        }
    }

    /// The findings as of the last change.
    pub fn findings(&self) -> Findings {
        self.findings
    }

    /// Whether the latest run of any check has failed. This includes a failure during `grace`, the time after a start
    /// in which failures do not count towards the state.
    pub fn has_just_failed(&self) -> bool {
        self.checks().filter_map(Schedule::last).any(|(_, outcome)| outcome.was_tried() && !outcome.passed())
    }

    /// Whether a check has failed `fall` times in a row, the last time with a wrong status or body. This ends as soon
    /// as that check passes once, although the app may still be down then.
    pub fn answers_wrongly(&self) -> bool {
        self.checks.iter().any(|check| check.schedule.answers_wrongly())
    }

    /// Whether this machine lacks the resources to start one of the checks.
    pub(super) fn has_untried_check(&self) -> bool {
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

fn got_wrong_text(check: &Schedule) -> bool {
    matches!(check.last(), Some((_, Outcome::Mismatch(..))))
}

fn found_port_closed(check: &Schedule) -> bool {
    matches!(check.last(), Some((_, Outcome::Closed(_))))
}
