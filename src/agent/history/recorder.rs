//! Records the history of uptime after each pass.
//!
//! When the observation changes, the span ends and goes to the journal, where it waits for the next round of writing and
//! exchanging the file.

use core::net::SocketAddr;

use super::Historian;
use super::open_span::{OpenSpan, find};
use crate::agent::OwnApp;
use crate::agent::node_rules::WITNESS_EVERY;
use crate::check::http::is_bad_gateway;
use crate::delivery::AppDecision;
use crate::history::span::{Authority, Observation, State};
use crate::time::Instant;

impl Historian<'_> {
    /// Records the changes that this pass has found. Runs in every pass.
    pub fn record(&mut self, now: Instant) {
        if self.history.file.is_empty() || !self.facts.rules.has_settled {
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
        let instances = self.facts.decisions.iter().flat_map(|app| &app.instances);
        let returns = instances.filter_map(|instance| self.due_back_at(now, instance));
        self.history.next_pass = returns.filter(|&at| at > now).min();
    }

    /// Notes that other members have changed during a rest. If this node does not record that, it asks its peers soon.
    pub fn fetch_missed(&mut self, now: Instant) {
        if !self.history.file.is_empty() && self.learns_too_late() {
            self.history.hurry(now, self.facts.membership.members().len(), self.rng);
        }
    }

    /// Compares what this pass has observed of the app at `index` with its open spans. The spans that have ended go to the
    /// journal, followed by the backdated starts of those that replace them.
    fn record_app(&mut self, now: Instant, index: usize) {
        let time = self.history.process_time(now);
        let mut new_spans = self.observe_app(now, &self.apps[index], &self.facts.decisions[index]);

        let OwnApp { checks, history, standing, .. } = &mut self.apps[index];
        // A sample lies within one span of this node's own row, so it ends when that span does.
        let ends_sample =
            find(&history.spans, &self.facts.identity.node).is_none_or(|old| !is_continued(old, &new_spans));
        if ends_sample {
            // A check's failed time is usually added with its next result, which would come too late for this sample.
            // So add the time up to now.
            checks.count_outage_until(now);
            history.count_failures(checks, standing.local.is_forced(), &self.facts.identity.node, time);
        }

        // Make the lines of the spans that have ended, and of the sample.
        let own = &self.apps[index];
        let old_spans = &own.history.spans;
        let mut lines = String::new();
        for old in old_spans.iter().filter(|old| !is_continued(old, &new_spans)) {
            lines += &old.line(own.name(), time);
        }

        if ends_sample {
            lines += &own.history.sample_line(own.name(), &self.facts.identity.node, time);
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
            self.history.hurry(now, self.facts.membership.members().len(), self.rng);
        }
        if ends_sample {
            self.apps[index].history.sampler.restart(time);
        }
        self.apps[index].history.spans = new_spans;
    }

    /// Adds new failed checks to the apps' samples. This also runs after each result of a check, because a failed check
    /// alone starts no pass.
    pub fn sample_failures(&mut self, now: Instant) {
        let time = self.history.process_time(now);
        let length = self.history.schedule.sample_length(now);
        let node = &self.facts.identity.node;

        for OwnApp { checks, history, standing, .. } in self.apps.iter_mut() {
            history.count_failures(checks, standing.local.is_forced(), node, time);
            if history.sampler.is_older_than(time, length) {
                self.history.journal.append(&history.close_sample(&checks.config().name, node, time));
            }
        }
    }

    /// Ends all spans at `at`, because the process has stalled or was suspended then, and has observed nothing since.
    pub fn interrupt(&mut self, at: Instant) {
        let mut lines = String::new();
        self.history.append_open_spans(at, self.apps, &mut lines);
        self.history.append_open_samples(at, &self.facts.identity.node, self.apps, &mut lines);
        self.history.journal.append(&lines);

        for own in self.apps.iter_mut() {
            own.history.spans.clear();
        }
    }

    /// Makes rounds more frequent while a server is under strain. That server keeps making samples. The other servers
    /// see no change of its state, so they would otherwise fetch those samples only rarely.
    fn note_strain(&mut self, now: Instant) {
        let has_strain =
            self.facts.decisions.iter().flat_map(AppDecision::statuses).any(|server| server.strain.is_some());

        if has_strain != self.history.schedule.expects_samples {
            self.history.schedule.expects_samples = has_strain;
            self.history.hurry(now, self.facts.membership.members().len(), self.rng);
        }
    }
}

/// Whether the row of `old` still has the same observation in `new_spans`.
fn is_continued(old: &OpenSpan, new_spans: &[OpenSpan]) -> bool {
    find(new_spans, &old.node).is_some_and(|new| new.continues(old))
}

/// A change is dated back by at most this many seconds.
const BACKDATE_MAX: u32 = 180;

/// Estimates when a change really happened, for the history of uptime.
///
/// A failure is noticed late, so it is dated back. If the checks take an app down at 10:00:09 but have failed since about
/// 10:00:00, a further span covers those nine seconds, and overwrites the end of the span in which the app was up.
///
/// Each span also has an authority. It is `Majority` while the node has a majority, `Witnessed` if it has none but reaches
/// its witnesses, and otherwise `Alone`.
impl Historian<'_> {
    /// The span from the probable time of the change from `old` to `new` until it was noticed. `None` if the change is
    /// not dated back.
    pub(super) fn backdate(
        &self,
        now: Instant,
        own: &OwnApp,
        old: &OpenSpan,
        new: &OpenSpan,
    ) -> Option<OpenSpan> {
        let earliest = self.history.process_time(now).saturating_sub(BACKDATE_MAX);
        let since = self.onset(now, own, old, new)?.max(earliest);

        // Decide whether visitors were handed over during the backdated time. No mark was set yet. Without a mark, the
        // web server hands over only if the application refuses its connections, and a check sees that as a bad
        // gateway.
        let was_stopped =
            own.checks.checks().filter_map(|check| check.last()).any(|(_, last)| is_bad_gateway(last));
        let is_handed_over = new.observation.is_handed_over && was_stopped;
        // Take from the old span whether the server was published, because its address may have been removed since.
        let observation =
            Observation { published: old.observation.published, is_handed_over, ..new.observation };
        Some(OpenSpan { since, observation, ..new.clone() })
    }

    /// When the change from `old` to `new` has probably happened, in Unix seconds. `None` if it is not dated back.
    fn onset(&self, now: Instant, own: &OwnApp, old: &OpenSpan, new: &OpenSpan) -> Option<u32> {
        let before = old.observation;
        let after = new.observation;
        let is_own = new.node == self.facts.identity.node;

        let at = match after.state {
            // Another server's recovery is known here only after a delay. Date it back, so that this node's longer
            // outage does not overwrite what that server has recorded itself.
            State::Up if before.state.fails() && !is_own => now - self.facts.membership.probe_interval(),
            // No other change is dated back if the server was failing before it.
            _ if before.state.fails() => return None,

            // The whole server has stopped answering.
            State::Failed | State::Off => return new.last_answer_at,
            // The observers probe once in each interval, so the failure is taken to be one and a half intervals old.
            State::Unreachable => now - own.policy.outside?.interval * 3 / 2,
            // The local app is down since its first failed check, but not while its socket was still listening. A flaky
            // app is not dated back, because its failed checks are already recorded as a share of failed requests.
            State::Down if is_own && before.state != State::Flaky => {
                own.checks.failing_since()?.max(own.history.listened_until.unwrap_or_default())
            }

            // The state is the same, and only the authority has changed. That is dated back to the loss of the
            // majority. This also holds for a change to `Witnessed`: if a witness answers the first probe, the network
            // is taken to have worked before it too. A change away from `Witnessed` is not dated back.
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

    /// Remembers when a check's socket was last seen listening, to date a failure more exactly. A failure is usually
    /// taken to have begun half an interval before the first failed check. But a closed socket makes its check run at
    /// once, so that estimate would be too early.
    pub fn note_listener(&mut self, now: Instant, addr: SocketAddr, exists: bool) {
        let listeners = &mut self.history.listeners;
        let seen_at = listeners.iter().find(|(known, _)| *known == addr).map(|(_, at)| *at);
        // Remove this socket's entry. Remove the old entries too, because a reload may have dropped their checks.
        listeners.retain(|(known, at)| *known != addr && now.since(*at).as_secs() < BACKDATE_MAX.into());
        if exists {
            listeners.push((addr, now));
        }
        if exists || seen_at.is_none() {
            return;
        }

        // The socket has just closed.
        for OwnApp { checks, history, .. } in self.apps.iter_mut() {
            let uses_socket = checks.checks().any(|check| check.config().listener == Some(addr));
            // If a check was failing or waiting for an answer, the failure may have begun before the socket was closed.
            let seemed_well = checks.checks().all(|check| check.is_idle() && check.failing_since().is_none());
            if uses_socket && seemed_well {
                history.listened_until = seen_at;
            }
        }
    }

    /// Updates `alone_since`, the time at which this node has probably lost the majority. It is cleared when the
    /// majority is back, or when the witnesses have had their first probe.
    pub(super) fn note_majority(&mut self, now: Instant) {
        // The argument only chooses between `Witnessed` and `Alone`, so it does not matter here.
        let has_majority = self.authority(false) == Authority::Majority;
        let has_probed_witnesses =
            self.facts.rules.quorum.lost_since().is_some_and(|at| at + WITNESS_EVERY <= now);

        if self.history.had_majority && !has_majority {
            // A server that is cut off notices that after some probes.
            let cut_at = now - 3 * self.facts.membership.probe_interval();
            self.history.alone_since = Some(self.history.process_time(cut_at));
        } else if has_majority || has_probed_witnesses {
            self.history.alone_since = None;
        }
        self.history.had_majority = has_majority;
    }
}
