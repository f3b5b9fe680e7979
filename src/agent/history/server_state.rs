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
    /// The state to record. While the verdict on a member is open, it stays as it was.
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

            // Only the node that runs the handler finds a suspect silent. The others conclude it from the removal of its
            // address.
            _ if contact == Contact::Suspected && was_just_removed && self.instance.is_up() => State::Failed,
            _ if contact == Contact::Suspected => previous?.state,
            Verdict::Pending if self.status.fails_to_start => State::Down,
            Verdict::Pending => self.probe.and(previous)?.state,

            Verdict::Well => State::Up,
            Verdict::Recovered | Verdict::Flapping if placement == Placement::Held => State::Up,
            Verdict::Recovered | Verdict::Flapping => State::Recovered,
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
            State::Off if self.due_back_at(now, server.instance).is_some_and(|at| at <= now) => State::Failed,
            state => state,
        };

        let mut authority = self.authority(is_own);
        match server.previous.map(|span| span.observation) {
            // A node that regains the majority has yet to learn which of its peers have really failed.
            Some(previous) if previous.state == State::Failed && state == State::Failed => {
                authority = authority.min(previous.authority);
            }
            // The peers have returned, but this node may not act yet. Its observation is no less reliable than before.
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

    /// When a server that is off in its own maintenance should be back. It cannot announce the end itself.
    pub(super) fn due_back_at(&self, now: Instant, instance: &Instance) -> Option<Instant> {
        if instance.member != MemberState::Dead
            || instance.app != AppState::Maint
            || instance.withdrawn_by.is_some()
        {
            return None;
        }

        let tags = self.membership.member(&instance.node)?.tags();
        match tags.get(Name::MaintEnd).or(tags.get(Name::Until)).and_then(|end| end.parse::<u64>().ok()) {
            Some(end) => Some(now + Duration::from_secs(end.saturating_sub(self.wall.unix_secs(now)))),
            None => Some(instance.since + MAINT_ASSUMED),
        }
    }

    /// When a suspected or failed server has probably given its last answer.
    pub(super) fn last_answer_at(&self, server: &ServerFacts<'_>) -> Option<u32> {
        if let Some(Verified { answered: true, last: Some((_, answered_at)), .. }) = server.probe {
            return Some(self.history.process_time(*answered_at));
        }
        if !matches!(server.instance.member, MemberState::Suspect | MemberState::Dead) {
            return None;
        }

        // A suspicion begins one interval after the first unanswered ping, which follows the failure by half of one.
        let estimate = server.instance.since - self.membership.probe_interval() * 3 / 2;
        let known = server.previous.and_then(|previous| previous.last_answer_at);
        known.or(Some(self.history.process_time(estimate)))
    }
}
