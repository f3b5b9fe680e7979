//! Connects membership, checks, safety rules and delivery. It does no I/O, reads no clock and draws no entropy.
//!
//! The driver creates an [`Agent`] (`start.rs`), tells it what has happened (`handle.rs`), and asks it what to do
//! (`poll.rs`, `action.rs`). If an input has changed anything that matters, the agent runs a *pass* (`pass/`), which goes
//! from the members' tags to the handlers' runs. Begin reading there. The six other folders hold the steps of the pass
//! and the operator's commands.

mod action;
mod config;
mod decisions;
mod handle;
mod history;
mod inputs;
mod logging;
mod operator;
pub(crate) mod outputs;
mod pass;
mod poll;
mod start;
#[cfg(test)]
mod tests;

use core::net::{IpAddr, SocketAddr};
use std::collections::VecDeque;
use std::rc::Rc;

use crate::delivery::{AppDecision, Delivery, HandlerStatus, World};
use crate::membership::{Member, Membership};
use crate::rng::Rng;
use crate::time::Instant;
use decisions::rule_state::NodeRules;
use history::HistoryState;
use inputs::admission::Admission;
use inputs::attempts::Attempts;
use inputs::changing_address::AddressSearch;
use inputs::evidence::Evidence;
use inputs::lateness::Lateness;
use inputs::own_addresses::OwnAddresses;
use inputs::own_app::OwnApp;
use inputs::renewals::Renewals;
use inputs::setup_alarm::SetupAlarm;
use inputs::standby_jobs::StandbyJobs;
use inputs::transitions::Transitions;
use logging::events::{RecentEvents, WallClock};
use logging::throttle::LogThrottle;
use operator::Operator;
use operator::keys::KeySource;
use operator::shutdown::Shutdown;
use outputs::hand_over::HandOver;
use outputs::state::StateFile;
use outputs::web_files::WebFiles;

pub use action::{Action, AttemptId, ClientId, HandOverJob, HistoryJob, StandbyJob, UpkeepJob};
pub use config::{AppConfig, Config};
pub use inputs::setup::Setup;
pub use logging::events::log_head;
pub use logging::names::LogEvent;
pub use operator::reload;
pub use outputs::state;

/// The whole daemon without its I/O.
pub struct Agent {
    // This node and its cluster.
    identity: Identity,
    membership: Membership,
    /// Where the gossip keys are stored.
    key_source: KeySource,

    // The apps in this node's configuration.
    apps: Vec<OwnApp>,
    /// Apps that a reload removed. They stay here until their check programs have exited.
    removed_apps: Vec<OwnApp>,
    /// The highest [`OwnApp::number`] that was given out so far.
    last_app_number: usize,
    /// The executions of checks and probes that the driver is carrying out.
    attempts: Attempts,

    // The pass and its results.
    /// Set when something has changed that apps or handlers may depend on. Most pings do not set it, so they stay cheap.
    needs_pass: bool,
    /// The end of the pause after the last pass. Until then, frequent inputs such as packets start no new pass.
    paused_until: Instant,
    /// How many passes this process has made.
    passes: u64,
    /// Set while this node is in reserve, and lets news about other members wait.
    rest: Option<pass::Rest>,
    /// The safety rules that decide whether this node may make changes at all.
    rules: NodeRules,
    /// The decisions of the last pass, in the order of `apps`.
    decisions: Vec<AppDecision>,
    /// Runs the handlers that carry out the decisions.
    delivery: Delivery,

    // What the agent tells others.
    /// The actions that the driver has not polled yet.
    actions: VecDeque<Action>,
    /// The encoded tags that this node last gave to gossip.
    announced_meta: Vec<u8>,
    /// When a minor change of the tags, which was held back, will be announced.
    minor_tags_due: Option<Instant>,
    /// When the state file is written, and whether that works.
    state_file: StateFile,
    /// The history of uptime.
    history: HistoryState,
    /// The schedule of the children that write the marks and test the hand-over.
    hand_over: HandOver,
    /// The schedule of the children that look after the data of primaries and standbys.
    standby_jobs: StandbyJobs,
    address_search: AddressSearch,
    web_files: WebFiles,

    // Events and alarms.
    /// The last known state of each instance, from which its changes are found.
    transitions: Transitions,
    /// The alarm that the servers' configuration files differ.
    setup_alarm: SetupAlarm,
    /// The alarm that certificates would fail to renew.
    renewals: Renewals,
    /// The last events, for `picored events`.
    events: RecentEvents,
    /// Holds back the messages that could flood the log.
    log_throttle: LogThrottle,

    // The operator's commands.
    operator: Operator,
    shutdown: Shutdown,

    // Time and randomness.
    started: Instant,
    /// Converts an [`Instant`], which counts from the start, to Unix time.
    wall: WallClock,
    /// Notices when the process has stalled.
    lateness: Lateness,
    rng: Rng,
}

/// This node's configured name, addresses and tags.
pub(crate) struct Identity {
    node: Rc<str>,
    cluster: Box<str>,
    /// The address at which the other nodes reach this one.
    advertise: SocketAddr,
    /// The addresses to publish for this node. If empty, the address of `advertise` is used.
    publish: Vec<IpAddr>,
    /// The first address in `publish`, if it stands for a host name and so may change.
    changing_address: Option<IpAddr>,
    /// The operator's own tags.
    tags: Vec<(Box<str>, Box<str>)>,
    /// A summary of the settings that must be the same on all servers.
    setup: Option<Setup>,
    /// Which of the published addresses this machine has, and which it has lost.
    addresses: OwnAddresses,
    /// A random number in the tag `t.start`, by which the other nodes see that this one has started again.
    start: u16,
    /// The number of the last release that this server got from `scripts/deploy`, or 0 if it has had none.
    release: u64,
    /// Whether this server may be published. A new one waits until another server has reached its web port.
    admission: Admission,
}

/// Getters for the driver and tests. Operators use the control socket.
impl Agent {
    pub fn membership(&self) -> &Membership {
        &self.membership
    }

    pub fn passes(&self) -> u64 {
        self.passes
    }

    pub fn delivery(&self) -> &Delivery {
        &self.delivery
    }

    /// Whether a safety rule keeps this node from making changes.
    pub fn waits(&self) -> bool {
        self.rules.may_act.is_err()
    }
}

/// Read-only views, which the steps of the pass and the replies to commands share.
impl Agent {
    /// Returns delivery's input, with the decisions of the last pass.
    fn world<'a>(&'a self, now: Instant, members: &'a [&'a Member]) -> World<'a> {
        let unix_now = self.wall.unix_secs(now);
        self.rules.world(&self.identity, unix_now, members, &self.decisions)
    }

    /// The status of each handler's jobs.
    fn handlers(&self, now: Instant) -> Vec<HandlerStatus<'_>> {
        let members: Vec<&Member> = self.membership.members().collect();
        self.delivery.status(&self.world(now, &members))
    }

    /// What the safety rules may read about the other members.
    fn evidence(&self, now: Instant) -> Evidence<'_> {
        Evidence { now, me: &self.identity.node, membership: &self.membership, rules: &self.rules }
    }
}

/// This version, as the tag `v` and `--version` show it.
pub const VERSION: &str = env!("CARGO_PKG_VERSION");

/// Stands in for the peer in log messages when its address is unknown.
const UNKNOWN_SOURCE: SocketAddr = SocketAddr::new(IpAddr::V4(core::net::Ipv4Addr::UNSPECIFIED), 0);
