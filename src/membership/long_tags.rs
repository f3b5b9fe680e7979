//! Long tags: all tags of a member, when they exceed memberlist's 512 bytes of metadata.
//!
//! The metadata, which gossip carries, then *announces* the long tags by their hash in the tag `t.long`. `sync/`
//! fetches them over TCP, and this file keeps them for one member.
//!
//! After a change, the new tags are *awaited* for 3 s, and the old ones still count. Then they are *missing*, and the
//! states of the member's apps become unknown. Another 20 s later they are *overdue*. If the metadata leaves out only
//! tags that explain something to the operator, no state becomes unknown.

use core::time::Duration;

use crate::limits::LONG_TAGS_MAX;
use crate::tags::{Announcement, Name, Packed, Tags};
use crate::time::Instant;

/// How long the old tags still count after a change. It is enough to repeat a lost TCP handshake, or to ask a second
/// member.
const PATIENCE: Duration = Duration::from_secs(3);
/// How long the long tags may be missing until they are overdue. This node then probes the member's apps, because it
/// does not get the results of their checks. Fetching the tags of a member that has just joined takes far less time.
const OVERDUE_AFTER: Duration = Duration::from_secs(20);
/// The amount by which the pause between two requests grows with each request.
const PAUSE: Duration = Duration::from_millis(500);
const PAUSE_MAX: Duration = Duration::from_secs(30);

/// What this node has of one member's long tags.
#[derive(Clone, Debug)]
pub(super) struct LongTags {
    /// The tags that count now.
    pub packed: Packed,
    /// The hash from the metadata. Its `is_needed` is true if the metadata leaves out tags that decide what is
    /// published.
    announced: Announcement,
    arrival: Arrival,
    /// When to ask for them next, unless they have arrived.
    ask_at: Instant,
    /// How often this node has asked for the announced tags.
    requests: u32,
}

/// Whether the announced long tags have arrived.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Arrival {
    Arrived,
    /// The new tags are on their way, and the old ones count until this time.
    Awaited {
        until: Instant,
    },
    /// The old tags no longer count. The new ones are overdue at this time.
    Missing {
        until: Instant,
    },
    Overdue,
}

/// How well this node knows a member's tags.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Knowledge {
    /// All tags that decide what is published are current. Tags that only explain something to the operator may be
    /// missing or shortened.
    Current,
    /// The tags are those from before the member's last change.
    Behind,
    /// Only the tags that fit the metadata are known. A tag that seems absent may be among those that have not arrived.
    Partial,
}

impl LongTags {
    /// Creates the state for new metadata, or returns `None` if `meta` announces no long tags. `old` are the member's tags
    /// so far, and `before` is their state. `is_same_process` is false if the member is new or was away, so that `old` says
    /// nothing about the present.
    pub fn announced(
        now: Instant,
        meta: &[u8],
        old: Tags<'_>,
        before: Option<&Self>,
        is_same_process: bool,
    ) -> Option<Self> {
        let announced = Announcement::of(meta)?;
        let arrival = Arrival::Awaited { until: now + PATIENCE };
        let mut long =
            Self { packed: Packed::new(&mut old.all()), announced, arrival, ask_at: now, requests: 0 };
        // A further change does not restart the wait. Otherwise tags that keep changing would never count as missing.
        if is_same_process
            && let Some(before) = before
            && !before.has_arrived()
        {
            long.arrival = before.arrival;
        }
        // The old tags may be exactly the announced ones, as when they come from the state file. `accept` compares the
        // hashes.
        let is_known = long.accept(&long.packed.encode());
        // Do not rely on the old tags if they are from another process, or had already stopped counting.
        if !is_known && (!is_same_process || long.is_missing()) {
            long.fall_back(now, meta);
        }
        Some(long)
    }

    /// Stores `bytes` if they are the announced tags and were still missing. Returns whether it did.
    pub fn accept(&mut self, bytes: &[u8]) -> bool {
        let is_news = !self.has_arrived() && bytes.len() <= LONG_TAGS_MAX && self.announced.is_of(bytes);
        if is_news {
            self.packed = Packed::new(&mut Tags::of(bytes).all());
            self.arrival = Arrival::Arrived;
        }
        is_news
    }

    /// Moves from awaited to missing, or from missing to overdue, if that is due. Returns whether it did.
    pub fn handle_timeout(&mut self, now: Instant, meta: &[u8]) -> bool {
        match self.arrival {
            Arrival::Awaited { until } if until <= now => self.fall_back(now, meta),
            Arrival::Missing { until } if until <= now => self.arrival = Arrival::Overdue,
            _ => return false,
        }
        true
    }

    /// Replaces the old tags with those in `meta`. Of the tags that `meta` leaves out, the apps' addresses and the
    /// announcements of handlers' runs keep their old values, and the apps' states become unknown.
    fn fall_back(&mut self, now: Instant, meta: &[u8]) {
        let kept = self.packed.tags().all().filter_map(|(name, value)| match Name::parse(name)? {
            _ if !self.announced.is_needed => None,
            Name::App(_) => Some((name, "unknown")),
            Name::PublishApp(_) | Name::Handler(_) => Some((name, value)),
            _ => None,
        });
        let packed = Packed::new(&mut Tags::of(meta).all().chain(kept));
        self.packed = packed;
        if !self.is_missing() {
            self.arrival = Arrival::Missing { until: now + OVERDUE_AFTER };
        }
    }

    /// If a request for the tags is due, schedules the next one and returns how many were made before.
    pub fn poll_request(&mut self, now: Instant) -> Option<u32> {
        if self.has_arrived() || now < self.ask_at {
            return None;
        }
        self.requests = self.requests.saturating_add(1);
        self.ask_at = now + (PAUSE * self.requests).min(PAUSE_MAX);
        Some(self.requests - 1)
    }

    /// When the next timeout or request is due. If the member is not running, its missing tags are not requested. They
    /// come with the regular exchanges of member lists, if any node has them.
    pub fn deadline(&self, is_running: bool) -> Option<Instant> {
        match self.arrival {
            Arrival::Arrived => None,
            Arrival::Awaited { until } => Some(until.min(self.ask_at)),
            Arrival::Missing { .. } | Arrival::Overdue if !is_running => None,
            Arrival::Missing { until } => Some(until.min(self.ask_at)),
            Arrival::Overdue => Some(self.ask_at),
        }
    }

    pub fn has_arrived(&self) -> bool {
        self.arrival == Arrival::Arrived
    }

    fn is_missing(&self) -> bool {
        matches!(self.arrival, Arrival::Missing { .. } | Arrival::Overdue)
    }

    /// Whether the states of the member's apps have stayed unknown for [`OVERDUE_AFTER`].
    pub fn is_overdue(&self) -> bool {
        self.arrival == Arrival::Overdue && self.announced.is_needed
    }

    pub fn knowledge(&self) -> Knowledge {
        match self.arrival {
            Arrival::Awaited { .. } => Knowledge::Behind,
            _ if self.is_missing() && self.announced.is_needed => Knowledge::Partial,
            _ => Knowledge::Current,
        }
    }
}
