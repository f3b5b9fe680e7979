//! The member table and its entries. A member's name is its identity.
//!
//! - The *incarnation* orders the messages about a member. The member raises it when its tags change, and to refute an
//!   *accusation* (a `Claim`) that it is suspect or dead.
//! - The *metadata* (`meta`) is the encoded tags that gossip carries. If they need over 512 bytes, it only announces *long
//!   tags*, which are fetched separately.
//! - An *intent* is Serf's announcement that a member joins or leaves. A *goodbye* is a member's dead message about itself.
//! - A *push/pull* is an exchange of whole tables over TCP.

use core::cell::Cell;
use core::net::{IpAddr, SocketAddr};
use core::time::Duration;
use std::rc::Rc;

use super::absence::Absences;
use super::link::Link;
use super::long_tags::{Knowledge, LongTags};
use super::suspicion::Suspicion;
use crate::encoding::names::names;
use crate::rng::Rng;
use crate::tags::{Meta, Name, Tags};
use crate::time::{Instant, earliest};
use crate::wire::stream::WireState;
use crate::wire::{Alive, Claim};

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

/// The server that had a member's name before another address took it over.
#[derive(Clone, Copy, Debug)]
pub(super) struct PreviousOwner {
    /// When the name was taken over.
    pub since: Instant,
    /// The previous owner's last incarnation.
    pub incarnation: u32,
    /// The last incarnation that the present owner of the name has announced itself.
    pub successor: u32,
}

/// One entry of the member table.
#[derive(Clone, Debug)]
pub struct Member {
    pub name: Rc<str>,
    /// Its advertised address.
    pub addr: SocketAddr,
    /// The member encodes its IPv4 address in 16 bytes. We must forward that form, because memberlist compares the bytes.
    pub(super) mapped: bool,
    pub incarnation: u32,
    /// The incarnation of the alive message that carried `meta`. Accusations raise only `incarnation`.
    pub(super) meta_incarnation: u32,
    pub state: State,
    /// When it entered that state.
    pub since: Instant,
    /// The member has been reported alive, or has answered, since this process started.
    pub heard: bool,
    pub absences: Absences,
    pub(super) source: MemberSource,
    /// The system refused to send the last datagram to it.
    pub(super) unsendable: bool,
    /// The tags as gossip has brought them. Read them with [`Member::tags`], which knows about long tags.
    pub meta: Meta,
    /// The member's long tags, while `meta` announces some.
    pub(super) long_tags: Option<Box<LongTags>>,
    /// The member's protocol versions; see [`crate::wire::Vsn`].
    pub vsn: [u8; 6],
    /// The packet loss that this node's probes have found on the way to the member.
    pub link: Link,
    pub(super) previous_owner: Option<Box<PreviousOwner>>,
    /// The running suspicion, while the member is suspect.
    pub(super) suspicion: Option<Box<Suspicion>>,
    /// Serf's Lamport time of the last intent about the member.
    pub(super) intent_ltime: u64,
    /// The last intent about the member was a leave intent.
    pub(super) intent_leaves: bool,
    /// When the leave intent arrived. A newer alive message clears this.
    pub(super) leave_heard: Option<Instant>,
    /// The member sent its own dead message. One that left only by a Serf intent is dead to memberlist, not left.
    pub(super) said_goodbye: bool,
    /// When it was last contacted out of turn. A time in the future postpones the next contact.
    pub(super) asked_at: Option<Instant>,
    /// A peer's table listed it as failed while it was running here. So others have already reported the failure.
    pub failed_elsewhere: bool,
    /// The source of its last ping.
    pub pings_from: Option<IpAddr>,
    /// The address from which the member has pinged since it stopped answering, if that is not its advertised one.
    pub seen_at: Option<IpAddr>,
}

/// Where our knowledge of a member comes from. This decides whether push/pulls include it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MemberSource {
    /// This node saw it alive.
    Own,
    /// It was running when the state file was written, and has not been heard since.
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

    pub fn tags(&self) -> Tags<'_> {
        match &self.long_tags {
            Some(long) => long.packed.tags(),
            None => self.meta.tags(),
        }
    }

    pub fn knowledge(&self) -> Knowledge {
        self.long_tags.as_ref().map_or(Knowledge::Current, |long| long.knowledge())
    }

    /// Whether the member runs, and its long tags have been missing for longer than a join takes.
    pub fn has_overdue_tags(&self) -> bool {
        self.is_known_to_run() && self.long_tags.as_ref().is_some_and(|long| long.is_overdue())
    }

    /// Replaces the metadata. `is_same_process` is true if the old tags are from the same process, and it has not been
    /// away.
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
        self.long_tags = LongTags::announced(now, meta, Tags::of(long), None, false).map(Box::new);
        self.meta = meta.into();
    }

    /// Whether `meta` is from another process than the present metadata.
    pub(super) fn has_restarted(&self, meta: &[u8]) -> bool {
        Tags::of(meta).get(Name::Start) != self.meta.tags().get(Name::Start)
    }

    /// Stores the contents of an accepted alive message.
    pub(super) fn set_alive(&mut self, now: Instant, alive: &Alive<'_>, addr: WireAddr) {
        let has_restarted = self.has_restarted(alive.meta);
        self.set_meta(now, alive.meta, self.is_known_to_run() && !has_restarted);
        let to = addr.socket();
        if self.addr != to || !self.state.is_running() {
            self.link.handle_return();
        }
        if self.addr != to || has_restarted {
            self.link.forget_losses();
        }
        if self.state != State::Alive {
            (self.state, self.since) = (State::Alive, now);
        }
        (self.addr, self.mapped) = (to, addr.is_mapped());
        (self.heard, self.source) = (true, MemberSource::Own);
        (self.incarnation, self.meta_incarnation) = (alive.incarnation, alive.incarnation);
        (self.suspicion, self.said_goodbye, self.failed_elsewhere) = (None, false, false);
        self.seen_at = None;
        if let Ok(vsn) = alive.vsn.try_into() {
            self.vsn = vsn;
        }
        if let Some(former) = &mut self.previous_owner {
            former.successor = alive.incarnation;
        }
    }

    /// Whether it is running according to the cluster, and not just according to the state file.
    pub(super) fn is_known_to_run(&self) -> bool {
        self.state.is_running() && self.heard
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

    /// The address as it goes over the wire.
    pub(super) fn wire_addr(&self) -> WireAddr {
        WireAddr::new(self.addr, self.mapped)
    }

    /// Whether `claim` may be late gossip about the previous owner of the name. A goodbye is the previous owner's
    /// only if the current owner has not reached its incarnation.
    pub(super) fn may_mean_previous_owner(
        &self,
        now: Instant,
        claim: &Claim<'_>,
        dead_time: Duration,
    ) -> bool {
        let Some(former) = &self.previous_owner else { return false };
        let is_recent = now.since(former.since) <= dead_time;
        let is_successors_goodbye = claim.from == claim.node && claim.incarnation <= former.successor;
        is_recent && claim.incarnation <= former.incarnation && !is_successors_goodbye
    }

    /// Its state in memberlist's terms.
    pub(super) fn wire_state(&self) -> WireState {
        match self.state {
            State::Alive => WireState::Alive,
            State::Suspect => WireState::Suspect,
            State::Left if self.said_goodbye => WireState::Left,
            State::Dead | State::Left => WireState::Dead,
        }
    }

    /// Whether memberlist would still have the member in its table: it is running, or has been gone for at most
    /// `dead_time`.
    pub(super) fn is_current(&self, now: Instant, dead_time: Duration) -> bool {
        self.state.is_running() || now.since(self.since) <= dead_time
    }
}

/// An address and port in the protocol's form. Like memberlist, `==` tells the two forms of an IPv4 address apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct WireAddr {
    /// IPv6, or IPv4 mapped into it.
    octets: [u8; 16],
    /// Only the last 4 bytes are sent.
    is_short: bool,
    pub port: u16,
}

impl WireAddr {
    pub fn new(addr: SocketAddr, mapped: bool) -> Self {
        let ip = match addr.ip() {
            IpAddr::V4(v4) => v4.to_ipv6_mapped(),
            IpAddr::V6(v6) => v6,
        };
        Self { octets: ip.octets(), is_short: addr.is_ipv4() && !mapped, port: addr.port() }
    }

    /// Reads received bytes; `None` if they are neither 4 nor 16.
    pub fn parse(received: &[u8], port: u16) -> Option<Self> {
        match <[u8; 4]>::try_from(received) {
            Ok(v4) => Some(Self::new((v4, port).into(), false)),
            Err(_) => Some(Self { octets: received.try_into().ok()?, is_short: false, port }),
        }
    }

    pub fn bytes(&self) -> &[u8] {
        if self.is_short { &self.octets[12..] } else { &self.octets }
    }

    /// The address to open a socket to: mapped IPv4 becomes IPv4.
    pub fn socket(self) -> SocketAddr {
        SocketAddr::new(IpAddr::from(self.octets).to_canonical(), self.port)
    }

    /// Whether this is an IPv4 address in the 16-byte form.
    pub fn is_mapped(self) -> bool {
        !self.is_short && self.socket().is_ipv4()
    }
}

/// All members, this node among them.
#[derive(Debug, Default)]
pub(super) struct MemberTable {
    /// Sorted by name.
    members: Vec<Member>,
    /// The probe order: a permutation of the indexes of `members`.
    ring: Vec<u16>,
    /// The position of the next probe in `ring`.
    next: usize,
    current: Cell<Option<CachedCount>>,
}

/// The last result of [`MemberTable::count_current`]. It is valid for the same time and the same size of the table.
#[derive(Clone, Copy, Debug)]
struct CachedCount {
    at: Instant,
    table_len: usize,
    count: usize,
}

impl MemberTable {
    pub fn members(&self) -> &[Member] {
        &self.members
    }

    pub fn members_mut(&mut self) -> &mut [Member] {
        &mut self.members
    }

    pub fn get(&self, name: &str) -> Option<&Member> {
        self.position(name).ok().map(|i| &self.members[i])
    }

    pub fn get_mut(&mut self, name: &str) -> Option<&mut Member> {
        self.position(name).ok().map(|i| &mut self.members[i])
    }

    /// Counts the members that memberlist would still have in its table. The result is cached, because merging a table of
    /// suspects asks once for each of them.
    pub fn count_current(&self, now: Instant, dead_time: Duration) -> usize {
        let table_len = self.members.len();
        if let Some(cached) = self.current.get()
            && cached.at == now
            && cached.table_len == table_len
        {
            return cached.count;
        }
        let count = self.members.iter().filter(|m| m.is_current(now, dead_time)).count();
        self.current.set(Some(CachedCount { at: now, table_len, count }));
        count
    }

    /// Call this when a member comes back, so that [`MemberTable::count_current`] counts again.
    pub fn invalidate_count(&mut self) {
        self.current.set(None);
    }

    /// Adds a new member at a random position of the probe order, as SWIM prescribes.
    pub fn insert(&mut self, member: Member, rng: &mut Rng) {
        let Err(at) = self.position(&member.name) else { return };
        if at < self.members.len() {
            for index in self.ring.iter_mut().filter(|index| usize::from(**index) >= at) {
                *index += 1;
            }
        }
        self.members.insert(at, member);
        self.ring.push(at as u16);
        let last = self.ring.len() - 1;
        self.ring.swap(rng.below(last + 1), last);
    }

    /// Removes the members that match `gone` and returns their names.
    pub fn remove_if(&mut self, mut gone: impl FnMut(&Member) -> bool) -> Vec<Rc<str>> {
        let mut names = Vec::new();
        for at in (0..self.members.len()).rev() {
            if gone(&self.members[at]) {
                names.push(self.members.remove(at).name);
                self.ring.retain(|i| usize::from(*i) != at);
                for index in self.ring.iter_mut().filter(|index| usize::from(**index) > at) {
                    *index -= 1;
                }
            }
        }
        self.next = self.next.min(self.ring.len());
        names
    }

    /// Returns the index of the next member that matches `wanted`, and whether the order wrapped and was
    /// reshuffled.
    pub fn next_to_probe(
        &mut self,
        rng: &mut Rng,
        wanted: impl Fn(&Member) -> bool,
    ) -> (Option<usize>, bool) {
        let mut wrapped = false;
        // Search the rest of this order and all of the next, because the shuffle may put the only match anywhere.
        while !self.ring.is_empty() {
            if self.next >= self.ring.len() {
                if wrapped {
                    break;
                }
                rng.shuffle(&mut self.ring);
                self.next = 0;
                wrapped = true;
            }
            let at = usize::from(self.ring[self.next]);
            self.next += 1;
            if wanted(&self.members[at]) {
                return (Some(at), wrapped);
            }
        }
        (None, wrapped)
    }

    /// Picks up to `count` distinct random members that match `wanted`.
    pub fn pick(&self, rng: &mut Rng, count: usize, wanted: impl Fn(&Member) -> bool) -> Vec<&Member> {
        // Gossip asks several times a second, and musl keeps a few blocks of a size that is freed so often. Indexes are small.
        let mut candidates: Vec<u16> = (0..self.members.len() as u16).collect();
        candidates.retain(|&index| wanted(&self.members[usize::from(index)]));

        let count = count.min(candidates.len());
        for i in 0..count {
            let j = i + rng.below(candidates.len() - i);
            candidates.swap(i, j);
        }
        candidates[..count].iter().map(|&index| &self.members[usize::from(index)]).collect()
    }

    fn position(&self, name: &str) -> Result<usize, usize> {
        self.members.binary_search_by(|m| (*m.name).cmp(name))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(name: &str) -> Member {
        Member::new(name, SocketAddr::from(([127, 0, 0, 1], 7946)), Instant::ZERO)
    }

    fn table(names: &[&str]) -> (MemberTable, Rng) {
        let (mut table, mut rng) = (MemberTable::default(), Rng::new(1));
        for name in names {
            table.insert(member(name), &mut rng);
        }
        (table, rng)
    }

    #[test]
    fn one_pass_probes_every_member_once() {
        let names = ["e", "b", "a", "d", "c"];
        let (mut table, mut rng) = table(&names);
        table.next = table.ring.len();
        for _ in 0..20 {
            let mut met: Vec<usize> =
                (0..5).filter_map(|_| table.next_to_probe(&mut rng, |_| true).0).collect();
            met.sort_unstable();
            assert_eq!(met, [0, 1, 2, 3, 4]);
        }
    }

    #[test]
    fn the_only_candidate_is_probed_every_time() {
        let (mut table, mut rng) = table(&["me", "other"]);
        for _ in 0..100 {
            assert!(table.next_to_probe(&mut rng, |m| &*m.name != "me").0.is_some());
        }
    }

    #[test]
    fn removing_members_keeps_the_order_a_permutation() {
        let (mut table, mut rng) = table(&["a", "b", "c", "d", "e", "f"]);
        let gone = table.remove_if(|m| ["b", "e"].contains(&&*m.name));
        assert_eq!(gone, ["e".into(), Rc::<str>::from("b")]);
        let mut ring = table.ring.clone();
        ring.sort_unstable();
        assert_eq!(ring, [0, 1, 2, 3]);
        table.insert(member("bb"), &mut rng);
        assert_eq!(table.get("bb").map(|m| &*m.name), Some("bb"));
        assert!(table.get("b").is_none());
    }

    #[test]
    fn the_search_ends_without_a_candidate() {
        let (mut table, mut rng) = table(&["a", "b"]);
        assert_eq!(table.next_to_probe(&mut rng, |_| false).0, None);
        assert_eq!(MemberTable::default().next_to_probe(&mut rng, |_| true), (None, false));
    }

    #[test]
    fn a_pick_has_no_member_twice() {
        let (table, mut rng) = table(&["a", "b", "c", "d"]);
        for count in 0..6 {
            let mut names: Vec<_> =
                table.pick(&mut rng, count, |m| &*m.name != "d").iter().map(|m| &m.name).collect();
            names.sort();
            names.dedup();
            assert_eq!(names.len(), count.min(3));
        }
    }

    #[test]
    fn mapped_and_plain_ipv4_are_the_same_address_in_different_bytes() {
        let plain = WireAddr::parse(&[127, 0, 0, 2], 7946).expect("4 bytes");
        let mapped = WireAddr::new(plain.socket(), true);
        assert_eq!(mapped.bytes().len(), 16);
        assert_eq!(mapped.socket(), plain.socket());
        assert_ne!(mapped.bytes(), plain.bytes());
        assert!(mapped.is_mapped() && !plain.is_mapped());
        assert_eq!(WireAddr::parse(&[1, 2, 3], 7946), None);
    }
}
