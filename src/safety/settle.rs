//! The settle rule: a node makes no changes until it has its peers' state, after a start and after regaining the
//! majority.

use core::time::Duration;

use super::Reason;
use crate::time::Instant;

/// The longest wait for a *push/pull*, an exchange of member lists with a peer, after the majority has returned.
pub const AGAIN_MAX: Duration = Duration::from_secs(5);

/// Whether this node is still waiting for its peers' state.
#[derive(Debug)]
pub struct Settle {
    phase: Phase,
    /// Whether there was a majority at the last update.
    had_majority: Option<bool>,
}

#[derive(Debug, PartialEq, Eq)]
enum Phase {
    /// Waiting for peers after the start, until this deadline.
    First(Instant),
    /// Not waiting.
    Done,
    /// Waiting for a push/pull after the majority returned, until this deadline.
    Again(Instant),
}

impl Settle {
    /// `until` is the end of the first wait: the start time plus the setting `settle`.
    pub fn new(until: Instant) -> Self {
        Self { phase: Phase::First(until), had_majority: None }
    }

    /// Starts or ends a wait. `joined` is true if every configured peer was reached and at least one other member is known.
    pub fn update(&mut self, now: Instant, joined: bool, majority: bool) {
        let is_back = majority && self.had_majority == Some(false);
        self.had_majority = Some(majority);

        match self.phase {
            Phase::First(until) if joined || until <= now => self.phase = Phase::Done,
            Phase::Again(until) if until <= now => self.phase = Phase::Done,
            Phase::Done if is_back => self.phase = Phase::Again(now + AGAIN_MAX),
            _ => {}
        }
    }

    /// Records a successful push/pull.
    pub fn synced(&mut self) {
        if let Phase::Again(_) = self.phase {
            self.phase = Phase::Done;
        }
    }

    /// Whether the wait after the start is still going on.
    pub fn is_first(&self) -> bool {
        matches!(self.phase, Phase::First(_))
    }

    pub fn next_deadline(&self) -> Option<Instant> {
        match self.phase {
            Phase::First(until) | Phase::Again(until) => Some(until),
            Phase::Done => None,
        }
    }

    /// Applies the rule. `app_without_result` names a local app that has no check result yet.
    pub fn check(&self, app_without_result: Option<&str>) -> Result<(), Reason> {
        match (&self.phase, app_without_result) {
            (Phase::First(_), _) => Err(Reason::Settling),
            (_, Some(app)) => Err(Reason::NoLocalResult { app: app.into() }),
            (Phase::Again(_), None) => Err(Reason::SettlingAgain),
            (Phase::Done, None) => Ok(()),
        }
    }
}
