//! Counts the obstacles that the judges meet, and moves deadlines behind them.
//!
//! An obstacle that covers most cases has switched its judge off, so each search prints the shares.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;

use picored::time::Instant;

use super::limits::Obstacle;

thread_local! {
    /// A seed runs on one thread.
    static TALLY: RefCell<Tally> = RefCell::default();
}

/// For each kind of case, how many there were with each obstacle, and without one.
#[derive(Default)]
pub struct Tally(BTreeMap<&'static str, BTreeMap<Option<Obstacle>, u64>>);

/// Counts one case of this kind for the first obstacle that applies, and returns that.
pub fn first_obstacle(kind: &'static str, facts: &[(Obstacle, bool)]) -> Option<Obstacle> {
    count(kind, facts.iter().find(|(_, applies)| *applies).map(|(obstacle, _)| *obstacle))
}

pub fn count(kind: &'static str, obstacle: Option<Obstacle>) -> Option<Obstacle> {
    TALLY.with_borrow_mut(|tally| {
        let count = tally.0.entry(kind).or_default().entry(obstacle).or_default();
        assert!(*count > 0 || obstacle.is_none_or(Obstacle::is_in_manual), "the manual lacks {obstacle:?}");
        *count += 1;
    });
    obstacle
}

impl Tally {
    /// Moves this thread's counts here.
    pub fn collect(&mut self) {
        for (kind, counts) in TALLY.take().0 {
            for (obstacle, count) in counts {
                *self.0.entry(kind).or_default().entry(obstacle).or_default() += count;
            }
        }
    }

    /// Each kind of case with each obstacle that it has met, and that obstacle's share in percent.
    pub fn shares(&self) -> Vec<(&'static str, Obstacle, f64)> {
        let mut shares = Vec::new();
        for (kind, counts) in &self.0 {
            let cases: u64 = counts.values().sum();
            for (obstacle, count) in counts {
                shares
                    .extend(obstacle.map(|obstacle| (*kind, obstacle, 100.0 * *count as f64 / cases as f64)));
            }
        }
        shares
    }

    /// One line for each kind of case that has met an obstacle.
    pub fn lines(&self) -> Vec<String> {
        let shares = self.shares();
        let line = |kind: &[(&str, Obstacle, f64)]| {
            let shares =
                Vec::from_iter(kind.iter().map(|(_, obstacle, share)| format!("{obstacle:?} {share:.1} %")));
            format!("  of {} {}: {}", self.0[kind[0].0].values().sum::<u64>(), kind[0].0, shares.join(", "))
        };
        shares.chunk_by(|a, b| a.0 == b.0).map(line).collect()
    }
}

/// When a fault must have been repaired. The judge drops it when the fault ends.
#[derive(Clone, Copy)]
pub struct Deadline {
    at: Instant,
    limit: Duration,
}

impl Deadline {
    pub fn new(fault_at: Instant, limit: Duration) -> Self {
        Self { at: fault_at + limit, limit }
    }

    /// Call this at each look while the fault lasts.
    pub fn has_passed(&mut self, now: Instant, obstacle: Option<Obstacle>) -> bool {
        if let Some(obstacle) = obstacle {
            self.at = self.at.max(now + obstacle.then(self.limit));
        }
        now > self.at
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::secs;

    #[test]
    fn the_time_begins_anew_after_an_obstacle_but_not_after_the_wait_of_a_primary() {
        let first_late_second = |obstacle, end| {
            let mut deadline = Deadline::new(Instant::ZERO, secs(90));
            (0..).find(|&at| deadline.has_passed(Instant::ZERO + secs(at), (at <= end).then_some(obstacle)))
        };
        assert_eq!(first_late_second(Obstacle::Grace, 30), Some(121));
        assert_eq!(first_late_second(Obstacle::BootedPrimary, 30), Some(91));
        assert_eq!(first_late_second(Obstacle::BootedPrimary, 100), Some(111));
    }

    #[test]
    fn a_case_counts_for_its_first_obstacle() {
        use Obstacle::{Grace, NoData, Stranger};
        Tally::default().collect();
        for (a, b) in [(true, true), (false, true), (false, true), (false, false)] {
            let first = first_obstacle("runs", &[(NoData, a), (Grace, b), (Stranger, false)]);
            assert_eq!(first.is_some(), a || b);
        }

        let mut tally = Tally::default();
        tally.collect();
        assert_eq!(tally.lines(), ["  of 4 runs: NoData 25.0 %, Grace 50.0 %"]);
    }
}
