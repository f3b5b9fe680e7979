//! One entry of `join`: where it leads, which member is there, and when to try it next.
//!
//! Operators put the same `join` list on every server, and an entry without a known member counts as a missing voter.
//! So most of this file decides whether an entry means this node, a known member, or a server that is still missing.
//!
//! An entry, or *target*, is an address or a host name. An *attempt* looks the name up, and then exchanges member lists
//! with each of its addresses over TCP. That exchange is called a *push/pull*.

use core::net::{IpAddr, Ipv4Addr, SocketAddr};
use core::time::Duration;
use std::rc::Rc;

use super::config::{Config, Target};
use super::event::ResolveId;
use super::member::{Member, MemberTable};
use crate::limits;
use crate::rng::Rng;
use crate::time::Instant;

/// The pause between two attempts starts here and doubles up to `RETRY_MAX`.
pub(super) const RETRY_MIN: Duration = Duration::from_secs(1);
const RETRY_MAX: Duration = Duration::from_secs(60);
const RETRY_JITTER_PERCENT: u32 = 20;

/// A marker in the result of a lookup: the name is this machine's, and so are the addresses before the marker.
pub const THIS_MACHINE: IpAddr = IpAddr::V4(Ipv4Addr::UNSPECIFIED);

/// An entry of `join` that does not lead to this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct JoinEntry<'a> {
    pub target: &'a Target,
    /// The member at this target, if known.
    pub member: Option<&'a str>,
    /// The literal address, or the result of the last successful lookup.
    pub addrs: &'a [SocketAddr],
    /// Why the last attempt failed.
    pub error: Option<&'a JoinError>,
}

/// Why a push/pull or a lookup failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JoinError {
    pub text: Box<str>,
    /// The peer took the request, and then hung up or gave a wrong answer. memberlist does that on a wrong label.
    pub is_refusal: bool,
}

impl JoinError {
    pub(super) fn new(text: &str) -> Self {
        Self { text: text.into(), is_refusal: false }
    }

    pub(super) fn refusal(reason: &str) -> Self {
        Self { text: format!("it is reachable, but {reason}").into(), is_refusal: true }
    }
}

/// The state of one entry. It is retried for as long as no member is known to run there.
pub(super) struct Join {
    pub target: Target,
    /// The literal address, or the result of the last successful lookup without this node's addresses.
    pub addrs: Vec<SocketAddr>,
    pub leads_to: LeadsTo,
    pub phase: JoinPhase,
    /// The index in `addrs` at which the current attempt continues.
    pub next_addr: usize,
    backoff: Duration,
    /// The target was reached at least once since this process started.
    reached: bool,
    /// The addresses whose last push/pull succeeded.
    answered: Vec<SocketAddr>,
    /// The last error and its address. A failed lookup has no address.
    error: Option<(Option<SocketAddr>, JoinError)>,
    member: Option<Rc<str>>,
    /// An operator forgot the member there. The target is not tried until a member runs there again.
    forgotten: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum LeadsTo {
    /// Other servers, as far as is known.
    Others,
    /// Only this node. The entry is never tried again.
    ThisNode,
    /// Only this node, but the name is not ours. It may be a round-robin name that returns one server at a time, so it
    /// is looked up again until another member is known.
    ThisNodeSoFar,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum JoinPhase {
    Idle,
    Waiting {
        until: Instant,
    },
    Resolving(ResolveId),
    /// A push/pull with one of the addresses is running.
    Exchanging,
}

impl Join {
    /// `own` is this node's advertised address. The first attempt is due at once.
    pub fn new(target: Target, own: SocketAddr, now: Instant) -> Self {
        Self {
            addrs: target.addr().into_iter().collect(),
            leads_to: if target == Target::Addr(own) { LeadsTo::ThisNode } else { LeadsTo::Others },
            target,
            phase: JoinPhase::Waiting { until: now },
            next_addr: 0,
            backoff: RETRY_MIN,
            reached: false,
            answered: Vec::new(),
            error: None,
            member: None,
            forgotten: false,
        }
    }

    pub fn next_try(&self) -> Option<Instant> {
        match self.phase {
            JoinPhase::Waiting { until } if !self.forgotten && self.leads_to != LeadsTo::ThisNode => {
                Some(until)
            }
            _ => None,
        }
    }

    pub fn back_off(&mut self, now: Instant, rng: &mut Rng) {
        self.phase = JoinPhase::Waiting { until: now + rng.jitter(self.backoff, RETRY_JITTER_PERCENT) };
        self.backoff = (self.backoff * 2).min(RETRY_MAX);
    }

    /// Whether the entry stands for another server that belongs to the cluster.
    fn is_expected(&self) -> bool {
        self.leads_to == LeadsTo::Others && !self.forgotten
    }

    pub fn is_missing(&self) -> bool {
        self.is_expected() && !self.reached
    }

    /// Whether this is a host name that has resolved to another server or matches a member.
    pub fn is_known_name(&self) -> bool {
        matches!(self.target, Target::Name { .. }) && (!self.addrs.is_empty() || self.member.is_some())
    }

    pub fn entry(&self) -> Option<JoinEntry<'_>> {
        let advertises_another_address = self.reached && self.member.is_none();
        if !self.is_expected() || advertises_another_address {
            return None;
        }
        Some(JoinEntry {
            target: &self.target,
            member: self.member.as_deref(),
            addrs: &self.addrs,
            error: self.error.as_ref().map(|(_, error)| error),
        })
    }

    /// Records the result of a push/pull with `peer`. Returns true if both this one and the previous one succeeded.
    pub fn record_exchange(&mut self, peer: SocketAddr, error: Option<JoinError>) -> bool {
        let answered_before = self.answered.contains(&peer);
        self.answered.retain(|addr| *addr != peer && self.addrs.contains(addr));
        if let Some(error) = error {
            self.record_error(Some(peer), error);
            return false;
        }
        self.error = None;
        self.answered.push(peer);
        self.reached = true;
        answered_before
    }

    /// Stores `error`, unless that would hide the more useful fact that another address answers and refuses us.
    pub fn record_error(&mut self, at: Option<SocketAddr>, error: JoinError) {
        let another_refuses = matches!(&self.error, Some((Some(addr), before))
            if before.is_refusal && Some(*addr) != at && self.addrs.contains(addr));
        if error.is_refusal || !another_refuses {
            self.error = Some((at, error));
        }
    }

    /// The address that was just tried turned out to be this node's.
    pub fn remove_own_address(&mut self, own: SocketAddr) {
        self.addrs.retain(|addr| *addr != own);
        self.next_addr = self.next_addr.saturating_sub(1);
        if self.addrs.is_empty() {
            self.leads_to = LeadsTo::ThisNode;
        }
    }

    /// An operator forgot the member at `addr`. A target that also has other addresses is still tried.
    pub fn forget(&mut self, addr: SocketAddr) {
        self.forgotten |= !self.addrs.is_empty() && self.addrs.iter().all(|known| *known == addr);
    }

    /// Matches a failing host name with the member of that name. The member may be reachable at another address, or DNS
    /// may be down. Without the match, that server would count as two voters, one of them always missing.
    pub fn member_by_name<'t>(&self, table: &'t MemberTable, own: &str) -> Option<&'t Member> {
        let Target::Name { host, port } = &self.target else { return None };
        let short = host.split('.').next().unwrap_or_default();
        let member = table.get(host).or_else(|| table.get(short));
        member.filter(|m| self.error.is_some() && m.addr.port() == *port && *m.name != *own)
    }

    /// Stops or resumes the attempts, depending on whether `member`, the one at this target, is running.
    pub fn review(&mut self, now: Instant, member: Option<&Member>, own: &str, rng: &mut Rng) {
        if let Some(member) = member.filter(|m| *m.name != *own) {
            self.member = Some(member.name.clone());
        }
        if self.leads_to == LeadsTo::ThisNode || member.is_some_and(Member::is_known_to_run) {
            self.reached = true;
            self.forgotten = false;
            self.backoff = RETRY_MIN;
            // An earlier refusal must not be blamed when the member fails.
            if let Some((_, error)) = &mut self.error {
                error.is_refusal = false;
            }
            if let JoinPhase::Waiting { .. } = self.phase {
                self.phase = JoinPhase::Idle;
            }
        } else if self.phase == JoinPhase::Idle {
            self.back_off(now, rng);
        }
    }
}

/// Whether `target` has this node's name and port.
pub(super) fn is_own_name(target: &Target, config: &Config) -> bool {
    matches!(target, Target::Name { host, port }
        if *port == config.advertise.port() && host.eq_ignore_ascii_case(&config.node))
}

/// Whether `addr` is a loopback alias of `own`. Debian resolves a machine's own name to 127.0.1.1.
pub(super) fn is_own_loopback(addr: SocketAddr, own: SocketAddr) -> bool {
    addr.ip().is_loopback() && addr.port() == own.port() && !own.ip().is_loopback()
}

/// Removes this node's addresses from the result of a lookup. One name may stand for all servers.
pub(super) fn other_addrs(addresses: &[IpAddr], port: u16, own: SocketAddr) -> Vec<SocketAddr> {
    // The addresses before the marker are this machine's. With another port, they may still lead to another node.
    let marker = addresses.iter().position(|ip| *ip == THIS_MACHINE);
    let ours = if port == own.port() { marker.unwrap_or(0) } else { 0 };
    let all = addresses.iter().skip(ours).filter(|ip| **ip != THIS_MACHINE);
    let all = all.map(|ip| SocketAddr::new(ip.to_canonical(), port));
    all.filter(|addr| *addr != own && !is_own_loopback(*addr, own)).take(limits::MEMBERS_MAX).collect()
}
