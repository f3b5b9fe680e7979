//! The reasons why a run does not start. `status`, `why` and the log print them.

use core::fmt;
use std::rc::Rc;

use crate::safety::{Reason, advise};
use crate::time::Instant;

/// Why a run does not start.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Waiting {
    /// A safety rule keeps this node from acting.
    Safety(Reason),
    /// There is no desired set yet. The value is the safety rule that is in the way, if any.
    Undecided(Option<Reason>),
    /// The First run rule: the published set is still unknown.
    FirstRun(FirstRunWait),
    /// Another node is the runner; `None` if no node is available.
    Runner(Option<Box<str>>),
    /// This node has to ask `node` what it has published or sent.
    Fetch { node: Rc<str> },
    /// The tag of `node` announces a run, and two runs must not overlap.
    PeerRun { node: Rc<str>, until: Instant },
    /// A run that the previous process started may still be going on.
    Orphan { until: Instant },
    /// The handler is running for another app, or its last process has survived KILL.
    OwnRun,
    /// The Pace rule: too many handlers are running, or have just run.
    Pace,
    /// The setting `debounce`, counted from when the run became due.
    Debounce { until: Instant },
    /// The setting `min_interval`, counted from the end of the last run here.
    MinInterval { until: Instant },
    /// The setting `group`: the message waits for more events, or for DNS to follow them.
    Group { until: Instant },
    /// The Retry rule: the last run here has failed.
    Backoff { until: Instant },
    /// The last run has asked to be repeated later. `why` is its last line.
    Postponed { until: Instant, why: Box<str> },
    /// Runs keep failing here, or one has timed out, so other nodes go first for a while.
    Paused,
    /// The handler has exited with a fatal code, and does not run here until a reload.
    GaveUp,
    /// The run waits for fresh probes of these failed members.
    Verify { nodes: Vec<Rc<str>> },
    /// This node is leaving or stopping, and starts no more runs of the handler.
    Shutdown,
}

/// What the first run is waiting for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FirstRunWait {
    /// A voter that was never seen alive.
    Member { node: Rc<str> },
    /// That member's checks of the app have no result yet.
    CheckResult { node: Rc<str> },
    /// A running member has the handler, but not for this app.
    MissingApp { node: Rc<str> },
    /// A running member's configuration should have this app, but lacks it.
    OtherFile { node: Rc<str> },
}

impl Waiting {
    /// The wait among `waits` that ends last. `None` if all are over. Waits without an end time are ignored.
    pub fn longest(now: Instant, waits: &[Option<Self>]) -> Option<Self> {
        waits.iter().flatten().max_by_key(|it| it.until()).filter(|it| it.until() > Some(now)).cloned()
    }

    /// When the wait ends, if that is known.
    pub fn until(&self) -> Option<Instant> {
        match self {
            Self::PeerRun { until, .. }
            | Self::Orphan { until }
            | Self::Debounce { until }
            | Self::MinInterval { until }
            | Self::Group { until }
            | Self::Postponed { until, .. }
            | Self::Backoff { until } => Some(*until),
            _ => None,
        }
    }

    /// Whether `picored sync` would start a run in spite of this wait.
    pub fn is_skipped_by_sync(&self) -> bool {
        matches!(
            self,
            Self::Backoff { .. }
                | Self::Postponed { .. }
                | Self::Debounce { .. }
                | Self::Runner(_)
                | Self::Paused
                | Self::FirstRun(_)
        )
    }

    /// Whether the wait is logged, because it may be long and the operator does not expect it.
    pub fn is_logged(&self) -> bool {
        matches!(self, Self::FirstRun(_) | Self::PeerRun { .. } | Self::Orphan { .. })
    }
}

/// Some reasons end with advice for the operator. The format `{:#}` leaves it out.
impl fmt::Display for Waiting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Safety(reason) => reason.fmt(f),
            Self::Undecided(Some(reason)) => {
                f.write_str("addresses not decided yet: ")?;
                reason.fmt(f)
            }
            Self::Undecided(None) => write!(f, "addresses not decided yet"),
            Self::FirstRun(unseen) => unseen.fmt(f),
            Self::Runner(Some(node)) => write!(f, "{node} runs it"),
            Self::Runner(None) => write!(f, "no node can run it"),
            Self::Fetch { node } => write!(f, "finding out what {node} has published"),
            Self::PeerRun { node, .. } => write!(f, "waiting for the run on {node}"),
            Self::Orphan { .. } => write!(f, "waiting for a run that began before the restart"),
            Self::OwnRun => write!(f, "waiting for another run of this handler"),
            Self::Pace => write!(f, "waiting for its turn among the handlers"),
            Self::Debounce { .. } => write!(f, "debounce"),
            Self::MinInterval { .. } => write!(f, "min_interval"),
            Self::Group { .. } => write!(f, "collecting events for one message"),
            Self::Backoff { .. } => write!(f, "backoff"),
            Self::Postponed { why, .. } => write!(f, "postponed: {why}"),
            Self::Paused => write!(f, "has failed here, so another node takes over"),
            Self::GaveUp => write!(f, "disabled on this node until `picored reload`"),
            Self::Verify { nodes } => write!(f, "testing the public address of {}", nodes.join(", ")),
            Self::Shutdown => write!(f, "picored is shutting down"),
        }
    }
}

impl fmt::Display for FirstRunWait {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const GO_AHEAD: &str = "run `picored sync` to go ahead without it";
        match self {
            Self::Member { node } => {
                write!(f, "the first run is waiting for {node}, which was never seen alive")?;
                advise(f, GO_AHEAD)
            }
            Self::CheckResult { node } => {
                write!(f, "the first run is waiting for a check result from {node}")?;
                advise(f, GO_AHEAD)
            }
            Self::OtherFile { node } => {
                write!(f, "the file on {node} does not have this app")?;
                advise(f, "give all servers the same file. `picored sync` publishes without waiting")
            }
            Self::MissingApp { node } => {
                write!(
                    f,
                    "the first run is waiting for {node}, which has this handler but not for this app: load \
                     the same configuration there, or run `picored sync`"
                )?;
                advise(f, "if the handler is not meant for this app, correct its \"apps\"")
            }
        }
    }
}
