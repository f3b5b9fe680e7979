//! Measures how late the event loop wakes up, which reveals a suspended or overloaded machine.

use core::cell::Cell;
use core::time::Duration;

use crate::limits::LATE;
use crate::time::Instant;

/// How late the event loop has woken up, for `status` and the log.
#[derive(Default)]
pub struct Lateness {
    /// The deadline that was last returned to the driver.
    pub deadline: Cell<Option<Instant>>,
    /// The greatest lateness since the start.
    pub max: Duration,
    /// The greatest lateness in `minute`, and that in the minute before it.
    max_by_minute: [Duration; 2],
    /// The minute in which the loop was last late, counted from the start of the process.
    minute: u64,
    /// How often the lateness exceeded [`LATE`].
    pub count: u64,
    /// When `count` was last raised.
    counted_at: Option<Instant>,
    /// The time of the last input.
    pub last_input: Instant,
}

impl Lateness {
    /// The lateness of an input that arrives at `now` and is not recorded yet, however small it is.
    pub fn of_input(&self, now: Instant, deadline: Option<Instant>) -> Duration {
        // The last input may have moved a deadline into the past. The time before that input does not count.
        deadline.map_or(Duration::ZERO, |deadline| now.since(deadline.max(self.last_input)))
    }

    /// Records an input that arrives at `now`, when the loop should have woken by `deadline`. Returns the lateness if
    /// it exceeds [`LATE`]. Of several inputs at the same instant, only the first returns it.
    pub fn note(&mut self, now: Instant, deadline: Option<Instant>) -> Option<Duration> {
        let late = self.of_input(now, deadline);
        self.last_input = now;
        if late.is_zero() {
            return None;
        }
        self.max_by_minute = self.maxima(now);
        self.minute = minute(now);
        self.max = self.max.max(late);
        self.max_by_minute[0] = self.max_by_minute[0].max(late);
        if late <= LATE || self.counted_at == Some(now) {
            return None;
        }
        self.counted_at = Some(now);
        self.count += 1;
        Some(late)
    }

    /// The greatest lateness of the current and of the previous minute.
    fn maxima(&self, now: Instant) -> [Duration; 2] {
        match minute(now).saturating_sub(self.minute) {
            0 => self.max_by_minute,
            1 => [Duration::ZERO, self.max_by_minute[0]],
            _ => [Duration::ZERO; 2],
        }
    }

    /// The maximum over the current and the previous minute.
    pub fn recent_max(&self, now: Instant) -> Duration {
        let [current, previous] = self.maxima(now);
        current.max(previous)
    }
}

/// The whole minutes since the start of the process.
fn minute(now: Instant) -> u64 {
    now.as_micros() / 60_000_000
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(ms: u64) -> Instant {
        Instant::from_micros(ms * 1_000)
    }

    #[test]
    fn being_early_or_unasked_is_not_being_late() {
        let mut late = Lateness::default();
        assert_eq!(late.note(at(5_000), None), None);
        assert_eq!(late.note(at(5_000), Some(at(6_000))), None);
        assert_eq!((late.max, late.count), (Duration::ZERO, 0));
    }

    /// Confirmations from peers can shorten a suspicion to a time in the past. That must not fail the self-check.
    #[test]
    fn a_deadline_that_was_moved_into_the_past_is_not_late() {
        let mut late = Lateness::default();
        assert_eq!(late.note(at(20_000), None), None);
        assert_eq!(late.note(at(20_100), Some(at(14_000))), None);
        assert_eq!(late.recent_max(at(20_100)), Duration::from_millis(100));
    }

    #[test]
    fn the_maximum_stays_and_the_recent_one_goes() {
        let mut late = Lateness::default();
        late.note(at(1_300), Some(at(1_000)));
        late.note(at(1_310), Some(at(1_300)));
        assert_eq!(late.recent_max(at(61_000)), Duration::from_millis(300));
        assert_eq!(late.recent_max(at(125_000)), Duration::ZERO);
        assert_eq!(late.max, Duration::from_millis(300));
    }

    #[test]
    fn one_pause_counts_once_however_many_packets_waited() {
        let mut late = Lateness::default();
        assert_eq!(late.note(at(9_000), Some(at(1_000))), Some(Duration::from_secs(8)));
        assert_eq!(late.note(at(9_000), Some(at(1_000))), None);
        assert_eq!(late.count, 1);
        assert_eq!(late.note(at(20_000), Some(at(17_999))), Some(Duration::from_millis(2_001)));
        assert_eq!(late.count, 2);
    }
}
