//! An independent model of a node's voters under the quorum rule. It samples the node's members every few seconds.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use picored::time::Instant;

use crate::engine::observe::{Seen, names_of};
use crate::secs;

/// The live members become the voters after they have been a stable majority for this long.
const STABLE: Duration = secs(60);
/// The shorter wait that applies if all voters are alive and members were only added.
const GROWN: Duration = secs(30);
/// In a pool, a member loses its vote after this time, if any majority has lasted as long.
const RENEWAL: Duration = secs(300);
/// Tolerance for the sampling interval and for the agent's own delay.
const SLACK: Duration = secs(25);
/// Beyond this many voter sets, those that the agent no longer has are forgotten.
const PAST_MAX: usize = 8;

type Names = BTreeSet<String>;

/// The share of the voters that is alive, best first.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Share {
    Majority,
    /// Exactly half; these are missing.
    Half(Vec<String>),
    Minority,
}

/// The membership changes that a node logged.
#[derive(Debug, Default)]
pub struct Changes {
    /// When a member last joined, left, failed or was suspected.
    pub last: Option<Instant>,
    /// Who left, and when.
    pub left: Vec<(Instant, String)>,
}

impl Changes {
    fn left_since(&self, since: Instant) -> impl Iterator<Item = String> {
        self.left.iter().filter(move |(at, _)| *at >= since).map(|(_, name)| name.clone())
    }
}

#[derive(Debug, Default)]
pub struct Shadow {
    /// Until the first stable view, every configured or known node votes.
    first: Option<Names>,
    /// The voter sets that the agent may have. Around a change there are several.
    candidates: Vec<Names>,
    alive: Names,
    /// The earliest time at which `alive` may have got its current value.
    since: Instant,
    /// The latest such time.
    surely_since: Instant,
    sampled: Instant,
    /// When the self-check may last have failed.
    doubted: Instant,
    /// Every voter set that this node's state file or a backup may hold.
    past: Vec<Names>,
    /// This node's name. A node that leaves still counts itself as a voter after a restart.
    own: String,
    /// Nodes that an operator forgot and that have not returned. The configuration may still name them.
    forgotten: Names,
    /// The members that a sample has shown as not alive. They get their votes back as soon as they return.
    were_away: Names,
    /// The members that this process has seen alive, and has listed ever since.
    seen_alive: Names,
    /// Those of `seen_alive` that a later sample has shown as failed.
    seen_failing: Names,
    /// The members that the last sample has shown as alive and unsuspected.
    sure: Names,
    /// Nodes that have really left. An agent may learn this without ever listing them as members.
    pub gone: Names,
    pub is_pool: bool,
    /// In a pool: whether another unsuspected member has offered to run the DNS handler, in the last sample and in the
    /// one before.
    was_backed: [bool; 2],
    /// In a pool: since when this node may have had a majority, or such a peer.
    majority_since: Option<Instant>,
    /// In a pool: the last sample that has shown each member alive.
    alive_at: BTreeMap<String, Instant>,
}

impl Shadow {
    /// The process starts. `named` are its configured peers. `is_intact` means that it has its latest state file.
    pub fn start(&mut self, now: Instant, own: &str, named: Names, found: bool, is_intact: bool) {
        if found {
            self.slept(now);
        }
        (self.since, self.surely_since, self.sampled) = (now, now, now);
        self.own = own.to_string();
        self.alive.clear();
        self.sure.clear();
        self.seen_alive.clear();
        (self.was_backed, self.majority_since) = ([false; 2], None);
        if !found {
            self.forgotten.clear();
        }
        let named = named.into_iter().filter(|name| !self.forgotten.contains(name));
        let named: Names = named.collect();
        if found && !self.past.is_empty() {
            if !is_intact {
                self.candidates.clone_from(&self.past);
            }
            // The state file holds only voters from a stable view.
            if self.first.is_none() && is_intact {
                return;
            }
        } else {
            self.candidates.clear();
        }
        self.first = Some(named.into_iter().chain([own.to_string()]).collect());
    }

    /// The process ended. A member that left since the last sample may already have lost its vote.
    pub fn ended(&mut self, changes: &Changes) {
        let left: Names = changes.left_since(self.sampled).filter(|name| *name != self.own).collect();
        let without = |names: &Names| names.difference(&left).cloned().collect::<Names>();
        let fewer: Vec<Names> = self.candidates.iter().map(without).collect();
        for names in fewer {
            if !self.candidates.contains(&names) {
                self.candidates.push(names);
            }
        }
        self.remember();
    }

    fn remember(&mut self) {
        for candidate in &self.candidates {
            if !self.past.contains(candidate) {
                self.past.push(candidate.clone());
            }
        }
        while self.past.len() > PAST_MAX
            && let Some(at) = self.past.iter().position(|names| !self.candidates.contains(names))
        {
            self.past.remove(at);
        }
    }

    /// Takes a sample of the node's view. `changes` covers the time between samples. `has_none` means that the state
    /// file has no voters yet.
    pub fn sample(&mut self, now: Instant, view: &[Seen], changes: &Changes, has_none: bool) {
        let (alive, mut left) = (names_of(view, Seen::is_alive), names_of(view, |seen| seen.is(&["left"])));
        left.extend(changes.left_since(self.sampled));
        self.forgotten.retain(|name| !alive.contains(name));
        // The previous view may have lasted until now, before any newly heard-of member got a vote.
        self.take_up(now);
        if alive != self.alive {
            (self.alive, self.since, self.surely_since) = (alive, self.sampled, now);
        }
        // A majority that depends on suspects is not stable.
        let sure = names_of(view, |seen| seen.is_alive() && !seen.is(&["suspect"]));
        if !self.shares(&self.alive, &sure).contains(&Share::Majority) && self.alive != sure {
            (self.since, self.surely_since) = (now, now);
        }
        self.surely_since = self.surely_since.max(changes.last.unwrap_or_default());
        let sampled_before = std::mem::replace(&mut self.sampled, now);
        for candidate in self.candidates.iter_mut().chain(&mut self.first) {
            candidate.retain(|name| *name == self.own || !left.contains(name));
        }
        if let Some(first) = &mut self.first {
            first.extend(names_of(view, |seen| !seen.is(&["left"])));
        }
        self.were_away.extend(names_of(view, |seen| !seen.is_alive()));
        self.note_failures(view, &left);
        if self.is_pool {
            self.sample_pool(now, view, &sure, sampled_before, has_none);
        }
        // A member may have returned at any time since the last sample, while the majority of that sample still held.
        let sure_before = std::mem::replace(&mut self.sure, sure.clone());
        self.give_votes_back(&sure_before);
        self.give_votes_back(&sure);
        if changes.last.is_none_or(|last| last < sampled_before) && self.doubted < sampled_before {
            self.drop_candidates_without_returned(&sure_before.intersection(&sure).cloned().collect());
        }
        self.take_up(now);
        // The self-check may have failed briefly between two samples.
        let stable = now.since(self.surely_since.max(self.doubted)) >= 2 * STABLE + SLACK;
        // If this view is no majority of some candidate, the agent may still have that candidate.
        let surely = self.shares(&self.alive, &self.alive).iter().all(|share| *share == Share::Majority);
        if stable && surely && self.candidates.contains(&self.alive) {
            self.candidates = vec![self.alive.clone()];
            self.first = self.first.take().filter(|_| has_none);
        }
        self.remember();
    }

    /// Applies the rules of a pool. `sure` are the unsuspected members.
    fn sample_pool(&mut self, now: Instant, view: &[Seen], sure: &Names, before: Instant, has_none: bool) {
        // A new member gets its vote at once, as one that returns does.
        self.were_away.extend(self.alive.iter().cloned());
        self.seen_failing.extend(self.alive.iter().cloned());
        self.alive_at.extend(self.alive.iter().map(|name| (name.clone(), now)));

        let is_backed =
            view.iter().any(|seen| seen.offers && seen.name != self.own && sure.contains(&seen.name));
        self.was_backed = [is_backed, self.was_backed[0]];
        let since = self.majority_since.unwrap_or(before);
        let goes_on =
            self.was_backed.contains(&true) || self.shares(&self.alive, sure).contains(&Share::Majority);
        self.majority_since = goes_on.then_some(since);
        if now.since(since) < RENEWAL {
            return;
        }

        let alive_within = |time| {
            Names::from_iter(
                self.alive_at.iter().filter(|(_, at)| now.since(**at) < time).map(|(name, _)| name.clone()),
            )
        };
        let (recent, not_long_gone) = (alive_within(RENEWAL), alive_within(2 * RENEWAL));
        for voters in self.possible() {
            let renewed = &(&voters & &recent) | &self.alive;
            if !self.candidates.contains(&renewed) {
                self.candidates.push(renewed);
            }
        }
        // By now the agent must have taken those votes away.
        if now.since(since.max(self.doubted)) >= 2 * RENEWAL {
            self.candidates.retain(|voters| voters.is_subset(&not_long_gone));
            self.first.take_if(|_| !has_none);
        }
    }

    /// Adds the members that have returned to each candidate of which the unsuspected members, `sure`, are a majority.
    fn give_votes_back(&mut self, sure: &Names) {
        let returned = Vec::from_iter(self.were_away.intersection(&self.alive).cloned());
        for mut voters in self.candidates.clone() {
            if share_of(&voters, sure) == Share::Majority {
                voters.extend(returned.iter().cloned());
                if !self.candidates.contains(&voters) {
                    self.candidates.push(voters);
                }
            }
        }
    }

    fn note_failures(&mut self, view: &[Seen], left: &Names) {
        self.seen_alive.retain(|name| view.iter().any(|seen| seen.name == *name) && !left.contains(name));
        self.seen_failing.retain(|name| self.seen_alive.contains(name));
        self.seen_failing.extend(self.seen_alive.difference(&self.alive).cloned());
        self.seen_alive.extend(self.alive.iter().cloned());
    }

    /// Drops each candidate that lacks a returned member, although the members that were alive and unsuspected for a whole
    /// sample, `steady`, include that member and are a majority. The agent must have given the vote back by then.
    fn drop_candidates_without_returned(&mut self, steady: &Names) {
        let returned: Names = self.seen_failing.intersection(steady).cloned().collect();
        self.candidates
            .retain(|voters| returned.is_subset(voters) || share_of(voters, steady) != Share::Majority);
    }

    /// Adds the current view to the candidates, if the agent may have adopted it.
    fn take_up(&mut self, now: Instant) {
        let stable = now.since(self.since);
        let grows = self.candidates.iter().any(|candidate| candidate.is_subset(&self.alive));
        let fits = (stable >= STABLE && self.shares(&self.alive, &self.alive).contains(&Share::Majority))
            || (stable >= GROWN && grows);
        if fits && !self.candidates.contains(&self.alive) {
            self.candidates.push(self.alive.clone());
        }
    }

    /// The process paused so briefly that it may or may not restart the wait for a stable view.
    pub fn dozed(&mut self, now: Instant) {
        self.surely_since = now;
    }

    /// The process paused, which restarts the wait for a stable view.
    pub fn slept(&mut self, now: Instant) {
        // The view may have become stable since the last sample.
        self.take_up(now);
        self.remember();
        (self.since, self.surely_since, self.sampled) = (now, now, now);
    }

    /// The node is unsure of itself or its peers, so its voters do not change for now.
    pub fn doubts(&mut self, now: Instant) {
        self.doubted = now;
    }

    /// An operator ran `forget`.
    pub fn forget(&mut self, name: &str) {
        for names in self.candidates.iter_mut().chain(&mut self.first).chain(&mut self.past) {
            names.remove(name);
        }
        self.seen_alive.remove(name);
        self.forgotten.insert(name.to_string());
    }

    /// The other voter of each candidate that is a pair.
    pub fn partners(&self) -> Vec<String> {
        let pairs = self.possible().into_iter().filter(|names| names.len() == 2);
        pairs.flatten().filter(|name| *name != self.own).collect()
    }

    fn possible(&self) -> Vec<Names> {
        let fewer = self.first.iter().filter(|_| !self.gone.is_empty());
        let fewer = fewer.map(|first| first.difference(&self.gone).cloned().collect());
        // A newcomer of a pool counts only the members that it has seen alive, while a peer has a quorum.
        let met = self
            .first
            .iter()
            .filter(|_| self.was_backed.contains(&true))
            .map(|first| first & &self.seen_alive);
        self.candidates.iter().chain(&self.first).cloned().chain(fewer).chain(met).collect()
    }

    /// Returns the live share of each candidate. A majority that depends on suspected members (those not in `sure`)
    /// counts neither as a majority nor as half.
    pub fn shares(&self, alive: &Names, sure: &Names) -> Vec<Share> {
        let granted = |names: &Names| match share_of(names, alive) {
            Share::Majority if share_of(names, sure) != Share::Majority => Share::Minority,
            share => share,
        };
        self.possible().iter().map(granted).collect()
    }
}

fn share_of(electorate: &Names, alive: &Names) -> Share {
    match (2 * electorate.intersection(alive).count()).cmp(&electorate.len()) {
        std::cmp::Ordering::Greater => Share::Majority,
        std::cmp::Ordering::Equal => Share::Half(electorate.difference(alive).cloned().collect()),
        std::cmp::Ordering::Less => Share::Minority,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::settings::first_address;

    fn names(all: &[&str]) -> Names {
        all.iter().map(|name| name.to_string()).collect()
    }

    fn view(alive: &[&str], failed: &[&str]) -> Vec<Seen> {
        let seen = |name: &&str, state: &'static str| Seen {
            name: name.to_string(),
            address: first_address(0),
            state,
            heard: true,
            incarnation: 1,
            tags_len: 0,
            offers: false,
        };
        alive
            .iter()
            .map(|name| seen(name, "alive"))
            .chain(failed.iter().map(|name| seen(name, "failed")))
            .collect()
    }

    fn best(shadow: &Shadow, alive: Names) -> Share {
        shadow.shares(&alive, &alive).into_iter().min().expect("there always is an electorate")
    }

    #[test]
    fn a_majority_of_one_candidate_does_not_hide_half_of_another() {
        let shadow = Shadow {
            first: Some(names(&["n1", "n2", "n3", "n4", "n5"])),
            candidates: vec![names(&["n1", "n2", "n4", "n5"])],
            ..Shadow::default()
        };
        let shares = shadow.shares(&names(&["n1", "n2", "n3"]), &names(&["n1", "n2"]));
        assert_eq!(shares, [Share::Half(vec!["n4".into(), "n5".into()]), Share::Minority]);
    }

    #[test]
    fn a_restart_with_a_damaged_file_loses_no_candidate() {
        let candidates: Vec<Names> = (0..=PAST_MAX).map(|i| names(&["n1", &format!("m{i}")])).collect();
        let mut shadow = Shadow { candidates: candidates.clone(), ..Shadow::default() };
        shadow.start(Instant::ZERO, "n1", Names::new(), true, false);
        assert_eq!(shadow.candidates, candidates);
    }

    #[test]
    fn a_member_known_only_from_the_state_file_is_not_alive() {
        let mut shadow = Shadow::default();
        let at = |s: u64| Instant::ZERO + secs(s);
        shadow.start(at(0), "n1", names(&["n2", "n3"]), false, true);
        let mut shown = view(&["n1", "n2", "n3"], &[]);
        shown[2].heard = false;
        for s in 1..20 {
            shadow.sample(at(10 * s), &shown, &Changes::default(), false);
        }
        assert_eq!(shadow.candidates, [names(&["n1", "n2"])]);
    }

    #[test]
    fn in_an_unstable_pool_a_dead_member_votes_for_five_minutes_and_a_new_one_at_once() {
        let at = |s: u64| Instant::ZERO + secs(s);
        let mut shadow = Shadow { is_pool: true, ..Shadow::default() };
        shadow.start(at(0), "n1", names(&["n1"]), false, true);
        for s in 1..20 {
            shadow.sample(at(10 * s), &view(&["n1", "n2", "n3", "n4"], &[]), &Changes::default(), false);
        }

        // n5 comes and goes, so the members are never the same for a minute.
        let views = [view(&["n1", "n2", "n3", "n5"], &["n4"]), view(&["n1", "n2", "n3"], &["n4", "n5"])];
        for s in 20..52 {
            shadow.sample(at(10 * s), &views[s as usize / 3 % 2], &Changes::default(), false);
            let may_be_half = best(&shadow, names(&["n1", "n2"])) != Share::Minority;
            assert!(s < 25 || may_be_half == (s >= 49), "after {s}0 s: {shadow:?}");
        }
    }

    #[test]
    fn gradual_failures_keep_the_majority_and_simultaneous_ones_lose_it() {
        let mut shadow = Shadow::default();
        let at = |s: u64| Instant::ZERO + secs(s);
        shadow.start(at(0), "n1", names(&["n2", "n3"]), false, true);
        assert_eq!(best(&shadow, names(&["n1"])), Share::Minority);
        for s in 1..20 {
            shadow.sample(at(10 * s), &view(&["n1", "n2", "n3", "n4"], &[]), &Changes::default(), false);
        }
        assert_eq!(best(&shadow, names(&["n1", "n2"])), Share::Half(vec!["n3".into(), "n4".into()]));
        for s in 20..40 {
            shadow.sample(at(10 * s), &view(&["n1", "n2", "n3"], &["n4"]), &Changes::default(), false);
        }
        assert_eq!(best(&shadow, names(&["n1", "n2"])), Share::Majority);
        for s in 40..80 {
            shadow.sample(at(10 * s), &view(&["n1"], &["n2", "n3", "n4"]), &Changes::default(), false);
        }
        assert_eq!(best(&shadow, names(&["n1"])), Share::Minority, "a minority does not become all");
    }
}
