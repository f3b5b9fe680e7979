//! Tracks the voters of the quorum rule. Each node keeps its own list.
//!
//! At first, every node that is in the configuration or the member list votes. Once the same majority has been alive for
//! [`STABLE`], its members become the voters. Quorum therefore survives servers that fail one by one, but not many that
//! vanish at once. If two of five fail, the other three are the only voters a minute later, and can lose one more. If three
//! of five fail together, the other two have no majority, and all five keep their votes.
//!
//! Among the first voters is each `join` entry that leads to no known member, under its address or host name.
//! It counts as missing.

use core::net::SocketAddr;
use core::time::Duration;
use std::rc::Rc;

use serde::Serialize;

use crate::collections::sorted_set;
use crate::encoding::json::objects;
use crate::encoding::packed::packed;
use crate::limits::TOMBSTONES_MAX;
use crate::time::{Instant, earliest};

/// How long the same majority must be alive before it replaces the voters.
pub const STABLE: Duration = Duration::from_secs(60);
/// The shorter wait when voters are only added. Without it, a rolling reboot makes the nodes' lists diverge until two
/// healthy nodes each see only half of their voters.
pub const STABLE_GROWING: Duration = Duration::from_secs(30);

/// The facts about a member that matter for voting.
#[derive(Clone, Copy, Debug)]
pub struct Voter<'a> {
    pub name: &'a Rc<str>,
    /// The member is this node, or it is running and was heard from since the start.
    pub alive: bool,
    pub suspect: bool,
    pub left: bool,
    /// A live member at this failed member's address, and since when both have been in these states.
    pub replaced_by: Option<(&'a Rc<str>, Instant)>,
}

/// The input of [`Voters::update`].
#[derive(Clone, Copy)]
pub struct View<'a> {
    pub me: &'a str,
    /// Sorted by name.
    pub members: &'a [Voter<'a>],
    /// The nodes that the configuration expects: its `members`, and its `join` entries other than this node.
    pub expected: &'a [Box<str>],
    /// False while a handler's very first run still waits for the expected servers. Until it is true, the initial voters
    /// are not replaced, so a server that has never been seen keeps its vote.
    pub first_run_done: bool,
    /// Whether a node has a published address. Such a node stays in the list of nodes that were seen alive, because the
    /// stranger rule removes only the addresses of those.
    pub is_published: &'a dyn Fn(&str) -> bool,
}

/// The result of a count of the voters.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Votes {
    pub alive: usize,
    /// How many of the live voters are suspected.
    pub suspects: usize,
    pub voters: usize,
    /// The voters that are not alive, including `join` entries that were never reached. Sorted.
    pub missing: Vec<Rc<str>>,
    /// The addresses in `missing` whose servers are also listed there by name. Such a server has two votes until it
    /// answers, which errs on the safe side. Reports count it once.
    pub doubles: Vec<Rc<str>>,
    /// A voter that was never seen alive.
    pub never_seen: Option<Rc<str>>,
    /// The voter with the lowest name was once seen alive and is now missing.
    pub lowest_name_missing: bool,
}

impl Votes {
    /// Whether this node may take its own addresses out of DNS (`withdraw_self`) after it has lost the quorum. A minority
    /// may, because the rest may have a majority. Of two halves only the one without the lowest name may, or together they
    /// would empty the records.
    pub fn may_withdraw(&self) -> bool {
        !self.is_half() || self.lowest_name_missing
    }

    pub fn has_majority(&self) -> bool {
        self.alive * 2 > self.voters
    }

    /// Whether the live voters are a majority even without the suspects. A node that is cut off sees its peers fail one by
    /// one. The last ones, still only suspected, must not give it a majority to remove the first.
    pub fn has_unsuspected_majority(&self) -> bool {
        (self.alive - self.suspects.min(self.alive)) * 2 > self.voters
    }

    pub fn is_half(&self) -> bool {
        self.alive * 2 == self.voters
    }

    /// The number of voters for a report.
    pub fn servers(&self) -> usize {
        self.voters - self.doubles.len()
    }

    /// Whether servers are missing, and none of them has ever joined.
    pub fn awaits_new_servers(&self) -> bool {
        !self.doubles.is_empty()
    }

    /// Lists the first few missing voters for a message.
    pub fn missing_text(&self) -> Box<str> {
        let named = self.missing.iter().filter(|name| !has(&self.doubles, name));
        let some: Vec<&str> = named.take(NAMED_MAX).map(|name| &**name).collect();
        match self.missing.len() - self.doubles.len() - some.len() {
            0 => some.join(", ").into(),
            more => format!("{} and {more} more", some.join(", ")).into(),
        }
    }
}

/// The most names in one message.
const NAMED_MAX: usize = 5;

/// Sorted names. The lists of voting, live and seen nodes are usually equal and then share one allocation.
type Names = Rc<Vec<Rc<str>>>;

fn place(names: &[Rc<str>], name: &str) -> Result<usize, usize> {
    names.binary_search_by(|other| (**other).cmp(name))
}

fn has(names: &[Rc<str>], name: &str) -> bool {
    place(names, name).is_ok()
}

/// Returns the difference of two sorted lists. It takes linear time, because it runs on every change.
fn without<'a>(
    names: &'a [Rc<str>],
    others: impl IntoIterator<Item = &'a Rc<str>>,
) -> impl Iterator<Item = &'a Rc<str>> {
    let mut others = others.into_iter().peekable();
    names.iter().filter(move |&name| {
        // Equal names usually share a pointer, which saves the comparison.
        while others.next_if(|other| !Rc::ptr_eq(name, other) && ***other < **name).is_some() {}
        others.next_if_eq(&name).is_none()
    })
}

/// Adds `name` unless the list has it. `shared` is an existing allocation of that name, if there is one.
fn insert(names: &mut Names, name: &str, shared: Option<&Rc<str>>) {
    if let Err(at) = place(names, name) {
        Rc::make_mut(names).insert(at, shared.cloned().unwrap_or_else(|| name.into()));
    }
}

fn remove(names: &mut Names, name: &str) {
    if let Ok(at) = place(names, name) {
        Rc::make_mut(names).remove(at);
    }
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

#[derive(Debug, Default)]
pub struct Voters {
    /// The nodes that have a vote. It is `None` until the first stable majority, and all expected or known nodes vote until
    /// then.
    voters: Option<Names>,
    /// The nodes that were ever seen alive.
    seen: Names,
    /// The nodes that left or were forgotten while `voters` was `None`.
    dropped: Names,
    /// The live nodes.
    alive: Names,
    /// When `alive` last changed, or its unsuspected nodes became a majority. It is `None` without such a majority.
    since: Option<Instant>,
    /// When the voters change next, if nothing else happens.
    due: Option<Instant>,
}

impl Voters {
    /// Restores the voters from the state file. An empty list is ignored, because it could never have a majority.
    pub fn restore(saved: Saved) -> Self {
        let shared = |names: Names| Rc::new(sorted_set(names.to_vec()));
        let voters = saved.voters.filter(|names| !names.is_empty()).map(shared);
        Self { voters, seen: shared(saved.seen), ..Self::default() }
    }

    pub fn saved(&self) -> Saved {
        Saved { voters: self.voters.clone(), seen: self.seen.clone() }
    }

    pub fn has_vote(&self, name: &str) -> bool {
        self.voters.as_ref().is_none_or(|voters| has(voters, name))
    }

    /// Removes the vote of a node that left or was forgotten.
    pub fn drop(&mut self, name: &str) {
        match &mut self.voters {
            Some(voters) => remove(voters, name),
            None if self.dropped.len() < TOMBSTONES_MAX => insert(&mut self.dropped, name, None),
            None => {}
        }
    }

    /// Restarts the wait for a stable majority. What a node saw during a stall or a failed self-check is unreliable.
    pub fn reset_stability(&mut self, now: Instant) {
        self.since = self.since.map(|_| now);
    }

    /// Updates the voters and counts the votes.
    pub fn update(&mut self, now: Instant, view: &View<'_>) -> Votes {
        // This node keeps its vote when it leaves, because the next process restores this list.
        for left in view.members.iter().filter(|member| member.left && **member.name != *view.me) {
            self.drop(left.name);
        }
        let next_transfer = self.inherit(now, view);
        if let Some(voters) = &mut self.voters {
            insert(voters, view.me, None);
        }
        self.update_alive(view);

        let mut votes = self.count(view);
        // The wait for a stable majority runs only while the majority holds without the suspects. A suspect may be on the
        // other side of a partition, and a suspicion can last longer than `STABLE`.
        self.since = self.since.or(Some(now)).filter(|_| votes.has_unsuspected_majority());

        // All voters are alive, so the change would only add voters.
        let grows =
            self.voters.as_ref().is_some_and(|voters| without(voters, &**self.alive).next().is_none());
        let stable = if grows { STABLE_GROWING } else { STABLE };
        let is_stable = self.since.is_some_and(|since| now.since(since) >= stable);
        let may_follow = self.voters.is_some() || view.first_run_done;
        if is_stable && may_follow && self.voters.as_ref() != Some(&self.alive) {
            self.voters = Some(self.alive.clone());
            self.dropped = Names::default();
            votes = self.count(view);
        }

        self.forget_unknown(view);
        self.share_equal_lists();

        let is_change_pending = self.voters.as_ref() != Some(&self.alive);
        let change_at = self.since.map(|since| since + stable).filter(|&at| is_change_pending && at > now);
        self.due = earliest([change_at, next_transfer]);
        votes
    }

    /// Updates the list of live nodes. They all count as seen, and none as dropped.
    fn update_alive(&mut self, view: &View<'_>) {
        debug_assert!(view.members.is_sorted_by_key(|member| member.name));
        let alive = view.members.iter().filter(|member| member.alive).map(|member| member.name);
        if !alive.clone().eq(self.alive.iter()) {
            self.alive = Rc::new(alive.cloned().collect());
            self.since = None;
        }

        if !self.dropped.is_empty() {
            for name in self.alive.iter() {
                remove(&mut self.dropped, name);
            }
        }

        let new: Vec<Rc<str>> = without(&self.alive, &**self.seen).cloned().collect();
        for name in &new {
            insert(&mut self.seen, name, Some(name));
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

    /// Passes a failed member's vote to its successor at the same address. Returns when the next transfer is due.
    ///
    /// Without this, renaming both servers of a pair would lose the majority forever. An existing voter inherits
    /// nothing, or two nodes that advertise one address by mistake would each become the only voter.
    fn inherit(&mut self, now: Instant, view: &View<'_>) -> Option<Instant> {
        let mut next_transfer = None;
        for &Voter { name: old, replaced_by, .. } in view.members {
            let Some((new, since)) = replaced_by else { continue };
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

    pub fn was_seen_alive(&self, name: &str) -> bool {
        has(&self.seen, name)
    }

    pub fn next_deadline(&self) -> Option<Instant> {
        self.due
    }

    fn count(&self, view: &View<'_>) -> Votes {
        let voters = self.voters.clone().unwrap_or_else(|| self.initial_voters(view));
        let missing: Vec<Rc<str>> = without(&voters, &**self.alive).cloned().collect();
        // Before the first run, `never_seen` covers all expected nodes, and not only the voters. An unseen node may have
        // lost its vote before the first handler was configured, and the first run must still wait for it.
        let awaited = if view.first_run_done { voters.clone() } else { self.initial_voters(view) };
        let suspects = view.members.iter().filter(|m| m.alive && m.suspect && has(&voters, m.name)).count();
        let lowest_missing = missing.first().filter(|&name| voters.first() == Some(name));
        Votes {
            alive: voters.len().saturating_sub(missing.len()),
            suspects,
            voters: voters.len(),
            never_seen: without(&awaited, &**self.seen).next().cloned(),
            // An unreached `join` entry is not a node name, so its sort position means nothing.
            lowest_name_missing: lowest_missing.is_some_and(|name| has(&self.seen, name)),
            doubles: self.doubles(view, &missing),
            missing,
        }
    }

    /// Computes [`Votes::doubles`]. With `nodes`, each server that this node has never heard of is expected both by its
    /// name and by its address. The result is empty unless all missing voters form such pairs.
    fn doubles(&self, view: &View<'_>, missing: &[Rc<str>]) -> Vec<Rc<str>> {
        let unknown = without(missing, view.members.iter().map(|member| member.name));
        let mut addresses = Vec::from_iter(unknown.filter(|name| !has(&self.seen, name)).cloned());
        let count = addresses.len();

        addresses.retain(|name| name.parse::<SocketAddr>().is_ok());
        // No missing voter was ever heard of, and exactly half of them are addresses. The other half must be their names.
        if count == missing.len() && count == 2 * addresses.len() { addresses } else { Vec::new() }
    }

    /// The voters before the first stable majority: all expected or known nodes, except those that left or were forgotten.
    fn initial_voters(&self, view: &View<'_>) -> Names {
        let heard_of = view.members.iter().filter(|member| !member.left).map(|member| member.name.clone());
        let mut names = Rc::new(heard_of.collect());
        let expected = view.expected.iter().map(|name| &**name);
        for name in expected.chain([view.me]) {
            insert(&mut names, name, None);
        }
        for name in self.dropped.iter() {
            remove(&mut names, name);
        }
        names
    }

    /// Keeps only possible voters and published nodes in `seen`, so that short-lived names do not accumulate.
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
}
