//! Estimates when a change really happened, for the history of uptime. A *span* there is a time with one state.
//!
//! A failure is noticed late, so it is dated back. If the checks take an app down at 10:00:09 but have failed since about
//! 10:00:00, a further span covers those nine seconds, and overwrites the end of the span in which the app was up.

use core::net::SocketAddr;

use super::open_span::OpenSpan;
use crate::agent::decisions::rule_state::WITNESS_EVERY;
use crate::agent::{Agent, OwnApp};
use crate::check::http::is_bad_gateway;
use crate::history::span::{Authority, Observation, State};
use crate::time::Instant;

/// A change is dated back by at most this many seconds.
const BACKDATE_MAX: u32 = 180;

impl Agent {
    /// The span from the probable time of a change until it was noticed.
    pub(super) fn backdate(
        &self,
        now: Instant,
        own: &OwnApp,
        old: &OpenSpan,
        new: &OpenSpan,
    ) -> Option<OpenSpan> {
        let earliest = self.history.process_time(now).saturating_sub(BACKDATE_MAX);
        let since = self.onset(now, own, old, new)?.max(earliest);

        // Until the failure was noticed, no mark told the web server to hand visitors over. In that time it did so only if
        // the application did not accept their requests, which a check sees as a bad gateway.
        let was_stopped =
            own.checks.checks().filter_map(|check| check.last()).any(|(_, last)| is_bad_gateway(last));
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

            State::Failed | State::Off => return new.last_answer_at,
            // The observers probe once in each interval, so the failure is taken to be one and a half intervals old.
            State::Unreachable => now - own.policy.outside?.interval * 3 / 2,
            // The samples of a flaky app already have its failed checks.
            State::Down if is_own && before.state != State::Flaky => {
                own.checks.failing_since()?.max(own.history.listened_until.unwrap_or_default())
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

        for OwnApp { checks, history, .. } in &mut self.apps {
            let uses_socket = checks.checks().any(|check| check.config().listener == Some(addr));
            // Otherwise the app may have failed, or begun to hang, before the socket was closed.
            let seemed_well = checks.checks().all(|check| check.is_idle() && check.failing_since().is_none());
            if uses_socket && seemed_well {
                history.listened_until = seen_at;
            }
        }
    }

    /// Updates `alone_since`, to which a change of authority is dated back.
    pub(super) fn note_majority(&mut self, now: Instant) {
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
}
