//! The reasons that the safety rules return, and their messages.
//!
//! The word before the colon in a variant's comment names its rule. The counts mean the same in all variants: `alive` of
//! the `voters` run, and `missing` names the others. `good` servers count as up, and `min_up` asks for `needed`.

use core::fmt;
use core::net::SocketAddr;
use std::rc::Rc;

/// Why a rule prevents or alters a change. It appears in `status`, `why`, the log and `PICORED_GUARD`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reason {
    /// Settle: some configured peers were not reached, and `settle` has not passed.
    Settling,
    /// Settle: the majority is back, but no push/pull has completed since.
    SettlingAgain,
    /// Settle: a local app has no check result yet.
    NoLocalResult { app: Box<str> },
    /// Self-check: peers know another server by this node's name.
    NameConflict { addr: SocketAddr },
    /// Self-check: this node reaches its peers, but they cannot reach it at its address.
    NotReached { addr: SocketAddr },
    /// Self-check: the event loop stalled.
    Stalled,
    /// Self-check: the system refuses to send to at least half of the other members.
    CannotSend { unsendable: usize, others: usize },
    /// Self-check: Lifeguard's health score is too high.
    Unhealthy { score: u32 },
    /// Witness: there is no majority, and no witness is configured.
    NoWitness { alive: usize, voters: usize, missing: Box<str> },
    /// Witness: too few answer.
    WitnessSilent { answered: usize, needed: usize, missing: Box<str> },
    /// Witness: too few answer, but some have not been probed yet.
    WitnessNotTried { answered: usize, needed: usize, missing: Box<str> },
    /// Quorum: `half_delay` or `minority_delay` has not passed.
    Waiting { alive: usize, voters: usize, missing: Box<str> },
    /// Quorum: the majority or the half depends on suspected members.
    Suspecting { alive: usize, suspects: usize, voters: usize },
    /// Quorum: exactly half is alive, and the probe of this missing node is pending.
    MissingNotTried { node: Rc<str> },
    /// Quorum: exactly half is alive, and this missing node still serves.
    MissingServes { node: Rc<str> },
    /// Quorum: less than half is alive.
    Minority { alive: usize, voters: usize, missing: Box<str> },
    /// Quorum: less than half is alive, because the other servers have never joined.
    NewCluster { missing: Box<str> },
    /// No published set is known, and a running instance has no check result yet.
    NoFirstResult { node: Rc<str> },
    /// Role: this primary has booted, and has not heard a standby since.
    UnheardStandby,
    /// The instance has no check result yet.
    NoResultYet { node: Rc<str> },
    /// Verify: the probe of the failed node is pending.
    NotTried { node: Rc<str> },
    /// Verify: the failed node's public endpoint answers.
    StillServes { node: Rc<str> },
    /// Verify: the node cannot start a check, and no probe of its public endpoint has failed.
    Untried { node: Rc<str> },
    /// Rollout: the node's file no longer has the app, and no probe of its public endpoint has failed.
    Dropped { node: Rc<str> },
    /// Verify: the node's tags are too long for gossip and could not be fetched. No probe of its public endpoint has
    /// failed.
    TagsMissing { node: Rc<str> },
    /// Hold: the node failed less than `node_down_after` ago.
    JustFailed { node: Rc<str> },
    /// Hold: the node returned less than `hold_up` ago.
    JustBack { node: Rc<str> },
    /// Hold: the only published server stays in DNS during a short turn, and hands its visitors over meanwhile.
    QuickTurn { node: Rc<str> },
    /// Hold: the node has returned from several outages in a row.
    Flaps { node: Rc<str> },
    /// Hold: the node is suspected and not published.
    Suspected { node: Rc<str> },
    /// The node has a private address and no `publish` setting, while others have public addresses.
    PrivateAddress { node: Rc<str> },
    /// Backup: the servers in `first` fill `publish_max`. With `is_less_steady`, this one has failed more recently than
    /// they.
    Backup { first: Rc<[Rc<str>]>, is_less_steady: bool },
    /// Stranger: the server is published, but this node never saw it alive.
    Stranger { node: Rc<str> },
    /// min_up with `keep`: the published addresses stay.
    KeepLast { good: usize, needed: usize },
    /// min_up: no server passes its checks, so those of the best rank are published.
    BestRank,
    /// The server counts as down, but stays published. The others are busy or fail some checks too, so they may share its
    /// fault.
    OthersWaver { node: Rc<str> },
    /// The server counts as down, but its checks passed again before it was removed.
    PassesAgain { node: Rc<str> },
    /// min_up: the good servers have only IPv6, so the IPv4 address of `node` stays.
    LastIpv4 { node: Rc<str> },
    /// min_up with `keep`: no published addresses are known, so nothing runs.
    NothingToKeep { good: usize, needed: usize },
    /// min_up with `all` or `empty`.
    MinUp { good: usize, needed: usize },
    /// min_up with fallback addresses.
    Fallback { good: usize, needed: usize },
    /// max_remove: too many addresses would be removed within 5 min.
    TooMany { leaving: usize, of: usize, percent: u8 },
}

impl Reason {
    /// Returns the value of `PICORED_GUARD`. It is empty for reasons that handlers do not see.
    pub fn guard(&self) -> &'static str {
        match self {
            Self::BestRank => "min-up",
            Self::KeepLast { .. } | Self::LastIpv4 { .. } | Self::TooMany { .. } => "keep-last",
            Self::MinUp { .. } => "min-up",
            Self::Fallback { .. } => "fallback",
            Self::StillServes { .. } => "verify",
            _ => "",
        }
    }

    /// Whether both are the same variant, ignoring the fields.
    pub fn is_like(&self, other: &Self) -> bool {
        core::mem::discriminant(self) == core::mem::discriminant(other)
    }

    /// Whether the quorum is definitely lost.
    pub fn is_no_quorum(&self) -> bool {
        use Reason::{Minority, MissingServes, NewCluster, NoWitness, WitnessSilent};
        matches!(
            self,
            NoWitness { .. }
                | WitnessSilent { .. }
                | MissingServes { .. }
                | Minority { .. }
                | NewCluster { .. }
        )
    }

    /// Whether the reason comes from the witness or quorum rule.
    pub fn is_quorum(&self) -> bool {
        use Reason::{MissingNotTried, Suspecting, Waiting, WitnessNotTried};
        // A delay, a suspicion or a probe is still pending.
        let is_undecided = matches!(
            self,
            Waiting { .. } | MissingNotTried { .. } | WitnessNotTried { .. } | Suspecting { .. }
        );
        self.is_no_quorum() || is_undecided
    }
}

/// The advice about missing servers. It is cautious because a node that is cut off also misses healthy servers, which must
/// not be forgotten.
const GONE: &str = "check the missing servers (`picored ping NAME`, `picored join ADDR`). Only if one is gone for good, \
     run `picored forget NAME`, or remove its address from \"join\" or \"nodes\"";

/// Appends what the operator can do, unless the format is `{:#}`.
pub fn advise(f: &mut fmt::Formatter<'_>, advice: impl fmt::Display) -> fmt::Result {
    if f.alternate() { Ok(()) } else { write!(f, "; {advice}") }
}

/// `{:#}` leaves out the advice.
impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Settling => write!(f, "still settling: some configured peers have not been reached yet"),
            Self::SettlingAgain => {
                write!(f, "settling again: the majority is back, waiting for its latest state")
            }
            Self::NoLocalResult { app } => write!(f, "the checks of {app} have no result here yet"),
            Self::NotReached { addr } => write!(
                f,
                "the other servers cannot reach it at {addr}; either its address has changed, or a firewall blocks \
                 that port"
            ),
            Self::NameConflict { addr } => {
                write!(
                    f,
                    "another server, {addr}, has this node's name, and they would undo each other's changes"
                )?;
                advise(f, "rename one of them (\"node\")")
            }
            Self::Stalled => {
                write!(f, "self-check failed: picored stalled (suspended or overloaded)")?;
                advise(f, "waiting for two clean probe rounds")
            }
            Self::CannotSend { unsendable, others } => {
                write!(
                    f,
                    "self-check failed: the system refuses to send to {unsendable} of {others} members"
                )?;
                advise(
                    f,
                    "check this server's routes and firewall. If it has only IPv6, the others must \
                     \"advertise\" IPv6 addresses",
                )
            }
            Self::Unhealthy { score } => {
                write!(
                    f,
                    "self-check failed: the other servers often do not answer this one (score {score} of 7)"
                )?;
                advise(f, "check this server's load and network")
            }
            Self::NoWitness { alive, voters, missing } => {
                write!(f, "no quorum: {alive} of {voters} alive ({missing} missing), ")?;
                write!(f, "and no \"witness\" is configured to tell whether this node is cut off")?;
                advise(f, GONE)
            }
            Self::WitnessSilent { answered, needed, missing } => write!(
                f,
                "no quorum: {missing} missing, and {answered} of {needed} required witnesses answer: this node is cut \
                 off, or the witnesses are down"
            ),
            Self::WitnessNotTried { answered, needed, missing } => write!(
                f,
                "waiting: {missing} missing, {answered} of {needed} required witnesses answer, and the others have \
                 not been tested yet"
            ),
            Self::Waiting { alive, voters, missing } => write!(
                f,
                "waiting: {alive} of {voters} alive ({missing} missing), no majority: \"half_delay\" or \
                 \"minority_delay\" must pass first"
            ),
            Self::Suspecting { alive, suspects, voters } => {
                write!(f, "waiting: {alive} of {voters} alive, but {suspects} of them suspected")
            }
            Self::MissingNotTried { node } => write!(
                f,
                "waiting: only half of the voting nodes are alive, and {node} is still being tested"
            ),
            Self::MissingServes { node } => {
                write!(
                    f,
                    "no quorum: only half of the voting nodes are alive, and {node} still serves, so it may make \
                     changes itself"
                )?;
                advise(f, "check picored and the gossip port there")
            }
            Self::Minority { alive, voters, missing } => {
                write!(f, "no quorum: {alive} of {voters} alive ({missing} missing)")?;
                advise(f, GONE)
            }
            Self::NewCluster { missing } => write!(f, "no quorum yet: waiting for {missing} to join"),
            Self::NoFirstResult { node } => {
                write!(f, "{node} has no check result yet, and nothing has been published so far")
            }
            Self::UnheardStandby => {
                f.write_str("a standby may have been promoted, so DNS is left alone for now")
            }
            Self::NoResultYet { node } => write!(f, "{node} has no check result yet: left unchanged"),
            Self::NotTried { node } => {
                write!(f, "{node} failed, and stays published while picored tests whether it still serves")
            }
            Self::StillServes { node } => {
                write!(f, "{node} failed but still serves: stays published")?;
                advise(
                    f,
                    format_args!(
                        "check picored and the gossip port there. If the server is gone and its address now \
                         belongs to someone else, run `picored forget {node}`"
                    ),
                )
            }
            Self::Dropped { node } => {
                write!(
                    f,
                    "this app is no longer in the configuration on {node}, which stays published as long as it answers"
                )?;
                advise(
                    f,
                    "install the new configuration on all servers, or remove the address with `picored sync --force`",
                )
            }
            Self::TagsMissing { node } => {
                write!(
                    f,
                    "the check results of {node} are not arriving, so it stays published as long as it answers"
                )
            }
            Self::Untried { node } => {
                write!(f, "{node} stays published while it answers, for 10 min at most")
            }
            Self::JustFailed { node } => {
                write!(f, "{node} has just failed: stays published until \"node_down_after\" has passed")
            }
            Self::JustBack { node } => {
                write!(f, "{node} has just returned: not published until \"hold_up\" has passed")
            }
            Self::Flaps { node } => {
                write!(f, "{node} keeps failing: not published until it has been stable for up to 10 min")
            }
            Self::Suspected { node } => write!(f, "{node} does not answer: not published until it does"),
            Self::PrivateAddress { node } => {
                write!(f, "{node} has only a private address while others have public ones: not published")?;
                advise(f, format_args!("set \"publish\" on {node}"))
            }
            Self::Backup { first, is_less_steady } => {
                let verb = if first.len() == 1 { "comes" } else { "come" };
                let why =
                    if *is_less_steady { "; this server has failed more recently, or is newer" } else { "" };
                write!(f, "backup: {} {verb} first{why}", first.join(", "))
            }
            Self::Stranger { node } => {
                write!(f, "{node} is published, but this node has never seen it alive and makes no changes")?;
                advise(f, "if it is gone, run `picored sync`")
            }
            Self::BestRank => f.write_str("no server is up, so the least broken ones are published"),
            Self::OthersWaver { node } => {
                write!(f, "the other servers are busy or fail some checks too: {node} is not removed yet")
            }
            Self::QuickTurn { node } => write!(f, "{node} is in a quick release, which does not change DNS"),
            Self::PassesAgain { node } => write!(f, "{node} passes its checks again: stays published"),
            Self::KeepLast { good, needed } => {
                write!(f, "only {good} up, and min_up is {needed}: nothing is removed")
            }
            Self::LastIpv4 { node } => {
                write!(f, "no server with IPv4 is up: the IPv4 address of {node} stays")
            }
            Self::NothingToKeep { good, needed } => write!(
                f,
                "only {good} up, and min_up is {needed}: no earlier addresses are known, so nothing changes"
            ),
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
                     {percent} %: no more are removed"
                )?;
                advise(f, "`picored sync --force` overrides the limit")
            }
        }
    }
}
