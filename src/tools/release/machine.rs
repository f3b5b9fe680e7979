//! Decides when a turn moves from one state to the next, without I/O.
//!
//! The *worker* is the process of `maint run` that does the work. In each round it reports what it has observed, and the
//! machine answers with the next step. The states follow each other in the order of [`TurnState`]. The *drain* is the wait
//! until the visitors have left this server, and the *command* is the operator's program that runs after it.
//!
//! Until the command begins, the turn is cancelled if a wait fails, the caller goes away, or a site needs this server. Once
//! the command has begun, only its result counts. If the command or the checks fail, and the caller has given an *undo*
//! command, the turn goes through `Running` and `Checking` once more for the undo.

use core::time::Duration;

use super::options::QUICK_DRAIN;
use super::turn::{Caller, Drain, Lease, Progress, TurnObservation, TurnOutcome, TurnState, TurnStep};
use crate::control::Lapse;
use crate::text::duration;
use crate::time::Instant;

/// The state of one turn.
pub struct Machine {
    state: TurnState,
    /// When the current state began.
    entered: Instant,
    /// When the wait for the turn began.
    started: Instant,
    /// Since when the daemon has been saying, without a break, that a site cannot do without this server.
    needed_since: Option<Instant>,
    /// Whether the command reboots the server. The worker then ends without waiting for the checks.
    reboots: bool,
    /// Whether a command exists that goes back to the previous release, and has not been used yet.
    can_undo: bool,
    /// Whether [`TurnStep::Alarm`] has been given, which happens only once.
    has_alarmed: bool,
}

/// How long each state may last.
#[derive(Clone, Copy)]
pub struct Times {
    /// The longest wait for the turn.
    pub wait: Duration,
    /// The longest wait for all name servers to have the change.
    pub spread: Duration,
    /// The wait for the caches, and so for the last visitors.
    pub drain: Duration,
    /// The longest wait for the checks to pass after the command.
    pub checks: Duration,
}

impl Machine {
    pub fn new(now: Instant, reboots: bool, can_undo: bool) -> Self {
        Self {
            state: TurnState::Waiting,
            entered: now,
            started: now,
            needed_since: None,
            reboots,
            can_undo,
            has_alarmed: false,
        }
    }

    pub fn state(&self) -> TurnState {
        self.state
    }

    pub fn time_in_state(&self, now: Instant) -> Duration {
        now.since(self.entered)
    }

    /// Whether this server, if it is a site's primary, may still take the visitors that its standby hands over. It may
    /// until [`QUICK_DRAIN`] before the end of the drain. That last stretch lets the running requests finish before the
    /// command starts.
    pub fn may_serve(&self, now: Instant, times: Times) -> bool {
        match self.state {
            TurnState::Draining(Drain::Caches) => self.time_in_state(now) + QUICK_DRAIN < times.drain,
            state => state < TurnState::Copying,
        }
    }

    /// What the daemon is to do if the worker dies now: cancel the turn, fail it and keep the server out, or let the
    /// server return as soon as its apps are up.
    pub fn lapse(&self) -> Lapse {
        match self.state {
            TurnState::Waiting | TurnState::Draining(_) | TurnState::Copying => Lapse::Cancel,
            TurnState::Running if self.reboots => Lapse::Return,
            TurnState::Running => Lapse::Fail,
            TurnState::Checking => Lapse::Return,
            TurnState::Returning => Lapse::Nothing,
        }
    }

    /// Takes what the worker has seen in this round, moves to the next state if that is due, and returns the step.
    pub fn handle_observation(&mut self, now: Instant, times: Times, seen: TurnObservation) -> TurnStep {
        if let Some(why) = self.why_cancel(now, &seen) {
            return TurnStep::End(TurnOutcome::Cancelled(why));
        }

        let step = self.next_step(now, times, &seen);
        self.apply(now, &step);
        step
    }

    /// Chooses the step, without changing anything.
    fn next_step(&self, now: Instant, times: Times, seen: &TurnObservation) -> TurnStep {
        match &seen.progress {
            Progress::Done => self.advance(now, times, seen),
            Progress::Failed(why) => self.fail(why.clone()),
            Progress::Pending(_) if self.is_alarm_due(now) => TurnStep::Alarm,
            Progress::Pending(_) if !self.is_overdue(now, times) => TurnStep::Stay,
            Progress::Pending(why) if self.state == TurnState::Waiting => {
                self.fail(format!("gave up after {}: {why}", duration(times.wait)))
            }
            Progress::Pending(why) => self.fail(why.clone()),
        }
    }

    /// Changes the state as the step says.
    fn apply(&mut self, now: Instant, step: &TurnStep) {
        match step {
            TurnStep::Stay | TurnStep::End(_) => {}
            TurnStep::Alarm => self.has_alarmed = true,
            TurnStep::Enter(state) => self.enter(now, *state),
            TurnStep::Undo(_) => {
                self.enter(now, TurnState::Running);
                // The undo does not reboot, and is not undone in turn.
                self.reboots = false;
                self.can_undo = false;
            }
        }
    }

    fn enter(&mut self, now: Instant, state: TurnState) {
        self.state = state;
        self.entered = now;
    }

    /// The reason to cancel the turn, if there is one. It also notes since when the server has been needed.
    fn why_cancel(&mut self, now: Instant, seen: &TurnObservation) -> Option<String> {
        if !self.state.is_before_command() {
            return None;
        }
        if seen.caller == Caller::Gone {
            return Some("it was interrupted, disconnected or taken over".into());
        }
        if self.state == TurnState::Waiting {
            return None;
        }

        match &seen.lease {
            Lease::Granted => self.needed_since = None,
            Lease::ServerNeeded(why) => {
                let needed_since = *self.needed_since.get_or_insert(now);
                if now.since(needed_since) >= NEEDED_MAX {
                    return Some(format!("this server is needed: {why}"));
                }
            }
            Lease::NotGranted => return Some("the maintenance has ended meanwhile".into()),
        }
        None
    }

    /// The step once the current state's work is done.
    fn advance(&self, now: Instant, times: Times, seen: &TurnObservation) -> TurnStep {
        // A late heartbeat, or a server that is needed for a moment, does not cancel the turn yet. But the command must not
        // begin until that has cleared up.
        let may_begin = seen.lease == Lease::Granted && seen.caller == Caller::Present;
        match self.state {
            TurnState::Waiting => TurnStep::Enter(TurnState::Draining(Drain::Provider)),
            TurnState::Draining(Drain::Provider) => TurnStep::Enter(TurnState::Draining(Drain::NameServers)),
            TurnState::Draining(Drain::NameServers) => TurnStep::Enter(TurnState::Draining(Drain::Caches)),
            TurnState::Draining(Drain::Caches) if may_begin && self.time_in_state(now) >= times.drain => {
                TurnStep::Enter(TurnState::Copying)
            }
            TurnState::Copying if may_begin => TurnStep::Enter(TurnState::Running),
            TurnState::Draining(Drain::Caches) | TurnState::Copying => TurnStep::Stay,
            TurnState::Running if self.reboots => TurnStep::End(TurnOutcome::Rebooting),
            TurnState::Running => TurnStep::Enter(TurnState::Checking),
            TurnState::Checking => TurnStep::Enter(TurnState::Returning),
            TurnState::Returning => TurnStep::End(TurnOutcome::Back),
        }
    }

    /// The step once the current state's work has failed, or has taken too long.
    fn fail(&self, why: String) -> TurnStep {
        TurnStep::End(match self.state {
            TurnState::Waiting | TurnState::Draining(_) | TurnState::Copying => TurnOutcome::Cancelled(why),
            TurnState::Running | TurnState::Checking if self.can_undo => return TurnStep::Undo(why),
            TurnState::Running | TurnState::Checking => TurnOutcome::Failed(why),
            TurnState::Returning => TurnOutcome::NotBack(why),
        })
    }

    fn is_alarm_due(&self, now: Instant) -> bool {
        self.state == TurnState::Running && !self.has_alarmed && self.time_in_state(now) >= COMMAND_ALARM
    }

    /// Whether the current state has used up its time.
    fn is_overdue(&self, now: Instant, times: Times) -> bool {
        let spent = self.time_in_state(now);
        match self.state {
            TurnState::Waiting => spent >= times.wait,
            // `wait` covers the wait for the turn and the removal together.
            TurnState::Draining(Drain::Provider) => {
                spent >= REMOVAL_MIN && now.since(self.started) >= times.wait
            }
            TurnState::Draining(Drain::NameServers) => spent >= times.spread,
            TurnState::Draining(Drain::Caches) | TurnState::Running => false,
            TurnState::Copying => spent >= times.wait.max(COPY_MIN),
            TurnState::Checking => spent >= times.checks,
            TurnState::Returning => spent >= RETURN_MAX,
        }
    }
}

/// After this time, a command that still runs raises an alarm. It is not stopped, because it may be a long migration.
pub const COMMAND_ALARM: Duration = Duration::from_mins(10);
/// How long the server may be needed before the turn is cancelled. It may be needed only because a peer is falsely
/// suspected, and that peer refutes the suspicion within this time.
const NEEDED_MAX: Duration = Duration::from_secs(3);
/// The least time that the handlers get to remove the addresses, even if `--wait` is used up.
const REMOVAL_MIN: Duration = Duration::from_secs(30);
/// The least time that a standby's copy gets, even if `--wait` is shorter.
const COPY_MIN: Duration = Duration::from_mins(10);
/// The longest wait for being published again: the longest `hold_up` of a flapping app, and then a handler's run.
const RETURN_MAX: Duration = Duration::from_mins(12);

#[cfg(test)]
mod tests;
