//! Pings failed and suspect members to find out whether they are back. Such a ping is one kind of *enquiry*.
//!
//! Only a member itself can end its failure, with an alive message that denies it, a *refutation*. So when a failed member
//! answers, this node tells it that it is listed as dead.

use core::net::SocketAddr;
use std::rc::Rc;

use super::EnquiryPurpose;
use super::pending::PendingAlive;
use crate::membership::rate_limit::ask_now;
use crate::membership::{Membership, State};
use crate::time::Instant;
use crate::wire::Alive;

impl Membership {
    /// Pings a failed member that a peer reports as alive.
    pub(in crate::membership) fn ask_whether_back(&mut self, now: Instant, node: &str) {
        let Some(member) = self.table.get_mut(node) else { return };
        // `ask_now` allows one request to a member every few seconds, and records it in `asked_at`.
        if ask_now(&mut member.asked_at, now) {
            let (node, addr) = (member.name.clone(), member.addr);
            self.enquire_revival(now, node, addr);
        }
    }

    /// Pings the failed member that has not been asked for the longest time. This runs with every regular probe. It is
    /// how the two sides of a network split find each other again.
    pub(in crate::membership) fn ping_failed_member(&mut self, now: Instant) {
        if self.table.count_running() == self.members().len() {
            return;
        }
        let due = self.members().filter(|m| m.state == State::Dead && m.asked_at.is_none_or(|at| at <= now));
        let Some(node) = due.min_by_key(|m| m.asked_at).map(|m| m.name.clone()) else { return };
        let Some(member) = self.table.get_mut(&node) else { return };

        member.asked_at = Some(now);
        let addr = member.addr;
        self.enquire_revival(now, node, addr);
    }

    /// Pings `node` at `addr`. If it answers, [`Self::revival_answered`] is called.
    pub(in crate::membership) fn enquire_revival(&mut self, now: Instant, node: Rc<str>, addr: SocketAddr) {
        self.enquire(now, node, addr, EnquiryPurpose::Revival);
    }

    /// Handles the answer of a member that this node lists as failed, or has already removed from its list.
    pub(super) fn revival_answered(&mut self, now: Instant, node: &str, addr: SocketAddr) {
        // If the member was removed, gossip about it is ignored for a while. Its answer ends that.
        self.retention.record_answer(node);
        // The member does not know that this node lists it as dead. An exchange of member lists tells it, and it then
        // sends a refutation.
        self.sync_with(now, addr);
    }

    /// Pings a member whose refutation `alive` came from a doubtful source. The refutation is applied only once the
    /// member answers at `addr`.
    pub(in crate::membership) fn confirm_refutation(
        &mut self,
        now: Instant,
        alive: &Alive<'_>,
        addr: SocketAddr,
    ) {
        if let Some(claim) = PendingAlive::new(alive) {
            // A member can have only one enquiry at a time, so drop one that only asks whether it is back.
            self.enquiries.retain(|enquiry| {
                *enquiry.node != *alive.node || !matches!(enquiry.purpose, EnquiryPurpose::Revival)
            });
            self.enquire(now, alive.node.into(), addr, EnquiryPurpose::Refutation { claim });
        }
    }
}
