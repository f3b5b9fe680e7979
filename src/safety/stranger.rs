//! The stranger rule: a node does not remove servers that it knows only from a peer's record.
//!
//! A new or reinstalled node can see a majority where there is none, so such servers may be the other side of a partition.

use super::addresses::{Address, difference};
use super::{Decision, Reason};

/// What this node knows about the server behind a published address.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum AddressOwner {
    Known,
    /// Peers report it as failed, and this node never saw it alive.
    ReportedFailed,
    /// The server is not in the member list.
    Unknown,
}

/// Withholds a decision that would remove strangers. Another node then becomes the runner.
pub fn check(published: &[Address], owner: impl Fn(&Address) -> AddressOwner, decision: &mut Decision) {
    let Some(desired) = &decision.desired else { return };
    let mut strangers = difference(published, desired);
    strangers.retain(|address| owner(address) != AddressOwner::Known);
    // A single failed server may go, or a new server could never replace the dead half of a pair.
    let must_stay = |it: &&Address| it.node != strangers[0].node || owner(it) == AddressOwner::Unknown;
    if let Some(found) = strangers.iter().find(must_stay) {
        decision.desired = None;
        decision.guard = Some(Reason::Stranger { node: found.node.clone() });
    }
}
