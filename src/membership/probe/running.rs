//! The state of the probe that is under way.
//!
//! A probe first pings its member directly. If no ack comes, it asks a few other members, the relays, to ping it too. A
//! relay that gets no ack either replies with a nack, which shows that this node's own network works.

use core::net::SocketAddr;
use std::rc::Rc;

use crate::time::Instant;

/// The probe that is under way.
#[derive(Debug)]
pub(in crate::membership) struct RunningProbe {
    pub node: Rc<str>,
    pub addr: SocketAddr,
    /// The member's incarnation when the probe began. If the probe fails, the suspicion normally carries this number.
    pub incarnation: u32,
    /// The sequence number of the direct ping and of the TCP ping. An ack repeats it.
    pub seq: u32,
    /// When to try relays and TCP; `None` once that is done.
    pub ask_others_at: Option<Instant>,
    /// When the probe fails unless it has been answered.
    pub ends: Instant,
    /// When it would fail with a perfect health score. A worse score makes `ends` later.
    pub usual_end: Instant,
    /// This machine could not send the ping. That alone is no reason for a suspicion.
    pub send_failed: bool,
    /// The relays that we could send a request to.
    pub relays: Vec<SocketAddr>,
    /// The sequence number of the relays' pings, once they were requested. It differs from `seq`, because an ack's
    /// source address does not show whether it came directly or through a relay.
    pub relayed_seq: Option<u32>,
    /// How many of the asked relays are able to send nacks.
    pub nacks_wanted: u32,
    /// How many nacks have arrived.
    pub nacks: u32,
    /// The member has answered the TCP ping.
    pub tcp_answered: bool,
}

impl RunningProbe {
    pub fn deadlines(&self) -> impl Iterator<Item = Instant> {
        self.ask_others_at.into_iter().chain([self.ends])
    }

    pub fn is_direct_ping_overdue(&self, now: Instant) -> bool {
        self.ask_others_at.is_some_and(|at| at <= now)
    }

    /// Records that a datagram to `to`, which may be the member or a relay, could not be sent.
    pub fn note_send_error(&mut self, to: SocketAddr) {
        self.send_failed |= to == self.addr;
        self.relays.retain(|relay| *relay != to);
    }

    /// Whether the ack with the number `seq` answers this probe, directly or through a relay.
    pub fn is_answered_by(&self, seq: u32) -> bool {
        self.seq == seq || self.relayed_seq == Some(seq)
    }

    /// Counts a nack. Returns false if it belongs to another ping.
    ///
    /// A nack shows that answers reach this node, so the probe ends by `deadline`, however bad the health score is. Otherwise
    /// the survivors of a large outage would take the dead relays for their own fault, and need minutes to probe everybody.
    pub fn handle_nack(&mut self, seq: u32, deadline: Instant) -> bool {
        if self.relayed_seq != Some(seq) {
            return false;
        }
        self.nacks = (self.nacks + 1).min(self.nacks_wanted);
        self.ends = deadline.clamp(self.usual_end, self.ends);
        true
    }

    /// By how much the failure of this probe worsens this node's health score, which says how much it doubts its own
    /// network: by 1 for each missing nack, or by 1 if no relay could have sent one.
    pub fn health_penalty(&self) -> i32 {
        if self.nacks_wanted == 0 { 1 } else { self.nacks_wanted.saturating_sub(self.nacks) as i32 }
    }
}

/// A probe that only relays or TCP answered. A slow direct ack still counts until the next round begins.
#[derive(Debug)]
pub(in crate::membership) struct Missed {
    pub node: Rc<str>,
    pub seq: u32,
}
