//! Warns about failing witnesses before the node depends on them.

use core::fmt;
use core::time::Duration;

use crate::safety;
use crate::time::Instant;

/// A failure or a recovery is reported after it has lasted this long.
const REPORT_AFTER: Duration = Duration::from_secs(600);

/// The witnesses' health, for `status` and the log.
#[derive(Default)]
pub struct Witnesses {
    /// `2/3`; empty without witnesses.
    answering: String,
    /// The first of those two numbers.
    pub answered: Option<u64>,
    needed: usize,
    /// Fewer than `needed` answer.
    too_few: bool,
    /// When `too_few` last changed.
    since: Instant,
    was_reported: bool,
    /// Enough have answered. A witness that was not probed yet does not count.
    enough_answer: bool,
}

impl Witnesses {
    /// Records how many witnesses answered recently and how many have not been probed.
    pub fn count(&mut self, now: Instant, config: &safety::Config, answered: usize, untried: usize) {
        let all = config.witness.len();
        self.needed = config.witness_min;
        let too_few = config.quorum && answered + untried < self.needed.min(all);
        self.enough_answer = !config.quorum || answered >= self.needed.min(all);
        if too_few != self.too_few {
            (self.too_few, self.since) = (too_few, now);
        }
        self.answered = (all > 0).then_some(answered as u64);
        self.answering = if all == 0 { String::new() } else { format!("{answered}/{all}") };
    }

    pub fn reset_timer(&mut self, now: Instant) {
        self.since = now;
    }

    /// `2/3`; `None` without witnesses.
    pub fn answering(&self) -> Option<&str> {
        Some(&*self.answering).filter(|answering| !answering.is_empty())
    }

    /// Whether an alarm of the previous process is over.
    pub fn are_fine(&self) -> bool {
        self.enough_answer && !self.was_reported
    }

    /// `{:#}` prints it without the advice.
    pub fn problem(&self) -> Option<impl fmt::Display> {
        self.too_few.then_some(self)
    }

    /// Returns a change that is due to be reported: true for a failure, false for a recovery.
    pub fn poll_change(&mut self, now: Instant) -> Option<bool> {
        let should_report = self.too_few != self.was_reported && now.since(self.since) >= REPORT_AFTER;
        self.was_reported ^= should_report;
        should_report.then_some(self.too_few)
    }
}

impl fmt::Display for Witnesses {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { answering, needed, .. } = self;
        write!(
            f,
            "{answering} witnesses answer, but {needed} must, or this node can change nothing when half of the \
             cluster is lost"
        )?;
        safety::advise(f, "check \"safety.witness\" and this server's outgoing connections")
    }
}
