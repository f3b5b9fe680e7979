//! Warns if too few witnesses answer. The node needs them only when it loses half of the cluster, so the operator
//! should learn of their failure before that.

use core::fmt;
use core::time::Duration;

use crate::safety;
use crate::time::Instant;

/// A failure or a recovery is reported after it has lasted this long.
const REPORT_AFTER: Duration = Duration::from_mins(10);

/// The witnesses' health, for `status` and the log.
#[derive(Default)]
pub struct Witnesses {
    /// How many of the witnesses answer, as a text such as `2/3`. `None` if there are no witnesses.
    answering: Option<String>,
    /// The number of witnesses that have answered recently. `None` if there are no witnesses.
    pub answered: Option<u64>,
    /// The number of witnesses that must answer (`witness_min`).
    needed: usize,
    /// Set if so many witnesses have failed that fewer than `needed` remain. One that was not probed yet counts as
    /// answering.
    too_few: bool,
    /// When `too_few` last changed.
    since: Instant,
    /// Set from the report of a failure until the report of the recovery.
    was_reported: bool,
    /// Set if at least `needed` witnesses have really answered. While some were not probed yet, this and `too_few` can
    /// both be false.
    enough_answer: bool,
}

/// The start or the end of the alarm that too few witnesses answer.
#[derive(Clone, Copy, PartialEq)]
pub enum WitnessChange {
    Failing,
    Recovered,
}

impl Witnesses {
    /// Records how many witnesses answered recently and how many have not been probed.
    pub fn count(&mut self, now: Instant, config: &safety::Config, answered: usize, untried: usize) {
        let all = config.witness.len();
        self.needed = config.witness_min;
        // The witnesses matter only while the quorum rule is turned on.
        let too_few = config.quorum && answered + untried < self.needed.min(all);
        self.enough_answer = !config.quorum || answered >= self.needed.min(all);
        if too_few != self.too_few {
            (self.too_few, self.since) = (too_few, now);
        }
        self.answered = (all > 0).then_some(answered as u64);
        self.answering = if all == 0 { None } else { Some(format!("{answered}/{all}")) };
    }

    /// Restarts the time for which a failure or a recovery must last before it is reported.
    pub fn reset_timer(&mut self, now: Instant) {
        self.since = now;
    }

    /// How many of the witnesses answer, as a text such as `2/3`. `None` if there are no witnesses.
    pub fn answering(&self) -> Option<&str> {
        self.answering.as_deref()
    }

    /// Whether enough witnesses answer and this process has reported no failure. An alarm that the previous process has
    /// raised is then over.
    pub fn are_fine(&self) -> bool {
        self.enough_answer && !self.was_reported
    }

    /// The message for the operator while too few witnesses answer. `{:#}` prints it without the advice.
    pub fn problem(&self) -> Option<impl fmt::Display> {
        self.too_few.then_some(self)
    }

    /// Returns a failure or a recovery once, after it has lasted for [`REPORT_AFTER`].
    pub fn poll_change(&mut self, now: Instant) -> Option<WitnessChange> {
        if self.too_few == self.was_reported || now.since(self.since) < REPORT_AFTER {
            return None;
        }
        self.was_reported = self.too_few;
        Some(if self.too_few { WitnessChange::Failing } else { WitnessChange::Recovered })
    }
}

impl fmt::Display for Witnesses {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let answering = self.answering().unwrap_or_default();
        let needed = self.needed;
        write!(
            f,
            "{answering} witnesses answer, but {needed} must, or this node can change nothing when half of the \
             cluster is lost"
        )?;
        safety::advise(f, "check \"safety.witness\" and this server's outgoing connections")
    }
}
