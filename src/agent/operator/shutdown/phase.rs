//! The phases of the shutdown. `stop` and `restart` go from `NotRequested` through `Stopping` to `Ended`. `leave` goes
//! through `Withdrawing` and `Leaving` instead.

use super::left_behind::LeftBehind;
use crate::control::Lifecycle;
use crate::time::Instant;

/// The phase of the shutdown.
pub enum Shutdown {
    /// Nobody has asked the agent to stop, restart or leave.
    NotRequested,
    /// Waiting for running handlers, whose timeouts limit the wait.
    Stopping {
        /// Set if picored starts again afterwards.
        restart: bool,
        /// Set while the exit waits for the peers to learn the result of this node's last run.
        until: Option<Instant>,
    },
    /// This node's apps are announced as in maintenance. It leaves at `until`, which a handler's run on any
    /// node can postpone up to `latest`.
    Withdrawing { until: Instant, latest: Instant },
    /// Waiting for the leave message to spread.
    Leaving {
        /// After this time only a running handler delays the exit. `None` once it has passed.
        give_up: Option<Instant>,
        /// Set once the message has spread, or the time is up.
        done: bool,
        /// This node's addresses that are still in DNS, for the final reply.
        left_behind: LeftBehind,
    },
    /// `Action::Exit` or `Action::Restart` was queued.
    Ended,
}

impl Shutdown {
    /// When the current phase ends or has to be looked at again.
    pub fn deadline(&self) -> Option<Instant> {
        match self {
            Self::Stopping { until, .. } => *until,
            Self::Withdrawing { until, .. } => Some(*until),
            // A handler that runs beyond this has its own deadlines.
            Self::Leaving { give_up, .. } => *give_up,
            _ => None,
        }
    }
    pub fn is_leaving(&self) -> bool {
        matches!(self, Self::Withdrawing { .. } | Self::Leaving { .. })
    }
    /// Notes that the leave message has spread.
    pub fn leave_done(&mut self) {
        if let Self::Leaving { done, .. } = self {
            *done = true;
        }
    }
    /// The phase as replies name it.
    pub fn phase(&self) -> Lifecycle {
        match self {
            Self::NotRequested => Lifecycle::Running,
            Self::Stopping { restart: true, .. } => Lifecycle::Restarting,
            Self::Stopping { .. } | Self::Ended => Lifecycle::Stopping,
            Self::Withdrawing { .. } | Self::Leaving { .. } => Lifecycle::Leaving,
        }
    }
}
