//! Notices that this node reaches its peers while they cannot reach it, as after a change of its address.
//!
//! The sign is that the peers *accuse* this node of being suspect or dead again and again, while none of their pings
//! arrives, although they answer its own pings, its *probes*. The second part has what the peers do about such a
//! node.
//!
//! The advertised address can then be in three states, which may overlap. A ping from a peer ends all of them.
//!
//! - *Unreachable*: peers are running, and cannot reach this node there. The cause may be a firewall or a changed
//!   address.
//! - *Lost*: peers could not reach this node there, and nothing shows that the address still leads to this machine. Two
//!   things would show that: an ack that a peer has sent to that address, or the answer to this node's ping to itself.
//!   The address stays lost when the peers stop, and when this node restarts.
//! - *Abandoned*: the address is lost, and at some time since then, no peer was running to test it.

use core::net::{IpAddr, SocketAddr};

use super::{Membership, State};
use crate::tags::Name;
use crate::time::Instant;
use crate::wire::stream::{PushPull, WireState};
use crate::wire::{Alive, Claim, Ping};

/// How many answered probes, each after an accusation, make a node conclude that it is unreachable.
const ACCUSED_PROBES: u32 = 3;

/// A payload of an ack. When a suspect or failed picored pings us, we answer to the address that the ping came from.
/// This payload tells it that this was its advertised address, so that address still leads to it.
const AT_ITS_ADDRESS: &[u8] = &[1];
/// The opposite of [`AT_ITS_ADDRESS`]: the ping came from another address than the advertised one.
const ELSEWHERE: &[u8] = &[0];

/// What has happened since a peer last pinged this node.
#[derive(Default)]
pub(super) struct Inbound {
    /// This node has been accused since its last answered probe.
    is_accused: bool,
    /// The number of answered probes that followed an accusation.
    accused_probes: u32,
    /// The number of probes that were answered over TCP, but not over UDP.
    tcp_probes: u32,
    /// See [`Membership::await_ping`].
    is_ping_awaited: bool,
    /// Whether the latest evidence says that the advertised address still leads to this machine.
    pub has_address: bool,
    /// A peer that cannot ping this node has seen it send from another address.
    was_seen_elsewhere: bool,
    /// Whether the address has been lost while no peer was running, or was already lost when this node started.
    pub has_abandoned: bool,
}

impl Inbound {
    /// Takes gossip that calls a member suspect or dead, and notes whether it is about `me`, this node.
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

    /// This node's advertised address, if it is lost and this node cannot leave the decision about it to its peers.
    ///
    /// Running peers test the address themselves, so it becomes abandoned only once no peer runs. It stays abandoned
    /// when a peer returns, because that peer may have restarted, and then no longer knows that the address was
    /// unreachable.
    pub fn abandoned_address(&self) -> Option<SocketAddr> {
        let addr = self.lost_address()?;
        if self.inbound.has_abandoned || !self.has_running_peers() { Some(addr) } else { None }
    }

    /// Assumes that an abandoned address leads here again, because the operator has forced an app up. A peer's ack can
    /// still show otherwise.
    pub fn reclaim_address(&mut self) {
        self.inbound.has_address |= self.abandoned_address().is_some();
    }

    /// The payload for an ack to `asker`, which is sent to the address `to`. It tells a suspect or failed picored
    /// whether that is its advertised address. A Serf agent gets no payload, because it would log an error for it.
    pub(super) fn ack_payload(&self, asker: &str, to: SocketAddr) -> &'static [u8] {
        let Some(member) = self.table.get(asker) else { return &[] };
        // Only picored has the version tag.
        if !member.has_stopped_answering() || !member.tags().has(Name::Version) {
            return &[];
        }
        if member.addr.ip().to_canonical() == to.ip().to_canonical() { AT_ITS_ADDRESS } else { ELSEWHERE }
    }

    /// Makes [`Membership::awaits_ping`] true until the next ping from a peer. A node that has lost the right to act
    /// calls this, because it must then see that its peers can reach it.
    pub fn await_ping(&mut self) {
        self.inbound.is_ping_awaited = true;
    }

    /// Whether this node still waits for a ping, or after a long pause for the table that it fetches in return. It does not
    /// while no peer is alive that could send one.
    pub fn awaits_ping(&self) -> bool {
        let is_waiting = self.inbound.is_ping_awaited || self.sync.outdated_until.is_some();
        is_waiting && self.running_peers().any(|peer| peer.state == State::Alive)
    }

    /// Whether a peer's ping has reached this process.
    pub fn was_pinged(&self) -> bool {
        self.own_name.was_pinged()
    }

    /// Records that `node` has answered a probe over TCP. After several such answers, this fetches that peer's member
    /// list. Accusations normally arrive over UDP, so while UDP is blocked, only the list shows that this node is
    /// accused.
    pub(super) fn note_tcp_answer(&mut self, now: Instant, node: &str, payload: &[u8]) {
        self.inbound.handle_answered_probe(payload);
        self.inbound.tcp_probes = self.inbound.tcp_probes.saturating_add(1);

        if self.inbound.tcp_probes >= ACCUSED_PROBES && self.unreachable_at().is_none() {
            self.ask_for_table(now, node);
        }
    }

    /// Records that a peer's ping has reached this node, and from which address that peer sends.
    pub(super) fn note_ping(&mut self, now: Instant, from: SocketAddr, ping: &Ping<'_>) {
        // Ignore this node's ping to itself, and a ping that does not name this node. `doctor` sends pings without a
        // name, and may have used another address than the advertised one.
        if *ping.node != *self.config.node || *ping.source.node == *self.config.node {
            return;
        }

        // Peers can reach this node, so forget all signs that they cannot.
        self.inbound = Inbound::default();
        if let Some(sender) = self.table.get_mut(ping.source.node) {
            sender.pings_from = Some(from.ip());
            // The sender is suspect or dead here, and sends from an address that it does not advertise.
            if sender.has_stopped_answering() && from.ip() != sender.addr.ip() {
                sender.seen_at = Some(from.ip());
            }
        }
        if self.sync.outdated_until.is_some() && self.streams.has_spare() {
            self.ask_for_table(now, ping.source.node);
        }
    }
}

/// Doubts a refutation if it comes from an unknown address.
///
/// A server whose address has changed can still send, but gets no pings. By the usual rules of gossip, it would be
/// declared failed, refute that, and be declared failed again, forever. So we believe such a refutation only once the
/// member answers at its advertised address.
impl Membership {
    /// Returns true if `alive` has to wait until its member answers a ping, which this sends.
    pub(super) fn defer_refutation(&mut self, now: Instant, alive: &Alive<'_>, from: SocketAddr) -> bool {
        let Some(member) = self.table.get(alive.node) else { return false };
        let addr = member.addr;
        // The member is suspect or dead here, and the message is newer than that: a higher incarnation means a newer
        // message.
        let is_refutation = member.has_stopped_answering() && alive.incarnation > member.incarnation;
        let has_same_address =
            self.parse_addr(alive.addr, alive.port).is_some_and(|announced| announced.socket() == addr);
        if !is_refutation || !has_same_address {
            return false;
        }
        // A refutation from a known source is believed at once, unless the member has pinged us from another address
        // since it stopped answering (`seen_at`). The source then proves nothing: after a change of address, a router
        // may go on putting the old address on the member's datagrams, while its TCP connections already have the new
        // one.
        // Nor does it prove that a new address takes calls: behind a carrier's NAT, a member can only call out.
        let was_never_reached = member.has_unproven_address() && !member.has_acked;
        if member.seen_at.is_none() && !was_never_reached && self.is_known_source(from.ip()) {
            return false;
        }

        self.confirm_refutation(now, alive, addr);
        true
    }

    /// Applies [`Membership::defer_refutation`] to each alive entry of the member list that `from` has sent.
    ///
    /// UDP may be blocked, so that the ping gets no answer. This therefore also asks each doubted member for its member
    /// list, by TCP. That list comes from the member's advertised address and port, so its entry for itself is
    /// believed.
    pub(super) fn defer_refutations(&mut self, now: Instant, table: &mut PushPull<'_>, from: SocketAddr) {
        for node in table.nodes.iter_mut().filter(|node| node.state == WireState::Alive) {
            let is_own_reply = self.table.get(node.name).is_some_and(|member| member.addr == from);
            if is_own_reply || !self.defer_refutation(now, &node.as_alive(), from) {
                continue;
            }

            // The merge skips entries in this state.
            node.state = WireState::Unknown;
            if let Some(member) = self.table.get(node.name)
                && self.streams.has_spare()
            {
                self.sync_with(now, member.addr);
            }
        }
    }

    /// Whether a member advertises `ip`, or is alive and pings from it. A member with several addresses, or behind NAT, may
    /// always send from another address than it advertises.
    fn is_known_source(&self, ip: IpAddr) -> bool {
        self.members().any(|member| {
            let pings_from_it = member.state == State::Alive && member.pings_from == Some(ip);
            member.addr.ip() == ip || pings_from_it
        })
    }
}
