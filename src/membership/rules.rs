//! How alive, suspect and dead messages change the member table (memberlist's state.go), and when members are
//! forgotten.
//!
//! Each message names an *incarnation*, a counter that only the member itself raises. A suspect or dead message is a
//! *claim*, or accusation. The accused *refutes* it with an alive message of a higher incarnation. For example, "par1 is
//! suspect at 5" overrides "par1 is alive at 5", and is overridden by "par1 is alive at 6".
//!
//! A member that leaves on purpose first gossips Serf's *leave intent*, and then its *goodbye*, a dead message about
//! itself. A *forgotten* member is removed from the table, and a *tombstone* keeps stale gossip from bringing it back. A
//! member is not *heard* while only the state file says that it runs. A *push/pull* is an exchange of tables over TCP.

use core::net::{IpAddr, Ipv4Addr, SocketAddr};
use core::time::Duration;
use std::rc::Rc;

use super::enquiry::{FOREIGN_AGAIN, ask_now};
use super::member::{PreviousOwner, WireAddr};
use super::retention::Tombstone;
use super::suspicion::{self, Suspicion};
use super::{Event, Member, Membership, Refusal, State, versions};
use crate::limits;
use crate::tags::{Name, Tags};
use crate::time::Instant;
use crate::wire::stream::WireState;
use crate::wire::{self, Alive, Claim, Message};

/// The longest expected time from a leave intent to the first suspicion. It is twice the sum of the two steps of
/// leaving (5 s each), the next probe and a slow prober's second attempt.
const LEAVE_TIME: Duration = Duration::from_secs(30);

/// Why a member is not forgotten.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NotForgotten {
    Unknown,
    /// It is this node.
    Oneself,
    /// It is alive or suspect.
    Running(State),
}

impl Membership {
    /// Handles an alive message (memberlist's aliveNode). `from` is the peer whose push/pull reply contained it. If the
    /// reply came from the member's known address and lists a different one, the member has moved.
    ///
    /// A known name at another address is a *takeover*. If [`Membership::may_take_over`] forbids it, it is a move or a
    /// conflict. At the same address, the higher incarnation wins.
    pub(super) fn handle_alive(&mut self, now: Instant, alive: &Alive<'_>, from: Option<SocketAddr>) {
        let Some(addr) = self.check_alive(now, alive, from) else { return };
        let to = addr.socket();
        let about_me = *alive.node == *self.config.node;
        if about_me && self.leaving.is_some() {
            return;
        }
        let Some(known) = self.table.get(alive.node) else {
            if !self.check_forgotten(now, alive, to) {
                self.add(now, alive, addr);
            }
            return;
        };
        // Serf may encode an IPv4 address in 16 bytes, and a picored that replaced the agent encodes it in 4. `addr`
        // compares the encoding, as memberlist does, and `to` only the address. The two forms count as one address for this
        // node itself, and for all members if `reclaim_after` is zero.
        let has_same_address = (about_me || self.config.timing.reclaim_after.is_zero()) && known.addr == to;
        let takeover = !has_same_address && known.wire_addr() != addr;
        if takeover && !self.may_take_over(now, known) {
            let has_moved = from == Some(known.addr) && known.state.is_running() && !about_me;
            return if has_moved { self.follow(now, alive, to) } else { self.conflict(now, alive, to) };
        }
        if about_me {
            self.alive_about_me(alive, from.is_some() && has_same_address && addr.is_mapped());
        } else if takeover {
            self.take_over(now, alive, addr);
        } else if alive.incarnation > known.incarnation {
            self.apply_alive(now, alive, addr, true);
        } else if known.wire_state() == WireState::Dead
            || (known.state == State::Left && now.since(known.since) > LEAVE_TIME)
        {
            // The incarnation proves nothing, but memberlist would have forgotten the member and would believe the
            // message. So ping the member to find out.
            self.ask_whether_back(now, alive.node);
        } else if alive.incarnation == known.incarnation {
            self.mark_heard(alive.node);
        }
    }

    /// Reads an address from a message. Port 0 stands for this node's port.
    pub(super) fn parse_addr(&self, bytes: &[u8], port: u16) -> Option<WireAddr> {
        WireAddr::parse(bytes, if port == 0 { self.config.advertise.port() } else { port })
    }

    /// Validates an alive message and returns its address. Refuses malformed messages, addresses outside `allow`,
    /// and members of another cluster.
    pub(super) fn check_alive(
        &mut self,
        now: Instant,
        alive: &Alive<'_>,
        from: Option<SocketAddr>,
    ) -> Option<WireAddr> {
        let addr = self.parse_addr(alive.addr, alive.port);
        let is_within_limits = self.counters.check(alive.node.len() <= limits::NAME_MAX, Refusal::Name)
            && self.counters.check(alive.meta.len() <= limits::META_MAX, Refusal::Metadata)
            && self.counters.check_incarnation(alive.incarnation);
        if !is_within_limits {
            return None;
        }
        let is_well_formed = !alive.node.is_empty() && versions::is_valid(alive.vsn);
        let Some(addr) = addr.filter(|addr| is_well_formed && is_unicast(addr.socket().ip())) else {
            self.counters.count_bad(wire::Error::Malformed);
            return None;
        };
        // This describes a previous process of this node. It must be refuted, whatever its cluster was.
        if *alive.node == *self.config.node && self.me().addr == addr.socket() {
            return Some(addr);
        }
        if !self.is_allowed(addr.socket().ip()) {
            self.counters.not_allowed += 1;
            return None;
        }
        let cluster = Tags::of(alive.meta).get(Name::Cluster);
        if let Some(cluster) = cluster.filter(|cluster| **cluster != *self.config.cluster) {
            let (node, cluster) = (alive.node.into(), cluster.into());
            self.events.push_back(Event::ForeignCluster { node, cluster, addr: addr.socket() });
            self.fail_foreign(now, alive, addr, from);
            return None;
        }
        Some(addr)
    }

    /// Declares a former member failed that now belongs to another cluster. It does not count as left, because it may still
    /// serve, and has not given up its vote.
    fn fail_foreign(&mut self, now: Instant, alive: &Alive<'_>, addr: WireAddr, from: Option<SocketAddr>) {
        let (node, me) = (alive.node, self.config.node.clone());
        let known = self.table.get_mut(node).filter(|m| *node != *me && m.wire_addr() == addr);
        if let Some(member) = known {
            // It would answer every ping, so ask it less often.
            member.asked_at = Some(now + FOREIGN_AGAIN);
            let incarnation = member.incarnation;
            if member.state.is_running() && (alive.incarnation > incarnation || from == Some(member.addr)) {
                // Use the old incarnation, so that the claim does no harm if it reaches the other cluster.
                self.handle_dead(now, &Claim { node, from: &me, incarnation });
            }
        }
    }

    /// Adds an unknown member, unless the table is full and no member can be forgotten.
    fn add(&mut self, now: Instant, alive: &Alive<'_>, addr: WireAddr) {
        // memberlist would keep a useless dead entry for incarnation 0.
        if alive.incarnation == 0 {
            return;
        }
        if self.table.members().len() >= limits::MEMBERS_MAX && !self.make_room() {
            return self.refuse_member(alive.node);
        }
        let mut member = Member::new(alive.node, addr.socket(), now);
        // Like memberlist, add it as dead and then apply the alive message.
        (member.state, member.incarnation) = (State::Dead, 0);
        if let Some(intent) = self.serf.take_buffered(now, alive.node) {
            (member.intent_ltime, member.intent_leaves) = (intent.ltime, intent.leaves);
            member.leave_heard = if intent.leaves { Some(intent.heard) } else { None };
        }
        self.table.insert(member, &mut self.rng);
        let returned = self.is_forgotten(now, alive.node);
        self.retention.tombstones.retain(|tombstone| *tombstone.node != *alive.node);
        self.apply_alive(now, alive, addr, returned);
    }

    pub(super) fn refuse_member(&mut self, node: &str) {
        self.counters.refuse(Refusal::Members);
        self.events.push_back(Event::TableFull { node: node.into() });
    }

    /// Moves the name to another address.
    pub(super) fn take_over(&mut self, now: Instant, alive: &Alive<'_>, addr: WireAddr) {
        let Some(incarnation) = self.table.get(alive.node).map(|known| known.incarnation) else { return };
        self.apply_alive(now, alive, addr, true);
        if let Some(member) = self.table.get_mut(alive.node) {
            member.previous_owner =
                Some(Box::new(PreviousOwner { since: now, incarnation, successor: alive.incarnation }));
        }
    }

    /// Accepts an alive message, gossips it and reports what changed. `known` is false for a new member.
    pub(super) fn apply_alive(&mut self, now: Instant, alive: &Alive<'_>, addr: WireAddr, known: bool) {
        self.broadcast(alive.node, &Message::Alive(*alive));
        let probe_interval = self.config.timing.probe_interval;
        let Some(member) = self.table.get_mut(alive.node) else { return };
        let (before, addr_before, was_heard) = (member.state, member.addr, member.heard);
        let new_meta = *member.meta != *alive.meta;
        if known {
            let silence = match before {
                // A suspicion begins one probe interval after the first unanswered ping.
                State::Suspect => now.since(member.since) + probe_interval,
                State::Dead => Duration::MAX,
                State::Alive | State::Left => Duration::ZERO,
            };
            let is_new_process = member.has_restarted(alive.meta);
            member.absences.handle_return(now, silence, is_new_process);
            // A leave intent from before its return no longer applies.
            member.intent_leaves &= before.is_running();
            member.leave_heard = None;
        }
        member.set_alive(now, alive, addr);
        let (node, to) = (member.name.clone(), member.addr);
        self.joins.needs_review |= before != State::Alive || !was_heard;
        if before != State::Alive {
            self.table.invalidate_count();
        }
        self.enquiries.retain(|enquiry| *enquiry.node != *node);
        self.watches.retain(|watch| watch.node != node);
        if known && addr_before != to {
            self.events.push_back(Event::Moved { node: node.clone(), from: addr_before, to });
        }
        if !before.is_running() || !was_heard {
            return self.events.push_back(Event::Joined { node, returned: known && !before.is_running() });
        }
        if before == State::Suspect {
            self.events.push_back(Event::Recovered { node: node.clone() });
        }
        if new_meta {
            self.events.push_back(Event::Updated { node });
        }
    }

    /// Refutes an alive message about this node unless it is outdated or correct.
    ///
    /// `mapped` means that a peer has our address in the 16-byte form, from a Serf agent that ran here before.
    /// memberlist compares the bytes and would ignore the 4-byte form, so we adopt the longer one.
    fn alive_about_me(&mut self, alive: &Alive<'_>, mapped: bool) {
        let me = self.me_mut();
        if mapped && !me.mapped {
            me.mapped = true;
            return self.refute(alive.incarnation);
        }
        let same = *me.meta == *alive.meta && me.vsn == *alive.vsn;
        if alive.incarnation > me.incarnation || (alive.incarnation == me.incarnation && !same) {
            self.refute(alive.incarnation);
        }
    }

    /// Handles a suspect message (memberlist's suspectNode).
    pub(super) fn handle_suspect(&mut self, now: Instant, claim: &Claim<'_>) {
        self.inbound.handle_accusation(claim, &self.config.node);
        let members = self.estimated_members(now);
        let timing = &self.config.timing;
        let (mult, interval) = (timing.suspicion_mult, timing.probe_interval);
        let Some(member) = self.table.get_mut(claim.node) else { return };
        if claim.incarnation < member.incarnation {
            return self.repeat_refutation(claim);
        }
        // Peers that already list a member as failed send no confirmations. If the member is alive only according to the
        // state file, their table counts as confirmation. memberlist would wait for the longest timeout.
        let is_confirmed = member.failed_elsewhere && !member.heard;
        if let Some(suspicion) = &mut member.suspicion {
            if is_confirmed {
                suspicion.shorten();
            } else if suspicion.confirm(claim.from) {
                self.broadcast(claim.node, &Message::Suspect(*claim));
            }
            return;
        }
        if member.state != State::Alive {
            return;
        }
        if *claim.node == *self.config.node {
            return self.refute(claim.incarnation);
        }
        member.incarnation = claim.incarnation;
        (member.state, member.since) = (State::Suspect, now);
        let suspicion =
            member.suspicion.insert(Box::new(Suspicion::new(now, claim.from, members, mult, interval)));
        if is_confirmed {
            suspicion.shorten();
        }
        self.broadcast(claim.node, &Message::Suspect(*claim));
        self.events.push_back(Event::Suspected { node: claim.node.into(), from: claim.from.into() });
    }

    /// Handles a dead message (memberlist's deadNode). One that a member sends about itself is a goodbye: it has
    /// left.
    pub(super) fn handle_dead(&mut self, now: Instant, claim: &Claim<'_>) {
        self.inbound.handle_accusation(claim, &self.config.node);
        let dead_time = self.config.timing.gossip_to_the_dead;
        let leave_time = self.leave_intent_time(now);
        let said_goodbye = claim.from == claim.node;
        let Some(member) = self.table.get_mut(claim.node) else {
            return self.sync_about_unknown_dead(now, claim);
        };
        if claim.incarnation < member.incarnation {
            return self.repeat_refutation(claim);
        }
        if member.may_mean_previous_owner(now, claim, dead_time) {
            // Reduce it to a suspicion, which the new owner can refute. The accuser must not be the member itself.
            let me = self.config.node.clone();
            let from = if said_goodbye { &*me } else { claim.from };
            return self.handle_suspect(now, &Claim { from, ..*claim });
        }
        member.suspicion = None;
        if !member.state.is_running() {
            return;
        }
        let about_me = *claim.node == *self.config.node;
        if about_me && self.leaving.is_none() {
            return self.refute(claim.incarnation);
        }
        // A leaving node does not refute its death. It turns the claim into its own goodbye.
        let me = self.config.node.clone();
        let own = Claim { from: &me, ..*claim };
        let (claim, said_goodbye) = if about_me { (&own, true) } else { (claim, said_goodbye) };
        // As in Serf, a member that dies after a leave intent has left. Its goodbye may have been lost.
        let has_announced_it = member.leave_heard.is_some_and(|at| now.since(at) <= leave_time);
        let left = said_goodbye || has_announced_it;
        (member.incarnation, member.said_goodbye) = (claim.incarnation, said_goodbye);
        (member.state, member.since) = (if left { State::Left } else { State::Dead }, now);
        self.joins.needs_review = true;
        self.broadcast(claim.node, &Message::Dead(*claim));
        let node: Rc<str> = claim.node.into();
        let event = if left { Event::Left { node } } else { Event::Failed { node, from: claim.from.into() } };
        self.events.push_back(event);
    }

    /// How long a leave intent turns a death into a departure: until the slowest suspicion would have ended.
    fn leave_intent_time(&self, now: Instant) -> Duration {
        let timing = &self.config.timing;
        let members = self.estimated_members(now);
        LEAVE_TIME + suspicion::timeout_max(timing.suspicion_mult, members, timing.probe_interval)
    }

    /// Declares the suspects dead that did not refute in time.
    pub(super) fn expire_suspicions(&mut self, now: Instant) {
        let overdue = |m: &&Member| m.suspicion.as_ref().is_some_and(|s| s.deadline() <= now);
        while let Some(node) = self.table.members().iter().find(overdue).map(|m| m.name.clone()) {
            self.declare_dead(now, &node);
        }
    }

    /// Declares `node` dead in this node's name. Such a claim is always about the present owner of the name.
    pub(super) fn declare_dead(&mut self, now: Instant, node: &str) {
        let Some(member) = self.table.get_mut(node) else { return };
        member.previous_owner = None;
        let claim = Claim { node, from: &self.config.node.clone(), incarnation: member.incarnation };
        self.handle_dead(now, &claim);
    }

    /// Announces an incarnation above `accused`. The number saturates; peers then believe us again only after they
    /// have forgotten us.
    fn refute(&mut self, accused: u32) {
        let me = self.me_mut();
        me.incarnation = me.incarnation.max(accused).saturating_add(1);
        let incarnation = me.incarnation;
        self.prober.awareness.apply(1);
        self.broadcast_own_alive();
        self.events.push_back(Event::Refuted { incarnation });
    }

    /// Repeats our alive message when an accusation names an old incarnation, because the accuser missed the
    /// refutation. memberlist stays silent here, and the accuser then declares it dead.
    fn repeat_refutation(&mut self, claim: &Claim<'_>) {
        let me = &*self.config.node;
        if claim.node == me && self.leaving.is_none() && !self.outbox.broadcasts.has(me) {
            self.broadcast_own_alive();
        }
    }

    /// Queues our own alive message.
    pub(super) fn broadcast_own_alive(&mut self) {
        let Member { name: node, meta, vsn, .. } = self.me();
        let (addr, incarnation) = (self.me().wire_addr(), self.me().incarnation);
        let alive = Alive { node, addr: addr.bytes(), port: addr.port, incarnation, meta, vsn };
        let bytes = Message::Alive(alive).to_bytes();
        self.outbox.broadcasts.push(&self.config.node, &bytes);
    }

    /// Queues `message` for gossip, replacing any older one about `subject`.
    pub(super) fn broadcast(&mut self, subject: &str, message: &Message<'_>) {
        self.outbox.broadcasts.push(subject, &message.to_bytes());
    }

    /// Whether another address may have the name of `member` now.
    fn may_take_over(&self, now: Instant, member: &Member) -> bool {
        match member.state {
            State::Left if member.said_goodbye => *member.name != *self.config.node,
            State::Dead | State::Left => now.since(member.since) >= self.config.timing.reclaim_after,
            // A member known only from the state file may have moved since.
            State::Alive | State::Suspect => !member.heard,
        }
    }

    /// Reports that another address claims a name that is in use. Unless the name is ours or `reclaim_after` is set, this
    /// also pings the old address, which loses the name if it does not answer.
    fn conflict(&mut self, now: Instant, alive: &Alive<'_>, addr: SocketAddr) {
        self.events.push_back(Event::Conflict { node: alive.node.into(), addr });
        if *alive.node == *self.config.node {
            self.own_name.claimed_at(now, addr);
        } else if self.config.timing.reclaim_after.is_zero() {
            self.challenge(now, alive);
        }
    }

    /// Forgets the member that has been gone for the longest, if there is one that is not expected back.
    fn make_room(&mut self) -> bool {
        let gone = |m: &&Member| self.is_dispensable(m) && !self.is_expected(m);
        let oldest = self.table.members().iter().filter(gone).min_by_key(|m| m.since);
        let Some(name) = oldest.map(|m| m.name.clone()) else { return false };
        self.forget(|m| m.name == name);
        true
    }

    /// Forgets a failed or left member at an operator's request, and stops trying join targets that lead only to
    /// it. It comes back only if it is really alive; see [`Tombstone`].
    ///
    /// Returns whether `members` or `join` names it, in which case the next start expects it again. An error
    /// changes nothing.
    pub fn forget_member(&mut self, now: Instant, node: &str) -> Result<bool, NotForgotten> {
        let member = self.table.get(node).ok_or(NotForgotten::Unknown)?;
        let state = member.state;
        if *node == *self.config.node {
            return Err(NotForgotten::Oneself);
        }
        if state.is_running() {
            return Err(NotForgotten::Running(state));
        }
        let (expected, addr) = (self.is_expected(member), member.addr);
        self.retention.record_forgotten(now, member);
        self.begin_input(now);
        for join in &mut self.joins.targets {
            join.forget(addr);
        }
        self.enquiries.retain(|enquiry| *enquiry.node != *node);
        self.forget(|m| *m.name == *node);
        self.finish_input(now);
        Ok(expected)
    }

    /// Returns true if `alive` may be stale gossip about a forgotten member, and pings that member to find out.
    fn check_forgotten(&mut self, now: Instant, alive: &Alive<'_>, addr: SocketAddr) -> bool {
        let tells_nothing_new = |tombstone: &&mut Tombstone| {
            *tombstone.node == *alive.node
                && now < tombstone.until
                && !tombstone.answered
                && tombstone.addr == addr
                && alive.incarnation <= tombstone.incarnation
        };
        let Some(tombstone) = self.retention.tombstones.iter_mut().find(tells_nothing_new) else {
            return false;
        };
        if ask_now(&mut tombstone.asked_at, now) {
            let node = tombstone.node.clone();
            self.enquire_revival(now, node, addr);
        }
        true
    }

    /// Whether `node` was forgotten recently and has not come back.
    pub fn is_forgotten(&self, now: Instant, node: &str) -> bool {
        self.retention.tombstones.iter().any(|tombstone| *tombstone.node == *node && now < tombstone.until)
    }

    /// Removes the members that have been gone for `forget_after`. Runs whenever the probe order wraps.
    pub(super) fn forget_old(&mut self, now: Instant) {
        let expired: Vec<Rc<str>> =
            self.table.members().iter().filter(|m| self.is_overdue(now, m)).map(|m| m.name.clone()).collect();
        // Peers may forget them a little later, and must not bring them back meanwhile.
        for member in expired.iter().filter_map(|node| self.table.get(node)) {
            self.retention.record_forgotten(now, member);
        }
        self.forget(|m| expired.contains(&m.name));
    }

    /// Whether `member` is due to be forgotten.
    pub(super) fn is_overdue(&self, now: Instant, member: &Member) -> bool {
        self.is_dispensable(member)
            && now.since(member.since) > self.config.forget_after
            && (member.state == State::Left || !self.is_expected(member))
    }

    /// Whether `member` is gone and no longer published. The node that removes an address must know whose it was, and an
    /// operator must be able to forget that member by name.
    fn is_dispensable(&self, member: &Member) -> bool {
        let Member { name, state, .. } = member;
        !state.is_running() && !self.retention.kept.contains(name) && *name != self.config.node
    }

    /// Exempts these members from `forget_after`. An operator can still forget them.
    pub fn set_kept(&mut self, names: Vec<Rc<str>>) {
        self.retention.kept = names;
    }

    fn forget(&mut self, gone: impl FnMut(&Member) -> bool) {
        for node in self.table.remove_if(gone) {
            self.events.push_back(Event::Forgotten { node });
        }
    }

    /// Whether `members` names the member, or `join` has its address.
    pub(super) fn is_expected(&self, member: &Member) -> bool {
        self.config.members.iter().any(|name| **name == *member.name) || self.joins.has_target_at(member.addr)
    }
}

/// Whether a node can be reached at this address.
fn is_unicast(ip: IpAddr) -> bool {
    !ip.is_unspecified() && !ip.is_multicast() && ip != Ipv4Addr::BROADCAST
}
