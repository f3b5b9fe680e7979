//! The Retry rule: after a failed run this node backs off, then lets other nodes go first, or gives up.
//!
//! The *backoff* is the wait before the next attempt. After several failures in a row, or one timeout, the node is also
//! *paused*: it only runs if no other node can. It *gives up*, until a reload, if the exit code says that the handler
//! cannot work here.
//!
//! A run may also ask to be *postponed*, for example at a provider's rate limit. For a limited time that is no failure.

use core::time::Duration;

use crate::check::attempt::Exit;
use crate::delivery::inputs::config::Place;
use crate::rng::Rng;
use crate::time::Instant;

/// The backoff after the first failure. It doubles with each further one, up to [`BACKOFF_MAX`].
const BACKOFF_FIRST: Duration = Duration::from_secs(5);
const BACKOFF_MAX: Duration = Duration::from_mins(5);
/// Keeps nodes from retrying in step.
const BACKOFF_JITTER_PERCENT: u32 = 20;
/// After this many failures in a row, other nodes go first for [`PAUSE`].
pub const FAILURES_MAX: u32 = 3;
/// For how long a node that keeps failing lets the others go first.
const PAUSE: Duration = Duration::from_mins(10);
/// The shortest time for which the others go first after a run has timed out. They are asked at once, because two more
/// timeouts would take minutes.
const PAUSE_AFTER_TIMEOUT_MIN: Duration = Duration::from_mins(1);
/// The prefix of the line with which a run asks to be repeated later. A number of seconds follows, and the run must
/// exit with 75.
pub const RETRY_AFTER: &str = "PICORED_RETRY_AFTER=";
/// For how long in total a job's runs may be postponed before they count as failed.
const POSTPONED_MAX: Duration = Duration::from_mins(10);
/// For how long in total a run that removes an address may be postponed. It is short, because another node may not have
/// to wait.
const REMOVAL_POSTPONED_MAX: Duration = Duration::from_secs(90);

/// How a run has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RunResult {
    Success,
    Failure,
    /// The handler cannot work on this node.
    Fatal,
}

impl RunResult {
    pub fn of(exit: &Exit, timed_out: bool) -> Self {
        match exit {
            _ if timed_out => Self::Failure,
            Exit::Code(0) => Self::Success,
            // EX_NOPERM and EX_CONFIG; the program is not executable; the program is missing.
            Exit::Code(77 | 78 | 126 | 127) => Self::Fatal,
            // `NotStarted` means a lack of processes or memory, which may pass.
            Exit::Code(_) | Exit::Signal(_) | Exit::NotStarted(_) => Self::Failure,
        }
    }
}

/// The wait that a run has asked for, by printing [`RETRY_AFTER`] and exiting with 75 (EX_TEMPFAIL).
pub fn retry_after(exit: &Exit, output: &str) -> Option<Duration> {
    let secs: u32 = output.lines().find_map(|line| line.strip_prefix(RETRY_AFTER))?.parse().ok()?;
    if *exit == Exit::Code(75) { Some(Duration::from_secs(secs.max(1).into())) } else { None }
}

/// The failures of one job, or of one handler of another mode, on this node.
#[derive(Clone, Debug, Default)]
pub struct RetryState {
    /// How many runs in a row have failed.
    pub failures: u32,
    /// When the backoff or the postponement ends.
    pub retry_at: Option<Instant>,
    /// Until when other nodes go first.
    pub paused_until: Option<Instant>,
    postponed: Option<Box<Postponement>>,
    /// The work that failed last has been done since, by another node.
    is_overtaken: bool,
    /// The handler has exited with a fatal code, and does not run here until a reload.
    pub gave_up: bool,
}

/// A series of runs that have asked to be repeated later.
#[derive(Clone, Copy, Debug)]
struct Postponement {
    /// When the first of them asked.
    since: Instant,
    /// The first of them would have removed an address.
    removes: bool,
}

impl RetryState {
    pub fn succeeded(&mut self) {
        *self = Self::default();
    }

    /// Counts a failure, and plans the next attempt unless the failure is fatal.
    pub fn failed(&mut self, now: Instant, result: RunResult, rng: &mut Rng) {
        self.failures = self.failures.saturating_add(1);
        self.is_overtaken = false;
        if result == RunResult::Fatal {
            self.gave_up = true;
            self.retry_at = None;
            return;
        }
        // 5 s, 10 s, 20 s and so on. Six doublings already exceed the maximum.
        let backoff = (BACKOFF_FIRST * (1 << (self.failures - 1).min(6))).min(BACKOFF_MAX);
        self.retry_at = Some(now + rng.jitter(backoff, BACKOFF_JITTER_PERCENT));
        if self.failures >= FAILURES_MAX {
            self.paused_until = Some(now + PAUSE);
        }
    }

    /// Lets the other nodes go first. `round` is how long it takes until each of them has had a timeout too.
    pub fn handle_timeout(&mut self, now: Instant, round: Duration) {
        self.paused_until = self.paused_until.max(Some(now + round.clamp(PAUSE_AFTER_TIMEOUT_MIN, PAUSE)));
    }

    /// Plans the next attempt after `wait`. Returns false if the runs would then have been postponed for too long in
    /// total. The run then counts as failed.
    pub fn postpone(&mut self, now: Instant, wait: Duration, removes: bool) -> bool {
        let since =
            self.postponed.get_or_insert_with(|| Box::new(Postponement { since: now, removes })).since;
        let is_granted = now + wait <= since + if removes { REMOVAL_POSTPONED_MAX } else { POSTPONED_MAX };
        if is_granted {
            self.retry_at = Some(now + wait);
        }
        is_granted
    }

    /// Lengthens the backoff after a failure to the `wait` that the run has asked for, within the limit.
    pub fn wait_at_least(&mut self, now: Instant, wait: Duration) {
        self.retry_at = self.retry_at.max(Some(now + wait.min(POSTPONED_MAX)));
    }

    /// Called when the next run would remove an address. If a run without a removal was postponed, its wait is cancelled.
    /// The handler may have kept part of its provider's rate limit for removals, so this run may well succeed.
    pub fn handle_removal(&mut self) {
        if self.postponed.as_ref().is_some_and(|postponed| !postponed.removes) {
            self.postponed = None;
            self.retry_at = None;
        }
    }

    /// Notes that there is nothing left to retry, and forgets the failures. For a shared handler, they are only
    /// forgotten once the pause or backoff is over, so that the node that has done the work stays the runner.
    pub fn nothing_due(&mut self, now: Instant, place: Place) {
        self.is_overtaken = true;
        // `None` compares as less than any time, so this is true if there is no wait.
        let has_waited = self.paused_until.max(self.retry_at) <= Some(now);
        if !self.gave_up && (has_waited || !place.is_one()) {
            self.succeeded();
        }
    }

    /// After a reload, a node that had paused or given up tries again.
    pub fn resume(&mut self) {
        if self.gave_up || self.failures >= FAILURES_MAX {
            self.succeeded();
        }
    }

    /// Whether runs keep failing here, and no other node has made up for that.
    pub fn is_failing(&self) -> bool {
        self.failures >= FAILURES_MAX && !self.is_overtaken
    }

    pub fn is_paused(&self, now: Instant) -> bool {
        self.paused_until > Some(now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exit_codes_mean_what_the_manual_says() {
        assert_eq!(RunResult::of(&Exit::Code(0), false), RunResult::Success);
        for code in [77, 78, 126, 127] {
            assert_eq!(RunResult::of(&Exit::Code(code), false), RunResult::Fatal);
        }
        assert_eq!(RunResult::of(&Exit::NotStarted("no memory".into()), false), RunResult::Failure);
        for exit in [Exit::Code(75), Exit::Code(1), Exit::Code(255), Exit::Signal(9)] {
            assert_eq!(RunResult::of(&exit, false), RunResult::Failure);
        }
        assert_eq!(RunResult::of(&Exit::Code(0), true), RunResult::Failure, "timed out");
    }

    #[test]
    fn backoffs_double_from_5_s_to_5_min_within_a_fifth() {
        for seed in 0..50 {
            let (mut rng, mut retry) = (Rng::new(seed), RetryState::default());
            for expected in [5u64, 10, 20, 40, 80, 160, 300, 300, 300] {
                retry.failed(Instant::ZERO, RunResult::Failure, &mut rng);
                let backoff = retry.retry_at.expect("a retry").since(Instant::ZERO);
                let millis = u64::try_from(backoff.as_millis()).expect("small");
                assert!((expected * 800..=expected * 1200).contains(&millis), "{expected} s: {backoff:?}");
            }
        }
    }

    #[test]
    fn only_exit_code_75_with_a_number_postpones_a_run() {
        let output = "PICORED_RETRY_AFTER=37\nthe provider is busy";
        assert_eq!(retry_after(&Exit::Code(75), output), Some(Duration::from_secs(37)));
        assert_eq!(retry_after(&Exit::Code(1), output), None);
        assert_eq!(retry_after(&Exit::Code(75), "PICORED_RETRY_AFTER=soon"), None);
    }

    #[test]
    fn a_removal_is_postponed_for_90_s_in_all_and_another_run_for_10_min() {
        let minute = Duration::from_mins(1);
        for (removes, times) in [(true, 1), (false, 10)] {
            let (mut retry, mut now) = (RetryState::default(), Instant::ZERO);
            while retry.postpone(now, minute, removes) {
                now = retry.retry_at.expect("a retry");
            }
            assert_eq!((now, retry.failures), (Instant::ZERO + minute * times, 0));
        }
    }

    #[test]
    fn the_third_failure_in_a_row_pauses_for_10_min_and_a_success_resets() {
        let (mut rng, mut retry) = (Rng::new(1), RetryState::default());
        retry.failed(Instant::ZERO, RunResult::Failure, &mut rng);
        retry.failed(Instant::ZERO, RunResult::Failure, &mut rng);
        assert!(!retry.is_paused(Instant::ZERO));
        retry.failed(Instant::ZERO, RunResult::Failure, &mut rng);
        assert!(retry.is_paused(Instant::ZERO + Duration::from_secs(599)));
        assert!(!retry.is_paused(Instant::ZERO + Duration::from_mins(10)));
        retry.succeeded();
        assert!(!retry.is_paused(Instant::ZERO));
        assert_eq!(retry.failures, 0);
    }
}
