//! What the daemon keeps of one app's history of uptime, and which failed checks it counts as a partial failure.
//!
//! The history has a *row* for each of the app's servers, and one for the site. A row consists of *spans*: times in which
//! the state stayed the same. The last one is still *open*. If the local app fails only some checks, a *sample* records the
//! failed share of a part of its span. For example, a failed check between passing ones goes into a sample. Failed checks
//! that take the app down do not, because the span of that outage covers them.

use core::time::Duration;

use super::open_span::{OpenSpan, find};
use super::sampler::Sampler;
use crate::check::App;
use crate::history::span::State;
use crate::time::Instant;

/// Consecutive failed checks are not sampled at first, because they may turn out to be an outage. Once they stand for this
/// much time, they are sampled anyway.
const STREAK_MAX: Duration = Duration::from_secs(180);

#[derive(Default)]
pub struct AppHistory {
    /// The open span of each row, sorted by node.
    pub(super) spans: Vec<OpenSpan>,
    pub(super) sampler: Sampler,
    /// When a check's socket was last seen, if its closing was the first sign of a failure.
    pub(super) listened_until: Option<Instant>,
}

impl AppHistory {
    /// Hands the new failed checks of `app` to the sampler, unless they are counted otherwise. `node` is this node.
    pub(super) fn count_failures(&mut self, app: &App, node: &str, time: u32) {
        let uncounted = self.sampler.uncounted(app.failed_time());
        if uncounted.is_zero() {
            return;
        }

        // If failures in a row take the app down, that outage is dated back to the first of them.
        let awaits_verdict =
            app.failing_since().is_some() && !app.findings().is_strained && uncounted < STREAK_MAX;

        match find(&self.spans, node).map(|own| own.observation.state) {
            // `skip` discards the failures, `count` samples them, and the empty arm leaves them for a later call.
            _ if app.is_forced() => self.sampler.skip(app.failed_time()),
            Some(State::Up | State::Recovered) if awaits_verdict => {}
            Some(State::Up | State::Recovered | State::Flaky) => self.sampler.count(time, app.failed_time()),
            _ => self.sampler.skip(app.failed_time()),
        }
    }

    /// The line of the open sample, or an empty text. It must come after the line of this node's span.
    pub(super) fn sample_line(&self, app: &str, node: &str, time: u32) -> String {
        find(&self.spans, node).and_then(|own| self.sampler.line(app, own, time)).unwrap_or_default()
    }

    /// Closes the open sample, and returns the lines for the journal. It cuts this node's span here too, so that the
    /// span never overwrites the sample.
    pub(super) fn close_sample(&mut self, app: &str, node: &str, time: u32) -> String {
        let sample = self.sample_line(app, node, time);
        self.sampler.close(time);

        let Some(own) = self.spans.iter_mut().find(|span| *span.node == *node) else { return String::new() };
        let lines = own.line(app, time) + &sample;
        own.since = time;
        lines
    }
}
