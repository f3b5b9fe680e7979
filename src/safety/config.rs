//! The settings of the safety rules that apply to the whole node, as the `config` module has read them from the file.
//! `man picored.json` explains them to operators.

use core::time::Duration;

use crate::check::attempt::Target;
use crate::encoding::names::names;

/// The `safety` part of the configuration.
#[derive(Clone, Debug, PartialEq)]
pub struct Config {
    /// True for `quorum: auto`, and false for `off`.
    pub quorum: bool,
    /// TCP or HTTP endpoints at literal addresses. A node probes them to learn whether it is cut off.
    pub witness: Vec<Target>,
    /// How many witnesses must answer.
    pub witness_min: usize,
    /// How long exactly half of the voters wait before they act.
    pub half_delay: Duration,
    /// The deadtime rule also applies to a pair, and then ends `half_delay` early.
    pub pair_deadtime: bool,
    /// The configuration has `nodes`, so all servers are meant to have the same file.
    pub has_nodes: bool,
    /// How long a minority waits before it acts, or `None` if it never does.
    pub minority_delay: Option<Duration>,
    pub on_no_quorum: OnNoQuorum,
    /// How long a failed member's addresses stay in DNS.
    pub node_down_after: Duration,
    /// How long a suspect must be silent to lose its addresses. `None` turns the deadtime rule off.
    pub deadtime: Option<Duration>,
    /// How long a node waits for its peers after a start.
    pub settle: Duration,
    /// The percentage of addresses that may be removed within 5 min. `None` turns the rule off.
    pub max_remove: Option<u8>,
    /// Servers that are kept in maintenance if they come back.
    pub retired: Vec<Box<str>>,
    pub without: Vec<Waiver>,
}

names! {
    /// A protection that the operator does without. picored then does not warn about it.
    pub enum Waiver {
        HandOver = "hand-over",
        Relay = "relay",
        SameSetup = "same-setup",
        AllRecords = "all-records",
    }
}

names! {
    /// What a node without quorum does.
    pub enum OnNoQuorum {
        Freeze = "freeze",
        /// Removes only its own addresses.
        WithdrawSelf = "withdraw_self",
    }
}
