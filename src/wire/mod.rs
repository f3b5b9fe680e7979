//! Encodes and decodes the messages of memberlist and Serf. `src/wire/README.md` describes the protocol.
//!
//! memberlist is the Go library for gossip that Serf is built on. A *packet* is a UDP datagram with the messages of this
//! file, and a *stream* is one exchange over TCP. A member's *incarnation* is a counter that it raises to refute a claim
//! that it is suspect or dead. `seq` pairs an ack with its ping. The *label* is a name that keeps clusters apart, and the
//! *metadata* holds a member's tags.

pub mod base64;
mod crc;
pub mod crypt;
pub(crate) mod lzw;
pub mod msgpack;
pub mod packet;
pub mod serf;
pub mod stream;
mod structs;

use core::fmt;

use msgpack::Reader;
use structs::{Value, field, go_struct};

// Type bytes.
const PING: u8 = 0;
const INDIRECT_PING: u8 = 1;
const ACK: u8 = 2;
const SUSPECT: u8 = 3;
const ALIVE: u8 = 4;
const DEAD: u8 = 5;
const PUSH_PULL: u8 = 6;
const COMPOUND: u8 = 7;
const USER: u8 = 8;
const COMPRESSED: u8 = 9;
const ENCRYPTED: u8 = 10;
const NACK: u8 = 11;
const CRC: u8 = 12;
const ERROR: u8 = 13;
/// picored's own type. memberlist counts up from 0 and otherwise only uses 244.
const RECORDS: u8 = 200;
const LABEL: u8 = 244;

/// Why input could not be decoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Error {
    /// The input ends too early.
    Truncated,
    /// The input violates the protocol.
    Malformed,
    /// A message type, algorithm or version that is not known here.
    Unsupported(u8),
    /// More wrappers, or deeper msgpack, than any real peer sends.
    TooDeep,
    /// Larger than the limit, before or after decompression.
    TooLong,
    /// The cluster label is missing or different.
    WrongLabel,
    /// None of our keys decrypts it, or only one side uses encryption.
    NotAuthentic,
    /// The CRC header does not match.
    Checksum,
}

impl Error {
    /// The kinds that are counted and shown by `status -v`, in the order of [`Error::kind`].
    pub const KINDS: [&'static str; 8] = [
        "truncated",
        "malformed",
        "unsupported",
        "too-deep",
        "too-long",
        "wrong-label",
        "wrong-key",
        "bad-checksum",
    ];

    /// Index into [`Error::KINDS`].
    pub fn kind(self) -> usize {
        match self {
            Self::Truncated => 0,
            Self::Malformed => 1,
            Self::Unsupported(_) => 2,
            Self::TooDeep => 3,
            Self::TooLong => 4,
            Self::WrongLabel => 5,
            Self::NotAuthentic => 6,
            Self::Checksum => 7,
        }
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(Self::KINDS[self.kind()])
    }
}

impl core::error::Error for Error {}

/// The lowest, highest and current version of memberlist's protocol that a member speaks, and then the same three for
/// Serf's.
pub type Vsn = [u8; 6];

/// One message of a packet. Borrows the packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Message<'a> {
    /// Requests an ack.
    Ping(Ping<'a>),
    /// Asks the receiver to ping another member.
    IndirectPing(IndirectPing<'a>),
    /// Answers a direct or indirect ping.
    Ack(Ack<'a>),
    /// The target of an indirect ping did not answer.
    Nack {
        /// The requester's number.
        seq: u32,
    },
    /// A member failed a probe.
    Suspect(Claim<'a>),
    /// A member is dead. If it is the sender itself, it has left.
    Dead(Claim<'a>),
    /// Announces a member's address, metadata and incarnation.
    Alive(Alive<'a>),
    /// An application's message.
    User(&'a [u8]),
}

/// The sender that a ping names. Old peers leave all fields empty.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Source<'a> {
    /// 0, 4 or 16 bytes.
    pub addr: &'a [u8],
    pub port: u16,
    pub node: &'a str,
}

/// See [`Message::Ping`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Ping<'a> {
    /// The intended receiver. If empty, any receiver answers.
    pub node: &'a str,
    pub seq: u32,
    pub source: Source<'a>,
}

/// See [`Message::IndirectPing`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct IndirectPing<'a> {
    /// The target's name.
    pub node: &'a str,
    pub seq: u32,
    /// The target's address, 4 or 16 bytes.
    pub target: &'a [u8],
    pub port: u16,
    /// Whether a nack is wanted.
    pub nack: bool,
    pub source: Source<'a>,
}

go_struct! {
    /// See [`Message::Ack`].
    pub struct Ack<'a> {
        /// Set by memberlist's ping delegate. Serf puts a network coordinate here.
        pub payload as "Payload": &'a [u8],
        pub seq as "SeqNo": u32,
    }
}

go_struct! {
    /// The content of [`Message::Suspect`] and [`Message::Dead`].
    pub struct Claim<'a> {
        /// The member that makes the claim.
        pub from as "From": &'a str,
        pub incarnation as "Incarnation": u32,
        pub node as "Node": &'a str,
    }
}

go_struct! {
    /// See [`Message::Alive`].
    pub struct Alive<'a> {
        /// As received: 4 or 16 bytes, compared as bytes.
        pub addr as "Addr": &'a [u8],
        pub incarnation as "Incarnation": u32,
        pub meta as "Meta": &'a [u8],
        pub node as "Node": &'a str,
        pub port as "Port": u16,
        /// Six bytes; empty from very old peers.
        pub vsn as "Vsn": &'a [u8] where checked_vsn,
    }
}

impl<'a> Message<'a> {
    /// Reads one message: type byte and body. Bytes after the body are ignored, as memberlist does.
    pub fn decode(bytes: &'a [u8]) -> Result<Self, Error> {
        let (&kind, body) = bytes.split_first().ok_or(Error::Truncated)?;
        let mut reader = Reader::new(body);
        Ok(match kind {
            PING => Self::Ping(Ping::read(&mut reader)?),
            INDIRECT_PING => Self::IndirectPing(IndirectPing::read(&mut reader)?),
            ACK => Self::Ack(Ack::read(&mut reader)?),
            NACK => Self::Nack { seq: Ack::read(&mut reader)?.seq },
            SUSPECT => Self::Suspect(Claim::read(&mut reader)?),
            DEAD => Self::Dead(Claim::read(&mut reader)?),
            ALIVE => Self::Alive(Alive::read(&mut reader)?),
            USER => Self::User(body),
            _ => return Err(Error::Unsupported(kind)),
        })
    }

    pub fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        self.encode(&mut bytes);
        bytes
    }

    /// Appends type byte and body. Empty byte fields are written as nil.
    pub fn encode(&self, out: &mut Vec<u8>) {
        match self {
            Self::Ping(ping) => ping.write_as(PING, out),
            Self::IndirectPing(ping) => ping.write_as(INDIRECT_PING, out),
            Self::Ack(ack) => ack.write_as(ACK, out),
            Self::Nack { seq } => {
                out.push(NACK);
                msgpack::write_map(out, 1);
                field(out, "SeqNo", *seq);
            }
            Self::Suspect(claim) => claim.write_as(SUSPECT, out),
            Self::Dead(claim) => claim.write_as(DEAD, out),
            Self::Alive(alive) => alive.write_as(ALIVE, out),
            Self::User(payload) => {
                out.push(USER);
                out.extend_from_slice(payload);
            }
        }
    }
}

impl<'a> Source<'a> {
    fn read_field(&mut self, key: &[u8], value: &mut Reader<'a>) -> Result<bool, Error> {
        match key {
            b"SourceAddr" => self.addr = value.bytes()?,
            b"SourceNode" => self.node = value.str()?,
            b"SourcePort" => self.port = value.uint()?,
            _ => return Ok(false),
        }
        Ok(true)
    }

    /// Counts the fields that are set.
    fn fields(&self) -> usize {
        usize::from(!self.addr.is_empty()) + usize::from(!self.node.is_empty()) + usize::from(self.port != 0)
    }

    fn write_fields(&self, out: &mut Vec<u8>) {
        if !self.addr.is_empty() {
            field(out, "SourceAddr", self.addr);
        }
        if !self.node.is_empty() {
            field(out, "SourceNode", self.node);
        }
        if self.port != 0 {
            field(out, "SourcePort", self.port);
        }
    }
}

impl<'a> Value<'a> for Ping<'a> {
    fn read(reader: &mut Reader<'a>) -> Result<Self, Error> {
        let mut ping = Self::default();
        reader.fields(&mut |key, value| {
            match key {
                b"Node" => ping.node = value.str()?,
                b"SeqNo" => ping.seq = value.uint()?,
                _ => return ping.source.read_field(key, value),
            }
            Ok(true)
        })?;
        Ok(ping)
    }

    fn write(&self, out: &mut Vec<u8>) {
        msgpack::write_map(out, 2 + self.source.fields());
        field(out, "Node", self.node);
        field(out, "SeqNo", self.seq);
        self.source.write_fields(out);
    }
}

impl<'a> Value<'a> for IndirectPing<'a> {
    fn read(reader: &mut Reader<'a>) -> Result<Self, Error> {
        let mut ping = Self::default();
        reader.fields(&mut |key, value| {
            match key {
                b"Nack" => ping.nack = value.bool()?,
                b"Node" => ping.node = value.str()?,
                b"Port" => ping.port = value.uint()?,
                b"SeqNo" => ping.seq = value.uint()?,
                b"Target" => ping.target = value.bytes()?,
                _ => return ping.source.read_field(key, value),
            }
            Ok(true)
        })?;
        Ok(ping)
    }

    fn write(&self, out: &mut Vec<u8>) {
        msgpack::write_map(out, 5 + self.source.fields());
        field(out, "Nack", self.nack);
        field(out, "Node", self.node);
        field(out, "Port", self.port);
        field(out, "SeqNo", self.seq);
        self.source.write_fields(out);
        field(out, "Target", self.target);
    }
}

/// Returns six bytes or none. A vector of 1 to 5 bytes is malformed, because forwarding it would crash old peers.
fn checked_vsn(vsn: &[u8]) -> Result<&[u8], Error> {
    if vsn.is_empty() { Ok(vsn) } else { vsn.get(..6).ok_or(Error::Malformed) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_error_has_a_kind_and_a_name_of_its_own() {
        use Error::*;
        let all =
            [Truncated, Malformed, Unsupported(7), TooDeep, TooLong, WrongLabel, NotAuthentic, Checksum];
        for (kind, error) in all.into_iter().enumerate() {
            assert_eq!(error.kind(), kind);
            assert_eq!(error.to_string(), Error::KINDS[kind]);
        }
    }

    #[test]
    fn a_short_version_vector_is_neither_accepted_nor_sent() {
        let alive = Alive { node: "a", addr: &[127, 0, 0, 1], vsn: &[1, 5, 2], ..Alive::default() };
        let mut out = Vec::new();
        Message::Alive(alive).encode(&mut out);
        assert_eq!(Message::decode(&out), Ok(Message::Alive(Alive { vsn: &[], ..alive })));
        let short = b"\x04\x81\xa3Vsn\xa3\x01\x05\x02";
        assert_eq!(Message::decode(short), Err(Error::Malformed));
    }

    #[test]
    fn other_type_bytes_are_reported_as_unsupported() {
        for kind in [PUSH_PULL, COMPOUND, COMPRESSED, ENCRYPTED, CRC, ERROR, RECORDS, LABEL, 14, 255] {
            assert_eq!(Message::decode(&[kind, 0x80]), Err(Error::Unsupported(kind)));
        }
        assert_eq!(Message::decode(&[]), Err(Error::Truncated));
    }
}
