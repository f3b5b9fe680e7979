//! Outgoing datagrams. They are queued as small values and encoded, with piggybacked gossip, when the driver polls.
//!
//! Gossip consists of *broadcasts*: messages that wait in a queue, and are *piggybacked*, which means added to packets that
//! go out anyway. A member *refutes* the claim that it is suspect or dead by raising its *incarnation*, a counter that only
//! it may raise. A *relay* is a member that pings another one for us.

use core::net::SocketAddr;
use std::collections::VecDeque;
use std::rc::Rc;

use super::dissemination::{Broadcasts, retransmit_limit};
use super::member::WireAddr;
use super::{Config, Membership, Refusal};
use crate::limits;
use crate::time::Instant;
use crate::wire::packet::Builder;
use crate::wire::stream::WireState;
use crate::wire::{Ack, Claim, IndirectPing, Message, Ping, Source};

/// The smallest packet that is worth compressing. A bare ping or ack is smaller and never shrinks.
pub(super) const COMPRESS_FROM: usize = 200;

/// Everything that waits to be sent by UDP.
#[derive(Default)]
pub(super) struct Outbox {
    outgoing: VecDeque<(SocketAddr, Outgoing)>,
    /// Alive, suspect and dead messages. Serf's messages have their own queues.
    pub broadcasts: Broadcasts,
    last_gossip: Instant,
    /// `None` while there is nothing to gossip.
    pub next_gossip: Option<Instant>,
    /// Streams take their nonces from this counter too.
    pub nonces: Nonces,
    /// Reused, so that a ping allocates nothing.
    builder: Builder,
}

impl Outbox {
    pub fn new(first_nonce: [u8; 12]) -> Self {
        Self { nonces: Nonces::new(first_nonce), ..Self::default() }
    }
}

/// A datagram that waits to be written.
#[derive(Debug)]
pub(super) enum Outgoing {
    /// With `suspect`, the packet also accuses the member at that incarnation, so that it can refute at once.
    Ping { node: Rc<str>, seq: u32, suspect: Option<u32> },
    /// Asks a relay to ping `node`.
    IndirectPing { node: Rc<str>, target: WireAddr, seq: u32, nack: bool },
    /// `asker` is the member that sent the ping.
    Ack { seq: u32, asker: Option<Rc<str>> },
    /// A relayed ping got no answer.
    Nack { seq: u32 },
    /// A response to a Serf query.
    User { payload: Box<[u8]> },
    /// Only broadcasts.
    Gossip,
}

/// AES-GCM nonces: a 96-bit counter from a random start, so no two packets of one key share one.
#[derive(Debug, Default)]
pub(super) struct Nonces(u128);

impl Nonces {
    pub fn new(start: [u8; 12]) -> Self {
        let mut bytes = [0; 16];
        bytes[..12].copy_from_slice(&start);
        Self(u128::from_le_bytes(bytes))
    }

    pub fn next(&mut self) -> [u8; 12] {
        self.0 = self.0.wrapping_add(1);
        let mut nonce = [0; 12];
        nonce.copy_from_slice(&self.0.to_le_bytes()[..12]);
        nonce
    }
}

impl Membership {
    /// Restarts the nonce counter at a new random value. Otherwise a cloned or restored virtual machine would reuse
    /// nonces with the same key, which lets an observer forge packets.
    pub fn renew_nonces(&mut self, start: [u8; 12]) {
        self.outbox.nonces = Nonces::new(start);
    }

    /// Writes the next datagram into `buf` and returns its destination.
    pub fn poll_transmit(&mut self, now: Instant, buf: &mut Vec<u8>) -> Option<SocketAddr> {
        loop {
            let (to, outgoing) = self.outbox.outgoing.pop_front()?;
            self.outbox.builder.clear();
            self.write(to, &outgoing);
            let alone = matches!(outgoing, Outgoing::Ping { suspect: Some(_), .. } | Outgoing::User { .. });
            if !alone && self.has_news() {
                self.piggyback(now);
            }
            if self.outbox.builder.is_empty() {
                continue;
            }
            let nonce = self.outbox.nonces.next();
            // The CRC header is optional, and adds nothing to the UDP checksum and the GCM tag.
            self.outbox.builder.finish(&self.envelope, nonce, false, buf);
            self.note_sent(to, true);
            self.counters.packets_out += 1;
            self.counters.bytes_out += buf.len() as u64;
            self.arm_gossip(now);
            self.deadline = self.earliest_deadline();
            return Some(to);
        }
    }

    /// Queues a datagram. If the queue is full, the datagram is dropped and counted.
    pub(super) fn send(&mut self, to: SocketAddr, outgoing: Outgoing) {
        if self.counters.check(self.outbox.outgoing.len() < limits::REPLIES_MAX, Refusal::Datagrams) {
            self.outbox.outgoing.push_back((to, outgoing));
        }
    }

    /// Records whether the last datagram to `to` could be sent.
    pub(super) fn note_sent(&mut self, to: SocketAddr, sent: bool) {
        for member in self.table.members_mut().iter_mut().filter(|m| m.addr == to) {
            member.unsendable = !sent;
        }
    }

    fn write(&mut self, to: SocketAddr, outgoing: &Outgoing) {
        let payload = match outgoing {
            Outgoing::Ack { asker: Some(asker), .. } => self.ack_payload(asker, to),
            _ => &[],
        };
        let addr = self.me().wire_addr();
        let source = source(&self.config, &addr);
        let builder = &mut self.outbox.builder;
        match outgoing {
            Outgoing::Ping { node, seq, suspect } => {
                // Without a source address, the ack goes to the packet's source, which also works behind a NAT.
                // Omitting it saves a third of an idle node's UDP traffic.
                let source = Source { node: source.node, ..Source::default() };
                builder.push_message(&Message::Ping(Ping { node, seq: *seq, source }));
                if let Some(incarnation) = *suspect {
                    let claim = Claim { node, from: &self.config.node, incarnation };
                    builder.push_message(&Message::Suspect(claim));
                }
            }
            Outgoing::IndirectPing { node, target, seq, nack } => {
                let (port, target) = (target.port, target.bytes());
                let ping = IndirectPing { node, seq: *seq, target, port, nack: *nack, source };
                builder.push_message(&Message::IndirectPing(ping));
            }
            Outgoing::Ack { seq, asker } => {
                builder.push_message(&Message::Ack(Ack { seq: *seq, payload }));
                // Tell a sender that we consider it dead or left, so that it refutes at once. Lifeguard does that only for
                // suspects. The state is read only now, because the ping's packet may also have carried the refutation.
                let asker = asker.as_ref().and_then(|name| self.table.get(name));
                if let Some(member) = asker.filter(|m| !m.state.is_running()) {
                    // A dead message in the member's own name means that it has left.
                    let from = if member.said_goodbye { &member.name } else { &self.config.node };
                    let claim = Claim { node: &member.name, from, incarnation: member.incarnation };
                    builder.push_message(&Message::Dead(claim));
                }
            }
            Outgoing::Nack { seq } => builder.push_message(&Message::Nack { seq: *seq }),
            Outgoing::User { payload } => builder.push_message(&Message::User(payload)),
            Outgoing::Gossip => {}
        }
    }

    /// Fills the packet with broadcasts: membership first, then Serf's intents, queries and events.
    fn piggyback(&mut self, now: Instant) {
        let limit = retransmit_limit(self.config.timing.retransmit_mult, self.estimated_members(now));
        let (builder, envelope) = (&mut self.outbox.builder, &self.envelope);
        let mut put = |bytes: &[u8]| {
            let fits = bytes.len() <= builder.room(envelope);
            if fits {
                builder.push(bytes);
            }
            fits
        };
        self.outbox.broadcasts.take(limit, &mut put);
        self.serf.broadcasts.take(limit, &mut put);
        self.queries.take(limit, &mut put);
    }

    fn has_news(&self) -> bool {
        !self.outbox.broadcasts.is_empty() || !self.serf.broadcasts.is_empty() || !self.queries.is_empty()
    }

    /// Sends broadcasts to a few random members, which may include recently failed ones.
    pub(super) fn gossip(&mut self, now: Instant) {
        self.outbox.last_gossip = now;
        let dead_time = self.config.timing.gossip_to_the_dead;
        let me = &self.config.node;
        let targets = self.table.pick(&mut self.rng, self.config.timing.gossip_nodes, |m| {
            m.name != *me && m.wire_state() != WireState::Left && m.is_current(now, dead_time)
        });
        let targets: Vec<SocketAddr> = targets.iter().map(|m| m.addr).collect();
        for to in targets {
            self.send(to, Outgoing::Gossip);
        }
    }

    /// Schedules gossip only while there are broadcasts and peers, so that an idle node does not wake up for it.
    pub(super) fn arm_gossip(&mut self, now: Instant) {
        if !self.has_news() {
            self.outbox.next_gossip = None;
        } else if self.outbox.next_gossip.is_none() && self.has_running_peers() {
            let due = self.outbox.last_gossip + self.config.timing.gossip_interval;
            self.outbox.next_gossip = Some(due.max(now));
        }
    }
}

/// Returns this node's source fields for a ping.
pub(super) fn source<'a>(config: &'a Config, addr: &'a WireAddr) -> Source<'a> {
    Source { addr: addr.bytes(), port: config.advertise.port(), node: &config.node }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nonces_count_up_and_wrap() {
        let mut nonces = Nonces::new([0xFF; 12]);
        assert_eq!(nonces.next(), [0; 12]);
        let mut second = [0; 12];
        second[0] = 1;
        assert_eq!(nonces.next(), second);
    }
}
