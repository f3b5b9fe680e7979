//! Which departed members must be kept, and which were forgotten recently.
//!
//! A member that has failed or left is *forgotten*, which removes it from the member list, after `forget_after` or by
//! `picored forget`. `forget_after` does not apply while its address is published, because the node that removes the
//! address must know whose it was. A forgotten member leaves a [`Tombstone`].

use core::net::SocketAddr;
use core::time::Duration;
use std::collections::VecDeque;
use std::rc::Rc;

use super::member::Member;
use crate::limits;
use crate::time::Instant;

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
    /// Its last *incarnation*, the counter that orders the messages about a member.
    pub incarnation: u32,
    /// When the tombstone expires.
    pub until: Instant,
    /// When it was last pinged because a peer reported it alive.
    pub asked_at: Option<Instant>,
    /// It answered that ping, so alive messages about it are accepted again.
    pub answered: bool,
}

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
