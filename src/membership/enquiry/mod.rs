//! *Enquiries*: pings outside the regular probes that settle a doubt. memberlist has no equivalent.
//!
//! For example, a peer reports that par1 is alive, while this node lists it as failed. This node does not believe that at
//! once, but pings par1. [`EnquiryPurpose`] lists the kinds of doubt. This file sends the pings and acts on their results.
//!
//! - `revival`: is a failed member back?
//! - `name_claim`: which of two addresses owns a name?
//! - `pending`: the alive message that waits for the result
//!
//! An *alive message* is the gossip that announces a member with its address and tags. A `claim` is such a message that is
//! not believed yet.

mod name_claim;
mod pending;
mod revival;

use core::net::SocketAddr;
use std::rc::Rc;

use super::Membership;
use super::transmit::Outgoing;
use crate::time::Instant;
use pending::PendingAlive;

/// The most enquiries that run at once.
const ENQUIRIES_MAX: usize = 8;

/// An enquiry that waits for its ack.
#[derive(Debug)]
pub(super) struct Enquiry {
    pub node: Rc<str>,
    pub addr: SocketAddr,
    /// The ping's sequence number, which the ack repeats.
    pub seq: u32,
    pub deadline: Instant,
    purpose: EnquiryPurpose,
}

/// The doubt that an enquiry settles.
#[derive(Debug)]
enum EnquiryPurpose {
    /// Checks whether a member that has failed, or was removed from the table, is back.
    Revival,
    /// An alive message announces the member's name at another address, so the old address is pinged. The new address
    /// gets the name only if this ping, `pings_left` further ones and a regular probe all go unanswered.
    Challenge { pings_left: u32, claim: Box<PendingAlive> },
    /// The member announced a new address from its old one. Checks that the new one is reachable.
    Move { claim: Box<PendingAlive> },
    /// The member has denied that it is suspect or dead, but the denial came from an unknown address. So the member may
    /// be able to send, yet be unreachable. The denial is accepted only if it answers this ping at its advertised
    /// address.
    Refutation { claim: Box<PendingAlive> },
    /// This node pings its own advertised address, to find out whether that still leads to this machine.
    OwnAddress,
}

impl Membership {
    /// Pings `node` at `addr`, unless an enquiry about it is running, or too many others are.
    fn enquire(&mut self, now: Instant, node: Rc<str>, addr: SocketAddr, purpose: EnquiryPurpose) {
        let is_running = self.enquiries.iter().any(|enquiry| enquiry.node == node);
        if is_running || self.enquiries.len() >= ENQUIRIES_MAX {
            return;
        }
        let seq = self.prober.next_seq();
        let deadline = now + self.config.timing.probe_timeout;
        // `suspect: None` makes it a plain ping, without a message that the member is suspected.
        self.send(addr, Outgoing::Ping { node: node.clone(), seq, suspect: None });
        self.enquiries.push(Enquiry { node, addr, seq, deadline, purpose });
    }

    /// Handles the ack for the enquiry with the index `at`.
    pub(super) fn enquiry_answered(&mut self, now: Instant, at: usize) {
        let Enquiry { node, addr, purpose, .. } = self.enquiries.swap_remove(at);
        match purpose {
            EnquiryPurpose::Revival => self.revival_answered(now, &node, addr),
            // The old address has answered, so the member keeps its name. Fetch its member list, in case this node has
            // missed an alive message from it.
            EnquiryPurpose::Challenge { .. } => self.ask_for_table(now, &node),
            EnquiryPurpose::Move { claim } => self.accept_move(now, &node, &claim),
            // The member is reachable, so apply its denial. `None` says that it is not part of a requested member list.
            EnquiryPurpose::Refutation { claim } => self.handle_alive(now, &claim.message(&node), None),
            EnquiryPurpose::OwnAddress => self.inbound.has_address = true,
        }
    }

    /// Ends the enquiries that got no ack in time.
    pub(super) fn expire_enquiries(&mut self, now: Instant) {
        while let Some(at) = self.enquiries.iter().position(|enquiry| enquiry.deadline <= now) {
            let Enquiry { node, addr, purpose, .. } = self.enquiries.swap_remove(at);
            match purpose {
                EnquiryPurpose::Revival | EnquiryPurpose::Refutation { .. } | EnquiryPurpose::OwnAddress => {}
                EnquiryPurpose::Move { claim } => self.reject_move(now, &node, &claim),
                EnquiryPurpose::Challenge { pings_left, claim } => {
                    self.challenge_unanswered(now, node, addr, pings_left, claim);
                }
            }
        }
    }

    /// Pings this node's own advertised address, if that is *abandoned*: the peers could not reach this node there, and
    /// at some time since, no peer was running to test it again.
    ///
    /// Without peers, only this ping can show that the address leads here again. Some routers do not send a machine's
    /// packets back to itself, and behind those the ping is never answered.
    pub(super) fn ping_lost_address(&mut self, now: Instant) {
        if let Some(addr) = self.abandoned_address() {
            // Keep the address abandoned even if a peer returns.
            self.inbound.has_abandoned = true;
            self.enquire(now, self.config.node.clone(), addr, EnquiryPurpose::OwnAddress);
        }
    }
}
