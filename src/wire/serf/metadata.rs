//! Reads and writes a member's tags in its *metadata* (`meta`), the bytes that memberlist gossips about each member.
//!
//! Serf encodes the tags as the byte 0xFF and a MessagePack map from names to values.

use crate::wire::msgpack::{self, Reader};
use crate::wire::structs::field;

/// The byte that precedes the map of tags in the metadata.
const TAGS: u8 = 0xFF;
/// The metadata of a member without tags. 0x80 is MessagePack's empty map.
pub const NO_TAGS: &[u8] = &[TAGS, 0x80];

/// Iterates over the tags in a member's metadata, and stops at the first malformed one. As in Serf, metadata
/// without the leading 0xFF is the value of the single tag `role`.
pub fn raw_tags(meta: &[u8]) -> impl Iterator<Item = (&[u8], &[u8])> {
    let map = meta.strip_prefix(&[TAGS]);
    let mut role = if map.is_none() { Some((&b"role"[..], meta)) } else { None };
    let mut reader = Reader::new(map.unwrap_or_default());
    let mut left = reader.map().unwrap_or(0);

    // This is one closure instead of a chain of iterator adapters, for speed. A build that is optimized for size would not
    // inline the adapters.
    core::iter::from_fn(move || {
        if left == 0 {
            return role.take();
        }
        if let (Ok(name), Ok(value)) = (reader.raw(), reader.raw()) {
            left -= 1;
            return Some((name, value));
        }
        // The position of the next tag is unknown after an error.
        left = 0;
        None
    })
}

/// The offset in `meta` and the name of each tag in the map, up to the first malformed one.
pub fn tag_offsets(meta: &[u8]) -> impl Iterator<Item = (usize, &[u8])> {
    let mut reader = Reader::new(meta.strip_prefix(&[TAGS]).unwrap_or_default());
    (0..reader.map().unwrap_or(0)).map_while(move |_| {
        let offset = meta.len() - reader.rest().len();
        let (name, _value) = (reader.raw().ok()?, reader.raw().ok()?);
        Some((offset, name))
    })
}

/// The name and the value of the tag at one of the [`tag_offsets`].
pub fn tag_at(meta: &[u8], offset: usize) -> Option<(&[u8], &[u8])> {
    let mut reader = Reader::new(meta.get(offset..)?);
    Some((reader.raw().ok()?, reader.raw().ok()?))
}

/// Like [`raw_tags`], but skips tags that are not UTF-8.
pub fn tags(meta: &[u8]) -> impl Iterator<Item = (&str, &str)> {
    tags_starting(meta, "")
}

/// Like [`tags`], but only for the names that begin with `start`.
pub fn tags_starting<'a>(meta: &'a [u8], start: &'a str) -> impl Iterator<Item = (&'a str, &'a str)> {
    let text = |bytes| core::str::from_utf8(bytes).ok();
    raw_tags(meta).filter_map(move |(name, value)| {
        if !name.starts_with(start.as_bytes()) {
            return None;
        }
        Some((text(name)?, text(value)?))
    })
}

/// Returns the value of a tag. The last duplicate wins, as in Go's map.
pub fn tag<'a>(meta: &'a [u8], name: &str) -> Option<&'a str> {
    tag_by_parts(meta, name, "")
}

/// Like [`tag`], for the name that consists of `start` followed by `rest`. The caller thus need not allocate a name
/// such as `a.web`.
pub fn tag_by_parts<'a>(meta: &'a [u8], start: &str, rest: &str) -> Option<&'a str> {
    let mut found = None;
    for (name, value) in raw_tags(meta) {
        if name.len() == start.len() + rest.len()
            && name.strip_prefix(start.as_bytes()) == Some(rest.as_bytes())
        {
            found = core::str::from_utf8(value).ok().or(found);
        }
    }
    found
}

/// Encodes the tags as metadata, in the order in which they are given.
pub fn encode_tags<'a>(tags: impl ExactSizeIterator<Item = (&'a str, &'a str)>) -> Vec<u8> {
    let mut out = vec![TAGS];
    msgpack::write_map(&mut out, tags.len());
    tags.for_each(|(key, value)| field(&mut out, key, value));
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tags_before_a_malformed_one_are_kept() {
        let good = encode_tags([("a", "1"), ("b", "2"), ("c", "3")].into_iter());
        for cut in 0..good.len() {
            let kept: Vec<_> = tags(&good[..cut]).collect();
            let expected: &[_] = &[("a", "1"), ("b", "2"), ("c", "3")];
            if cut > 0 {
                assert_eq!(kept, expected[..(cut.saturating_sub(2)) / 4]);
            }
        }
        assert_eq!(tags(b"\xFF\x82\xA1a\x05\xA1b\xA1c").count(), 0);
    }

    #[test]
    fn a_non_utf8_tag_does_not_hide_the_others() {
        let meta = b"\xFF\x83\xA1a\xA1\xFE\xA1\xFD\xA11\xA1c\xA13";
        assert_eq!(tags(meta).collect::<Vec<_>>(), [("c", "3")]);
        let raw: [(&[u8], &[u8]); 3] = [(b"a", b"\xFE"), (b"\xFD", b"1"), (b"c", b"3")];
        assert_eq!(raw_tags(meta).collect::<Vec<_>>(), raw);
        assert_eq!((tags(b"\xFE").count(), raw_tags(b"\xFE").count()), (0, 1));
    }

    #[test]
    fn a_tag_is_found_by_name_and_the_last_of_two_wins() {
        let meta = encode_tags([("a", "1"), ("b", "2"), ("a", "3")].into_iter());
        assert_eq!((tag(&meta, "a"), tag(&meta, "b"), tag(&meta, "c")), (Some("3"), Some("2"), None));
        assert_eq!(tag(b"web", "role"), Some("web"));
    }
}
