//! Tracks the voters of the quorum rule. Each node keeps its own list.
//!
//! At first, every node that is in the configuration or the member list votes. Once the same majority has been alive for
//! [`STABLE`], its members become the voters. Quorum therefore survives servers that fail one by one, but not many that
//! vanish at once. If two of five fail, the other three are the only voters a minute later, and can lose one more. If three
//! of five fail together, the other two have no majority, and all five keep their votes.
//!
//! `view` is the input, and `name_list` has the sorted lists.

mod name_list;
mod view;
mod votes;

use core::time::Duration;
use std::rc::Rc;

use serde::Serialize;

use crate::collections::sorted_set;
use crate::encoding::json::objects;
use crate::encoding::packed::packed;
use crate::limits::TOMBSTONES_MAX;
use crate::time::{Instant, earliest};
use name_list::{Names, has, insert, remove, without};

pub use view::{View, Voter};
pub use votes::Votes;

/// How long the same majority must be alive before it replaces the voters.
pub const STABLE: Duration = Duration::from_mins(1);
/// The shorter wait when only new members are added. Without it, a rolling reboot makes the nodes' lists diverge until two
/// healthy nodes each see only half of their voters.
pub const STABLE_GROWING: Duration = Duration::from_secs(30);

/// In a pool, the same majority may never last for [`STABLE`]. There a member also loses its vote once it has been failed for
/// this long, if any majority has lasted as long. That is long enough for gossip to suspect the other side of a split.
pub const POOL_RENEWAL: Duration = Duration::from_mins(5);

/// This node's list of voters, and what it needs to keep that list current.
#[derive(Debug, Default)]
pub struct Voters {
    /// The nodes that have a vote. It is `None` until the first stable majority, and all expected or known nodes vote until
    /// then.
    voters: Option<Names>,
    /// The nodes that were ever seen alive.
    seen: Names,
    /// The nodes that left, or were removed from the member list, while `voters` was `None`. They do not vote, even if
    /// the configuration still names them.
    dropped: Names,
    /// The live nodes.
    alive: Names,
    /// The live nodes that have been away, and wait for a majority to give them their votes back.
    returned: Vec<Rc<str>>,
    /// Since when the same nodes have been alive, and those that are not suspected have been a majority. It is `None`
    /// without such a majority.
    stable_since: Option<Instant>,
    /// Since when the unsuspected voters have been a majority, or a peer in a pool has had a quorum.
    majority_since: Option<Instant>,
    /// When the voters change next, if nothing else happens.
    next_change_at: Option<Instant>,
}

objects! {
    /// The voters in the state file.
    #[derive(Clone, Debug, PartialEq, Serialize)]
    pub struct Saved {
        pub voters: Option<Names>,
        pub seen: Names,
    }
}

packed! {
    struct Saved { voters, seen }
}

impl Voters {
    /// Updates the voters and counts the votes.
    pub fn update(&mut self, now: Instant, view: &View<'_>) -> Votes {
        self.update_dropped(view);
        let next_transfer = self.transfer_votes(now, view);
        if let Some(voters) = &mut self.voters {
            insert(voters, view.me, None);
        }
        self.update_alive(view);

        let mut votes = self.count(view);
        if votes.has_unsuspected_majority() && !self.returned.is_empty() {
            for name in core::mem::take(&mut self.returned) {
                self.give_vote_back(&name);
            }
            votes = self.count(view);
        }
        // The wait for a stable majority runs only while the majority holds without the suspects. A suspect may be on the
        // other side of a partition, and a suspicion can last longer than `STABLE`.
        self.stable_since = self.stable_since.or(Some(now)).filter(|_| votes.has_unsuspected_majority());
        let wait = self.wait_before_change();
        if self.is_change_due(now, wait, view) {
            self.voters = Some(self.alive.clone());
            self.dropped = Names::default();
            votes = self.count(view);
        }
        // A member that was off for long may have only voters that are gone, so it relies on a peer's quorum. A half does
        // not, because its nodes may act, and would turn each other into a majority.
        let has_majority = self.stable_since.is_some() || (view.has_acting_peer && !votes.is_half());
        self.majority_since = self.majority_since.or(Some(now)).filter(|_| has_majority);
        if view.is_pool && self.majority_since.is_some_and(|since| now.since(since) >= POOL_RENEWAL) {
            self.renew(now, view);
            votes = self.count(view);
        }

        self.forget_unknown(view);
        self.share_equal_lists();

        let is_change_pending = self.voters.as_ref() != Some(&self.alive);
        let change_at =
            self.stable_since.map(|since| since + wait).filter(|&at| is_change_pending && at > now);
        self.next_change_at = earliest([change_at, next_transfer]);
        votes
    }

    /// Takes the votes from the members that have left. This node keeps its own when it leaves, because the next process
    /// restores the list.
    ///
    /// A member that has come back is one of the initial voters again, even if this node has only heard that it has failed
    /// since. It may be running on the other side of a split.
    fn update_dropped(&mut self, view: &View<'_>) {
        for member in view.members {
            if member.left && **member.name != *view.me {
                self.drop(member.name);
            } else if !self.dropped.is_empty() && member.replaced_by.is_none() {
                remove(&mut self.dropped, member.name);
            }
        }
    }

    /// Lets a node vote again that has been away. Call it only while the unsuspected voters are a majority, so that no
    /// other part of the cluster has a quorum. A node that was never seen must wait for [`STABLE_GROWING`] instead,
    /// or short-lived names would pile up as missing voters.
    ///
    /// Suppose that seven servers were split into four and three, and the four became the voters. The split heals, and
    /// another follows. If the three still had no vote, two of the four could take themselves for half of the cluster.
    pub fn give_vote_back(&mut self, name: &str) {
        if let Some(voters) = &mut self.voters
            && has(&self.seen, name)
        {
            insert(voters, name, None);
        }
    }

    /// Gives each live member a vote, and takes it from those that have been failed for [`POOL_RENEWAL`].
    fn renew(&mut self, now: Instant, view: &View<'_>) {
        let is_recent = |member: &Voter<'_>| !member.left && now.since(member.since) < POOL_RENEWAL;
        let keeps_vote = |member: &Voter<'_>| {
            is_recent(member) && self.has_vote(member.name) && has(&self.seen, member.name)
        };
        let voters = view.members.iter().filter(|member| member.alive || keeps_vote(member));
        let names = voters.map(|member| member.name);
        if self.voters.as_ref().is_none_or(|old| !names.clone().eq(old.iter())) {
            self.voters = Some(Rc::new(names.cloned().collect()));
        }
        self.dropped = Names::default();
    }

    /// How long the same majority must be alive before it becomes the voters.
    fn wait_before_change(&self) -> Duration {
        let are_all_voters_alive =
            self.voters.as_ref().is_some_and(|voters| without(voters, &**self.alive).next().is_none());
        if are_all_voters_alive { STABLE_GROWING } else { STABLE }
    }

    /// Whether the live nodes replace the voters now.
    fn is_change_due(&self, now: Instant, wait: Duration, view: &View<'_>) -> bool {
        let is_stable = self.stable_since.is_some_and(|since| now.since(since) >= wait);
        // The first list of voters is not made while a handler's very first run still waits for the expected servers.
        let may_change = self.voters.is_some() || view.first_run_done;
        is_stable && may_change && self.voters.as_ref() != Some(&self.alive)
    }

    /// Updates the list of live nodes. Each of them is added to `seen`. Those that are back without a vote go into
    /// `returned`.
    fn update_alive(&mut self, view: &View<'_>) {
        debug_assert!(view.members.is_sorted_by_key(|member| member.name));
        let alive = view.members.iter().filter(|member| member.alive).map(|member| member.name);
        if !alive.clone().eq(self.alive.iter()) {
            let before = core::mem::replace(&mut self.alive, Rc::new(alive.cloned().collect()));
            self.stable_since = None;

            self.returned.retain(|name| has(&self.alive, name));
            for name in without(&self.alive, &**before) {
                // A pool may never be stable, so its new members do not wait either.
                if (view.is_pool || has(&self.seen, name)) && !self.has_vote(name) {
                    self.returned.push(name.clone());
                }
            }
        }

        let new: Vec<Rc<str>> = without(&self.alive, &**self.seen).cloned().collect();
        for name in &new {
            insert(&mut self.seen, name, Some(name));
        }
    }

    /// Passes a failed member's vote to a live member that has had the same address for [`STABLE`], as after a server
    /// was renamed. Returns when the next transfer is due.
    ///
    /// Without this, renaming both servers of a pair would lose the majority forever. A member that already votes
    /// inherits nothing. Otherwise two nodes that advertise one address by mistake would each take the other's vote,
    /// and become the only voter.
    fn transfer_votes(&mut self, now: Instant, view: &View<'_>) -> Option<Instant> {
        let mut next_transfer = None;
        for &Voter { name: old, replaced_by, .. } in view.members {
            let Some((new, since)) = replaced_by else { continue };
            // Whether a node has a vote, or `None` while there is no list of voters yet.
            let votes = |name| self.voters.as_ref().map(|voters| has(voters, name));
            // Nothing passes to this node or to a voter, or from a member that has no vote.
            if **new == *view.me || votes(new) == Some(true) || votes(old) == Some(false) {
                continue;
            }
            let at = since + STABLE;
            if at > now {
                next_transfer = earliest([next_transfer, Some(at)]);
                continue;
            }
            self.drop(old);
            if let Some(voters) = &mut self.voters {
                insert(voters, new, Some(new));
            }
        }
        next_transfer
    }

    /// Removes the names from `seen` that no longer matter, so that short-lived names do not accumulate. A name stays
    /// if it is a member, a voter, in the configuration, or published.
    fn forget_unknown(&mut self, view: &View<'_>) {
        let votes = |name: &str| self.voters.as_ref().is_some_and(|voters| has(voters, name));
        let is_expected = |name: &str| view.expected.iter().any(|expected| **expected == *name);
        let unknown = without(&self.seen, view.members.iter().map(|member| member.name));
        let unknown = unknown.filter(|name| !votes(name) && !is_expected(name));
        let unknown: Vec<Rc<str>> = unknown.filter(|name| !(view.is_published)(name)).cloned().collect();
        for name in &unknown {
            remove(&mut self.seen, name);
        }
    }

    /// Lets `voters` and `seen` use the allocation of `alive` if they have the same names.
    fn share_equal_lists(&mut self) {
        for names in self.voters.iter_mut().chain([&mut self.seen]) {
            if *names == self.alive {
                *names = self.alive.clone();
            }
        }
    }

    /// Removes the vote of a node that left or was forgotten.
    pub fn drop(&mut self, name: &str) {
        match &mut self.voters {
            Some(voters) => remove(voters, name),
            None if self.dropped.len() < TOMBSTONES_MAX => insert(&mut self.dropped, name, None),
            None => {}
        }
    }

    /// Restarts the wait for a stable majority. Call it after this node has stalled or shown another fault of its own,
    /// because what it saw meanwhile is unreliable.
    pub fn reset_stability(&mut self, now: Instant) {
        self.stable_since = self.stable_since.map(|_| now);
        self.majority_since = None;
    }

    pub fn has_vote(&self, name: &str) -> bool {
        self.voters.as_ref().is_none_or(|voters| has(voters, name))
    }

    pub fn was_seen_alive(&self, name: &str) -> bool {
        has(&self.seen, name)
    }

    pub fn next_deadline(&self) -> Option<Instant> {
        self.next_change_at
    }

    /// Restores the voters from the state file. An empty list is ignored, because it could never have a majority.
    pub fn restore(saved: Saved) -> Self {
        let shared = |names: Names| Rc::new(sorted_set(names.to_vec()));
        let voters = saved.voters.filter(|names| !names.is_empty()).map(shared);
        Self { voters, seen: shared(saved.seen), ..Self::default() }
    }

    pub fn saved(&self) -> Saved {
        Saved { voters: self.voters.clone(), seen: self.seen.clone() }
    }
}

/// Counts how many of the voters are alive.
///
/// Until a majority has been stable for the first time, every expected or known node votes. These are the *initial
/// voters*. They include each entry of the setting `join` at which no member is known. Such an entry votes under its
/// address or host name, and counts as missing.
impl Voters {
    /// Counts the votes. `self.seen` has the nodes that were ever seen alive, and `without` is the difference of two
    /// lists.
    fn count(&self, view: &View<'_>) -> Votes {
        let voters = self.voters.clone().unwrap_or_else(|| self.initial_voters(view));
        let missing: Vec<Rc<str>> = without(&voters, &**self.alive).cloned().collect();
        // A handler's very first run waits for the nodes that were never seen. Until that run is done, all initial
        // voters count for this, because an unseen node may have lost its vote before any handler was configured.
        let awaited = if view.first_run_done { voters.clone() } else { self.initial_voters(view) };
        let suspects = view
            .members
            .iter()
            .filter(|member| member.alive && member.suspect && has(&voters, member.name))
            .count();
        // The voter whose name sorts first, if it is missing. It breaks the tie between two halves of the cluster.
        let lowest_missing = missing.first().filter(|&name| voters.first() == Some(name));
        Votes {
            alive: voters.len().saturating_sub(missing.len()),
            suspects,
            voters: voters.len(),
            lacks_own_vote: !has(&voters, view.me),
            // In a pool, some servers are always off.
            never_seen: without(&awaited, &**self.seen).next().filter(|_| !view.is_pool).cloned(),
            // Only a node that was seen counts. An unreached `join` entry is not a node's name, so its place in the
            // order means nothing.
            lowest_name_missing: lowest_missing.is_some_and(|name| has(&self.seen, name)),
            doubles: self.doubles(view, &missing),
            missing,
        }
    }

    /// The missing voters that are only the address of another missing voter.
    ///
    /// The setting `nodes` lists each server with its name and address. Until this node has heard of a server, it
    /// cannot tell that both are the same, so it expects two voters. The result is empty unless all missing voters form
    /// such pairs.
    fn doubles(&self, view: &View<'_>, missing: &[Rc<str>]) -> Vec<Rc<str>> {
        // Start with the missing voters that are not members and were never seen, and then keep only the addresses
        // among them.
        let unknown = without(missing, view.members.iter().map(|member| member.name));
        let mut addresses = Vec::from_iter(unknown.filter(|name| !has(&self.seen, name)).cloned());
        let never_heard_of = addresses.len();

        // An address or a host name from `join` has a port.
        addresses.retain(|name| name.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok()));
        // No missing voter was ever heard of, and exactly half of them are addresses. The other half must be their names.
        if never_heard_of == missing.len() && never_heard_of == 2 * addresses.len() {
            addresses
        } else {
            Vec::new()
        }
    }

    /// The voters before the first stable majority: all expected or known nodes, except those that left or were forgotten.
    fn initial_voters(&self, view: &View<'_>) -> Names {
        // A pool remembers many servers that are gone for good. A peer's quorum shows that they are not the larger side of
        // a split, so then only those vote that this node has seen alive.
        let counts = |name: &str| !view.has_acting_peer || has(&self.seen, name);
        let heard_of = view.members.iter().filter(|member| !member.left && counts(member.name));
        let mut names = Rc::new(heard_of.map(|member| member.name.clone()).collect());
        let expected = view.expected.iter().map(|name| &**name).filter(|name| counts(name));
        for name in expected.chain([view.me]) {
            insert(&mut names, name, None);
        }
        for name in self.dropped.iter() {
            remove(&mut names, name);
        }

        // The live members that are not listed may all have joined during the split, and must not outvote its larger side.
        if self.may_have_joined_a_minority(view) {
            let is_listed = |name: &str| view.expected.iter().any(|expected| **expected == *name);
            // A suspect keeps its vote, because it may be on the larger side.
            let unsuspected = view.members.iter().filter(|member| member.alive && !member.suspect);
            for member in unsuspected.filter(|member| !is_listed(member.name)) {
                remove(&mut names, member.name);
            }
        }
        names
    }

    /// Whether this node may have joined the smaller side of a split pool: members had failed before it came, and no peer
    /// has a quorum.
    fn may_have_joined_a_minority(&self, view: &View<'_>) -> bool {
        let was_missed = |member: &Voter<'_>| !member.left && !has(&self.seen, member.name);
        view.is_pool && !view.has_acting_peer && view.members.iter().any(was_missed)
    }
}
