//! Puts what an app's checks have found into words.
//!
//! The text describes the worst check, by the order of `rank`.

use core::time::Duration;

use super::cause::Cause;
use super::schedule::Schedule;
use super::{App, AppState, CheckConfig};
use crate::time::{Instant, duration};

impl App {
    /// Describes the worst check, such as `2/3 failed: connection refused`.
    pub fn summary(&self, now: Instant) -> String {
        // An app that is out for failing too large a share of its checks is described by that share, and not by its
        // last run.
        if self.is_out_as_flaky()
            && let Some(text) = self.trouble_text(now)
        {
            return text;
        }
        match self.checks().min_by_key(|schedule| rank(schedule)) {
            None if self.config.always_up => "always up".into(),
            None => "no checks here".into(),
            Some(schedule) => describe(schedule),
        }
    }

    /// Describes the recent failures of the worst check.
    pub fn trouble_text(&self, now: Instant) -> Option<String> {
        let troubled = self.checks().map(Schedule::score).filter(|score| score.trouble().is_some());
        let trouble = troubled.max_by_key(|score| score.level())?.trouble()?;

        Some(match now.since(trouble.failed_at()) {
            calm if calm < CALM_SHOWN_MIN => trouble.to_string(),
            calm => format!("no failure for {}", duration::rounded(calm)),
        })
    }
}

/// Ranks a check for the summary. The worst has the lowest number, and only the order of the numbers matters.
fn rank(schedule: &Schedule) -> u8 {
    let failing = schedule.last().is_some_and(|(_, outcome)| !outcome.passed());
    match (schedule.state(), failing) {
        (AppState::Down, true) => 0,
        (AppState::Down, false) => 1,
        (AppState::Unknown | AppState::Maint, true) => 2,
        (AppState::Unknown | AppState::Maint, false) => 3,
        // An untried check may be up only because its state is out of date, so it ranks like an unknown one.
        (AppState::Up, true) if schedule.is_untried() => 2,
        (AppState::Up, true) => 4,
        // These two have passed with a reservation: the answer was unexpected, or the status was 429.
        (AppState::Up, false) if schedule.unexpected().is_some() => 5,
        (AppState::Up, false) if schedule.last().is_some_and(|(_, last)| last.remarks().is_rate_limited) => 5,
        (AppState::Up, false) => 6,
    }
}

/// Describes one check by its last run. `rise` passes in a row make a check up, and `fall` failures make it down.
fn describe(schedule: &Schedule) -> String {
    let CheckConfig { rise, fall, .. } = *schedule.config();
    match schedule.last() {
        None => "not checked yet".into(),
        Some((_, outcome)) if schedule.is_untried() => outcome.text().into(),
        Some((_, outcome)) if !outcome.passed() => match schedule.fails() {
            // The failure was not counted, because the app may still be starting (the setting `grace`).
            0 => format!("does not count yet: {}", outcome.text()),
            fails => Cause::Check { fails: fails.min(fall), fall, outcome: outcome.text() }.to_string(),
        },
        Some((_, outcome)) if outcome.remarks().is_rate_limited => "passed with http 429 (rate limit)".into(),
        Some((_, outcome)) if outcome.unexpected().is_some() => {
            Cause::Check { fails: fall, fall, outcome: outcome.text() }.to_string()
        }
        Some(_) if schedule.unexpected().is_some() => "gives the expected answer again".into(),
        Some(_) if schedule.state() == AppState::Up => "passed".into(),
        Some(_) => format!("{}/{rise} passed", schedule.passes().min(rise)),
    }
}

/// Once the last failure is this long ago, the text says that the failures have stopped, instead of describing them.
const CALM_SHOWN_MIN: Duration = Duration::from_mins(1);
