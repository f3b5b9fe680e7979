//! Records the history of uptime after each pass.
//!
//! The history has a *row* for each instance and each site. A row consists of *spans*: times with one *observation*, which
//! is a state together with its *authority*, that is, how reliable this node's view was. When the observation changes, the
//! span ends and goes to the *journal*, where it waits for the next *round* of writing and exchanging the file. A *sample*
//! is a part of this node's own span with a measured share of failed checks.

use super::open_span::{OpenSpan, find};
use crate::agent::{Agent, OwnApp};
use crate::delivery::AppDecision;
use crate::time::Instant;

impl Agent {
    /// Records the changes that this pass has found. Runs in every pass.
    pub(crate) fn record_history(&mut self, now: Instant) {
        if self.history.file.is_empty() || !self.rules.has_settled {
            return;
        }

        // Notes when the majority was lost, to which a change of authority is dated back.
        self.note_majority(now);
        self.note_strain(now);
        self.sample_failures(now);
        for index in 0..self.apps.len() {
            self.record_app(now, index);
        }

        // Plan a pass for the time at which the next server should be back from its maintenance. If it is not, that
        // pass records it as failed.
        let instances = self.decisions.iter().flat_map(|app| &app.instances);
        let returns = instances.filter_map(|instance| self.due_back_at(now, instance));
        self.history.next_pass = returns.filter(|&at| at > now).min();
    }

    /// Notes that other members have changed during a rest. If this node does not record that, it asks its peers soon.
    pub(crate) fn fetch_missed_history(&mut self, now: Instant) {
        if !self.history.file.is_empty() && self.learns_too_late() {
            self.hurry_history(now);
        }
    }

    /// Compares what this pass has observed of the app at `index` with its open spans. The spans that have ended go to the
    /// journal, followed by the backdated starts of those that replace them (`backdating.rs`).
    fn record_app(&mut self, now: Instant, index: usize) {
        let time = self.history.process_time(now);
        let mut new_spans = self.observe_app(now, &self.apps[index], &self.decisions[index]);

        let OwnApp { checks, history, standing, .. } = &mut self.apps[index];
        // A sample lies within one span of this node's own row, so it ends when that span does.
        let ends_sample =
            find(&history.spans, &self.identity.node).is_none_or(|old| !is_continued(old, &new_spans));
        if ends_sample {
            // A check's failed time is usually added with its next result, which would come too late for this sample.
            // So add the time up to now.
            checks.count_outage_until(now);
            history.count_failures(checks, standing.local.is_forced(), &self.identity.node, time);
        }

        // Make the lines of the spans that have ended, and of the sample.
        let own = &self.apps[index];
        let old_spans = &own.history.spans;
        let mut lines = String::new();
        for old in old_spans.iter().filter(|old| !is_continued(old, &new_spans)) {
            lines += &old.line(own.name(), time);
        }

        if ends_sample {
            lines += &own.history.sample_line(own.name(), &self.identity.node, time);
        }

        // A span that goes on keeps its start. A change was probably noticed late, so a further line dates it back.
        for new in &mut new_spans {
            let Some(old) = find(old_spans, &new.node) else { continue };
            if new.continues(old) {
                new.since = old.since;
            } else if let Some(backdated) = self.backdate(now, own, old, new) {
                lines += &backdated.line(own.name(), time);
            }
        }

        // If a span has ended or a row was added, get that into the file and to the peers soon.
        if !lines.is_empty() || new_spans.len() != old_spans.len() {
            self.history.journal.append(&lines);
            self.hurry_history(now);
        }
        if ends_sample {
            self.apps[index].history.sampler.restart(time);
        }
        self.apps[index].history.spans = new_spans;
    }

    /// Adds new failed checks to the apps' samples. This also runs after each result of a check, because a failed check
    /// alone starts no pass.
    pub(crate) fn sample_failures(&mut self, now: Instant) {
        let time = self.history.process_time(now);
        let length = self.history.schedule.sample_length(now);
        let node = &self.identity.node;

        for OwnApp { checks, history, standing, .. } in &mut self.apps {
            history.count_failures(checks, standing.local.is_forced(), node, time);
            if history.sampler.is_older_than(time, length) {
                self.history.journal.append(&history.close_sample(&checks.config().name, node, time));
            }
        }
    }

    /// Ends all spans at `at`, because the process has stalled or was suspended then, and has observed nothing since.
    pub(crate) fn interrupt_history(&mut self, at: Instant) {
        let mut lines = String::new();
        self.append_open_spans(at, &mut lines);
        self.append_open_samples(at, &mut lines);
        self.history.journal.append(&lines);

        for own in &mut self.apps {
            own.history.spans.clear();
        }
    }

    /// Makes rounds more frequent while a server is under strain. That server keeps making samples. The other servers
    /// see no change of its state, so they would otherwise fetch those samples only rarely.
    fn note_strain(&mut self, now: Instant) {
        let has_strain =
            self.decisions.iter().flat_map(AppDecision::statuses).any(|server| server.strain.is_some());

        if has_strain != self.history.schedule.expects_samples {
            self.history.schedule.expects_samples = has_strain;
            self.hurry_history(now);
        }
    }
}

/// Whether the row of `old` still has the same observation in `new_spans`.
fn is_continued(old: &OpenSpan, new_spans: &[OpenSpan]) -> bool {
    find(new_spans, &old.node).is_some_and(|new| new.continues(old))
}
