//! What the daemon keeps of one app's history of uptime, and which failed checks it counts as a partial failure.
//!
//! If the local app fails only some checks, a sample records the failed share of a part of its span. For example, a failed
//! check between passing ones goes into a sample. Failed checks that take the app down do not, because the span of that
//! outage covers them.
//!
//! The checks keep a total of *failed time*, to which each failed check adds the time that it stands for.

use core::time::Duration;

use super::open_span::{OpenSpan, find};
use super::sampler::Sampler;
use crate::check::App;
use crate::history::span::State;
use crate::time::Instant;

/// Consecutive failed checks are not sampled at first, because they may turn out to be an outage. Once their failed
/// time has reached this limit, they are sampled anyway.
const STREAK_MAX: Duration = Duration::from_mins(3);

/// The part of one app's history that is still going on.
#[derive(Default)]
pub struct AppHistory {
    /// The open span of each row, sorted by node.
    pub(super) spans: Vec<OpenSpan>,
    /// Makes the samples from the local app's failed checks.
    pub(super) sampler: Sampler,
    /// When the app's listening socket was last seen. It is set only if the closing of that socket was the first sign
    /// of a failure, and then limits how far the failure is dated back.
    pub(super) listened_until: Option<Instant>,
}

impl AppHistory {
    /// Hands the new failed time of `app` to the sampler, unless the span of an outage covers it. `node` is this node,
    /// and `time` is the current time in Unix seconds.
    pub(super) fn count_failures(&mut self, app: &App, is_forced: bool, node: &str, time: u32) {
        let uncounted = self.sampler.uncounted(app.failed_time());
        if uncounted.is_zero() {
            return;
        }

        // The current failures may yet take the app down. That outage would be dated back to the first of them, so they
        // must not be sampled before that is decided. An app under strain is sampled at once.
        let awaits_verdict =
            app.failing_since().is_some() && !app.findings().is_strained && uncounted < STREAK_MAX;

        match find(&self.spans, node).map(|own| own.observation.state) {
            // An operator has overruled the checks, so their failures are discarded.
            _ if is_forced => self.sampler.skip(app.failed_time()),
            // Leave the failures for a later call.
            Some(State::Up | State::Recovered) if awaits_verdict => {}
            Some(State::Up | State::Recovered | State::Flaky) => self.sampler.count(time, app.failed_time()),
            // The span itself records that the app does not serve.
            _ => self.sampler.skip(app.failed_time()),
        }
    }

    /// The open sample as a line for the history file, or an empty text if there is none. A later line overwrites an
    /// earlier one, so this line must come after the line of this node's span.
    pub(super) fn sample_line(&self, app: &str, node: &str, time: u32) -> String {
        find(&self.spans, node).and_then(|own| self.sampler.line(app, own, time)).unwrap_or_default()
    }

    /// Closes the open sample. Returns two lines for the history file: this node's span up to `time`, and the sample.
    /// The span then goes on from `time`, so that its next line does not overwrite the sample.
    pub(super) fn close_sample(&mut self, app: &str, node: &str, time: u32) -> String {
        let sample = self.sample_line(app, node, time);
        self.sampler.close(time);

        let Some(own) = self.spans.iter_mut().find(|span| *span.node == *node) else { return String::new() };
        let lines = own.line(app, time) + &sample;
        own.since = time;
        lines
    }
}
