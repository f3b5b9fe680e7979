//! Measures the share of requests that a local app fails while it is not plainly down, for the history of uptime.
//!
//! The checks keep a total of failed time, to which each failed check adds the time that it stands for. A sample is a
//! period with the failed time that fell into it: 6 s in a minute are 100 failed requests per thousand. It lies within one
//! span.
//!
//! The share of an open sample can still fall. Peers therefore get a sample only when it is closed, because their merge
//! keeps the greatest share that it has ever seen. Times are Unix seconds by the process's clock.

use core::time::Duration;

use super::open_span::OpenSpan;
use crate::history::span::{ALL_FAILED, Observation};

/// The seconds without failures that separate two samples. After a shorter gap, a sample continues the one before it.
const GAP_MIN: u32 = 120;

/// Makes the samples of one app.
#[derive(Default)]
pub(super) struct Sampler {
    /// The part of the app's total failed time that was already counted or skipped.
    counted: Duration,
    /// The sample to which new failures are added.
    open: Option<OpenSample>,
    /// The end of the last sample or span. The next sample cannot begin before it.
    closed_until: u32,
    /// Set if `closed_until` is the end of a sample.
    follows_sample: bool,
}

/// A sample that has not been closed yet.
#[derive(Clone, Copy)]
struct OpenSample {
    from: u32,
    /// When failed time was last added.
    last_failure: u32,
    /// The failed time that has fallen into the sample.
    failed: Duration,
}

impl Sampler {
    /// The part of the app's total `failed_time` that is new.
    pub(super) fn uncounted(&self, failed_time: Duration) -> Duration {
        failed_time.saturating_sub(self.counted)
    }

    /// Adds the new part of the app's total `failed_time` to the open sample, or opens one.
    pub(super) fn count(&mut self, time: u32, failed_time: Duration) {
        let failed = self.uncounted(failed_time);
        self.counted = failed_time;
        if failed.is_zero() {
            return;
        }

        // The new failures began that much failed time ago, but not before the end of the last sample or span.
        let began = time.saturating_sub(whole_secs(failed)).max(self.closed_until);
        let continues = self.follows_sample && began - self.closed_until < GAP_MIN;
        let from = if continues { self.closed_until } else { began };

        let sample = self.open.get_or_insert(OpenSample { from, last_failure: time, failed: Duration::ZERO });
        sample.last_failure = time;
        sample.failed += failed;
    }

    /// Discards the new part of the app's total `failed_time`.
    pub(super) fn skip(&mut self, failed_time: Duration) {
        self.counted = failed_time;
    }

    /// Whether a sample is open, and began at least `age` before `time`.
    pub(super) fn is_older_than(&self, time: u32, age: Duration) -> bool {
        self.open.is_some_and(|sample| time.saturating_sub(sample.from) >= whole_secs(age))
    }

    /// The open sample as a line of the history file. `own` is this node's span, in which the sample lies.
    pub(super) fn line(&self, app: &str, own: &OpenSpan, time: u32) -> Option<String> {
        let sample = self.open?;
        let to = sample.end(time);
        // Failed milliseconds per second are thousandths. A sample without a length has no line.
        let permille = (sample.failed.as_millis() as u64).checked_div(to.checked_sub(sample.from)?.into())?;

        let failed_permille = permille.clamp(1, ALL_FAILED.into()) as u16;
        let observation = Observation { failed_permille, ..own.observation };
        // The line is that of the span, for the sample's period and with its share of failures.
        Some(OpenSpan { since: sample.from, observation, ..own.clone() }.line(app, to))
    }

    /// Closes the open sample, if any. The caller takes its [`Self::line`] first.
    pub(super) fn close(&mut self, time: u32) {
        if let Some(sample) = self.open.take() {
            self.closed_until = sample.end(time);
            self.follows_sample = true;
        }
    }

    /// Closes the sample because the app's span ends. No sample reaches across two spans.
    pub(super) fn restart(&mut self, time: u32) {
        self.open = None;
        self.closed_until = time;
        self.follows_sample = false;
    }
}

impl OpenSample {
    /// The end of the sample, at most `time`. It is the last failure, or later if the sample would be shorter than its
    /// failed time.
    fn end(self, time: u32) -> u32 {
        self.from.saturating_add(whole_secs(self.failed)).max(self.last_failure).min(time)
    }
}

fn whole_secs(time: Duration) -> u32 {
    (time.as_millis() as u32).div_ceil(1000)
}
