//! Who has a vote (gate 4): E, dynamic, each node's own.
//!
//! At a first start everybody that is expected or heard of votes. Once the view was stable and had a majority for
//! [`STABLE`], those alive then do: servers that die one after another keep quorum, servers that vanish at once don't.

use core::time::Duration;
use std::rc::Rc;

use serde::{Deserialize, Serialize};

use crate::limits::TOMBSTONES_MAX;
use crate::time::{Instant, earliest};

/// So long the view must be unchanged, and hold a majority, before E follows it.
pub const STABLE: Duration = Duration::from_secs(60);
/// The same where all of E are alive, and others besides. Servers that are rebooted one after another would else have votes in
/// some E and not in others, until two that are well are each half of theirs.
pub const STABLE_GROWING: Duration = Duration::from_secs(30);

/// A member as the electorate sees it.
#[derive(Clone, Copy, Debug)]
pub struct Voter<'a> {
    pub name: &'a Rc<str>,
    /// It runs and was heard, or is this node.
    pub alive: bool,
    /// It did not answer lately.
    pub suspect: bool,
    pub left: bool,
    /// Another one that is alive at its address, and since when that and this one's failure are so.
    pub successor: Option<(&'a Rc<str>, Instant)>,
}

/// What is known now.
#[derive(Clone, Copy, Debug)]
pub struct View<'a> {
    pub me: &'a str,
    /// Sorted by name.
    pub members: &'a [Voter<'a>],
    /// `members` of the configuration.
    pub expected: &'a [Box<str>],
    /// Entries of `join` that are not this node: the name reached there, else a text that stands for it.
    pub targets: &'a [Target],
    /// Some run of a `one` handler is known: before that E does not shrink (`interfaces`, 4.5, rule 7).
    pub first_run_done: bool,
}

/// An entry of `join`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Target {
    Reached(Box<str>),
    /// As it stands in the file.
    Never(Box<str>),
}

/// The votes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Votes {
    pub alive: usize,
    /// Of these, those that are suspected.
    pub suspects: usize,
    pub voters: usize,
    /// Members, or entries of `join` never reached, that are not alive. Sorted.
    pub missing: Vec<Rc<str>>,
    /// One of E that was never seen alive.
    pub unseen: Option<Rc<str>>,
    /// The one of E with the smallest name was seen alive at some time, and is not now.
    pub lowest_name_missing: bool,
}

impl Votes {
    /// Whether this side may take itself away for the other's sake. Of two halves only the one without the smallest
    /// name of E: each may see the other serve and be without quorum, and both together would empty the records. With
    /// less than half, somebody else may have the majority.
    pub fn may_withdraw(&self) -> bool {
        !self.is_half() || self.lowest_name_missing
    }
    pub fn has_majority(&self) -> bool {
        self.alive * 2 > self.voters
    }
    /// A majority without those that are suspected. Who is cut off sees the others fail one after another: the last of
    /// them, suspected only, must not help it to take the first away.
    pub fn has_unsuspected_majority(&self) -> bool {
        (self.alive - self.suspects.min(self.alive)) * 2 > self.voters
    }
    pub fn is_half(&self) -> bool {
        self.alive * 2 == self.voters
    }
    /// For people: some of those that are missing.
    pub fn missing_text(&self) -> Box<str> {
        let some: Vec<&str> = self.missing.iter().take(NAMED_MAX).map(|name| &**name).collect();
        match self.missing.len().saturating_sub(NAMED_MAX) {
            0 => some.join(", ").into(),
            more => format!("{} and {more} more", some.join(", ")).into(),
        }
    }
}

/// Names in one sentence.
const NAMED_MAX: usize = 5;

/// Names, sorted. Those who vote, who are alive and who were seen are mostly the same: then they are held once.
type Names = Rc<Vec<Rc<str>>>;

fn sorted(names: impl Iterator<Item = Rc<str>>) -> Names {
    let mut names: Vec<Rc<str>> = names.collect();
    names.sort_unstable();
    names.dedup();
    Rc::new(names)
}

fn place(names: &[Rc<str>], name: &str) -> Result<usize, usize> {
    names.binary_search_by(|other| (**other).cmp(name))
}

fn has(names: &[Rc<str>], name: &str) -> bool {
    place(names, name).is_ok()
}

/// Those that the others have not, in one walk along both: among 1,000 members this is done at each change.
fn without<'a>(
    names: &'a [Rc<str>],
    others: impl IntoIterator<Item = &'a Rc<str>>,
) -> impl Iterator<Item = &'a Rc<str>> {
    let mut others = others.into_iter().peekable();
    names.iter().filter(move |&name| {
        // Mostly the same text in memory.
        while others.next_if(|other| !Rc::ptr_eq(name, other) && ***other < **name).is_some() {}
        others.next_if_eq(&name).is_none()
    })
}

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

/// The part of the state file.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Saved {
    pub voters: Option<Names>,
    pub seen: Names,
}

/// E, and how it changes.
#[derive(Debug, Default)]
pub struct Voters {
    /// `None`: it never was stable; all that are expected or heard of vote.
    voters: Option<Names>,
    /// Alive at some time.
    seen: Names,
    /// Dropped before E was stable.
    dropped: Names,
    /// Who is alive, since when it is so, with a majority.
    alive: Names,
    since: Option<Instant>,
    /// When E follows; `None`: it does not.
    due: Option<Instant>,
}

impl Voters {
    /// A list of nobody, which gives no majority ever, is none.
    pub fn restore(saved: Saved) -> Self {
        let shared = |names: Names| sorted(names.iter().cloned());
        let voters = saved.voters.filter(|names| !names.is_empty()).map(shared);
        Self { voters, seen: shared(saved.seen), ..Self::default() }
    }

    pub fn saved(&self) -> Saved {
        Saved { voters: self.voters.clone(), seen: self.seen.clone() }
    }

    /// It left or was forgotten: it has no vote any more.
    pub fn drop(&mut self, name: &str) {
        match &mut self.voters {
            Some(voters) => remove(voters, name),
            None if self.dropped.len() < TOMBSTONES_MAX => insert(&mut self.dropped, name, None),
            None => {}
        }
    }

    /// This node slept, or was starved, or doubts itself for another reason: what it saw says nothing of the others, so
    /// being stable begins anew.
    pub fn reset_stability(&mut self, now: Instant) {
        self.since = self.since.map(|_| now);
    }

    /// Takes up what is known now and counts the votes.
    pub fn update(&mut self, now: Instant, view: &View<'_>) -> Votes {
        // Not this node, which leaves: its next life reads this E, and votes in it.
        for left in view.members.iter().filter(|member| member.left && **member.name != *view.me) {
            self.drop(left.name);
        }
        let inherits = self.inherit(now, view);
        if let Some(voters) = &mut self.voters {
            insert(voters, view.me, None);
        }
        debug_assert!(view.members.is_sorted_by_key(|member| member.name));
        let alive = view.members.iter().filter(|member| member.alive).map(|member| member.name);
        if !alive.clone().eq(self.alive.iter()) {
            (self.alive, self.since) = (Rc::new(alive.cloned().collect()), None);
        }
        if !self.dropped.is_empty() {
            self.alive.iter().for_each(|name| remove(&mut self.dropped, name));
        }
        let new: Vec<Rc<str>> = without(&self.alive, &**self.seen).cloned().collect();
        new.iter().for_each(|name| insert(&mut self.seen, name, Some(name)));
        let mut votes = self.count(view);
        self.since = self.since.or(Some(now)).filter(|_| votes.has_majority());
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
        for names in self.voters.iter_mut().chain([&mut self.seen]).filter(|names| **names == self.alive) {
            *names = self.alive.clone();
        }
        let follows = self.voters.as_ref() != Some(&self.alive);
        let due = self.since.map(|since| since + stable).filter(|&at| follows && at > now);
        self.due = earliest([due, inherits]);
        votes
    }

    /// Who was renamed, or replaced at the same address, has the vote that the old name had: two servers renamed one after
    /// the other would else never have a majority again. Not who votes already, or two that advertise one address by mistake
    /// would each be the only voter. Gives when to look again.
    fn inherit(&mut self, now: Instant, view: &View<'_>) -> Option<Instant> {
        let mut again = None;
        for (old, (successor, since)) in
            view.members.iter().filter_map(|member| Some((member.name, member.successor?)))
        {
            let votes = |name| self.voters.as_ref().map(|voters| has(voters, name));
            if **successor == *view.me || votes(successor) == Some(true) || votes(old) == Some(false) {
                continue;
            }
            let at = since + STABLE;
            if at > now {
                again = earliest([again, Some(at)]);
                continue;
            }
            self.drop(old);
            if let Some(voters) = &mut self.voters {
                insert(voters, successor, Some(successor));
            }
        }
        again
    }

    pub fn was_seen_alive(&self, name: &str) -> bool {
        has(&self.seen, name)
    }

    pub fn next_deadline(&self) -> Option<Instant> {
        self.due
    }

    fn count(&self, view: &View<'_>) -> Votes {
        let voters = match &self.voters {
            Some(voters) => voters.clone(),
            None => self.first(view),
        };
        let missing: Vec<Rc<str>> = without(&voters, &**self.alive).cloned().collect();
        // Who was never seen may have lost its vote before the first handler was there that could take it away.
        let awaited = if view.first_run_done { voters.clone() } else { self.first(view) };
        let suspects = view.members.iter().filter(|m| m.alive && m.suspect && has(&voters, m.name)).count();
        Votes {
            alive: voters.len().saturating_sub(missing.len()),
            suspects,
            voters: voters.len(),
            unseen: without(&awaited, &**self.seen).next().cloned(),
            // A text that stands for one never reached says nothing of who is first.
            lowest_name_missing: missing
                .first()
                .is_some_and(|name| voters.first() == Some(name) && has(&self.seen, name)),
            missing,
        }
    }

    /// E at a first start.
    fn first(&self, view: &View<'_>) -> Names {
        let heard_of = view.members.iter().filter(|member| !member.left).map(|member| member.name.clone());
        let mut names = Rc::new(heard_of.collect());
        let targets = view.targets.iter().map(|target| match target {
            Target::Reached(name) | Target::Never(name) => &**name,
        });
        let expected = view.expected.iter().map(|name| &**name);
        expected.chain(targets).chain([view.me]).for_each(|name| insert(&mut names, name, None));
        self.dropped.iter().for_each(|name| remove(&mut names, name));
        names
    }

    /// Of those seen alive only voters, and who may become one, matter: names that come and go add nothing.
    fn forget_unknown(&mut self, view: &View<'_>) {
        let votes = |name: &str| self.voters.as_ref().is_some_and(|voters| has(voters, name));
        let is_expected = |name: &str| view.expected.iter().any(|expected| **expected == *name);
        let is_target = |name: &str| {
            let named = |target: &Target| match target {
                Target::Reached(target) | Target::Never(target) => **target == *name,
            };
            view.targets.iter().any(named)
        };
        let unknown = without(&self.seen, view.members.iter().map(|member| member.name));
        let unknown = unknown.filter(|name| !votes(name) && !is_expected(name) && !is_target(name));
        let unknown: Vec<Rc<str>> = unknown.cloned().collect();
        unknown.iter().for_each(|name| remove(&mut self.seen, name));
    }
}
