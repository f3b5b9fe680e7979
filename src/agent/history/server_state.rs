//! Chooses the state that the history of uptime records for one instance, from its verdict in this pass.
//!
//! Three states are easily confused. `Down` is an app that fails, `Failed` a server that no longer answers, and `Off` a
//! server that does not answer during its maintenance, as in a reboot. A *span* is a time with one state.

use core::time::Duration;

use super::open_span::OpenSpan;
use crate::agent::Agent;
use crate::check::AppState;
use crate::delivery::inputs::server_status::{Contact, Placement, ServerStatus};
use crate::delivery::{MAINT_ASSUMED, Verified};
use crate::history::span::{Authority, Observation, State};
use crate::membership::State as MemberState;
use crate::safety::ranking::{Instance, Verdict};
use crate::tags::Name;
use crate::time::Instant;

/// What is known of one instance in this pass.
pub(super) struct ServerFacts<'a> {
    pub instance: &'a Instance,
    pub status: ServerStatus<'a>,
    /// The requests to the instance's public address, if its picored has failed and it is probed.
    pub probe: Option<&'a Verified>,
    /// The number of published servers if this one is among them, and otherwise 0. `None` if the published set is unknown.
    pub published: Option<u16>,
    /// The instance's span after the previous pass.
    pub previous: Option<&'a OpenSpan>,
}

impl ServerFacts<'_> {
    /// The state to record. While a member is suspected or its probe is awaited, the previous state stays. `None` if
    /// there is no state to record.
    fn state(&self) -> Option<State> {
        let ServerStatus { verdict, contact, placement, strain, .. } = self.status;
        let previous = self.previous.map(|span| span.observation);
        let was_just_removed = previous.is_some_and(Observation::is_published) && self.published == Some(0);

        Some(match verdict {
            Verdict::Left => State::Left,
            Verdict::Maintenance if contact == Contact::Failed => State::Off,
            Verdict::Maintenance => State::Maintenance,
            Verdict::Dead => State::Failed,
            Verdict::Unreachable => State::Unreachable,
            Verdict::Unchecked => State::Up,

            // A suspect that is silent counts as failed. But only the node that runs the handler tests that. The other
            // nodes conclude it if the suspect's address was removed although its app is announced as up.
            _ if contact == Contact::Suspected && was_just_removed && self.instance.is_up() => State::Failed,
            _ if contact == Contact::Suspected => previous?.state,
            // The app has never come up, and its checks fail.
            Verdict::Pending if self.status.fails_to_start => State::Down,
            // Keep the previous state if a probe is awaited. If the first check is awaited, record nothing.
            Verdict::Pending => self.probe.and(previous)?.state,

            Verdict::Well => State::Up,
            // `Held` means that the server's own checks pass, and it only waits after an absence of its node.
            Verdict::Recovered | Verdict::Flapping if placement == Placement::Held => State::Up,
            Verdict::Recovered | Verdict::Flapping => State::Recovered,
            // An old copy counts as up unless the safety rules have taken it out of DNS.
            Verdict::OldCopy if placement != Placement::Out => State::Up,
            Verdict::Strained | Verdict::Slow | Verdict::Flaky => State::Flaky,
            Verdict::Failing if strain.is_some() => State::Flaky,
            Verdict::OldCopy | Verdict::Mismatch | Verdict::Failing | Verdict::Down | Verdict::ForcedDown => {
                State::Down
            }
        })
    }
}

impl Agent {
    /// The instance's state with its *authority*, which says how reliable this node's view is. `None` if nothing is known
    /// about the instance now.
    pub(super) fn observe_server(&self, now: Instant, server: &ServerFacts<'_>) -> Option<Observation> {
        let is_own = server.instance.node == self.identity.node;
        let state = match server.state()? {
            // A server that is not back by the end of its maintenance has failed.
            State::Off if self.due_back_at(now, server.instance).is_some_and(|at| at <= now) => State::Failed,
            state => state,
        };

        let mut authority = self.authority(is_own);
        match server.previous.map(|span| span.observation) {
            // A node that was cut off has seen its peers as failed. When it regains the majority, it has yet to learn
            // which of them really have. So an outage that goes on never gains authority.
            Some(previous) if previous.state == State::Failed && state == State::Failed => {
                authority = authority.min(previous.authority);
            }
            // `Witnessed` is the authority of a node that has no majority but reaches its witnesses. The peers have
            // returned since, but this node may not act yet, which would lower its authority. Keep the earlier one,
            // because the node's view is no less reliable than before.
            Some(previous)
                if previous.authority == Authority::Witnessed
                    && self.rules.votes.has_unsuspected_majority() =>
            {
                authority = authority.max(previous.authority);
            }
            _ => {}
        }
        Some(Observation { published: server.published, ..Observation::new(authority, state) })
    }

    /// When a server should be back that has stopped answering during a maintenance which was set on that server
    /// itself. It cannot announce the end of the maintenance while it is off. `None` for any other server.
    pub(super) fn due_back_at(&self, now: Instant, instance: &Instance) -> Option<Instant> {
        // `withdrawn_by` is set if another node has set the maintenance.
        let has_own_maintenance = instance.app == AppState::Maint && instance.withdrawn_by.is_none();
        if instance.member != MemberState::Dead || !has_own_maintenance {
            return None;
        }

        // `MaintEnd` has the end of a maintenance, and `Until` the end of a turn, both in Unix seconds.
        let tags = self.membership.member(&instance.node)?.tags();
        match tags.get(Name::MaintEnd).or(tags.get(Name::Until)).and_then(|end| end.parse::<u64>().ok()) {
            Some(end) => Some(now + Duration::from_secs(end.saturating_sub(self.wall.unix_secs(now)))),
            // The tags name no end, so assume a day from the server's failure.
            None => Some(instance.since + MAINT_ASSUMED),
        }
    }

    /// When a suspected or failed server has probably given its last answer, in Unix seconds.
    pub(super) fn last_answer_at(&self, server: &ServerFacts<'_>) -> Option<u32> {
        // If the app has answered its last probe, take the end of that probe.
        if let Some(Verified { answered: true, last: Some((_, answered_at)), .. }) = server.probe {
            return Some(self.history.process_time(*answered_at));
        }
        if !matches!(server.instance.member, MemberState::Suspect | MemberState::Dead) {
            return None;
        }

        // On average, the first unanswered ping is sent half an interval after the failure, and the suspicion begins
        // one interval after that ping. An estimate from an earlier pass is kept.
        let estimate = server.instance.since - self.membership.probe_interval() * 3 / 2;
        let known = server.previous.and_then(|previous| previous.last_answer_at);
        known.or(Some(self.history.process_time(estimate)))
    }
}
