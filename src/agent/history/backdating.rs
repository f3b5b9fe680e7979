//! Estimates when a change really happened, for the history of uptime. A *span* there is a time with one state.
//!
//! A failure is noticed late, so it is dated back. If the checks take an app down at 10:00:09 but have failed since about
//! 10:00:00, a further span covers those nine seconds, and overwrites the end of the span in which the app was up.
//!
//! Each span also has an *authority*, which says how reliable this node's view was. It is `Majority` while the node has
//! a majority, `Witnessed` if it has none but reaches its witnesses, and otherwise `Alone`.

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
        let is_own = new.node == self.identity.node;

        let at = match after.state {
            // Another server's recovery is known here only after a delay. Date it back, so that this node's longer
            // outage does not overwrite what that server has recorded itself.
            State::Up if before.state.fails() && !is_own => now - self.membership.probe_interval(),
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
    pub(crate) fn note_listener(&mut self, now: Instant, addr: SocketAddr, exists: bool) {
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
        for OwnApp { checks, history, .. } in &mut self.apps {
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
