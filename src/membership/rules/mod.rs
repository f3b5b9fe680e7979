//! How alive, suspect and dead messages change the member table. It follows `state.go` in memberlist, the Go library
//! whose protocol picored speaks.
//!
//! Each message names an *incarnation*, a counter that only the member itself raises. For example, "par1 is suspect at 5"
//! overrides "par1 is alive at 5", and is overridden by "par1 is alive at 6". A message that changes the table is gossiped
//! to the other members.
//!
//! - `validation`: which alive messages are refused
//! - `alive`: new members, and members that return or change their tags
//! - `takeover`: a known name at another address
//! - `accusation`: suspect and dead messages
//! - `refutation`: this node's reply to wrong messages about itself

mod accusation;
mod alive;
mod refutation;
mod takeover;
mod validation;

use super::Membership;
use crate::wire::Message;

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
