//! Enquiries: pings outside the probe order that check a doubtful claim. They find out whether a failed member is back,
//! and which of two addresses owns a name. memberlist has no equivalent.

use core::net::SocketAddr;
use core::time::Duration;
use std::rc::Rc;

use super::member::{AddrBytes, State};
use super::transmit::Outgoing;
use super::{Member, Membership};
use crate::time::Instant;
use crate::wire::{Alive, Claim, Ping};

/// Members asked out of turn at once.
const ENQUIRIES_MAX: usize = 8;
/// Pings that a member must leave unanswered before another address gets its name.
const CHALLENGE_PINGS: u32 = 3;
/// A failed or forgotten member is not asked more often than this because somebody claims that it is alive.
pub(super) const ASK_AGAIN: Duration = Duration::from_secs(5);
/// And one that answers, but for another cluster, this seldom.
pub(super) const FOREIGN_AGAIN: Duration = Duration::from_secs(60);
/// Each member is pinged once in a probe interval or so, by anybody, and this often at least.
const PING_GAP_MAX: Duration = Duration::from_secs(60);
/// An exchange of tables with anybody repeats it; in the largest clusters they are six minutes apart.
const CLAIM_LIFETIME: Duration = Duration::from_secs(600);

/// A member that was asked out of turn whether it is there.
#[derive(Debug)]
pub(super) struct Enquiry {
    pub node: Rc<str>,
    addr: SocketAddr,
    pub seq: u32,
    pub deadline: Instant,
    purpose: Purpose,
}

impl Enquiry {
    pub fn is_about(&self, addr: SocketAddr) -> bool {
        self.addr == addr
    }

    fn challenges(&self, node: &str) -> bool {
        *self.node == *node && matches!(self.purpose, Purpose::Challenge { .. })
    }

    /// As [`Enquiry::challenges`], and a ping was left unanswered.
    fn has_unanswered_challenge(&self, node: &str) -> bool {
        let silent = |left| left < CHALLENGE_PINGS - 1;
        *self.node == *node
            && matches!(self.purpose, Purpose::Challenge { pings_left, .. } if silent(pings_left))
    }
}

#[derive(Debug)]
enum Purpose {
    /// It is failed; is it back?
    Revival,
    /// Another address claims its name. Silence gives the name away, if the member's probe fails, too.
    Challenge { pings_left: u32, claim: Box<OwnedAlive> },
    /// It says itself, at the address where it is known, that it is at this one now.
    Move { claim: Box<OwnedAlive> },
}

/// An alive message that is kept until its claim is decided.
#[derive(Debug)]
struct OwnedAlive {
    addr: AddrBytes,
    port: u16,
    incarnation: u32,
    meta: Box<[u8]>,
    vsn: Box<[u8]>,
}

impl OwnedAlive {
    fn new(alive: &Alive<'_>) -> Option<Box<Self>> {
        let addr = AddrBytes::parse(alive.addr)?;
        let (port, incarnation) = (alive.port, alive.incarnation);
        Some(Box::new(Self { addr, port, incarnation, meta: alive.meta.into(), vsn: alive.vsn.into() }))
    }

    fn of<'a>(&'a self, node: &'a str) -> Alive<'a> {
        let (port, incarnation) = (self.port, self.incarnation);
        Alive { node, addr: self.addr.as_slice(), port, incarnation, meta: &self.meta, vsn: &self.vsn }
    }
}

impl Membership {
    /// Asks a failed member, because somebody says that it is alive.
    pub(super) fn ask_whether_back(&mut self, now: Instant, node: &str) {
        let Some(member) = self.table.get_mut(node) else { return };
        if member.asked_at.is_some_and(|at| now.since(at) < ASK_AGAIN) {
            return;
        }
        member.asked_at = Some(now);
        let (node, addr) = (member.name.clone(), member.addr);
        self.enquire(now, node, addr, Purpose::Revival);
    }

    /// One of the failed members, the one that was not asked for the longest, is asked in each round.
    pub(super) fn ping_failed_member(&mut self, now: Instant) {
        let is_due = |m: &&Member| m.state == State::Dead && m.asked_at.is_none_or(|at| at <= now);
        let failed = self.table.members().iter().filter(is_due);
        let longest_ago = failed.min_by_key(|m| m.asked_at).map(|m| m.name.clone());
        if let Some(member) = longest_ago.and_then(|node| self.table.get_mut(&node)) {
            member.asked_at = Some(now);
            let (node, addr) = (member.name.clone(), member.addr);
            self.enquire(now, node, addr, Purpose::Revival);
        }
    }

    /// Another address claims the name of a running member: is the old one still there? Direct pings ask at once;
    /// if the first has no answer the next probe is the member's, which relays or TCP alone may reach from here.
    pub(super) fn challenge(&mut self, now: Instant, alive: &Alive<'_>) {
        let Some(member) = self.table.get(alive.node) else { return };
        let (node, addr) = (member.name.clone(), member.addr);
        let Some(claim) = OwnedAlive::new(alive) else { return };
        if let Some(enquiry) = self.enquiries.iter_mut().find(|enquiry| enquiry.node == node) {
            if let Purpose::Challenge { claim: before, .. } = &mut enquiry.purpose
                && (before.addr.ip(), before.port) == (claim.addr.ip(), claim.port)
                && before.incarnation < claim.incarnation
            {
                *before = claim; // its newest metadata
            }
            return;
        }
        self.enquire(now, node, addr, Purpose::Challenge { pings_left: CHALLENGE_PINGS - 1, claim });
    }

    /// A member that still hears at its address says there that it is at another one now, which may be one that nobody
    /// reaches: a ping tries it first.
    pub(super) fn follow(&mut self, now: Instant, alive: &Alive<'_>, to: SocketAddr) {
        if let Some(claim) = OwnedAlive::new(alive) {
            self.enquiries.retain(|enquiry| !enquiry.challenges(alive.node));
            self.enquire(now, alive.node.into(), to, Purpose::Move { claim });
        }
    }

    /// If the new address was silent, what the member says of itself counts all the same, but the old address stays.
    fn follow_to(&mut self, now: Instant, node: &str, claim: &OwnedAlive, answered: bool) {
        let alive = claim.of(node);
        let Some(member) = self.table.get(node).filter(|m| m.state.is_running()) else { return };
        if answered {
            self.take_over(now, &alive, &claim.addr, claim.port);
        } else if alive.incarnation > member.incarnation {
            let (addr, port) = (member.addr_bytes(), member.addr.port());
            self.apply_alive(now, &alive, &addr, port);
        }
    }

    /// Asks whether it is back after all.
    pub(super) fn enquire_revival(&mut self, now: Instant, node: Rc<str>, addr: SocketAddr) {
        self.enquire(now, node, addr, Purpose::Revival);
    }

    fn enquire(&mut self, now: Instant, node: Rc<str>, addr: SocketAddr, purpose: Purpose) {
        if self.enquiries.len() >= ENQUIRIES_MAX || self.enquiries.iter().any(|enquiry| enquiry.node == node)
        {
            return;
        }
        let seq = self.prober.next_seq();
        let deadline = now + self.config.timing.probe_timeout;
        self.send(Outgoing::Ping { to: addr, node: node.clone(), seq, suspect: None });
        self.enquiries.push(Enquiry { node, addr, seq, deadline, purpose });
    }

    /// Enquiries that nobody answered.
    pub(super) fn expire_enquiries(&mut self, now: Instant) {
        while let Some(at) = self.enquiries.iter().position(|enquiry| enquiry.deadline <= now) {
            let Enquiry { node, addr, purpose, .. } = self.enquiries.swap_remove(at);
            match purpose {
                Purpose::Revival => {}
                Purpose::Move { claim } => self.follow_to(now, &node, &claim, false),
                Purpose::Challenge { pings_left: 0, claim } if !self.is_alive(&node) => {
                    self.reassign_name(now, &node, addr, &claim);
                }
                Purpose::Challenge { pings_left, claim } => {
                    // After the last one they go on, at the same pace, until the probe has decided.
                    let pings_left = pings_left.saturating_sub(1);
                    self.enquire(now, node, addr, Purpose::Challenge { pings_left, claim });
                }
            }
        }
    }

    fn is_alive(&self, node: &str) -> bool {
        self.table.get(node).is_some_and(|m| m.state == State::Alive)
    }

    /// The index of a member to probe out of turn, since its name is claimed and it did not answer at once. The others
    /// keep every second probe at least, however many claims there are.
    pub(super) fn challenged(&self) -> Option<usize> {
        let doubted =
            |m: &Member| self.enquiries.iter().any(|enquiry| enquiry.has_unanswered_challenge(&m.name));
        self.table.members().iter().position(|m| m.state == State::Alive && doubted(m))
    }

    /// The old address was silent to everybody: the claim is taken as if the member had been failed before.
    fn reassign_name(&mut self, now: Instant, node: &str, silent: SocketAddr, claim: &OwnedAlive) {
        let Some(member) = self.table.get_mut(node).filter(|m| m.addr == silent && m.state.is_running())
        else {
            return;
        };
        member.previous_owner = None;
        let incarnation = member.incarnation;
        let from = self.config.node.clone();
        self.handle_dead(now, &Claim { node, from: &from, incarnation });
        self.handle_alive(now, &claim.of(node));
    }

    pub(super) fn enquiry_answered(&mut self, now: Instant, at: usize) {
        let enquiry = self.enquiries.swap_remove(at);
        match enquiry.purpose {
            Purpose::Revival => {
                self.retention.record_answer(&enquiry.node);
                // It runs, and does not know what we think of it: the exchange makes it refute.
                self.sync_with(now, enquiry.addr);
            }
            Purpose::Challenge { .. } => self.ask_for_table(now, &enquiry.node),
            Purpose::Move { claim } => self.follow_to(now, &enquiry.node, &claim, true),
        }
    }

    /// The member answered, by whatever way: its name stays its own.
    pub(super) fn end_challenge(&mut self, now: Instant, node: &str) {
        let before = self.enquiries.len();
        self.enquiries.retain(|enquiry| !enquiry.challenges(node));
        if self.enquiries.len() < before {
            self.ask_for_table(now, node);
        }
    }

    /// It answers, and what it says of itself was not heard: its refutation, or where it is since a restart, if its name is
    /// claimed from another address while it still hears at the old one.
    pub(super) fn ask_for_table(&mut self, now: Instant, node: &str) {
        let Some(member) = self.table.get_mut(node) else { return };
        if member.asked_at.is_none_or(|at| now.since(at) >= ASK_AGAIN) {
            member.asked_at = Some(now);
            let addr = member.addr;
            self.sync_with(now, addr);
        }
    }
}

/// Whether this node is the one that the others know under its name. Whoever does pings it by that, all the time.
#[derive(Debug, Default)]
pub(super) struct OwnName {
    /// When another member pinged this node by its name.
    pinged_at: Option<Instant>,
    /// Another server was said to have the name, when and where.
    claimed: Option<(Instant, SocketAddr)>,
}

impl OwnName {
    /// By UDP or TCP.
    pub fn pinged(&mut self, now: Instant, ping: &Ping<'_>, own: &str) {
        if *ping.node == *own && *ping.source.node != *own {
            (self.pinged_at, self.claimed) = (Some(now), None);
        }
    }

    /// Counts only if this node is not known by it itself.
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
