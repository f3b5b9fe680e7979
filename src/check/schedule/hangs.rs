//! Notices a hang before a run has timed out, so that the hand-over can begin early. The agent has a check *watched* while
//! that would help. Two things then shorten the wait:
//!
//! - A run is *overdue* once it has taken much longer than usual, by default 1.5 s (`check/latency.rs`).
//! - An app that hangs stops accepting connections, so they pile up in the kernel. Once between two runs, the driver counts
//!   the connections that wait at all listening sockets of this machine, because it cannot know which socket is the
//!   app's. If there are more than last time, the next run starts *early*.
//!
//! An early run does not hasten the check's fall. If it ends before it was due, it is not counted, and the regular run
//! follows. Otherwise it takes that run's place, and times out when that run would have.

use super::{RunPhase, Schedule};
use crate::check::attempt::Target;
use crate::check::latency::Pace;
use crate::time::Instant;

/// What a check needs to notice a hang early.
#[derive(Debug, Default)]
pub(super) struct HangWatch {
    is_on: bool,
    /// Whether the waiting connections have been counted since the last result.
    pub(super) has_counted: bool,
    /// The last count of the waiting connections.
    waiting: u32,
}

impl Schedule {
    /// Sets whether the check is watched. Only an HTTP check can be, because its time is that of a visitor's request.
    pub(in crate::check) fn set_watched(&mut self, is_watched: bool) {
        self.hang_watch.is_on = is_watched && matches!(self.config.target, Target::Http(_));
    }

    /// Whether the current run is overdue.
    pub(in crate::check) fn is_overdue(&self) -> bool {
        matches!(self.phase, RunPhase::Running { pace: Pace::Overdue, .. })
    }

    /// When the current run becomes slow or overdue, unless it is answered before.
    pub(in crate::check) fn end_of_pace(&self) -> Option<Instant> {
        let RunPhase::Running { started, pace, .. } = self.phase else { return None };
        if pace == Pace::Slow && !self.hang_watch.is_on {
            return None;
        }
        self.latency.end_of_pace(pace, started, self.config.timeout)
    }

    /// Makes the current run slow or overdue, if that time has come.
    pub(super) fn update_pace(&mut self, now: Instant) {
        if self.end_of_pace().is_some_and(|end| end <= now)
            && let RunPhase::Running { pace, .. } = &mut self.phase
        {
            *pace = if *pace == Pace::Usual { Pace::Slow } else { Pace::Overdue };
        }
    }

    /// Notes that the event loop has woken up late, so that the time of the current run says nothing about the app.
    pub(in crate::check) fn handle_late_loop(&mut self, now: Instant) {
        self.latency.handle_late_loop(now);
    }

    /// Whether the driver should count the waiting connections.
    ///
    /// The count has no timer, and is made when the daemon is awake anyway. With the defaults that is at least every
    /// 3 s, so the count comes 4 to 7 s after a run, and no hang waits longer than 7 s for the next one.
    pub(in crate::check) fn wants_count(&self, now: Instant) -> bool {
        let (RunPhase::Waiting { run_at }, Some((ended_at, _))) = (&self.phase, &self.last) else {
            return false;
        };
        // A check without a `listener` is set to a strictly fixed pace.
        let may_run_early = self.hang_watch.is_on && self.config.listener.is_some();
        let lead = self.config.interval * 3 / 5;
        let is_time = now < *run_at && run_at.since(now) <= lead && run_at.since(*ended_at) > lead;
        may_run_early && is_time && !self.hang_watch.has_counted
    }

    /// Takes the number of waiting connections, and returns whether a run has started early. A number that stays the
    /// same means nothing: some other program may have a socket at which it never accepts.
    pub(in crate::check) fn handle_count(&mut self, now: Instant, waiting: u32) -> bool {
        let RunPhase::Waiting { run_at: due_at } = self.phase else { return false };
        if !self.wants_count(now) {
            return false;
        }
        self.hang_watch.has_counted = true;

        let has_grown = waiting > core::mem::replace(&mut self.hang_watch.waiting, waiting);
        if has_grown {
            let give_up_at = due_at + self.config.timeout;
            self.phase = RunPhase::Running { started: now, due_at, give_up_at, pace: Pace::Usual };
        }
        has_grown
    }
}
