//! Compares a check's response time with its usual one, which tells a busy app from one that is always slow.

use core::time::Duration;

/// After a slower response, the usual time rises by the difference divided by this. After a faster one, it drops at
/// once.
const RISE_DIVISOR: u32 = 32;
/// The least delay that counts as high. A small machine causes shorter ones now and then.
const MARGIN_MIN: Duration = Duration::from_millis(500);

#[derive(Debug, Default)]
pub struct Latency {
    usual: Option<Duration>,
    is_high: bool,
}

impl Latency {
    /// Records how long a successful check took.
    pub fn add(&mut self, took: Duration, timeout: Duration) {
        let usual = self.usual.unwrap_or(took).min(took);
        self.is_high = took > usual + (timeout / 10).max(MARGIN_MIN);
        self.usual = Some(usual + (took - usual) / RISE_DIVISOR);
    }

    /// Whether the last success took longer than usual, by more than a tenth of the timeout and more than [`MARGIN_MIN`].
    pub fn is_high(&self) -> bool {
        self.is_high
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_high_after(millis: &[u64]) -> bool {
        let mut latency = Latency::default();
        for &took in millis {
            latency.add(Duration::from_millis(took), Duration::from_secs(5));
        }
        latency.is_high()
    }

    #[test]
    fn only_a_time_well_above_the_usual_one_is_high() {
        assert!(is_high_after(&[50, 1_200]));
        assert!(is_high_after(&[3_000, 50, 1_200]));
        assert!(!is_high_after(&[50, 400]));
        assert!(!is_high_after(&[2_000, 2_200]));
    }

    #[test]
    fn a_lasting_change_becomes_the_usual_time() {
        assert!(is_high_after(&[&[50], &[2_000; 12][..]].concat()));
        assert!(!is_high_after(&[&[50], &[2_000; 60][..]].concat()));
    }
}
