//! Wraps and unwraps the message of one TCP exchange. The messages themselves are in `stream/message.rs`.
//!
//! The side that opens the connection first sends the cluster's *label*, if it has one. The message follows. It may be
//! compressed, and with keys it is *sealed*: encrypted in a *frame* that begins with its length. The [`Envelope`] has the
//! label, the keys and the choice of compression.
//!
//! A plain message does not state its length, so the reader finds its end by parsing what has arrived. The longest kind is
//! a *push/pull*: a head, one state for each member, and then Serf's *user state* as bytes.

mod message;

use super::lzw::{self, Input};
use super::msgpack::Reader as Msgpack;
use super::packet::Envelope;
use super::structs::Value;
use super::{ACK, Ack, COMPRESSED, ENCRYPTED, ERROR, Error, PING, PUSH_PULL, Ping, RECORDS, USER};
use crate::collections::passing_buffer;
use crate::limits::{STREAM_MAX, STREAM_VALUES_MAX};
pub use message::{
    NodeState, PushPull, PushPullHead, Received, StreamMessage, WireState, encode_error, encode_push_pull,
    encode_records, encode_user,
};
use message::{read_error, read_user_head};

/// Type byte and length of an encrypted frame; both are authenticated.
const FRAME_HEAD: usize = 1 + 4;

/// Why a stream could not be read, and what the accepting side replies before it closes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StreamError {
    pub error: Error,
    /// The error text to send. With `None`, the stream is closed silently.
    pub reply: Option<&'static str>,
}

/// Buffers the peer's bytes until they form a complete message.
///
/// The result does not depend on how the bytes are split. Each call re-reads at most one structure
/// ([`STREAM_VALUES_MAX`]).
pub struct Reader {
    /// The other side opened the connection.
    accepted: bool,
    /// The bytes that were received, and that no layer has consumed yet.
    held: Vec<u8>,
    stage: ReadStage,
}

/// The next part of the stream to parse.
enum ReadStage {
    /// The label header, which only the side that opens a connection sends.
    Label,
    /// The byte after the label, which selects the next stage.
    Frame,
    /// `length` bytes of version, nonce, ciphertext and tag.
    Sealed { length: usize },
    /// A compress message, not encrypted.
    Compressed,
    /// The message itself, neither encrypted nor compressed; `held` starts with its type byte.
    Message(MessageProgress),
    /// Complete, or failed; nothing more is wanted.
    Done,
}

/// How much of a plain message is there.
#[derive(Clone, Copy)]
enum MessageProgress {
    /// The type byte and the first map are not complete yet.
    Head,
    /// Push/pull: `nodes` more node states from `at` on, then `user_state` bytes.
    Nodes { at: usize, nodes: usize, user_state: usize },
    /// The message's length is known: it is complete once `end` bytes are there.
    Rest { end: usize },
}

impl Reader {
    /// Creates a reader. `accepted` is true if the other side opened the connection, and so sends the label header.
    pub fn new(accepted: bool) -> Self {
        let stage = if accepted { ReadStage::Label } else { ReadStage::Frame };
        Self { accepted, held: Vec::new(), stage }
    }

    /// Adds received bytes, and returns `Ok(None)` while the message is incomplete. Never buffers more than
    /// [`crate::limits::STREAM_MAX`] or allocates by a declared size. Ignores input after a message or an error.
    pub fn feed(&mut self, envelope: &Envelope, data: &[u8]) -> Result<Option<Received>, StreamError> {
        if let ReadStage::Done = self.stage {
            return Ok(None);
        }
        let fits = data.len().min(STREAM_MAX - self.held.len());
        self.held.reserve_exact(self.held_with(fits) - self.held.len());
        self.held.extend_from_slice(&data[..fits]);
        let result = loop {
            match self.step(envelope) {
                Ok(None) => {}
                // In the middle of a stage: more may come, unless there is no room for more.
                Err(StreamError { error: Error::Truncated, .. })
                    if !matches!(self.stage, ReadStage::Done) =>
                {
                    if fits == data.len() {
                        return Ok(None);
                    }
                    break Err(Error::TooLong.into());
                }
                other => break other,
            }
        };
        self.stage = ReadStage::Done;
        self.held = Vec::new();
        // Only the side that has accepted the connection replies with an error.
        result.map_err(|failure| if self.accepted { failure } else { failure.error.into() })
    }

    /// Bytes held at the moment, for the budget of all streams.
    pub fn held(&self) -> usize {
        self.held.capacity()
    }

    /// What [`Reader::held`] would be after `more` bytes. The buffer doubles, up to the limit.
    pub fn held_with(&self, more: usize) -> usize {
        let (needed, held) = ((self.held.len() + more).min(STREAM_MAX), self.held.capacity());
        if needed > held { needed.max((2 * held).min(STREAM_MAX)) } else { held }
    }

    /// Advances one stage. Returns [`Error::Truncated`] and changes nothing while the stage is incomplete.
    fn step(&mut self, envelope: &Envelope) -> Result<Option<Received>, StreamError> {
        match self.stage {
            ReadStage::Label => {
                let header = envelope.check_label(&self.held)?;
                self.held.drain(..header);
                self.stage = ReadStage::Frame;
                Ok(None)
            }
            ReadStage::Frame => {
                self.stage = self.read_frame_head(envelope)?;
                Ok(None)
            }
            ReadStage::Sealed { length } if self.held.len() < FRAME_HEAD + length => {
                Err(Error::Truncated.into())
            }
            ReadStage::Sealed { length } => self.open_frame(envelope, length).map(Some),
            ReadStage::Compressed => self.read_compressed().map(Some),
            ReadStage::Message(progress) => {
                let progress = advance(&self.held, progress)?;
                self.stage = ReadStage::Message(progress);
                match progress {
                    MessageProgress::Rest { end } if self.held.len() >= end => {
                        self.held.truncate(end);
                        Ok(Some(Received { bytes: core::mem::take(&mut self.held) }))
                    }
                    MessageProgress::Rest { .. } => Err(Error::Truncated.into()),
                    _ => Ok(None),
                }
            }
            ReadStage::Done => Ok(None),
        }
    }

    fn read_frame_head(&self, envelope: &Envelope) -> Result<ReadStage, StreamError> {
        let kind = *self.held.first().ok_or(Error::Truncated)?;
        match (kind, envelope.keys.is_empty()) {
            (ENCRYPTED, true) => Err(answered(Error::NotAuthentic, ENCRYPTED_REPLY)),
            (ENCRYPTED, false) => {
                let length = self.held[1..].first_chunk().ok_or(Error::Truncated)?;
                let length = u32::from_be_bytes(*length) as usize;
                if length > STREAM_MAX - FRAME_HEAD {
                    return Err(answered(Error::TooLong, TOO_LONG_REPLY));
                }
                Ok(ReadStage::Sealed { length })
            }
            (_, false) => Err(answered(Error::NotAuthentic, PLAIN_REPLY)),
            (COMPRESSED, true) => Ok(ReadStage::Compressed),
            (_, true) => Ok(ReadStage::Message(MessageProgress::Head)),
        }
    }

    /// Decrypts the complete frame, in place.
    fn open_frame(&mut self, envelope: &Envelope, length: usize) -> Result<Received, StreamError> {
        self.stage = ReadStage::Done;
        let aad = &frame_aad(length, envelope.label());
        let frame = &mut self.held[FRAME_HEAD..FRAME_HEAD + length];
        let plain = envelope.keys.open(aad, frame).map_err(|error| answered(error, WRONG_KEY_REPLY))?.len();
        // The plaintext lies where the ciphertext was: behind version and nonce.
        self.held.truncate(FRAME_HEAD + super::crypt::HEAD + plain);
        self.held.drain(..FRAME_HEAD + super::crypt::HEAD);
        match self.held.first() {
            Some(&COMPRESSED) => self.read_compressed(),
            _ => complete(core::mem::take(&mut self.held)),
        }
    }

    fn read_compressed(&mut self) -> Result<Received, StreamError> {
        let body = self.held.get(1..).unwrap_or_default();
        let mut reader = Msgpack::with_limit(body, STREAM_VALUES_MAX);
        let buf = lzw::read_map(&mut reader).map_err(|error| answered(error, COMPRESSION_REPLY))?;
        self.stage = ReadStage::Done;
        let mut inflated = passing_buffer(2 * buf.len());
        lzw::inflate(Input::Apart(buf), &mut inflated, STREAM_MAX)
            .map_err(|error| answered(error, COMPRESSION_REPLY))?;
        complete(inflated)
    }
}

impl From<Error> for StreamError {
    fn from(error: Error) -> Self {
        Self { error, reply: None }
    }
}

fn answered(error: Error, reply: &'static str) -> StreamError {
    StreamError { error, reply: Some(reply) }
}

// The texts of the newest memberlist (old ones begin with a capital, or say it a little differently).
const ENCRYPTED_REPLY: &str = "remote state is encrypted and encryption is not configured";
const PLAIN_REPLY: &str = "encryption is configured but remote state is not encrypted";
const TOO_LONG_REPLY: &str = "remote node state is larger than limit";
const WRONG_KEY_REPLY: &str = "no installed keys could decrypt the message";
const COMPRESSION_REPLY: &str = "failed to decompress the message";

/// Checks a decrypted or decompressed message, which must be complete.
fn complete(bytes: Vec<u8>) -> Result<Received, StreamError> {
    let mut progress = MessageProgress::Head;
    loop {
        progress = advance(&bytes, progress)?;
        if let MessageProgress::Rest { end } = progress {
            return if end <= bytes.len() { Ok(Received { bytes }) } else { Err(Error::Truncated.into()) };
        }
    }
}

/// Reads the next structure of a message, to find where it ends.
fn advance(bytes: &[u8], progress: MessageProgress) -> Result<MessageProgress, Error> {
    match progress {
        MessageProgress::Head => advance_head(bytes),
        MessageProgress::Nodes { at, nodes: 0, user_state } => {
            Ok(MessageProgress::Rest { end: at + user_state })
        }
        MessageProgress::Nodes { at, nodes, user_state } => {
            let rest = bytes.get(at..).unwrap_or_default();
            let mut reader = Msgpack::with_limit(rest, STREAM_VALUES_MAX);
            NodeState::read(&mut reader)?;
            let at = bytes.len() - reader.rest().len();
            Ok(MessageProgress::Nodes { at, nodes: nodes - 1, user_state })
        }
        done => Ok(done),
    }
}

fn advance_head(bytes: &[u8]) -> Result<MessageProgress, Error> {
    let (&kind, body) = bytes.split_first().ok_or(Error::Truncated)?;
    let mut reader = Msgpack::with_limit(body, STREAM_VALUES_MAX);
    let consumed = |reader: &Msgpack<'_>| bytes.len() - reader.rest().len();
    match kind {
        PING => Ping::read(&mut reader).map(drop)?,
        ACK => Ack::read(&mut reader).map(drop)?,
        ERROR => read_error(&mut reader).map(drop)?,
        USER | RECORDS => {
            let len = read_user_head(&mut reader)?;
            return Ok(MessageProgress::Rest { end: consumed(&reader) + len });
        }
        PUSH_PULL => {
            let head = PushPullHead::read(&mut reader)?;
            let at = consumed(&reader);
            return Ok(MessageProgress::Nodes { at, nodes: head.nodes, user_state: head.user_state_len });
        }
        _ => return Err(Error::Unsupported(kind)),
    }
    Ok(MessageProgress::Rest { end: consumed(&reader) })
}

/// Compresses, encrypts and labels an encoded message. Only the `opener` of a connection sends the label header.
///
/// Never reuse `nonce` with the same key. As in memberlist, compression applies even if it saves nothing. An empty
/// `body` yields no bytes.
pub fn seal(envelope: &Envelope, opener: bool, nonce: [u8; 12], body: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    if body.is_empty() {
        return out;
    }
    let mut compressed = passing_buffer(body.len() / 2);
    let mut body = body;
    if envelope.compress_streams {
        lzw::write(body, &mut compressed);
        body = &compressed;
    }
    if opener {
        envelope.write_label(&mut out);
    }
    if envelope.keys.is_empty() {
        out.extend_from_slice(body);
        return out;
    }
    let length = body.len() + envelope.keys.overhead();
    let aad = &frame_aad(length, envelope.label());
    out.reserve_exact(FRAME_HEAD + length);
    out.extend_from_slice(&aad[..FRAME_HEAD]);
    envelope.keys.seal(nonce, aad, body, &mut out);
    out
}

/// Builds the additional authenticated data. In both directions it is the frame header and the label.
fn frame_aad(length: usize, label: &[u8]) -> Vec<u8> {
    [&[ENCRYPTED][..], &(length as u32).to_be_bytes(), label].concat()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::STREAM_NODES_MAX;
    use crate::wire::crypt::{Key, KeyRing};

    fn plain() -> Envelope {
        Envelope::default()
    }

    fn full() -> Envelope {
        Envelope {
            label: b"blue".as_slice().into(),
            keys: KeyRing { keys: vec![Key::new(&[1; 16]).unwrap()] },
            compress_from: 0,
            compress_streams: true,
        }
    }

    fn fed(envelope: &Envelope, accepted: bool, data: &[u8]) -> Result<Option<Received>, StreamError> {
        Reader::new(accepted).feed(envelope, data)
    }

    fn failed(envelope: &Envelope, data: &[u8]) -> (Error, Option<&'static str>) {
        let error = fed(envelope, true, data).unwrap_err();
        (error.error, error.reply)
    }

    fn user(len: usize) -> Vec<u8> {
        let mut out = Vec::new();
        encode_user(&vec![7; len], &mut out);
        out
    }

    #[test]
    fn only_the_opener_sends_the_label_and_both_authenticate_it() {
        let (request, reply) =
            (seal(&full(), true, [1; 12], &user(9)), seal(&full(), false, [2; 12], &user(9)));
        assert_eq!(request[..6], *b"\xF4\x04blue");
        assert_eq!(fed(&full(), true, &request).unwrap().unwrap().bytes, user(9));
        assert_eq!(fed(&full(), false, &reply).unwrap().unwrap().bytes, user(9));
        assert_eq!(failed(&full(), &reply), (Error::WrongLabel, None));
        let other = Envelope { label: Box::default(), ..full() };
        assert_eq!(failed(&other, &request), (Error::WrongLabel, None));
        assert_eq!(failed(&other, &reply), (Error::NotAuthentic, Some(WRONG_KEY_REPLY)));
        assert_eq!(fed(&other, false, &reply).unwrap_err().reply, None);
    }

    #[test]
    fn oversized_declared_lengths_are_refused_at_once() {
        assert_eq!(
            failed(&Envelope { label: Box::default(), ..full() }, &[ENCRYPTED, 0, 0x10, 0, 0]),
            (Error::TooLong, Some(TOO_LONG_REPLY))
        );
        let header = |nodes, user_state_len| {
            let mut out = vec![PUSH_PULL];
            PushPullHead { join: false, nodes, user_state_len }.write(&mut out);
            out
        };
        assert_eq!(fed(&plain(), true, &header(STREAM_NODES_MAX, STREAM_MAX)), Ok(None));
        assert_eq!(failed(&plain(), &header(STREAM_NODES_MAX + 1, 0)), (Error::TooLong, None));
        assert_eq!(failed(&plain(), &header(0, STREAM_MAX + 1)), (Error::TooLong, None));
    }

    #[test]
    fn no_more_than_the_limit_is_ever_held() {
        let mut reader = Reader::new(true);
        let mut data = user(STREAM_MAX);
        data.truncate(STREAM_MAX);
        for piece in data.chunks(10_000) {
            assert_eq!(reader.feed(&plain(), piece), Ok(None));
            assert!(reader.held() <= STREAM_MAX);
        }
        assert_eq!(reader.feed(&plain(), b"x").unwrap_err().error, Error::TooLong);
        assert_eq!(reader.held(), 0);
        assert_eq!(reader.feed(&plain(), b"more"), Ok(None));
    }

    #[test]
    fn records_have_type_200_and_the_layout_of_a_user_message() {
        let mut out = Vec::new();
        encode_records(b"{}", &mut out);
        assert_eq!(out, b"\xC8\x81\xAAUserMsgLen\x02{}");
        assert_eq!(fed(&plain(), true, &out[..out.len() - 1]), Ok(None));
        assert_eq!(fed(&plain(), true, &out).unwrap().unwrap().message(), Ok(StreamMessage::Records(b"{}")));
    }

    #[test]
    fn a_bomb_is_too_long() {
        let envelope = Envelope { compress_streams: true, ..plain() };
        let bomb = seal(&envelope, true, [0; 12], &user(STREAM_MAX));
        assert!(bomb.len() < STREAM_MAX / 100);
        assert_eq!(failed(&envelope, &bomb), (Error::TooLong, Some(COMPRESSION_REPLY)));
    }

    #[test]
    fn a_structure_with_too_many_fields_is_refused_early() {
        let mut endless = vec![PUSH_PULL, 0xDF, 0xFF, 0xFF, 0xFF, 0xFF];
        endless.extend_from_slice(&[0xA0, 0x01].repeat(STREAM_VALUES_MAX));
        assert_eq!(failed(&plain(), &endless), (Error::TooLong, None));
    }

    #[test]
    fn a_wrapped_message_must_be_complete() {
        let envelope = Envelope { compress_streams: true, ..plain() };
        let cut = seal(&envelope, true, [0; 12], &user(9)[..5]);
        assert_eq!(failed(&envelope, &cut), (Error::Truncated, None));
        assert!(seal(&envelope, true, [0; 12], &[]).is_empty());
    }
}
