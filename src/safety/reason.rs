//! Why something is kept as it is, as a value.

use core::fmt;
use core::net::SocketAddr;
use std::rc::Rc;

/// Why something is kept as it is, or told otherwise: which gate, what is missing, what a person can do. Printed by
/// `status`, `why`, the log and PICORED_GUARD.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reason {
    /// Gate 1: not all configured peers were reached, and `settle` is not over.
    Settling,
    /// Gate 1: the majority is back, and no peer told yet what it knows.
    SettlingAgain,
    /// Gate 1: an own check has no verdict yet.
    NoLocalResult { app: Box<str> },
    /// Gate 2: the others know another server by this node's name.
    NameConflict { addr: SocketAddr },
    /// Gate 2: the loop came round too late.
    Stalled,
    /// Gate 2: the system refuses to send to so many of the other members.
    CannotSend { unsendable: usize, others: usize },
    /// Gate 2: Lifeguard's health score.
    Unhealthy { score: u32 },
    /// Gate 3 in the cases of gate 4: there is no witness that could be asked.
    NoWitness { alive: usize, voters: usize, missing: Box<str> },
    /// Gate 3 in the cases of gate 4: too few answer.
    WitnessSilent { answered: usize, needed: usize, missing: Box<str> },
    /// Gate 3 in the cases of gate 4: too few answer, and some could not be asked yet.
    WitnessNotTried { answered: usize, needed: usize, missing: Box<str> },
    /// Gate 4: exactly half is alive, or less with a `minority_delay`, and the delay is not over.
    Waiting { alive: usize, voters: usize, missing: Box<str> },
    /// Gate 4: a majority, or half, is alive, but only with members that are suspected.
    Suspecting { alive: usize, suspects: usize, voters: usize },
    /// Gate 4: exactly half is alive, and this one was not tried to the end yet.
    MissingNotTried { node: Rc<str> },
    /// Gate 4: exactly half is alive, but this one still serves: it is cut off rather than dead.
    MissingServes { node: Rc<str> },
    /// Gate 4: less than half is alive.
    Minority { alive: usize, voters: usize, missing: Box<str> },
    /// Nothing was ever published by this node and some running instance has no verdict yet.
    NoFirstResult { node: Rc<str> },
    /// Table: the instance has no verdict yet.
    NoResultYet { node: Rc<str> },
    /// Gate 5: its public endpoint was not tried to the end yet.
    NotTried { node: Rc<str> },
    /// Gate 5: its public endpoint answers (PICORED_GUARD `verify`).
    StillServes { node: Rc<str> },
    /// Gate 6: not failed for `node_down_after` yet.
    JustFailed { node: Rc<str> },
    /// Gate 6: back from failed, and not yet for `hold_up`.
    JustBack { node: Rc<str> },
    /// Table: its address is a private one that nobody said to publish, and others publish public ones.
    PrivateAddress { node: Rc<str> },
    /// Stranger: the server is published, but this node never saw it alive.
    Stranger { node: Rc<str> },
    /// Gate 7, `keep`: what was published stays (PICORED_GUARD `keep-last`).
    KeepLast { good: usize, needed: usize },
    /// Gate 7, `keep`, and nothing was published yet: no run.
    NothingToKeep { good: usize, needed: usize },
    /// Gate 7, `all` or `empty` (PICORED_GUARD `min-up`).
    MinUp { good: usize, needed: usize },
    /// Gate 7, a list (PICORED_GUARD `fallback`).
    Fallback { good: usize, needed: usize },
    /// Gate 8: so many would be gone within 5 min, of so many (PICORED_GUARD `keep-last`).
    TooMany { leaving: usize, of: usize, percent: u8 },
}

impl Reason {
    /// What PICORED_GUARD says, empty where the reason does not reach a handler.
    pub fn guard(&self) -> &'static str {
        match self {
            Self::KeepLast { .. } | Self::TooMany { .. } => "keep-last",
            Self::MinUp { .. } => "min-up",
            Self::Fallback { .. } => "fallback",
            Self::StillServes { .. } => "verify",
            _ => "",
        }
    }

    /// Whether it is the same gate for the same cause, whatever the numbers.
    pub fn is_like(&self, other: &Self) -> bool {
        core::mem::discriminant(self) == core::mem::discriminant(other)
    }

    /// Gates 3 and 4: there is no quorum, so far as this node can tell.
    pub fn is_no_quorum(&self) -> bool {
        self.is_quorum() && !self.is_undecided()
    }

    /// Time, or a try, will tell.
    fn is_undecided(&self) -> bool {
        matches!(
            self,
            Self::Waiting { .. }
                | Self::MissingNotTried { .. }
                | Self::WitnessNotTried { .. }
                | Self::Suspecting { .. }
        )
    }

    /// Gates 3 and 4, undecided as they may be.
    pub fn is_quorum(&self) -> bool {
        matches!(
            self,
            Self::NoWitness { .. }
                | Self::WitnessSilent { .. }
                | Self::WitnessNotTried { .. }
                | Self::Waiting { .. }
                | Self::Suspecting { .. }
                | Self::MissingNotTried { .. }
                | Self::MissingServes { .. }
                | Self::Minority { .. }
        )
    }
}

/// Who is cut off misses healthy servers, and must not drop them. A name is forgotten, an address stands in the file.
const GONE: &str = "check the missing servers (`picored ping NAME`, `picored join ADDR`). Only if one is gone for good, \
     run `picored forget NAME`, or remove its address from \"join\"";

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Settling => write!(f, "still settling: some configured peers have not been reached yet"),
            Self::SettlingAgain => {
                write!(f, "settling again: the majority is back, waiting for its latest state")
            }
            Self::NoLocalResult { app } => write!(f, "the checks of {app} have no result here yet"),
            Self::NameConflict { addr } => {
                write!(
                    f,
                    "another server, {addr}, has this node's name, and they would undo each other's changes; "
                )?;
                write!(f, "rename one of them (\"node\")")
            }
            Self::Stalled => {
                write!(f, "self-check failed: picored stalled (suspended or overloaded); ")?;
                write!(f, "waiting for two clean probe rounds")
            }
            Self::CannotSend { unsendable, others } => {
                write!(
                    f,
                    "self-check failed: the system refuses to send to {unsendable} of {others} members; "
                )?;
                write!(f, "check this server's routes and firewall. If it has only IPv6, the others must ")?;
                write!(f, "\"advertise\" IPv6 addresses")
            }
            Self::Unhealthy { score } => {
                write!(f, "self-check failed: the health score is {score}, and the limit is 4; ")?;
                write!(f, "check this server's load and network")
            }
            Self::NoWitness { alive, voters, missing } => {
                write!(f, "no quorum: {alive} of {voters} alive ({missing} missing), ")?;
                write!(f, "and no \"witness\" is configured to tell whether this node is cut off; ")?;
                write!(f, "{GONE}")
            }
            Self::WitnessSilent { answered, needed, missing } => {
                write!(
                    f,
                    "no quorum: {missing} missing, and {answered} of {needed} required witnesses answer: "
                )?;
                write!(f, "this node is cut off, or the witnesses are down")
            }
            Self::WitnessNotTried { answered, needed, missing } => {
                write!(
                    f,
                    "waiting: {missing} missing, {answered} of {needed} required witnesses answer, and "
                )?;
                write!(f, "the others have not been tested yet")
            }
            Self::Waiting { alive, voters, missing } => {
                write!(
                    f,
                    "waiting: {alive} of {voters} alive ({missing} missing), no majority: \"half_delay\" or \
                     \"minority_delay\" must pass first"
                )
            }
            Self::Suspecting { alive, suspects, voters } => {
                write!(f, "waiting: {alive} of {voters} alive, but {suspects} of them suspected")
            }
            Self::MissingNotTried { node } => {
                write!(
                    f,
                    "waiting: only half of the voting nodes are alive, and {node} is still being tested"
                )
            }
            Self::MissingServes { node } => {
                write!(
                    f,
                    "no quorum: only half of the voting nodes are alive, and {node} still serves, so it may make \
                     changes itself; "
                )?;
                write!(f, "check picored and the gossip port there")
            }
            Self::Minority { alive, voters, missing } => {
                write!(f, "no quorum: {alive} of {voters} alive ({missing} missing); ")?;
                write!(f, "{GONE}")
            }
            Self::NoFirstResult { node } => {
                write!(f, "{node} has no check result yet, and nothing has been published so far")
            }
            Self::NoResultYet { node } => write!(f, "{node} has no check result yet: left unchanged"),
            Self::NotTried { node } => {
                write!(f, "{node} failed, and stays published while picored tests whether it still serves")
            }
            Self::StillServes { node } => {
                write!(
                    f,
                    "{node} failed but still serves: stays published; check picored and the gossip port \
                     there. If the server is gone and its address now belongs to someone else, run \
                     `picored forget {node}`"
                )
            }
            Self::JustFailed { node } => {
                write!(f, "{node} has just failed: stays published until \"node_down_after\" has passed")
            }
            Self::JustBack { node } => {
                write!(f, "{node} has just returned: not published until \"hold_up\" has passed")
            }
            Self::PrivateAddress { node } => {
                write!(
                    f,
                    "{node} has only a private address while others have public ones: not published; set \
                     \"publish\" on {node}"
                )
            }
            Self::Stranger { node } => write!(
                f,
                "{node} is published, but this node has never seen it alive and makes no changes; if it is \
                 gone, run `picored sync`"
            ),
            Self::KeepLast { good, needed } => {
                write!(f, "only {good} up, and min_up is {needed}: nothing is removed")
            }
            Self::NothingToKeep { good, needed } => {
                write!(
                    f,
                    "only {good} up, and min_up is {needed}: no earlier addresses are known, so nothing changes"
                )
            }
            Self::MinUp { good, needed } => {
                write!(f, "only {good} up, and min_up is {needed}: all_down decides what is published")
            }
            Self::Fallback { good, needed } => {
                write!(f, "only {good} up, and min_up is {needed}: the fallback addresses are published")
            }
            Self::TooMany { leaving, of, percent } => {
                write!(
                    f,
                    "{leaving} of {of} addresses would be removed within 5 min, but \"max_remove\" is \
                     {percent} %: "
                )?;
                write!(f, "no more are removed; `picored sync --force` overrides the limit")
            }
        }
    }
}
