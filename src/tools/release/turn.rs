//! The states of a turn, and what the worker and the state machine tell each other about it.
//!
//! The *worker* is the process of `maint run` that does the work. In each round it reports a [`TurnObservation`], and
//! `machine.rs` answers with a [`TurnStep`]. The *drain* is the wait until the visitors have left this server, and the
//! *command* is the operator's program that runs after it.

/// The states of a turn, in the order in which they follow each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TurnState {
    /// The server waits for its turn.
    Waiting,
    /// The server waits for its visitors to leave.
    Draining(Drain),
    /// A standby copies the primary's data.
    Copying,
    /// The command runs.
    Running,
    /// The checks and the home page must show that the sites work.
    Checking,
    /// The work is done, and the handlers publish the server again.
    Returning,
}

/// The place that still has this server's addresses, and that the drain waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Drain {
    /// The DNS provider: the handlers have not removed the addresses yet.
    Provider,
    /// The zone's name servers, which get the provider's change with a delay.
    NameServers,
    /// The resolvers' caches, which keep an old answer until its TTL ends.
    Caches,
}

/// What the worker has found in one round.
pub struct TurnObservation {
    pub progress: Progress,
    pub lease: Lease,
    pub caller: Caller,
}

/// How far the work of the current state has come.
#[derive(Clone, Debug, PartialEq)]
pub enum Progress {
    /// The work is not done yet, for this reason.
    Pending(String),
    Done,
    /// The work has failed, for this reason.
    Failed(String),
}

/// The daemon grants the turn as a *lease*, which the worker renews in each round to show that it is alive. This is the
/// daemon's answer.
#[derive(Clone, Debug, PartialEq)]
pub enum Lease {
    /// This server has the turn.
    Granted,
    /// The server has the turn, but a site cannot do without this server.
    ServerNeeded(String),
    /// This server has no turn yet, or no longer has it.
    NotGranted,
}

/// The state of the operator or the script that has started `maint run`.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Caller {
    Present,
    /// A caller such as `scripts/deploy` keeps writing to standard input, as a *heartbeat*. None has come since the
    /// last round, so its connection may be cut.
    NoHeartbeat,
    Gone,
}

/// What the worker is to do next.
#[derive(Debug, PartialEq)]
pub enum TurnStep {
    Stay,
    Enter(TurnState),
    /// The state stays, but the command has run for so long that it may hang.
    Alarm,
    /// The state is `Running` again, for the command that undoes the release. The text is the failure.
    Undo(String),
    End(TurnOutcome),
}

/// How a turn has ended.
#[derive(Debug, PartialEq)]
pub enum TurnOutcome {
    /// The turn was given up before the command began, and the server returns to DNS.
    Cancelled(String),
    /// The command or the checks after it have failed, and the server stays out of DNS.
    Failed(String),
    /// The command has started a reboot, after which the server returns by itself.
    Rebooting,
    /// The server is published again.
    Back,
    /// The work has succeeded, but the server is not published.
    NotBack(String),
}

impl TurnState {
    /// Whether the command has yet to begin, so that the turn can still be cancelled.
    pub fn is_before_command(self) -> bool {
        self < Self::Running
    }
}
