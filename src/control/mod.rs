//! The requests and replies of the control socket. Each is one line of JSON.
//!
//! A reply is `{"ok":true,…}` or `{"error":"…"}`. `--json` prints replies unchanged, so the field names are a
//! stable interface. The daemon and the command line may differ in version. Readers therefore ignore unknown
//! fields and use defaults for missing ones.
//!
//! Times are seconds since 1970, or 0 while the date is unknown.

pub mod by;
pub mod children;
pub mod copy;
mod request;
mod word;

use serde::Serialize;

use crate::check::{AppState, Strain};
use crate::collections::long_buffer;
use crate::collections::sorted_map::SortedMap;
use crate::delivery::{Door, Mode, Phase, Where};
use crate::encoding::json::{self, objects};
use crate::encoding::names::names;
use crate::limits::REPLY_MAX;
use crate::membership::State;
use crate::safety::Reason;
use crate::safety::copies::CopyState;
use crate::safety::hand_over::Protection;
use crate::safety::ranking::Verdict;
use crate::safety::ranking::position::Stage;
use crate::safety::ranking::site::SiteState;

pub use request::{
    CopyStepName, FOR_MAX_SECS, ForceTo, LEASE_SECS, Lapse, MAINT_SECS, Request, Switch, event, level,
    target_text, targets,
};
pub use word::Word;

/// Serialises the struct `body` with `"ok":true` before its fields.
pub fn reply_line(body: &impl Serialize) -> String {
    match json::text_in(long_buffer(), body).strip_prefix('{') {
        Some("}") | None => "{\"ok\":true}".into(),
        Some(fields) => ["{\"ok\":true,", fields].concat(),
    }
}

/// Like [`reply_line`], but calls `shorten` if the line would be longer than [`REPLY_MAX`].
pub fn reply_within_limit<T: Serialize>(body: &mut T, shorten: fn(&mut T)) -> String {
    let line = reply_line(body);
    if line.len() <= REPLY_MAX {
        return line;
    }
    shorten(body);
    reply_line(body)
}

pub fn error_line(error: &str) -> String {
    json::text(&Refused { error: error.into() })
}

/// Declares structs that the daemon writes and the command line reads.
macro_rules! replies {
    ($($(#[$doc:meta])* pub struct $name:ident $(requires $($required:ident),+)? { $($fields:tt)+ })+) => {
        objects! {$(
            $(#[$doc])*
            #[derive(Clone, Debug, PartialEq, Serialize)]
            pub struct $name $(requires $($required),+)? { $($fields)+ }
        )+}
    };
}

replies! {
    /// The request was not carried out.
    pub struct Refused requires error {
        /// Why, and what to do instead.
        pub error: String,
    }

    /// The request was carried out (or, for `stop` and `leave`, has begun).
    pub struct Done requires message {
        pub message: String,
    }

    /// The reply to `keep-turn`.
    pub struct TurnKept {
        /// Set if the server is still out for this `maint run`.
        pub is_held: bool,
        /// Why the server's sites cannot do without it now, if that is so.
        pub needed: Option<String>,
    }

    /// The reply to `take-turn` while the node has to wait.
    pub struct NotYet {
        pub waiting: String,
    }

    /// This server's part in an app with read-only standbys.
    pub struct Role {
        /// Set once the daemon has run long enough after its start to know the cluster.
        pub has_settled: bool,
        /// What this server can do now as a primary or a standby, such as `ok`, `frozen` or `no-data`.
        pub stage: Word<Stage>,
        /// The server that `prefer` names first.
        pub named: String,
        pub primary: Option<String>,
        /// Set if the primary takes writes, as far as this node knows.
        pub has_writes: bool,
        /// Set if a change of `prefer` has asked for this server's promotion, which is still to come.
        pub is_called: bool,
        /// On the primary: how often it has stopped its writes for a promotion.
        pub freezes: u64,
        /// The term of the primary that this server's data is from.
        pub term: u64,
        /// On a standby: the serial of its last copy within that term.
        pub serial: u64,
        /// On a standby: the age of its data. It is `null` before the first copy.
        pub age_secs: Option<u64>,
        /// On a standby: for how long the primary has taken writes since the last copy.
        pub missing_secs: u64,
        /// Set if the standby's data is so old that a promotion without a new copy needs `--force`.
        pub is_stale: bool,
        /// Why the last copy has failed, or empty.
        pub failure: String,
    }

    /// The reply to `reload`.
    pub struct Reloaded {
        /// Keys of the file whose new values are in effect.
        pub changed: Vec<String>,
        /// Keys of the file whose new values take effect at a restart.
        pub at_restart: Vec<String>,
        pub notes: Vec<String>,
    }

    /// The reply to `sync`.
    pub struct Synced {
        pub dry_run: bool,
        pub jobs: Vec<SyncJob>,
    }

    /// One app of one `sync` or `picored1` handler.
    pub struct SyncJob {
        pub handler: String,
        pub app: String,
        /// The desired set. It is `null` while unknown, and no handler runs then.
        pub publish: Option<Vec<String>>,
        /// The difference from the published set.
        pub add: Vec<String>,
        pub remove: Vec<String>,
        /// Set if the published set is unknown, so that the run removes all other addresses. It lists the absent servers
        /// whose addresses may be among them.
        pub removes_unknown: Option<Vec<String>>,
        /// What the handler last said it changed, on whichever node, or why it fails.
        pub said: Option<String>,
        /// The safety rule that changed the desired set.
        pub guard: Option<String>,
        /// The node that runs the handler. It is `null` if every node does, or if none can.
        pub runner: Option<String>,
        /// Whether this node runs the handler.
        pub here: bool,
        /// A description of the action.
        pub text: String,
    }

    /// The result of `test-handler`.
    pub struct TestResult {
        pub handler: String,
        pub argv: Vec<String>,
        pub user: Option<String>,
        /// Names and values; those of `env_file` are masked.
        pub env: Vec<(String, String)>,
        pub stdin: String,
        pub output: String,
        /// `exit 0`, `signal 9`, `not started: …`.
        pub exit: String,
        /// What picored would do after a real run with this result.
        pub meaning: String,
        pub succeeded: bool,
        pub took_ms: u64,
    }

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

    pub struct WhyApp {
        pub name: String,
        /// The safety rule that changed the desired set.
        pub guard: Option<String>,
        pub addresses: Vec<WhyAddress>,
        /// Set if this node does not serve the app.
        pub not_served: bool,
        /// The answer of `picored holds`. Older versions have none.
        pub holds: Option<bool>,
        /// The app's primary. It is set only with `publish_max` 1, and once this node has settled.
        pub primary: Option<String>,
        pub jobs: Vec<WhyJob>,
        /// The state of the app on all servers together. Older versions send none.
        pub site: Word<SiteState>,
    }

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
        pub why: String,
    }

    /// A handler that publishes the app.
    pub struct WhyJob {
        pub handler: String,
        pub runner: Option<String>,
        pub phase: Word<Phase>,
        pub waits: Option<String>,
        /// What the handler last said it changed, on whichever node, or why it fails.
        pub said: Option<String>,
        /// Each node's name and its tag for this job.
        pub records: Vec<(String, String)>,
    }

    /// First line of the reply to `events`; that many event lines follow ([`EventLine`]), and more when following.
    pub struct Events requires events {
        pub events: usize,
    }

    /// The first line of the reply to `ping-members` and `join`. `count` lines of [`Pinged`] or [`Joined`]
    /// follow. A refusal ends them early if the request times out.
    pub struct Trying requires count {
        pub count: usize,
    }

    /// The ping results for one member. Each path has a round-trip time or a reason for its failure.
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
        pub why: Option<String>,
    }

    /// One event as a line of JSON. Beside these fields it has those of its kind: `node`, `app`, `handler`, `from`, ….
    pub struct EventLine requires time, level, event, message {
        /// RFC 3339, UTC, with milliseconds; empty as long as the date is not known.
        pub time: String,
        pub level: Word<Level>,
        /// The kind: `node-failed`, `app-up`, `handler-failed`, ….
        pub event: String,
        pub message: String,
    }

    pub struct Members {
        pub members: Vec<Member>,
    }

    pub struct Member {
        pub name: String,
        pub address: String,
        pub state: Word<State>,
        /// Seconds since 1970.
        pub since: u64,
        pub since_secs: u64,
        pub incarnation: u32,
        pub apps: Vec<MemberApp>,
        /// The member's picored version, or `null` if it runs other software.
        pub version: Option<String>,
        /// Set if UDP to or from the member is blocked, so that only TCP or other members reach it.
        pub udp_blocked: bool,
        /// Maintenance that other nodes have set for this member. It applies while they run.
        pub maint: Vec<MaintElsewhere>,
        /// Set for the node that sends this reply.
        pub is_self as "self": bool,
        /// The raw gossip tags.
        pub tags: SortedMap<String, String>,
    }

    pub struct MaintElsewhere {
        /// The node on which the operator ran the command.
        pub held_by: String,
        /// Names of apps, or `*`.
        pub apps: String,
    }

    pub struct MemberApp {
        pub name: String,
        pub state: Word<AppState>,
        pub forced: bool,
    }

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
        pub descriptors: u32,
        pub loop_late: Late,
        /// How much this node doubts its own network (Lifeguard's local health), from 0 (well) to 7.
        pub health_score: u32,
        pub incarnation: u32,
        /// The network's counters. They are sent only with `verbose`.
        pub counters: Option<Counters>,
    }

    pub struct Server {
        pub node: String,
        pub state: Word<State>,
        /// The state of each app as text for people, such as `web down: connection refused`.
        pub apps: Vec<String>,
        /// The apps for which a handler has published it.
        pub published: Vec<String>,
        /// Whether the server could run the shared handlers that publish addresses. It is `null` if there are none.
        pub takes_over: Option<bool>,
        /// Set if all shared handlers that publish addresses have `retest`. They are then tested regularly, so that a wrong
        /// key for the DNS provider would be noticed.
        pub is_retested as "retested": bool,
        /// Why the server could not run the shared handlers that publish addresses.
        pub obstacle: Option<String>,
        /// Set if the server reports heavy packet loss.
        pub packet_loss: bool,
    }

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
        /// Seconds since 1970.
        pub since: u64,
        pub since_secs: u64,
        /// The operator who has set the override, in the format of [`by`].
        pub by: String,
        pub reason: String,
        /// Set if the override belongs to a turn of `maint on --wait` or `maint run`.
        pub turn: bool,
        /// Set if the app was down when the override's turn began.
        pub was_down: bool,
        /// Set if the command of the override's turn has failed.
        pub failed: bool,
    }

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

    pub struct App {
        pub name: String,
        /// [`NOT_SERVED`] for an app that has no checks here, hence no instance.
        pub state: Word<AppState>,
        pub forced: bool,
        /// The time until the override expires, if it does.
        pub forced_for_secs: Option<u64>,
        pub since: u64,
        pub since_secs: u64,
        /// Describes the worst check, such as `2/3 failed: connection refused`.
        pub summary: String,
        /// The desired set. It is `null` while unknown, and no handler runs then.
        pub publish: Option<Vec<String>>,
        /// The safety rule that changed the desired set.
        pub guard: Option<String>,
        /// Whole days until the certificate that an `https` check sees here expires.
        pub certificate_days: Option<u64>,
        /// How the site's release on this server compares with the others, unless it is current. It is not about a standby's
        /// data.
        pub copy: Option<Word<CopyState>>,
        /// For how long at least this server has been unpublished.
        pub unpublished_secs: Option<u64>,
        /// What the last test of the hand-over has found on this server. Older versions send none.
        pub hand_over: Word<Protection>,
        pub instances: Vec<Instance>,
        /// The app's checks. They are sent only with `verbose`.
        pub checks: Vec<Check>,
        /// The state of the app on all servers together. Older versions send none.
        pub site: Word<SiteState>,
    }

    pub struct Instance {
        pub node: String,
        pub member: Word<State>,
        pub state: Word<AppState>,
        pub forced: bool,
        /// How the instance is, such as `well` or `slow`. Older versions send none.
        pub verdict: Word<Verdict>,
        /// Set if the instance could take the answering node's visitors for a turn, either now or after its own maintenance.
        pub relieves: bool,
        /// Set if the answering node's web server may hand its visitors over to this instance now.
        pub takes_over: bool,
        /// Set while it fails some of its checks.
        pub strain: Option<Word<Strain>>,
        /// The other node on which an operator has put this instance into maintenance.
        pub withdrawn_by: Option<String>,
        pub addrs: Vec<String>,
        pub published: bool,
        /// Set if the instance's server has returned, and waits for `hold_up`.
        pub held_out: bool,
        /// The age of a standby's copy of the data, if `copy` is set.
        pub copy_age_secs: Option<u64>,
    }

    pub struct Check {
        /// `tcp 127.0.0.1:80`, `http://127.0.0.1:80/health`, `exec /usr/lib/…`.
        pub target: String,
        pub state: Word<AppState>,
        pub passes: u16,
        pub fails: u16,
        /// The latest check result.
        pub last: Option<String>,
        pub last_passed: Option<bool>,
        pub last_secs_ago: Option<u64>,
    }

    pub struct Handler {
        pub name: String,
        pub app: Option<String>,
        pub mode: Word<Mode>,
        pub place as "where": Word<Where>,
        pub phase: Word<Phase>,
        /// Why the handler is waiting, if it is.
        pub waits: Option<String>,
        /// The node that runs the handler. It is `null` if every node does, or if none can.
        pub runner: Option<String>,
        /// How long this node's desired set has differed from the set that the runner published. Brief
        /// differences are not reported.
        pub differs_for_secs: Option<u64>,
        pub failures_in_a_row: u32,
        /// Set if the handler has failed three times in a row, and no other node has done its work since. It is still
        /// retried.
        pub failing: bool,
        /// Set if the handler does not run here again until a reload.
        pub gave_up: bool,
        pub last_run: Option<LastRun>,
        /// What the handler last said it changed, on whichever node, or why it fails.
        pub said: Option<String>,
        /// What the handler has confirmed. Only a `fence` handler has this field.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub door: Option<Word<Door>>,
    }

    pub struct LastRun {
        pub started: u64,
        pub started_secs_ago: u64,
        /// `null` while it runs.
        pub took_ms: Option<u64>,
        pub ended_secs_ago: Option<u64>,
        /// `exit 0`, `signal 9`, `not started: …`; `null` while it runs.
        pub exit: Option<String>,
        pub ok: bool,
        /// The end of what a failed run has printed. It is sent only with `verbose`.
        pub output: Option<String>,
    }

    pub struct Counters {
        pub packets_in: u64,
        pub packets_out: u64,
        pub bytes_in: u64,
        pub bytes_out: u64,
        pub streams_in: u64,
        pub streams_out: u64,
        pub send_errors: u64,
        /// Invalid packets and streams, by kind.
        pub bad: SortedMap<String, u64>,
        pub not_allowed: u64,
        pub refused: u64,
    }
}

impl Reloaded {
    pub fn sentences(&self) -> Vec<String> {
        let mut lines = Vec::new();
        if !self.changed.is_empty() {
            lines.push(format!("applied changes to {}", self.changed.join(", ")));
        }
        if !self.at_restart.is_empty() {
            lines.push(format!("takes effect at a restart: {}", self.at_restart.join(", ")));
        }
        if lines.is_empty() {
            lines.push("nothing changed".into());
        }
        lines.extend(self.notes.iter().cloned());
        lines
    }
}

impl MemberCounts {
    pub fn by_state(&self) -> [(State, usize); 4] {
        let Self { alive, suspect, failed, left, .. } = *self;
        [(State::Alive, alive), (State::Suspect, suspect), (State::Dead, failed), (State::Left, left)]
    }
}

pub const NOT_SERVED: Word<AppState> = Word::other("none");
pub const FORGOTTEN: Word<State> = Word::other("forgotten");

names! {
    /// What keeps a node from making changes.
    pub enum Block {
        NoQuorum = "no-quorum",
        /// A delay, a suspicion or a probe is not over yet.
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
            _ if reason.is_quorum() => Self::PendingQuorum,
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
        /// Its server does not run, and a running node has the address now.
        Reassigned = "reassigned",
        /// Its server is kept in reserve, or its state as a primary or standby keeps it out of DNS.
        Backup = "backup",
        /// A handler has yet to apply the decision about it.
        Pending = "pending",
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

names! {
    /// How serious an event is.
    pub enum Level {
        Error = "error",
        Warn = "warn",
        Info = "info",
    }
}

impl From<Level> for log::Level {
    fn from(level: Level) -> Self {
        match level {
            Level::Error => Self::Error,
            Level::Warn => Self::Warn,
            Level::Info => Self::Info,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reply_begins_with_ok_and_a_refusal_with_error() {
        assert_eq!(reply_line(&Done { message: "x".into() }), r#"{"ok":true,"message":"x"}"#);
        assert_eq!(error_line("no \"such\" app"), r#"{"error":"no \"such\" app"}"#);
    }

    #[test]
    fn a_status_reads_back_and_an_older_one_with_fewer_fields_too() {
        let status = Status { node: "fra1".into(), apps: vec![App::default()], ..Status::default() };
        let line = reply_line(&status);
        assert_eq!(serde_json::from_str::<Status>(&line).unwrap(), status);
        assert_eq!(serde_json::from_str::<Status>(r#"{"ok":true,"node":"a"}"#).unwrap().node, "a");
    }
}
