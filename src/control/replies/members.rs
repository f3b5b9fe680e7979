//! The replies about the cluster's members: those to `members`, `ping-members` and `join`.
//!
//! `requires` names a field without which a line is not read as that struct. `as` gives a field another name in JSON.

use super::replies;
use crate::check::AppState;
use crate::collections::sorted_map::SortedMap;
use crate::control::word::Word;
use crate::membership::State;

replies! {
    /// The reply to `members`.
    pub struct Members {
        pub members: Vec<Member>,
    }

    /// One entry of the member list.
    pub struct Member {
        pub name: String,
        pub address: String,
        pub state: Word<State>,
        /// When the member got this state, in seconds since 1970.
        pub since: u64,
        /// How many seconds ago the member got this state.
        pub since_secs: u64,
        /// A counter that orders the gossip about the member. The member raises it when its tags change, and to deny
        /// that it has failed.
        pub incarnation: u32,
        pub apps: Vec<MemberApp>,
        /// The member's picored version, or `null` if it runs other software.
        pub version: Option<String>,
        /// Set if UDP to or from the member is blocked, so that only TCP or other members reach it.
        pub udp_blocked: bool,
        /// Set once the member has answered a ping of this node at `address`, which proves that it has that address.
        pub has_acked as "acked": bool,
        /// Maintenance that operators have set for this member from other nodes. Each entry applies as long as that
        /// other node runs.
        pub maint: Vec<MaintElsewhere>,
        /// Set for the node that sends this reply.
        pub is_self as "self": bool,
        /// The raw gossip tags.
        pub tags: SortedMap<String, String>,
    }

    /// Maintenance that was set for a member on another node.
    pub struct MaintElsewhere {
        /// The node on which the operator ran the command.
        pub held_by: String,
        /// Names of apps, or `*`.
        pub apps: String,
    }

    /// The state that a member announces for one of its apps.
    pub struct MemberApp {
        pub name: String,
        pub state: Word<AppState>,
        /// Set if an operator has forced this state.
        pub forced: bool,
    }

    /// The first line of the reply to `ping-members` and `join`. `count` lines of [`Pinged`] or [`Joined`] follow. If
    /// the request times out, an error line comes in place of the remaining ones.
    pub struct Trying requires count {
        pub count: usize,
    }

    /// The ping results for one member. It is pinged in three ways: over UDP, indirectly through other members, and
    /// over TCP. For each way, `…_ms` is the round-trip time, or `…_why` says why the ping has failed.
    pub struct Pinged {
        pub node: String,
        pub address: String,
        /// The member's state, or [`FORGOTTEN`] if it is no longer a member.
        pub state: Word<State>,
        pub udp_ms: Option<f64>,
        pub udp_why: Option<String>,
        /// The time of a ping relayed by other members.
        pub indirect_ms: Option<f64>,
        pub indirect_why: Option<String>,
        /// The members that were asked to ping it for us.
        pub relays: Vec<String>,
        /// The relay that answered first.
        pub via: Option<String>,
        /// The time of a ping over TCP, including the time to connect.
        pub tcp_ms: Option<f64>,
        pub tcp_why: Option<String>,
        /// What the failures mean, and what to do. It is `null` if both UDP and TCP get through.
        pub problem: Option<String>,
    }

    /// The result for one target of `join`.
    pub struct Joined {
        /// The address or host name, with its port.
        pub target: String,
        pub joined: bool,
        /// Why the join has failed.
        pub why: Option<String>,
    }
}

/// The state that is reported for a node which is no longer in the member list.
pub const FORGOTTEN: Word<State> = Word::other("forgotten");
