//! The time that a suspect has to refute, which is to announce that it is alive, before it is declared failed.
//!
//! The time begins at a maximum, and shrinks as other members confirm the suspicion (a rule from Lifeguard, an
//! extension of the gossip protocol). An *accuser* is a member that has raised or confirmed the suspicion. `mult` is
//! the setting `suspicion_mult`. With a `mult` of 4, a probe interval of 1 s and four to ten members, it is 24 s at
//! first, about 11 s after one confirmation, and 4 s after two.

use core::time::Duration;

use crate::time::Instant;

/// The most accusers that are remembered. Usual values of `suspicion_mult` need far fewer.
const ACCUSERS_MAX: usize = 16;

/// One running suspicion.
#[derive(Clone, Debug)]
pub struct Suspicion {
    started: Instant,
    /// The timeout once all wanted confirmations have arrived.
    min: Duration,
    /// The timeout without any confirmation.
    max: Duration,
    /// How many confirmations bring the timeout down to `min`. Further ones do not count.
    pub wanted: u32,
    /// The accusers, including the first.
    accusers: Vec<Box<str>>,
    deadline: Instant,
}

impl Suspicion {
    /// Starts a suspicion raised by `from`. `members` is the cluster size, including this node.
    pub fn new(now: Instant, from: &str, members: usize, mult: u32, probe_interval: Duration) -> Self {
        let min = timeout_min(mult, members, probe_interval);
        // As in memberlist, the Go library whose protocol this is, two fewer confirmations than `mult` are wanted.
        let mut wanted = mult.saturating_sub(2);
        // Neither the suspect nor the first accuser can confirm. If the others are too few, no confirmation is awaited.
        if members.saturating_sub(2) < wanted as usize {
            wanted = 0;
        }
        let max = timeout_max(mult, members, probe_interval);
        let timeout = timeout_after(0, wanted, min, max);
        Self { started: now, min, max, wanted, accusers: vec![from.into()], deadline: now + timeout }
    }

    /// Adds `from` as an accuser. Returns whether the confirmation counted and should be gossiped.
    pub fn confirm(&mut self, from: &str) -> bool {
        let confirmations = self.confirmations();
        if confirmations >= self.wanted
            || self.accusers.len() >= ACCUSERS_MAX
            || self.accusers.iter().any(|known| **known == *from)
        {
            return false;
        }
        self.accusers.push(from.into());
        let timeout = timeout_after(confirmations + 1, self.wanted, self.min, self.max);
        self.deadline = self.started + timeout;
        true
    }

    /// Counts all wanted confirmations as given.
    pub fn shorten(&mut self) {
        self.wanted = 0;
        self.deadline = self.started + self.min;
    }

    pub fn deadline(&self) -> Instant {
        self.deadline
    }

    /// Extends the timeout by a time in which this process was not running.
    pub fn postpone(&mut self, gap: Duration) {
        self.started += gap;
        self.deadline += gap;
    }

    /// The number of confirmations so far. The first accuser does not count as one.
    pub fn confirmations(&self) -> u32 {
        (self.accusers.len() as u32).saturating_sub(1)
    }
}

/// The ratio of the longest timeout to the shortest (memberlist's `SuspicionMaxTimeoutMult`).
const TIMEOUT_MAX_MULT: u32 = 6;

/// The timeout before any of the wanted confirmations has arrived.
pub fn timeout_max(mult: u32, members: usize, probe_interval: Duration) -> Duration {
    timeout_min(mult, members, probe_interval) * TIMEOUT_MAX_MULT
}

/// The timeout when all wanted confirmations came, or none is wanted.
fn timeout_min(mult: u32, members: usize, probe_interval: Duration) -> Duration {
    let scale = (members.max(1) as f64).log10().max(1.0);
    // The scale is cut to three decimals, so that the result equals that of memberlist's `suspicionTimeout`.
    let thousandths = (scale * 1000.0) as u32;
    probe_interval * mult * thousandths / 1000
}

/// The timeout after so many `confirmations`. It falls from `max` to `min` on a logarithmic curve, so the first
/// confirmation shortens it the most (memberlist's `remainingSuspicionTime`).
fn timeout_after(confirmations: u32, wanted: u32, min: Duration, max: Duration) -> Duration {
    if confirmations == 0 || wanted == 0 {
        return if wanted == 0 { min } else { max };
    }
    let part = (f64::from(confirmations) + 1.0).log10() / (f64::from(wanted) + 1.0).log10();
    let secs = max.as_secs_f64() - part * (max.as_secs_f64() - min.as_secs_f64());
    Duration::from_millis((secs * 1000.0).floor().max(0.0) as u64).max(min)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tables() -> serde_json::Value {
        serde_json::from_str(include_str!("../../tests/vectors/tables.json")).expect("vector is JSON")
    }

    fn nanos(value: &serde_json::Value) -> Duration {
        Duration::from_nanos(value.as_u64().expect("nanoseconds"))
    }

    #[test]
    fn the_shortest_timeout_matches_memberlist() {
        let tables = tables();
        for row in tables["suspicion_timeout_min"].as_array().expect("a list") {
            let n = row["n"].as_u64().expect("a number") as usize;
            assert_eq!(timeout_min(4, n, Duration::from_secs(1)), nanos(&row["lan_mult4_1s_ns"]), "n {n}");
            assert_eq!(timeout_min(6, n, Duration::from_secs(5)), nanos(&row["wan_mult6_5s_ns"]), "n {n}");
            assert_eq!(timeout_min(3, n, Duration::from_secs(1)), nanos(&row["local_mult3_1s_ns"]), "n {n}");
        }
    }

    #[test]
    fn the_remaining_time_matches_memberlist() {
        let tables = tables();
        let rows = tables["suspicion_remaining"].as_array().expect("a list");
        assert!(rows.len() > 40);
        for row in rows {
            let number = |key: &str| row[key].as_i64().expect("a number");
            let (min, max) = (nanos(&row["min_ns"]), nanos(&row["max_ns"]));
            let timeout = timeout_after(number("confirmations") as u32, number("k") as u32, min, max);
            let remaining = timeout.as_nanos() as i64 - number("elapsed_ns");
            assert_eq!(remaining, number("remaining_ns"), "{row}");
        }
    }

    #[test]
    fn the_same_accuser_twice_is_no_confirmation() {
        let mut suspicion = Suspicion::new(Instant::ZERO, "a", 7, 4, Duration::from_secs(1));
        let first = suspicion.deadline();
        assert!(!suspicion.confirm("a"));
        assert_eq!(suspicion.deadline(), first);
        assert!(suspicion.confirm("b"));
        assert!(suspicion.deadline() < first);
        assert!(suspicion.confirm("c"));
        assert_eq!(suspicion.deadline(), Instant::ZERO + Duration::from_secs(4));
        assert!(!suspicion.confirm("d"), "two confirmations are all that is wanted");
    }

    #[test]
    fn a_cluster_of_three_needs_no_confirmations() {
        let suspicion = Suspicion::new(Instant::ZERO, "a", 3, 4, Duration::from_secs(1));
        assert_eq!(suspicion.deadline(), Instant::ZERO + Duration::from_secs(4));
    }
}
