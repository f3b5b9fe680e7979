//! Membership's part of the state file: the members and their tags, so that a restarted node knows its cluster at once.
//!
//! All times are Unix
//! seconds.

use core::net::SocketAddr;
use core::time::Duration;

use serde::ser::SerializeStruct;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::forgetting::{TOMBSTONE_TIME, Tombstone};
use super::inbound::Inbound;
use super::member::MemberSource;
use super::wire_addr::WireAddr;
use super::{Absences, Config, Event, Member, Membership, State, Target};
use crate::encoding::json::{Each, objects};
use crate::encoding::names::names;
use crate::encoding::packed::packed;
use crate::limits;
use crate::time::{Date, Instant};
use crate::wire::{Alive, base64};

/// The resolution of the file's timestamp. The file is written at least this often.
pub const STAMP: Duration = Duration::from_hours(1);

objects! {
    /// The saved state, as it is read.
    #[derive(Clone, Debug, PartialEq, Serialize)]
    pub struct Saved {
        /// This node's incarnation, or 0 if unknown.
        pub incarnation: u32,
        /// The Unix time of the contents, rounded down to a [`STAMP`], or 0 if unknown.
        at: u64,
        members: Vec<SavedMember>,
        /// The members that were removed from the member table recently.
        forgotten: Vec<Forgotten>,
        /// This node's advertised address, if the peers were unable to reach this node at it. Somebody else may have
        /// that address by now, so the next process must not trust it either.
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
    /// An earlier state file listed the member as running, and it was then declared failed without any sign of life.
    /// This node tells its peers about it only while that earlier file is less than a day old.
    #[serde(default, deserialize_with = "or_default", skip_serializing_if = "core::ops::Not::not")]
    of_file: bool,
    /// When the member entered its state.
    since: u64,
    /// When the member last came back from an absence, in Unix time.
    #[serde(skip_serializing_if = "Option::is_none")]
    returned: Option<u64>,
    /// The other fields of [`super::Absences`], if any is set: when the member's last pause ended, when its last outage
    /// ended, and how many flaps it has had.
    #[serde(skip_serializing_if = "Option::is_none")]
    absences: Option<(Option<u64>, Option<u64>, u32)>,
    /// Tags as they go over the wire, in Base64.
    tags: String,
    /// All of the member's tags in Base64, if they are too long for gossip. `tags` then has only a part of them.
    #[serde(skip_serializing_if = "Option::is_none")]
    long_tags: Option<String>,
    /// The member's protocol versions.
    vsn: [u8; 6],
}

names! {
    /// A member's state, as the file has it.
    enum SavedState {
        /// Includes suspects, because a suspicion does not survive a restart.
        Alive = "alive",
        Failed = "failed",
        Left = "left",
    }
}

/// A member that was removed from the table. It is remembered for a while, so that stale gossip does not bring it back.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Forgotten {
    name: Box<str>,
    addr: SocketAddr,
    incarnation: u32,
    /// When this entry expires.
    until: u64,
}

packed! {
    struct Saved { incarnation, at, members, forgotten, lost_address }
    struct SavedMember {
        name, addr, mapped, incarnation, state, said_goodbye, hearsay, of_file, since, returned, absences, tags,
        long_tags, vsn,
    }
    struct Forgotten { name, addr, incarnation, until }
}

/// How many of the saved members a configuration names, and how many it does not.
pub struct Listed {
    /// The number of saved members that the setting `members` or `join` names.
    pub named: usize,
    /// The number of the other saved members.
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

impl SavedMember {
    /// Whether `members` has this member's name, or `join` has its address or its name.
    fn is_named_in(&self, config: &Config) -> bool {
        config.members.contains(&self.name)
            || config.join.iter().any(|target| match target {
                Target::Addr(addr) => *addr == self.addr,
                Target::Name { host, .. } => *host == self.name || Target::are_alike(host, &self.name),
            })
    }
}

/// Rounds a time down for [`Saved::at`], so that the passing of time alone rarely changes the file.
pub fn stamp(unix: Duration) -> u64 {
    unix.as_secs() / STAMP.as_secs() * STAMP.as_secs()
}

/// Reads `null` like a missing field.
fn or_default<'de, D: Deserializer<'de>, T: Deserialize<'de> + Default>(field: D) -> Result<T, D::Error> {
    Option::deserialize(field).map(Option::unwrap_or_default)
}

/// The state to save. It serializes like a [`super::Saved`].
pub struct Saving<'a> {
    membership: &'a Membership,
    now: Instant,
    date: Date,
}

/// Writes membership's part of the state file, in the format of [`super::Saved`].
///
/// The members are converted one at a time while they are serialized, so that a large table is never in memory twice.
impl Membership {
    /// Returns the state to save. `date` converts instants to Unix time.
    pub fn saved(&self, now: Instant, date: Date) -> Saving<'_> {
        Saving { membership: self, now, date }
    }
}

impl Serialize for Saving<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        // 5 is the number of fields.
        let mut saved = serializer.serialize_struct("Saved", 5)?;
        saved.serialize_field("incarnation", &self.membership.me().incarnation)?;
        saved.serialize_field("at", &self.timestamp())?;
        // `Each` writes the items of an iterator as a list.
        saved.serialize_field("members", &Each(|| self.peers().map(|member| self.saved_member(member))))?;
        saved.serialize_field("forgotten", &Each(|| self.forgotten()))?;
        // This node's own address, if the peers could not reach it there.
        if let Some(addr) = self.membership.lost_address() {
            saved.serialize_field("lost_address", &addr)?;
        }
        saved.end()
    }
}

impl Saving<'_> {
    /// The file's timestamp, which is normally the present time, rounded down.
    ///
    /// A failed member may be known only from the previous state file. We tell our peers about it only for a day after
    /// that file's timestamp. While there is such a member, the old timestamp is kept, or each restart would begin that
    /// day anew.
    fn timestamp(&self) -> u64 {
        if let Some(previous) = self.membership.file
            && self.peers().any(|member| self.membership.is_recent_failure_from_file(self.now, member))
        {
            return previous.at;
        }
        stamp(self.date.unix(self.now))
    }

    fn peers(&self) -> impl Iterator<Item = &Member> {
        self.membership.members().filter(|member| member.name != self.membership.config.node)
    }

    /// Converts a member to the file's format. [`SavedMember`] explains the fields.
    fn saved_member(&self, member: &Member) -> SavedMember {
        let state = match member.state {
            State::Alive | State::Suspect => SavedState::Alive,
            State::Dead => SavedState::Failed,
            State::Left => SavedState::Left,
        };
        let paused = member.absences.paused.map(|at| self.unix_secs(at));
        let recovered = member.absences.recovered.map(|at| self.unix_secs(at));
        let has_absences = paused.is_some() || recovered.is_some();

        SavedMember {
            name: (*member.name).into(),
            addr: member.addr,
            mapped: member.mapped,
            incarnation: member.incarnation,
            state,
            said_goodbye: member.said_goodbye,
            hearsay: member.source != MemberSource::Own && !member.state.is_running(),
            of_file: self.membership.is_recent_failure_from_file(self.now, member),
            since: self.unix_secs(member.since),
            returned: member.absences.returned.map(|at| self.unix_secs(at)),
            absences: has_absences.then_some((paused, recovered, member.absences.flaps)),
            tags: base64::encode(&member.meta),
            long_tags: member.long_tags.as_ref().map(|long| base64::encode(&long.packed.encode())),
            vsn: member.vsn,
        }
    }

    /// The members that were removed from the table recently, and have not answered since.
    fn forgotten(&self) -> impl Iterator<Item = Forgotten> {
        let tombstones = self.membership.retention.tombstones.iter();
        tombstones.filter(|tombstone| self.now < tombstone.until && !tombstone.answered).map(|tombstone| {
            Forgotten {
                name: (*tombstone.node).into(),
                addr: tombstone.addr,
                incarnation: tombstone.incarnation,
                until: self.unix_secs(tombstone.until),
            }
        })
    }

    fn unix_secs(&self, at: Instant) -> u64 {
        self.date.unix(at).as_secs()
    }
}

/// Fills the member table from the state file when the daemon starts.
///
/// The file may be old. So a member that was running counts as alive, but is *unheard* until it answers or a peer reports
/// it alive.
impl Membership {
    /// Restores the saved state; call it right after [`Membership::new`]. The members that were running are contacted.
    /// Entries that are invalid, or that the configuration now refuses, are skipped.
    pub fn restore(&mut self, now: Instant, date: Date, saved: Saved) {
        self.begin_input(now);
        if saved.incarnation > 0 && self.counters.check_incarnation(saved.incarnation) {
            // Peers may still have the saved incarnation, and accept our alive message only with a higher one.
            self.me_mut().incarnation = saved.incarnation.saturating_add(1);
            self.broadcast_own_alive();
        }
        // The peers could not reach the last process at this address, so this process doubts the address too.
        if saved.lost_address == Some(self.config.advertise) {
            self.inbound = Inbound::lost();
        }
        self.file = RestoredFile::new(now, date, saved.at);
        self.restore_tombstones(now, date, saved.forgotten);
        self.restore_members(now, date, saved.members);

        // Contact the members that were running, in random order, at the next timeout.
        self.rng.shuffle(&mut self.joins.restored);
        self.joins.rejoin_at = Some(now);
        self.joins.needs_review = true;
        self.finish_input(now);
    }

    fn restore_tombstones(&mut self, now: Instant, date: Date, forgotten: Vec<Forgotten>) {
        for Forgotten { name, addr, incarnation, until } in forgotten.into_iter().take(limits::TOMBSTONES_MAX)
        {
            // Cap the time, in case the clock was set back.
            let time_left = date.left(until).min(TOMBSTONE_TIME);
            if !time_left.is_zero() {
                self.retention.add_tombstone(now, Tombstone::new(&name, addr, incarnation, now + time_left));
            }
        }
    }

    /// Adds as many of the saved members as fit the table, and reports if some do not.
    fn restore_members(&mut self, now: Instant, date: Date, members: Vec<SavedMember>) {
        // This node takes one place in the table.
        let room = limits::MEMBERS_MAX - 1;
        if let Some(first_refused) = members.get(room) {
            let more = members.len() - limits::MEMBERS_MAX;
            self.refuse_member(&format!("{} (and {more} more of the state file)", first_refused.name));
        }
        for member in members.into_iter().take(room) {
            self.restore_member(now, date, &member);
        }
    }

    /// Adds one saved member. It is validated like an alive message from gossip, whose `meta` are the encoded tags.
    fn restore_member(&mut self, now: Instant, date: Date, saved: &SavedMember) {
        let Some(meta) = base64::decode(&saved.tags) else { return };
        let addr = WireAddr::new(saved.addr, saved.mapped);
        let alive = Alive {
            node: &saved.name,
            addr: addr.bytes(),
            port: addr.port,
            incarnation: saved.incarnation,
            meta: &meta,
            vsn: &saved.vsn,
        };
        let Some(mut member) = self.unheard_member(now, &alive) else { return };

        member.set_tags(now, &meta, &saved.long_tags.as_deref().and_then(base64::decode).unwrap_or_default());
        member.state = match saved.state {
            SavedState::Alive => State::Alive,
            SavedState::Failed => State::Dead,
            SavedState::Left => State::Left,
        };
        member.since = date.past(saved.since);
        member.absences = absences_of(saved, date);
        member.said_goodbye = saved.said_goodbye;
        member.source = source_of(saved);

        // An address that is in the setting `join` is contacted anyway.
        if member.state == State::Alive && !self.joins.has_target_at(member.addr) {
            self.joins.restored.push(member.addr);
        }
        self.table.insert(member, &mut self.rng);
    }

    /// Builds a member from second-hand data, which is the state file or a peer's member list. Its source is set to a
    /// peer, which the caller may change. Returns `None` if it is invalid or already known.
    pub(in crate::membership) fn unheard_member(
        &mut self,
        now: Instant,
        alive: &Alive<'_>,
    ) -> Option<Member> {
        if alive.incarnation == 0 || self.table.get(alive.node).is_some() {
            return None;
        }
        let addr = self.check_alive(now, alive, None)?;

        let mut member = Member::new(alive.node, addr.socket(), now);
        member.mapped = addr.is_mapped();
        member.incarnation = alive.incarnation;
        member.meta_incarnation = alive.incarnation;
        member.heard = false;
        member.source = MemberSource::Peer;
        // `false`: there are no earlier tags from the same process.
        member.set_meta(now, alive.meta, false);
        member.vsn = alive.vsn.try_into().unwrap_or_default();
        Some(member)
    }

    /// Confirms that a member from the state file is running.
    pub(in crate::membership) fn note_heard(&mut self, node: &str) {
        let Some(member) = self.table.get_mut(node) else { return };
        if member.heard || !member.state.is_running() {
            return;
        }
        member.heard = true;
        member.source = MemberSource::Own;
        self.joins.needs_review = true;
        self.events.push_back(Event::Joined { node: node.into(), returned: false });
    }

    /// Whether `member` is known only from the state file, where it was running, and has since been declared failed.
    /// The file must also be recent enough that we may tell our peers about that member.
    pub(in crate::membership) fn is_recent_failure_from_file(&self, now: Instant, member: &Member) -> bool {
        member.source == MemberSource::File
            && member.state == State::Dead
            && self.file.is_some_and(|file| now < file.counts_until)
    }
}

fn absences_of(saved: &SavedMember, date: Date) -> Absences {
    let (paused, recovered, flaps) = saved.absences.unwrap_or_default();
    Absences {
        returned: saved.returned.map(|at| date.past(at)),
        paused: paused.map(|at| date.past(at)),
        recovered: recovered.map(|at| date.past(at)),
        flaps,
    }
}

/// Where this node's knowledge of a saved member comes from. `of_file` means an earlier state file, and `hearsay` that
/// this node has not seen the failure or departure itself.
fn source_of(saved: &SavedMember) -> MemberSource {
    if saved.of_file {
        return MemberSource::File;
    }
    if saved.hearsay {
        return MemberSource::Peer;
    }
    // A saved `alive` may be outdated, but a failure that we observed remains our own knowledge.
    if saved.state == SavedState::Alive { MemberSource::File } else { MemberSource::Own }
}

/// The age of the state file that this process started with.
#[derive(Clone, Copy, Debug)]
pub(in crate::membership) struct RestoredFile {
    /// The file's timestamp, [`Saved::at`].
    pub at: u64,
    /// Until when we may tell our peers about the file's members. That is a day after the file's timestamp. If the
    /// peers have removed such a member since the file was written, their tombstone for it lasts beyond this time. So
    /// our report cannot bring the member back.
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
