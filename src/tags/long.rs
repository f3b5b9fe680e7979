//! The *long tags*: a member's complete set of tags, if it does not fit into the 512 bytes that gossip carries. The member
//! then gossips an [`Announcement`] with their hash. The other nodes fetch the set, and store it as a [`Packed`].

use super::entries::{Entry, sorted};
use super::{Name, Tags};
use crate::encoding::hash::Fnv;
use crate::limits::LONG_TAGS_COUNT_MAX;
use crate::wire::serf;

/// Sorted tags in two allocations. A string for each would take three times the memory.
#[derive(Clone, Debug)]
pub struct Packed {
    /// The names and values of all tags, one after the other, without separators.
    text: Box<str>,
    /// The position of each tag in `text`, sorted by name.
    bounds: Box<[Bounds]>,
}

/// The position of one tag in the text of a [`Packed`]. The name ends where the value starts.
#[derive(Clone, Copy, Debug)]
pub(super) struct Bounds {
    pub(super) name_start: u32,
    pub(super) value_start: u32,
    pub(super) end: u32,
}

impl Packed {
    /// Packs `tags`. Of several with the same name, the first wins.
    pub fn new<'a>(tags: &mut dyn Iterator<Item = (&'a str, &'a str)>) -> Self {
        let tags = sorted(&mut tags.take(LONG_TAGS_COUNT_MAX));
        let mut text = String::with_capacity(tags.iter().map(|(name, value)| name.len() + value.len()).sum());
        let mut bounds = Vec::with_capacity(tags.len());
        for (name, value) in tags {
            let name_start = text.len() as u32;
            let value_start = (text.len() + name.len()) as u32;
            text.extend([name, value]);
            bounds.push(Bounds { name_start, value_start, end: text.len() as u32 });
        }
        Self { text: text.into(), bounds: bounds.into() }
    }

    pub fn tags(&self) -> Tags<'_> {
        Tags { text: &self.text, long: &self.bounds, ..Tags::of(serf::NO_TAGS) }
    }

    /// Encodes the tags as a MessagePack map, sorted by name.
    pub fn encode(&self) -> Vec<u8> {
        serf::encode_tags(sorted(&mut self.tags().all()).into_iter())
    }
}

/// The tag `t.long`, which announces long tags. Its value is their hash in eight hex digits, followed by `!` if
/// `is_needed` is set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Announcement {
    /// The hash of the encoded long tags.
    hash: u32,
    /// Set if some of the tags that did not fit decide what is published, so that the other nodes need the long tags.
    /// It is false if only explanations were left out.
    pub is_needed: bool,
}

impl Announcement {
    /// The announcement in `meta`, the tags that a member gossips, if there is one.
    pub fn of(meta: &[u8]) -> Option<Self> {
        let value = Tags::of(meta).get(Name::Long)?;
        Some(Self { hash: u32::from_str_radix(value.get(..8)?, 16).ok()?, is_needed: value.ends_with('!') })
    }

    /// Builds the tag `t.long` that announces the encoded tags `long`.
    pub fn entry(long: &[u8], is_needed: bool) -> Entry {
        let suffix = if is_needed { "!" } else { "" };
        Name::Long.with(&format!("{:08x}{suffix}", Fnv::start().write(long).hash()))
    }

    /// Whether `long` are the encoded tags that this announces.
    pub fn is_of(self, long: &[u8]) -> bool {
        self.hash == Fnv::start().write(long).hash()
    }
}
