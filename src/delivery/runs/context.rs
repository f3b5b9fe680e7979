//! What a job or a queue is given when it is updated.
//!
//! A *queue* is the counterpart of a job in an `event` or `serf` handler: the events that it has yet to deliver. Neither
//! sets timers. In each pass they name the times that they wait for, and the earliest becomes the time of the next pass.

use std::collections::VecDeque;
use std::rc::Rc;

use super::output::{Action, Report, ReportKind, RunId};
use super::pace::Pace;
use super::waiting::Waiting;
use crate::delivery::inputs::config::Config;
use crate::delivery::inputs::world::World;
use crate::rng::Rng;
use crate::time::{Instant, earliest};

/// One pass over all handlers.
pub struct Pass<'a> {
    pub now: Instant,
    pub world: &'a World<'a>,
    pub out: &'a mut Outbox,
}

/// Collects the output of all handlers.
pub struct Outbox {
    pub actions: VecDeque<Action>,
    /// When the next pass is needed. Each pass computes it anew.
    pub deadline: Option<Instant>,
    pub rng: Rng,
    /// The ID of the next child process.
    pub next_id: RunId,
    /// Limits how many runs are under way, and how often they start.
    pub pace: Pace,
}

/// What a job or a queue needs to know about its handler.
pub struct HandlerContext<'a> {
    pub config: &'a Config,
    /// Set if this node's tags should ask other nodes to take the handler over.
    pub wants_takeover: bool,
    /// The current run has survived KILL.
    pub run_is_stuck: bool,
    /// Why no run may start here: one is under way, or picored is shutting down.
    pub busy: Option<Waiting>,
    /// The wait for a run that may still be going on: one on another node, or one that this node started before its
    /// restart.
    pub other_run: Option<Waiting>,
    /// A peer that has not been asked yet what it has published or sent. No shared run starts before it has been asked.
    pub unasked_peer: Option<&'a Rc<str>>,
    /// Set for a handler with `"quorum": "off"` that the safety rules have blocked for so long that it should run all
    /// the same.
    pub alert_waited_too_long: bool,
}

impl Pass<'_> {
    /// Whether `deadline` has come. If not, another pass is scheduled for then.
    pub fn has_reached(&mut self, deadline: Instant) -> bool {
        self.wake_at(Some(deadline));
        deadline <= self.now
    }

    /// Schedules another pass, if `deadline` is in the future.
    pub fn wake_at(&mut self, deadline: Option<Instant>) {
        self.out.deadline = earliest([self.out.deadline, deadline.filter(|&at| at > self.now)]);
    }
}

impl Outbox {
    /// Queues a line for picored's log.
    pub fn report(&mut self, config: &Config, app: Option<&str>, what: ReportKind) {
        let report = Report { handler: config.name.clone(), app: app.map(Into::into), what };
        self.actions.push_back(Action::Report(report));
    }
}
