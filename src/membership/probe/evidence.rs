//! Collects the signs that this node itself is at fault when its probes fail.
//!
//! The agent gives them to the self-check rule in `safety`, which keeps such a node from changing DNS.

use core::net::SocketAddr;

use crate::membership::Membership;
use crate::time::Instant;

/// Signs that this node itself has a problem. The self-check rule reads them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Evidence {
    /// This node's health score, from 0 (healthy) to 7. It rises when probes fail in a way that points to this node.
    pub score: u32,
    /// The number of other running members.
    pub others: usize,
    /// The number of other running members to which the last send failed.
    pub unsendable: usize,
    /// How many probe rounds have begun since the start. There is one in each probe interval.
    pub rounds: u64,
    /// Another server that the cluster knows under this node's name.
    pub namesake: Option<SocketAddr>,
    /// This node's advertised address, if the peers cannot reach this node at that address although it reaches them.
    pub unreachable_at: Option<SocketAddr>,
}

impl Membership {
    pub fn evidence(&self, now: Instant) -> Evidence {
        Evidence {
            score: self.health_score(),
            others: self.count_running_peers(),
            unsendable: self.table.active().filter(|m| m.unsendable && self.is_running_peer(m)).count(),
            rounds: self.prober.rounds,
            namesake: self.own_name.namesake(now),
            unreachable_at: self.unreachable_at(),
        }
    }
}
