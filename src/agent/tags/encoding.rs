//! Fits this node's tags into the room that gossip has.
//!
//! Gossip carries at most [`META_MAX`] bytes of tags, as metadata. A node that has more also offers long tags, which
//! contain all of them and travel over TCP (`wire/README.md`). Its metadata then announces those, and has as much as fits.
//!
//! The tags come in classes. The *needed* ones are those that the safety rules read. Then follow short *hints*, the
//! *causes*, which explain faults to the operator, and the *fingerprint*, which has hashes of the settings.

use super::{Encoded, OwnTags};
use crate::limits::{LONG_TAGS_COUNT_MAX, LONG_TAGS_MAX, LONG_TAGS_NODES_MAX, META_MAX, REASON_MAX};
use crate::tags::{Announcement, Entry, Name, encode, size};
use crate::text::shortened;

/// The most bytes that the encoding adds for one more tag.
const TAG_OVERHEAD: usize = 8;

impl OwnTags {
    /// Encodes the tags for gossip. `peer_count` is the number of other members.
    pub fn encode(&self, peer_count: usize) -> Encoded {
        // 1. Everything fits into the metadata.
        let long = self.fit(self.needed.clone(), LONG_TAGS_MAX);
        if long.len() <= META_MAX {
            return Encoded::without_long_tags(long);
        }

        // 2. The metadata has the needed tags, and announces long tags for the rest. A large cluster skips this case,
        // because every member would have to fetch them.
        let needed_tags_fit = size(&self.needed) <= META_MAX;
        let is_large_cluster = peer_count >= LONG_TAGS_NODES_MAX;
        if needed_tags_fit && !is_large_cluster {
            let is_needed = false; // The long tags add nothing that the safety rules need.
            let announcing = [&self.needed[..], &[Announcement::entry(&long, is_needed)]].concat();
            if size(&announcing) <= META_MAX {
                return Encoded { meta: self.fit(announcing, META_MAX), long, problem: None };
            }
        }

        // 3. The metadata has the needed tags, and the rest is cut to fit.
        if needed_tags_fit && is_large_cluster {
            return Encoded::without_long_tags(self.fit(self.needed.clone(), META_MAX));
        }

        // 4. The needed tags travel as long tags, and the metadata has only an excerpt of them.
        let problem = (size(&self.needed) > LONG_TAGS_MAX).then(|| {
            format!(
                "this node's tags exceed {LONG_TAGS_MAX} bytes, so the maintenance that was set here last has no \
                 effect; end it, and set it on another node"
            )
        });
        Encoded { meta: self.excerpt(&long), long, problem }
    }

    /// Encodes `tags`, and as many of the hints, the causes and the fingerprint as fit into `max` bytes.
    fn fit(&self, mut tags: Vec<Entry>, max: usize) -> Vec<u8> {
        // Drop needed tags from the end if even they are too many.
        while size(&tags) > max || tags.len() > LONG_TAGS_COUNT_MAX {
            tags.pop();
        }
        tags.reserve_exact(self.hints.len() + self.causes.len() + 1);
        for hint in &self.hints {
            push_if_fits(&mut tags, hint.clone(), max);
        }

        // The causes share the remaining room equally.
        let room_per_cause = (max - size(&tags)) / self.causes.len().max(1);
        for (key, cause) in &self.causes {
            let cause =
                shortened(cause, room_per_cause.saturating_sub(key.len() + TAG_OVERHEAD).min(REASON_MAX));
            if !cause.is_empty() {
                // A hint may have announced this tag with the placeholder `?`, which the cause now replaces.
                tags.retain(|(name, _)| name != key);
                push_if_fits(&mut tags, (key.clone(), cause.into()), max);
            }
        }
        if !self.fingerprint.is_empty() {
            push_if_fits(&mut tags, Name::Fingerprint.with(&self.fingerprint), max);
        }
        encode(&tags)
    }
}

impl Encoded {
    fn without_long_tags(meta: Vec<u8>) -> Self {
        Self { meta, long: Vec::new(), problem: None }
    }
}

/// Appends `tag`, unless the tags would then take more than `max` bytes or be too many.
pub(super) fn push_if_fits(tags: &mut Vec<Entry>, tag: Entry, max: usize) {
    tags.push(tag);
    if size(tags) > max || tags.len() > LONG_TAGS_COUNT_MAX {
        tags.pop();
    }
}
