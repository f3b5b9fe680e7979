//! Doubts a *refutation*, the alive message with which a member denies that it is suspect or dead, if it comes from an
//! unknown address.
//!
//! A server whose address has changed can still send, but gets no pings. By the usual rules of gossip, it would be
//! declared failed, refute that, and be declared failed again, forever. So we believe such a refutation only once the
//! member answers at its advertised address.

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
        // The member is suspect or dead here, and the message is newer than that: a higher *incarnation* means a newer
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
        if member.seen_at.is_none() && self.is_known_source(from.ip()) {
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
