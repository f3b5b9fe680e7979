//! The stranger rule: a node does not remove *strangers* from DNS. These are published servers that it has never seen
//! alive, and knows of only because a peer has told it what is published.
//!
//! A new or reinstalled node can see a majority where there is none, so such servers may be the other side of a partition.

use super::addresses::{Address, difference};
use super::{Decision, Reason};

/// What this node knows about the server behind a published address.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum AddressOwner {
    /// The server is no stranger, so its address may be removed.
    Known,
    /// Peers report it as failed, and this node never saw it alive.
    ReportedFailed,
    /// The server is not in the member list.
    Unknown,
}

/// Clears the desired set of a decision that would remove strangers. This node then makes no run, and another node
/// becomes the runner. `owner` says what is known about the server behind an address.
pub fn check(published: &[Address], owner: impl Fn(&Address) -> AddressOwner, decision: &mut Decision) {
    let Some(desired) = &decision.desired else { return };
    let mut strangers = difference(published, desired);
    strangers.retain(|address| owner(address) != AddressOwner::Known);
    // There is one exception: the only stranger may be removed if the peers report it as failed. Otherwise a new server
    // could never replace the dead half of a pair. So an address must stay if it belongs to another server than the
    // first stranger's, or to a server that is not even in the member list.
    let must_stay = |it: &&Address| it.node != strangers[0].node || owner(it) == AddressOwner::Unknown;
    if let Some(found) = strangers.iter().find(must_stay) {
        decision.desired = None;
        decision.guard = Some(Reason::Stranger { node: found.node.clone() });
    }
}
