//! Builds the tags that this node announces. `src/tags.md` says what each one means.
//!
//! Gossip has little room, so the tags come in three classes: `needed.rs`, `hints.rs` and `causes.rs` each collect one.
//! `encoding.rs` fits them into the room, and `announce.rs` decides when gossip gets the result.

pub mod announce;
mod causes;
mod encoding;
mod excerpt;
pub mod hints;
mod needed;
mod turn;

use super::overrides::Overrides;
use super::setup::fingerprint;
use super::{Identity, OwnApp};
use crate::delivery::Delivery;
use crate::tags::Entry;

pub use needed::{Node, longest};

/// The state from which the tags are built.
pub struct TagSource<'a> {
    pub identity: &'a Identity,
    pub apps: &'a [OwnApp],
    pub delivery: &'a Delivery,
    pub overrides: &'a Overrides,
    /// The members that the setting `retired` takes out of service. This node announces them as in maintenance.
    pub retired: &'a [&'a str],
    /// Set while this node leaves the cluster. All its apps then appear in maintenance.
    pub is_leaving: bool,
}

/// Everything that this node has to announce. If the room is short, an earlier field takes precedence over a later one.
pub struct OwnTags {
    /// The tags that the safety rules need, and the operator's own tags. If even these do not fit, they are dropped
    /// from the end: first the operator's tags, and then the maintenance of other nodes.
    needed: Vec<Entry>,
    /// Short tags that are announced as far as they fit.
    hints: Vec<Entry>,
    /// Explanations for the operator. They share the room that is left, and are cut to fit.
    causes: Vec<Entry>,
    /// Hashes of the settings that decide what is published, by which the nodes notice that their files differ.
    fingerprint: String,
}

/// The tags as they go over the wire.
pub struct Encoded {
    /// The metadata: the few hundred bytes of tags that every gossip message about this node carries.
    pub meta: Vec<u8>,
    /// The long tags, which members fetch over TCP if the metadata is too small for all tags. Otherwise empty.
    pub long: Vec<u8>,
    /// A message for the operator if some of the needed tags do not reach every member.
    pub problem: Option<String>,
}

impl TagSource<'_> {
    /// Builds all tags, without regard to the room.
    pub fn collect(&self) -> OwnTags {
        OwnTags {
            needed: self.needed_tags(),
            hints: self.hints(),
            causes: self.causes(),
            fingerprint: fingerprint::tag(self.apps, self.delivery),
        }
    }
}

impl OwnTags {
    /// Appends hints, which are dropped before the earlier ones if the room is short.
    pub fn add_hints(&mut self, hints: Vec<Entry>) {
        self.hints.extend(hints);
    }
}
