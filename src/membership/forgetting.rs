//! Removes members that have failed or left from the member table, which is called *forgetting* them.
//!
//! That happens at an operator's request, after the time `forget_after`, or when the table is full. Peers may still gossip
//! that such a member is alive. So in the first two cases a *tombstone* remembers it for a day, and it is taken back only
//! if it answers a ping or announces something new.

use core::net::SocketAddr;
use core::time::Duration;
use std::collections::VecDeque;
use std::rc::Rc;

use super::rate_limit::ask_now;
use super::{Event, Member, Membership, State};
use crate::limits;
use crate::time::Instant;
use crate::wire::Alive;

/// Why a member is not forgotten.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NotForgotten {
    /// No member has that name.
    Unknown,
    /// It is this node.
    Oneself,
    /// It is alive or suspect.
    Running(State),
}

impl Membership {
    /// Forgets a failed or left member at an operator's request. This node also stops trying to join the addresses in
    /// `join` that belong only to that member.
    ///
    /// Returns true if the setting `members` or `join` still names the member, so that picored will expect it again
    /// after its next start. An error changes nothing.
    pub fn forget_member(&mut self, now: Instant, node: &str) -> Result<bool, NotForgotten> {
        let member = self.table.get(node).ok_or(NotForgotten::Unknown)?;
        if *node == *self.config.node {
            return Err(NotForgotten::Oneself);
        }
        if member.state.is_running() {
            return Err(NotForgotten::Running(member.state));
        }
        let is_expected = self.is_expected(member);
        let addr = member.addr;
        // Leave a tombstone.
        self.retention.record_forgotten(now, member);

        self.begin_input(now);
        for join in &mut self.joins.targets {
            join.forget(addr);
        }
        self.plan_attempts();
        // Drop the pings that ask whether it is back.
        self.enquiries.retain(|enquiry| *enquiry.node != *node);
        self.forget(|m| *m.name == *node);
        self.finish_input(now);
        Ok(is_expected)
    }

    /// Forgets the members that have been gone for `forget_after`. It is called each time this node has probed all
    /// members.
    pub(super) fn forget_old(&mut self, now: Instant) {
        let expired: Vec<Rc<str>> =
            self.table.members().iter().filter(|m| self.is_overdue(now, m)).map(|m| m.name.clone()).collect();
        // Leave tombstones. Peers may forget these members a little later, and their gossip must not bring them back
        // meanwhile.
        for member in expired.iter().filter_map(|node| self.table.get(node)) {
            self.retention.record_forgotten(now, member);
        }
        self.forget(|m| expired.contains(&m.name));
    }

    /// Forgets the member that has been gone for the longest, of those that are not expected back. Returns false if there
    /// is none.
    pub(super) fn make_room(&mut self) -> bool {
        let candidates = self.members().filter(|m| self.is_dispensable(m) && !self.is_expected(m));
        let Some(oldest) = candidates.min_by_key(|m| m.since) else { return false };
        let name = oldest.name.clone();
        self.forget(|m| m.name == name);
        true
    }

    fn forget(&mut self, gone: impl FnMut(&Member) -> bool) {
        for node in self.table.remove_if(gone) {
            self.events.push_back(Event::Forgotten { node });
        }
    }

    /// Whether `member` has been gone for `forget_after`, and may be forgotten. A member that the configuration expects
    /// is forgotten only if it has left on purpose, and not if it has failed.
    pub(super) fn is_overdue(&self, now: Instant, member: &Member) -> bool {
        self.is_dispensable(member)
            && now.since(member.since) > self.config.forget_after
            && (member.state == State::Left || !self.is_expected(member))
    }

    /// Whether `member` is gone, and its address is no longer in DNS (see [`Self::set_kept`]).
    ///
    /// A member that is still published stays in the table for two reasons. The node that removes its address must know
    /// whose address that is, and an operator must be able to name it in `picored forget`.
    fn is_dispensable(&self, member: &Member) -> bool {
        let Member { name, state, .. } = member;
        !state.is_running() && !self.retention.kept.contains(name) && *name != self.config.node
    }

    /// Whether `members` names the member, or `join` has its address.
    pub(super) fn is_expected(&self, member: &Member) -> bool {
        self.config.members.iter().any(|name| **name == *member.name) || self.joins.has_target_at(member.addr)
    }

    /// Sets the members that are still published. They are not forgotten automatically, but an operator can forget
    /// them.
    pub fn set_kept(&mut self, names: Vec<Rc<str>>) {
        self.retention.kept = names;
    }

    /// Whether `node` was forgotten recently and has not come back.
    pub fn is_forgotten(&self, now: Instant, node: &str) -> bool {
        self.retention.tombstones.iter().any(|tombstone| *tombstone.node == *node && now < tombstone.until)
    }

    /// Returns true if `alive` may be stale gossip about a forgotten member, and pings that member to find out.
    pub(super) fn check_forgotten(&mut self, now: Instant, alive: &Alive<'_>, addr: SocketAddr) -> bool {
        let mut tombstones = self.retention.tombstones.iter_mut();
        let Some(tombstone) = tombstones.find(|tombstone| casts_doubt_on(now, tombstone, alive, addr)) else {
            return false;
        };
        // `ask_now` allows one ping every few seconds.
        if ask_now(&mut tombstone.asked_at, now) {
            let node = tombstone.node.clone();
            self.enquire_revival(now, node, addr);
        }
        true
    }
}

/// Whether `alive` may be old gossip about the tombstone's member. That is so if the tombstone is in force, and the
/// message has the same address and no higher incarnation, the number that a member raises with each new announcement.
fn casts_doubt_on(now: Instant, tombstone: &Tombstone, alive: &Alive<'_>, addr: SocketAddr) -> bool {
    let is_in_force = now < tombstone.until && !tombstone.answered;
    let is_same_member = *tombstone.node == *alive.node && tombstone.addr == addr;
    is_in_force && is_same_member && alive.incarnation <= tombstone.incarnation
}

/// How long a tombstone lasts.
pub(super) const TOMBSTONE_TIME: Duration = Duration::from_hours(24);

/// The members that must not be forgotten yet, and those that were forgotten recently.
#[derive(Default)]
pub(super) struct Retention {
    /// The members that are still published.
    pub kept: Vec<Rc<str>>,
    /// One entry for each recently forgotten member, oldest first.
    pub tombstones: VecDeque<Tombstone>,
}

/// The last known data of a forgotten member. It keeps stale gossip from bringing the member back.
pub(super) struct Tombstone {
    pub node: Rc<str>,
    pub addr: SocketAddr,
    /// Its last incarnation.
    pub incarnation: u32,
    /// When the tombstone expires.
    pub until: Instant,
    /// When it was last pinged because a peer reported it alive.
    pub asked_at: Option<Instant>,
    /// It answered that ping, so alive messages about it are accepted again.
    pub answered: bool,
}

/// Which departed members must be kept, and which were forgotten recently.
///
/// A member that has failed or left is *forgotten*, which removes it from the member list, after `forget_after` or by
/// `picored forget`. `forget_after` does not apply while its address is published, because the node that removes the
/// address must know whose it was. A forgotten member leaves a [`Tombstone`].
impl Tombstone {
    pub fn new(node: &str, addr: SocketAddr, incarnation: u32, until: Instant) -> Self {
        Self { node: node.into(), addr, incarnation, until, asked_at: None, answered: false }
    }
}

impl Retention {
    pub fn record_forgotten(&mut self, now: Instant, member: &Member) {
        let until = now + TOMBSTONE_TIME;
        self.add_tombstone(now, Tombstone::new(&member.name, member.addr, member.incarnation, until));
    }

    /// Adds a tombstone in place of any earlier one for that member, and drops the expired ones. A full list loses its
    /// oldest.
    pub fn add_tombstone(&mut self, now: Instant, new: Tombstone) {
        self.tombstones.retain(|tombstone| tombstone.node != new.node && tombstone.until > now);
        if self.tombstones.len() >= limits::TOMBSTONES_MAX {
            self.tombstones.pop_front();
        }
        self.tombstones.push_back(new);
    }

    /// Records that the forgotten member `node` has answered a ping.
    pub fn record_answer(&mut self, node: &str) {
        for tombstone in self.tombstones.iter_mut().filter(|tombstone| *tombstone.node == *node) {
            tombstone.answered = true;
        }
    }
}
