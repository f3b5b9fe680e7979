//! Enquiries: pings outside the probe order that check a doubtful claim. They find out whether a failed member is back,
//! which of two addresses owns a name, and whether this node still has its address. memberlist has no equivalent.
//!
//! The *claim* is an alive message that is not believed yet. For example, a server announces the name par1 from a new
//! address while par1 is still listed as running. This node then *challenges* the old address with pings, and gives the
//! name away only if nothing answers there. A *refutation* is the alive message with which a member denies that it is
//! suspect or dead. A *push/pull* is an exchange of member lists (*tables*) over TCP.

use core::net::SocketAddr;
use core::time::Duration;
use std::rc::Rc;

use super::member::{State, WireAddr};
use super::transmit::Outgoing;
use super::{Member, Membership};
use crate::time::Instant;
use crate::wire::{Alive, Ping};

/// The most enquiries that run at once.
const ENQUIRIES_MAX: usize = 8;
/// How many pings a member must leave unanswered before another address gets its name.
const CHALLENGE_PINGS: u32 = 3;
/// The minimum pause before a peer's claim triggers the same ping or push/pull again.
const ASK_AGAIN: Duration = Duration::from_secs(5);
/// The pause before we ping a member again that has moved to another cluster.
pub(super) const FOREIGN_AGAIN: Duration = Duration::from_secs(60);
/// The longest time between two pings to a node that the cluster knows. The usual time is about one probe interval.
const PING_GAP_MAX: Duration = Duration::from_secs(60);
/// How long another server's claim to our name counts. Every push/pull repeats the claim, and push/pulls are six
/// minutes apart in the largest clusters.
const CLAIM_LIFETIME: Duration = Duration::from_secs(600);

/// Returns whether [`ASK_AGAIN`] has passed since `asked_at`, and if so sets it to `now`.
pub(super) fn ask_now(asked_at: &mut Option<Instant>, now: Instant) -> bool {
    let is_due = asked_at.is_none_or(|at| now.since(at) >= ASK_AGAIN);
    if is_due {
        *asked_at = Some(now);
    }
    is_due
}

/// An enquiry that waits for its ack.
#[derive(Debug)]
pub(super) struct Enquiry {
    pub node: Rc<str>,
    pub addr: SocketAddr,
    pub seq: u32,
    pub deadline: Instant,
    purpose: EnquiryPurpose,
}

impl Enquiry {
    fn challenges(&self, node: &str) -> bool {
        *self.node == *node && matches!(self.purpose, EnquiryPurpose::Challenge { .. })
    }

    /// Whether a ping of the challenge has timed out. `pings_left` begins at `CHALLENGE_PINGS - 1`, and drops with each
    /// timeout.
    fn has_unanswered_challenge(&self, node: &str) -> bool {
        *self.node == *node
            && matches!(self.purpose, EnquiryPurpose::Challenge { pings_left, .. } if pings_left < CHALLENGE_PINGS - 1)
    }
}

#[derive(Debug)]
enum EnquiryPurpose {
    /// Checks whether a failed or forgotten member is back.
    Revival,
    /// Another address claims the member's name. It gets the name if these pings and a full probe all fail.
    Challenge { pings_left: u32, claim: Box<OwnedAlive> },
    /// The member announced a new address from its old one. Checks that the new one is reachable.
    Move { claim: Box<OwnedAlive> },
    /// A refutation came from an unknown source. It counts if the member answers at its address.
    Refutation { claim: Box<OwnedAlive> },
    /// This node pings itself at an address that it seems to have lost.
    OwnAddress,
}

/// An alive message that is kept until its claim is decided.
#[derive(Debug)]
struct OwnedAlive {
    addr: WireAddr,
    incarnation: u32,
    meta: Box<[u8]>,
    vsn: Box<[u8]>,
}

impl OwnedAlive {
    fn new(alive: &Alive<'_>) -> Option<Box<Self>> {
        let (addr, incarnation) = (WireAddr::parse(alive.addr, alive.port)?, alive.incarnation);
        Some(Box::new(Self { addr, incarnation, meta: alive.meta.into(), vsn: alive.vsn.into() }))
    }

    fn of<'a>(&'a self, node: &'a str) -> Alive<'a> {
        let (port, incarnation) = (self.addr.port, self.incarnation);
        Alive { node, addr: self.addr.bytes(), port, incarnation, meta: &self.meta, vsn: &self.vsn }
    }
}

impl Membership {
    /// Pings a failed member that a peer reports as alive.
    pub(super) fn ask_whether_back(&mut self, now: Instant, node: &str) {
        let Some(member) = self.table.get_mut(node) else { return };
        if ask_now(&mut member.asked_at, now) {
            let (node, addr) = (member.name.clone(), member.addr);
            self.enquire_revival(now, node, addr);
        }
    }

    /// Pings the failed member that has waited longest. This runs in every probe round and heals partitions.
    pub(super) fn ping_failed_member(&mut self, now: Instant) {
        let is_due = |m: &&mut Member| m.state == State::Dead && m.asked_at.is_none_or(|at| at <= now);
        if let Some(member) = self.table.members_mut().iter_mut().filter(is_due).min_by_key(|m| m.asked_at) {
            member.asked_at = Some(now);
            let (node, addr) = (member.name.clone(), member.addr);
            self.enquire(now, node, addr, EnquiryPurpose::Revival);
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

    /// Another address claims the name of a running member, so this pings the old address. If the first ping fails,
    /// the member is probed next, because it may be reachable only through relays or TCP.
    pub(super) fn challenge(&mut self, now: Instant, alive: &Alive<'_>) {
        let Some(member) = self.table.get(alive.node) else { return };
        let (node, addr) = (member.name.clone(), member.addr);
        let Some(claim) = OwnedAlive::new(alive) else { return };
        if let Some(enquiry) = self.enquiries.iter_mut().find(|enquiry| enquiry.node == node) {
            if let EnquiryPurpose::Challenge { claim: before, .. } = &mut enquiry.purpose
                && before.addr.socket() == claim.addr.socket()
                && before.incarnation < claim.incarnation
            {
                *before = claim; // keep the newest metadata
            }
            return;
        }
        self.enquire(now, node, addr, EnquiryPurpose::Challenge { pings_left: CHALLENGE_PINGS - 1, claim });
    }

    /// A member announced the new address `to` from its old one. Pings the new address before switching to it.
    pub(super) fn follow(&mut self, now: Instant, alive: &Alive<'_>, to: SocketAddr) {
        if let Some(claim) = OwnedAlive::new(alive) {
            self.enquiries.retain(|enquiry| !enquiry.challenges(alive.node));
            self.enquire(now, alive.node.into(), to, EnquiryPurpose::Move { claim });
        }
    }

    /// Applies the announcement of a move. If the new address did not answer, the member keeps its old one.
    fn follow_to(&mut self, now: Instant, node: &str, claim: &OwnedAlive, answered: bool) {
        let alive = claim.of(node);
        let Some(member) = self.table.get(node).filter(|m| m.state.is_running()) else { return };
        if answered {
            self.take_over(now, &alive, claim.addr);
        } else if alive.incarnation > member.incarnation {
            self.apply_alive(now, &alive, member.wire_addr(), true);
        }
    }

    /// Pings a member at `addr`, and applies its refutation `alive` only once it answers.
    pub(super) fn confirm_refutation(&mut self, now: Instant, alive: &Alive<'_>, addr: SocketAddr) {
        if let Some(claim) = OwnedAlive::new(alive) {
            self.enquiries.retain(|enquiry| {
                *enquiry.node != *alive.node || !matches!(enquiry.purpose, EnquiryPurpose::Revival)
            });
            self.enquire(now, alive.node.into(), addr, EnquiryPurpose::Refutation { claim });
        }
    }

    pub(super) fn enquire_revival(&mut self, now: Instant, node: Rc<str>, addr: SocketAddr) {
        self.enquire(now, node, addr, EnquiryPurpose::Revival);
    }

    fn enquire(&mut self, now: Instant, node: Rc<str>, addr: SocketAddr, purpose: EnquiryPurpose) {
        if self.enquiries.len() >= ENQUIRIES_MAX || self.enquiries.iter().any(|enquiry| enquiry.node == node)
        {
            return;
        }
        let seq = self.prober.next_seq();
        let deadline = now + self.config.timing.probe_timeout;
        self.send(addr, Outgoing::Ping { node: node.clone(), seq, suspect: None });
        self.enquiries.push(Enquiry { node, addr, seq, deadline, purpose });
    }

    pub(super) fn expire_enquiries(&mut self, now: Instant) {
        while let Some(at) = self.enquiries.iter().position(|enquiry| enquiry.deadline <= now) {
            let Enquiry { node, addr, purpose, .. } = self.enquiries.swap_remove(at);
            let is_alive = || self.table.get(&node).is_some_and(|m| m.state == State::Alive);
            match purpose {
                EnquiryPurpose::Revival | EnquiryPurpose::Refutation { .. } | EnquiryPurpose::OwnAddress => {}
                EnquiryPurpose::Move { claim } => self.follow_to(now, &node, &claim, false),
                EnquiryPurpose::Challenge { pings_left: 0, claim } if !is_alive() => {
                    self.reassign_name(now, &node, addr, &claim);
                }
                EnquiryPurpose::Challenge { pings_left, claim } => {
                    // After the last counted ping, keep pinging until the probe has a result.
                    let pings_left = pings_left.saturating_sub(1);
                    self.enquire(now, node, addr, EnquiryPurpose::Challenge { pings_left, claim });
                }
            }
        }
    }

    /// Returns the index of a member to probe out of turn, because it missed a ping while its name is claimed.
    pub(super) fn challenged(&self) -> Option<usize> {
        let doubted =
            |m: &Member| self.enquiries.iter().any(|enquiry| enquiry.has_unanswered_challenge(&m.name));
        self.table.members().iter().position(|m| m.state == State::Alive && doubted(m))
    }

    /// Nobody could reach the old address. Declares the member dead, then accepts the claim.
    fn reassign_name(&mut self, now: Instant, node: &str, silent: SocketAddr, claim: &OwnedAlive) {
        if self.table.get(node).is_some_and(|m| m.addr == silent && m.state.is_running()) {
            self.declare_dead(now, node);
            self.handle_alive(now, &claim.of(node), None);
        }
    }

    pub(super) fn enquiry_answered(&mut self, now: Instant, at: usize) {
        let enquiry = self.enquiries.swap_remove(at);
        match enquiry.purpose {
            EnquiryPurpose::Revival => {
                self.retention.record_answer(&enquiry.node);
                // It does not know that we consider it dead. The push/pull makes it refute that.
                self.sync_with(now, enquiry.addr);
            }
            EnquiryPurpose::Challenge { .. } => self.ask_for_table(now, &enquiry.node),
            EnquiryPurpose::Move { claim } => self.follow_to(now, &enquiry.node, &claim, true),
            EnquiryPurpose::Refutation { claim } => self.handle_alive(now, &claim.of(&enquiry.node), None),
            EnquiryPurpose::OwnAddress => self.inbound.has_address = true,
        }
    }

    /// Lets `node` keep its name, because it has answered a probe.
    pub(super) fn end_challenge(&mut self, now: Instant, node: &str) {
        let before = self.enquiries.len();
        self.enquiries.retain(|enquiry| !enquiry.challenges(node));
        if self.enquiries.len() < before {
            self.ask_for_table(now, node);
        }
    }

    /// Starts a push/pull with a member whose tags may be out of date here.
    pub fn request_table(&mut self, now: Instant, node: &str) {
        self.begin_input(now);
        self.ask_for_table(now, node);
        self.finish_input(now);
    }

    /// Starts a rate-limited push/pull with a member that answers pings but whose alive message we missed. That
    /// message may be a refutation, or announce a new address after a restart.
    pub(super) fn ask_for_table(&mut self, now: Instant, node: &str) {
        let Some(member) = self.table.get_mut(node) else { return };
        if ask_now(&mut member.asked_at, now) {
            let addr = member.addr;
            self.sync_with(now, addr);
        }
    }
}

/// Detects that the cluster knows another server under this node's name. The server that the cluster knows is
/// pinged by that name regularly.
#[derive(Debug, Default)]
pub(super) struct OwnName {
    /// When another member pinged this node by its name.
    pinged_at: Option<Instant>,
    /// The time and address of the last conflicting claim.
    claimed: Option<(Instant, SocketAddr)>,
}

impl OwnName {
    /// Records a UDP or TCP ping.
    pub fn pinged(&mut self, now: Instant, ping: &Ping<'_>, own: &str) {
        if *ping.node == *own && *ping.source.node != *own {
            (self.pinged_at, self.claimed) = (Some(now), None);
        }
    }

    /// Records a conflicting claim, unless this node was pinged by its name recently.
    pub fn claimed_at(&mut self, now: Instant, addr: SocketAddr) {
        if self.pinged_at.is_none_or(|at| now.since(at) > PING_GAP_MAX) {
            self.claimed = Some((now, addr));
        }
    }

    /// The server that the others know by this node's name.
    pub fn namesake(&self, now: Instant) -> Option<SocketAddr> {
        self.claimed.filter(|(at, _)| now.since(*at) <= CLAIM_LIFETIME).map(|(_, addr)| addr)
    }
}
