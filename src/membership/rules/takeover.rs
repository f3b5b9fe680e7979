//! What happens when an alive message has a known name, but another address. `alive.rs` calls this.
//!
//! If the member of that name is gone, the new address *takes the name over*: par1 has failed, and a new server called par1
//! replaces it. If the member still runs, two servers have one name, which is a *conflict*.
//!
//! An *incarnation* is the counter that orders the messages about a member. *memberlist* is the Go library whose gossip
//! protocol picored speaks.

use core::net::SocketAddr;

use super::Familiarity;
use crate::membership::previous_owner::PreviousOwner;
use crate::membership::wire_addr::WireAddr;
use crate::membership::{Event, Member, Membership, State};
use crate::tags::Name;
use crate::time::Instant;
use crate::wire::Alive;

impl Membership {
    /// Whether `addr` is the address under which `member` is listed.
    ///
    /// Serf may encode an IPv4 address in 16 bytes, and a picored that has replaced the agent encodes it in 4.
    /// memberlist takes those for two addresses. We take them for one if the member is this node. We also do if
    /// `reclaim_after` is zero. That setting is how long a member must have been failed before another address may take
    /// its name.
    pub(super) fn is_address_of(&self, member: &Member, addr: WireAddr) -> bool {
        let ignores_encoding = member.name == self.config.node || self.config.timing.reclaim_after.is_zero();
        member.wire_addr() == addr || (ignores_encoding && member.addr == addr.socket())
    }

    /// Whether another address may have the name of `member` now.
    pub(super) fn may_take_over(&self, now: Instant, member: &Member) -> bool {
        match member.state {
            // A member that has itself announced its departure frees its name at once, unless it is this node.
            State::Left if member.said_goodbye => *member.name != *self.config.node,
            State::Dead | State::Left => now.since(member.since) >= self.config.timing.reclaim_after,
            // A member known only from the state file may have moved since.
            State::Alive | State::Suspect => !member.heard,
        }
    }

    /// Moves the name to another address. The previous owner is remembered, because gossip about it may still arrive.
    pub(in crate::membership) fn take_over(&mut self, now: Instant, alive: &Alive<'_>, addr: WireAddr) {
        let Some(old_member) = self.table.get(alive.node) else { return };
        let previous =
            PreviousOwner { since: now, incarnation: old_member.incarnation, successor: alive.incarnation };

        self.apply_alive(now, alive, addr, Familiarity::Known);
        if let Some(member) = self.table.get_mut(alive.node) {
            member.previous_owner = Some(Box::new(previous));
            // A server with a changing address is expected to move, so that does not lengthen its hold.
            if member.tags().has(Name::Host) {
                member.absences.flaps = 0;
            }
        }
    }

    /// Reports that another address claims a name that is in use. Unless the name is ours or `reclaim_after` is set, this
    /// also pings the old address, which loses the name if it does not answer.
    pub(super) fn handle_name_conflict(&mut self, now: Instant, alive: &Alive<'_>, addr: SocketAddr) {
        self.events.push_back(Event::Conflict { node: alive.node.into(), addr });
        if *alive.node == *self.config.node {
            self.own_name.claimed_at(now, addr);
        } else if self.config.timing.reclaim_after.is_zero() {
            self.challenge(now, alive);
        }
    }
}
