//! Reads and replaces a member's tags.
//!
//! Gossip carries up to 512 bytes of encoded tags, the *metadata* (`meta`). A member with more has *long tags*: its
//! metadata only announces them, and they are fetched over TCP. These methods keep the two in step.

use super::Member;
use super::long_tags::{Knowledge, LongTags};
use crate::tags::{Name, Tags};
use crate::time::Instant;

impl Member {
    pub fn tags(&self) -> Tags<'_> {
        match &self.long_tags {
            Some(long) => long.packed.tags(),
            None => self.meta.tags(),
        }
    }

    /// Whether [`Member::tags`] are the current ones, or long tags are still missing.
    pub fn knowledge(&self) -> Knowledge {
        self.long_tags.as_ref().map_or(Knowledge::Current, |long| long.knowledge())
    }

    /// Whether the member runs, and its long tags have been missing for longer than a join takes.
    pub fn has_overdue_tags(&self) -> bool {
        self.is_known_to_run() && self.long_tags.as_ref().is_some_and(|long| long.is_overdue())
    }

    /// Replaces the metadata. `is_same_process` is true if the member has kept running since it sent the old tags. Only
    /// then do its old long tags count until the new ones arrive.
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
        // `None` and `false`: there is no earlier state to continue. `long` is used only if it is what `meta`
        // announces.
        self.long_tags = LongTags::announced(now, meta, Tags::of(long), None, false).map(Box::new);
        self.meta = meta.into();
    }

    /// Whether it has taken a new address from DNS, and no peer has confirmed that yet.
    pub fn has_unproven_address(&self) -> bool {
        self.tags().has(Name::Host) && self.tags().has(Name::Newcomer)
    }

    /// Whether `meta` is from another process than the present metadata. Each process has a random value in its tag
    /// `t.start`.
    pub(super) fn has_restarted(&self, meta: &[u8]) -> bool {
        Tags::of(meta).get(Name::Start) != self.meta.tags().get(Name::Start)
    }
}
