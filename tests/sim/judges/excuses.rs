//! Counts what the judges excuse, and measures how long a fault has lasted without an excuse.
//!
//! An excuse that covers most cases has switched its judge off, so each search prints the shares.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;

use picored::time::Instant;

thread_local! {
    /// A seed runs on one thread.
    static TALLY: RefCell<Tally> = RefCell::default();
}

/// The counts for each kind of case.
#[derive(Default)]
pub struct Tally(BTreeMap<&'static str, Counts>);

#[derive(Default)]
struct Counts {
    cases: u64,
    excused: BTreeMap<&'static str, u64>,
}

/// Counts one case of this kind, and returns whether any excuse applies. The first one that applies gets the count.
pub fn is_excused(kind: &'static str, excuses: &[(&'static str, bool)]) -> bool {
    let first = excuses.iter().position(|(_, applies)| *applies);

    TALLY.with_borrow_mut(|tally| {
        let counts = tally.0.entry(kind).or_default();
        counts.cases += 1;
        for (position, (name, _)) in excuses.iter().enumerate() {
            *counts.excused.entry(name).or_default() += u64::from(first == Some(position));
        }
    });
    first.is_some()
}

impl Tally {
    /// Moves this thread's counts here.
    pub fn collect(&mut self) {
        for (kind, counts) in TALLY.take().0 {
            let sum = self.0.entry(kind).or_default();
            sum.cases += counts.cases;
            for (name, count) in counts.excused {
                *sum.excused.entry(name).or_default() += count;
            }
        }
    }

    /// One line for each kind of case.
    pub fn lines(&self) -> Vec<String> {
        let line = |(kind, counts): (&&str, &Counts)| {
            let share = |(name, count): (&&str, &u64)| match count {
                0 => format!("{name} none"),
                _ => format!("{name} {:.1} %", 100.0 * *count as f64 / counts.cases as f64),
            };
            let shares = Vec::from_iter(counts.excused.iter().map(share));
            format!("  of {} {kind}: {}", counts.cases, shares.join(", "))
        };
        self.0.iter().map(line).collect()
    }
}

/// How long a fault has lasted without an excuse. An excuse pauses the clock. The judge drops it when the fault ends.
#[derive(Clone, Copy, Default)]
pub struct FaultClock {
    counted: Duration,
    /// The last look, unless it found an excuse.
    running_at: Option<Instant>,
}

impl FaultClock {
    /// Call this at each look while the fault lasts. Returns the time that counts.
    pub fn advance(&mut self, now: Instant, is_excused: bool) -> Duration {
        if let Some(last) = self.running_at.filter(|_| !is_excused) {
            self.counted += now.since(last);
        }
        self.running_at = (!is_excused).then_some(now);
        self.counted
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::secs;

    #[test]
    fn an_excuse_pauses_the_clock() {
        let mut clock = FaultClock::default();
        let looks = [(0, false), (60, false), (61, true), (500, true), (501, false), (541, false)];
        let times = looks.map(|(at, is_excused)| clock.advance(Instant::ZERO + secs(at), is_excused));
        assert_eq!(times, [0, 60, 60, 60, 60, 100].map(secs));
    }

    #[test]
    fn a_case_counts_for_its_first_excuse() {
        Tally::default().collect();
        for (a, b) in [(true, true), (false, true), (false, true), (false, false)] {
            assert_eq!(is_excused("runs", &[("a", a), ("b", b), ("c", false)]), a || b);
        }

        let mut tally = Tally::default();
        tally.collect();
        assert_eq!(tally.lines(), ["  of 4 runs: a 25.0 %, b 50.0 %, c none"]);
    }
}
