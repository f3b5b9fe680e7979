//! Connects membership, checks, safety rules and delivery. The driver reports inputs and polls for actions. The agent
//! does no I/O, reads no clock and draws no entropy.
//!
//! Start with `pass`, which runs after every input. The folders hold the six kinds of work in it.

mod decisions;
mod history;
mod inputs;
mod logging;
mod operator;
pub(crate) mod outputs;
mod pass;
#[cfg(test)]
mod tests;

use core::net::{IpAddr, SocketAddr};
use core::time::Duration;
use std::collections::VecDeque;
use std::rc::Rc;

use crate::check::attempt::{Exit, Outcome, Target};
use crate::collections::queue;
use crate::delivery::{AppDecision, Delivery, HandlerStatus, MemberEvent, Run, RunId, Signal, World};
use crate::history::Page;
use crate::membership::{Member, Membership, QueryId, ResolveId, SendError, StreamEvent, StreamId, stamp};
use crate::rng::{Rng, Seed};
use crate::text::escape_controls;
use crate::time::{Date, Instant, earliest};
use crate::wire::crypt::KeyRing;
use crate::{check, delivery, membership, safety};
use decisions::rule_state::NodeRules;
pub use history::HistoryJob;
use inputs::admission::Admission;
use inputs::attempts::Attempts;
use inputs::evidence::Evidence;
use inputs::lateness::Lateness;
use inputs::own_addresses::OwnAddresses;
use inputs::own_app::OwnApp;
use inputs::renewals::Renewals;
pub use inputs::roles::StandbyJob;
use inputs::roles::StandbyJobs;
pub use inputs::setup::Setup;
use inputs::setup::SetupAlarm;
use inputs::transitions::Transitions;
use logging::event_text;
pub use logging::events::log_head;
use logging::events::{RecentEvents, WallClock};
pub use logging::names::LogEvent;
use logging::throttle::LogThrottle;
use operator::overrides::Overrides;
pub use operator::reload;
use operator::shutdown::Shutdown;
use operator::{Operator, keys};
use outputs::hand_over::HandOver;
pub use outputs::hand_over::HandOverJob;
pub use outputs::state;
use outputs::state::Saved;
use outputs::tags;

/// The agent's validated configuration.
#[derive(Clone, PartialEq)]
pub struct Config {
    pub membership: membership::Config,
    pub apps: Vec<AppConfig>,
    pub handlers: Vec<delivery::Config>,
    pub safety: safety::Config,
    /// The addresses to publish for this node. If empty, the advertised address is used.
    pub publish: Vec<IpAddr>,
    /// The operator's own tags.
    pub tags: Vec<(Box<str>, Box<str>)>,
    /// The file that holds the gossip keys. `None` if they are in the configuration itself, or if there are none.
    pub keys_file: Option<Box<str>>,
    pub status_page: Option<Page>,
    /// A summary of the settings that must be the same on all servers. `None` if the file has no `nodes`.
    pub setup: Option<Setup>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct AppConfig {
    pub check: check::Config,
    pub policy: safety::AppPolicy,
    /// The addresses to publish for this app. If empty, the node's `publish` is used.
    pub publish: Vec<IpAddr>,
}

/// This version, as the tag `v` and `--version` show it.
pub const VERSION: &str = env!("CARGO_PKG_VERSION");

pub type AttemptId = u32;
pub type ClientId = u32;

/// What the driver should do.
#[derive(Clone, Debug, PartialEq)]
pub enum Action {
    /// Streams and look-ups.
    Membership(membership::Action),
    /// Start the attempt and call `handle_attempt`, also if it cannot be started. The agent aborts it after `timeout`.
    Attempt { id: AttemptId, target: Target, timeout: Duration },
    /// Close a connection without reporting it. Send TERM to a child's process group and report its exit.
    AttemptAbort { id: AttemptId },
    /// Send KILL to the process group of a child that ignored TERM.
    AttemptKill { id: AttemptId },
    /// Start the handler, and call `handle_exit` when it ends.
    Run { id: RunId, run: Box<Run> },
    /// Send a signal to the process group of a running handler.
    Signal { id: RunId, signal: Signal },
    /// Send one JSON line to a control client. If `last` is set, close the connection afterwards.
    Reply { client: ClientId, line: String, last: bool },
    /// One line for the log: `event=… key=value …` and a sentence.
    Log { level: log::Level, line: String },
    /// Write the key file, unless it holds something other than `keys` or `known`. Then call `handle_keys_written`.
    WriteKeys { id: QueryId, path: Box<str>, keys: KeyRing, known: KeyRing },
    /// Read the configuration and call `handle_reload` with this client.
    Reload { client: ClientId },
    /// Set the log level.
    LogLevel { level: log::LevelFilter },
    /// Write the state file and call `handle_persisted`. This action precedes any run that the file records.
    Persist { text: String },
    /// Start a child with this input, and call `handle_history`.
    History { job: HistoryJob, input: String },
    /// Start the child that asks the name servers, and call `handle_audit`.
    Audit { questions: String },
    /// Start a child with this input, and call `handle_hand_over`.
    HandOver { job: HandOverJob, input: String },
    /// Start a child, and call `handle_standby_job`.
    Standby { job: StandbyJob },
    /// Restart in place. Only the operator's restart executes the program that is now on disk.
    Restart { by_operator: bool },
    /// Exit the process.
    Exit { code: u8 },
}

/// The whole daemon without its I/O.
///
/// Each input is applied between `begin` and `finish`. The sets are decided again only if the input set `dirty`, which
/// keeps pings cheap.
pub struct Agent {
    identity: Identity,
    membership: Membership,
    apps: Vec<OwnApp>,
    /// Apps that a reload removed. They stay here until their check programs have exited.
    removed_apps: Vec<OwnApp>,
    /// The highest [`OwnApp::number`] that was given out so far.
    last_app_number: usize,
    delivery: Delivery,
    attempts: Attempts,
    key_source: keys::KeySource,

    /// The decisions of the last pass, in the order of `apps`.
    decisions: Vec<AppDecision>,
    rules: NodeRules,
    /// Set when something has changed that apps or handlers may depend on, so that a pass is due.
    dirty: bool,
    /// The end of the pause after the last pass. Until then, frequent inputs such as packets start no new pass.
    rests_until: Instant,
    /// The metadata that this node last announced.
    meta: Vec<u8>,
    transitions: Transitions,
    shutdown: Shutdown,
    store: state::StateFile,
    history: history::HistoryState,
    hand_over: HandOver,
    setup_alarm: SetupAlarm,
    renewals: Renewals,
    standby_jobs: StandbyJobs,

    actions: VecDeque<Action>,
    events: RecentEvents,
    log_throttle: LogThrottle,
    operator: Operator,

    rng: Rng,
    started: Instant,
    wall: WallClock,
    lateness: Lateness,
}

/// This node's configured name, addresses and tags.
pub(crate) struct Identity {
    node: Rc<str>,
    cluster: Box<str>,
    advertise: SocketAddr,
    publish: Vec<IpAddr>,
    tags: Vec<(Box<str>, Box<str>)>,
    setup: Option<Setup>,
    addresses: OwnAddresses,
    /// The random value of the tag `t.start`.
    start: u16,
    /// The last release that this server got from `scripts/deploy`, or 0.
    release: u64,
    /// Whether this server may be published. A new one waits until another server has reached its web port.
    admission: Admission,
}

impl Agent {
    pub fn new(config: Config, seed: Seed, now: Instant) -> Self {
        Self::assemble(config, seed, now, Duration::ZERO, None, false).start(now, None)
    }

    /// Creates an agent that restores `saved` and maintains a state file. `unix` is the current Unix time.
    pub fn with_state(
        config: Config,
        seed: Seed,
        now: Instant,
        unix: Duration,
        mut saved: Option<Saved>,
    ) -> Self {
        let is_newcomer = saved.as_ref().is_some_and(|saved| saved.is_newcomer);
        saved = saved.filter(|saved| !saved.is_placeholder());
        let is_foreign = saved.as_ref().is_some_and(|saved| saved.is_of_another_cluster(&config.membership));
        if is_foreign {
            saved = None;
        }

        let mut agent = Self::assemble(config, seed, now, unix, saved.as_mut(), is_newcomer);
        agent.store = state::StateFile::new(now);
        agent.wall.set(now, unix);
        if is_foreign {
            agent.emit(event_text::state_of_another_cluster(now));
        }
        agent.start(now, saved)
    }

    /// Builds the parts. Takes delivery's state, the overrides and the voters out of `saved`.
    fn assemble(
        config: Config,
        seed: Seed,
        now: Instant,
        unix: Duration,
        saved: Option<&mut Saved>,
        is_newcomer: bool,
    ) -> Self {
        let mut rng = Rng::new(seed.rng);
        let apps = config.apps.into_iter().enumerate();
        let apps: Vec<OwnApp> = apps.map(|(number, app)| OwnApp::new(number, app, &mut rng, now)).collect();
        let identity = Identity {
            node: config.membership.node.clone(),
            cluster: config.membership.cluster.clone(),
            advertise: config.membership.advertise,
            publish: config.publish,
            tags: config.tags,
            setup: config.setup,
            addresses: OwnAddresses::default(),
            start: seed.rng as u16,
            release: saved.as_ref().and_then(|saved| saved.release).unwrap_or(0),
            admission: if is_newcomer { Admission::Awaited } else { Admission::Granted },
        };
        let key_source = keys::KeySource { file: config.keys_file, stored: config.membership.keys.clone() };
        let mut delivery = Delivery::new(identity.node.clone(), &config.handlers, rng.next_u64(), now);
        let (mut overrides, mut voters) = (Overrides::default(), safety::Saved::default());
        if let Some(saved) = saved {
            // The first tags must already include the restored records and overrides.
            saved.keep_for(&identity.node);
            delivery.restore(now, unix.as_secs(), core::mem::take(&mut saved.delivery));
            overrides = Overrides::restore(now, Date::new(now, unix), core::mem::take(&mut saved.overrides));
            voters = core::mem::take(&mut saved.safety);
        }
        let rules = NodeRules::new(config.safety, &config.membership, voters, now);
        let tags::Encoded { meta, long, .. } =
            tags::own(&identity, &apps, &delivery, &overrides, &[], false).encode(&[]);
        let operator = Operator { overrides, ..Operator::default() };
        let seed = Seed { rng: rng.next_u64(), nonce: seed.nonce };
        let mut membership = Membership::new(config.membership, &meta, seed, now);
        membership.set_meta(now, &meta, &long);
        Self {
            membership,
            identity,
            last_app_number: apps.len(),
            apps,
            removed_apps: Vec::new(),
            delivery,
            attempts: Attempts::default(),
            key_source,
            decisions: Vec::new(),
            rules,
            dirty: true,
            rests_until: now,
            meta,
            transitions: Transitions::default(),
            shutdown: Shutdown::NotRequested,
            store: state::StateFile::default(),
            history: history::HistoryState::new(config.status_page, now, unix),
            hand_over: HandOver::new(now),
            setup_alarm: SetupAlarm::default(),
            renewals: Renewals::default(),
            standby_jobs: StandbyJobs::default(),
            actions: VecDeque::new(),
            events: RecentEvents::default(),
            log_throttle: LogThrottle::default(),
            operator,
            rng,
            started: now,
            wall: WallClock::default(),
            lateness: Lateness::default(),
        }
    }

    /// Logs the start, restores the rest of `saved` and runs the first pass.
    fn start(mut self, now: Instant, saved: Option<Saved>) -> Self {
        let (handlers, keys) = (self.delivery.configs().count(), self.membership.keys().keys.len());
        self.emit(event_text::started(now, &self.identity, self.apps.len(), handlers, keys));
        // Only a restart in place saves `acts_since`. After any other start, the server may have missed a release.
        let is_in_place = saved.as_ref().is_some_and(|saved| saved.acts_since.is_some());
        if let Some(saved) = saved {
            self.restore(now, saved);
        }
        if !is_in_place {
            for own in &mut self.apps {
                own.copy.handle_start(now);
            }
        }
        let node = self.identity.node.clone();
        self.delivery.handle_member(now, MemberEvent::Join, &node, self.membership.member(&node));
        self.drop_orphaned_overrides(now);
        self.apply_overrides(now);
        self.finish(now);
        self
    }

    // Inputs.
    /// Takes the Unix time at `now`. The driver reports it at the start and periodically.
    pub fn handle_wall_clock(&mut self, now: Instant, unix: Duration) {
        let before = self.wall.unix(now).map(stamp);
        if self.wall.unix(now).is_some_and(|known| known.abs_diff(unix).as_secs() > 0) {
            self.history.clock_set_at = now;
        }
        let has_jumped = self.wall.set(now, unix);
        // The dates in the state file or its own timestamp have changed.
        if has_jumped || before != Some(stamp(unix)) {
            self.store.note_change();
        }
    }
    pub fn handle_packet(&mut self, now: Instant, from: SocketAddr, packet: &mut [u8]) {
        self.begin(now);
        self.membership.handle_packet(now, from, packet);
        self.log_bad_input(now, from);
        self.finish_frequent(now);
    }
    pub fn handle_send_error(&mut self, now: Instant, to: SocketAddr, error: SendError) {
        self.begin(now);
        self.membership.handle_send_error(now, to, error);
        self.update_self_check(now);
        self.log_bad_input(now, to);
        self.finish(now);
    }
    pub fn accept_stream(&mut self, now: Instant, from: SocketAddr) -> Option<StreamId> {
        self.begin(now);
        let id = self.membership.accept_stream(now, from);
        self.log_bad_input(now, from);
        self.finish_frequent(now);
        id
    }
    /// Reports an incoming connection that the driver has refused because it has no room for it.
    pub fn refuse_stream(&mut self, now: Instant, from: SocketAddr) {
        self.begin(now);
        self.membership.refuse_stream(from);
        self.log_bad_input(now, from);
        self.finish(now);
    }
    pub fn handle_stream(&mut self, now: Instant, id: StreamId, event: StreamEvent<'_>) {
        self.begin(now);
        let from = self.membership.stream_peer(id).unwrap_or(UNKNOWN_SOURCE); // before it is closed
        self.membership.handle_stream(now, id, event);
        self.log_bad_input(now, from);
        self.finish_frequent(now);
    }
    pub fn handle_resolved(&mut self, now: Instant, id: ResolveId, addresses: &[IpAddr], error: &str) {
        self.begin(now);
        self.membership.handle_resolved(now, id, addresses, error);
        self.dirty = true; // the quorum rule may probe these addresses
        self.finish(now);
    }
    pub fn handle_attempt(&mut self, now: Instant, id: AttemptId, outcome: Outcome) {
        self.begin(now);
        if let Some(owner) = self.attempts.end(id) {
            self.attempt_ended(now, owner, outcome);
        }
        self.finish_frequent(now);
    }
    /// Takes the answer to [`Agent::poll_listener`]: whether a socket on this machine listens at `addr`.
    pub fn handle_listener(&mut self, now: Instant, addr: SocketAddr, exists: bool) {
        self.begin(now);
        self.note_listener(now, addr, exists);
        for (place, own) in (0..).zip(&mut self.apps) {
            own.app.handle_listener(now, addr, exists, EARLY_CHECKS_APART * place);
        }
        self.finish_frequent(now);
    }
    /// A handler's run ended; `output` is the end of what it printed.
    pub fn handle_exit(&mut self, now: Instant, id: RunId, exit: Exit, output: &[u8]) {
        self.begin(now);
        match self.operator.test.take_if(|test| test.id == id) {
            Some(test) => self.end_test(now, test, &exit, output),
            None => self.delivery.handle_exit(now, id, exit, output),
        }
        self.dirty = true;
        self.finish_frequent(now);
    }
    /// Takes the output of [`Action::Audit`], which is empty if the child has failed.
    pub fn handle_audit(&mut self, now: Instant, output: &str) {
        self.begin(now);
        self.delivery.handle_audit(now, output);
        self.dirty = true;
        self.finish_frequent(now);
    }
    /// Takes the output of [`Action::HandOver`], or `None` if the child has failed.
    pub fn handle_hand_over(&mut self, now: Instant, job: HandOverJob, output: Option<&str>) {
        self.begin(now);
        self.hand_over.handle_end(now, job, output, &mut self.apps);
        if let (HandOverJob::Prove, Some(output)) = (job, output) {
            self.renewals.handle_test(output);
        }
        self.dirty = true;
        self.finish_frequent(now);
    }
    /// A line from a client of the control socket, without its newline.
    pub fn handle_request(&mut self, now: Instant, client: ClientId, line: &[u8]) {
        self.handle_request_by(now, client, None, line);
    }
    /// Like [`Agent::handle_request`], with the client's uid as the kernel reports it.
    pub fn handle_request_by(&mut self, now: Instant, client: ClientId, uid: Option<u32>, line: &[u8]) {
        self.begin(now);
        self.answer(now, client, uid, line);
        self.finish(now);
    }
    pub fn handle_client_gone(&mut self, client: ClientId) {
        self.operator.followers.retain(|&follower| follower != client);
        self.operator.awaiting_exit.retain(|&waiting| waiting != client);
        self.cancel_pings(client);
    }
    /// Takes the process's resource usage, for `status`.
    pub fn handle_usage(&mut self, rss_kib: u64, descriptors: u32) {
        (self.operator.rss_kib, self.operator.descriptors) = (rss_kib, descriptors);
    }
    pub fn handle_timeout(&mut self, now: Instant) {
        self.begin(now);
        let is_due = |deadline: Option<Instant>| deadline.is_some_and(|at| at <= now);
        if is_due(self.membership.next_deadline()) {
            self.membership.handle_timeout(now);
            self.log_bad_input(now, UNKNOWN_SOURCE);
        }
        let apps = self.apps.iter_mut().chain(&mut self.removed_apps);
        for own in apps.filter(|own| is_due(own.app.next_deadline())) {
            own.app.handle_timeout(now);
        }
        self.drain_checks();
        self.sample_failures(now);
        self.expire_overrides(now);
        self.dirty |= is_due(self.next_pass());
        self.update_self_check(now);
        while let Some(event) = self.log_throttle.poll(now) {
            self.log(&event);
        }
        self.finish_frequent(now);
    }

    // Commands.
    /// Exits without leaving the cluster. Waits for running handlers and starts no new ones.
    pub fn stop(&mut self, now: Instant) {
        self.begin(now);
        self.begin_stop(now);
        self.finish(now);
    }
    /// Stops like [`Agent::stop`], then starts the running program again. Fails if the agent is already stopping or
    /// leaving, or if the keys in use are not stored.
    pub fn restart(&mut self, now: Instant) -> Result<(), String> {
        self.begin(now);
        let begun = self.begin_restart(now);
        self.finish(now);
        begun
    }
    /// Leaves the cluster, then exits.
    pub fn leave(&mut self, now: Instant) {
        self.begin(now);
        let _ = self.begin_leave(now);
        self.finish(now);
    }

    /// Call this after a suspension, because the machine may have been cloned. See [`Membership::renew_nonces`].
    pub fn renew_nonces(&mut self, start: [u8; 12]) {
        self.membership.renew_nonces(start);
    }

    // Outputs. After any call above, drain both until they return `None`.
    pub fn poll_transmit(&mut self, now: Instant, buf: &mut Vec<u8>) -> Option<SocketAddr> {
        self.membership.poll_transmit(now, buf)
    }
    pub fn poll_action(&mut self) -> Option<Action> {
        let mut action = queue::pop(&mut self.actions);
        if let Some(Action::Reply { line, .. }) = &mut action {
            escape_controls(line);
        }
        action.or_else(|| self.membership.poll_action().map(Action::Membership))
    }
    /// Returns an address to look up for [`Agent::handle_listener`]. A driver that cannot do that need not call this.
    pub fn poll_listener(&self, now: Instant) -> Option<SocketAddr> {
        self.apps.iter().find_map(|own| own.app.poll_listener(now))
    }
    /// Returns delivery's input, with the decisions of the last pass.
    fn world<'a>(&'a self, now: Instant, members: &'a [&'a Member]) -> World<'a> {
        let unix_now = self.wall.unix_secs(now);
        self.rules.world(&self.identity, unix_now, members, &self.decisions)
    }

    fn handlers(&self, now: Instant) -> Vec<HandlerStatus<'_>> {
        let members: Vec<&Member> = self.membership.members().collect();
        self.delivery.status(&self.world(now, &members))
    }

    fn evidence(&self, now: Instant) -> Evidence<'_> {
        Evidence { now, me: &self.identity.node, membership: &self.membership, rules: &self.rules }
    }

    // For the driver and tests; operators use the control socket.
    pub fn membership(&self) -> &Membership {
        &self.membership
    }
    pub fn delivery(&self) -> &Delivery {
        &self.delivery
    }

    /// Whether a safety rule keeps this node from making changes.
    pub fn waits(&self) -> bool {
        self.rules.may_act.is_err()
    }

    pub fn next_deadline(&self) -> Option<Instant> {
        let apps = self.apps.iter().chain(&self.removed_apps);
        let checks = earliest(apps.map(|own| own.app.next_deadline()));
        let overdue_pass = if self.dirty { Some(self.lateness.last_input) } else { None };
        let pass = earliest([overdue_pass, self.next_pass()]);
        let deadline = earliest([
            self.membership.next_deadline(),
            checks,
            pass.map(|at| at.max(self.rests_until)),
            self.shutdown.deadline(),
            self.log_throttle.next_deadline(),
            self.operator.pings.deadline(),
            self.store.deadline(),
            self.history_deadline(),
            self.operator.overrides.deadline(),
        ]);
        self.lateness.deadline.set(deadline);
        deadline
    }

    /// When a pass is due without any input.
    fn next_pass(&self) -> Option<Instant> {
        let watch = self.membership.next_watch_round();
        earliest([
            self.delivery.next_deadline(),
            self.rules.next_deadline(),
            earliest(self.decisions.iter().flat_map(|app| &app.differing).map(|(_, job)| job.until)),
            earliest(self.decisions.iter().map(|app| app.overall.until)),
            earliest(self.apps.iter().flat_map(|own| [own.copy.deadline(), own.standing.next_deadline()])),
            watch,
            self.history.next_pass,
            self.hand_over.next_deadline(),
            self.setup_alarm.next_deadline(),
            self.roles_deadline(),
        ])
    }
}

/// The gap between the apps' early checks, so that a web server that has just started does not get them all at once.
const EARLY_CHECKS_APART: Duration = Duration::from_millis(15);
/// Stands in for the peer in log messages when its address is unknown.
const UNKNOWN_SOURCE: SocketAddr = SocketAddr::new(IpAddr::V4(core::net::Ipv4Addr::UNSPECIFIED), 0);
