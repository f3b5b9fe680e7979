//! The message for each [`Reason`], as `status`, `why` and the log show it. Some messages end with advice on what the
//! operator can do.

use core::fmt;

use super::reason::Reason;

/// The advice about missing servers. It is cautious, because healthy servers also look missing to a node that is cut
/// off. The operator must not remove those with `picored forget`.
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
            Self::Spare { first, is_less_steady } => {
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
