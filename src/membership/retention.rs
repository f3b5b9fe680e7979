//! Which departed members must be kept, and which were forgotten recently.
//!
//! A member that has failed or left is *forgotten*, which removes it from the member list, after `forget_after` or by
//! `picored forget`. That does not happen by itself while its address is published, because whoever removes the address
//! must know whose it was.

use core::net::SocketAddr;
use core::time::Duration;
use std::collections::VecDeque;
use std::rc::Rc;

use super::member::Member;
use crate::limits;
use crate::time::Instant;

/// How long a tombstone lasts.
pub(super) const TOMBSTONE_TIME: Duration = Duration::from_secs(24 * 3600);

#[derive(Default)]
pub(super) struct Retention {
    /// The members that are still published.
    pub kept: Vec<Rc<str>>,
    /// Oldest first.
    pub tombstones: VecDeque<Tombstone>,
}

/// The last known data of a forgotten member. It keeps stale gossip from bringing the member back.
pub(super) struct Tombstone {
    pub node: Rc<str>,
    pub addr: SocketAddr,
    pub incarnation: u32,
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

    pub fn add_tombstone(&mut self, now: Instant, new: Tombstone) {
        self.tombstones.retain(|tombstone| tombstone.node != new.node && tombstone.until > now);
        if self.tombstones.len() >= limits::TOMBSTONES_MAX {
            self.tombstones.pop_front();
        }
        self.tombstones.push_back(new);
    }

    /// `node` answered a ping.
    pub fn record_answer(&mut self, node: &str) {
        for tombstone in self.tombstones.iter_mut().filter(|tombstone| *tombstone.node == *node) {
            tombstone.answered = true;
        }
    }
}
