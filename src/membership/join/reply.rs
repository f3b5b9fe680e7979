//! Judges the member list (the *table*) with which a peer has answered an attempt to join it.
//!
//! An answer alone does not mean that this node has joined a cluster. It may have connected to itself, or to a server
//! that has the same name as another, or it may have refused all of the peer's members.

use core::net::SocketAddr;

use crate::membership::Membership;
use crate::membership::sync::SyncCause;
use crate::membership::wire_addr::WireAddr;
use crate::wire::stream::{NodeState, PushPull, WireState};

// The reasons why an answer does not count as a join, as the operator sees them.
pub(in crate::membership) const IS_SELF: &str = "that is this node itself";
const SAME_NAME: &str = "the node there has this node's name: rename one of them (\"node\")";
const NAME_TAKEN: &str = "the node there has the name of another member: rename one of them (\"node\")";
const REFUSED: &str = "it is reachable, but its members were refused: their \"cluster\" differs, they are not in \"allow\", \
     or the member list is full (the log says which)";

impl Membership {
    /// Removes the address `peer` from its entry of the setting `join` if we have connected to ourselves. The sign of
    /// that is a reply that lists only this node. The address must match as well as the name, because a clone of this
    /// machine has the same name until an operator changes it.
    pub(in crate::membership) fn note_own_address(
        &mut self,
        cause: SyncCause,
        peer: SocketAddr,
        table: &PushPull<'_>,
    ) {
        if let (SyncCause::Target(index), [node]) = (cause, &table.nodes[..])
            && self.is_this_node(node)
        {
            self.joins.targets[index].remove_own_address(peer);
            self.joins.index_addresses();
        }
    }

    /// Returns why a completed exchange does not count as a join. Call it after the table was merged.
    pub(in crate::membership) fn join_error(
        &self,
        cause: SyncCause,
        peer: SocketAddr,
        table: &PushPull<'_>,
    ) -> Option<&str> {
        // Only `picored join` (`Operator`) and the entries of the setting `join` (`Target`) are judged.
        let is_for_operator = match cause {
            SyncCause::Operator(_) => true,
            SyncCause::Target(_) => false,
            SyncCause::Member | SyncCause::FollowUp | SyncCause::Restored => return None,
        };

        // The peer has the name of a running member, as happens when servers keep the host name of their disk image.
        // The peer then cannot enter our member list, and its address would be removed from DNS.
        if let Some(node) = table.nodes.iter().find(|node| self.is_peer_with_taken_name(node, peer)) {
            return Some(if *node.name == *self.config.node { SAME_NAME } else { NAME_TAKEN });
        }

        // If the reply lists only our name, we have reached this node or another of the same name.
        let mut others = table.nodes.iter().filter(|node| *node.name != *self.config.node).peekable();
        if others.peek().is_none() {
            // The setting `join` may well list this node itself, so that is no error there.
            if !is_for_operator {
                return None;
            }
            let is_self = table.nodes.iter().all(|node| self.is_this_node(node));
            return Some(if is_self { IS_SELF } else { SAME_NAME });
        }

        // None of the peer's members has entered our member list. If that counted as a join, this node would take
        // itself for the whole cluster, and publish only itself.
        let has_refused_all = others.all(|node| self.table.get(node.name).is_none());
        if has_refused_all { Some(REFUSED) } else { None }
    }

    /// Whether `node` is the peer's entry for itself, and a running member at another address has its name.
    fn is_peer_with_taken_name(&self, node: &NodeState<'_>, peer: SocketAddr) -> bool {
        let addr = WireAddr::parse(node.addr, node.port).map(WireAddr::socket);
        let is_peer = node.state == WireState::Alive && addr == Some(peer);
        is_peer && self.table.get(node.name).is_some_and(|m| m.addr != peer && m.state.is_running())
    }

    /// Whether `node` is this one: it has our name and our address.
    fn is_this_node(&self, node: &NodeState<'_>) -> bool {
        *node.name == *self.config.node
            && WireAddr::parse(node.addr, node.port) == Some(self.me().wire_addr())
    }
}
