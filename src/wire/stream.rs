//! Wraps the message of one TCP exchange for sending. `stream/reader.rs` unwraps it, and `stream/message.rs` has the
//! messages themselves.
//!
//! The side that opens the connection first sends the cluster's *label*, if it has one. The message follows. It may be
//! compressed, and with keys it is *sealed*: encrypted in a *frame* that begins with its length. The [`Envelope`] has the
//! label, the keys and the choice of compression.

mod length;
mod message;
mod reader;

use super::packet::Envelope;
use super::{ENCRYPTED, lzw};
use crate::collections::passing_buffer;
pub use message::{
    NodeState, PushPull, PushPullHead, Received, StreamMessage, WireState, encode_error, encode_push_pull,
    encode_records, encode_user,
};
pub use reader::{Reader, StreamError};

/// The length of an encrypted frame's header: a type byte, and four bytes for the length of the rest.
const FRAME_HEAD: usize = 1 + 4;

/// Compresses, encrypts and labels an encoded message. `opener` says that this side has opened the connection, because
/// only that side sends the label.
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
    // The frame's header is also the beginning of `aad`.
    out.extend_from_slice(&aad[..FRAME_HEAD]);
    envelope.keys.seal(nonce, aad, body, &mut out);
    out
}

/// The *additional authenticated data* of a frame, which encryption protects from changes but does not hide. It is the
/// frame's header and the label. That is so in both directions, although only one side sends the label.
fn frame_aad(length: usize, label: &[u8]) -> Vec<u8> {
    [&[ENCRYPTED][..], &(length as u32).to_be_bytes(), label].concat()
}
