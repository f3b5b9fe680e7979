//! Estimates from one check's results how long its app has failed visitors while its port was open.
//!
//! Each run stands for the time between the previous start and its own. That does not depend on its result, so the pace
//! of the runs causes no bias. A run that has failed also stands for the time for which it has waited.

use core::time::Duration;

use crate::time::Instant;

#[derive(Debug, Default)]
pub struct LossMeter {
    last_started: Option<Instant>,
    /// The time that the last run stands for, if it was [`Visit::CutShort`]. The next run decides whether it counts as
    /// failed.
    undecided: Duration,
    failed: Duration,
    has_just_failed: bool,
}

/// What a visitor would have got in place of a run. Visitors wait for twice the check's timeout.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Visit {
    /// The visitor would have got the page in time. A run that does not count is also recorded as this.
    Served,
    /// The visitor would have got the page, but after the check's timeout.
    ServedLate,
    /// The run has timed out while a visitor would still wait. It has failed, unless the next one is served late.
    CutShort,
    Failed,
}

impl LossMeter {
    /// Records a run. It stands for the time since the previous start, but for at most `weight_max`, so that a stall of
    /// picored does not count.
    pub fn add(&mut self, started: Instant, visit: Visit, weight_max: Duration) {
        let before = self.last_started.unwrap_or(started);
        self.last_started = Some(started.max(before));
        let weight = started.since(before).min(weight_max);

        self.has_just_failed = matches!(visit, Visit::Failed | Visit::CutShort);
        let undecided = core::mem::take(&mut self.undecided);
        if visit != Visit::ServedLate {
            self.failed += undecided;
        }
        match visit {
            Visit::Served | Visit::ServedLate => {}
            Visit::CutShort => self.undecided = weight,
            Visit::Failed => self.failed += weight,
        }
    }

    /// Counts the time since the start of the last run as failed too, if that run has failed or timed out.
    pub fn extend_failure(&mut self, now: Instant, weight_max: Duration) {
        if self.has_just_failed {
            self.add(now, Visit::Failed, weight_max);
        }
    }

    /// Returns the failed time since the last call.
    pub fn take(&mut self) -> Duration {
        core::mem::take(&mut self.failed)
    }
}
