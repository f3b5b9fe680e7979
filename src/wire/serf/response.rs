//! The responses to Serf's queries, and their payloads.
//!
//! Serf itself uses queries to change the encryption keys, and to ask who owns a name that two members claim. A response
//! names its query by `id` and `ltime`, the counter by which Serf orders its messages.

use super::{FLAG_ACK, tags};
use crate::wire::crypt::Key;
use crate::wire::msgpack::{self, Reader};
use crate::wire::structs::{field, read_field};
use crate::wire::{Error, Vsn, base64};

// Serf's own type bytes.
const QUERY_RESPONSE: u8 = 5;
const CONFLICT_RESPONSE: u8 = 6;
const KEY_REQUEST: u8 = 7;
const KEY_RESPONSE: u8 = 8;

/// A response to a query.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QueryResponse<'a> {
    pub ltime: u64,
    pub id: u32,
    /// The responding node.
    pub from: &'a str,
    /// Set if this only confirms that the query has arrived, and is not the answer.
    pub ack: bool,
    pub payload: &'a [u8],
}

impl QueryResponse<'_> {
    /// Appends the response, as the payload of one of memberlist's user messages, which carry all of Serf's.
    pub fn encode(&self, out: &mut Vec<u8>) {
        out.push(QUERY_RESPONSE);
        // The second argument is the number of fields that follow.
        msgpack::write_map(out, 5);
        field(out, "Flags", if self.ack { FLAG_ACK } else { 0 });
        field(out, "From", self.from);
        field(out, "ID", self.id);
        field(out, "LTime", self.ltime);
        field(out, "Payload", self.payload);
    }
}

/// The state of a member, with the numbers that Serf uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Status {
    Alive = 1,
    Left = 3,
    Failed = 4,
}

/// The description of a member, with which a node answers the question of who owns a name. It is Serf's `Member`
/// struct.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Record<'a> {
    pub name: &'a str,
    /// The member's IP address, in 4 or 16 bytes.
    pub addr: &'a [u8],
    pub port: u16,
    /// The member's encoded tags.
    pub meta: &'a [u8],
    pub status: Status,
    /// The versions of the protocols that the member speaks.
    pub vsn: Vsn,
}

impl Record<'_> {
    /// Encodes the payload of a response to `_serf_conflict`, the query that asks who owns a name.
    pub fn conflict_response(&self) -> Vec<u8> {
        // `protocol` is memberlist's protocol, and `delegate` is Serf's.
        let [protocol_min, protocol_max, protocol, delegate_min, delegate_max, delegate] = self.vsn;
        let mut out = vec![CONFLICT_RESPONSE];
        msgpack::write_map(&mut out, 11);
        field(&mut out, "Addr", self.addr);
        field(&mut out, "DelegateCur", delegate);
        field(&mut out, "DelegateMax", delegate_max);
        field(&mut out, "DelegateMin", delegate_min);
        field(&mut out, "Name", self.name);
        field(&mut out, "Port", self.port);
        field(&mut out, "ProtocolCur", protocol);
        field(&mut out, "ProtocolMax", protocol_max);
        field(&mut out, "ProtocolMin", protocol_min);
        field(&mut out, "Status", self.status as u8);
        msgpack::write_str(&mut out, "Tags");
        msgpack::write_map(&mut out, tags(self.meta).count());
        tags(self.meta).for_each(|(name, value)| field(&mut out, name, value));
        out
    }
}

/// The key in the payload of a query about keys.
pub fn requested_key(payload: &[u8]) -> Result<&[u8], Error> {
    let Some((&KEY_REQUEST, body)) = payload.split_first() else { return Err(Error::Malformed) };
    read_field(&mut Reader::new(body), "Key", Reader::bytes)
}

/// Encodes the payload of a response to a query about keys. `result` says whether the request has succeeded, and
/// `message` is a text for the operator. `keys` has this node's keys with the one that encrypts first, or is empty if
/// the query did not ask for them.
pub fn key_response(result: bool, message: &str, keys: &[Key]) -> Vec<u8> {
    let text = |key: &Key| base64::encode(key.bytes());
    let mut out = vec![KEY_RESPONSE];
    msgpack::write_map(&mut out, 4);
    msgpack::write_str(&mut out, "Keys");
    msgpack::write_array(&mut out, keys.len());
    keys.iter().for_each(|key| msgpack::write_str(&mut out, &text(key)));
    field(&mut out, "Message", message);
    field(&mut out, "PrimaryKey", &*keys.first().map(text).unwrap_or_default());
    field(&mut out, "Result", result);
    out
}
