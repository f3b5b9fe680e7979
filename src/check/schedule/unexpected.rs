//! Notices that an app answers, but not as its check expects: with another status below 500, or without the expected text.
//!
//! Such an answer fails a run like any error, until it has come `fall` times in a row. From then on it is the app's usual
//! answer. It passes, and the check reports it as a fact of its own, until `rise` expected answers have come in a row.
//! Whether the server may then serve depends on the others, and `safety/standing/` decides that.

use crate::check::CheckConfig;
use crate::check::attempt::{Outcome, Unexpected};
use crate::check::score::silence_max;
use crate::time::Instant;

#[derive(Debug, Default)]
pub(super) struct UnexpectedStreak {
    /// How the usual answer differs from the expected one. Errors and timeouts do not change this.
    pub(super) usual: Option<Unexpected>,
    /// The answers in a row that contradict `usual`. A timeout does not end the row.
    contrary: u16,
    /// The app has given both kinds of answer. Until this time, the unexpected ones remain failures, and may make it flaky.
    mixed_until: Instant,
}

impl UnexpectedStreak {
    /// Counts a run.
    pub(super) fn add(&mut self, now: Instant, outcome: &Outcome, config: &CheckConfig) {
        // Status 429 passes without showing the page.
        let is_expected = outcome.passed() && !outcome.remarks().is_rate_limited;

        match (self.usual, outcome.unexpected()) {
            (Some(_), Some(kind)) => (self.usual, self.contrary) = (Some(kind), 0),
            (None, Some(_)) if now < self.mixed_until => self.contrary = self.contrary.saturating_add(1),
            (None, Some(kind)) => self.count(config.fall, Some(kind)),
            (Some(_), None) if is_expected => self.count(config.rise, None),
            (None, None) if is_expected && self.contrary > 0 => {
                self.mixed_until = now + silence_max(config);
                self.contrary = 0;
            }
            _ if matches!(outcome, Outcome::Fail(_)) => {}
            _ => self.contrary = 0,
        }
    }

    /// Counts an answer that came after the timeout. It stands for all the runs that would have been made meanwhile, so that
    /// a slow server does not seem better than one that has already noticed the change.
    pub(super) fn add_late(&mut self, now: Instant, outcome: &Outcome, config: &CheckConfig) {
        let was_usual = self.usual.is_some();
        if outcome.unexpected().is_some() != was_usual {
            self.contrary = self.contrary.max(config.fall).max(config.rise);
        }
        self.add(now, outcome, config);
        if was_usual && self.usual.is_none() {
            self.mixed_until = now + silence_max(config);
        }
    }

    fn count(&mut self, needed: u16, then: Option<Unexpected>) {
        self.contrary = self.contrary.saturating_add(1);
        if self.contrary >= needed {
            (self.usual, self.contrary) = (then, 0);
        }
    }

    /// Whether the last runs contradict the usual answer, but are too few to change it.
    pub(super) fn is_changing(&self) -> bool {
        self.contrary > 0
    }
}
