//! Finds the cluster, by contacting the servers in the setting `join` and the members from the state file.
//!
//! A *target* is an entry of `join`: an address or a host name. To join it is to exchange member lists with it over TCP.
//! It is tried again whenever no member is known to run there. This file keeps the list of targets, matches them with
//! the members, and decides which attempts are due.
//!
//! - `target`, `results`: the state of one target, and what its attempts have shown
//! - `attempt`: one attempt to join a target
//! - `error`: why an attempt failed

mod attempt;
mod error;
mod results;
mod target;

use core::net::SocketAddr;
use core::time::Duration;

use super::sync::SyncCause;
use super::{Changeable, Config, Member, Membership, Target};
use crate::limits;
use crate::time::{Instant, earliest};
use target::{Join, JoinPhase, LeadsTo};

pub use attempt::THIS_MACHINE;
pub(super) use attempt::{IS_SELF, is_own_name, other_addrs};
pub use error::JoinError;
pub use target::JoinEntry;
pub(super) use target::RETRY_MIN;

/// The servers that this node tries to contact.
pub(super) struct Joins {
    /// The state of each entry of the setting `join`, in the setting's order.
    pub targets: Vec<Join>,
    /// Each address of a target, with the target's index, sorted. [`Joins::index_addresses`] must follow every change of
    /// the addresses.
    by_address: Vec<(SocketAddr, usize)>,
    schedule: Schedule,
    /// Addresses from the state file that have not been tried yet. Each is tried once.
    pub restored: Vec<SocketAddr>,
    /// When to contact the first addresses in `restored`. That happens at the first timeout after the state file was
    /// read, and not while it is read. The agent can then first update this node's tags, which depend on the restored
    /// members.
    pub rejoin_at: Option<Instant>,
    /// A member or a target changed during this input, so [`Membership::review_joins`] must run.
    pub needs_review: bool,
}

impl Joins {
    pub fn new(config: &Config, now: Instant) -> Self {
        let targets = config.join.iter().map(|target| Join::new(target.clone(), config.advertise, now));
        let mut joins = Self {
            targets: targets.collect(),
            by_address: Vec::new(),
            schedule: Schedule::default(),
            restored: Vec::new(),
            rejoin_at: None,
            needs_review: true,
        };
        joins.index_addresses();
        joins
    }

    pub fn deadlines(&self) -> impl Iterator<Item = Instant> {
        self.schedule.next_at.into_iter().chain(self.rejoin_at)
    }

    /// Whether any target is `addr`, or has resolved to it.
    pub fn has_target_at(&self, addr: SocketAddr) -> bool {
        self.targets_at(addr).next().is_some()
    }

    /// The indexes of the targets that have the address `addr`.
    fn targets_at(&self, addr: SocketAddr) -> impl Iterator<Item = usize> {
        let first = self.by_address.partition_point(|(known, _)| *known < addr);
        self.by_address[first..].iter().take_while(move |(known, _)| *known == addr).map(|&(_, index)| index)
    }

    fn index_addresses(&mut self) {
        self.by_address.clear();
        for (index, join) in self.targets.iter().enumerate() {
            self.by_address.extend(join.addrs.iter().map(|addr| (*addr, index)));
        }
        self.by_address.sort_unstable();
    }

    /// Returns, for each target, a member at one of its addresses.
    fn members_by_address<'m>(&self, members: &'m [Member]) -> Vec<Option<&'m Member>> {
        let mut found = vec![None; self.targets.len()];
        for member in members {
            for index in self.targets_at(member.addr) {
                found[index] = prefer_running(found[index], Some(member));
            }
        }
        found
    }
}

impl Membership {
    /// Starts the attempts that are due.
    pub(super) fn join_when_due(&mut self, now: Instant) {
        if self.leaving.is_none() {
            self.start_rejoining(now);
            self.start_due_attempts(now);
        }
    }

    /// Matches targets with members, and retries the targets at which no member is known to run. A server that answers
    /// at the target but advertises another address never matches. It is retried forever, which costs one exchange of
    /// member lists a minute.
    pub(super) fn review_joins(&mut self, now: Instant) {
        let by_address = self.joins.members_by_address(self.table.members());
        let knows_somebody = self.knows_somebody();
        for (join, by_address) in self.joins.targets.iter_mut().zip(by_address) {
            // A name that has so far resolved only to this node was looked up again in order to find the cluster. Once
            // another member is known, that is no longer needed.
            if knows_somebody && join.leads_to == LeadsTo::ThisNodeSoFar {
                join.leads_to = LeadsTo::ThisNode;
            }
            let member = prefer_running(by_address, join.member_by_name(&self.table, &self.config.node));
            join.review(now, member, &self.config.node, &mut self.rng);
        }
        self.plan_attempts();
    }

    /// Returns the entries of `join` that stand for other servers. Two kinds are omitted. One is an entry whose member
    /// an operator has removed with `picored forget`. The other is an entry whose server has answered but advertises
    /// another address: that server is already in the member table, and would count twice.
    pub fn join_entries(&self) -> impl Iterator<Item = JoinEntry<'_>> {
        self.joins.targets.iter().filter_map(Join::entry)
    }

    /// Whether every join target was reached at least once, and every running member from the state file has since been
    /// confirmed as alive, or has failed.
    pub fn is_joined(&self) -> bool {
        !self.joins.targets.iter().any(Join::is_missing) && !self.table.members().iter().any(is_unheard)
    }

    /// Applies new settings. Existing join targets keep their state, and new ones are tried at once.
    pub fn reconfigure(&mut self, now: Instant, changes: Changeable) {
        self.begin_input(now);
        let Changeable { join, members, allow, forget_after } = changes;
        self.replace_targets(now, &join);
        self.config.join = join;
        self.config.members = members;
        self.config.allow = allow;
        self.config.forget_after = forget_after;
        self.joins.needs_review = true;
        self.finish_input(now);
    }

    /// Replaces the list of targets. One that is in both the old and the new list keeps its state.
    fn replace_targets(&mut self, now: Instant, targets: &[Target]) {
        // A target that stays is taken out of this list, which leaves `None` in its place.
        let mut old: Vec<Option<Join>> =
            core::mem::take(&mut self.joins.targets).into_iter().map(Some).collect();
        let mut new_indexes = vec![None; old.len()];

        for (new_index, target) in targets.iter().enumerate() {
            let mut kept = None;
            if let Some(old_index) =
                old.iter().position(|join| matches!(join, Some(join) if join.target == *target))
            {
                new_indexes[old_index] = Some(new_index);
                kept = old[old_index].take();
            }
            let join = kept.unwrap_or_else(|| Join::new(target.clone(), self.config.advertise, now));
            self.joins.targets.push(join);
        }
        self.joins.index_addresses();
        // Running exchanges refer to their target by its index.
        self.streams.renumber_targets(|old_index| new_indexes.get(old_index).copied().flatten());
    }
}

/// Returns whichever of `a` and `b` is known to run. If both or neither are, returns `a`, or `b` if `a` is `None`.
fn prefer_running<'m>(a: Option<&'m Member>, b: Option<&'m Member>) -> Option<&'m Member> {
    a.into_iter().chain(b).find(|member| member.is_known_to_run()).or(a).or(b)
}

/// The most targets that wait for a retry without being paced.
const UNPACED_MAX: usize = 8;
/// The pause between two paced retries.
const PACE: Duration = Duration::from_secs(10);

/// What [`Membership::plan_attempts`] has found.
#[derive(Default)]
struct Schedule {
    /// When the next attempt is due.
    pub next_at: Option<Instant>,
    /// The index of the only target that may be retried next. It is `None` unless the retries are paced.
    next_retry: Option<usize>,
    /// When the last retry began.
    retried_at: Instant,
}

/// Decides which attempts to join a target are due.
///
/// Each target has its own time for the next attempt. But in a large cluster many servers may be missing, and every node
/// would keep trying each of them. So a node that knows a peer *paces* its retries once there are many. Nothing is lost by
/// that: a missing server joins by itself when it starts, and the pings of failed members end a network split.
impl Joins {
    /// When the next attempt on the target at `index` is due, if one is planned.
    fn due_at(&self, index: usize) -> Option<Instant> {
        let join = &self.targets[index];
        let own_time = join.next_try()?;
        match self.schedule.next_retry {
            Some(next) if next == index => Some(own_time.max(self.schedule.retried_at + PACE)),
            Some(_) if join.is_retry() => None,
            _ => Some(own_time),
        }
    }
}

impl Membership {
    /// Updates the schedule. Call it after a target has changed.
    pub(in crate::membership) fn plan_attempts(&mut self) {
        let targets = self.joins.targets.iter().enumerate();
        let retries = targets.filter(|(_, join)| join.is_retry() && join.next_try().is_some());
        let is_paced = retries.clone().count() > UNPACED_MAX && self.knows_somebody();
        // The target that has been due for the longest goes first, so all take turns.
        let first = retries.min_by_key(|(_, join)| join.next_try()).map(|(index, _)| index);

        let joins = &mut self.joins;
        joins.schedule.next_retry = if is_paced { first } else { None };
        joins.schedule.next_at = earliest((0..joins.targets.len()).map(|index| joins.due_at(index)));
    }

    /// Starts an attempt for each target that is due, or postpones it if too many are running.
    fn start_due_attempts(&mut self, now: Instant) {
        if self.joins.schedule.next_at.is_none_or(|at| now < at) {
            return;
        }
        let count = self.joins.targets.len();
        let mut running =
            self.joins.targets.iter().filter(|join| join.phase == JoinPhase::Exchanging).count();
        // Start at a random target, or all nodes would ask the same servers, and dead ones would delay the rest.
        let first = if count > limits::JOINS_MAX { self.rng.below(count) } else { 0 };

        for index in (first..count).chain(0..first) {
            if self.joins.due_at(index).is_none_or(|at| now < at) {
                continue;
            }
            if self.joins.targets[index].is_retry() {
                self.joins.schedule.retried_at = now;
            }
            if running < limits::JOINS_MAX {
                self.start_attempt(now, index);
            } else {
                self.joins.targets[index].postpone(now);
            }
            if self.joins.targets[index].phase == JoinPhase::Exchanging {
                running += 1;
            }
        }
        self.plan_attempts();
    }
}

/// How many members from the state file are contacted at once. One reply lists all the others.
const REJOINS_AT_ONCE: usize = 2;

/// After a restart, contacts the members that were running according to the state file.
///
/// Such a member is unheard until it answers or a peer reports it alive. This node exchanges member lists with two of them
/// at a time, and tries each address once.
impl Membership {
    /// Contacts the first members. It does so once after the state file was restored, and nothing on later calls.
    fn start_rejoining(&mut self, now: Instant) {
        if self.joins.rejoin_at.is_some() {
            self.joins.rejoin_at = None;
            for _ in 0..REJOINS_AT_ONCE {
                self.rejoin_next(now);
            }
        }
    }

    /// Contacts the next member that is still unheard.
    pub(in crate::membership) fn rejoin_next(&mut self, now: Instant) {
        if self.leaving.is_some() {
            return;
        }
        // `restored` has the addresses from the state file that have not been tried yet.
        while let Some(to) = self.joins.restored.pop() {
            if self.table.members().iter().any(|member| member.addr == to && is_unheard(member)) {
                self.push_pull(now, to, SyncCause::Restored);
                return;
            }
        }
    }
}

/// Whether the member was running according to the state file, and has not been heard since.
fn is_unheard(member: &Member) -> bool {
    !member.heard && member.state.is_running()
}
