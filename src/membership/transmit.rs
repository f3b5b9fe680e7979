//! Outgoing datagrams. They are queued as small values, and encoded only when the driver polls.
//!
//! The room that is left in a packet is then filled with broadcasts.

use core::net::SocketAddr;
use std::collections::VecDeque;
use std::rc::Rc;

use super::dissemination::{Broadcasts, retransmit_limit};
use super::nonces::Nonces;
use super::wire_addr::WireAddr;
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
    /// When broadcasts were last sent in packets of their own.
    pub last_gossip: Instant,
    /// When they are next sent. It is `None` while there is nothing to gossip.
    pub next_gossip: Option<Instant>,
    /// The counter for the nonces with which packets are encrypted. TCP connections use it too.
    pub nonces: Nonces,
    /// The buffer in which a packet is built. It is reused, so that a ping allocates nothing.
    pub builder: Builder,
}

impl Outbox {
    pub fn new(first_nonce: [u8; 12]) -> Self {
        Self { nonces: Nonces::new(first_nonce), ..Self::default() }
    }
}

/// A datagram that waits to be written.
#[derive(Debug)]
pub(super) enum Outgoing {
    /// Pings `node`. If `suspect` is set, the packet also tells that member that it is suspected at this incarnation,
    /// so that it can refute that at once.
    Ping { node: Rc<str>, seq: u32, suspect: Option<u32> },
    /// Asks a relay to ping `node` at `target`. With `nack`, the relay also reports if it gets no answer.
    IndirectPing { node: Rc<str>, target: WireAddr, seq: u32, nack: bool },
    /// Answers the ping with the sequence number `seq`. `asker` is the member that sent it.
    Ack { seq: u32, asker: Option<Rc<str>> },
    /// Reports that a ping that we have sent as a relay got no answer.
    Nack { seq: u32 },
    /// A response to a Serf query.
    User { payload: Box<[u8]> },
    /// Only broadcasts.
    Gossip,
}

impl Outgoing {
    /// Whether broadcasts may be added to this datagram.
    fn takes_gossip(&self) -> bool {
        !matches!(self, Self::Ping { suspect: Some(_), .. } | Self::User { .. })
    }
}

impl Membership {
    /// Queues a datagram. If the queue is full, the datagram is dropped and counted.
    pub(super) fn send(&mut self, to: SocketAddr, outgoing: Outgoing) {
        if self.counters.check(self.outbox.outgoing.len() < limits::REPLIES_MAX, Refusal::Datagrams) {
            self.outbox.outgoing.push_back((to, outgoing));
        }
    }

    /// Writes the next datagram into `buf` and returns its destination.
    pub fn poll_transmit(&mut self, now: Instant, buf: &mut Vec<u8>) -> Option<SocketAddr> {
        loop {
            let (to, outgoing) = self.outbox.outgoing.pop_front()?;
            self.outbox.builder.clear();
            self.write(to, &outgoing);
            // Fill the rest of the packet with broadcasts, if any are waiting.
            if outgoing.takes_gossip() && self.has_news() {
                self.piggyback(now);
            }
            if self.outbox.builder.is_empty() {
                continue;
            }

            let nonce = self.outbox.nonces.next();
            // `false` omits the protocol's optional CRC. UDP's checksum and the encryption already detect damaged
            // packets.
            self.outbox.builder.finish(&self.envelope, nonce, false, buf);
            self.note_sent(to, true);
            self.counters.packets_out += 1;
            self.counters.bytes_out += buf.len() as u64;
            // The queue of broadcasts may have changed, and with it the time of the next gossip.
            self.arm_gossip(now);
            self.deadline = self.earliest_deadline();
            return Some(to);
        }
    }

    /// Encodes `outgoing` into the packet that is being built.
    fn write(&mut self, to: SocketAddr, outgoing: &Outgoing) {
        match outgoing {
            Outgoing::Ping { node, seq, suspect } => self.write_ping(node, *seq, *suspect),
            Outgoing::IndirectPing { node, target, seq, nack } => {
                let own_addr = self.me().wire_addr();
                let source = ping_source(&self.config, &own_addr);
                let ping = IndirectPing {
                    node,
                    seq: *seq,
                    target: target.bytes(),
                    port: target.port,
                    nack: *nack,
                    source,
                };
                self.outbox.builder.push_message(&Message::IndirectPing(ping));
            }
            Outgoing::Ack { seq, asker } => self.write_ack(to, *seq, asker.as_deref()),
            Outgoing::Nack { seq } => self.outbox.builder.push_message(&Message::Nack { seq: *seq }),
            Outgoing::User { payload } => self.outbox.builder.push_message(&Message::User(payload)),
            Outgoing::Gossip => {}
        }
    }

    fn write_ping(&mut self, node: &str, seq: u32, suspect: Option<u32>) {
        let me = &self.config.node;
        // Without a source address, the ack goes to the packet's source, which also works behind a NAT. Omitting it saves a
        // third of an idle node's UDP traffic.
        let source = Source { node: me, ..Source::default() };
        self.outbox.builder.push_message(&Message::Ping(Ping { node, seq, source }));
        if let Some(incarnation) = suspect {
            self.outbox.builder.push_message(&Message::Suspect(Claim { node, from: me, incarnation }));
        }
    }

    /// Adds an ack to the packet, and a dead message if we list its recipient as dead or left.
    fn write_ack(&mut self, to: SocketAddr, seq: u32, asker: Option<&str>) {
        // The payload tells a suspect or failed picored whether this ack goes to its advertised address.
        let payload = asker.map_or(&[][..], |asker| self.ack_payload(asker, to));
        self.outbox.builder.push_message(&Message::Ack(Ack { seq, payload }));

        // Tell the asker if we consider it dead or left, so that it refutes at once. Its state is read now, and not
        // when the ping was handled, because a later message in the ping's packet may have been the refutation.
        if let Some(member) = asker.and_then(|name| self.table.get(name))
            && !member.state.is_running()
        {
            // A dead message in the member's own name means that it has left.
            let from = if member.said_goodbye { &member.name } else { &self.config.node };
            let claim = Claim { node: &member.name, from, incarnation: member.incarnation };
            self.outbox.builder.push_message(&Message::Dead(claim));
        }
    }

    /// Records whether the last datagram to `to` could be sent.
    pub(super) fn note_sent(&mut self, to: SocketAddr, sent: bool) {
        if sent {
            // An unsendable member is always active.
            self.table.update_active(&mut |member| member.unsendable &= member.addr != to);
        } else {
            self.table.members_mut().iter_mut().for_each(|member| member.unsendable |= member.addr == to);
        }
    }

    /// Restarts the nonce counter at a new random value. Otherwise a cloned or restored virtual machine would reuse
    /// nonces with the same key, which lets an observer forge packets.
    pub fn renew_nonces(&mut self, start: [u8; 12]) {
        self.outbox.nonces = Nonces::new(start);
    }
}

/// Returns this node's source fields for a ping.
pub(super) fn ping_source<'a>(config: &'a Config, addr: &'a WireAddr) -> Source<'a> {
    Source { addr: addr.bytes(), port: config.advertise.port(), node: &config.node }
}

/// Spreads the news that waits in the gossip queues.
///
/// Broadcasts are *piggybacked*: they are added to the packets that go out anyway. While any are waiting, this
/// node also sends a packet to a few random members in each `gossip_interval`.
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
