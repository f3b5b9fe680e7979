//! Compares a check's response time with its usual one, which tells a busy app from one that is always slow.

use core::time::Duration;

/// After a response that is slower than usual, the usual time rises by only 1/32 of the difference. After a faster
/// response, the usual time drops to that response's time at once.
const RISE_DIVISOR: u32 = 32;
/// A response must take at least this much longer than usual to count as slow. A small machine causes shorter delays
/// now and then, even without load.
const MARGIN_MIN: Duration = Duration::from_millis(500);

/// The response times of one check.
#[derive(Debug, Default)]
pub struct Latency {
    /// The usual response time. It is `None` until the first success.
    usual: Option<Duration>,
    /// Whether the last success took much longer than usual.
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
