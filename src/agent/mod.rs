//! Connects membership, checks, safety rules and delivery. It does no I/O, reads no clock and draws no entropy.
//!
//! The driver creates an [`Agent`] (`start.rs`), tells it what has happened (`handle.rs`), and asks it what to do
//! (`poll.rs`, `action.rs`). If an input has changed anything that matters, the agent runs a pass (`pass.rs`), which goes
//! from the members' tags to the handlers' runs. Begin reading there.
//!
//! `Agent` only wires. Each feature owns its state, gets the [`Facts`] that it reads as arguments, and puts what the driver
//! has to do into the `Outbox`. Only ten files in this folder have methods of `Agent`, and only they ask for a pass.

mod action;
mod addresses;
mod attempts;
mod commands;
mod config;
mod decisions;
mod hand_over;
mod handle;
mod history;
mod home_pages;
mod lateness;
mod logging;
mod members;
mod node_rules;
mod observer;
mod old_copy;
mod overrides;
mod overriding;
mod own_app;
mod pacing;
mod pass;
mod poll;
mod probes;
pub mod reload;
mod requests;
mod roles;
mod setup;
mod start;
pub mod state;
mod status;
mod stopping;
pub(crate) mod tags;

use core::net::{IpAddr, SocketAddr};
use std::rc::Rc;

use crate::delivery::{self, AppDecision, Delivery, HandlerStatus, World};
use crate::membership::{Member, Membership, State, Target};
use crate::rng::Rng;
use crate::tags::Name;
use crate::text::{nearest, typed, visible};
use crate::time::Instant;
use addresses::admission::Admission;
use addresses::own::OwnAddresses;
use addresses::search::AddressSearch;
use attempts::Attempts;
use commands::keys::KeySource;
use commands::pings::OperatorPings;
use commands::shutdown::Shutdown;
use commands::test_handler::HandlerTest;
use hand_over::HandOver;
use hand_over::renewals::Renewals;
use hand_over::web_files::WebFiles;
use history::{Historian, HistoryState};
use home_pages::HomePages;
use lateness::Lateness;
use logging::Outbox;
use logging::events::WallClock;
use logging::transitions::Transitions;
use node_rules::NodeRules;
use overrides::Overrides;
use overriding::{OutSince, OverrideEffects, Overriding};
use own_app::OwnApp;
use pacing::Rest;
use probes::evidence::Evidence;
use roles::jobs::StandbyJobs;
use setup::alarm::SetupAlarm;
use state::StateFile;
use tags::announce::Announcer;

pub use action::{Action, AttemptId, ClientId, HandOverJob, HistoryJob, StandbyJob, UpkeepJob};
pub use config::{AppConfig, Config};
pub use logging::events::log_head;
pub use logging::names::LogEvent;
pub use setup::Setup;

/// The whole daemon without its I/O.
pub struct Agent {
    facts: Facts,
    outbox: Outbox,

    // The apps in this node's configuration.
    apps: Vec<OwnApp>,
    /// Apps that a reload removed. They stay here until their check programs have exited.
    removed_apps: Vec<OwnApp>,
    /// The highest [`OwnApp::number`] that was given out so far.
    last_app_number: usize,
    attempts: Attempts,

    // When a pass runs.
    /// Set when something has changed that apps or handlers may depend on. Most pings do not set it, so they stay cheap.
    needs_pass: bool,
    /// The end of the pause after the last pass. Until then, frequent inputs such as packets start no new pass.
    paused_until: Instant,
    /// How many passes this process has made.
    passes: u64,
    /// Set while this node is in reserve, and lets news about other members wait.
    rest: Option<Rest>,
    lateness: Lateness,

    // The features.
    announcer: Announcer,
    state_file: StateFile,
    history: HistoryState,
    hand_over: HandOver,
    web_files: WebFiles,
    renewals: Renewals,
    standby_jobs: StandbyJobs,
    address_search: AddressSearch,
    home_pages: HomePages,
    transitions: Transitions,
    setup_alarm: SetupAlarm,
    key_source: KeySource,
    overrides: Overrides,
    out_since: OutSince,
    pings: OperatorPings,
    operator: Operator,
    shutdown: Shutdown,

    rng: Rng,
}

/// What every feature may read. Only the agent changes it, or lends a feature the part that is its own.
pub(crate) struct Facts {
    identity: Identity,
    membership: Membership,
    /// The safety rules that decide whether this node may make changes at all.
    rules: NodeRules,
    /// The decisions of the last pass, in the order of the apps.
    decisions: Vec<AppDecision>,
    /// Runs the handlers that carry out the decisions.
    delivery: Delivery,
    /// Converts an [`Instant`], which counts from the start, to Unix time.
    wall: WallClock,
}

/// What the operator's other commands have set, and what the driver has reported for `status`.
#[derive(Default)]
struct Operator {
    /// The clients that wait for the end of the shutdown.
    awaiting_exit: Vec<ClientId>,
    /// The `test-handler` command that is under way.
    test: Option<HandlerTest>,
    /// Set while `log-level` overrides the configured level.
    level_changed: bool,
    /// Set once `picored restart` was accepted.
    asked_for_restart: bool,
    rss_kib: u64,
    /// The number of open file descriptors.
    descriptors: u32,
}

/// The result of a command. The error is the message for the operator.
type CommandResult<T> = Result<T, String>;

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
        &self.facts.membership
    }

    pub fn passes(&self) -> u64 {
        self.passes
    }

    pub fn delivery(&self) -> &Delivery {
        &self.facts.delivery
    }

    /// The settings of the apps that are in effect.
    pub fn app_configs(&self) -> Vec<AppConfig> {
        let config = |own: &OwnApp| AppConfig {
            check: own.checks.config().clone(),
            policy: own.policy.clone(),
            publish: own.publish.clone(),
        };
        self.apps.iter().map(config).collect()
    }

    /// The current settings of a handler, including the values from its secrets file.
    pub fn handler(&self, name: &str) -> Option<&delivery::Config> {
        self.facts.delivery.configs().find(|config| *config.name == *name)
    }

    /// Whether a safety rule keeps this node from making changes.
    pub fn waits(&self) -> bool {
        self.facts.rules.may_act.is_err()
    }
}

/// The features that work on several parts of the agent.
impl Agent {
    fn historian(&mut self) -> Historian<'_> {
        let Self { history, apps, facts, rng, outbox, .. } = self;
        Historian { history, apps, facts, rng, outbox }
    }

    /// Calls `step` with the overrides, and carries out what it asks for.
    fn with_overrides<T>(&mut self, now: Instant, step: impl FnOnce(&mut Overriding<'_>) -> T) -> T {
        let Self { overrides, out_since, apps, facts, outbox, .. } = self;
        let mut overriding =
            Overriding { overrides, out_since, apps, facts, outbox, effects: OverrideEffects::default() };
        let result = step(&mut overriding);
        let effects = overriding.effects;
        self.follow_overrides(now, effects);
        result
    }

    fn follow_overrides(&mut self, now: Instant, effects: OverrideEffects) {
        self.needs_pass |= effects.needs_pass;
        if effects.needs_saving {
            self.state_file.note_change();
        }
        // A join exchanges the member lists, and with them the claim.
        if let (Some(addr), Some(claim)) = (effects.inform, &mut self.overrides.claim) {
            claim.asking = self.facts.membership.join_once(now, &Target::Addr(addr)).map(|id| (id, addr));
        }
    }
}

impl Facts {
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

    /// The members that run picored and have not left, including this node.
    fn servers(&self) -> impl Iterator<Item = &Member> {
        self.membership.members().filter(|it| it.state != State::Left && it.tags().has(Name::Version))
    }

    /// Whether a job has published an address of this server.
    fn is_published(&self) -> bool {
        self.delivery.jobs().any(|(_, job)| job.record().has_address_of(&self.identity.node))
    }

    /// Returns an error message that suggests existing members.
    fn no_such_member(&self, node: &str) -> String {
        const SHOWN_MAX: usize = 10;
        let names = || self.membership.members().map(|member| &*member.name);
        let name = typed(node);
        if let Some(near) = nearest(node, names()) {
            return format!("no member {name}; did you mean {}?", visible(near));
        }
        let mut known: Vec<_> = names().take(SHOWN_MAX).map(visible).collect();
        if names().nth(SHOWN_MAX).is_some() {
            known.push("…".into());
        }
        format!("no member {name}; members: {}", known.join(", "))
    }
}

/// This version, as the tag `v` and `--version` show it.
pub const VERSION: &str = env!("CARGO_PKG_VERSION");

/// Stands in for the peer in log messages when its address is unknown.
const UNKNOWN_SOURCE: SocketAddr = SocketAddr::new(IpAddr::V4(core::net::Ipv4Addr::UNSPECIFIED), 0);

#[cfg(test)]
mod tests;
