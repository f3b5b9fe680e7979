//! One check's record of recent failures, its *trouble*. A single failure opens the record, and its [`TroubleLevel`] says
//! how bad the failures are. The check's `Score` owns it, and drops it after a calm time.
//!
//! A *burst* is a failure after a pass, together with the failures that directly follow it. Each burst adds 20 points, and
//! each pass takes off one. So the points grow if more than about one run in twenty begins a burst. For example, a check
//! that fails every fifth run gains 16 points each time, and is flaky once it has 100. (The method is the cumulative sum of
//! Page, 1954.)

use core::fmt;
use core::time::Duration;

use super::{AppState, Trend};
use crate::time::Instant;

/// A check's recent failures.
#[derive(Debug, Default)]
pub struct Trouble {
    /// The cumulative sum. A failure after a pass adds [`FAILURE_POINTS`], and a pass takes off one.
    pub(super) points: u16,
    pub(super) level: TroubleLevel,
    /// How many times the check has failed right after a pass.
    bursts: u8,
    /// Whether these failures have taken the check down, because `fall` of them came in a row.
    has_been_down: bool,
    /// Whether one of these failures was a timeout.
    has_timed_out: bool,
    /// How long the last late answer took.
    pub(super) delay: Option<Duration>,
    /// The time of the last failure.
    failed_at: Instant,
    /// The time of the last *repeated* failure: one that directly followed another, or came while points were still
    /// left. An isolated failure does not set this, because any server has one now and then.
    repeated_at: Option<Instant>,
    /// The text of the last failure. It is empty in a record from [`Trouble::resumed`].
    cause: Box<str>,
    /// The number of runs. It is halved together with `failures` at [`CHECKS_COUNTED_MAX`], so that old results fade.
    checks: u16,
    /// How many of the runs in `checks` have failed.
    failures: u16,
}

/// How bad the recent failures are. The level only rises, until the whole [`Trouble`] is forgotten. Any level above
/// `Steady` is strain, as long as the app still answers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum TroubleLevel {
    /// The check has had at most one outage, such as a restart.
    #[default]
    Steady,
    /// The check has failed again soon after a pass, or has timed out after a slow or late answer.
    Suspected,
    /// The check fails too large a share of its runs.
    Flaky,
}

/// A run that failed although the port was open.
pub struct FailedRun<'a> {
    /// The text of the run's outcome.
    pub cause: &'a str,
    /// Whether the previous run passed. Failures in a row count once, because `fall` judges them.
    pub follows_pass: bool,
    /// The answer was right, but came after the timeout.
    pub is_late: bool,
    /// The last success took much longer than usual.
    pub was_busy: bool,
    /// How long the app's answers take, if this run has timed out although a late answer has come since the last pass.
    /// The late answer alone proves nothing, because the end of a hang gives one too.
    pub delay: Option<Duration>,
    /// The check is down, because it has failed `fall` times in a row.
    pub is_down: bool,
    /// A run has timed out lately, and none has passed since.
    pub has_timed_out: bool,
}

impl Trouble {
    /// The record of a new check that continues from before a restart or a reload, when the app was at `level`.
    pub(super) fn resumed(now: Instant, level: TroubleLevel) -> Self {
        let points = if level == TroubleLevel::Flaky { FLAKY_POINTS } else { FAILURE_POINTS };
        Self { points, level, failed_at: now, ..Self::default() }
    }

    /// The record of a plain outage, which has no points.
    pub(super) fn of_one_outage() -> Self {
        Self { bursts: 1, ..Self::default() }
    }

    pub(super) fn add_pass(&mut self) {
        self.points = self.points.saturating_sub(1);
        self.count_check();
    }

    /// The time from which the check's calm time counts. That is normally its last failure. Once the points are back at
    /// zero, it is the last repeated failure instead. Otherwise rare, isolated failures would keep the record open for
    /// ever.
    pub(super) fn calm_since(&self) -> Instant {
        match self.repeated_at {
            Some(repeated_at) if self.points == 0 => repeated_at,
            _ => self.failed_at,
        }
    }

    /// Whether the app passes or fails now, given the check's `state`.
    pub(super) fn trend(&self, now: Instant, state: AppState) -> Trend {
        if self.level == TroubleLevel::Flaky {
            return Trend::Mixed;
        }
        let is_quiet = now.since(self.failed_at) >= QUIET_TIME;
        let is_one_outage = (1..=OUTAGE_BURSTS_MAX).contains(&self.bursts);

        match state {
            // The failures have stopped, or they were a single outage that is over.
            AppState::Up if is_quiet || (is_one_outage && self.has_been_down) => Trend::Passes,
            // A single outage is going on, and no late answer suggests that the app is only slow.
            AppState::Down if is_one_outage && self.delay.is_none() => Trend::Fails,
            _ => Trend::Mixed,
        }
    }

    /// Records a failed run, and raises the level if the failures now suggest strain or flakiness.
    pub(super) fn add_failure(&mut self, now: Instant, failure: &FailedRun<'_>) {
        // A burst that begins after a quiet time may have another cause. So forget that the app was slow before.
        if failure.follows_pass && now.since(self.failed_at) >= QUIET_TIME {
            self.delay = None;
        }

        self.has_timed_out |= failure.has_timed_out;
        if self.points > 0 || !failure.follows_pass {
            self.repeated_at = Some(now);
        }
        let is_relapse = failure.follows_pass && self.would_relapse();
        let timed_out_when_busy = failure.was_busy && failure.has_timed_out;
        if failure.follows_pass {
            self.bursts = self.bursts.saturating_add(1);
            self.points = (self.points + FAILURE_POINTS).min(FLAKY_POINTS);
        }

        // Raise the level. Three kinds of failure suggest strain: those that return, a timeout after the app has been
        // getting slower, and one after a late answer.
        if self.points == FLAKY_POINTS {
            self.level = TroubleLevel::Flaky;
        } else if is_relapse || timed_out_when_busy || failure.delay.is_some() {
            self.level = self.level.max(TroubleLevel::Suspected);
        }

        self.has_been_down |= failure.is_down;
        self.delay = failure.delay.or(self.delay);
        self.failed_at = now;
        self.cause = failure.cause.into();
        self.failures += 1;
        self.count_check();
    }

    /// Whether a new burst would be a *relapse*: a return of the failures that is a sign of strain.
    ///
    /// If the check has not been down, a new burst is a relapse as long as points from earlier bursts are left.
    ///
    /// If the check has been down, a second outage with only error responses more likely comes from a repair that has
    /// not worked. So the new burst is only a relapse if a run has timed out, or if it is at least the third burst.
    fn would_relapse(&self) -> bool {
        if self.has_been_down { self.has_timed_out || self.bursts >= 2 } else { self.points > 0 }
    }

    pub fn failed_at(&self) -> Instant {
        self.failed_at
    }

    fn count_check(&mut self) {
        self.checks += 1;
        if self.checks == CHECKS_COUNTED_MAX {
            self.checks /= 2;
            self.failures /= 2;
        }
    }
}

impl fmt::Display for Trouble {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.cause.is_empty() {
            return f.write_str("failed some checks before the last restart or reload");
        }
        let percent = (100 * self.failures).div_ceil(self.checks.max(1));
        write!(f, "fails {percent} % of its checks: {}", self.cause)
    }
}

/// The points for a failure that follows a pass. Each pass takes off one point.
const FAILURE_POINTS: u16 = 20;
/// The points at which a check is flaky. It takes at least six separate failures to get there.
pub(super) const FLAKY_POINTS: u16 = 100;
/// The most bursts that still count as one outage: the outage itself, and one failure shortly before it.
const OUTAGE_BURSTS_MAX: u8 = 2;
/// The time without a failure after which earlier failures no longer affect the trend, or explain a new one.
const QUIET_TIME: Duration = Duration::from_mins(1);
/// The number of runs at which the counts for the percentage of failures are halved.
const CHECKS_COUNTED_MAX: u16 = 200;
