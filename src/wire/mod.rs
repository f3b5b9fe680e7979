//! Encodes and decodes the messages of memberlist and Serf. `src/wire/README.md` describes the protocol.
//!
//! memberlist is the Go library for gossip that Serf is built on. Each of its messages begins with one of the type bytes
//! below.
//!
//! - `message`, `ping`: the messages that travel by UDP
//! - `packet`, `stream`: the layers around a UDP datagram, and one exchange over TCP
//! - `serf`: Serf's messages and the tags
//! - `msgpack`, `structs`, `crypt`, `lzw`, `crc`, `base64`: encodings, encryption and compression

pub mod base64;
mod crc;
pub mod crypt;
mod error;
pub(crate) mod lzw;
mod message;
pub mod msgpack;
pub mod packet;
mod ping;
pub mod serf;
pub mod stream;
mod structs;

pub use error::Error;
pub use message::{Ack, Alive, Claim, Message, Vsn};
pub use ping::{IndirectPing, Ping, Source};

// The type bytes. `message.rs` and `stream/message.rs` describe the messages, and `packet.rs` the wrappers around them.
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
/// The type of picored's own messages over TCP. It cannot collide with memberlist's types, which count up from 0, apart
/// from 244.
const RECORDS: u8 = 200;
const LABEL: u8 = 244;
