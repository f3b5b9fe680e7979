//! Gossip carries a few hundred bytes of tags, the metadata. This file chooses an excerpt for it if not even the needed
//! tags fit, which are those that the safety rules read. The other members then fetch the long tags.

use super::OwnTags;
use super::encoding::push_if_fits;
use crate::limits::META_MAX;
use crate::tags::{Announcement, Entry, Name, encode};

impl OwnTags {
    /// Builds the metadata that announces the encoded long tags `long`. It leaves the apps' tags out, so that it does
    /// not grow with the number of apps.
    pub(super) fn excerpt(&self, long: &[u8]) -> Vec<u8> {
        let mut ranks: [Vec<Entry>; 4] = Default::default();
        for entry in self.needed.iter().chain(&self.hints) {
            if let Some(rank) = rank_in_excerpt(&entry.0) {
                ranks[rank].push(entry.clone());
            }
        }

        let is_needed = true; // Tells the members that they must fetch the long tags.
        let mut tags = vec![Announcement::entry(long, is_needed)];
        for entry in ranks.into_iter().flatten() {
            push_if_fits(&mut tags, entry, META_MAX);
        }
        encode(&tags)
    }
}

/// The priority of a tag in [`OwnTags::excerpt`], where 0 is the highest. `None` leaves the tag out.
fn rank_in_excerpt(name: &str) -> Option<usize> {
    match Name::parse(name) {
        Some(Name::Cluster | Name::Version | Name::Publish) => Some(0),
        Some(Name::Maint(_) | Name::Claim | Name::Until) => Some(1),
        None => Some(2), // the operator's tags
        Some(Name::Start | Name::MaintEnd | Name::Run) => Some(3),
        Some(_) => None,
    }
}
