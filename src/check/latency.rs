//! Compares a check's response time with its usual one, which tells a busy app from one that is always slow.
//!
//! This node's own wait for the CPU must not count as the app's time. So a run is not *slow* because its answer is read
//! late, but because a timer finds it still unanswered. And a run is *disturbed* if the event loop has woken up late at its
//! start or since then. A disturbed run never counts as slow, and does not change the usual time.

use core::time::Duration;

use crate::time::Instant;

/// After a response that is slower than usual, the usual time rises by only 1/32 of the difference. After a faster
/// response, the usual time drops to that response's time at once.
const RISE_DIVISOR: u32 = 32;
/// A response must take at least this much longer than usual to count as slow. A small machine causes shorter delays
/// now and then, even without load.
const MARGIN_MIN: Duration = Duration::from_millis(500);
/// How long an app counts as busy after a slow response. Each change is gossiped to all nodes, so it must be rare.
const BUSY_TIME: Duration = Duration::from_mins(1);

/// How the time that a run has taken so far compares with the usual one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pace {
    Usual,
    /// The run has taken one *margin* longer than usual. That is a tenth of the timeout, and at least [`MARGIN_MIN`].
    Slow,
    /// The run has taken three margins longer than usual, so the app may hang.
    Overdue,
}

/// The response times of one check.
#[derive(Debug, Default)]
pub struct Latency {
    /// The usual response time. It is `None` until the first success that was not disturbed.
    usual: Option<Duration>,
    /// Whether the last success was slow.
    is_high: bool,
    /// Set by a slow success. The first success after this time clears it.
    busy_until: Option<Instant>,
    /// When the event loop last woke up late.
    late_at: Option<Instant>,
}

impl Latency {
    /// Notes that the event loop has woken up late.
    pub fn handle_late_loop(&mut self, now: Instant) {
        self.late_at = Some(now);
    }

    /// When a run that is still unanswered gets the pace after `pace`. A disturbed run keeps its pace.
    pub fn end_of_pace(&self, pace: Pace, started: Instant, timeout: Duration) -> Option<Instant> {
        let margins = match pace {
            _ if self.is_disturbed(started) => return None,
            Pace::Usual => 1,
            Pace::Slow => 3,
            Pace::Overdue => return None,
        };
        Some(started + self.usual? + (timeout / 10).max(MARGIN_MIN) * margins)
    }

    /// Records a run that has got a right answer at `now`, and had reached `pace` by then.
    pub fn add(&mut self, started: Instant, now: Instant, pace: Pace) {
        self.is_high = pace != Pace::Usual && !self.is_disturbed(started);
        if self.is_high {
            self.busy_until = Some(now + BUSY_TIME);
        } else if self.busy_until <= Some(now) {
            self.busy_until = None;
        }

        if !self.is_disturbed(started) {
            let took = now.since(started);
            let usual = self.usual.unwrap_or(took).min(took);
            self.usual = Some(usual + (took - usual) / RISE_DIVISOR);
        }
    }

    fn is_disturbed(&self, started: Instant) -> bool {
        self.late_at >= Some(started)
    }

    /// Whether the last success was slow.
    pub fn is_high(&self) -> bool {
        self.is_high
    }

    /// Whether a success was slow within [`BUSY_TIME`] before the last one.
    pub fn is_busy(&self) -> bool {
        self.busy_until.is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(5);

    fn at(millis: u64) -> Instant {
        Instant::ZERO + Duration::from_millis(millis)
    }

    /// Plays runs that start 10 s apart, with a loop that is on time.
    fn after(millis: &[u64]) -> Latency {
        let mut latency = Latency::default();
        for (run, took) in (0..).zip(millis) {
            let (started, now) = (at(run * 10_000), at(run * 10_000 + took));
            let is_slow = latency.end_of_pace(Pace::Usual, started, TIMEOUT).is_some_and(|end| end < now);
            latency.add(started, now, if is_slow { Pace::Slow } else { Pace::Usual });
        }
        latency
    }

    #[test]
    fn only_a_time_well_above_the_usual_one_is_high() {
        assert!(after(&[50, 1_200]).is_high());
        assert!(after(&[3_000, 50, 1_200]).is_high());
        assert!(!after(&[50, 400]).is_high());
        assert!(!after(&[2_000, 2_200]).is_high());
    }

    #[test]
    fn a_lasting_change_becomes_the_usual_time() {
        assert!(after(&[&[50], &[2_000; 12][..]].concat()).is_high());
        assert!(!after(&[&[50], &[2_000; 60][..]].concat()).is_busy());
    }

    #[test]
    fn an_app_stays_busy_for_a_minute_after_its_last_slow_answer() {
        let held = after(&[&[50, 1_200], &[50; 6][..]].concat());
        assert!(held.is_busy() && !held.is_high());
        assert!(!after(&[&[50, 1_200], &[50; 7][..]].concat()).is_busy());
        assert!(after(&[&[50, 1_200, 50, 1_200], &[50; 6][..]].concat()).is_busy());
    }

    #[test]
    fn a_disturbed_run_is_not_slow_and_leaves_the_usual_time() {
        for late_at in [10_000, 11_000, 13_000] {
            let mut latency = after(&[50]);
            latency.handle_late_loop(at(late_at));
            assert_eq!(latency.end_of_pace(Pace::Slow, at(10_000), TIMEOUT), None);

            latency.add(at(10_000), at(13_000), Pace::Slow);
            assert!(!latency.is_high() && !latency.is_busy());
            assert_eq!(latency.end_of_pace(Pace::Usual, at(20_000), TIMEOUT), Some(at(20_550)));
        }
    }
}
