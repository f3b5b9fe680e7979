//! Spreads the news that waits in the gossip queues. Such a message is called a *broadcast*.
//!
//! Broadcasts are *piggybacked*: `transmit.rs` adds them to the packets that go out anyway. While any are waiting, this
//! node also sends a packet to a few random members in each `gossip_interval`.

use core::net::SocketAddr;

use super::Membership;
use super::dissemination::retransmit_limit;
use super::transmit::Outgoing;
use crate::time::Instant;
use crate::wire::stream::WireState;

impl Membership {
    /// Sets the time of the next gossip. There is none unless broadcasts are waiting and a peer is running, so that an
    /// idle node does not wake up for it.
    pub(super) fn arm_gossip(&mut self, now: Instant) {
        if !self.has_news() {
            self.outbox.next_gossip = None;
        } else if self.outbox.next_gossip.is_none() && self.has_running_peers() {
            let due = self.outbox.last_gossip + self.config.timing.gossip_interval;
            self.outbox.next_gossip = Some(due.max(now));
        }
    }

    /// Sends broadcasts to a few random members. Those may include members that failed recently, which gives them the
    /// chance to deny it.
    pub(super) fn gossip(&mut self, now: Instant) {
        self.outbox.last_gossip = now;
        let dead_time = self.config.timing.gossip_to_the_dead;
        let me = &self.config.node;
        let targets = self.table.pick(&mut self.rng, self.config.timing.gossip_nodes, &|m| {
            let has_said_goodbye = m.wire_state() == WireState::Left;
            // `is_current` means that the member is running, or has been gone for at most `dead_time`.
            m.name != *me && !has_said_goodbye && m.is_current(now, dead_time)
        });
        let targets: Vec<SocketAddr> = targets.iter().map(|m| m.addr).collect();
        for to in targets {
            self.send(to, Outgoing::Gossip);
        }
    }

    /// Fills the rest of the packet that is being built with broadcasts. News about members comes first, then Serf's
    /// announcements of joins and leaves, and then Serf's queries and events.
    pub(super) fn piggyback(&mut self, now: Instant) {
        // How often each broadcast is sent before it is dropped.
        let limit = retransmit_limit(self.config.timing.retransmit_mult, self.estimated_members(now));
        let (builder, envelope) = (&mut self.outbox.builder, &self.envelope);
        // The envelope is the label and the encryption, which take room in the packet too.
        let room = builder.room(envelope);
        let mut put = |bytes: &[u8]| {
            builder.push(bytes);
            builder.room(envelope)
        };
        let room = self.outbox.broadcasts.take(limit, room, &mut put);
        let room = self.serf.broadcasts.take(limit, room, &mut put);
        self.queries.take(limit, room, &mut put);
    }

    /// Whether any broadcast is waiting.
    pub(super) fn has_news(&self) -> bool {
        !self.outbox.broadcasts.is_empty() || !self.serf.broadcasts.is_empty() || !self.queries.is_empty()
    }
}
