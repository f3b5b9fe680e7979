//! Remembers the server that had a member's name before another address took it over.
//!
//! Suppose that par1 dies, and a new server takes its name. Gossip that par1 is dead may still arrive, and must not remove
//! the new server. The incarnation in the message hints at which is meant.

use core::time::Duration;

use crate::time::Instant;
use crate::wire::Claim;

/// The server that has lost a name to its *present owner*.
#[derive(Clone, Copy, Debug)]
pub(super) struct PreviousOwner {
    /// When the name was taken over.
    pub since: Instant,
    /// The previous owner's last incarnation.
    pub incarnation: u32,
    /// The incarnation in the present owner's last alive message.
    pub successor: u32,
}

impl PreviousOwner {
    /// Whether the dead message `claim` may be about the previous owner. Gossip about it ends within `dead_time`.
    pub fn may_be_meant_by(&self, now: Instant, claim: &Claim<'_>, dead_time: Duration) -> bool {
        let is_recent = now.since(self.since) <= dead_time;
        // A member that leaves sends a dead message about itself. If the present owner has already reached the
        // incarnation in such a message, it can have sent it, so the message is taken as its own.
        let is_present_owner_leaving = claim.from == claim.node && claim.incarnation <= self.successor;
        is_recent && claim.incarnation <= self.incarnation && !is_present_owner_leaving
    }
}
