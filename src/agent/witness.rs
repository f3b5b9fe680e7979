//! Whether the witnesses would answer on the day on which they are needed. Until then nothing else tells that they do not.

use core::time::Duration;

use crate::safety;
use crate::time::Instant;

/// People are told of it after so long, and again only if it was well for as long.
const REPORT_AFTER: Duration = Duration::from_secs(600);

/// Gate 3 as people see it.
pub struct Witnesses {
    /// `2/3`; empty without witnesses.
    counted: String,
    needed: usize,
    /// Too few answer.
    too_few: bool,
    /// Since when that is so, or not.
    since: Instant,
    was_reported: bool,
}

impl Witnesses {
    pub fn new(now: Instant) -> Self {
        Self { counted: String::new(), needed: 0, too_few: false, since: now, was_reported: false }
    }

    /// So many answered lately, and so many were not asked yet.
    pub fn count(&mut self, now: Instant, config: &safety::Config, answered: usize, untried: usize) {
        let all = config.witness.len();
        self.needed = config.witness_min;
        let too_few = config.quorum && answered + untried < self.needed.min(all);
        if too_few != self.too_few {
            (self.too_few, self.since) = (too_few, now);
        }
        self.counted = if all == 0 { String::new() } else { format!("{answered}/{all}") };
    }

    /// What they did until now does not count.
    pub fn reset_timer(&mut self, now: Instant) {
        self.since = now;
    }

    /// `2/3`; `None` without witnesses.
    pub fn counted(&self) -> Option<&str> {
        Some(&*self.counted).filter(|counted| !counted.is_empty())
    }

    /// What is not well with them.
    pub fn problem(&self) -> Option<String> {
        let text = || {
            let (answered, needed) = (&self.counted, self.needed);
            format!(
                "{answered} witnesses answer, but {needed} must, or this node can change nothing when half \
                 of the cluster is lost; check \"safety.witness\" and this server's outgoing connections"
            )
        };
        self.too_few.then(text)
    }

    /// Whether people are to hear now that they fail (true), or answer again.
    pub fn poll_change(&mut self, now: Instant) -> Option<bool> {
        let should_report = self.too_few != self.was_reported && now.since(self.since) >= REPORT_AFTER;
        self.was_reported ^= should_report;
        should_report.then_some(self.too_few)
    }
}
