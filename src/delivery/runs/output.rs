//! The output of `delivery`: actions for the agent, reports for the log, and the status of handlers.
//!
//! A *record* is a node's note of what a handler has published or sent. A *queue* is the counterpart of a job in an
//! `event` or `serf` handler. The `handle_*` methods that are named below are those of `Delivery`.

use core::net::{IpAddr, SocketAddr};
use core::time::Duration;
use std::rc::Rc;

use super::run::Run;
use super::waiting::Waiting;
use crate::check::attempt::Exit;
use crate::delivery::inputs::config::Config;
use crate::delivery::records::record::Said;
use crate::encoding::names::names;
use crate::time::Instant;

/// Identifies a child process, from its start to its exit.
pub type RunId = u32;

/// What the agent is asked to do.
#[derive(Clone, Debug, PartialEq)]
pub enum Action {
    /// Start the program, and call `handle_exit` when it has ended.
    Run { id: RunId, run: Box<Run> },
    /// Send the signal to the run's process group.
    Signal { id: RunId, signal: Signal },
    /// Probe the endpoints of the app's failed members. Probes that began before `since` do not count.
    Verify { app: Box<str>, since: Instant },
    /// Ask the member for its records, and call `handle_records` with the result.
    FetchRecords { node: Rc<str> },
    /// Ask the member for its current tags.
    FetchTags { node: Rc<str> },
    /// Confirm that this server should refuse its visitors. Repeat those checks of the app that get wrong answers. Also
    /// exchange the member list with `peer` (a push/pull), and call `handle_sync` if that succeeds.
    Confirm { app: Box<str>, peer: SocketAddr },
    /// Start a child that asks the name servers for the handlers' DNS names, and call `handle_audit` with its output.
    /// `questions` is its input, in lines of JSON.
    Audit { questions: String },
    /// Write the report to the log.
    Report(Report),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Signal {
    Term,
    Kill,
}

/// Something about a handler that goes into the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report {
    pub handler: Box<str>,
    pub app: Option<Box<str>>,
    pub what: ReportKind,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReportKind {
    /// A run has begun. `reason` says why, and `attempt` counts from 1.
    Started { reason: &'static str, attempt: u32, publish: Vec<IpAddr> },
    /// The run exited with 0 before its timeout.
    Succeeded { took: Duration, last_line: Box<str> },
    /// The run ended in any other way. `retry_in` is `None` if no retry is planned.
    Failed { exit: Exit, output: Box<str>, retry_in: Option<Duration> },
    /// The run or dry run has asked to be repeated later, which is no failure.
    Postponed { wait: Duration, last_line: Box<str> },
    /// The name servers keep giving an answer that differs from the published set. `None` means that they agree again.
    Audited { fault: Option<Box<str>> },
    /// These DNS records of the handler's names get no failover. `None` means that there are no such records any more.
    Unmanaged { records: Option<Box<str>> },
    /// The run was sent TERM, or has survived KILL. `after` counts from its start.
    TimedOut { after: Duration },
    /// This node leaves the handler to others until then; `None` means until a reload.
    Paused { until: Option<Instant> },
    /// The handler has exited with a fatal code here, or has failed on all nodes.
    Failing,
    /// The periodic dry runs (the setting `retest`) fail with this message. `None` means that they pass again.
    Retested { failure: Option<Box<str>> },
    /// Events were dropped because the queue was full or they were too old.
    Dropped { count: usize },
    /// A wait has begun that the operator does not expect; see [`Waiting::is_logged`].
    Waits(Waiting),
    /// A run on that node overlapped another run, so one more follows.
    Overlapped { with: Rc<str> },
    /// That node, the runner, keeps publishing another set than this node would.
    Differs { with: Box<str> },
}

/// One job or queue, for `status`.
#[derive(Clone, Debug)]
pub struct HandlerStatus<'a> {
    pub config: &'a Config,
    /// The job's app. `None` unless the handler publishes addresses.
    pub app: Option<&'a str>,
    /// The node that runs the handler. `None` if no node can, or if every node does (`all`, `self`).
    pub runner: Option<Box<str>>,
    pub phase: Phase,
    pub waiting: Option<&'a Waiting>,
    /// The current or last run on this node.
    pub last: Option<&'a LastRun>,
    /// The last line of a job's last run, on whichever node.
    pub said: Option<&'a Said>,
    pub failures_in_a_row: u32,
    /// Since when the runner has kept publishing another set than this node would.
    pub config_mismatch_since: Option<Instant>,
    /// The handler has exited with a fatal code, and does not run here until a reload.
    pub gave_up: bool,
    /// The handler has failed three times in a row, and its work is still undone.
    pub is_failing: bool,
    /// The state of the door, for a `fence` handler.
    pub door: Option<Door>,
}

names! {
    /// What a `fence` handler has confirmed.
    pub enum Door {
        Open = "open",
        Closed = "closed",
    }
}

names! {
    /// What a job or a queue is doing.
    pub enum Phase {
        Idle = "idle",
        /// A run is due, and waits a moment for further changes or events.
        Debouncing = "debouncing",
        /// A run is due, and waits for something else, such as another node's run.
        Waiting = "waiting",
        Running = "running",
        /// Its run has survived KILL.
        Stuck = "stuck",
        /// A run waits before it is repeated.
        Backoff = "backoff",
        /// It has failed here, and leaves the work to other nodes.
        StandsBack = "stands back",
    }
}

impl Phase {
    pub fn of(waiting: &Waiting) -> Self {
        match waiting {
            Waiting::Debounce { .. } | Waiting::Group { .. } => Self::Debouncing,
            Waiting::Backoff { .. } | Waiting::Postponed { .. } => Self::Backoff,
            Waiting::Paused | Waiting::GaveUp => Self::StandsBack,
            Waiting::Runner(_) | Waiting::Undecided(_) | Waiting::Shutdown => Self::Idle,
            _ => Self::Waiting,
        }
    }
}

/// The current or last run on this node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LastRun {
    pub started: Instant,
    /// When the run ended. `None` while it is under way.
    pub ended: Option<Instant>,
    pub exit: Option<Exit>,
    /// It exited with 0 before its timeout.
    pub ok: bool,
    /// The end of the run's output, with the secrets masked.
    pub output: Rc<str>,
}

impl LastRun {
    /// The last line of its output, or else how it failed.
    pub fn last_line(&self) -> String {
        match (self.output.lines().next_back(), &self.exit) {
            (None, Some(exit)) if !self.ok => exit.to_string(),
            (line, _) => line.unwrap_or_default().trim().into(),
        }
    }
}

impl HandlerStatus<'_> {
    /// What the handler last said it changed, or why it fails. A failure on this node takes precedence over other
    /// nodes' runs.
    pub fn words(&self) -> Option<String> {
        let own = self.last.filter(|last| last.ended.is_some());
        // `own` is the last finished run on this node, and `said` the last line of the newest run on any node.
        match (own, self.said) {
            (Some(own), said) if said.is_none() || self.failures_in_a_row > 0 => Some(own.last_line()),
            (_, Some(said)) if !said.ok => Some(format!("failed on {}: {}", said.node, said.text)),
            (_, said) => said.map(|said| said.words().into()),
        }
        .filter(|words| !words.is_empty())
    }
}
