//! What this node knows about one member. A member's name is its identity.
//!
//! The fields fall into groups: what gossip says, where that knowledge comes from, how the member has announced that it
//! leaves, and what this node's own pings have shown.
//!
//! Its *alive*, *suspect* and *dead messages* each say that a member is in that state.

use core::net::{IpAddr, SocketAddr};
use core::time::Duration;
use std::rc::Rc;

use super::Absences;
use super::intent::Intent;
use super::link::Link;
use super::long_tags::{Knowledge, LongTags};
use super::previous_owner::PreviousOwner;
use super::suspicion::Suspicion;
use super::wire_addr::WireAddr;
use crate::encoding::names::names;
use crate::tags::{Meta, Name, Tags};
use crate::time::{Instant, earliest};
use crate::wire::Alive;
use crate::wire::stream::WireState;

names! {
    /// A member's state. The variants have memberlist's names.
    #[derive(PartialOrd, Ord)]
    pub enum State {
        Alive = "alive",
        Suspect = "suspect",
        Dead = "failed",
        Left = "left",
    }
}

impl State {
    pub fn is_running(self) -> bool {
        matches!(self, Self::Alive | Self::Suspect)
    }
}

/// One entry of the member table.
#[derive(Clone, Debug)]
pub struct Member {
    // What gossip says.
    pub name: Rc<str>,
    /// Its advertised address.
    pub addr: SocketAddr,
    /// The member encodes its IPv4 address in 16 bytes. We must forward that form, because memberlist compares the bytes.
    pub(super) mapped: bool,
    /// Orders the messages about the member. The member raises this number when its tags change, and to deny that it is
    /// suspect or dead.
    pub incarnation: u32,
    pub state: State,
    /// When it entered that state.
    pub since: Instant,
    /// The running suspicion, while the member is suspect.
    pub(super) suspicion: Option<Box<Suspicion>>,
    /// The member's protocol versions; see [`crate::wire::Vsn`].
    pub vsn: [u8; 6],
    /// The server that had this name before the present address took it over. Gossip about it may still arrive.
    pub(super) previous_owner: Option<Box<PreviousOwner>>,

    // Its tags. Read them with `Member::tags`.
    /// The metadata: the encoded tags, as gossip has brought them.
    pub meta: Meta,
    /// The incarnation of the alive message that carried `meta`. Suspect and dead messages raise only `incarnation`.
    pub(super) meta_incarnation: u32,
    /// Tags of over 512 bytes. `meta` then only announces them, and they are fetched separately.
    pub(super) long_tags: Option<Box<LongTags>>,

    // Where the knowledge comes from.
    /// The member has been reported alive, or has answered, since this process started.
    pub heard: bool,
    /// The member has answered a ping that this node has sent to its current address, and has not failed since.
    pub has_acked: bool,
    pub(super) source: MemberSource,
    /// A peer's table listed it as failed while it was running here. So others have already reported the failure.
    pub failed_elsewhere: bool,

    // Joining and leaving on purpose. Serf announces either with a message called an intent.
    /// Serf's Lamport time of the last intent about the member.
    pub(super) intent_ltime: u64,
    /// The last intent about the member was a leave intent.
    pub(super) intent_leaves: bool,
    /// When the leave intent arrived. A newer alive message clears this.
    pub(super) leave_heard: Option<Instant>,
    /// The member has sent a dead message about itself, which is how memberlist announces a departure. If it has sent
    /// only a leave intent, picored lists it as left, but memberlist lists it as dead.
    pub(super) said_goodbye: bool,

    // What the pings have shown.
    /// The recent times in which it did not answer.
    pub absences: Absences,
    /// The packet loss that this node's probes have found on the way to the member.
    pub link: Link,
    /// The system refused to send the last datagram to it.
    pub(super) unsendable: bool,
    /// When this node last sent it an extra ping or asked for its member list, which is rate-limited. A time in the
    /// future postpones the next such contact.
    pub(super) asked_at: Option<Instant>,
    /// The IP address from which the member's last ping to this node came.
    pub pings_from: Option<IpAddr>,
    /// The address from which the member has pinged since it stopped answering, if that is not its advertised one.
    pub seen_at: Option<IpAddr>,
}

/// Where our knowledge of a member comes from. This decides whether we tell our peers about it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MemberSource {
    /// This node saw it alive.
    Own,
    /// The state file has listed it as running, and nothing has confirmed that since.
    File,
    /// A peer listed it as failed.
    Peer,
}

impl Member {
    /// Creates an alive member. The incarnation starts at 1, because memberlist ignores 0.
    pub fn new(name: &str, addr: SocketAddr, now: Instant) -> Self {
        Self {
            name: name.into(),
            addr,
            mapped: false,
            incarnation: 1,
            meta_incarnation: 0,
            state: State::Alive,
            since: now,
            heard: true,
            has_acked: false,
            absences: Absences::default(),
            source: MemberSource::Own,
            unsendable: false,
            meta: [].into(),
            long_tags: None,
            vsn: [0; 6],
            link: Link::default(),
            previous_owner: None,
            suspicion: None,
            intent_ltime: 0,
            intent_leaves: false,
            leave_heard: None,
            said_goodbye: false,
            asked_at: None,
            failed_elsewhere: false,
            pings_from: None,
            seen_at: None,
        }
    }

    /// Stores the contents of an accepted alive message. `addr` is the address in that message.
    pub(super) fn set_alive(&mut self, now: Instant, alive: &Alive<'_>, addr: WireAddr) {
        let has_restarted = self.has_restarted(alive.meta);
        let has_moved = self.addr != addr.socket();
        let is_same_process = self.is_known_to_run() && !has_restarted;
        self.set_meta(now, alive.meta, is_same_process);

        // What the pings have shown about the path to the member may no longer hold.
        if has_moved || !self.state.is_running() {
            self.link.handle_return();
            self.has_acked = false;
        }
        if has_moved || has_restarted {
            self.link.forget_losses();
        }

        if self.state != State::Alive {
            self.set_state(now, State::Alive);
        }
        self.addr = addr.socket();
        self.mapped = addr.is_mapped();
        self.incarnation = alive.incarnation;
        self.meta_incarnation = alive.incarnation;
        if let Ok(vsn) = alive.vsn.try_into() {
            self.vsn = vsn;
        }
        if let Some(previous) = &mut self.previous_owner {
            // `successor` is the last incarnation that the present owner of the name has announced.
            previous.successor = alive.incarnation;
        }

        // The member is known to be alive, so all signs of its absence are cleared.
        self.heard = true;
        self.source = MemberSource::Own;
        self.suspicion = None;
        self.said_goodbye = false;
        self.failed_elsewhere = false;
        self.seen_at = None;
    }

    pub(super) fn set_state(&mut self, now: Instant, state: State) {
        self.state = state;
        self.since = now;
    }

    pub(super) fn set_intent(&mut self, intent: Intent) {
        self.intent_ltime = intent.ltime;
        self.intent_leaves = intent.is_leave;
    }

    /// Whether it is running according to the cluster, and not just according to the state file.
    pub fn is_known_to_run(&self) -> bool {
        self.state.is_running() && self.heard
    }

    pub(super) fn has_stopped_answering(&self) -> bool {
        matches!(self.state, State::Suspect | State::Dead)
    }

    /// Whether memberlist would still have the member in its table: it is running, or has been gone for at most
    /// `dead_time`.
    pub(super) fn is_current(&self, now: Instant, dead_time: Duration) -> bool {
        self.state.is_running() || now.since(self.since) <= dead_time
    }

    /// Whether nothing is pending for the member: it has no suspicion, no missing long tags and no failed send, and it has
    /// not gone within the last `dead_time`.
    pub(super) fn is_quiet(&self, now: Instant, dead_time: Duration) -> bool {
        let lacks_tags = self.long_tags.as_ref().is_some_and(|long| !long.has_arrived());
        let has_just_gone = !self.state.is_running() && self.is_current(now, dead_time);
        self.suspicion.is_none() && !lacks_tags && !self.unsendable && !has_just_gone
    }

    /// Its state as memberlist would have it.
    pub(super) fn wire_state(&self) -> WireState {
        match self.state {
            State::Alive => WireState::Alive,
            State::Suspect => WireState::Suspect,
            State::Left if self.said_goodbye => WireState::Left,
            State::Dead | State::Left => WireState::Dead,
        }
    }

    /// The address as it goes over the wire.
    pub(super) fn wire_addr(&self) -> WireAddr {
        WireAddr::new(self.addr, self.mapped)
    }

    /// When the member's suspicion or its long tags next need attention.
    pub(super) fn deadline(&self) -> Option<Instant> {
        match (&self.suspicion, &self.long_tags) {
            (None, None) => None,
            (suspicion, long) => earliest([
                suspicion.as_ref().map(|suspicion| suspicion.deadline()),
                long.as_ref().and_then(|long| long.deadline(self.is_known_to_run())),
            ]),
        }
    }
}

/// Reads and replaces a member's tags.
///
/// Gossip carries up to 512 bytes of encoded tags, the metadata (`meta`). A member with more has long tags: its metadata
/// only announces them, and they are fetched over TCP. These methods keep the two in step.
impl Member {
    pub fn tags(&self) -> Tags<'_> {
        match &self.long_tags {
            Some(long) => long.packed.tags(),
            None => self.meta.tags(),
        }
    }

    /// Whether [`Member::tags`] are the current ones, or long tags are still missing.
    pub fn knowledge(&self) -> Knowledge {
        self.long_tags.as_ref().map_or(Knowledge::Current, |long| long.knowledge())
    }

    /// Whether the member runs, and its long tags have been missing for longer than a join takes.
    pub fn has_overdue_tags(&self) -> bool {
        self.is_known_to_run() && self.long_tags.as_ref().is_some_and(|long| long.is_overdue())
    }

    /// Replaces the metadata. `is_same_process` is true if the member has kept running since it sent the old tags. Only
    /// then do its old long tags count until the new ones arrive.
    pub(super) fn set_meta(&mut self, now: Instant, meta: &[u8], is_same_process: bool) {
        if *self.meta != *meta {
            let long =
                LongTags::announced(now, meta, self.tags(), self.long_tags.as_deref(), is_same_process);
            self.long_tags = long.map(Box::new);
            self.meta = meta.into();
        }
    }

    /// Sets metadata and long tags that come together. The long tags may be empty or outdated.
    pub(super) fn set_tags(&mut self, now: Instant, meta: &[u8], long: &[u8]) {
        // `None` and `false`: there is no earlier state to continue. `long` is used only if it is what `meta`
        // announces.
        self.long_tags = LongTags::announced(now, meta, Tags::of(long), None, false).map(Box::new);
        self.meta = meta.into();
    }

    /// Whether it has taken a new address from DNS, and no peer has confirmed that yet.
    pub fn has_unproven_address(&self) -> bool {
        self.tags().has(Name::Host) && self.tags().has(Name::Newcomer)
    }

    /// Whether `meta` is from another process than the present metadata. Each process has a random value in its tag
    /// `t.start`.
    pub(super) fn has_restarted(&self, meta: &[u8]) -> bool {
        Tags::of(meta).get(Name::Start) != self.meta.tags().get(Name::Start)
    }
}
