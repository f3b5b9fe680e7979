//! Cluster membership: SWIM with Lifeguard as memberlist implements it, plus the Serf layer. SWIM is the gossip
//! protocol, Lifeguard is an extension that avoids false alarms, and memberlist is a Go library. Serf is a program
//! built on memberlist. `src/wire/README.md` describes the protocol and lists where picored deviates from it.
//!
//! [`Membership`] is one state machine. This file has its fields and getters, and each of these implements one part of it:
//!
//! - `input`: dispatches packets and timeouts
//! - `rules/`, `forgetting`: how messages change the member table, and when members are removed from it
//! - `probe/`, `enquiry`, `watch`: failure detection, pings that settle a doubt, and extra pings of suspects
//! - `loss`: blocked UDP and packet loss, as the probes show them
//! - `inbound`: nodes that send, but no longer answer at their address
//! - `join/`, `sync/`: finding the cluster, and exchanging member lists
//! - `serf/`: joining and leaving on purpose; events, queries and key changes
//! - `operator`: `picored ping` and `picored join`
//! - `transmit`, `streams/`: UDP and TCP
//! - `saved`: the state file
//!
//! The other files have plain data types that do not depend on [`Membership`]. All use the words of memberlist and Serf:
//!
//! | Term | Meaning |
//! | --- | --- |
//! | table | A node's member list. In a *push/pull*, two nodes exchange theirs over a *stream*, a TCP connection. |
//! | incarnation | The counter that orders the messages about a member. Only that member raises it. |
//! | alive message | Announces a member with its address and tags. With a higher incarnation it *refutes* a suspicion. |
//! | metadata | Up to 512 bytes of encoded tags, which gossip carries. A member with more has *long tags*, which travel over TCP. |
//! | broadcast | A message that this node spreads by gossip. |
//! | relay | A member that pings another one for us. If it gets no ack either, it replies with a *nack*. |
//! | intent | Serf's announcement that a member joins or leaves on purpose. |
//! | Lamport time | `ltime`, by which Serf orders its messages: a counter that each node keeps above every value that it has seen. |

mod absence;
mod awareness;
mod config;
mod counters;
mod dissemination;
mod enquiry;
mod event;
mod forgetting;
mod inbound;
mod input;
mod intent;
mod join;
mod link;
mod long_tags;
mod loss;
mod member;
mod nonces;
mod operator;
mod own_name;
mod packet_loss;
mod previous_owner;
mod probe;
mod rate_limit;
mod rules;
mod saved;
mod serf;
mod streams;
mod suspicion;
mod sync;
mod table;
mod transmit;
mod versions;
mod watch;
mod wire_addr;

use core::net::IpAddr;
use std::collections::VecDeque;
use std::rc::Rc;

use crate::collections::queue;
use crate::limits;
use crate::rng::{Rng, Seed};
use crate::time::Instant;
use crate::wire::packet::Envelope;
use table::MemberTable;

pub use absence::{Absences, SILENCE_LONG};
pub use config::{Changeable, Cidr, Config, Target, Timing};
pub use counters::{Counters, Refusal};
pub use event::{
    Action, Answer, Event, KeyChange, Pinged, QueryId, ResolveId, SendError, StreamEvent, StreamId, Tried,
    TryId,
};
pub use forgetting::NotForgotten;
pub use join::{JoinEntry, JoinError, THIS_MACHINE};
pub use link::Link;
pub use long_tags::Knowledge;
pub use member::{Member, State};
pub use packet_loss::PacketLoss;
pub use probe::Evidence;
pub use saved::{Listed, Saved, Saving, stamp};
pub use watch::Watch;

/// The state machine. After each input, drain `poll_transmit`, `poll_action` and `poll_event`.
pub struct Membership {
    config: Config,
    /// The encryption keys, and the *label*, a prefix on all messages that keeps different clusters apart.
    envelope: Rc<Envelope>,
    rng: Rng,
    table: MemberTable,
    /// The departed members that must stay in the table, and those that were removed from it recently.
    retention: forgetting::Retention,
    /// The age of the state file that this process started with, if it is recent.
    file: Option<saved::RestoredFile>,

    /// The regular probes, which find failed members.
    prober: probe::Prober,
    /// Detects heavy packet loss at this server.
    loss: loss::LossDetector,
    /// Detects that the peers cannot reach this node at its address.
    inbound: inbound::Inbound,
    /// The running extra pings that settle a doubt, such as whether a failed member is back.
    enquiries: Vec<enquiry::Enquiry>,
    /// The suspects that are pinged every second for the deadtime rule.
    watches: Vec<Watch>,
    /// Detects another server with this node's name.
    own_name: own_name::OwnName,
    /// When member lists are next exchanged.
    sync: sync::SyncSchedule,
    /// The attempts to contact the servers in the setting `join` and in the state file.
    joins: join::Joins,
    /// The running `picored ping` and `picored join` commands.
    operator: operator::OperatorRequests,
    /// Serf's announcements that members join or leave on purpose.
    serf: serf::Serf,
    /// Serf's events and queries, which this node passes on.
    queries: serf::Queries,
    /// Set once this node has begun to leave the cluster.
    leaving: Option<serf::Leave>,

    /// What waits to be sent by UDP.
    outbox: transmit::Outbox,
    /// The open TCP connections.
    streams: streams::Streams,
    actions: VecDeque<Action>,
    events: VecDeque<Event>,
    counters: Counters,
    /// The earliest deadline of all parts, as of the last input or transmit.
    deadline: Option<Instant>,
    /// When the last input came. It serves to detect that the process was paused.
    last_input: Instant,
    /// The reused buffer for decompressing packets.
    scratch: Vec<u8>,
}

impl Membership {
    /// Creates a cluster of one, with `meta` as this node's metadata, the encoded tags that gossip carries. The first join
    /// is due at once.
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
            retention: forgetting::Retention::default(),
            file: None,
            prober: probe::Prober::new(now, config.timing.probe_interval, &mut rng),
            loss: loss::LossDetector::default(),
            inbound: inbound::Inbound::default(),
            enquiries: Vec::new(),
            watches: Vec::new(),
            own_name: own_name::OwnName::default(),
            sync: sync::SyncSchedule::new(now, config.timing.push_pull_interval, &mut rng),
            joins: join::Joins::new(&config, now),
            operator: operator::OperatorRequests::default(),
            serf: serf::Serf::new(config.delegate_versions),
            queries: serf::Queries::default(),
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

    /// Sets this node's metadata and gossips it if it changed. Does nothing if `meta` exceeds [`limits::META_MAX`], or
    /// this node is leaving. If the tags do not all fit the metadata, `long` has all of them, encoded.
    pub fn set_meta(&mut self, now: Instant, meta: &[u8], long: &[u8]) {
        self.begin_input(now);
        debug_assert!(meta.len() <= limits::META_MAX, "metadata is checked when the configuration is loaded");
        let unchanged = *self.me().meta == *meta;
        if meta.len() <= limits::META_MAX && self.leaving.is_none() {
            let me = self.me_mut();
            me.set_tags(now, meta, long);
            if !unchanged {
                // Peers accept new tags only with a higher incarnation.
                me.incarnation = me.incarnation.saturating_add(1);
                self.broadcast_own_alive();
            }
        }
        self.finish_input(now);
    }

    // Outputs.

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

    /// Why this node last refused a message or a request, such as the limit that it exceeded.
    pub fn last_refusal(&self) -> Refusal {
        self.counters.last_refusal
    }

    // Helpers for all parts.

    fn me(&self) -> &Member {
        self.table.get(&self.config.node).expect("this node never leaves its own table")
    }

    fn me_mut(&mut self) -> &mut Member {
        self.table.get_mut(&self.config.node).expect("this node never leaves its own table")
    }

    fn running_peers(&self) -> impl Iterator<Item = &Member> {
        self.members().filter(|member| self.is_running_peer(member))
    }

    fn is_running_peer(&self, member: &Member) -> bool {
        member.state.is_running() && member.name != self.config.node
    }

    fn count_running_peers(&self) -> usize {
        self.table.count_running() - usize::from(self.me().state.is_running())
    }

    fn has_running_peers(&self) -> bool {
        self.running_peers().next().is_some()
    }

    /// This node's protocol versions. Like memberlist, we understand its protocol from version 1 to 5, and speak
    /// version 2. The other three numbers say the same for the *delegate*, the program on top of memberlist, and are
    /// configured.
    fn own_vsn(&self) -> [u8; 6] {
        let [min, max, current] = self.config.delegate_versions;
        [1, 5, 2, min, max, current]
    }

    /// The cluster size from which timeouts and the number of retransmissions are computed. Like memberlist, it excludes
    /// members that have been gone for long.
    fn estimated_members(&self, now: Instant) -> usize {
        self.table.count_current(now, self.config.timing.gossip_to_the_dead)
    }

    /// Whether the setting `allow` admits `ip`. An empty setting admits every address.
    fn is_allowed(&self, ip: IpAddr) -> bool {
        self.config.allow.is_empty() || self.config.allow.iter().any(|network| network.contains(ip))
    }
}

#[cfg(test)]
mod tests;
