//! When the hand-over is tested next. While all is well, that is every ten minutes. While something is wrong, the pauses
//! begin at 15 s and double with each test: 15 s, 30 s, a minute, and so on.

use core::time::Duration;

use crate::time::{Instant, earliest};

/// The first pause while something is wrong.
const PAUSE_MIN: Duration = Duration::from_secs(15);
/// The pause while all is well, and the limit of the doubling.
pub(super) const PAUSE_MAX: Duration = Duration::from_mins(10);

pub(super) struct TestSchedule {
    /// The time of the next test, if one is planned.
    due_at: Option<Instant>,
    /// When the last test began.
    pub last_start: Instant,
    pub is_running: bool,
    /// The pause that the next call of `plan_early` takes.
    early_pause: Duration,
}

impl TestSchedule {
    /// The first test is due at once.
    pub fn new(now: Instant) -> Self {
        Self { due_at: Some(now), last_start: now, is_running: false, early_pause: PAUSE_MIN }
    }

    /// Makes a test due now, and starts the doubling of the pauses anew.
    pub fn plan_at_once(&mut self, now: Instant) {
        self.due_at = Some(now);
        self.early_pause = PAUSE_MIN;
    }

    pub fn plan_after_shortest_pause(&mut self, now: Instant) {
        self.plan_by(now + PAUSE_MIN);
    }

    /// Plans the next test while all is well.
    pub fn plan_as_usual(&mut self, now: Instant) {
        self.plan_by(now + PAUSE_MAX);
        self.early_pause = PAUSE_MIN;
    }

    /// Plans the next test while something is wrong, after a pause of at most `limit`.
    pub fn plan_early(&mut self, now: Instant, limit: Duration) {
        self.plan_by(now + self.early_pause.min(limit));
        self.early_pause = (self.early_pause * 2).min(PAUSE_MAX);
    }

    /// Makes a test due at `at`, unless one is due earlier.
    pub fn plan_by(&mut self, at: Instant) {
        self.due_at = earliest([self.due_at, Some(at)]);
    }

    /// Returns whether a test is to start now. If so, it counts as running until `handle_end`.
    pub fn poll(&mut self, now: Instant) -> bool {
        let is_due = self.deadline().is_some_and(|at| at <= now);
        if is_due {
            self.due_at = None;
            self.last_start = now;
            self.is_running = true;
        }
        is_due
    }

    pub fn handle_end(&mut self) {
        self.is_running = false;
    }

    /// When to start the next test. `None` while one runs, or if none is planned.
    pub fn deadline(&self) -> Option<Instant> {
        if self.is_running { None } else { self.due_at }
    }
}
