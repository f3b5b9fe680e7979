//! Tells a slow app from one that hangs. After a run of an HTTP check has timed out, one more request waits for a late
//! answer, while the regular runs go on beside it. So a lost request never delays noticing a recovery.

use core::time::Duration;

use crate::time::Instant;

/// The longest wait for a late answer. No visitor waits longer, and nginx gives up on an app by then
/// (`proxy_read_timeout`).
pub const WAIT_MAX: Duration = Duration::from_mins(1);

/// A check's one request that may take longer than `timeout`.
#[derive(Debug, Default)]
pub struct LateRequest {
    phase: LatePhase,
    /// How long the last request took, if it got a right answer after the timeout.
    delay: Option<Duration>,
}

#[derive(Clone, Copy, Debug, Default)]
enum LatePhase {
    #[default]
    Idle,
    /// The last request got an error, and the next one waits until then.
    Paused {
        until: Instant,
    },
    /// The request waits for one of the node's places.
    Wanted {
        since: Instant,
    },
    Open {
        started: Instant,
        give_up_at: Instant,
    },
    /// The request was given up, and its child has yet to exit.
    Ending,
}

impl LateRequest {
    /// Asks for a request, unless there is one.
    pub(super) fn want(&mut self, now: Instant) {
        if matches!(self.phase, LatePhase::Idle | LatePhase::Paused { .. }) {
            self.phase = LatePhase::Wanted { since: now };
        }
    }

    pub fn wanted_since(&self) -> Option<Instant> {
        if let LatePhase::Wanted { since } = self.phase { Some(since) } else { None }
    }

    /// Whether the request has a connection or a child.
    pub fn has_place(&self) -> bool {
        matches!(self.phase, LatePhase::Open { .. } | LatePhase::Ending)
    }

    pub(super) fn start(&mut self, now: Instant, limit: Duration) {
        self.phase = LatePhase::Open { started: now, give_up_at: now + limit };
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        match self.phase {
            LatePhase::Paused { until: at } | LatePhase::Open { give_up_at: at, .. } => Some(at),
            _ => None,
        }
    }

    pub(super) fn is_open(&self) -> bool {
        matches!(self.phase, LatePhase::Open { .. })
    }

    /// Brings the deadline forward, because the app has shown that it is not slow.
    pub(super) fn cancel(&mut self, now: Instant) {
        self.delay = None;
        match &mut self.phase {
            LatePhase::Paused { .. } | LatePhase::Wanted { .. } => self.phase = LatePhase::Idle,
            LatePhase::Open { give_up_at, .. } => *give_up_at = now,
            LatePhase::Idle | LatePhase::Ending => {}
        }
    }

    /// Ends a pause, or gives the request up. Returns whether it did the latter. A child has to be waited for.
    pub(super) fn handle_timeout(&mut self, now: Instant, is_child: bool) -> bool {
        if self.deadline().is_none_or(|at| now < at) {
            return false;
        }
        if !self.is_open() {
            self.want(now);
            return false;
        }
        self.delay = None;
        self.phase = if is_child { LatePhase::Ending } else { LatePhase::Idle };
        true
    }

    /// Asks for another request at `at`.
    pub(super) fn repeat_at(&mut self, at: Instant) {
        self.phase = LatePhase::Paused { until: at };
    }

    /// Frees the request's place. Returns when it started, unless it was given up.
    pub(super) fn end(&mut self) -> Option<Instant> {
        match core::mem::take(&mut self.phase) {
            LatePhase::Open { started, .. } => Some(started),
            _ => None,
        }
    }

    /// Notes a late answer, and asks for the next one at once. So an app whose answers take nearly the longest wait has
    /// always answered within that time.
    pub(super) fn handle_answer(&mut self, now: Instant, took: Duration) {
        self.delay = Some(took);
        self.want(now);
    }

    /// For how long a late answer has been awaited.
    pub(super) fn age(&self, now: Instant) -> Option<Duration> {
        match self.phase {
            LatePhase::Wanted { since } | LatePhase::Open { started: since, .. } => Some(now.since(since)),
            _ => None,
        }
    }

    /// How long an answer takes now, if the app has shown that it is slow.
    pub(super) fn delay(&self, now: Instant) -> Option<Duration> {
        match self.phase {
            LatePhase::Open { started, .. } => self.delay.map(|delay| delay.max(now.since(started))),
            _ => self.delay,
        }
    }
}
