//! *Enquiries*: pings outside the regular probes that settle a doubt. memberlist has no equivalent.
//!
//! For example, a peer reports that par1 is alive, while this node lists it as failed. This node does not believe that at
//! once, but pings par1. [`EnquiryPurpose`] lists the kinds of doubt.
//!
//! A `claim` is an alive message that is
//! not believed yet.

use core::net::SocketAddr;
use std::rc::Rc;

use super::rate_limit::ask_now;
use super::rules::Familiarity;
use super::transmit::Outgoing;
use super::wire_addr::WireAddr;
use super::{Membership, State};
use crate::time::Instant;
use crate::wire::Alive;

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

/// How many pings a member must leave unanswered before another address gets its name.
const CHALLENGE_PINGS: u32 = 3;

/// Decides by pings (enquiries) which of two addresses owns the name of a running member.
///
/// Suppose that an alive message, the *claim*, announces par1 at a new address. If par1 has sent it from its old address,
/// it is a *move*, which is accepted once the new address answers. Otherwise this node *challenges* the old address with
/// pings, and gives the name away only if nothing answers there.
///
/// A *probe* is the regular, more thorough test of a member, which also tries TCP and pings through other members.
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
    fn challenge_unanswered(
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
    fn accept_move(&mut self, now: Instant, node: &str, claim: &PendingAlive) {
        if self.table.get(node).is_some_and(|member| member.state.is_running()) {
            self.take_over(now, &claim.message(node), claim.addr);
        }
    }

    /// Keeps the old address, because the new one has not answered. The rest of the alive message, such as the tags, is
    /// still applied if it is newer than what this node knows.
    fn reject_move(&mut self, now: Instant, node: &str, claim: &PendingAlive) {
        let Some(member) = self.table.get(node) else { return };
        if member.state.is_running() && claim.incarnation > member.incarnation {
            self.apply_alive(now, &claim.message(node), member.wire_addr(), Familiarity::Known);
        }
    }
}

/// Pings failed and suspect members to find out whether they are back.
///
/// Only a member itself can end its failure, with an alive message that denies it, a refutation. So when a failed member
/// answers, this node tells it that it is listed as dead.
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
    fn revival_answered(&mut self, now: Instant, node: &str, addr: SocketAddr) {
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

/// A copy of an alive message. The member's name is left out, because it is stored with the ping.
#[derive(Debug)]
struct PendingAlive {
    pub addr: WireAddr,
    /// The number that the member raises with each new announcement.
    pub incarnation: u32,
    /// The member's encoded tags.
    meta: Box<[u8]>,
    /// The protocol versions that the member speaks.
    vsn: Box<[u8]>,
}

/// Keeps an alive message while a ping finds out whether to believe it.
///
/// A received [`Alive`] borrows its bytes from the packet, so it must be copied to be kept.
impl PendingAlive {
    /// Returns `None` if the address is malformed.
    pub fn new(alive: &Alive<'_>) -> Option<Box<Self>> {
        let addr = WireAddr::parse(alive.addr, alive.port)?;
        Some(Box::new(Self {
            addr,
            incarnation: alive.incarnation,
            meta: alive.meta.into(),
            vsn: alive.vsn.into(),
        }))
    }

    /// Rebuilds the alive message, for the member called `node`.
    pub fn message<'a>(&'a self, node: &'a str) -> Alive<'a> {
        let (port, incarnation) = (self.addr.port, self.incarnation);
        Alive { node, addr: self.addr.bytes(), port, incarnation, meta: &self.meta, vsn: &self.vsn }
    }
}
