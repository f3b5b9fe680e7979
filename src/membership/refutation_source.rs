//! Doubts a *refutation*, the alive message with which a member denies that it is suspect or dead, if it comes from an
//! unknown address.
//!
//! A server whose address has changed can still send, but gets no pings. By memberlist's rules it would fail, refute that
//! and fail again forever. So we believe such a refutation only once the member answers at its advertised address.

use core::net::{IpAddr, SocketAddr};

use super::{Membership, State};
use crate::time::Instant;
use crate::wire::Alive;
use crate::wire::stream::{PushPull, WireState};

impl Membership {
    /// Returns true if `alive` has to wait until its member answers a ping, which this sends.
    pub(super) fn defer_refutation(&mut self, now: Instant, alive: &Alive<'_>, from: SocketAddr) -> bool {
        let Some(member) = self.table.get(alive.node) else { return false };
        let addr = member.addr;
        let is_refutation = member.has_stopped_answering() && alive.incarnation > member.incarnation;
        let has_same_address =
            self.parse_addr(alive.addr, alive.port).is_some_and(|announced| announced.socket() == addr);
        if !is_refutation || !has_same_address {
            return false;
        }
        // A refutation from a known source is believed at once, unless the member has been seen at another address. After a
        // change, a router may go on giving the old source address to datagrams, while connections get the new one.
        if member.seen_at.is_none() && self.is_known_source(from.ip()) {
            return false;
        }

        self.confirm_refutation(now, alive, addr);
        true
    }

    /// Applies [`Membership::defer_refutation`] to the member list that `from` has sent. UDP may be blocked, so this also
    /// asks the members by TCP. A reply from a member's own address and port needs no further proof.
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
