//! Estimates the *loss*: for how long an app has failed its visitors while its port was open.
//!
//! picored does not see the visitors' requests, so each run of a check is taken as a sample of what visitors got. The
//! run's *weight* is the time that it stands for: from the start of the previous run to its own start. If runs start at
//! 0 s, 10 s and 12 s and only the last fails, 2 s count as failed.
//!
//! A failing check runs more often than a passing one. That does not inflate the estimate, because each of those runs
//! has a smaller weight. The time that a failed run has spent waiting for its answer counts as failed too.

use core::time::Duration;

use crate::time::Instant;

/// Adds up the loss that one check sees.
#[derive(Debug, Default)]
pub struct LossMeter {
    /// When the last recorded run started.
    last_started: Option<Instant>,
    /// The time that the last run stands for, if it was [`Visit::CutShort`]. The next run decides whether it counts as
    /// failed.
    undecided: Duration,
    /// The failed time that [`LossMeter::take`] has not collected yet.
    failed: Duration,
    /// Whether the last run was [`Visit::Failed`] or [`Visit::CutShort`].
    has_just_failed: bool,
}

/// What a visitor would have got in place of a run. Visitors wait for twice the check's timeout.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Visit {
    /// The visitor would have got the page in time. This also stands for a run that must not add to the loss, such as
    /// one that found the port closed.
    Served,
    /// The visitor would have got the page, but after the check's timeout.
    ServedLate,
    /// The check gave up at its timeout, but a visitor would have waited longer, so the result is open. If the next run
    /// is `ServedLate`, this one probably was only late too, and adds no loss. Otherwise it counts as failed.
    CutShort,
    /// The visitor would have got an error, or no answer.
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
        // Settle the previous run, if it was cut short.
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
