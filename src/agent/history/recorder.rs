//! Records the history of uptime after each pass.
//!
//! The history has a *row* for each instance and each site. A row consists of *spans*: times with one *observation*, which
//! is a state together with its *authority*, that is, how reliable this node's view was. When the observation changes, the
//! span ends and goes to the *journal*, where it waits for the next *round* of writing and exchanging the file. A *sample*
//! is a part of this node's own span with a measured share of failed checks.
//!
//! A failure is noticed late, so it is dated back. If the checks take an app down at 10:00:09 but have failed since about
//! 10:00:00, a further span covers those nine seconds, and overwrites the end of the span in which the app was up.

use core::net::SocketAddr;

use super::open_span::{OpenSpan, find};
use crate::agent::decisions::rule_state::WITNESS_EVERY;
use crate::agent::{Agent, OwnApp};
use crate::check::http::is_bad_gateway;
use crate::delivery::AppDecision;
use crate::history::span::{Authority, Observation, State};
use crate::time::Instant;

/// A change is dated back by at most this many seconds.
const BACKDATE_MAX: u32 = 180;

impl Agent {
    /// Records the changes that this pass has found. Runs in every pass.
    pub(crate) fn record_history(&mut self, now: Instant) {
        if self.history.file.is_empty() || !self.rules.has_settled {
            return;
        }

        self.note_majority(now);
        self.note_strain(now);
        self.sample_failures(now);
        for index in 0..self.apps.len() {
            self.record_app(now, index);
        }

        let instances = self.decisions.iter().flat_map(|app| &app.instances);
        let returns = instances.filter_map(|instance| self.due_back_at(now, instance));
        self.history.next_pass = returns.filter(|&at| at > now).min();
    }

    /// Adds new failed checks to the apps' samples. This also runs after each result of a check, because a failed check
    /// alone starts no pass.
    pub(crate) fn sample_failures(&mut self, now: Instant) {
        let time = self.history.process_time(now);
        let length = self.history.schedule.sample_length(now);
        let node = &self.identity.node;

        for OwnApp { app, history, .. } in &mut self.apps {
            history.count_failures(app, node, time);
            if history.sampler.is_older_than(time, length) {
                self.history.journal.append(&history.close_sample(&app.config().name, node, time));
            }
        }
    }

    /// Remembers when a check's socket was last seen listening, to date a failure more exactly. A closed socket makes
    /// its check run at once, so the usual estimate of half an interval ago would be too early.
    pub(crate) fn note_listener(&mut self, now: Instant, addr: SocketAddr, exists: bool) {
        let listeners = &mut self.history.listeners;
        let seen_at = listeners.iter().find(|(known, _)| *known == addr).map(|(_, at)| *at);
        // A reload may have dropped the check of an old entry.
        listeners.retain(|(known, at)| *known != addr && now.since(*at).as_secs() < BACKDATE_MAX.into());
        if exists {
            listeners.push((addr, now));
        }
        if exists || seen_at.is_none() {
            return;
        }

        for OwnApp { app, history, .. } in &mut self.apps {
            let uses_socket = app.checks().any(|check| check.config().listener == Some(addr));
            // Otherwise the app may have failed, or begun to hang, before the socket was closed.
            let seemed_well = app.checks().all(|check| check.is_idle() && check.failing_since().is_none());
            if uses_socket && seemed_well {
                history.listened_until = seen_at;
            }
        }
    }

    /// Ends all spans, because this process has not seen the time since `at`.
    pub(crate) fn interrupt_history(&mut self, at: Instant) {
        let mut lines = String::new();
        self.append_open_spans(at, &mut lines);
        self.append_open_samples(at, &mut lines);
        self.history.journal.append(&lines);

        for own in &mut self.apps {
            own.history.spans.clear();
        }
    }

    /// Updates `alone_since`, to which a change of authority is dated back.
    fn note_majority(&mut self, now: Instant) {
        let has_majority = self.authority(false) == Authority::Majority;
        let has_probed_witnesses = self.rules.quorum.lost_since().is_some_and(|at| at + WITNESS_EVERY <= now);

        if self.history.had_majority && !has_majority {
            // A server that is cut off notices that after some probes.
            let cut_at = now - 3 * self.membership.probe_interval();
            self.history.alone_since = Some(self.history.process_time(cut_at));
        } else if has_majority || has_probed_witnesses {
            self.history.alone_since = None;
        }
        self.history.had_majority = has_majority;
    }

    /// Makes rounds more frequent while a server is under strain. That server makes samples, which the others must
    /// fetch although they see no change.
    fn note_strain(&mut self, now: Instant) {
        let has_strain =
            self.decisions.iter().flat_map(AppDecision::statuses).any(|server| server.strain.is_some());

        if has_strain != self.history.schedule.expects_samples {
            self.history.schedule.expects_samples = has_strain;
            self.hurry_history(now);
        }
    }

    /// Compares what this pass has observed of the app at `index` with its open spans. The spans that have ended go to the
    /// journal, followed by the backdated starts of those that replace them.
    fn record_app(&mut self, now: Instant, index: usize) {
        let time = self.history.process_time(now);
        let mut new_spans = self.observe_app(now, &self.apps[index], &self.decisions[index]);

        let OwnApp { app, history, .. } = &mut self.apps[index];
        // A sample lies within one span of this node's own row, so it ends when that span does.
        let ends_sample =
            find(&history.spans, &self.identity.node).is_none_or(|old| !is_continued(old, &new_spans));
        if ends_sample {
            // The next result would come too late for this span's sample.
            app.count_outage_until(now);
            history.count_failures(app, &self.identity.node, time);
        }

        let own = &self.apps[index];
        let old_spans = &own.history.spans;
        let mut lines = String::new();
        for old in old_spans.iter().filter(|old| !is_continued(old, &new_spans)) {
            lines += &old.line(own.name(), time);
        }

        if ends_sample {
            lines += &own.history.sample_line(own.name(), &self.identity.node, time);
        }

        for new in &mut new_spans {
            let Some(old) = find(old_spans, &new.node) else { continue };
            if new.continues(old) {
                new.since = old.since;
            } else if let Some(backdated) = self.backdate(now, own, old, new) {
                lines += &backdated.line(own.name(), time);
            }
        }

        if !lines.is_empty() || new_spans.len() != old_spans.len() {
            self.history.journal.append(&lines);
            self.hurry_history(now);
        }
        if ends_sample {
            self.apps[index].history.sampler.restart(time);
        }
        self.apps[index].history.spans = new_spans;
    }

    /// The span from the probable time of a change until it was noticed.
    fn backdate(&self, now: Instant, own: &OwnApp, old: &OpenSpan, new: &OpenSpan) -> Option<OpenSpan> {
        let earliest = self.history.process_time(now).saturating_sub(BACKDATE_MAX);
        let since = self.onset(now, own, old, new)?.max(earliest);

        // Until the failure was noticed, no mark told the web server to hand visitors over. In that time it did so only if
        // the application did not accept their requests, which a check sees as a bad gateway.
        let was_stopped =
            own.app.checks().filter_map(|check| check.last()).any(|(_, last)| is_bad_gateway(last));
        let is_handed_over = new.observation.is_handed_over && was_stopped;
        // The server's address may have been removed by now.
        let observation =
            Observation { published: old.observation.published, is_handed_over, ..new.observation };
        Some(OpenSpan { since, observation, ..new.clone() })
    }

    /// When the change from `old` to `new` has probably happened, if that was before now.
    fn onset(&self, now: Instant, own: &OwnApp, old: &OpenSpan, new: &OpenSpan) -> Option<u32> {
        let before = old.observation;
        let after = new.observation;
        let is_own = new.node == self.identity.node;

        let at = match after.state {
            // The news of a recovery arrives late. That delay must not overrule the server's own observation.
            State::Up if before.state.fails() && !is_own => now - self.membership.probe_interval(),
            _ if before.state.fails() => return None,

            State::Failed | State::Off => return new.silent_since,
            // The observers probe once in each interval, so the failure is taken to be one and a half intervals old.
            State::Unreachable => now - own.policy.outside?.interval * 3 / 2,
            // The samples of a flaky app already have its failed checks.
            State::Down if is_own && before.state != State::Flaky => {
                own.app.failing_since()?.max(own.history.listened_until.unwrap_or_default())
            }

            // Only the authority has changed. That is dated back to the loss of the majority, because a witness that
            // answers the first probe confirms the time before that too. A change away from `Witnessed` is not dated back.
            state if state == before.state && after.authority != before.authority => {
                return if before.authority == Authority::Witnessed {
                    None
                } else {
                    self.history.alone_since
                };
            }
            _ => return None,
        };
        Some(self.history.process_time(at))
    }
}

fn is_continued(old: &OpenSpan, new_spans: &[OpenSpan]) -> bool {
    find(new_spans, &old.node).is_some_and(|new| new.continues(old))
}
