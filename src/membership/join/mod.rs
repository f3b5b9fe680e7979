//! Finds the cluster, by contacting the servers in the setting `join` and the members from the state file.
//!
//! A *target* is an entry of `join`: an address or a host name. To join it is to exchange member lists with it over TCP.
//! It is tried again whenever no member is known to run there. This file keeps the list of targets, and matches them with
//! the members.
//!
//! - `target`, `results`: the state of one target, and what its attempts have shown
//! - `schedule`: which attempts are due
//! - `attempt`: one attempt to join a target
//! - `lookup`: whether a host name means this node or other servers
//! - `reply`: whether the peer's member list counts as a join
//! - `rejoin`: contacts the members from the state file
//! - `error`: why an attempt failed

mod attempt;
mod error;
mod lookup;
mod rejoin;
mod reply;
mod results;
mod schedule;
mod target;

use core::net::SocketAddr;

use super::{Changeable, Config, Member, Membership, Target};
use crate::time::Instant;
pub use error::JoinError;
pub use lookup::THIS_MACHINE;
pub(super) use lookup::{is_own_name, other_addrs};
pub(super) use reply::IS_SELF;
use schedule::Schedule;
pub use target::JoinEntry;
pub(super) use target::RETRY_MIN;
use target::{Join, LeadsTo};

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
        !self.joins.targets.iter().any(Join::is_missing)
            && !self.table.members().iter().any(rejoin::is_unheard)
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
