//! Finds the end of a message on a TCP stream. A plain message does not state its length, so it must be parsed.
//!
//! That happens one structure at a time, and the [`MessageProgress`] is kept while more bytes arrive. The longest kind of
//! message is a *push/pull*: a head, one state for each member, and then Serf's *user state* as bytes.

use crate::wire::msgpack::Reader as Msgpack;
use crate::wire::structs::Value;

use super::message::{NodeState, PushPullHead, read_error, read_user_head};
use crate::limits::STREAM_VALUES_MAX;
use crate::wire::{ACK, Ack, ERROR, Error, PING, PUSH_PULL, Ping, RECORDS, USER};

/// How far a plain message, which is neither encrypted nor compressed, has been parsed.
#[derive(Clone, Copy)]
pub(super) enum MessageProgress {
    /// The type byte and the first map are not complete yet.
    Head,
    /// The message is a push/pull. From the position `at` on, `nodes` member states are still to be read. Then
    /// `user_state` bytes follow.
    Nodes { at: usize, nodes: usize, user_state: usize },
    /// The message's length is known: it is complete once `end` bytes are there.
    Rest { end: usize },
}

/// Checks that a decrypted or decompressed message is complete.
pub(super) fn check_complete(bytes: &[u8]) -> Result<(), Error> {
    let mut progress = MessageProgress::Head;
    loop {
        progress = advance(bytes, progress)?;
        if let MessageProgress::Rest { end } = progress {
            return if end <= bytes.len() { Ok(()) } else { Err(Error::Truncated) };
        }
    }
}

/// Reads the next structure of the message in `bytes`, and returns the new progress. It fails with [`Error::Truncated`]
/// if that structure has not arrived completely.
pub(super) fn advance(bytes: &[u8], progress: MessageProgress) -> Result<MessageProgress, Error> {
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

/// Reads the type byte and the first structure.
fn advance_head(bytes: &[u8]) -> Result<MessageProgress, Error> {
    let (&kind, body) = bytes.split_first().ok_or(Error::Truncated)?;
    let mut reader = Msgpack::with_limit(body, STREAM_VALUES_MAX);
    let mut payload_len = 0;
    match kind {
        PING => Ping::read(&mut reader).map(drop)?,
        ACK => Ack::read(&mut reader).map(drop)?,
        ERROR => read_error(&mut reader).map(drop)?,
        // These two have a header with the length of the bytes that follow.
        USER | RECORDS => payload_len = read_user_head(&mut reader)?,
        PUSH_PULL => {
            let head = PushPullHead::read(&mut reader)?;
            let at = bytes.len() - reader.rest().len();
            return Ok(MessageProgress::Nodes { at, nodes: head.nodes, user_state: head.user_state_len });
        }
        _ => return Err(Error::Unsupported(kind)),
    }
    let head_len = bytes.len() - reader.rest().len();
    Ok(MessageProgress::Rest { end: head_len + payload_len })
}
