//! Stores a member's *metadata*, the MessagePack map of tags that it gossips. Each pass asks every member for dozens of
//! tags, so an index beside the bytes finds a tag without reading the map.

use core::ops::Deref;

use super::{Name, Tags};
use crate::wire::serf;

/// A member's metadata.
#[derive(Clone, Debug, PartialEq)]
pub struct Meta {
    bytes: Box<[u8]>,
    index: Index,
}

impl Meta {
    pub fn tags(&self) -> Tags<'_> {
        Tags { index: Some(&self.index), ..Tags::of(&self.bytes) }
    }
}

impl<T: AsRef<[u8]>> From<T> for Meta {
    fn from(bytes: T) -> Self {
        Self { bytes: bytes.as_ref().into(), index: Index::of(bytes.as_ref()) }
    }
}

impl Deref for Meta {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.bytes
    }
}

/// The index of one member's metadata. A name's *hash* is a number below 64 that depends only on its first bytes.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Index {
    /// A Bloom filter with one bit for each hash. It ends most searches, because a healthy member has few tags.
    filter: u64,
    tags: Box<[IndexedTag]>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
struct IndexedTag {
    hash: u8,
    /// Where the tag begins in the metadata, which has at most 512 bytes.
    offset: u16,
}

impl Index {
    pub(super) fn of(meta: &[u8]) -> Self {
        let mut filter = 0;
        let mut tags = Vec::with_capacity(serf::tag_offsets(meta).count());
        for (offset, name) in serf::tag_offsets(meta) {
            let tag = IndexedTag { hash: hash(name.first(), name.get(2)), offset: offset as u16 };
            // The second bit serves a search for a prefix such as `a.`, which has no third byte.
            filter |= 1 << tag.hash | 1 << hash(name.first(), None);
            tags.push(tag);
        }
        Self { filter, tags: tags.into() }
    }

    /// Whether the metadata may have a name that begins with `start` followed by `rest`. Only "no" is certain.
    pub(super) fn admits(&self, start: &str, rest: &str) -> bool {
        self.filter & 1 << hash_of_parts(start, rest) != 0
    }

    /// The value of a tag in `meta`, the indexed metadata. The last duplicate wins.
    pub(super) fn get<'a>(&self, meta: &'a [u8], name: Name<'_>) -> Option<&'a str> {
        let (start, rest) = name.parts();
        let hash = hash_of_parts(start, rest);
        if self.filter & 1 << hash == 0 {
            return None;
        }

        let mut found = None;
        for tag in &self.tags {
            if tag.hash == hash
                && let Some((key, value)) = serf::tag_at(meta, tag.offset.into())
                && name.is(key)
            {
                found = core::str::from_utf8(value).ok().or(found);
            }
        }
        found
    }
}

/// The hash of the name that consists of `start` followed by `rest`.
fn hash_of_parts(start: &str, rest: &str) -> u8 {
    let (start, rest) = (start.as_bytes(), rest.as_bytes());
    // The third byte of the whole name, which may lie in either part.
    let third = if start.len() > 2 { start.get(2) } else { rest.get(2 - start.len()) };
    hash(start.first(), third)
}

/// The hash of a name with this first and third byte. The second byte is left out, because it is nearly always a dot.
fn hash(first: Option<&u8>, third: Option<&u8>) -> u8 {
    let [first, third] = [*first.unwrap_or(&0), *third.unwrap_or(&0)];
    first.wrapping_mul(5).wrapping_add(third) % 64
}
