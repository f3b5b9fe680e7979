//! Decides by pings (*enquiries*) which of two addresses owns the name of a running member.
//!
//! Suppose that an alive message, the *claim*, announces par1 at a new address. If par1 has sent it from its old address,
//! it is a *move*, which is accepted once the new address answers. Otherwise this node *challenges* the old address with
//! pings, and gives the name away only if nothing answers there.
//!
//! A *probe* is the regular, more thorough test of a member, which also tries TCP and pings through other members. Of two
//! alive messages about a member, the one with the higher *incarnation* number is the newer.

use core::net::SocketAddr;
use std::rc::Rc;

use super::pending::PendingAlive;
use super::{Enquiry, EnquiryPurpose};
use crate::membership::rules::Familiarity;
use crate::membership::{Membership, State};
use crate::time::Instant;
use crate::wire::Alive;

/// How many pings a member must leave unanswered before another address gets its name.
const CHALLENGE_PINGS: u32 = 3;

impl Enquiry {
    fn challenges(&self, node: &str) -> bool {
        *self.node == *node && matches!(self.purpose, EnquiryPurpose::Challenge { .. })
    }

    /// Whether this is a challenge, and at least one of its pings has timed out.
    fn is_unanswered_challenge(&self) -> bool {
        let EnquiryPurpose::Challenge { pings_left, .. } = self.purpose else { return false };
        // `pings_left` is `CHALLENGE_PINGS - 1` during the first ping, and falls with each timeout.
        pings_left < CHALLENGE_PINGS - 1
    }
}

impl Membership {
    /// Starts a challenge, because `alive` claims the name of a running member for another address.
    pub(in crate::membership) fn challenge(&mut self, now: Instant, alive: &Alive<'_>) {
        let Some(member) = self.table.get(alive.node) else { return };
        let (node, addr) = (member.name.clone(), member.addr);
        let Some(claim) = PendingAlive::new(alive) else { return };

        let Some(running_enquiry) = self.enquiries.iter_mut().find(|enquiry| enquiry.node == node) else {
            let purpose = EnquiryPurpose::Challenge { pings_left: CHALLENGE_PINGS - 1, claim };
            return self.enquire(now, node, addr, purpose);
        };
        // A newer claim from the same address replaces the earlier one, because it has the newer tags.
        if let EnquiryPurpose::Challenge { claim: earlier, .. } = &mut running_enquiry.purpose
            && earlier.addr.socket() == claim.addr.socket()
            && earlier.incarnation < claim.incarnation
        {
            *earlier = claim;
        }
    }

    /// The index of an alive member that has missed a ping of a challenge, if there is one. The caller probes that
    /// member next, because it may still be reachable through other members or by TCP.
    pub(in crate::membership) fn challenged(&self) -> Option<usize> {
        let unanswered = self.enquiries.iter().filter(|enquiry| enquiry.is_unanswered_challenge());
        let indexes = unanswered.filter_map(|enquiry| self.table.position(&enquiry.node).ok());
        indexes.filter(|&index| self.table.members()[index].state == State::Alive).min()
    }

    /// Handles the timeout of a ping to the old address. The pings go on until all [`CHALLENGE_PINGS`] are sent and the
    /// probe has failed too. Then the member is declared dead, and the claim is accepted.
    pub(super) fn challenge_unanswered(
        &mut self,
        now: Instant,
        node: Rc<str>,
        old_addr: SocketAddr,
        pings_left: u32,
        claim: Box<PendingAlive>,
    ) {
        // A failed probe makes the member suspect. So while it is still alive, the probe has not failed yet.
        let member = self.table.get(&node);
        if pings_left > 0 || member.is_some_and(|m| m.state == State::Alive) {
            let pings_left = pings_left.saturating_sub(1);
            self.enquire(now, node, old_addr, EnquiryPurpose::Challenge { pings_left, claim });
        } else if member.is_some_and(|m| m.addr == old_addr && m.state.is_running()) {
            self.declare_dead(now, &node);
            self.handle_alive(now, &claim.message(&node), None);
        }
    }

    /// Lets `node` keep its name, because it has answered a probe. If a challenge was running, this also fetches the
    /// member's own member list, in case this node has missed an alive message from it.
    pub(in crate::membership) fn end_challenge(&mut self, now: Instant, node: &str) {
        let before = self.enquiries.len();
        self.enquiries.retain(|enquiry| !enquiry.challenges(node));
        if self.enquiries.len() < before {
            self.ask_for_table(now, node);
        }
    }

    /// A member announced the new address `to` from its old one. Pings the new address before switching to it.
    pub(in crate::membership) fn confirm_move(&mut self, now: Instant, alive: &Alive<'_>, to: SocketAddr) {
        if let Some(claim) = PendingAlive::new(alive) {
            self.enquiries.retain(|enquiry| !enquiry.challenges(alive.node));
            self.enquire(now, alive.node.into(), to, EnquiryPurpose::Move { claim });
        }
    }

    /// Switches to the new address, which has answered.
    pub(super) fn accept_move(&mut self, now: Instant, node: &str, claim: &PendingAlive) {
        if self.table.get(node).is_some_and(|member| member.state.is_running()) {
            self.take_over(now, &claim.message(node), claim.addr);
        }
    }

    /// Keeps the old address, because the new one has not answered. The rest of the alive message, such as the tags, is
    /// still applied if it is newer than what this node knows.
    pub(super) fn reject_move(&mut self, now: Instant, node: &str, claim: &PendingAlive) {
        let Some(member) = self.table.get(node) else { return };
        if member.state.is_running() && claim.incarnation > member.incarnation {
            self.apply_alive(now, &claim.message(node), member.wire_addr(), Familiarity::Known);
        }
    }
}
