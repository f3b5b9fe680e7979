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
    /// Do what gossip needs besides sending packets: use a TCP stream to a member, or look up a host name.
    Membership(membership::Action),
    /// Start the attempt and call `handle_attempt`, also if it cannot be started. The agent aborts it after `timeout`.
    Attempt { id: AttemptId, target: Target, timeout: Duration },
    /// Abort an attempt. If it is a connection, close it and report nothing. If it is a child process, send TERM to its
    /// process group and report its exit.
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
    /// Write the gossip `keys` to the file at `path`, and call `handle_keys_written`. `known` are the keys that picored
    /// last read or wrote there. If the file holds neither `keys` nor `known`, somebody has edited it, so leave it
    /// alone.
    WriteKeys { id: QueryId, path: Box<str>, keys: KeyRing, known: KeyRing },
    /// Read the configuration and call `handle_reload` with this client.
    Reload { client: ClientId },
    /// Set the log level.
    LogLevel { level: log::LevelFilter },
    /// Write the state file and call `handle_persisted`. This action precedes any run that the file records.
    Persist { text: String },
    /// Start a child that works on the history of uptime, give it this input, and call `handle_history`.
    History { job: HistoryJob, input: String },
    /// Start the *audit*, a child that asks the name servers whether they give the published addresses. `questions` is
    /// its input. Then call `handle_audit`.
    Audit { questions: String },
    /// Start a child that tests the hand-over or writes its marks, give it this input, and call `handle_hand_over`.
    HandOver { job: HandOverJob, input: String },
    /// Start a child that looks after the data of a primary or standby, and call `handle_standby_job`.
    Standby { job: StandbyJob },
    /// Start a child that follows a changing address or cluster, give it this input, and call `handle_upkeep`.
    Upkeep { job: UpkeepJob, input: String },
    /// Make this process execute picored again. If an operator has asked for the restart, execute the program that is
    /// now on disk. Otherwise execute the running program again.
    Restart { by_operator: bool },
    /// Exit the process.
    Exit { code: u8 },
}

/// What a child does with the history of uptime. The history has a *row* for each app on each server, and the servers
/// find the rows that differ by comparing their hashes.
///
/// The first line of the child's input has this node's changes that are not in the file yet. The variant says what
/// follows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HistoryJob {
    /// The input goes on with a peer's rows. The child writes the history file and the status page, and prints the
    /// hashes of the rows.
    Write,
    /// The input goes on with the hashes of a peer's rows. The child prints this node's rows that differ from them.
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
    /// What a child does to follow a changing address or cluster.
    pub enum UpkeepJob {
        /// Reads an `AddressQuestion`, and prints this server's new address, if it has one.
        Locate = "locate",
        /// Reads a `PageQuestion` for each app, and prints a `PageFinding` for each.
        Pages = "pages",
        /// Updates the web server's marks about the other servers, and prints an `UpkeepResult`.
        Peers = "peers",
        /// Ends the leases among those marks. The daemon waits for it before it exits.
        Release = "release",
        /// Updates picored's files for the web server, and prints an `UpkeepResult`.
        WebFiles = "web-files",
    }
}

names! {
    /// What a child does for the apps with read-only standbys.
    pub enum StandbyJob {
        /// Copies the data of each app, and reports through the control socket.
        Copy = "run",
        /// Asks DNS which servers it has, and prints a `Published` for each app.
        LookUp = "look-up",
        /// Runs on the primary. Reports through the control socket whether the site's data is still there, and removes
        /// the saved versions of the data that have expired.
        Inspect = "inspect",
        /// Runs the `role_command` of each app whose standby is about to serve.
        Restart = "restart",
    }
}
