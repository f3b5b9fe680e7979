//! How alive, suspect and dead messages change the member table. It follows `state.go` in memberlist, the Go library
//! whose protocol picored speaks.
//!
//! Each message names an incarnation. For example, "par1 is suspect at 5" overrides "par1 is alive at 5", and is overridden
//! by "par1 is alive at 6". A message that changes the table is gossiped to the other members.
//!
//! - `alive`: new members, and members that return, move or change their tags
//! - `accusation`: suspect and dead messages, and this node's reply to those about itself

mod accusation;
mod alive;

use core::net::{IpAddr, Ipv4Addr, SocketAddr};
use core::time::Duration;

use super::wire_addr::WireAddr;
use super::{Event, Membership, Refusal, versions};
use crate::limits;
use crate::tags::{Name, Tags};
use crate::time::Instant;
use crate::wire::{self, Alive, Claim, Message};

/// Whether this node has known a member before its latest alive message.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Familiarity {
    /// This node has no memory of the member.
    New,
    /// It was in the table, or was removed from it recently.
    Known,
}

impl Membership {
    /// Queues `message` for gossip, replacing any older one about `subject`.
    fn broadcast(&mut self, subject: &str, message: &Message<'_>) {
        self.outbox.broadcasts.push(subject, &message.to_bytes());
    }
}

/// The pause before we ping a member again that has moved to another cluster.
const FOREIGN_PING_PAUSE: Duration = Duration::from_mins(1);

/// Refuses the alive messages that must not enter the member table.
///
/// An alive message announces a member's name, address and tags. It comes by gossip, in a peer's member list or from the
/// state file, and is checked here in all three cases.
impl Membership {
    /// Validates an alive message and returns its address. Refuses malformed messages, addresses outside the setting
    /// `allow`, and members of another cluster. `from` is the peer that we have asked, if the message is in its reply.
    pub(in crate::membership) fn check_alive(
        &mut self,
        now: Instant,
        alive: &Alive<'_>,
        from: Option<SocketAddr>,
    ) -> Option<WireAddr> {
        let addr = self.check_format(alive)?;

        // A message with our name and address describes a previous process of this node. We must correct it, whatever
        // cluster that process was in.
        if *alive.node == *self.config.node && self.me().addr == addr.socket() {
            return Some(addr);
        }
        if !self.is_allowed(addr.socket().ip()) {
            self.counters.not_allowed += 1;
            return None;
        }
        if let Some(cluster) = Tags::of(alive.meta).get(Name::Cluster)
            && *cluster != *self.config.cluster
        {
            let (node, cluster) = (alive.node.into(), cluster.into());
            self.events.push_back(Event::ForeignCluster { node, cluster, addr: addr.socket() });
            self.fail_foreign_member(now, alive, addr, from);
            return None;
        }
        Some(addr)
    }

    /// Returns the message's address. If the message is too large or malformed, counts it and returns `None`.
    fn check_format(&mut self, alive: &Alive<'_>) -> Option<WireAddr> {
        let is_within_limits = self.counters.check(alive.node.len() <= limits::NAME_MAX, Refusal::Name)
            && self.counters.check(alive.meta.len() <= limits::META_MAX, Refusal::Metadata)
            && self.counters.check_incarnation(alive.incarnation);
        if !is_within_limits {
            return None;
        }

        if let Some(addr) = self.parse_addr(alive.addr, alive.port)
            && is_unicast(addr.socket().ip())
            && !alive.node.is_empty()
            // `vsn` lists the protocol versions that the member supports.
            && versions::is_valid(alive.vsn)
        {
            return Some(addr);
        }
        self.counters.count_bad(wire::Error::Malformed);
        None
    }

    /// Handles an alive message which shows that one of our members has moved to another cluster. That member is
    /// declared failed. It does not count as left, because it may still serve visitors, and has not given up its vote.
    fn fail_foreign_member(
        &mut self,
        now: Instant,
        alive: &Alive<'_>,
        addr: WireAddr,
        from: Option<SocketAddr>,
    ) {
        let me = self.config.node.clone();
        let Some(member) = self.table.get_mut(alive.node) else { return };
        if member.name == me || member.wire_addr() != addr {
            return;
        }
        // Failed members are pinged to find out whether they are back. This one would answer every time, so the next
        // such ping is postponed. A time in the future does that.
        member.asked_at = Some(now + FOREIGN_PING_PAUSE);

        let incarnation = member.incarnation;
        let is_newer = alive.incarnation > incarnation;
        let is_from_member = from == Some(member.addr);
        if member.state.is_running() && (is_newer || is_from_member) {
            // The dead message has the incarnation that we knew, and not the one in `alive`. If it reaches the other
            // cluster, where the member has a higher one, it is ignored there.
            self.handle_dead(now, &Claim { node: alive.node, from: &me, incarnation });
        }
    }

    /// Reads an address from a message. Port 0 stands for this node's port.
    pub(in crate::membership) fn parse_addr(&self, bytes: &[u8], port: u16) -> Option<WireAddr> {
        WireAddr::parse(bytes, if port == 0 { self.config.advertise.port() } else { port })
    }
}

/// Whether a node can be reached at this address.
fn is_unicast(ip: IpAddr) -> bool {
    !ip.is_unspecified() && !ip.is_multicast() && ip != Ipv4Addr::BROADCAST
}
