//! What the daemon keeps of one app's history: the open span of each row, and the open sample.

use core::time::Duration;

use super::open_span::{OpenSpan, find};
use super::sampler::Sampler;
use crate::check::App;
use crate::history::span::State;
use crate::time::Instant;

/// The most failed time from checks in a row that is held back from the sampler while the app may still go down.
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
