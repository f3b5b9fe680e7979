//! The queue of broadcasts, the messages that this node spreads by gossip.
//!
//! Each message is added to a limited number of outgoing packets and is then dropped, as in SWIM and in memberlist's
//! `TransmitLimitedQueue`. A message has a *subject*, such as a member's name, and replaces any older message with the
//! same subject.

use core::cmp::Reverse;
use core::hash::{BuildHasher, BuildHasherDefault, Hash};
use std::hash::DefaultHasher;

use crate::limits::BROADCASTS_MAX;

/// One encoded message.
#[derive(Debug)]
struct Broadcast {
    /// The subject's bytes, followed by the message's. They share one allocation to save memory, because a large
    /// cluster has a broadcast for each member.
    data: Box<[u8]>,
    /// The number of bytes at the start of `data` that are the subject.
    subject_len: u32,
    /// The hash of the subject, which speeds up the search in `push`.
    hash: u64,
    /// How often the message has been sent.
    sent: u32,
    /// Order of arrival.
    id: u64,
}

impl Broadcast {
    /// Whether this message has the given subject.
    fn is_about(&self, subject: &str) -> bool {
        self.data[..self.subject_len as usize] == *subject.as_bytes()
    }

    fn bytes(&self) -> &[u8] {
        &self.data[self.subject_len as usize..]
    }
}

/// The queue. The messages that were sent least often go out first. Among those, longer ones come first, and then newer
/// ones.
#[derive(Debug)]
pub struct Broadcasts {
    /// The messages, with the next one to send at the end. New messages belong near that end, so the many insertions
    /// after a join move few elements.
    queue: Vec<Broadcast>,
    next_id: u64,
    max: usize,
}

impl Default for Broadcasts {
    fn default() -> Self {
        Self::with_max(BROADCASTS_MAX)
    }
}

impl Broadcasts {
    /// Creates a queue of at most `max` messages.
    pub fn with_max(max: usize) -> Self {
        Self { queue: Vec::new(), next_id: 0, max }
    }

    /// Queues `bytes`, replacing any message about `subject`. A full queue drops the message that was sent most
    /// often.
    pub fn push(&mut self, subject: &str, bytes: &[u8]) {
        let hash = hash_of(subject);
        if let Some(at) = self.queue.iter().position(|b| b.hash == hash && b.is_about(subject)) {
            self.queue.remove(at);
        }
        if self.queue.len() >= self.max {
            self.queue.remove(0);
        }
        self.next_id += 1;
        let data = [subject.as_bytes(), bytes].concat().into();
        self.insert(Broadcast { data, subject_len: subject.len() as u32, hash, sent: 0, id: self.next_id });
    }

    fn insert(&mut self, new: Broadcast) {
        let at = self.queue.partition_point(|b| order(b) > order(&new));
        self.queue.insert(at, new);
    }

    /// Fills the `room` bytes that are left in a packet. `put` adds one message, and returns the room that is left then.
    /// So does this method. Messages that were sent `limit` times are dropped.
    pub fn take(&mut self, limit: u32, mut room: usize, put: &mut dyn FnMut(&[u8]) -> usize) -> usize {
        let mut taken = Vec::new();
        // The messages before this index have not been looked at.
        let mut end = self.queue.len();
        while let Some(next) = self.queue[..end].last() {
            if next.bytes().len() <= room {
                room = put(next.bytes());
                end -= 1;
                taken.push(self.queue.remove(end));
            } else {
                // Skip the messages that were sent equally often, and are too long as well.
                end = self.queue[..end].partition_point(|b| b.sent > next.sent || b.bytes().len() <= room);
            }
        }
        if taken.is_empty() {
            return room;
        }

        for mut broadcast in taken {
            broadcast.sent += 1;
            self.insert(broadcast);
        }
        self.queue.drain(..self.queue.partition_point(|b| b.sent >= limit));
        if self.queue.len() < self.queue.capacity() / 4 {
            self.queue.shrink_to(2 * self.queue.len()); // release the memory after a burst
        }
        room
    }

    /// Whether a message about `subject` is queued.
    pub fn has(&self, subject: &str) -> bool {
        self.queue.iter().any(|b| b.is_about(subject))
    }

    pub fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }
}

pub fn hash_of(value: impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(value)
}

/// The key by which messages are sorted. A lower key is sent earlier.
fn order(b: &Broadcast) -> (u32, Reverse<usize>, Reverse<u64>) {
    (b.sent, Reverse(b.bytes().len()), Reverse(b.id))
}

/// How often each message is sent: `mult` times the number of decimal digits in `members`. That equals memberlist's
/// `mult * ceil(log10(members + 1))`.
pub fn retransmit_limit(mult: u32, members: usize) -> u32 {
    mult * members.checked_ilog10().map_or(0, |log| log + 1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::Value;

    #[test]
    fn the_retransmit_limit_matches_memberlist() {
        let tables: Value =
            serde_json::from_str(include_str!("../../tests/vectors/tables.json")).expect("vector is JSON");
        for row in tables["retransmit_limit"].as_array().expect("a list") {
            let n = row["n"].as_u64().expect("a number") as usize;
            for mult in 1..=5u32 {
                let expected = row[format!("mult_{mult}")].as_u64().expect("a number");
                assert_eq!(u64::from(retransmit_limit(mult, n)), expected, "mult {mult}, n {n}");
            }
        }
    }

    /// Goal: order, budget, replacement and limit are those of the real library.
    /// Method: replay its recorded operations; a message's bytes are its id, padded to its length.
    #[test]
    fn the_queue_matches_memberlist() {
        let file: Value = serde_json::from_str(include_str!("../../tests/vectors/broadcast_queue.json"))
            .expect("vector is JSON");
        for case in file["cases"].as_array().expect("a list") {
            let limit = case["limit"].as_u64().expect("a number") as u32;
            let mut queue = Broadcasts::default();
            for step in case["steps"].as_array().expect("a list") {
                let op = &step["op"];
                let number = |key: &str| op[key].as_u64().expect("a number") as usize;
                if op["get"].as_bool() == Some(true) {
                    let sent = get(&mut queue, limit, number("overhead"), number("limit"));
                    let expected: Vec<String> =
                        serde_json::from_value(step["sent"].clone()).expect("a list of ids");
                    assert_eq!(sent, expected, "{} {op}", case["name"]);
                } else {
                    let id = op["id"].as_str().expect("an id");
                    let mut bytes = id.as_bytes().to_vec();
                    bytes.resize(number("len"), b' ');
                    queue.push(op["queue"].as_str().expect("a name"), &bytes);
                }
                assert_eq!(queue.queue.len() as u64, step["queued_after"].as_u64().expect("a number"));
            }
        }
    }

    fn get(queue: &mut Broadcasts, limit: u32, overhead: usize, budget: usize) -> Vec<String> {
        let (mut used, mut sent) = (overhead, Vec::new());
        queue.take(limit, budget.saturating_sub(used), &mut |bytes| {
            used += overhead + bytes.len();
            sent.push(String::from_utf8_lossy(bytes).trim_end().to_owned());
            budget.saturating_sub(used)
        });
        sent
    }

    #[test]
    fn a_full_queue_stays_at_its_limit() {
        let mut queue = Broadcasts::default();
        for i in 0..BROADCASTS_MAX + 10 {
            queue.push(&i.to_string(), b"x");
        }
        assert_eq!(queue.queue.len(), BROADCASTS_MAX);
    }
}
