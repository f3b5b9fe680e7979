//! Which departed members must be kept, and which were forgotten recently.

use core::net::SocketAddr;
use core::time::Duration;
use std::collections::VecDeque;
use std::rc::Rc;

use super::member::Member;
use crate::limits;
use crate::time::Instant;

/// For so long it is known who was forgotten.
pub(super) const TOMBSTONE_TIME: Duration = Duration::from_secs(24 * 3600);

#[derive(Default)]
pub(super) struct Retention {
    /// The members that are still published.
    pub kept: Vec<Rc<str>>,
    /// Oldest first.
    pub tombstones: VecDeque<Tombstone>,
}

/// A member that was forgotten, by a person's word or since its time was over, as it was last known.
pub(super) struct Tombstone {
    pub node: Rc<str>,
    pub addr: SocketAddr,
    pub incarnation: u32,
    pub until: Instant,
    /// When it was last asked whether it is there, since somebody says so.
    pub asked_at: Option<Instant>,
    /// It was: what is said of it is believed again.
    pub answered: bool,
}

impl Retention {
    /// Failed, or left while too few others were up, and still published: whoever takes its address away must know it,
    /// and a person must be able to say that it is to be forgotten.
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
