//! Encodes and decodes what Serf adds to memberlist, the gossip library below it. Events and queries are in [`query`].
//!
//! memberlist carries Serf's bytes in three places. A member's *metadata* holds its tags. A *user message* holds an event,
//! a query or an *intent*, which announces that a member joins or leaves on purpose. The *user state* ends a *push/pull*,
//! in which two members exchange their whole member lists over TCP.
//!
//! An `ltime` is a Lamport time: a counter that orders messages without a clock. Intents, events and queries each have
//! their own.

pub mod query;

use super::Error;
use super::msgpack::{self, Reader};
use super::structs::{Value, field};
use crate::limits::STREAM_NODES_MAX;
use query::{Query, Relay, UserEvent};

// Serf's own type bytes.
const LEAVE: u8 = 0;
const JOIN: u8 = 1;
const PUSH_PULL: u8 = 2;
const USER_EVENT: u8 = 3;
const QUERY: u8 = 4;
const RELAY: u8 = 9;
/// The byte that precedes the map of tags in the metadata.
const TAGS: u8 = 0xFF;
/// Metadata with an empty map.
pub const NO_TAGS: &[u8] = &[TAGS, 0x80];

/// A Serf message in a memberlist user message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SerfMessage<'a> {
    /// A leave intent. `prune` asks receivers to erase the member.
    Leave { ltime: u64, node: &'a str, prune: bool },
    /// A join intent.
    Join { ltime: u64, node: &'a str },
    /// An event, as sent by `serf event`.
    UserEvent(UserEvent<'a>),
    /// A request that members answer directly to its sender.
    Query(Query<'a>),
    /// A response to a query, to be forwarded to the node that asked.
    Relay(Relay<'a>),
    /// A type that picored ignores.
    Other(u8),
}

impl<'a> SerfMessage<'a> {
    /// Reads the payload of a user message.
    pub fn decode(payload: &'a [u8]) -> Result<Self, Error> {
        let (&kind, body) = payload.split_first().ok_or(Error::Truncated)?;
        let reader = &mut Reader::new(body);
        match kind {
            LEAVE | JOIN => {}
            USER_EVENT => return UserEvent::read(reader).map(Self::UserEvent),
            QUERY => return Query::read(reader).map(Self::Query),
            RELAY => return Relay::read(reader).map(Self::Relay),
            _ => return Ok(Self::Other(kind)),
        }
        let (mut ltime, mut node, mut prune) = (0, "", false);
        reader.fields(&mut |key, value| {
            match key {
                b"LTime" => ltime = value.uint()?,
                b"Node" => node = value.str()?,
                b"Prune" if kind == LEAVE => prune = value.bool()?,
                _ => return Ok(false),
            }
            Ok(true)
        })?;
        Ok(if kind == LEAVE { Self::Leave { ltime, node, prune } } else { Self::Join { ltime, node } })
    }

    /// Appends an intent as the payload of a user message. Other variants append nothing; they are forwarded
    /// verbatim.
    pub fn encode(&self, out: &mut Vec<u8>) {
        let (kind, ltime, node, prune) = match *self {
            Self::Leave { ltime, node, prune } => (LEAVE, ltime, node, Some(prune)),
            Self::Join { ltime, node } => (JOIN, ltime, node, None),
            Self::UserEvent(_) | Self::Query(_) | Self::Relay(_) | Self::Other(_) => return,
        };
        out.push(kind);
        msgpack::write_map(out, 2 + usize::from(prune.is_some()));
        field(out, "LTime", ltime);
        field(out, "Node", node);
        if let Some(prune) = prune {
            field(out, "Prune", prune);
        }
    }
}

/// The parts of Serf's push/pull user state that picored uses.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UserState<'a> {
    pub ltime: u64,
    pub event_ltime: u64,
    pub query_ltime: u64,
    pub left_members: Vec<&'a str>,
    /// Each member's name, with the Lamport time of its latest intent.
    pub status_ltimes: Vec<(&'a str, u64)>,
}

impl<'a> UserState<'a> {
    /// Reads the user state, and skips the events in it. Fails with [`Error::TooLong`] if a list has more than
    /// [`STREAM_NODES_MAX`] names.
    pub fn decode(bytes: &'a [u8]) -> Result<Self, Error> {
        let (&kind, body) = bytes.split_first().ok_or(Error::Truncated)?;
        if kind != PUSH_PULL {
            return Err(Error::Unsupported(kind));
        }
        let mut state = Self::default();
        Reader::new(body).fields(&mut |key, value| {
            match key {
                b"EventLTime" => state.event_ltime = value.uint()?,
                b"LTime" => state.ltime = value.uint()?,
                b"LeftMembers" => state.left_members = read_names(value)?,
                b"QueryLTime" => state.query_ltime = value.uint()?,
                b"StatusLTimes" => state.status_ltimes = read_ltimes(value)?,
                _ => return Ok(false),
            }
            Ok(true)
        })?;
        Ok(state)
    }

    /// Appends the user state, without any events.
    pub fn encode(&self, out: &mut Vec<u8>) {
        out.push(PUSH_PULL);
        msgpack::write_map(out, 6);
        field(out, "EventLTime", self.event_ltime);
        msgpack::write_str(out, "Events");
        msgpack::write_array(out, 0);
        field(out, "LTime", self.ltime);
        msgpack::write_str(out, "LeftMembers");
        msgpack::write_array(out, self.left_members.len());
        self.left_members.iter().for_each(|name| msgpack::write_str(out, name));
        field(out, "QueryLTime", self.query_ltime);
        msgpack::write_str(out, "StatusLTimes");
        msgpack::write_map(out, self.status_ltimes.len());
        self.status_ltimes.iter().for_each(|&(name, ltime)| field(out, name, ltime));
    }
}

fn read_names<'a>(value: &mut Reader<'a>) -> Result<Vec<&'a str>, Error> {
    (0..bounded(value.array()?)?).map(|_| value.str()).collect()
}

fn read_ltimes<'a>(value: &mut Reader<'a>) -> Result<Vec<(&'a str, u64)>, Error> {
    let count = if value.nil() { 0 } else { bounded(value.map()?)? };
    (0..count).map(|_| Ok((value.str()?, value.uint()?))).collect()
}

fn bounded(count: u32) -> Result<u32, Error> {
    if count as usize <= STREAM_NODES_MAX { Ok(count) } else { Err(Error::TooLong) }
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

/// Iterates over the tags in a member's metadata, and stops at the first malformed one. As in Serf, metadata
/// without the leading 0xFF is the value of the single tag `role`.
pub fn raw_tags(meta: &[u8]) -> impl Iterator<Item = (&[u8], &[u8])> {
    let map = meta.strip_prefix(&[TAGS]);
    let mut role = if map.is_none() { Some((&b"role"[..], meta)) } else { None };
    let mut reader = Reader::new(map.unwrap_or_default());
    let mut left = reader.map().unwrap_or(0);

    // Each pass reads every member's tags many times, and a build for size does not inline iterator adapters.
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

/// Returns the value of a tag. The last duplicate wins, as in Go's map.
pub fn tag<'a>(meta: &'a [u8], name: &str) -> Option<&'a str> {
    tag_by_parts(meta, name, "")
}

/// Like [`tag`], for the name that consists of `start` followed by `rest`.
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

/// Metadata that holds `tags` (0xFF and a map, in the order given).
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

    #[test]
    fn user_state_round_trips_and_too_many_names_are_refused() {
        let names = vec!["n"; STREAM_NODES_MAX];
        let state = UserState {
            ltime: 7,
            event_ltime: 1,
            query_ltime: u64::MAX,
            left_members: names,
            status_ltimes: vec![("n", 1), ("m", 300)],
        };
        let mut out = Vec::new();
        state.encode(&mut out);
        assert_eq!(UserState::decode(&out), Ok(state.clone()));
        let more = UserState { left_members: vec!["n"; STREAM_NODES_MAX + 1], ..state };
        out.clear();
        more.encode(&mut out);
        assert_eq!(UserState::decode(&out), Err(Error::TooLong));
        assert_eq!(UserState::decode(&[]), Err(Error::Truncated));
        assert_eq!(UserState::decode(&[5, 0x80]), Err(Error::Unsupported(5)));
    }

    #[test]
    fn unknown_message_types_are_skipped() {
        assert_eq!(SerfMessage::decode(&[10, 0xC1]), Ok(SerfMessage::Other(10)));
        assert_eq!(SerfMessage::decode(&[4, 0xC1]), Err(Error::Malformed));
        assert_eq!(SerfMessage::decode(&[]), Err(Error::Truncated));
    }
}
