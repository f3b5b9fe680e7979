//! memberlist's messages in a UDP packet. Each is a type byte and a MessagePack map.
//!
//! A member's *incarnation* is a counter that it raises to deny that it is suspect or dead. `seq` pairs an ack with its
//! ping, and the *metadata* (`meta`) has a member's tags. `go_struct!` declares a struct together with the names that its
//! fields have in Go, and so on the wire.

use super::msgpack::{self, Reader};
use super::structs::{Value, field, go_struct};

use super::{ACK, ALIVE, DEAD, Error, INDIRECT_PING, IndirectPing, NACK, PING, Ping, SUSPECT, USER};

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
        /// The `seq` of the indirect ping.
        seq: u32,
    },
    /// A member failed a probe.
    Suspect(Claim<'a>),
    /// A member is dead. If it is the sender itself, it has left.
    Dead(Claim<'a>),
    /// Announces a member's address, metadata and incarnation.
    Alive(Alive<'a>),
    /// A message of the layer above memberlist, which is Serf. It is only bytes here.
    User(&'a [u8]),
}

go_struct! {
    /// See [`Message::Ack`].
    pub struct Ack<'a> {
        /// Extra data of the layer above memberlist. Serf puts its estimate of the node's position in the network here.
        pub payload as "Payload": &'a [u8],
        pub seq as "SeqNo": u32,
    }
}

go_struct! {
    /// The content of [`Message::Suspect`] and [`Message::Dead`].
    pub struct Claim<'a> {
        /// The member that makes the claim.
        pub from as "From": &'a str,
        /// The incarnation of `node` that the claim is about.
        pub incarnation as "Incarnation": u32,
        /// The member that is claimed to be suspect or dead.
        pub node as "Node": &'a str,
    }
}

go_struct! {
    /// See [`Message::Alive`].
    pub struct Alive<'a> {
        /// The member's IP address in 4 or 16 bytes, just as it was received.
        pub addr as "Addr": &'a [u8],
        pub incarnation as "Incarnation": u32,
        pub meta as "Meta": &'a [u8],
        /// The member's name.
        pub node as "Node": &'a str,
        pub port as "Port": u16,
        /// The member's protocol versions, a [`Vsn`]. Very old peers send none.
        pub vsn as "Vsn": &'a [u8] where checked_vsn,
    }
}

/// The lowest, highest and current version of memberlist's protocol that a member speaks, and then the same three for
/// Serf's.
pub type Vsn = [u8; 6];

impl<'a> Message<'a> {
    /// Reads one message: type byte and body. Bytes after the body are ignored, as memberlist does.
    pub fn decode(bytes: &'a [u8]) -> Result<Self, Error> {
        let (&kind, body) = bytes.split_first().ok_or(Error::Truncated)?;
        let mut reader = Reader::new(body);
        Ok(match kind {
            PING => Self::Ping(Ping::read(&mut reader)?),
            INDIRECT_PING => Self::IndirectPing(IndirectPing::read(&mut reader)?),
            ACK => Self::Ack(Ack::read(&mut reader)?),
            // A nack has the same form as an ack without a payload.
            NACK => Self::Nack { seq: Ack::read(&mut reader)?.seq },
            SUSPECT => Self::Suspect(Claim::read(&mut reader)?),
            DEAD => Self::Dead(Claim::read(&mut reader)?),
            ALIVE => Self::Alive(Alive::read(&mut reader)?),
            USER => Self::User(body),
            _ => return Err(Error::Unsupported(kind)),
        })
    }

    /// The message as [`Self::encode`] writes it.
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

/// Checks a member's protocol versions, and returns their six bytes, or none if there are none. Further bytes are
/// dropped. One to five bytes are malformed, because gossiping them on would crash old peers.
pub(super) fn checked_vsn(vsn: &[u8]) -> Result<&[u8], Error> {
    if vsn.is_empty() { Ok(vsn) } else { vsn.get(..6).ok_or(Error::Malformed) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::{COMPOUND, COMPRESSED, CRC, ENCRYPTED, ERROR, LABEL, PUSH_PULL, RECORDS};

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
