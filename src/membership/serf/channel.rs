//! Recognises the events or queries of Serf that this node has already seen, and queues the new ones for gossip.
//!
//! Each message has a Lamport time (`ltime`). The time and an id identify the message. Only the newest messages are
//! remembered, and all older ones count as seen.

use crate::limits;
use crate::membership::dissemination::Broadcasts;
use crate::wire::Message;

/// The state for one kind of message: events, or queries.
#[derive(Debug)]
pub(in crate::membership) struct Channel {
    /// One more than the highest Lamport time seen.
    pub clock: u64,
    /// The messages that wait to be gossiped.
    pub passed_on: Broadcasts,
    /// The times and ids of the newest messages, sorted.
    newest: Vec<(u64, u64)>,
    /// Messages with this Lamport time or a lower one are ignored.
    floor: u64,
    /// This process has received a peer's clock.
    synced: bool,
}

impl Default for Channel {
    fn default() -> Self {
        let passed_on = Broadcasts::with_max(limits::SERF_PASSED_ON_MAX);
        Self { clock: 1, passed_on, newest: Vec::new(), floor: 0, synced: false }
    }
}

impl Channel {
    /// Records a message. Returns false if it is a duplicate or too old.
    pub(super) fn is_news(&mut self, ltime: u64, id: u64) -> bool {
        self.clock = self.clock.max(ltime.saturating_add(1));
        // A message is also too old if it is more than this many Lamport times behind the clock.
        let window = limits::SERF_SEEN_MAX as u64;
        if ltime <= self.floor || ltime.saturating_add(window) < self.clock {
            return false;
        }
        let Err(at) = self.newest.binary_search(&(ltime, id)) else { return false };
        self.newest.insert(at, (ltime, id));
        // The list is full, so its oldest entry goes. From now on, all messages that old are ignored. Otherwise the dropped
        // one would look new again, and a flood of messages would circulate forever.
        if self.newest.len() > limits::SERF_SEEN_MAX {
            (self.floor, _) = self.newest.remove(0);
        }
        true
    }

    /// Queues a message for gossip. Its time and id serve as its key in the queue.
    pub(super) fn pass_on(&mut self, ltime: u64, id: u64, payload: &[u8]) {
        self.passed_on.push(&format!("{ltime} {id}"), &Message::User(payload).to_bytes());
    }

    /// Takes the clock that a peer has sent with its member list. That is the next time that the peer would use.
    pub fn handle_clock(&mut self, clock: u64) {
        if !self.synced {
            self.synced = true;
            // This is the first clock that we get. All messages before it were sent before this process joined. They
            // are ignored, because an attacker could have recorded them and be sending them again.
            self.floor = self.floor.max(clock.saturating_sub(1));
        }
        self.clock = self.clock.max(clock);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_filter_is_bounded_and_evicted_messages_stay_duplicates() {
        let mut seen = Channel::default();
        let all = || (1..=2_000).map(|n| (1 + n / 10, n));
        assert_eq!(all().filter(|&(ltime, id)| seen.is_news(ltime, id)).count(), 2_000);
        assert_eq!(seen.newest.len(), limits::SERF_SEEN_MAX);
        assert_eq!(all().filter(|&(ltime, id)| seen.is_news(ltime, id)).count(), 0);
        assert_eq!(seen.clock, 202);
        assert!(seen.is_news(202, 1));
    }

    #[test]
    fn the_clock_saturates() {
        let mut seen = Channel::default();
        assert!(seen.is_news(u64::MAX, 1));
        assert_eq!(seen.clock, u64::MAX);
        assert!(seen.is_news(u64::MAX, 2) && !seen.is_news(1, 1));
    }
}
