//! One entry of the setting `join`, a target: where it leads, which member is there, and when to try it next.
//!
//! Operators put the same `join` list on every server, so an entry may mean this node, a known member, or a server that
//! is still missing. The difference matters, because the quorum rule counts the last kind as a missing voter.
//!
//! An *attempt* looks the name up, and then runs a *push/pull* with each address.

use core::net::SocketAddr;
use core::time::Duration;
use std::rc::Rc;

use super::JoinError;
use super::results::Results;
use crate::membership::table::MemberTable;
use crate::membership::{Member, ResolveId, Target};
use crate::rng::Rng;
use crate::time::Instant;

/// The pause between two attempts starts here and doubles up to `RETRY_MAX`.
pub(in crate::membership) const RETRY_MIN: Duration = Duration::from_secs(1);
const RETRY_MAX: Duration = Duration::from_mins(1);
/// By how much each pause varies at random, in either direction.
const RETRY_JITTER_PERCENT: u32 = 20;

/// The state of one target. It is retried for as long as no member is known to run there.
pub(in crate::membership) struct Join {
    /// The address or host name, as the setting has it.
    pub target: Target,

    // Where it leads.
    /// The literal address, or the result of the last successful lookup without this node's addresses.
    pub addrs: Vec<SocketAddr>,
    pub leads_to: LeadsTo,
    /// The name of the member there.
    member: Option<Rc<str>>,
    /// An operator has removed that member with `picored forget`. The target is not tried until a member runs there again.
    forgotten: bool,

    // The current or next attempt.
    pub phase: JoinPhase,
    /// The index in `addrs` at which the current attempt continues.
    pub next_addr: usize,
    /// The pause after the next failure.
    backoff: Duration,
    /// Whether the target was ever reached, and its last error.
    pub(super) results: Results,
}

/// Which servers a target stands for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::membership) enum LeadsTo {
    /// Other servers, as far as is known.
    Others,
    /// Only this node. The entry is never tried again.
    ThisNode,
    /// Only this node, but the name is not ours. It may be a round-robin name that returns one server at a time, so it
    /// is looked up again until another member is known.
    ThisNodeSoFar,
}

/// What the current attempt is doing.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::membership) enum JoinPhase {
    /// No attempt is running or planned.
    Idle,
    /// The next attempt is due at `until`.
    Waiting { until: Instant },
    /// The host name is being looked up.
    Resolving(ResolveId),
    /// A push/pull with one of the addresses is running.
    Exchanging,
}

/// A target that does not lead to this node, as the safety rules and `status` see it.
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
            results: Results::default(),
            member: None,
            forgotten: false,
        }
    }

    /// When the next attempt is due, or `None` if none is planned.
    pub fn next_try(&self) -> Option<Instant> {
        match self.phase {
            JoinPhase::Waiting { until } if !self.forgotten && self.leads_to != LeadsTo::ThisNode => {
                Some(until)
            }
            _ => None,
        }
    }

    /// Whether the next attempt would go to a server that has failed or was not reached before. A name that has never
    /// resolved does not count, because only a lookup can match it with its member.
    pub fn is_retry(&self) -> bool {
        self.backoff > RETRY_MIN && !self.addrs.is_empty()
    }

    /// Waits after a failure, each time for longer.
    pub fn back_off(&mut self, now: Instant, rng: &mut Rng) {
        self.phase = JoinPhase::Waiting { until: now + rng.jitter(self.backoff, RETRY_JITTER_PERCENT) };
        self.backoff = (self.backoff * 2).min(RETRY_MAX);
    }

    /// Waits briefly, because this node has no connection or lookup to spare.
    pub fn postpone(&mut self, now: Instant) {
        self.phase = JoinPhase::Waiting { until: now + RETRY_MIN };
    }

    /// Stops or resumes the attempts, depending on whether `member`, the one at this target, is running.
    pub fn review(&mut self, now: Instant, member: Option<&Member>, own_name: &str, rng: &mut Rng) {
        if let Some(member) = member.filter(|m| *m.name != *own_name) {
            self.member = Some(member.name.clone());
        }
        if self.leads_to == LeadsTo::ThisNode || member.is_some_and(Member::is_known_to_run) {
            self.stop_trying();
        } else if self.phase == JoinPhase::Idle {
            self.back_off(now, rng);
        }
    }

    /// Records the target as reached, and cancels the planned attempt. One that is already running goes on.
    fn stop_trying(&mut self) {
        self.results.record_running_member();
        self.forgotten = false;
        self.backoff = RETRY_MIN;
        if let JoinPhase::Waiting { .. } = self.phase {
            self.phase = JoinPhase::Idle;
        }
    }

    /// Removes the address that was just tried, because it has turned out to be this node's.
    pub fn remove_own_address(&mut self, own: SocketAddr) {
        self.addrs.retain(|addr| *addr != own);
        // The later addresses have moved up by one.
        self.next_addr = self.next_addr.saturating_sub(1);
        if self.addrs.is_empty() {
            self.leads_to = LeadsTo::ThisNode;
        }
    }

    /// Stops the attempts, because an operator has removed the member at `addr` with `picored forget`. A target that
    /// also has other addresses is still tried.
    pub fn forget(&mut self, addr: SocketAddr) {
        self.forgotten |= !self.addrs.is_empty() && self.addrs.iter().all(|known| *known == addr);
    }

    /// If the last attempt on a host name has failed, returns the member that has this name, with or without its
    /// domain. `own` is this node's name, which never matches. The member may be reachable at another address, or DNS
    /// may be down. Without the match, that server would count as two voters, one of them always missing.
    pub fn member_by_name<'t>(&self, table: &'t MemberTable, own: &str) -> Option<&'t Member> {
        let Target::Name { host, port } = &self.target else { return None };
        let short = host.split('.').next().unwrap_or_default();
        let member = table.get(host).or_else(|| table.get(short));
        member.filter(|m| self.results.error().is_some() && m.addr.port() == *port && *m.name != *own)
    }

    /// Whether the entry stands for another server that belongs to the cluster.
    fn is_expected(&self) -> bool {
        self.leads_to == LeadsTo::Others && !self.forgotten
    }

    /// Whether the entry stands for another server, and this process has never reached it.
    pub fn is_missing(&self) -> bool {
        self.is_expected() && !self.results.reached
    }

    /// Whether this is a host name that has resolved to another server or matches a member.
    pub fn is_known_name(&self) -> bool {
        matches!(self.target, Target::Name { .. }) && (!self.addrs.is_empty() || self.member.is_some())
    }

    /// The target as the safety rules see it. It is `None` if no other server is expected there, or if that server has
    /// answered and is a member under another address.
    pub fn entry(&self) -> Option<JoinEntry<'_>> {
        let advertises_another_address = self.results.reached && self.member.is_none();
        if !self.is_expected() || advertises_another_address {
            return None;
        }
        Some(JoinEntry {
            target: &self.target,
            member: self.member.as_deref(),
            addrs: &self.addrs,
            error: self.results.error(),
        })
    }
}
