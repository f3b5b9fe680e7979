//! *Enquiries*: pings outside the regular probes that settle a doubt. memberlist has no equivalent.
//!
//! For example, a peer reports that par1 is alive, while this node lists it as failed. This node does not believe that at
//! once, but pings par1. [`EnquiryPurpose`] lists the kinds of doubt. This file sends the pings and acts on their results.
//!
//! - `revival`: is a failed member back?
//! - `name_claim`: which of two addresses owns a name?
//! - `pending`: the alive message that waits for the result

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
    pub seq: u32,
    pub deadline: Instant,
    purpose: EnquiryPurpose,
}

#[derive(Debug)]
enum EnquiryPurpose {
    /// Checks whether a member that has failed, or was removed from the table, is back.
    Revival,
    /// Another address claims the member's name. It gets the name if these pings to the old address and a full probe all
    /// fail.
    Challenge { pings_left: u32, claim: Box<PendingAlive> },
    /// The member announced a new address from its old one. Checks that the new one is reachable.
    Move { claim: Box<PendingAlive> },
    /// The member has denied that it is suspect or dead, but from an unknown source. That counts if it answers at its
    /// address.
    Refutation { claim: Box<PendingAlive> },
    /// This node pings itself at an address that it seems to have lost.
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
        self.send(addr, Outgoing::Ping { node: node.clone(), seq, suspect: None });
        self.enquiries.push(Enquiry { node, addr, seq, deadline, purpose });
    }

    /// Handles the ack for the enquiry with the index `at`.
    pub(super) fn enquiry_answered(&mut self, now: Instant, at: usize) {
        let Enquiry { node, addr, purpose, .. } = self.enquiries.swap_remove(at);
        match purpose {
            EnquiryPurpose::Revival => self.revival_answered(now, &node, addr),
            EnquiryPurpose::Challenge { .. } => self.ask_for_table(now, &node),
            EnquiryPurpose::Move { claim } => self.accept_move(now, &node, &claim),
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

    /// Pings this node at its advertised address, if the peers could not reach it there and have gone since. Without peers,
    /// only this ping can show that the address is back. Behind some routers it is never answered.
    pub(super) fn ping_lost_address(&mut self, now: Instant) {
        if let Some(addr) = self.abandoned_address() {
            self.inbound.has_abandoned = true;
            self.enquire(now, self.config.node.clone(), addr, EnquiryPurpose::OwnAddress);
        }
    }
}
