//! What a plot of the mixes can say.

use serde::{Deserialize, Serialize};

use crate::engine::node::Health;
use crate::engine::world::Down;
use crate::plot::{Cluster, Server};

/// How many servers the file of a pool lists.
pub const LISTED: usize = 2;
/// The load without a rush.
pub const IDLE: f64 = 0.1;

/// The README's set-up, with these changes.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub struct Mix {
    pub servers: usize,
    /// For how long a visitor's request may wait in a server's queue.
    pub backlog_secs: u64,
    /// The servers have the handler `refuse`, and only standbys have the hand-over.
    pub refuse: bool,
    /// The app has the setting `version`.
    pub version: bool,
    /// The last server is a backup.
    pub backup: bool,
    /// The first server is a primary, and the others are read-only standbys.
    pub standbys: bool,
    /// The file lists [`LISTED`] servers. The last one is new, and has yet to start.
    pub pool: bool,
    pub home_line: Option<HomeLine>,
    /// A server that lacks the text answers checks and probes with 403 instead.
    pub blocks_robots: bool,
}

impl Cluster for Mix {
    type Change = Change;
}

/// A server that has a host name, because its address changes.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct HomeLine {
    pub server: Server,
    /// Whether a stranger gets its old address.
    pub has_stranger: bool,
    /// Whether it can reach its own public address.
    pub has_hairpin: bool,
    /// For how long resolvers keep the old address.
    pub cache_secs: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", rename_all_fields = "kebab-case")]
pub enum Change {
    /// The share of all chosen servers' capacity. It is the site's load, whichever server the step names.
    Load(f64),
    Failures(f64),
    SlowSecs(u64),
    /// Requests that wait in a hang are lost.
    Health(Health),
    /// The app is healthy again, and answers the requests that wait.
    Resume,
    /// A release reaches all servers but this one.
    MissRelease,
    TakeTurn,
    EndTurn,
    /// What the operator does about a server whose checks fail after its turn.
    MaintOff,
    Crash(Down),
    Start,
    /// From the other servers, and from the visitors.
    Cut,
    BlockGossip,
    Heal,
    LacksText(bool),
    LoseAddress,
    RestoreAddress,
    NewAddress {
        outage_secs: u64,
        lag_secs: u64,
    },
}
