//! Which departed members must be kept, and which were forgotten recently.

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

impl Retention {
    /// Whether `member` is gone but still published. The node that removes its address must know it, and an
    /// operator must be able to forget it by name.
    pub fn is_kept(&self, member: &Member) -> bool {
        !member.state.is_running() && self.kept.contains(&member.name)
    }

    pub fn record_forgotten(&mut self, now: Instant, member: &Member) {
        let (node, addr, incarnation) = (member.name.clone(), member.addr, member.incarnation);
        let until = now + TOMBSTONE_TIME;
        self.add_tombstone(
            now,
            Tombstone { node, addr, incarnation, until, asked_at: None, answered: false },
        );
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
