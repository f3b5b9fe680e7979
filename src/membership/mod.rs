//! Cluster membership: SWIM with Lifeguard as memberlist implements it, plus the Serf layer. `src/wire/README.md`
//! describes the protocol and lists where picored deviates from it.
//!
//! [`Membership`] is one state machine. This file has its fields and dispatches its inputs. Each of these files
//! implements one part of it:
//!
//! - `rules`: how alive, suspect and dead messages change the member table
//! - `probe`, `enquiry`, `watch`: failure detection, pings that check a doubtful claim, and extra pings of suspects
//! - `loss`: blocked UDP and packet loss, as the probes show them
//! - `inbound`: members that send, but no longer answer at their address
//! - `join`, `sync`: finding the cluster, and exchanging tables
//! - `serf`, `queries`: intents and leaving; user events, queries and key changes
//! - `operator`: `picored ping` and `picored join`
//! - `transmit`, `streams`: UDP and TCP
//! - `saved`: the state file, and other second-hand knowledge
//!
//! The other files hold plain data types that do not depend on [`Membership`].

mod absence;
mod awareness;
mod config;
mod counters;
mod dissemination;
mod enquiry;
mod event;
mod inbound;
mod join;
mod link;
mod long_tags;
mod loss;
mod member;
mod operator;
mod probe;
mod queries;
mod retention;
mod rules;
mod saved;
mod serf;
mod streams;
mod suspicion;
mod sync;
mod target;
#[cfg(test)]
mod tests;
mod transmit;
mod versions;
mod watch;

use core::net::{IpAddr, SocketAddr};
use std::collections::VecDeque;
use std::rc::Rc;

use crate::collections::queue;
use crate::limits;
use crate::rng::{Rng, Seed};
use crate::time::Instant;
use crate::wire::Message;
use crate::wire::packet::{self, Envelope};
pub use absence::{Absences, SILENCE_LONG};
pub use config::{Changeable, Cidr, Config, Target, Timing};
pub use counters::{Counters, Refusal};
pub use event::{
    Action, Answer, Event, KeyChange, Pinged, QueryId, ResolveId, SendError, StreamEvent, StreamId, Tried,
    TryId,
};
pub use link::Link;
pub use long_tags::Knowledge;
pub use loss::PacketLoss;
use member::MemberTable;
pub use member::{Member, State};
pub use probe::Evidence;
pub use rules::NotForgotten;
pub use saved::{Listed, Saved, Saving, stamp};
pub use target::{JoinEntry, JoinError, THIS_MACHINE};
pub use watch::Watch;

/// The state machine. After each input, drain `poll_transmit`, `poll_action` and `poll_event`.
pub struct Membership {
    config: Config,
    envelope: Rc<Envelope>,
    rng: Rng,
    table: MemberTable,
    retention: retention::Retention,
    /// The age of the state file that this process started with, if it is recent.
    file: Option<saved::RestoredFile>,

    prober: probe::Prober,
    loss: loss::LossDetector,
    inbound: inbound::Inbound,
    enquiries: Vec<enquiry::Enquiry>,
    watches: Vec<Watch>,
    /// Detects another server with this node's name.
    own_name: enquiry::OwnName,
    sync: sync::SyncSchedule,
    joins: join::Joins,
    operator: operator::OperatorRequests,
    serf: serf::Serf,
    queries: queries::Queries,
    leaving: Option<serf::Leave>,

    outbox: transmit::Outbox,
    streams: streams::Streams,
    actions: VecDeque<Action>,
    events: VecDeque<Event>,
    counters: Counters,
    /// The earliest deadline of all parts, as of the last input or transmit.
    deadline: Option<Instant>,
    last_input: Instant,
    /// The reused buffer for decompressing packets.
    scratch: Vec<u8>,
}

impl Membership {
    /// Creates a cluster of one, with `meta` as this node's metadata. The first join is due at once.
    pub fn new(config: Config, meta: &[u8], seed: Seed, now: Instant) -> Self {
        let mut rng = Rng::new(seed.rng);
        let envelope = Envelope {
            label: config.label.clone(),
            keys: config.keys.clone(),
            compress_from: transmit::COMPRESS_FROM,
            compress_streams: true,
        };
        let mut membership = Self {
            envelope: Rc::new(envelope),
            table: MemberTable::default(),
            retention: retention::Retention::default(),
            file: None,
            prober: probe::Prober::new(now, config.timing.probe_interval, &mut rng),
            loss: loss::LossDetector::default(),
            inbound: inbound::Inbound::default(),
            enquiries: Vec::new(),
            watches: Vec::new(),
            own_name: enquiry::OwnName::default(),
            sync: sync::SyncSchedule::new(now, config.timing.push_pull_interval, &mut rng),
            joins: join::Joins::new(&config, now),
            operator: operator::OperatorRequests::default(),
            serf: serf::Serf::new(config.delegate_versions),
            queries: queries::Queries::default(),
            leaving: None,
            outbox: transmit::Outbox::new(seed.nonce),
            streams: streams::Streams::default(),
            actions: VecDeque::new(),
            events: VecDeque::new(),
            counters: Counters::default(),
            deadline: None,
            last_input: now,
            scratch: Vec::new(),
            rng,
            config,
        };
        let me = Member::new(&membership.config.node, membership.config.advertise, now);
        let me = Member { meta: meta.into(), vsn: membership.own_vsn(), ..me };
        membership.table.insert(me, &mut membership.rng);
        membership.broadcast_own_alive();
        membership.finish_input(now);
        membership
    }

    // Inputs.

    pub fn handle_packet(&mut self, now: Instant, from: SocketAddr, packet: &mut [u8]) {
        self.begin_input(now);
        self.counters.packets_in += 1;
        self.counters.bytes_in += packet.len() as u64;
        if self.is_allowed(from.ip()) {
            let envelope = Rc::clone(&self.envelope);
            let mut scratch = core::mem::take(&mut self.scratch);
            let result = packet::open(&envelope, packet, &mut scratch, &mut |message| match message {
                Ok(message) => self.handle_message(now, from, message),
                Err(error) => self.counters.count_bad(error),
            });
            if let Err(error) = result {
                self.counters.count_bad(error);
            }
            self.scratch = scratch;
        } else {
            self.counters.not_allowed += 1;
        }
        self.probe_early(now);
        self.finish_input(now);
    }

    fn handle_message(&mut self, now: Instant, from: SocketAddr, message: Message<'_>) {
        // We copy these names into outgoing messages, which must fit a datagram. The handlers check all other
        // names.
        let (repeated, incarnation) = match &message {
            Message::Suspect(claim) | Message::Dead(claim) => (claim.from, claim.incarnation),
            Message::IndirectPing(request) => (request.node, 0),
            _ => ("", 0),
        };
        let name_fits = self.counters.check(repeated.len() <= limits::NAME_MAX, Refusal::Name);
        if !name_fits || !self.counters.check_incarnation(incarnation) {
            return;
        }
        match message {
            Message::Ping(ping) => self.handle_ping(now, from, &ping),
            Message::IndirectPing(request) => self.handle_indirect_ping(now, from, &request),
            Message::Ack(ack) => self.handle_ack(now, ack),
            Message::Nack { seq } => self.handle_nack(now, seq),
            Message::Suspect(claim) => self.handle_suspect(now, &claim),
            Message::Dead(claim) => self.handle_dead(now, &claim),
            Message::Alive(alive) => {
                let is_deferred = self.defer_refutation(now, &alive, from);
                if !is_deferred {
                    self.handle_alive(now, &alive, None);
                }
            }
            Message::User(payload) if self.serf.active => self.handle_user(now, payload),
            Message::User(payload) => self.pass_on_foreign(now, payload),
        }
    }

    /// Records that a datagram could not be sent. That counts against this machine, not against the recipient.
    pub fn handle_send_error(&mut self, now: Instant, to: SocketAddr, error: SendError) {
        self.begin_input(now);
        self.counters.send_errors += 1;
        self.note_sent(to, false);
        if let Some(probe) = &mut self.prober.probe {
            probe.note_send_error(to);
        }
        self.enquiries.retain(|enquiry| enquiry.addr != to);
        self.ping_not_sent(to, error);
        self.finish_input(now);
    }

    pub fn handle_timeout(&mut self, now: Instant) {
        self.begin_input(now);
        self.expire_relays(now);
        self.expire_enquiries(now);
        self.probe_when_due(now);
        self.expire_suspicions(now);
        if self.outbox.next_gossip.is_some_and(|at| at <= now) {
            self.outbox.next_gossip = None;
            self.gossip(now);
        }
        if self.sync.next_at <= now {
            self.periodic_push_pull(now);
        }
        self.request_long_tags(now);
        self.join_when_due(now);
        self.expire_streams(now);
        self.expire_pings(now);
        self.expire_operator_joins(now);
        self.leave_when_due(now);
        self.finish_input(now);
    }

    // Commands and outputs.

    /// Sets this node's metadata and gossips it if it changed. Ignores more than [`limits::META_MAX`] bytes. `long` has the
    /// encoded long tags, if `meta` announces any.
    pub fn set_meta(&mut self, now: Instant, meta: &[u8], long: &[u8]) {
        self.begin_input(now);
        debug_assert!(meta.len() <= limits::META_MAX, "metadata is checked when the configuration is loaded");
        let unchanged = *self.me().meta == *meta;
        if meta.len() <= limits::META_MAX && self.leaving.is_none() {
            let me = self.me_mut();
            me.set_tags(now, meta, long);
            if !unchanged {
                me.incarnation = me.incarnation.saturating_add(1);
                self.broadcast_own_alive();
            }
        }
        self.finish_input(now);
    }

    pub fn poll_action(&mut self) -> Option<Action> {
        queue::pop(&mut self.actions)
    }

    pub fn poll_event(&mut self) -> Option<Event> {
        queue::pop(&mut self.events)
    }

    /// When to call [`Membership::handle_timeout`].
    pub fn next_deadline(&self) -> Option<Instant> {
        self.deadline
    }

    // Getters.

    /// All members, this node among them, sorted by name.
    pub fn members(&self) -> impl ExactSizeIterator<Item = &Member> {
        self.table.members().iter()
    }

    pub fn member(&self, name: &str) -> Option<&Member> {
        self.table.get(name)
    }

    /// Lifeguard's local health score, from 0 (healthy) to 7.
    pub fn health_score(&self) -> u32 {
        self.prober.awareness.score()
    }

    /// Whether any other member is known to run.
    pub fn knows_somebody(&self) -> bool {
        self.running_peers().any(|member| member.heard)
    }

    pub fn probe_interval(&self) -> core::time::Duration {
        self.config.timing.probe_interval
    }

    pub fn counters(&self) -> &Counters {
        &self.counters
    }

    pub fn last_refusal(&self) -> Refusal {
        self.counters.last_refusal
    }

    // Helpers for all parts.

    /// Runs before every input, and detects that the process was suspended or starved past its deadline. Suspects
    /// get the lost time back, and outstanding pings are dropped.
    fn begin_input(&mut self, now: Instant) {
        let last_input = core::mem::replace(&mut self.last_input, now);
        let Some(deadline) = self.deadline.take() else { return };
        // Count a pause only once, even if several inputs follow it.
        let gap = now.since(deadline.max(last_input));
        if gap <= limits::LATE {
            return;
        }
        for member in self.table.members_mut() {
            if let Some(suspicion) = &mut member.suspicion {
                suspicion.postpone(gap);
            }
        }
        self.prober.handle_pause();
        self.enquiries.clear();
        self.watches.clear();
    }

    /// Runs after every input.
    fn finish_input(&mut self, now: Instant) {
        if self.joins.needs_review {
            self.joins.needs_review = false;
            self.review_joins(now);
        }
        self.report_pings();
        self.arm_gossip(now);
        self.deadline = self.earliest_deadline();
    }

    fn earliest_deadline(&self) -> Option<Instant> {
        self.members()
            .filter_map(Member::deadline)
            .chain(self.prober.deadlines())
            .chain(self.enquiries.iter().map(|enquiry| enquiry.deadline))
            // A leaving node starts no joins, so an overdue attempt must not keep waking it.
            .chain(self.joins.deadlines().filter(|_| self.leaving.is_none()))
            .chain(self.streams.deadlines())
            .chain(self.operator.deadlines())
            .chain(self.outbox.next_gossip)
            .chain([self.sync.next_at])
            .chain(self.leaving.and_then(|leave| leave.next_at))
            .min()
    }

    fn me(&self) -> &Member {
        self.table.get(&self.config.node).expect("this node never leaves its own table")
    }

    fn me_mut(&mut self) -> &mut Member {
        self.table.get_mut(&self.config.node).expect("this node never leaves its own table")
    }

    fn running_peers(&self) -> impl Iterator<Item = &Member> {
        self.members().filter(|m| m.state.is_running() && m.name != self.config.node)
    }

    fn has_running_peers(&self) -> bool {
        self.running_peers().next().is_some()
    }

    /// Like memberlist, we speak protocol 2 and understand 1 to 5. The delegate versions are configured.
    fn own_vsn(&self) -> [u8; 6] {
        let [min, max, current] = self.config.delegate_versions;
        [1, 5, 2, min, max, current]
    }

    /// The cluster size from which timeouts and the number of retransmissions are computed. Like memberlist, it excludes
    /// members that have been gone for long.
    fn estimated_members(&self, now: Instant) -> usize {
        self.table.count_current(now, self.config.timing.gossip_to_the_dead)
    }

    fn is_allowed(&self, ip: IpAddr) -> bool {
        self.config.allow.is_empty() || self.config.allow.iter().any(|network| network.contains(ip))
    }
}
