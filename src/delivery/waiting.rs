//! What a run that is due waits for, as a value.

use core::fmt;
use std::rc::Rc;

use super::World;
use crate::check::AppState;
use crate::safety::Reason;
use crate::time::Instant;
use crate::view::Instance;

/// Why a job or an event queue starts no run now, though one may be due. `Display` is for people.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Waiting {
    /// Gates 1 to 4 are closed.
    Gates(Reason),
    /// The gates give no set that could be told.
    NoSet(Option<Reason>),
    /// Rule 7, and this node does not know what is published.
    Unseen(Unseen),
    /// Another node is the runner; `None`: no node can act.
    Runner(Option<Box<str>>),
    /// No node can act, this one because it does not know what that one told last.
    Behind {
        writer: Box<str>,
    },
    /// Another node's run, until its timeout and a little more (rule 2).
    OthersRun {
        node: Rc<str>,
        until: Instant,
    },
    /// A run that this node's last life left behind.
    OwnOrphan {
        until: Instant,
    },
    /// The handler's run for another app, or one that is stuck.
    OwnRun,
    Debounce {
        until: Instant,
    },
    MinInterval {
        until: Instant,
    },
    Backoff {
        until: Instant,
    },
    /// It failed three times in a row, and another node can act.
    StandsBack {
        until: Option<Instant>,
    },
    /// An exit meant "never on this node": until the configuration is loaded again.
    GaveUp,
    /// A fresh try of these failed nodes (gate 5).
    Verify {
        nodes: Vec<Rc<str>>,
    },
    /// The program ends.
    Ending,
}

/// What is missing to a first run (`interfaces`, 4.5, rule 7).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Unseen {
    /// This one of the electorate was never seen alive.
    Member { node: Rc<str> },
    /// The instance on this running node has no verdict.
    Verdict { node: Rc<str> },
    /// This running node has the handler, but not for this app.
    Elsewhere { node: Rc<str> },
}

impl Unseen {
    /// What is missing, if anything is.
    pub fn of(world: &World<'_>, instances: &[Instance]) -> Option<Self> {
        if let Some(node) = world.unseen {
            return Some(Self::Member { node: node.into() });
        }
        let silent = instances.iter().find(|i| i.member.is_running() && i.app == AppState::Unknown)?;
        Some(Self::Verdict { node: silent.node.clone() })
    }
}

impl Waiting {
    /// Until when, if that is known.
    pub fn until(&self) -> Option<Instant> {
        match self {
            Self::OthersRun { until, .. }
            | Self::OwnOrphan { until }
            | Self::Debounce { until }
            | Self::MinInterval { until }
            | Self::Backoff { until } => Some(*until),
            Self::StandsBack { until } => *until,
            _ => None,
        }
    }

    /// `status`'s word for the phase.
    pub(super) fn phase(&self) -> &'static str {
        match self {
            Self::Debounce { .. } => "debouncing",
            Self::Backoff { .. } => "backoff",
            Self::StandsBack { .. } | Self::GaveUp => "stands back",
            Self::Runner(_) | Self::NoSet(_) | Self::Ending => "idle",
            _ => "waiting",
        }
    }

    /// A person's `sync` does not wait for it.
    pub fn is_skipped_by_a_person(&self) -> bool {
        use Waiting::{Backoff, Behind, Debounce, Runner, StandsBack, Unseen};
        matches!(
            self,
            Backoff { .. } | Behind { .. } | Debounce { .. } | Runner(_) | StandsBack { .. } | Unseen(_)
        )
    }

    /// Worth a line in the log: it may take long, and nobody expects it.
    pub(super) fn is_news(&self) -> bool {
        matches!(
            self,
            Self::Unseen(_) | Self::Behind { .. } | Self::OthersRun { .. } | Self::OwnOrphan { .. }
        )
    }
}

impl fmt::Display for Waiting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Gates(reason) => write!(f, "{reason}"),
            Self::NoSet(Some(reason)) => write!(f, "addresses not decided yet: {reason}"),
            Self::NoSet(None) => write!(f, "addresses not decided yet"),
            Self::Unseen(unseen) => write!(f, "{unseen}"),
            Self::Runner(Some(node)) => write!(f, "{node} runs it"),
            Self::Runner(None) => write!(f, "no node can run it"),
            Self::Behind { writer } => write!(
                f,
                "this node does not know what {writer} last published, so it changes nothing; `picored \
                 sync` publishes this node's view"
            ),
            Self::OthersRun { node, .. } => write!(f, "waiting for the run on {node}"),
            Self::OwnOrphan { .. } => write!(f, "waiting for a run that began before the restart"),
            Self::OwnRun => write!(f, "waiting for another run of this handler"),
            Self::Debounce { .. } => write!(f, "debounce"),
            Self::MinInterval { .. } => write!(f, "min_interval"),
            Self::Backoff { .. } => write!(f, "backoff"),
            Self::StandsBack { .. } => write!(f, "failed three times in a row, so another node takes over"),
            Self::GaveUp => write!(f, "disabled on this node until `picored reload`"),
            Self::Verify { nodes } => write!(f, "testing the public address of {}", nodes.join(", ")),
            Self::Ending => write!(f, "picored is shutting down"),
        }
    }
}

impl fmt::Display for Unseen {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Member { node } => write!(
                f,
                "the first run is waiting for {node}, which was never seen alive; run `picored sync` to go \
                 ahead without it"
            ),
            Self::Verdict { node } => write!(
                f,
                "the first run is waiting for a check result from {node}; run `picored sync` to go ahead \
                 without it"
            ),
            Self::Elsewhere { node } => write!(
                f,
                "the first run is waiting for {node}, which has this handler but not for this app: load \
                 the same configuration there, or run `picored sync`; if the handler is not meant for this \
                 app, correct its \"apps\""
            ),
        }
    }
}
