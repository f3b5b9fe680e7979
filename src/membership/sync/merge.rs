//! Merges a peer's member list (its *table*) into ours.
//!
//! Each entry is treated like the gossip message that says the same: an entry that lists par1 as alive is an alive
//! message about par1. So the usual rules decide whether it is news. They compare *incarnations*, the counters that order
//! the messages about a member.

use core::net::SocketAddr;

use super::LARGE_TABLE;
use crate::limits;
use crate::membership::member::MemberSource;
use crate::membership::versions::{Versions, verify_protocol};
use crate::membership::wire_addr::WireAddr;
use crate::membership::{Event, Membership, State};
use crate::time::Instant;
use crate::wire::Claim;
use crate::wire::stream::{NodeState, PushPull, WireState};

impl Membership {
    /// Merges a peer's table. `from` is the peer's address if we opened the stream. If this returns an error, nothing
    /// was merged.
    pub(in crate::membership) fn merge(
        &mut self,
        now: Instant,
        table: &PushPull<'_>,
        from: Option<SocketAddr>,
    ) -> Result<(), Box<str>> {
        self.verify_versions(now, table)?;
        // Drop the entries whose incarnation is implausibly high.
        let mut nodes: Vec<&NodeState<'_>> =
            table.nodes.iter().filter(|node| self.counters.check_incarnation(node.incarnation)).collect();
        // Peers may send the entries in any order. Our table is sorted by name, so inserting new members in that order
        // is cheapest.
        nodes.sort_by_key(|node| node.name);

        // A node that knows nobody could gossip the table only to the members in it, who have it already.
        self.sync.is_merging_first_table = nodes.len() >= LARGE_TABLE && !self.knows_somebody();
        for node in &nodes {
            self.merge_entry(now, node, from);
        }
        self.sync.is_merging_first_table = false;
        // The table also has a part from Serf, which says who has left on purpose. It must be applied before the next
        // step adds the dead members that we did not know, or those would count as failed.
        self.handle_user_state(now, table.user_state);
        for node in nodes.iter().filter(|node| node.state == WireState::Dead) {
            self.merge_failed(now, node);
        }
        // Store the tags that are too long for gossip, and travel only in tables.
        for node in &nodes {
            self.take_long_tags(node);
        }
        Ok(())
    }

    /// Applies one entry as the alive, suspect or dead message that says the same.
    fn merge_entry(&mut self, now: Instant, node: &NodeState<'_>, from: Option<SocketAddr>) {
        let me = self.config.node.clone();
        if *node.name == *me {
            self.report_own_entry(node);
        }

        let incarnation = node.incarnation;
        match node.state {
            WireState::Alive => self.handle_alive(now, &node.as_alive(), from),
            // A dead message in the member's own name means that it has left.
            WireState::Left => {
                self.handle_dead(now, &Claim { node: node.name, from: node.name, incarnation })
            }
            // As in memberlist, a death in a peer's table only starts a suspicion.
            WireState::Dead | WireState::Suspect => {
                if let Some(member) = self.table.get_mut(node.name) {
                    // Remember if the peer already has as failed a member that still runs here.
                    member.failed_elsewhere |= node.state == WireState::Dead && member.state.is_running();
                }
                self.handle_suspect(now, &Claim { node: node.name, from: &me, incarnation });
            }
            // The state is unknown to this version, or the entry was set aside until its member answers a ping.
            WireState::Unknown => {}
        }
    }

    /// Reports a peer's entry for this node if its tags (`meta`) differ from ours. They are then outdated, or those of
    /// a previous process. An entry for a live server that has our name at another address is not reported.
    fn report_own_entry(&mut self, node: &NodeState<'_>) {
        let me = self.me();
        let is_here = WireAddr::parse(node.addr, node.port) == Some(me.wire_addr());
        let is_other_server = !is_here && node.state == WireState::Alive;
        if is_other_server || *node.meta == *me.meta || node.meta.len() > limits::META_MAX {
            return;
        }
        // If the entry has long tags, those are the complete tags, so they are reported in place of `meta`.
        let long = node.long_tags.filter(|long| (1..=limits::LONG_TAGS_MAX).contains(&long.len()));
        self.events.push_back(Event::OwnSeen { meta: long.unwrap_or(node.meta).into() });
    }

    /// Checks that the members of both tables have a protocol version in common (memberlist's verifyProtocol).
    fn verify_versions(&self, now: Instant, table: &PushPull<'_>) -> Result<(), Box<str>> {
        let dead_time = self.config.timing.gossip_to_the_dead;
        // Of our own table, only those members count that this node has seen alive, and that run or have only just
        // gone.
        let first_hand = self
            .table
            .members()
            .iter()
            .filter(|m| m.is_current(now, dead_time) && m.source == MemberSource::Own);
        let local = first_hand.map(|m| Versions {
            name: &m.name,
            alive: m.state == State::Alive,
            vsn: m.vsn,
            known: true,
        });
        let remote = table.nodes.iter().map(|node| Versions {
            name: node.name,
            alive: node.state == WireState::Alive,
            vsn: node.vsn.try_into().unwrap_or([0; 6]),
            // `vsn` is six version numbers. Very old peers send none.
            known: node.vsn.len() == 6,
        });
        verify_protocol(local.chain(remote))
    }
}
