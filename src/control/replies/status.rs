//! The reply to `status`: how this node and its cluster are. `apps.rs` and `handlers.rs` have two of its parts.
//!
//! Times are seconds since 1970, or 0 while the date is unknown.

use super::apps::App;
use super::handlers::Handler;
use super::replies;
use crate::check::AppState;
use crate::collections::sorted_map::SortedMap;
use crate::control::word::Word;
use crate::encoding::names::names;
use crate::membership::State;

replies! {
    /// The reply to `status`.
    pub struct Status {
        /// The exit code of `picored status`: 0 healthy, 1 degraded, 2 critical.
        pub code: u8,
        /// One line: `PICORED OK - …`.
        pub summary: String,
        /// The most severe problem comes first.
        pub problems: Vec<String>,
        pub node: String,
        pub cluster: String,
        pub version: String,
        /// This node's gossip address.
        pub address: String,
        /// This node's configured addresses that no longer lead to it.
        pub lost_addresses: Vec<String>,
        /// The number of the last release that this server got from `scripts/deploy`, or 0.
        pub release: u64,
        pub uptime_secs: u64,
        pub phase: Word<Lifecycle>,
        /// Why this node may make no changes now, such as that it has just started, or lacks a quorum.
        pub waiting: Option<String>,
        /// `null` with `"quorum": "off"`.
        pub quorum: Option<Quorum>,
        /// How many witnesses respond, such as `2/3`. It is `null` if none are configured.
        pub witness: Option<String>,
        /// The first number of `witness`, for programs.
        pub witnesses_answering: Option<u64>,
        /// The active overrides that were set on this node.
        pub overrides: Vec<Override>,
        /// Why the state file cannot be written. New overrides are then kept in memory only.
        pub state_problem: Option<String>,
        pub members: MemberCounts,
        /// The members that run picored and have not left.
        pub servers: Vec<Server>,
        pub apps: Vec<App>,
        pub handlers: Vec<Handler>,
        /// The daemon's resident memory, or 0 while that is unknown.
        pub rss_kib: u64,
        /// The number of the daemon's open file descriptors.
        pub descriptors: u32,
        /// How late the event loop has woken up.
        pub loop_late: Late,
        /// How much this node doubts its own network (Lifeguard's local health), from 0 (well) to 7.
        pub health_score: u32,
        /// The counter that orders the gossip about this node. The node raises it when its tags change, and to deny
        /// that it has failed.
        pub incarnation: u32,
        /// The network's counters. They are sent only with `verbose`.
        pub counters: Option<Counters>,
    }

    /// One row of the table of servers.
    pub struct Server {
        pub node: String,
        pub state: Word<State>,
        /// The state of each app as text for people, such as `web down: connection refused`.
        pub apps: Vec<String>,
        /// The apps for which a handler has published it.
        pub published: Vec<String>,
        /// Whether the server could become the runner of the shared handlers that publish addresses. It is `null` if
        /// there are no such handlers.
        /// It is also `null` for a server in reserve.
        pub takes_over: Option<bool>,
        /// Set if the server is not among the first eight in line for those handlers, and waits until it is needed.
        pub is_in_reserve as "in_reserve": bool,
        /// Set if all shared handlers that publish addresses have the setting `retest`. Every node then tests them
        /// regularly with a dry run, so that a wrong key for the DNS provider would be noticed. The field's name in
        /// JSON is `retested`.
        pub is_retested as "retested": bool,
        /// Why the server could not run the shared handlers that publish addresses.
        pub obstacle: Option<String>,
        /// Set if the server reports heavy packet loss.
        pub packet_loss: bool,
    }

    /// Whether this node has a quorum, and of how many voters.
    pub struct Quorum {
        pub has: bool,
        /// The number of voters that are alive.
        pub alive: usize,
        /// The number of all voters.
        pub electorate: usize,
    }

    /// A forced state or maintenance that an operator has set.
    pub struct Override {
        /// `null` means all apps of the node.
        pub app: Option<String>,
        pub node: String,
        pub state: Word<AppState>,
        /// The time until the override expires, if it does.
        pub for_secs: Option<u64>,
        /// When the override was set, in seconds since 1970.
        pub since: u64,
        /// How many seconds ago the override was set.
        pub since_secs: u64,
        /// The operator who has set the override, in the format of [`crate::control::by`].
        pub by: String,
        pub reason: String,
        /// Set if the override belongs to a turn of `maint on --wait` or `maint run`.
        pub turn: bool,
        /// Set if the app was down when the override's turn began.
        pub was_down: bool,
        /// Set if the command of the override's turn has failed.
        pub failed: bool,
    }

    /// How many members are in each state.
    pub struct MemberCounts {
        pub known: usize,
        pub alive: usize,
        pub suspect: usize,
        pub failed: usize,
        pub left: usize,
    }

    /// Delays of the event loop.
    pub struct Late {
        /// The longest delay in the last one to two minutes.
        pub recent_max_ms: u64,
        /// The longest delay since the daemon's start.
        pub max_ms: u64,
        /// The number of delays of more than 2 s.
        pub count: u64,
    }

    /// What the gossip has sent and received.
    pub struct Counters {
        pub packets_in: u64,
        pub packets_out: u64,
        pub bytes_in: u64,
        pub bytes_out: u64,
        /// The number of incoming TCP connections, or *streams*.
        pub streams_in: u64,
        pub streams_out: u64,
        pub send_errors: u64,
        /// Invalid packets and streams, by kind.
        pub bad: SortedMap<String, u64>,
        /// What was dropped because its source is not in the setting `allow`.
        pub not_allowed: u64,
        /// What was refused because a limit was reached, such as that on streams or on members.
        pub refused: u64,
    }
}

impl MemberCounts {
    /// Each state with its number of members.
    pub fn by_state(&self) -> [(State, usize); 4] {
        let Self { alive, suspect, failed, left, .. } = *self;
        [(State::Alive, alive), (State::Suspect, suspect), (State::Dead, failed), (State::Left, left)]
    }
}

names! {
    /// What the daemon is doing.
    pub enum Lifecycle {
        Running = "running",
        Restarting = "restarting",
        Stopping = "stopping",
        Leaving = "leaving",
    }
}
