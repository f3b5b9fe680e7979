//! Collects the bytes of a TCP stream until they form a message, and unwraps it.
//!
//! The layers, from the outside in, are all optional: the cluster's *label*, an encrypted *frame* that begins with its
//! length, and compression. The [`Envelope`] says which label and keys to expect.
//!
//! Inside this file, [`Error::Truncated`] usually means "wait for more bytes". But once a frame or a compressed message
//! is complete, no more bytes can help. The stage is therefore set to `Done` before its content is read, and in that
//! stage `Truncated` is a real error.

use crate::wire::msgpack::Reader as Msgpack;

use super::length::{MessageProgress, advance, check_complete};
use super::message::Received;
use super::{FRAME_HEAD, frame_aad};
use crate::collections::passing_buffer;
use crate::limits::{STREAM_MAX, STREAM_VALUES_MAX};
use crate::wire::lzw::Input;
use crate::wire::packet::Envelope;
use crate::wire::{COMPRESSED, ENCRYPTED, Error, crypt, lzw};

/// Buffers the peer's bytes until they form a complete message.
///
/// The result does not depend on how the bytes are split. Each call parses at most one structure again that an earlier
/// call has found incomplete, and [`STREAM_VALUES_MAX`] limits the size of that.
pub struct Reader {
    /// Set if the other side has opened the connection.
    accepted: bool,
    /// The bytes that were received, and that no layer has consumed yet.
    buffer: Vec<u8>,
    stage: ReadStage,
}

/// The next part of the stream to parse.
enum ReadStage {
    /// The label header, which only the side that opens a connection sends.
    Label,
    /// The byte after the label, which selects the next stage.
    Frame,
    /// An encrypted frame, with `length` bytes after its header.
    Sealed { length: usize },
    /// A compressed message that is not encrypted.
    Compressed,
    /// The message itself, neither encrypted nor compressed; the buffer starts with its type byte.
    Message(MessageProgress),
    /// The message is complete, or reading has failed. No more bytes are wanted.
    Done,
}

/// Why a stream could not be read, and what the accepting side replies before it closes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StreamError {
    pub error: Error,
    /// The error text to send. With `None`, the stream is closed silently.
    pub reply: Option<&'static str>,
}

impl Reader {
    /// Creates a reader. `accepted` is true if the other side opened the connection, and so sends the label header.
    pub fn new(accepted: bool) -> Self {
        let stage = if accepted { ReadStage::Label } else { ReadStage::Frame };
        Self { accepted, buffer: Vec::new(), stage }
    }

    /// Adds received bytes, and returns `Ok(None)` while the message is incomplete. It ignores all input after a
    /// complete message or an error.
    ///
    /// It never buffers more than [`STREAM_MAX`] bytes, and allocates only for bytes that have arrived, whatever length
    /// they declare.
    pub fn feed(&mut self, envelope: &Envelope, data: &[u8]) -> Result<Option<Received>, StreamError> {
        if let ReadStage::Done = self.stage {
            return Ok(None);
        }
        let taken = data.len().min(STREAM_MAX - self.buffer.len());
        self.buffer.reserve_exact(self.held_with(taken) - self.buffer.len());
        self.buffer.extend_from_slice(&data[..taken]);

        let result = match self.read_message(envelope) {
            Ok(None) if taken == data.len() => return Ok(None),
            // The message is incomplete, and the buffer is full.
            Ok(None) => Err(Error::TooLong.into()),
            result => result,
        };
        self.stage = ReadStage::Done;
        self.buffer = Vec::new();
        // Only the side that has accepted the connection replies with an error.
        result.map_err(|failure| if self.accepted { failure } else { failure.error.into() })
    }

    /// The memory that the buffer takes, in bytes. The caller limits the total of all streams.
    pub fn held(&self) -> usize {
        self.buffer.capacity()
    }

    /// What [`Reader::held`] would be after `more` bytes. The buffer doubles, up to the limit.
    pub fn held_with(&self, more: usize) -> usize {
        let needed = (self.buffer.len() + more).min(STREAM_MAX);
        let capacity = self.buffer.capacity();
        if needed > capacity { needed.max((2 * capacity).min(STREAM_MAX)) } else { capacity }
    }

    /// Advances as far as the buffered bytes allow. Returns `Ok(None)` if more are needed.
    fn read_message(&mut self, envelope: &Envelope) -> Result<Option<Received>, StreamError> {
        loop {
            match self.step(envelope) {
                Ok(None) => {}
                Err(StreamError { error: Error::Truncated, .. })
                    if !matches!(self.stage, ReadStage::Done) =>
                {
                    return Ok(None);
                }
                result => return result,
            }
        }
    }

    /// Advances by one stage, or by one structure of a plain message. `Ok(None)` means that it has made progress and
    /// should be called again. While the stage is incomplete, it returns [`Error::Truncated`].
    fn step(&mut self, envelope: &Envelope) -> Result<Option<Received>, StreamError> {
        match self.stage {
            ReadStage::Label => {
                let header = envelope.check_label(&self.buffer)?;
                self.buffer.drain(..header);
                self.stage = ReadStage::Frame;
                Ok(None)
            }
            ReadStage::Frame => {
                self.stage = self.read_frame_head(envelope)?;
                Ok(None)
            }
            ReadStage::Sealed { length } if self.buffer.len() < FRAME_HEAD + length => {
                Err(Error::Truncated.into())
            }
            ReadStage::Sealed { length } => self.open_frame(envelope, length).map(Some),
            ReadStage::Compressed => self.read_compressed().map(Some),
            ReadStage::Message(progress) => {
                let progress = advance(&self.buffer, progress)?;
                self.stage = ReadStage::Message(progress);
                match progress {
                    MessageProgress::Rest { end } if self.buffer.len() >= end => {
                        self.buffer.truncate(end);
                        Ok(Some(Received { bytes: core::mem::take(&mut self.buffer) }))
                    }
                    MessageProgress::Rest { .. } => Err(Error::Truncated.into()),
                    _ => Ok(None),
                }
            }
            ReadStage::Done => Ok(None),
        }
    }

    /// Chooses the next stage by the type byte. A stream must be encrypted if, and only if, we have keys.
    fn read_frame_head(&self, envelope: &Envelope) -> Result<ReadStage, StreamError> {
        let kind = *self.buffer.first().ok_or(Error::Truncated)?;
        if envelope.keys.is_empty() {
            return match kind {
                ENCRYPTED => Err(answered(Error::NotAuthentic, ENCRYPTED_REPLY)),
                COMPRESSED => Ok(ReadStage::Compressed),
                _ => Ok(ReadStage::Message(MessageProgress::Head)),
            };
        }
        if kind != ENCRYPTED {
            return Err(answered(Error::NotAuthentic, PLAIN_REPLY));
        }

        let length = self.buffer[1..].first_chunk().ok_or(Error::Truncated)?;
        let length = u32::from_be_bytes(*length) as usize;
        if length > STREAM_MAX - FRAME_HEAD {
            return Err(answered(Error::TooLong, TOO_LONG_REPLY));
        }
        Ok(ReadStage::Sealed { length })
    }

    /// Decrypts the complete frame, in place.
    fn open_frame(&mut self, envelope: &Envelope, length: usize) -> Result<Received, StreamError> {
        self.stage = ReadStage::Done;
        let aad = &frame_aad(length, envelope.label());
        let frame = &mut self.buffer[FRAME_HEAD..FRAME_HEAD + length];
        let plain_len =
            envelope.keys.open(aad, frame).map_err(|error| answered(error, WRONG_KEY_REPLY))?.len();
        // The plaintext lies where the ciphertext was, after the frame's header and `crypt::HEAD`, the version and the
        // nonce.
        self.buffer.truncate(FRAME_HEAD + crypt::HEAD + plain_len);
        self.buffer.drain(..FRAME_HEAD + crypt::HEAD);
        match self.buffer.first() {
            Some(&COMPRESSED) => self.read_compressed(),
            _ => complete(core::mem::take(&mut self.buffer)),
        }
    }

    /// Decompresses the compressed message in the buffer, once all of it has arrived.
    fn read_compressed(&mut self) -> Result<Received, StreamError> {
        let body = self.buffer.get(1..).unwrap_or_default();
        let mut reader = Msgpack::with_limit(body, STREAM_VALUES_MAX);
        let buf = lzw::read_map(&mut reader).map_err(|error| answered(error, COMPRESSION_REPLY))?;
        self.stage = ReadStage::Done;
        let mut inflated = passing_buffer(2 * buf.len());
        lzw::inflate(Input::Apart(buf), &mut inflated, STREAM_MAX)
            .map_err(|error| answered(error, COMPRESSION_REPLY))?;
        complete(inflated)
    }
}

/// Accepts decrypted or decompressed bytes, if they are a whole message.
fn complete(bytes: Vec<u8>) -> Result<Received, StreamError> {
    check_complete(&bytes)?;
    Ok(Received { bytes })
}

impl From<Error> for StreamError {
    fn from(error: Error) -> Self {
        Self { error, reply: None }
    }
}

/// An error about which the peer is told with the text `reply`.
fn answered(error: Error, reply: &'static str) -> StreamError {
    StreamError { error, reply: Some(reply) }
}

// The replies are worded as in the newest memberlist.
const ENCRYPTED_REPLY: &str = "remote state is encrypted and encryption is not configured";
const PLAIN_REPLY: &str = "encryption is configured but remote state is not encrypted";
const TOO_LONG_REPLY: &str = "remote node state is larger than limit";
const WRONG_KEY_REPLY: &str = "no installed keys could decrypt the message";
const COMPRESSION_REPLY: &str = "failed to decompress the message";

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::STREAM_NODES_MAX;
    use crate::wire::PUSH_PULL;
    use crate::wire::crypt::{Key, KeyRing};
    use crate::wire::stream::{PushPullHead, StreamMessage, encode_records, encode_user, seal};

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
