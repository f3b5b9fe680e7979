//! Writes this node's own tags: builds the entries, encodes them for gossip, and says how many bytes they take.
//!
//! *Metadata* is the encoded form that gossip carries: one type byte, followed by a map in the format MessagePack.

use super::Name;
use crate::wire::serf;

/// A tag's name and value.
pub type Entry = (String, String);

impl Name<'_> {
    /// The tag with this name and `value`.
    pub fn with(self, value: &str) -> Entry {
        (self.to_string(), value.into())
    }
}

/// Encodes the entries as metadata, sorted by name. Of several with the same name, the first wins.
pub fn encode(entries: &[Entry]) -> Vec<u8> {
    serf::encode_tags(sorted(&mut entries.iter().map(|(name, value)| (&**name, &**value))).into_iter())
}

/// The bytes that the entries take as metadata.
pub fn size(entries: &[Entry]) -> usize {
    // One type byte, and the map's header, which has one byte, or three from 16 entries on.
    let head = if entries.len() < 16 { 2 } else { 4 };
    head + entries.iter().map(size_of).sum::<usize>()
}

/// The bytes that one entry adds.
pub fn size_of((name, value): &Entry) -> usize {
    // The header of a string has one byte, or three from 32 bytes on.
    let with_head = |text: &str| text.len() + if text.len() < 32 { 1 } else { 3 };
    with_head(name) + with_head(value)
}

/// Sorts the tags by name. Of several with the same name, the first wins.
pub(super) fn sorted<'a>(tags: &mut dyn Iterator<Item = (&'a str, &'a str)>) -> Vec<(&'a str, &'a str)> {
    let mut sorted: Vec<(&str, &str)> = tags.collect();
    sorted.sort_by_key(|&(name, _)| name);
    sorted.dedup_by_key(|&mut (name, _)| name);
    sorted
}

/// A character that looks like a comma, and replaces commas in free text. Event scripts that were written for Serf get
/// a member's tags as one list, and split it at each real comma.
const COMMA: &str = "\u{201A}";

/// Makes free text, such as the reason for a failure, safe as the value of a tag.
pub fn from_text(text: &str) -> String {
    text.replace(',', COMMA)
}

/// The inverse of [`from_text`].
pub fn to_text(value: &str) -> String {
    value.replace(COMMA, ",")
}
