//! Stores a member's *metadata*, the MessagePack map of tags that it gossips. A small filter beside the bytes answers most
//! searches for an absent tag without reading the map.

use core::ops::Deref;

use super::Tags;
use crate::wire::serf;

/// A member's metadata.
#[derive(Clone, Debug, PartialEq)]
pub struct Meta {
    bytes: Box<[u8]>,
    filter: NameFilter,
}

impl Meta {
    pub fn tags(&self) -> Tags<'_> {
        Tags { filter: self.filter, ..Tags::of(&self.bytes) }
    }
}

impl<T: AsRef<[u8]>> From<T> for Meta {
    fn from(bytes: T) -> Self {
        Self { bytes: bytes.as_ref().into(), filter: NameFilter::of(bytes.as_ref()) }
    }
}

impl Deref for Meta {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.bytes
    }
}

/// A Bloom filter of the tag names in one member's metadata. It looks only at the first bytes of each name. It saves
/// time because each pass asks every member for dozens of tags, of which a healthy member has few.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct NameFilter(u64);

impl NameFilter {
    /// The filter that admits every name.
    pub(super) const ANY: Self = Self(u64::MAX);

    /// Builds the filter for the encoded tags in `meta`.
    pub(super) fn of(meta: &[u8]) -> Self {
        let mut bits = 0;
        for (name, _) in serf::raw_tags(meta) {
            // Each name sets two bits. One depends only on its first byte, and serves a search for a prefix such as
            // `a.`, which has no third byte. The other depends on the first and the third byte.
            bits |= Self::bit(name.first(), None) | Self::bit(name.first(), name.get(2));
        }
        Self(bits)
    }

    /// Whether the metadata may have a name that begins with `start` followed by `rest`. Only "no" is certain.
    pub(super) fn admits(self, start: &str, rest: &str) -> bool {
        let (start, rest) = (start.as_bytes(), rest.as_bytes());
        // The third byte of the whole name, which may lie in either part.
        let third = if start.len() > 2 { start.get(2) } else { rest.get(2 - start.len()) };
        self.0 & Self::bit(start.first(), third) != 0
    }

    /// The filter's bit for a name with this first and third byte. The second byte is left out, because it is nearly always
    /// a dot.
    fn bit(first: Option<&u8>, third: Option<&u8>) -> u64 {
        let [first, third] = [*first.unwrap_or(&0), *third.unwrap_or(&0)];
        // A simple hash of the two bytes picks one of the 64 bits.
        1 << (first.wrapping_mul(5).wrapping_add(third) % 64)
    }
}
