//! Writes this node's own tags: builds the entries, encodes them for gossip, and says how many bytes they take.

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
    // The type byte, and MessagePack's head of a map.
    let head = if entries.len() < 16 { 2 } else { 4 };
    head + entries.iter().map(size_of).sum::<usize>()
}

/// The bytes that one entry adds.
pub fn size_of((name, value): &Entry) -> usize {
    // MessagePack's head of a string has one byte, or three from 32 bytes on.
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

/// A character that looks like a comma, and replaces commas in free text. Scripts for Serf split a member's tags at real
/// ones.
const COMMA: &str = "\u{201A}";

/// Free text as the value of a `w.*` tag.
pub fn from_text(text: &str) -> String {
    text.replace(',', COMMA)
}

/// The inverse of [`from_text`].
pub fn to_text(value: &str) -> String {
    value.replace(COMMA, ",")
}
