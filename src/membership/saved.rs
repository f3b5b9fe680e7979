//! Membership's part of the state file, and members that are known only from that file or from a peer's table.
//!
//! A restored member is *unheard* until it answers or is reported alive, because the file may be old. Such second-hand
//! members are *passed on* to peers only with care, or a member that the cluster has forgotten would come back.
//!
//! A *tombstone* remembers a forgotten member for a day, so that stale gossip about it is ignored. An *incarnation* is a
//! member's counter that orders the messages about it. A *push/pull* is an exchange of member lists (*tables*) over TCP.

use core::net::SocketAddr;
use core::time::Duration;

use serde::ser::SerializeStruct;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::inbound::Inbound;
use super::member::{MemberSource, WireAddr};
use super::retention::{TOMBSTONE_TIME, Tombstone};
use super::{Absences, Config, Event, Member, Membership, State, Target};
use crate::encoding::json::{Each, objects};
use crate::encoding::names::names;
use crate::encoding::packed::packed;
use crate::limits;
use crate::time::{Date, Instant};
use crate::wire::stream::NodeState;
use crate::wire::{Alive, base64};

/// The resolution of the file's timestamp. The file is written at least this often.
pub const STAMP: Duration = Duration::from_secs(3_600);

objects! {
    /// The saved state, as it is read.
    #[derive(Clone, Debug, PartialEq, Serialize)]
    pub struct Saved {
        /// This node's incarnation, or 0 if unknown.
        pub incarnation: u32,
        /// The Unix time of the contents, rounded down to a [`STAMP`], or 0 if unknown.
        at: u64,
        members: Vec<SavedMember>,
        forgotten: Vec<Forgotten>,
        /// This node's advertised address, if the peers could not reach it there, and it may belong to somebody else by
        /// now.
        #[serde(skip_serializing_if = "Option::is_none")]
        lost_address: Option<SocketAddr>,
    }
}

/// A member other than this node.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct SavedMember {
    name: Box<str>,
    addr: SocketAddr,
    /// The member sends its IPv4 address in the 16-byte form.
    #[serde(default, deserialize_with = "or_default", skip_serializing_if = "core::ops::Not::not")]
    mapped: bool,
    incarnation: u32,
    state: SavedState,
    /// The member has itself announced that it leaves.
    #[serde(default, deserialize_with = "or_default", skip_serializing_if = "core::ops::Not::not")]
    said_goodbye: bool,
    /// The member is not running, and this node knows it only from a peer or from an earlier state file.
    #[serde(default, deserialize_with = "or_default", skip_serializing_if = "core::ops::Not::not")]
    hearsay: bool,
    /// The member was restored as running, and has failed without being heard. It is passed on only while the file that
    /// listed it as running is less than a day old.
    #[serde(default, deserialize_with = "or_default", skip_serializing_if = "core::ops::Not::not")]
    of_file: bool,
    /// Unix time.
    since: u64,
    /// When the member last came back from an absence, in Unix time.
    #[serde(skip_serializing_if = "Option::is_none")]
    returned: Option<u64>,
    /// The other fields of [`Absences`], if any is set: `paused`, `recovered` and `flaps`.
    #[serde(skip_serializing_if = "Option::is_none")]
    absences: Option<(Option<u64>, Option<u64>, u32)>,
    /// Tags as they go over the wire, in Base64.
    tags: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    long_tags: Option<String>,
    /// The member's protocol versions.
    vsn: [u8; 6],
}

names! {
    enum SavedState {
        /// Includes suspects, because a suspicion does not survive a restart.
        Alive = "alive",
        Failed = "failed",
        Left = "left",
    }
}

/// A forgotten member.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Forgotten {
    name: Box<str>,
    addr: SocketAddr,
    incarnation: u32,
    /// Unix time.
    until: u64,
}

impl Forgotten {
    /// Returns `None` if the tombstone has expired, or its member has answered.
    fn of(tombstone: &Tombstone, now: Instant, date: Date) -> Option<Self> {
        let Tombstone { ref node, addr, incarnation, until, answered, .. } = *tombstone;
        if until <= now || answered {
            return None;
        }
        Some(Self { name: (**node).into(), addr, incarnation, until: date.unix(until).as_secs() })
    }
}

packed! {
    struct Saved { incarnation, at, members, forgotten, lost_address }
    struct SavedMember {
        name, addr, mapped, incarnation, state, said_goodbye, hearsay, of_file, since, returned, absences, tags,
        long_tags, vsn,
    }
    struct Forgotten { name, addr, incarnation, until }
}

/// Serializes like a [`Saved`], without copying the member table first.
pub struct Saving<'a> {
    membership: &'a Membership,
    now: Instant,
    date: Date,
}

impl Serialize for Saving<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Self { membership, now, date } = *self;
        let others = || membership.members().filter(|m| m.name != membership.config.node);
        let member = |m| SavedMember::new(m, date, membership.is_of_file(now, m));
        let tombstones = &membership.retention.tombstones;
        // While some members are known only from the previous file, keep that file's timestamp. Otherwise each restart
        // would extend the time for which they are passed on.
        let former = if others().any(|m| membership.is_of_file(now, m)) { membership.file } else { None };
        let mut saved = serializer.serialize_struct("Saved", 5)?;
        saved.serialize_field("incarnation", &membership.me().incarnation)?;
        saved.serialize_field("at", &former.map_or(stamp(date.unix(now)), |file| file.at))?;
        saved.serialize_field("members", &Each(|| others().map(member)))?;
        saved.serialize_field(
            "forgotten",
            &Each(|| tombstones.iter().filter_map(|tombstone| Forgotten::of(tombstone, now, date))),
        )?;
        if let Some(addr) = membership.lost_address() {
            saved.serialize_field("lost_address", &addr)?;
        }
        saved.end()
    }
}

/// How many of the saved members a configuration names, and how many it does not.
pub struct Listed {
    pub named: usize,
    pub unnamed: usize,
}

impl Saved {
    /// Counts the saved members that `config` names in `members` or `join`, and those that it does not.
    pub fn listed_in(&self, config: &Config) -> Listed {
        let named = self.members.iter().filter(|member| member.is_named_in(config)).count();
        Listed { named, unnamed: self.members.len() - named }
    }

    /// The addresses of the members that have not left.
    pub fn addrs(&self) -> impl Iterator<Item = SocketAddr> {
        self.members.iter().filter(|member| member.state != SavedState::Left).map(|member| member.addr)
    }
}

/// Reads `null` like a missing field.
fn or_default<'de, D: Deserializer<'de>, T: Deserialize<'de> + Default>(field: D) -> Result<T, D::Error> {
    Option::deserialize(field).map(Option::unwrap_or_default)
}

impl Membership {
    /// Returns the state to save. `date` converts instants to Unix time.
    pub fn saved(&self, now: Instant, date: Date) -> Saving<'_> {
        Saving { membership: self, now, date }
    }

    /// Restores the saved state; call it right after [`Membership::new`]. Members that were running count as alive
    /// but unheard, and are contacted. Entries that are invalid, or that the configuration now refuses, are
    /// skipped.
    pub fn restore(&mut self, now: Instant, date: Date, saved: Saved) {
        self.begin_input(now);
        if saved.incarnation > 0 && self.counters.check_incarnation(saved.incarnation) {
            // Peers may still have the saved incarnation.
            self.me_mut().incarnation = saved.incarnation.saturating_add(1);
            self.broadcast_own_alive();
        }
        if saved.lost_address == Some(self.config.advertise) {
            self.inbound = Inbound::lost();
        }
        self.file = RestoredFile::new(now, date, saved.at);
        for forgotten in saved.forgotten.into_iter().take(limits::TOMBSTONES_MAX) {
            let Forgotten { name, addr, incarnation, until } = forgotten;
            // Cap the time, in case the clock was set back.
            let left = date.left(until).min(TOMBSTONE_TIME);
            if !left.is_zero() {
                self.retention.add_tombstone(now, Tombstone::new(&name, addr, incarnation, now + left));
            }
        }
        if let Some(first) = saved.members.get(limits::MEMBERS_MAX - 1) {
            let more = saved.members.len() - limits::MEMBERS_MAX;
            self.refuse_member(&format!("{} (and {more} more of the state file)", first.name));
        }
        for member in saved.members.into_iter().take(limits::MEMBERS_MAX - 1) {
            self.restore_member(now, date, &member);
        }
        self.rng.shuffle(&mut self.joins.restored);
        self.joins.rejoin_at = Some(now);
        self.joins.needs_review = true;
        self.finish_input(now);
    }

    fn restore_member(&mut self, now: Instant, date: Date, saved: &SavedMember) {
        let Some(meta) = base64::decode(&saved.tags) else { return };
        let addr = WireAddr::new(saved.addr, saved.mapped);
        let SavedMember { name: ref node, incarnation, ref vsn, .. } = *saved;
        let alive = Alive { node, addr: addr.bytes(), port: addr.port, incarnation, meta: &meta, vsn };
        let Some(mut member) = self.unheard_member(now, &alive) else { return };
        member.set_tags(now, &meta, &saved.long_tags.as_deref().and_then(base64::decode).unwrap_or_default());
        member.state = match saved.state {
            SavedState::Alive => State::Alive,
            SavedState::Failed => State::Dead,
            SavedState::Left => State::Left,
        };
        member.since = date.past(saved.since);
        let (paused, recovered, flaps) = saved.absences.unwrap_or_default();
        let [returned, paused, recovered] =
            [saved.returned, paused, recovered].map(|at| Some(date.past(at?)));
        member.absences = Absences { returned, paused, recovered, flaps };
        member.said_goodbye = saved.said_goodbye;
        // A saved `alive` may be outdated, but a failure that we observed remains our own knowledge.
        member.source = if saved.of_file {
            MemberSource::File
        } else if saved.hearsay {
            MemberSource::Peer
        } else if member.state == State::Alive {
            MemberSource::File
        } else {
            MemberSource::Own
        };
        if member.state == State::Alive && !self.joins.has_target_at(member.addr) {
            self.joins.restored.push(member.addr);
        }
        self.table.insert(member, &mut self.rng);
    }

    /// Builds a member from second-hand data. Returns `None` if it is invalid or already known.
    fn unheard_member(&mut self, now: Instant, alive: &Alive<'_>) -> Option<Member> {
        if alive.incarnation == 0 || self.table.get(alive.node).is_some() {
            return None;
        }
        let addr = self.check_alive(now, alive, None)?;
        let mut member = Member::new(alive.node, addr.socket(), now);
        member.mapped = addr.is_mapped();
        (member.incarnation, member.meta_incarnation) = (alive.incarnation, alive.incarnation);
        (member.heard, member.source) = (false, MemberSource::Peer);
        member.set_meta(now, alive.meta, false);
        member.vsn = alive.vsn.try_into().unwrap_or_default();
        Some(member)
    }

    /// Confirms that a member from the state file is running.
    pub(super) fn mark_heard(&mut self, node: &str) {
        let Some(member) = self.table.get_mut(node) else { return };
        if member.heard || !member.state.is_running() {
            return;
        }
        (member.heard, member.source) = (true, MemberSource::Own);
        self.joins.needs_review = true;
        self.events.push_back(Event::Joined { node: node.into(), returned: false });
    }

    /// Adds an unknown member that a peer lists as failed, unless it was forgotten recently. memberlist ignores
    /// such entries, but a node that removes an address must know whose it was.
    pub(super) fn add_failed(&mut self, now: Instant, node: &NodeState<'_>) {
        self.take_later_failure(now, node);
        self.take_last_tags(now, node);
        if self.is_forgotten(now, node.name) {
            return;
        }
        let Some(mut member) = self.unheard_member(now, &node.as_alive()) else { return };
        if self.table.members().len() >= limits::MEMBERS_MAX {
            return self.refuse_member(node.name);
        }
        if let Some(intent) = self.serf.take_buffered(now, node.name) {
            (member.intent_ltime, member.intent_leaves) = (intent.ltime, intent.leaves);
        }
        let has_failed = !member.intent_leaves; // as in Serf
        member.state = if has_failed { State::Dead } else { State::Left };
        self.table.insert(member, &mut self.rng);
        if has_failed {
            self.events.push_back(Event::FoundFailed { node: node.name.into() });
        }
    }

    /// Turns a member that has left into a failed one, if a peer lists it as failed at a newer incarnation. It has then
    /// returned and failed while this node was away, so it votes and may still serve. memberlist would keep it as left.
    fn take_later_failure(&mut self, now: Instant, node: &NodeState<'_>) {
        let Some(member) = self.table.get_mut(node.name) else { return };
        let is_same = WireAddr::parse(node.addr, node.port) == Some(member.wire_addr());
        if member.state == State::Left
            && member.said_goodbye
            && is_same
            && node.incarnation > member.incarnation
        {
            (member.state, member.since) = (State::Dead, now);
            (member.incarnation, member.said_goodbye) = (node.incarnation, false);
            self.joins.needs_review = true;
            self.events.push_back(Event::FoundFailed { node: node.name.into() });
        }
    }

    /// Adopts newer tags of a failed member. Its last update, such as entering maintenance, may have reached only
    /// the peer, and all nodes must count it the same way. memberlist does not do this.
    fn take_last_tags(&mut self, now: Instant, node: &NodeState<'_>) {
        let Some(member) = self.table.get_mut(node.name) else { return };
        let is_same = WireAddr::parse(node.addr, node.port) == Some(member.wire_addr());
        let is_news = node.incarnation > member.meta_incarnation && *node.meta != *member.meta;
        if member.state != State::Dead || !is_same || !is_news || node.meta.len() > limits::META_MAX {
            return;
        }
        member.set_meta(now, node.meta, false);
        member.meta_incarnation = node.incarnation;
        member.incarnation = member.incarnation.max(node.incarnation);
        self.joins.needs_review = true;
        self.events.push_back(Event::LastTags { node: node.name.into() });
    }

    /// Reports a peer's entry for this node if its tags differ. Ignores a live server elsewhere that has our name.
    pub(super) fn see_own_tags(&mut self, node: &NodeState<'_>) {
        let me = self.me();
        let is_here = WireAddr::parse(node.addr, node.port) == Some(me.wire_addr());
        let is_gone = node.state != crate::wire::stream::WireState::Alive;
        if (is_here || is_gone) && *node.meta != *me.meta && node.meta.len() <= limits::META_MAX {
            let long = node.long_tags.filter(|long| (1..=limits::LONG_TAGS_MAX).contains(&long.len()));
            self.events.push_back(Event::OwnSeen { meta: long.unwrap_or(node.meta).into() });
        }
    }

    /// Whether push/pulls include `member`. One that was learned from a peer is included only while the configuration expects
    /// it, or two nodes would remind each other of it forever. A restored member that then failed may have been forgotten by
    /// the others meanwhile, so it is included only while their tombstones would still exist.
    pub(super) fn is_passed_on(&self, now: Instant, member: &Member) -> bool {
        match member.source {
            MemberSource::Own => true,
            MemberSource::File => self.is_of_file(now, member),
            MemberSource::Peer => self.is_expected(member),
        }
    }

    /// Whether `member` was restored as running and has failed without being heard, and the state file is recent enough to
    /// pass that on.
    fn is_of_file(&self, now: Instant, member: &Member) -> bool {
        member.source == MemberSource::File
            && member.state == State::Dead
            && self.file.is_some_and(|file| now < file.counts_until)
    }
}

/// Rounds a time down for [`Saved::at`], so that the passing of time alone rarely changes the file.
pub fn stamp(unix: Duration) -> u64 {
    unix.as_secs() / STAMP.as_secs() * STAMP.as_secs()
}

/// The age of the state file that this process started with.
#[derive(Clone, Copy, Debug)]
pub(super) struct RestoredFile {
    /// The file's timestamp, [`Saved::at`].
    at: u64,
    /// Until when the file's members may be passed on. A tombstone that was set after the file was written lasts longer
    /// than this.
    counts_until: Instant,
}

impl RestoredFile {
    /// Returns `None` if the timestamp is missing, in the future, or older than a tombstone lasts.
    fn new(now: Instant, date: Date, at: u64) -> Option<Self> {
        if at == 0 {
            return None;
        }
        let age = date.unix(now).checked_sub(Duration::from_secs(at))?;
        Some(Self { at, counts_until: now + TOMBSTONE_TIME.checked_sub(age)? })
    }
}

impl SavedMember {
    /// Whether `members` has this member's name, or `join` has its address or its name.
    fn is_named_in(&self, config: &Config) -> bool {
        config.members.contains(&self.name)
            || config.join.iter().any(|target| match target {
                Target::Addr(addr) => *addr == self.addr,
                Target::Name { host, .. } => *host == self.name || Target::are_alike(host, &self.name),
            })
    }

    fn new(member: &Member, date: Date, of_file: bool) -> Self {
        let state = match member.state {
            State::Alive | State::Suspect => SavedState::Alive,
            State::Dead => SavedState::Failed,
            State::Left => SavedState::Left,
        };
        let Absences { returned, paused, recovered, flaps } = member.absences;
        let [returned, paused, recovered] =
            [returned, paused, recovered].map(|at| Some(date.unix(at?).as_secs()));
        Self {
            name: (*member.name).into(),
            addr: member.addr,
            mapped: member.mapped,
            incarnation: member.incarnation,
            state,
            said_goodbye: member.said_goodbye,
            hearsay: member.source != MemberSource::Own && !member.state.is_running(),
            of_file,
            since: date.unix(member.since).as_secs(),
            returned,
            absences: paused.or(recovered).map(|_| (paused, recovered, flaps)),
            tags: base64::encode(&member.meta),
            long_tags: member.long_tags.as_ref().map(|long| base64::encode(&long.packed.encode())),
            vsn: member.vsn,
        }
    }
}
