//! Reads Serf's user events and queries, and the responses that this node is asked to forward.
//!
//! A *query* is gossiped to all members, and those that match its *filters* answer its sender directly. `response.rs`
//! writes those answers. An `ltime` is a Lamport time: a counter that orders messages without a clock.

use super::FLAG_ACK;
pub use super::response::{QueryResponse, Record, Status, key_response, requested_key};
use crate::wire::Error;
use crate::wire::msgpack::{self, Reader};
use crate::wire::structs::{Value, go_struct};

/// The first byte of a filter that lists node names. Serf's other kind of filter tests a tag.
const FILTER_NODES: u8 = 0;
/// The bit in a query's `flags` that tells its receivers not to gossip it on.
const FLAG_DO_NOT_PASS_ON: u32 = 2;

go_struct! {
    /// A user event, as sent by `serf event`.
    pub struct UserEvent<'a> {
        /// Whether a receiver may keep only the latest of several events with this name.
        pub coalesce as "CC": bool,
        pub ltime as "LTime": u64,
        pub name as "Name": &'a str,
        pub payload as "Payload": &'a [u8],
    }
}

go_struct! {
    /// A query. Its fields `Timeout` and `RelayFactor` are not read, because picored answers at once, and straight to
    /// the sender.
    pub struct Query<'a> {
        /// The IP address to which the answers go, in 4 or 16 bytes.
        pub addr as "Addr": &'a [u8],
        filters as "Filters": Filters<'a>,
        /// See [`Query::wants_ack`] and [`Query::is_passed_on`].
        pub flags as "Flags": u32,
        /// A number that identifies the query, together with `ltime`.
        pub id as "ID": u32,
        pub ltime as "LTime": u64,
        pub name as "Name": &'a str,
        pub payload as "Payload": &'a [u8],
        /// The port to which the answers go.
        pub port as "Port": u16,
        /// The name of the node that asks.
        pub source_node as "SourceNode": &'a str,
    }
}

impl Query<'_> {
    /// Whether the sender wants each receiver to confirm that the query has arrived.
    pub fn wants_ack(&self) -> bool {
        self.flags & FLAG_ACK != 0
    }

    /// Whether the receivers gossip the query on to other members.
    pub fn is_passed_on(&self) -> bool {
        self.flags & FLAG_DO_NOT_PASS_ON == 0
    }

    /// Whether the query is meant for `node`, because all its filters match.
    ///
    /// A filter on a tag would need regular expressions, which picored lacks, so it never matches here. Not answering
    /// is safer than answering a query that is meant for others.
    pub fn asks(&self, node: &str) -> bool {
        self.meets_filters(node).unwrap_or(false)
    }

    /// Like [`Query::asks`], but fails if a filter is malformed. Each filter is a byte for its kind, and then an array
    /// of names.
    fn meets_filters(&self, node: &str) -> Result<bool, Error> {
        if self.filters.0.is_empty() {
            return Ok(true);
        }
        let mut filters = Reader::new(self.filters.0);
        for _ in 0..filters.array()? {
            let Some((&FILTER_NODES, names)) = filters.bytes()?.split_first() else { return Ok(false) };
            let mut names = Reader::new(names);
            let mut found = false;
            for _ in 0..names.array()? {
                found |= names.str()? == node;
            }
            if !found {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

/// The encoded array of a query's filters.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Filters<'a>(&'a [u8]);

impl<'a> Value<'a> for Filters<'a> {
    fn read(reader: &mut Reader<'a>) -> Result<Self, Error> {
        // Skip the array, and keep the bytes that were skipped.
        let mut before = reader.clone();
        reader.skip()?;
        before.take(before.rest().len() - reader.rest().len()).map(Self)
    }

    fn write(&self, out: &mut Vec<u8>) {
        if self.0.is_empty() { msgpack::write_array(out, 0) } else { out.extend_from_slice(self.0) }
    }
}

/// A response that the receiver should forward. Serf sends such duplicates to survive packet loss.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Relay<'a> {
    /// The destination, in 4 or 16 bytes.
    pub addr: &'a [u8],
    pub port: u16,
    /// The payload of the user message to forward.
    pub message: &'a [u8],
}

impl<'a> Relay<'a> {
    /// Reads a map whose `DestAddr` is a map with `IP` and `Port`. All bytes after that are the message to forward.
    pub(super) fn read(reader: &mut Reader<'a>) -> Result<Self, Error> {
        let mut relay = Self::default();
        let mut address = |key: &[u8], value: &mut Reader<'a>| {
            match key {
                b"IP" => relay.addr = value.bytes()?,
                b"Port" => relay.port = value.uint()?,
                _ => return Ok(false),
            }
            Ok(true)
        };
        reader.fields(&mut |key, value| match key {
            b"DestAddr" => value.fields(&mut address).map(|()| true),
            _ => Ok(false),
        })?;
        Ok(Self { message: reader.rest(), ..relay })
    }
}

#[cfg(test)]
mod tests {
    use super::super::{SerfMessage, encode_tags};
    use super::*;

    fn bytes(hex: &str) -> Vec<u8> {
        (0..hex.len()).step_by(2).map(|i| u8::from_str_radix(&hex[i..i + 2], 16).expect("hex")).collect()
    }

    /// Method: compare with the encoding of Serf 0.9.4's struct by go-msgpack 0.5.5.
    #[test]
    fn a_member_record_is_encoded_as_serf_does() {
        let meta = encode_tags([("role", "web")].into_iter());
        let vsn = [1, 5, 2, 2, 5, 4];
        let alpha = Record {
            name: "alpha",
            addr: &[192, 0, 2, 1],
            port: 7946,
            meta: &meta,
            status: Status::Alive,
            vsn,
        };
        let expected = "068ba441646472a4c0000201ab44656c656761746543757204ab44656c65676174654d617805ab44656c656761\
            74654d696e02a44e616d65a5616c706861a4506f7274cd1f0aab50726f746f636f6c43757202ab50726f746f636f6c4d6178\
            05ab50726f746f636f6c4d696e01a653746174757301a45461677381a4726f6c65a3776562";
        assert_eq!(alpha.conflict_response(), bytes(expected));
        let addr = [0x20, 1, 0x0D, 0xB8, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1];
        let beta = Record { name: "beta", addr: &addr, meta: &[0xFF, 0x80], status: Status::Failed, ..alpha };
        let expected = "068ba441646472b020010db8000000000000000000000001ab44656c656761746543757204ab44656c65676174\
            654d617805ab44656c65676174654d696e02a44e616d65a462657461a4506f7274cd1f0aab50726f746f636f6c43757202ab\
            50726f746f636f6c4d617805ab50726f746f636f6c4d696e01a653746174757304a45461677380";
        assert_eq!(beta.conflict_response(), bytes(expected));
    }

    #[test]
    fn a_relayed_message_is_unchanged() {
        let head = "0982a8446573744164647283a24950a47f000009a4506f7274cd1f0aa45a6f6e65a0a8446573744e616d65a56167656e74";
        let mut payload = bytes(head);
        payload.extend_from_slice(&[5, 0x80]);
        let relay = Relay { addr: &[127, 0, 0, 9], port: 7946, message: &[5, 0x80] };
        assert_eq!(SerfMessage::decode(&payload), Ok(SerfMessage::Relay(relay)));
        assert_eq!(SerfMessage::decode(&payload[..20]), Err(Error::Truncated));
    }
}
