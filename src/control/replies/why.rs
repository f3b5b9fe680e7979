//! The reply to `why`, which explains for each address of an app why it is in DNS or not.
//!
//! The explanations are sentences for people. [`Block`] and [`Flag`] say the same in fixed words, for programs.

use super::replies;
use crate::check::Strain;
use crate::control::word::Word;
use crate::delivery::Phase;
use crate::encoding::names::names;
use crate::safety::Reason;
use crate::safety::ranking::Verdict;
use crate::safety::ranking::site::SiteState;

replies! {
    /// Why each address is published or not.
    pub struct Why {
        pub node: String,
        /// Why this node may make no changes now, such as that it has just started, or lacks a quorum.
        pub waiting: Option<String>,
        /// The reason in `waiting`, as a fixed word for programs.
        pub blocked_by: Option<Word<Block>>,
        /// Describes anything that was omitted to limit the reply's size.
        pub short: Option<String>,
        pub apps: Vec<WhyApp>,
    }

    /// One app in the reply to `why`.
    pub struct WhyApp {
        pub name: String,
        /// The safety rule that changed the desired set.
        pub guard: Option<String>,
        pub addresses: Vec<WhyAddress>,
        /// Set if this node does not serve the app.
        pub not_served: bool,
        /// The answer of the command `picored holds`: whether this server is published for the app, and this node may
        /// act.
        pub holds: Option<bool>,
        /// The app's primary. Only an app with `"publish_max": 1` has one. It is `null` while this node still waits for
        /// its peers after its start.
        pub primary: Option<String>,
        /// What to do if the primary is dead.
        pub advice: Option<String>,
        pub jobs: Vec<WhyJob>,
        /// The state of the app on all servers together.
        pub site: Word<SiteState>,
    }

    /// One address of an app, and why it is published or not.
    pub struct WhyAddress {
        pub address: String,
        /// Empty if the address belongs to no member.
        pub node: String,
        /// Whether the address is in the desired set, if that is known.
        pub publish: Option<bool>,
        /// Whether the address is in the published set, if that is known.
        pub shown: Option<bool>,
        /// `null` if the address belongs to no server of the app.
        pub verdict: Option<Word<Verdict>>,
        /// Set while its server fails some of its checks.
        pub strain: Option<Word<Strain>>,
        /// The facts in `why`, as fixed words for programs.
        pub flags: Vec<Word<Flag>>,
        /// The explanation, as a sentence.
        pub why: String,
    }

    /// A handler that publishes the app.
    pub struct WhyJob {
        pub handler: String,
        pub runner: Option<String>,
        /// What the job is doing, such as `idle` or `running`.
        pub phase: Word<Phase>,
        /// Why the job is waiting, if it is.
        pub waits: Option<String>,
        /// What the handler printed in its last run on any node: what it has changed, or why it has failed.
        pub said: Option<String>,
        /// Each node's name, and the tag in which it announces its last run of this job.
        pub records: Vec<(String, String)>,
    }
}

names! {
    /// What keeps a node from making changes.
    pub enum Block {
        /// The quorum is definitely lost.
        NoQuorum = "no-quorum",
        /// It is still open whether this node has a quorum. It waits for a delay to end, for a suspect to answer or
        /// fail, or for a probe.
        PendingQuorum = "pending-quorum",
        /// This node's own event loop has just stalled, so its view of the others may be out of date.
        Stall = "stall",
        Other = "other",
    }
}

impl From<&Reason> for Block {
    fn from(reason: &Reason) -> Self {
        match reason {
            Reason::Stalled => Self::Stall,
            _ if reason.is_no_quorum() => Self::NoQuorum,
            // `is_from_quorum_rule` is true for every reason that comes from the quorum or witness rule. The definite ones are
            // handled above.
            _ if reason.is_from_quorum_rule() => Self::PendingQuorum,
            _ => Self::Other,
        }
    }
}

names! {
    /// A fact about an address, for programs such as the status page.
    pub enum Flag {
        /// Its checks pass, and there is nothing else to remark.
        Well = "well",
        /// Its server is silent, or the observers agree that they cannot reach it.
        Unreachable = "unreachable",
        /// Gossip does not reach its server, but the app answers at the public address.
        Serves = "serves",
        /// Its server does not run, and the address now belongs to another node that does.
        Reassigned = "reassigned",
        /// Its server is kept in reserve, or its state as a primary or standby keeps it out of DNS.
        Backup = "backup",
        /// A handler has yet to apply the decision about it.
        Pending = "pending",
    }
}
