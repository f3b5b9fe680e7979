//! What the agent asks the driver to do. The driver takes each action from `Agent::poll_action`, and reports its result
//! through the `handle_*` method that the action names.

use core::time::Duration;

use crate::check::attempt::Target;
use crate::delivery::{Run, RunId, Signal};
use crate::encoding::names::names;
use crate::membership::{self, QueryId};
use crate::wire::crypt::KeyRing;

/// Identifies an *attempt*: one execution of a health check, or one probe of another server's app.
pub type AttemptId = u32;
/// Identifies a connection to the control socket.
pub type ClientId = u32;

/// What the driver should do.
#[derive(Clone, Debug, PartialEq)]
pub enum Action {
    /// Streams and look-ups.
    Membership(membership::Action),
    /// Start the attempt and call `handle_attempt`, also if it cannot be started. The agent aborts it after `timeout`.
    Attempt { id: AttemptId, target: Target, timeout: Duration },
    /// Close a connection without reporting it. Send TERM to a child's process group and report its exit.
    AttemptAbort { id: AttemptId },
    /// Send KILL to the process group of a child that ignored TERM.
    AttemptKill { id: AttemptId },
    /// Start the handler, and call `handle_exit` when it ends.
    Run { id: RunId, run: Box<Run> },
    /// Send a signal to the process group of a running handler.
    Signal { id: RunId, signal: Signal },
    /// Send one JSON line to a control client. If `last` is set, close the connection afterwards.
    Reply { client: ClientId, line: String, last: bool },
    /// One line for the log: `event=… key=value …` and a sentence.
    Log { level: log::Level, line: String },
    /// Write the key file, unless it holds something other than `keys` or `known`. Then call `handle_keys_written`.
    WriteKeys { id: QueryId, path: Box<str>, keys: KeyRing, known: KeyRing },
    /// Read the configuration and call `handle_reload` with this client.
    Reload { client: ClientId },
    /// Set the log level.
    LogLevel { level: log::LevelFilter },
    /// Write the state file and call `handle_persisted`. This action precedes any run that the file records.
    Persist { text: String },
    /// Start a child with this input, and call `handle_history`.
    History { job: HistoryJob, input: String },
    /// Start the child that asks the name servers, and call `handle_audit`.
    Audit { questions: String },
    /// Start a child with this input, and call `handle_hand_over`.
    HandOver { job: HandOverJob, input: String },
    /// Start a child, and call `handle_standby_job`.
    Standby { job: StandbyJob },
    /// Restart in place. Only the operator's restart executes the program that is now on disk.
    Restart { by_operator: bool },
    /// Exit the process.
    Exit { code: u8 },
}

/// What a child does with the history of uptime. Its input is one line with the changes that are not in the file yet, and
/// then the text named here.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HistoryJob {
    /// Takes a peer's rows, writes the file and the page, and prints the hashes.
    Write,
    /// Takes a peer's hashes, and prints the rows that differ.
    Answer,
}

names! {
    /// What a child does for the hand-over.
    pub enum HandOverJob {
        /// Tests the hand-over, and prints a `ProofMessage`.
        Prove = "prove",
        /// Reads the `SiteMarks` of each app, and writes them as files.
        Mark = "mark",
    }
}

names! {
    /// What a child does for the apps with read-only standbys.
    pub enum StandbyJob {
        /// Copies the data of each app, and reports through the control socket.
        Copy = "run",
        /// Asks DNS which servers it has, and prints a `Published` for each app.
        LookUp = "look-up",
        /// On the primary: reports through the control socket whether its data is there, and lets old saves expire.
        Inspect = "inspect",
    }
}
