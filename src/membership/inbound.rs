//! Notices that this node reaches its peers while they cannot reach it, as after a change of its address.
//!
//! The sign is that the peers *accuse* it of being suspect or dead again and again, but never ping it.
//! `refutation_source.rs` has what the peers do about such a node.
//!
//! The node has three words for its advertised address. A ping from a peer ends all of them.
//!
//! - *Unreachable*: peers run, and cannot reach it there. The cause may be a firewall or a changed address.
//! - *Lost*: peers could not reach it there, and nothing shows that the address still leads here. An ack that was sent to
//!   that address would show it, and so would the answer to a ping to itself. This outlasts the peers and a restart.
//! - *Abandoned*: it is lost, and at some time since, no peer was running to test it.

use core::net::SocketAddr;

use super::{Membership, State};
use crate::tags::Name;
use crate::time::Instant;
use crate::wire::{Claim, Ping};

/// How many answered probes, each after an accusation, make a node conclude that it is unreachable.
const ACCUSED_PROBES: u32 = 3;

/// The payload of an ack to a picored that does not answer pings, if the ack goes to its advertised address.
const AT_ITS_ADDRESS: &[u8] = &[1];
/// The payload of an ack to a picored that does not answer pings, if the ack goes to another address.
const ELSEWHERE: &[u8] = &[0];

/// What has happened since a peer last pinged this node.
#[derive(Default)]
pub(super) struct Inbound {
    /// This node has been accused since its last answered probe.
    is_accused: bool,
    /// The number of answered probes that followed an accusation.
    accused_probes: u32,
    /// The number of probes that only TCP has answered.
    tcp_probes: u32,
    /// See [`Membership::await_ping`].
    is_ping_awaited: bool,
    /// The latest evidence says that the advertised address leads here.
    pub has_address: bool,
    /// A peer that cannot ping this node has seen it send from another address.
    was_seen_elsewhere: bool,
    /// This node has been without its address and without peers, or has restarted without its address.
    pub has_abandoned: bool,
}

impl Inbound {
    pub fn handle_accusation(&mut self, claim: &Claim<'_>, me: &str) {
        self.is_accused |= claim.node == me;
    }

    /// The state of a node that had lost its address when picored stopped.
    pub fn lost() -> Self {
        Self { accused_probes: ACCUSED_PROBES, has_abandoned: true, ..Self::default() }
    }

    /// Records that one of this node's probes was answered, by an ack with this `payload`.
    pub fn handle_answered_probe(&mut self, payload: &[u8]) {
        if payload == AT_ITS_ADDRESS || payload == ELSEWHERE {
            self.has_address = payload == AT_ITS_ADDRESS;
            self.was_seen_elsewhere = payload == ELSEWHERE;
        }
        if self.is_accused {
            self.is_accused = false;
            self.accused_probes = self.accused_probes.saturating_add(1);
        }
    }
}

impl Membership {
    /// This node's advertised address, while the peers cannot reach it there.
    pub fn unreachable_at(&self) -> Option<SocketAddr> {
        let is_unreachable = self.inbound.accused_probes >= ACCUSED_PROBES && self.has_running_peers();
        if is_unreachable { Some(self.config.advertise) } else { None }
    }

    /// This node's advertised address, if the peers could not reach it there and nothing shows that it still leads here.
    /// The address stays lost after the peers have gone, and after a restart.
    pub fn lost_address(&self) -> Option<SocketAddr> {
        let Inbound { accused_probes, was_seen_elsewhere, has_address, .. } = self.inbound;
        let is_unreached = accused_probes >= ACCUSED_PROBES || was_seen_elsewhere;
        if is_unreached && !has_address { Some(self.config.advertise) } else { None }
    }

    /// The lost address, if this node has to judge it alone. While peers run, they probe the address and decide about it,
    /// so it is abandoned only once no peer runs. It stays abandoned when a peer returns, because a restarted peer has
    /// forgotten what it had found.
    pub fn abandoned_address(&self) -> Option<SocketAddr> {
        let addr = self.lost_address()?;
        if self.inbound.has_abandoned || !self.has_running_peers() { Some(addr) } else { None }
    }

    /// Takes the operator's word that an abandoned address leads here again, until a peer finds otherwise.
    pub fn reclaim_address(&mut self) {
        self.inbound.has_address |= self.abandoned_address().is_some();
    }

    /// The payload for an ack to `asker`. It tells a suspect or failed picored whether the ack went to its advertised
    /// address. A Serf agent gets none, because it logs an error for any payload that is not a network coordinate.
    pub(super) fn ack_payload(&self, asker: &str, to: SocketAddr) -> &'static [u8] {
        let Some(member) = self.table.get(asker) else { return &[] };
        if !member.has_stopped_answering() || !member.tags().has(Name::Version) {
            return &[];
        }
        if member.addr.ip().to_canonical() == to.ip().to_canonical() { AT_ITS_ADDRESS } else { ELSEWHERE }
    }

    /// Makes [`Membership::awaits_ping`] true until the next ping from a peer.
    pub fn await_ping(&mut self) {
        self.inbound.is_ping_awaited = true;
    }

    /// Whether this node still waits for a ping. It does not while no peer is alive that could send one.
    pub fn awaits_ping(&self) -> bool {
        self.inbound.is_ping_awaited && self.running_peers().any(|peer| peer.state == State::Alive)
    }

    /// Records that `node` has answered a probe by TCP. After several such answers, this fetches its table, because without
    /// UDP nothing else shows that this node is accused.
    pub(super) fn note_tcp_answer(&mut self, now: Instant, node: &str, payload: &[u8]) {
        self.inbound.handle_answered_probe(payload);
        self.inbound.tcp_probes = self.inbound.tcp_probes.saturating_add(1);

        if self.inbound.tcp_probes >= ACCUSED_PROBES && self.unreachable_at().is_none() {
            self.ask_for_table(now, node);
        }
    }

    /// Records that a peer has reached this node, and from which address it sends. A ping that names no node is ignored,
    /// because it comes from `doctor`, which may have been given another address.
    pub(super) fn note_ping(&mut self, from: SocketAddr, ping: &Ping<'_>) {
        if *ping.node != *self.config.node || *ping.source.node == *self.config.node {
            return;
        }

        self.inbound = Inbound::default();
        if let Some(sender) = self.table.get_mut(ping.source.node) {
            sender.pings_from = Some(from.ip());
            if sender.has_stopped_answering() && from.ip() != sender.addr.ip() {
                sender.seen_at = Some(from.ip());
            }
        }
    }
}
