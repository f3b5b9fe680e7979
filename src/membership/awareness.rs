//! How much this node trusts its own pings to detect failures.
//!
//! A node that is overloaded or has a bad network misses acks, and would wrongly suspect healthy members. So it keeps a
//! score of its own trouble, and gives its probes more time while that is high. This is the *local health multiplier*
//! from "Lifeguard: Local Health Awareness for More Accurate Failure Detection", section IV-A.

use core::time::Duration;

/// memberlist's `AwarenessMaxMultiplier`: scores are 0 to 7.
const SCORE_MAX: u32 = 7;

/// The local health score. 0 is healthy, and each point adds one probe interval to the time a probe may take.
#[derive(Clone, Debug, Default)]
pub struct Awareness {
    score: u32,
}

impl Awareness {
    /// Adds `delta` to the score, which stays within 0 to 7. A positive `delta` is a sign of trouble at this node.
    pub fn apply(&mut self, delta: i32) {
        self.score = self.score.saturating_add_signed(delta).min(SCORE_MAX);
    }

    pub fn score(&self) -> u32 {
        self.score
    }

    /// Stretches `interval` according to the score: 0 leaves it as it is, 1 doubles it, and 7 makes it eight times as
    /// long.
    pub fn scale(&self, interval: Duration) -> Duration {
        interval * (self.score + 1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_score_matches_memberlist() {
        let table: serde_json::Value =
            serde_json::from_str(include_str!("../../tests/vectors/tables.json")).expect("vector is JSON");
        let mut awareness = Awareness::default();
        let steps = table["awareness_max8_sequence"].as_array().expect("a list");
        assert!(steps.len() > 10);
        for step in steps {
            awareness.apply(step["delta"].as_i64().expect("a number") as i32);
            assert_eq!(u64::from(awareness.score()), step["score"].as_u64().expect("a number"));
            let scaled = awareness.scale(Duration::from_secs(1));
            assert_eq!(scaled.as_nanos() as u64, step["scaled_1s_ns"].as_u64().expect("a number"));
        }
    }
}
