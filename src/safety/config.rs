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
    /// How long a node waits before it acts if exactly half of the voters are alive.
    pub half_delay: Duration,
    /// Whether the deadtime rule also applies in a cluster of two. If it finds the other server silent, this node acts
    /// without waiting for `half_delay`.
    pub pair_deadtime: bool,
    /// The configuration has the setting `nodes`, which lists all servers. They are then all meant to have the same
    /// file.
    pub has_nodes: bool,
    /// Set if servers that `nodes` does not list may join, and come and go.
    pub is_pool: bool,
    /// How long a node waits before it acts if fewer than half of the voters are alive, or `None` if it never acts
    /// then.
    pub minority_delay: Option<Duration>,
    /// Set for `minority_delay: auto`: a node without a quorum repairs DNS if no other side does.
    pub minority_repairs: bool,
    pub on_no_quorum: OnNoQuorum,
    /// How long a failed member's addresses stay in DNS.
    pub node_down_after: Duration,
    /// How long a suspect must be silent to lose its addresses. `None` turns the deadtime rule off.
    pub deadtime: Option<Duration>,
    /// How long a node waits for its peers after a start.
    pub settle: Duration,
    /// The percentage of addresses that may be removed within 5 min. `None` turns the rule off.
    pub max_remove: Option<u8>,
    /// The names of former servers. If one of them comes back, it is kept in maintenance.
    pub retired: Vec<Box<str>>,
    /// The protections that the operator has chosen to do without.
    pub without: Vec<Waiver>,
}

names! {
    /// A protection that the operator does without. picored then does not warn about it.
    pub enum Waiver {
        /// Passing a site's visitors to another server while its application fails.
        HandOver = "hand-over",
        /// Passing a CA's challenge on to the other servers.
        Relay = "relay",
        /// The warning about servers whose `nodes`, checks or alerts differ.
        SameSetup = "same-setup",
        /// The warning about DNS records of a site's names that get no failover.
        AllRecords = "all-records",
        /// The daemon's updates of picored's files for the web server, each with a reload.
        WebUpdates = "web-updates",
    }
}

names! {
    /// What a node without quorum does.
    pub enum OnNoQuorum {
        /// Changes nothing.
        Freeze = "freeze",
        /// Removes only its own addresses.
        WithdrawSelf = "withdraw_self",
    }
}
