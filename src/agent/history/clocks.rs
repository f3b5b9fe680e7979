//! Lets the servers agree on one time for the history of uptime, although their clocks may differ or be set.
//!
//! *Machine time* is what a server's own clock says. *Process time* is the date of the daemon's start plus the time since
//! then, so it never jumps. *Cluster time* is the time that the servers have agreed on. Each *round*, in which this node
//! asks one peer for its history, also tells it that peer's machine time.

use std::rc::Rc;

use super::peer_answer::PeerAnswer;
use crate::agent::Agent;
use crate::history::clock::{self, ClockReading};
use crate::time::Instant;

impl Agent {
    /// Notes the peer's clock, if it has answered, and chooses the cluster time anew from the peers' clocks and this
    /// machine's. A reading of a clock has two parts: its `offset` from this node's process time, and `steady_since`,
    /// the process time since which nobody has set it. Both are in seconds.
    pub(super) fn choose_clock(&mut self, now: Instant, answer: Option<(Rc<str>, PeerAnswer<'_>)>) {
        let time = i64::from(self.history.process_time(now));

        if let Some((peer, answer)) = answer {
            let offset = i64::from(answer.machine_time) - time;
            let steady_since = time - i64::from(answer.steady_secs);
            self.history.clock.handle_reading(peer, ClockReading { offset, steady_since });
        }

        // This machine's own clock.
        let offset = self.wall.unix_secs(now) as i64 - time;
        let steady_since = self.history.process_time(self.history.clock_set_at).into();
        self.history.clock.vote(ClockReading { offset, steady_since });
    }

    /// Whether the write of the history file must wait until more peers have told their time. Up to [`clock::PEERS`] of
    /// them are needed. If they keep failing to answer, the wait ends after twice that many rounds.
    pub(super) fn awaits_clock(&self, peer_count: usize) -> bool {
        self.history.clock.peers.len() < peer_count.min(clock::PEERS)
            && self.history.schedule.rounds_begun < 2 * clock::PEERS
    }
}
