//! The reasons that the safety rules return when they prevent or alter a change. `reason_text.rs` has their messages.
//!
//! The word before the colon in a variant's comment names its rule. Several variants share these fields:
//!
//! - `voters` is the number of voters, `alive` is how many of them run, and `missing` names the others.
//! - `good` is the number of servers that count as up, and `needed` is the number that the setting `min_up` asks for.
//! - For witnesses, `answered` is how many have answered, and `needed` is how many must.

use core::net::SocketAddr;
use std::rc::Rc;

/// Why a rule prevents or alters a change. It appears in `status`, `why`, the log and `PICORED_GUARD`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reason {
    // Why this node may not act at all.
    /// Settle: some configured peers were not reached, and the time `settle` has not passed since the start.
    Settling,
    /// Settle: the majority is back, but this node has not exchanged member lists with a peer since.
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
    /// Self-check: this node's pings go unanswered too often, so its health score (0 is best, 7 worst) is too high.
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

    // Why a job has no desired set yet.
    /// No published set is known, and a running instance has no check result yet.
    NoFirstResult { node: Rc<str> },
    /// Role: this primary has booted, and has not heard a standby since.
    UnheardStandby,

    // Why one server's addresses are left as they are, or left out.
    /// The instance has no check result yet.
    NoResultYet { node: Rc<str> },
    /// Verify: the probe of the failed node is pending.
    NotTried { node: Rc<str> },
    /// Verify: the failed node's public endpoint answers.
    StillServes { node: Rc<str> },
    /// Verify: the node cannot start a check, and no probe of its public endpoint has failed.
    Untried { node: Rc<str> },
    /// Rollout: the node's configuration file no longer has the app, and no probe of its public endpoint has failed.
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
    /// The servers in `first` fill `publish_max`. With `is_less_steady`, this one has failed more recently than
    /// those servers.
    Spare { first: Rc<[Rc<str>]>, is_less_steady: bool },
    /// Stranger: the server is published, but this node never saw it alive.
    Stranger { node: Rc<str> },
    /// The server counts as down, but stays published. The others are busy or fail some checks too, so they may share its
    /// fault.
    OthersWaver { node: Rc<str> },
    /// The server counts as down, but its checks passed again before it was removed.
    PassesAgain { node: Rc<str> },
    /// min_up: the good servers have only IPv6, so the IPv4 address of `node` stays.
    LastIpv4 { node: Rc<str> },

    // Why the set as a whole differs from the servers that are up.
    /// min_up: too few servers are up, and the setting `all_down` keeps the published addresses.
    KeepLast { good: usize, needed: usize },
    /// min_up: no server passes its checks, so those of the best rank are published.
    BestRank,
    /// min_up: `all_down` would keep the addresses, but no published addresses are known, so nothing runs.
    NothingToKeep { good: usize, needed: usize },
    /// min_up: too few servers are up, and `all_down` is `all` or `empty`.
    MinUp { good: usize, needed: usize },
    /// min_up: too few servers are up, so the fallback addresses that `all_down` lists are published.
    Fallback { good: usize, needed: usize },
    /// max_remove: `leaving` out of `of` addresses would be removed within 5 min, which is more than `percent`.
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
    pub fn is_from_quorum_rule(&self) -> bool {
        use Reason::{MissingNotTried, Suspecting, Waiting, WitnessNotTried};
        // A delay, a suspicion or a probe is still pending.
        let is_undecided = matches!(
            self,
            Waiting { .. } | MissingNotTried { .. } | WitnessNotTried { .. } | Suspecting { .. }
        );
        self.is_no_quorum() || is_undecided
    }
}
