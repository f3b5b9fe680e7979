//! Learns from the entries for failed members in a peer's member list. memberlist, the Go library whose protocol
//! picored speaks, ignores such an entry unless it has the member as running.
//!
//! picored needs them. A node that joins after par1 has failed must still know of par1, to count its vote and to remove its
//! address from DNS. Of two entries for a member, the one with the higher *incarnation* is the newer. `meta` is a member's
//! encoded tags.

use crate::limits;
use crate::membership::wire_addr::WireAddr;
use crate::membership::{Event, Member, Membership, State};
use crate::time::Instant;
use crate::wire::stream::NodeState;

impl Membership {
    /// Merges an entry that lists `node` as failed.
    pub(super) fn merge_failed(&mut self, now: Instant, node: &NodeState<'_>) {
        self.take_later_failure(now, node);
        self.take_last_tags(now, node);
        // A member that was removed from our list recently is not added again.
        if !self.is_forgotten(now, node.name) {
            self.add_failed(now, node);
        }
    }

    /// Adds the member if it is unknown.
    fn add_failed(&mut self, now: Instant, node: &NodeState<'_>) {
        let Some(mut member) = self.unheard_member(now, &node.as_alive()) else { return };
        if self.table.members().len() >= limits::MEMBERS_MAX {
            return self.refuse_member(node.name);
        }
        // An *intent* is a member's announcement that it joins or leaves on purpose. It may have arrived before this
        // entry.
        if let Some(early) = self.serf.take_early_intent(now, node.name) {
            member.set_intent(early.intent);
        }

        // As in Serf, a dead member that had announced that it leaves has not failed.
        let has_failed = !member.intent_leaves;
        member.state = if has_failed { State::Dead } else { State::Left };
        self.table.insert(member, &mut self.rng);
        self.joins.needs_review = true;
        if has_failed {
            self.events.push_back(Event::FoundFailed { node: node.name.into() });
        }
    }

    /// Turns a member that has left into a failed one, if the peer's entry is newer. The member must then have returned
    /// and failed while this node was away. The difference matters: unlike a member that has left, a failed one keeps
    /// its vote and may still serve visitors.
    fn take_later_failure(&mut self, now: Instant, node: &NodeState<'_>) {
        let Some(member) = self.table.get_mut(node.name) else { return };
        // `said_goodbye` means that the member has itself told us that it leaves.
        let has_left = member.state == State::Left && member.said_goodbye;
        if !has_left || !has_same_address(node, member) || node.incarnation <= member.incarnation {
            return;
        }

        member.set_state(now, State::Dead);
        member.incarnation = node.incarnation;
        member.said_goodbye = false;
        self.joins.needs_review = true;
        self.events.push_back(Event::FoundFailed { node: node.name.into() });
    }

    /// Adopts newer tags of a failed member. Its last update, such as entering maintenance, may have reached only
    /// the peer, and all nodes must count it the same way.
    fn take_last_tags(&mut self, now: Instant, node: &NodeState<'_>) {
        let Some(member) = self.table.get_mut(node.name) else { return };
        if member.state != State::Dead || !has_same_address(node, member) {
            return;
        }
        let has_newer_tags = node.incarnation > member.meta_incarnation && *node.meta != *member.meta;
        if !has_newer_tags || node.meta.len() > limits::META_MAX {
            return;
        }

        // `false`: the member has not kept running since its old tags, so they must not be relied on.
        member.set_meta(now, node.meta, false);
        member.meta_incarnation = node.incarnation;
        member.incarnation = member.incarnation.max(node.incarnation);
        self.joins.needs_review = true;
        self.events.push_back(Event::LastTags { node: node.name.into() });
    }
}

fn has_same_address(node: &NodeState<'_>, member: &Member) -> bool {
    WireAddr::parse(node.addr, node.port) == Some(member.wire_addr())
}
