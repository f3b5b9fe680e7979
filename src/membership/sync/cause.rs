//! Why two nodes exchange their member lists (*tables*). Such an exchange is called a *push/pull*.
//!
//! The cause stays with the TCP connection, and decides who is told of the result.

use crate::membership::TryId;
use crate::wire::stream::PushPull;

/// Why tables are exchanged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::membership) enum SyncCause {
    /// To bring our table and a member's into agreement.
    Member,
    /// A second exchange with the same peer, right after the first. It fetches the peer's denial if the first has told
    /// it that it is suspected. Or it brings the peer the many members that it lacked, or those of our tags that are
    /// too long for gossip.
    FollowUp,
    /// To join the entry of the setting `join` that has this index.
    Target(usize),
    /// For `picored join`.
    Operator(TryId),
    /// To rejoin a member from the state file.
    Restored,
}

impl SyncCause {
    pub fn is_join(self) -> bool {
        !matches!(self, Self::Member | Self::FollowUp)
    }
}

/// One half of a push/pull.
#[derive(Clone, Copy)]
pub(in crate::membership) enum Exchange<'a> {
    /// The table that this node sends when it starts an exchange.
    Request(SyncCause),
    /// The reply to a peer that has sent this table.
    Reply(&'a PushPull<'a>),
}
