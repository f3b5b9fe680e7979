//! Builds a UDP datagram from messages.
//!
//! Several messages form a *compound*: its type byte, the number of its *parts*, two bytes of length for each, and then the
//! parts. That may be compressed, given a CRC and encrypted, in this order. The cluster's label comes in front.

use super::{CRC_HEAD, Envelope};
use crate::limits::{COMPOUND_PARTS_MAX, PACKET_OUT_MAX};
use crate::wire::crc::crc32;
use crate::wire::crypt::HEAD;
use crate::wire::{COMPOUND, CRC, Message, lzw};

/// Collects the messages of one datagram. One builder is used again and again, so that sending soon needs no more
/// allocations.
#[derive(Default)]
pub struct Builder {
    /// All messages, one after the other.
    pub(super) bytes: Vec<u8>,
    /// The length of each message in `bytes`.
    pub(super) lengths: Vec<u16>,
}

impl Builder {
    /// Forgets all messages.
    pub fn clear(&mut self) {
        self.bytes.clear();
        self.lengths.clear();
    }

    /// Adds one encoded message. The caller must check [`Builder::room`] first. The message is dropped if the compound
    /// has its most parts already, or if it is empty, which would crash old peers.
    pub fn push(&mut self, message: &[u8]) {
        let start = self.bytes.len();
        self.bytes.extend_from_slice(message);
        self.close_part(start);
    }

    /// Like [`Builder::push`], but encodes the message first.
    pub fn push_message(&mut self, message: &Message<'_>) {
        let start = self.bytes.len();
        message.encode(&mut self.bytes);
        self.close_part(start);
    }

    pub fn is_empty(&self) -> bool {
        self.lengths.is_empty()
    }

    /// The length of the longest message that can still be added, so that the datagram with all its headers stays
    /// within [`PACKET_OUT_MAX`]. It is 0 once there are [`COMPOUND_PARTS_MAX`] messages.
    pub fn room(&self, envelope: &Envelope) -> usize {
        let parts = self.lengths.len() + 1;
        if parts > COMPOUND_PARTS_MAX {
            return 0;
        }
        // The headers of a compound and of the label each begin with two bytes: the type, and a count or length.
        let compound = if parts == 1 { 0 } else { 2 + 2 * parts };
        let label = if envelope.label.is_empty() { 0 } else { 2 + envelope.label().len() };
        let headers = label + envelope.keys.overhead() + CRC_HEAD + compound;
        PACKET_OUT_MAX.saturating_sub(headers + self.bytes.len())
    }

    /// Replaces the contents of `out` with the datagram. One message is sent bare, several as a compound, and none
    /// leaves `out` empty.
    ///
    /// Never reuse `nonce` with the same key. `crc` adds the CRC header, which needs a receiver that speaks protocol 5.
    pub fn finish(&self, envelope: &Envelope, nonce: [u8; 12], crc: bool, out: &mut Vec<u8>) {
        out.clear();
        if self.is_empty() {
            return;
        }
        envelope.write_label(out);
        // Leave room for the heads of the encryption and the CRC, which are filled in once the body is there. `sealed`,
        // `checked` and `body` are the positions at which the three layers begin.
        let sealed = out.len();
        if !envelope.keys.is_empty() {
            out.extend_from_slice(&[0; HEAD]);
        }
        let checked = out.len();
        if crc {
            out.extend_from_slice(&[CRC, 0, 0, 0, 0]);
        }
        let body = out.len();
        self.write_body(out);
        if out.len() - body >= envelope.compress_from {
            compress_if_shorter(out, body);
        }
        if crc {
            let sum = crc32(&out[body..]);
            out[checked + 1..body].copy_from_slice(&sum.to_be_bytes());
        }
        if !envelope.keys.is_empty() {
            envelope.keys.seal_in_place(nonce, envelope.label(), out, sealed);
        }
    }

    /// Records the length of the message that was just appended at `start`. It removes the message again if that is
    /// empty or too long, or if there are too many.
    fn close_part(&mut self, start: usize) {
        match u16::try_from(self.bytes.len() - start) {
            Ok(len) if len > 0 && self.lengths.len() < COMPOUND_PARTS_MAX => self.lengths.push(len),
            _ => self.bytes.truncate(start),
        }
    }

    /// Appends the only message, or a compound of all.
    fn write_body(&self, out: &mut Vec<u8>) {
        if self.lengths.len() > 1 {
            out.extend_from_slice(&[COMPOUND, self.lengths.len() as u8]);
            for len in &self.lengths {
                out.extend_from_slice(&len.to_be_bytes());
            }
        }
        out.extend_from_slice(&self.bytes);
    }
}

/// Replaces `out[start..]` with a compressed message that contains it, if that is shorter.
fn compress_if_shorter(out: &mut Vec<u8>, start: usize) {
    let mut compressed = Vec::new();
    lzw::write(&out[start..], &mut compressed);
    if compressed.len() < out.len() - start {
        out.truncate(start);
        out.extend_from_slice(&compressed);
    }
}
