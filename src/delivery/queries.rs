//! The agent's questions about the handlers, for `status`, for this node's tags and for the shutdown.
//!
//! Nothing here changes any state. A job's *record* has its published set. A *retest* is a periodic dry run of a
//! handler, and a run is *stuck* if it has survived KILL.

use super::Delivery;
use super::handler::{Handler, ModeState, ShutdownState};
use super::inputs::config::Mode;
use super::inputs::world::World;
use super::runs::output::HandlerStatus;
use crate::safety::Addresses;
use crate::time::Instant;

impl Delivery {
    pub fn status(&self, world: &World<'_>) -> Vec<HandlerStatus<'_>> {
        self.handlers.iter().flat_map(|handler| handler.status(world)).collect()
    }

    /// How many members must fail until this node is among the first few in line for any shared handler. It is 0 if the
    /// node offers to run one, and `None` if it has none.
    pub fn places_behind(&self) -> Option<usize> {
        let states = self.shared_handlers().flat_map(Handler::tags);
        states.map(|(state, _)| state.places_behind()).min()
    }

    /// The published set of each job, to see whether any changes.
    pub fn published_sets(&self) -> Vec<Option<Addresses>> {
        self.jobs().map(|(_, job)| job.record().published.clone()).collect()
    }

    /// Whether a handler has work on this node even while it is in reserve.
    pub fn has_own_duties(&self) -> bool {
        !self.retired.is_empty() || self.handlers.iter().any(Handler::has_own_duties)
    }

    /// Whether the first run is still to come, as in a new cluster. With shared jobs, that means that none of them
    /// knows its published set. Without shared jobs, it means that some job was configured recently and does not know
    /// its set. Until the first run, the agent counts all expected servers as voters, even those that do not answer.
    pub fn awaits_first_run(&self, now: Instant) -> bool {
        let mut shared = self.jobs().filter(|(config, _)| config.place.is_one()).peekable();
        match shared.peek() {
            Some(_) => shared.all(|(_, job)| job.record().published.is_none()),
            None => self.jobs().any(|(_, job)| job.is_new(now)),
        }
    }

    /// Whether this node would run an `event` handler for `node-failed` if all suspects failed.
    pub fn would_report_failure(&self, world: &World<'_>) -> bool {
        self.handlers.iter().any(|Handler { config, work, .. }| {
            matches!(work, ModeState::Events(queue) if queue.state.would_run(config, world, queue.tag()))
        })
    }

    /// When the settings or the secrets of a handler with `retest` last changed here, in seconds since 1970.
    pub fn last_change(&self) -> Option<u64> {
        self.handlers.iter().filter_map(|handler| handler.retest.as_ref()?.changed_unix).max()
    }

    /// The name and the error message of each handler whose dry runs fail here.
    pub fn failed_retests(&self) -> impl Iterator<Item = (&str, &str)> {
        self.handlers.iter().filter_map(|handler| {
            Some((&*handler.config.name, handler.retest.as_ref()?.last.failure.as_deref()?))
        })
    }

    /// The name of the handler in mode `fence` that makes this server refuse visitors.
    pub fn closed_door(&self) -> Option<&str> {
        self.handlers.iter().find_map(|handler| match &handler.work {
            ModeState::Fence(fence) if fence.is_closed() => Some(&*handler.config.name),
            _ => None,
        })
    }

    /// Whether a run is under way that is not stuck.
    pub fn is_running(&self) -> bool {
        self.handlers.iter().chain(&self.retired).any(Handler::is_running)
    }

    /// Whether other nodes may be waiting for the result of a run here. They never wait for a `serf` handler.
    pub fn is_awaited(&self) -> bool {
        self.handlers.iter().any(|handler| handler.config.mode != Mode::Serf && handler.is_running())
    }

    /// Whether a peer may have made a run that this node's records lack.
    pub fn lacks_runs(&self) -> bool {
        self.fetcher.unasked_peer().is_some() || self.jobs().any(|(_, job)| !job.replica.missing.is_empty())
    }

    /// When the last run ended here that other nodes may have waited for.
    pub fn last_shared_run_end(&self) -> Option<Instant> {
        let tags = self.shared_handlers().flat_map(Handler::tags);
        tags.filter_map(|(state, _)| state.last.as_ref()?.ended).max()
    }

    /// Whether a leaving node still has events for its `serf` handlers.
    pub fn has_leave_events(&self) -> bool {
        // Member events are collected for a moment before they reach the handlers' queues.
        let is_collecting = self.member_events.as_ref().is_some_and(|members| members.deadline().is_some());
        if self.shutdown != ShutdownState::Leaving {
            return false;
        }
        self.handlers.iter().any(|handler| match &handler.work {
            ModeState::Serf(queue) => {
                handler.starts_runs(self.shutdown) && (is_collecting || !queue.is_empty())
            }
            _ => false,
        })
    }
}
