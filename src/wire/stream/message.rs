//! The messages of a TCP exchange.
//!
//! In a *push/pull*, two members send each other their whole member lists. Each list is followed by the *user state*, which
//! belongs to Serf and is only bytes here. A *user* message is Serf's too. A *records* message carries picored's own data,
//! such as what a runner has published, or the history of uptime. The names in brackets are those of memberlist's Go
//! source.

use crate::limits::{STREAM_MAX, STREAM_NODES_MAX};
use crate::wire::message::checked_vsn;
use crate::wire::msgpack::{self, Reader};
use crate::wire::structs::{Value, field, go_struct, read_field};
use crate::wire::{ACK, Ack, Alive, ERROR, Error, PING, PUSH_PULL, Ping, RECORDS, USER};

/// Member states on the wire (`pushNodeState.State`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum WireState {
    #[default]
    Alive = 0,
    Suspect = 1,
    Dead = 2,
    Left = 3,
    /// Any other number. The receiver ignores such a member.
    Unknown = 4,
}

go_struct! {
    /// One member in a push/pull.
    pub struct NodeState<'a> {
        /// The member's IP address, in 4 or 16 bytes.
        pub addr as "Addr": &'a [u8],
        /// A counter that the member raises to deny that it is suspect or dead.
        pub incarnation as "Incarnation": u32,
        /// The member's encoded tags.
        pub meta as "Meta": &'a [u8],
        pub name as "Name": &'a str,
        pub port as "Port": u16,
        pub state as "State": WireState,
        /// All of the member's tags, if they are too long for `meta`. Only picored knows this field.
        ///
        /// It is `None` if the tags fit into `meta`. It is `Some`, but empty, if they do not fit and the sender has not
        /// got them yet.
        pub long_tags as "Tags": Option<&'a [u8]>,
        /// The six bytes with the member's protocol versions, or none.
        pub vsn as "Vsn": &'a [u8] where checked_vsn,
    }
}

impl Value<'_> for WireState {
    fn read(reader: &mut Reader<'_>) -> Result<Self, Error> {
        let number = reader.int()?;
        let known = [Self::Alive, Self::Suspect, Self::Dead, Self::Left];
        Ok(known.into_iter().find(|state| *state as i128 == number).unwrap_or(Self::Unknown))
    }

    fn write(&self, out: &mut Vec<u8>) {
        msgpack::write_uint(out, *self as u64);
    }
}

impl<'a> NodeState<'a> {
    /// The same facts in the form of an `Alive` message, even if this member's state is another.
    pub fn as_alive(&self) -> Alive<'a> {
        let Self { name, addr, port, incarnation, meta, vsn, .. } = *self;
        Alive { node: name, addr, port, incarnation, meta, vsn }
    }
}

/// A complete push/pull, request or reply.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PushPull<'a> {
    /// Set if the exchange is made to join a cluster, and is not a periodic one.
    pub join: bool,
    pub nodes: Vec<NodeState<'a>>,
    pub user_state: &'a [u8],
}

/// A request or reply on a stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StreamMessage<'a> {
    PushPull(PushPull<'a>),
    Ping(Ping<'a>),
    Ack(Ack<'a>),
    /// A message of Serf's.
    User(&'a [u8]),
    /// A request for records, or the answer to one. Only picored knows this type.
    Records(&'a [u8]),
    /// The peer could not read our request.
    Error(&'a str),
}

/// What a push/pull begins with (`pushPullHeader`). The counts are within our limits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PushPullHead {
    /// See [`PushPull::join`].
    pub join: bool,
    /// The number of member states that follow.
    pub nodes: usize,
    /// The length of the user state, in bytes.
    pub user_state_len: usize,
}

impl PushPullHead {
    /// Reads the header's map. A negative count, which would crash old peers, fails with [`Error::Malformed`]. A count
    /// above our limit fails with [`Error::TooLong`].
    pub fn read(reader: &mut Reader<'_>) -> Result<Self, Error> {
        let (mut join, mut nodes, mut user_state) = (false, 0, 0);
        reader.fields(&mut |key, value| {
            match key {
                b"Join" => join = value.bool()?,
                b"Nodes" => nodes = value.int()?,
                b"UserStateLen" => user_state = value.int()?,
                _ => return Ok(false),
            }
            Ok(true)
        })?;
        let nodes = checked(nodes, STREAM_NODES_MAX)?;
        Ok(Self { join, nodes, user_state_len: checked(user_state, STREAM_MAX)? })
    }

    /// Appends the map.
    pub fn write(&self, out: &mut Vec<u8>) {
        msgpack::write_map(out, 3);
        field(out, "Join", self.join);
        field(out, "Nodes", self.nodes as u64);
        field(out, "UserStateLen", self.user_state_len as u64);
    }
}

/// Checks a count from the wire. It is malformed if it is negative or does not fit Go's `int`, and too long if it is
/// above `max`.
fn checked(n: i128, max: usize) -> Result<usize, Error> {
    let n = i64::try_from(n).and_then(u64::try_from).map_err(|_| Error::Malformed)?;
    usize::try_from(n).ok().filter(|&n| n <= max).ok_or(Error::TooLong)
}

/// Reads the header of a user message or a records message, and returns the number of bytes that follow.
pub(super) fn read_user_head(reader: &mut Reader<'_>) -> Result<usize, Error> {
    checked(read_field(reader, "UserMsgLen", Reader::int)?, STREAM_MAX)
}

/// Reads the text of an error message.
pub(super) fn read_error<'a>(reader: &mut Reader<'a>) -> Result<&'a str, Error> {
    read_field(reader, "Error", Reader::str)
}

/// A complete message after decryption and decompression. `bytes` has its type byte and its body.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Received {
    pub bytes: Vec<u8>,
}

impl Received {
    /// Decodes the message and ignores any bytes after it.
    pub fn message(&self) -> Result<StreamMessage<'_>, Error> {
        let (&kind, body) = self.bytes.split_first().ok_or(Error::Truncated)?;
        let mut reader = Reader::new(body);
        Ok(match kind {
            PING => StreamMessage::Ping(Ping::read(&mut reader)?),
            ACK => StreamMessage::Ack(Ack::read(&mut reader)?),
            ERROR => StreamMessage::Error(read_error(&mut reader)?),
            USER => StreamMessage::User(read_user_head(&mut reader).and_then(|len| reader.take(len))?),
            RECORDS => StreamMessage::Records(read_user_head(&mut reader).and_then(|len| reader.take(len))?),
            PUSH_PULL => StreamMessage::PushPull(read_push_pull(&mut reader)?),
            _ => return Err(Error::Unsupported(kind)),
        })
    }
}

fn read_push_pull<'a>(reader: &mut Reader<'a>) -> Result<PushPull<'a>, Error> {
    let head = PushPullHead::read(reader)?;
    let nodes = (0..head.nodes).map(|_| NodeState::read(reader)).collect::<Result<_, _>>()?;
    Ok(PushPull { join: head.join, nodes, user_state: reader.take(head.user_state_len)? })
}

/// Appends a push/pull (type byte, header, nodes, user state).
pub fn encode_push_pull<'a>(
    join: bool,
    nodes: impl ExactSizeIterator<Item = NodeState<'a>>,
    user_state: &[u8],
    out: &mut Vec<u8>,
) {
    out.push(PUSH_PULL);
    PushPullHead { join, nodes: nodes.len(), user_state_len: user_state.len() }.write(out);
    nodes.for_each(|node| node.write(out));
    out.extend_from_slice(user_state);
}

/// Appends a user message (type byte, header, bytes).
pub fn encode_user(payload: &[u8], out: &mut Vec<u8>) {
    encode_opaque(USER, payload, out);
}

/// Appends a records message. It differs from a user message only in its type byte.
pub fn encode_records(payload: &[u8], out: &mut Vec<u8>) {
    encode_opaque(RECORDS, payload, out);
}

/// Appends a message of this `kind` whose header has only the length of the `payload`.
fn encode_opaque(kind: u8, payload: &[u8], out: &mut Vec<u8>) {
    out.push(kind);
    msgpack::write_map(out, 1);
    field(out, "UserMsgLen", payload.len() as u64);
    out.extend_from_slice(payload);
}

/// Appends an error message (type byte and map).
pub fn encode_error(text: &str, out: &mut Vec<u8>) {
    out.push(ERROR);
    msgpack::write_map(out, 1);
    field(out, "Error", text);
}
