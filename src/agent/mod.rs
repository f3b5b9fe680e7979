//! All of it joined: what happened goes in, what to do comes out. No I/O, no clock, no entropy.

mod attempts;
mod decide;
mod event_text;
pub mod events;
mod keys;
mod lateness;
mod log_throttle;
mod logging;
mod members;
mod node_rules;
mod operator;
mod overrides;
mod own_app;
mod probes;
pub mod reload;
mod shutdown;
mod similar_names;
pub mod state;
mod tags;
#[cfg(test)]
mod tests;
mod transitions;
mod turn;
mod witness;

use core::net::{IpAddr, SocketAddr};
use core::time::Duration;
use std::collections::VecDeque;
use std::rc::Rc;

use crate::check::attempt::{Exit, Outcome, Target};
use crate::control::text::escape_controls;
use crate::delivery::{AppDecision, Delivery, MemberEvent, Run, RunId, Signal, World};
use crate::membership::{Member, Membership, QueryId, ResolveId, SendError, StreamEvent, StreamId, stamp};
use crate::rng::{Rng, Seed};
use crate::time::{Date, Instant, earliest};
use crate::wire::crypt::KeyRing;
use crate::{check, delivery, membership, queue, safety};
use attempts::Attempts;
use events::{RecentEvents, WallClock};
use lateness::Lateness;
use log_throttle::LogThrottle;
use node_rules::NodeRules;
use operator::Operator;
use overrides::Overrides;
use own_app::OwnApp;
use shutdown::Shutdown;
use transitions::Transitions;

/// Everything that the agent needs to know, checked.
#[derive(Clone)]
pub struct Config {
    pub membership: membership::Config,
    pub apps: Vec<AppConfig>,
    pub handlers: Vec<delivery::Config>,
    pub safety: safety::Config,
    /// This node's addresses for handlers; empty: the advertised one.
    pub publish: Vec<IpAddr>,
    /// The operator's own tags.
    pub tags: Vec<(Box<str>, Box<str>)>,
    /// Where the gossip keys are kept; `None`: in the configuration itself, or there are none.
    pub keys_file: Option<Box<str>>,
}

/// One app of the file.
#[derive(Clone, Debug, PartialEq)]
pub struct AppConfig {
    pub check: check::Config,
    pub policy: safety::AppPolicy,
    /// Overrides the node's `publish`; empty: does not.
    pub publish: Vec<IpAddr>,
}

pub type AttemptId = u32;
pub type ClientId = u32;

/// What the driver should do.
#[derive(Clone, Debug, PartialEq)]
pub enum Action {
    /// Streams and look-ups.
    Membership(membership::Action),
    /// Try it; answer with `handle_attempt`. One that cannot be started fails at once.
    Attempt {
        id: AttemptId,
        target: Target,
    },
    /// Give it up: close the connection and answer nothing; a child gets TERM (its group) and is answered when it ended.
    AttemptAbort {
        id: AttemptId,
    },
    /// A child that did not go gets KILL (its group).
    AttemptKill {
        id: AttemptId,
    },
    /// Start it; answer with `handle_exit`.
    Run {
        id: RunId,
        run: Box<Run>,
    },
    Signal {
        id: RunId,
        signal: Signal,
    },
    /// One JSON line for a client of the control socket; `last`: close afterwards.
    Reply {
        client: ClientId,
        line: String,
        last: bool,
    },
    /// One line for the log: `event=… key=value …` and a sentence.
    Log {
        level: log::Level,
        line: String,
    },
    /// Write the gossip keys to their file unless it holds others than these and those `known` to be there; answer
    /// with `handle_keys_written`.
    WriteKeys {
        id: QueryId,
        path: Box<str>,
        keys: KeyRing,
        known: KeyRing,
    },
    /// Open the log anew and read the configuration; answer with `handle_reload`, for this client.
    Reload {
        client: ClientId,
    },
    /// Log what is of this level or more serious.
    LogLevel {
        level: log::LevelFilter,
    },
    /// Write the state file; answer with `handle_persisted`. Comes before a run that it must know of.
    Persist {
        text: String,
    },
    /// The process replaces itself by the program that is now on disk.
    Restart,
    /// The process ends, with this exit code.
    Exit {
        code: u8,
    },
}

/// The whole program less the operating system.
///
/// One input: note how late it comes, apply it, take up what it changed ([`Agent::finish`]). Only what matters to an
/// app or a handler makes the agent look at the apps again, so a ping costs nothing.
pub struct Agent {
    identity: Identity,
    membership: Membership,
    apps: Vec<OwnApp>,
    /// Apps that a reload took away, until the programs of their checks have ended.
    retired: Vec<OwnApp>,
    /// The last [`OwnApp::number`].
    numbers: usize,
    delivery: Delivery,
    attempts: Attempts,
    key_source: keys::KeySource,

    /// What the gates make of each app, in the order of `apps`; of the last look.
    decisions: Vec<AppDecision>,
    rules: NodeRules,
    /// Something changed that apps or handlers may depend on.
    dirty: bool,
    /// Own metadata as the members know it.
    meta: Vec<u8>,
    transitions: Transitions,
    shutdown: Shutdown,
    store: state::Store,

    actions: VecDeque<Action>,
    events: RecentEvents,
    log_throttle: LogThrottle,
    operator: Operator,

    rng: Rng,
    started: Instant,
    wall: WallClock,
    lateness: Lateness,
}

/// What the configuration says of this node.
pub(crate) struct Identity {
    node: Rc<str>,
    cluster: Box<str>,
    advertise: SocketAddr,
    publish: Vec<IpAddr>,
    tags: Vec<(Box<str>, Box<str>)>,
}

impl Agent {
    pub fn new(config: Config, seed: Seed, now: Instant) -> Self {
        Self::assemble(config, seed, now, Duration::ZERO, None).start(now, None)
    }

    /// With what the state file holds, and keeping it up to date. `unix`: since 1970, for what in it has an age.
    pub fn with_state(
        config: Config,
        seed: Seed,
        now: Instant,
        unix: Duration,
        mut saved: Option<state::Saved>,
    ) -> Self {
        let mut agent = Self::assemble(config, seed, now, unix, saved.as_mut());
        agent.store = state::Store::new(now);
        agent.wall.set(now, unix);
        agent.start(now, saved)
    }

    /// Builds the parts. Takes delivery's state, the overrides and the voters out of `saved`.
    fn assemble(
        config: Config,
        seed: Seed,
        now: Instant,
        unix: Duration,
        saved: Option<&mut state::Saved>,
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
        };
        let key_source = keys::KeySource::new(config.keys_file, &config.membership.keys);
        let mut delivery = Delivery::new(identity.node.clone(), &config.handlers, rng.next_u64(), now);
        let (mut overrides, mut voters) = (Overrides::default(), safety::Saved::default());
        if let Some(saved) = saved {
            // Before the own tags are shown for the first time: they say what was told, and what persons said.
            saved.keep_for(&identity.node);
            delivery.restore(now, unix.as_secs(), core::mem::take(&mut saved.delivery));
            overrides = Overrides::restore(now, Date::new(now, unix), core::mem::take(&mut saved.overrides));
            voters = core::mem::take(&mut saved.safety);
        }
        let rules = NodeRules::new(config.safety, &config.membership, voters, now);
        let meta = tags::own_meta(&identity, &apps, &delivery, &overrides, false).bytes;
        let operator = Operator { overrides, ..Operator::default() };
        let seed = Seed { rng: rng.next_u64(), nonce: seed.nonce };
        Self {
            membership: Membership::new(config.membership, &meta, seed, now),
            identity,
            numbers: apps.len(),
            apps,
            retired: Vec::new(),
            delivery,
            attempts: Attempts::default(),
            key_source,
            decisions: Vec::new(),
            rules,
            dirty: true,
            meta,
            transitions: Transitions::default(),
            shutdown: Shutdown::Not,
            store: state::Store::none(),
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
    fn start(mut self, now: Instant, saved: Option<state::Saved>) -> Self {
        let (handlers, keys) = (self.delivery.configs().count(), self.membership.keys().keys.len());
        self.emit(event_text::started(now, &self.identity, self.apps.len(), handlers, keys));
        if let Some(saved) = saved {
            self.restore(now, saved);
        }
        let node = self.identity.node.clone();
        self.delivery.handle_member(now, MemberEvent::Join, &node, self.membership.member(&node));
        self.drop_orphaned_overrides(now);
        self.apply_overrides(now);
        self.finish(now);
        self
    }

    // What happened.
    /// The state was written, or could not be (the reason is for people).
    pub fn handle_persisted(&mut self, now: Instant, result: Result<(), String>) {
        self.begin(now);
        self.persisted(now, result);
        self.finish(now);
    }
    /// The date at `now`: since 1970. For people only; said at the start and now and then.
    pub fn handle_wall_clock(&mut self, now: Instant, unix: Duration) {
        let before = self.wall.unix(now).map(stamp);
        // The dates in the file are others now, or its own is.
        if self.wall.set(now, unix) || before != Some(stamp(unix)) {
            self.store.note_change();
        }
    }
    pub fn handle_packet(&mut self, now: Instant, from: SocketAddr, packet: &mut [u8]) {
        self.begin(now);
        self.membership.handle_packet(now, from, packet);
        self.log_bad_input(now, from);
        self.finish(now);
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
        self.finish(now);
        id
    }
    /// A connection came in for which the driver has no room.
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
        self.finish(now);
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
        self.finish(now);
    }
    /// A handler's run ended; `output` is the end of what it printed.
    pub fn handle_exit(&mut self, now: Instant, id: RunId, exit: Exit, output: &[u8]) {
        self.begin(now);
        self.delivery.handle_exit(now, id, exit, output);
        self.dirty = true;
        self.finish(now);
    }
    /// A line from a client of the control socket, without its newline.
    pub fn handle_request(&mut self, now: Instant, client: ClientId, line: &[u8]) {
        self.handle_request_by(now, client, None, line);
    }
    /// The same; `uid`: the user that the kernel says the client is.
    pub fn handle_request_by(&mut self, now: Instant, client: ClientId, uid: Option<u32>, line: &[u8]) {
        self.begin(now);
        self.answer(now, client, uid, line);
        self.finish(now);
    }
    /// The client is gone.
    pub fn handle_client_gone(&mut self, client: ClientId) {
        self.operator.followers.retain(|&follower| follower != client);
        self.shutdown.forget(client);
        self.cancel_pings(client);
    }
    /// What the process uses, read by the driver now and then (kilobytes, descriptors), for `status`.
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
        let apps = self.apps.iter_mut().chain(&mut self.retired);
        for own in apps.filter(|own| is_due(own.app.next_deadline())) {
            own.app.handle_timeout(now);
        }
        self.drain_checks();
        self.expire_overrides(now);
        self.dirty |= [self.delivery.next_deadline(), self.rules.next_deadline(), self.hold_deadline()]
            .into_iter()
            .any(is_due);
        self.update_self_check(now);
        while let Some(event) = self.log_throttle.poll(now) {
            self.log(&event);
        }
        self.finish(now);
    }

    // What the operator wants.
    /// End without leaving: no more runs are started, the one that runs is waited for.
    pub fn stop(&mut self, now: Instant) {
        self.begin(now);
        self.begin_stop(now);
        self.finish(now);
    }
    /// End as [`Agent::stop`] does, and go on as the program that is now on disk. Who ends already just ends. Errors: why it
    /// goes on as it is.
    pub fn restart(&mut self, now: Instant) -> Result<(), String> {
        self.begin(now);
        let begun = self.begin_restart(now);
        self.finish(now);
        begun
    }
    /// Leave the cluster, then end.
    pub fn leave(&mut self, now: Instant) {
        self.begin(now);
        let _ = self.begin_leave(now);
        self.finish(now);
    }

    /// The machine may have slept, and may be another one now: see [`Membership::renew_nonces`].
    pub fn renew_nonces(&mut self, start: [u8; 12]) {
        self.membership.renew_nonces(start);
    }

    // What to do about it: after any call above, drain both until `None`.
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
    /// What delivery looked at last, or would now.
    fn world<'a>(&'a self, now: Instant, members: &'a [&'a Member]) -> World<'a> {
        let unix_now = self.wall.unix_secs(now);
        self.rules.world(&self.identity, unix_now, members, &self.decisions)
    }

    // For who looks on from inside the process; people ask with requests.
    pub fn membership(&self) -> &Membership {
        &self.membership
    }
    pub fn delivery(&self) -> &Delivery {
        &self.delivery
    }

    /// Why no handler may run now (`waiting` of `status`).
    pub fn waits(&self) -> bool {
        self.rules.may_act.is_err()
    }

    pub fn next_deadline(&self) -> Option<Instant> {
        let apps = self.apps.iter().chain(&self.retired);
        let checks = earliest(apps.map(|own| own.app.next_deadline()));
        let deadline = earliest([
            self.membership.next_deadline(),
            checks,
            self.dirty.then(|| self.lateness.last_input()),
            self.delivery.next_deadline(),
            self.rules.next_deadline(),
            self.hold_deadline(),
            self.shutdown.deadline(),
            self.log_throttle.next_deadline(),
            self.operator.pings.deadline(),
            self.store.deadline(),
            self.operator.overrides.deadline(),
        ]);
        self.lateness.asked.set(deadline);
        deadline
    }
}

/// Where bytes of a stream came from is known to membership only.
const UNKNOWN_SOURCE: SocketAddr = SocketAddr::new(IpAddr::V4(core::net::Ipv4Addr::UNSPECIFIED), 0);
