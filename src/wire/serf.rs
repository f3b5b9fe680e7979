//! Encodes and decodes what Serf adds to memberlist, the gossip library below it.
//!
//! This file has the messages that travel as memberlist's *user messages*. An *intent* announces that a member joins or
//! leaves on purpose. An `ltime` is a Lamport time: a counter that orders messages without a clock.
//!
//! - [`query`], `response`: events, queries and their answers
//! - `metadata`: a member's tags
//! - `user_state`: Serf's part of an exchange of member lists

mod metadata;
pub mod query;
mod response;
mod user_state;

use super::Error;
use super::msgpack::{self, Reader};
use super::structs::{Value, field};
pub use metadata::{
    NO_TAGS, encode_tags, raw_tags, tag, tag_at, tag_by_parts, tag_offsets, tags, tags_starting,
};
use query::{Query, Relay, UserEvent};
pub use user_state::UserState;

// Serf's own type bytes.
const LEAVE: u8 = 0;
const JOIN: u8 = 1;
const PUSH_PULL: u8 = 2;
const USER_EVENT: u8 = 3;
const QUERY: u8 = 4;
const RELAY: u8 = 9;

/// A bit in `Flags`. In a query, it asks the receivers for an acknowledgement. In a response, it marks that
/// acknowledgement.
const FLAG_ACK: u32 = 1;

/// A Serf message in a memberlist user message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SerfMessage<'a> {
    /// The intent that `node` leaves. `prune` asks the receivers to drop it from their member lists at once.
    Leave { ltime: u64, node: &'a str, prune: bool },
    /// The intent that `node` joins.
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
        // Only the two intents are left, which have nearly the same fields.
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

    /// Appends an intent as the payload of a user message. The other variants append nothing, because picored only
    /// passes on the bytes that it has received for them.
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_message_types_are_skipped() {
        assert_eq!(SerfMessage::decode(&[10, 0xC1]), Ok(SerfMessage::Other(10)));
        assert_eq!(SerfMessage::decode(&[4, 0xC1]), Err(Error::Malformed));
        assert_eq!(SerfMessage::decode(&[]), Err(Error::Truncated));
    }
}
