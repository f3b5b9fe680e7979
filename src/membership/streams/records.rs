//! Carries the agent's requests for a peer's records or history over TCP, and the answers to them.
//!
//! *Records* say what a node's jobs have published, and the *history* has its uptime. Both are opaque bytes here. This is
//! picored's own extension of the gossip protocol.

use core::time::Duration;
use std::rc::Rc;

use super::StreamPurpose;
use crate::collections::passing_buffer;
use crate::limits;
use crate::membership::{Event, Membership, StreamId};
use crate::time::Instant;
use crate::wire::stream;

/// The time limit for connecting, sending a request for records and receiving the answer.
const RECORDS_TIMEOUT: Duration = Duration::from_secs(3);
/// The time limit for a request for the history. A history is longer than records, and the peer reads it from its disk.
const HISTORY_TIMEOUT: Duration = Duration::from_secs(10);

impl Membership {
    /// Asks the member `node` for its records if `request` is empty. Otherwise asks for its history, and `request` is
    /// the agent's encoded question. In both cases, exactly one [`Event::RecordsReceived`] follows.
    pub fn request_records(&mut self, now: Instant, node: &str, request: &[u8]) {
        self.begin_input(now);
        let is_history = !request.is_empty();
        let purpose = StreamPurpose::Records { node: node.into(), is_history };
        let deadline = now + if is_history { HISTORY_TIMEOUT } else { RECORDS_TIMEOUT };
        let is_open = match self.table.get(node) {
            Some(member) => self.open_stream(member.addr, purpose, records_message(request), deadline),
            None => false,
        };
        if !is_open {
            self.events.push_back(Event::RecordsReceived { node: node.into(), is_history, answer: None });
        }
        self.finish_input(now);
    }

    /// Reports the answer to [`Membership::request_records`].
    pub(super) fn records_received(&mut self, node: Rc<str>, is_history: bool, bytes: &[u8]) {
        let mut answer = passing_buffer(bytes.len());
        answer.extend_from_slice(bytes);
        self.events.push_back(Event::RecordsReceived { node, is_history, answer: Some(answer) });
    }

    /// Answers an [`Event::RecordsRequested`] and closes its stream. Does nothing if the stream is already closed.
    /// An answer that is too long for a stream makes the peer's request fail.
    pub fn answer_records(&mut self, now: Instant, id: StreamId, answer: &[u8]) {
        self.begin_input(now);
        if let Some(at) = self.streams.position(id) {
            if answer.len() <= limits::STREAM_MAX {
                self.reply(at, &records_message(answer));
            }
            self.close_stream(at);
        }
        self.finish_input(now);
    }
}

/// Wraps a request or an answer as a message. `passing_buffer` gives a buffer that leaves no memory in use afterwards.
fn records_message(payload: &[u8]) -> Vec<u8> {
    let mut message = passing_buffer(payload.len());
    stream::encode_records(payload, &mut message);
    message
}
