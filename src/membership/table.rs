//! The member table: all members sorted by name, and the order in which they are probed.
//!
//! As the gossip protocol SWIM prescribes, that order is random. Each member is probed once, and then the order is
//! shuffled again.
//!
//! Most members are *quiet*: they are alive or long gone, and nothing is pending for them (see [`Member::is_quiet`]). The
//! table lists the others, the *active* ones. Deadlines and counts are read from that short list, so the work for a packet
//! does not grow with the cluster. A member becomes active whenever it is borrowed mutably, so no change can be missed.

use core::time::Duration;
use std::rc::Rc;

use super::Member;
use crate::rng::Rng;
use crate::time::Instant;

/// The table's size from which [`MemberTable::pick`] draws members at random before it lists all candidates.
const DRAW_FROM: usize = 64;

/// All members, this node among them.
#[derive(Debug, Default)]
pub(super) struct MemberTable {
    /// Sorted by name.
    members: Vec<Member>,
    /// The probe order: a permutation of the indexes of `members`.
    order: Vec<u16>,
    /// The position of the next probe in `order`.
    next: usize,
    /// The indexes of the active members, in ascending order.
    active: Vec<u16>,
    /// The number of quiet members that have failed or left.
    long_gone: usize,
}

/// The result of [`MemberTable::next_to_probe`].
pub(super) struct NextProbe {
    /// The member's index in [`MemberTable::members`], unless no member matches.
    pub index: Option<usize>,
    /// The search has reached the end of the order, and shuffled it.
    pub has_wrapped: bool,
}

impl MemberTable {
    pub fn members(&self) -> &[Member] {
        &self.members
    }

    /// Makes all members active. Use it only for rare events.
    pub fn members_mut(&mut self) -> &mut [Member] {
        self.active = (0..self.members.len() as u16).collect();
        self.long_gone = 0;
        &mut self.members
    }

    pub fn get(&self, name: &str) -> Option<&Member> {
        self.position(name).ok().map(|i| &self.members[i])
    }

    pub fn get_mut(&mut self, name: &str) -> Option<&mut Member> {
        let index = self.position(name).ok()?;
        let member = &mut self.members[index];
        if let Err(place) = self.active.binary_search(&(index as u16)) {
            self.active.insert(place, index as u16);
            self.long_gone -= usize::from(!member.state.is_running());
        }
        Some(member)
    }

    /// The members that may not be quiet, sorted by name.
    pub fn active(&self) -> impl Iterator<Item = &Member> {
        self.active.iter().map(|&index| &self.members[usize::from(index)])
    }

    pub fn update_active(&mut self, update: &mut dyn FnMut(&mut Member)) {
        for &index in &self.active {
            update(&mut self.members[usize::from(index)]);
        }
    }

    /// Takes the members that have become quiet off the list of the active ones.
    pub fn review_active(&mut self, now: Instant, dead_time: Duration) {
        self.active.retain(|&index| {
            let member = &self.members[usize::from(index)];
            let is_quiet = member.is_quiet(now, dead_time);
            self.long_gone += usize::from(is_quiet && !member.state.is_running());
            !is_quiet
        });
    }

    /// The member's index in [`MemberTable::members`], or as the error the index at which it would be inserted.
    pub fn position(&self, name: &str) -> Result<usize, usize> {
        self.members.binary_search_by(|m| (*m.name).cmp(name))
    }

    /// Adds a new member at a random position of the probe order, as SWIM prescribes.
    pub fn insert(&mut self, member: Member, rng: &mut Rng) {
        let Err(at) = self.position(&member.name) else { return };
        // The members from `at` on move up by one, so their indexes must follow.
        if at < self.members.len() {
            for indexes in [&mut self.order, &mut self.active] {
                for index in indexes.iter_mut().filter(|index| usize::from(**index) >= at) {
                    *index += 1;
                }
            }
        }
        self.active.insert(self.active.partition_point(|&index| usize::from(index) < at), at as u16);
        self.members.insert(at, member);
        self.order.push(at as u16);
        let last = self.order.len() - 1;
        self.order.swap(rng.below(last + 1), last);
    }

    /// Removes the members that match `gone` and returns their names.
    pub fn remove_if(&mut self, mut gone: impl FnMut(&Member) -> bool) -> Vec<Rc<str>> {
        let mut names = Vec::new();
        for at in (0..self.members.len()).rev() {
            if gone(&self.members[at]) {
                names.push(self.members.remove(at).name);
                self.order.retain(|i| usize::from(*i) != at);
                for index in self.order.iter_mut().filter(|index| usize::from(**index) > at) {
                    *index -= 1;
                }
            }
        }
        self.next = self.next.min(self.order.len());
        if !names.is_empty() {
            // The indexes have moved, so the list of the active members starts anew.
            self.members_mut();
        }
        names
    }

    /// Advances the probe order to the next member that matches `wanted`.
    pub fn next_to_probe(&mut self, rng: &mut Rng, wanted: impl Fn(&Member) -> bool) -> NextProbe {
        let mut has_wrapped = false;
        // Search the rest of this order and all of the next, because the shuffle may put the only match anywhere.
        while !self.order.is_empty() {
            if self.next >= self.order.len() {
                if has_wrapped {
                    break;
                }
                rng.shuffle(&mut self.order);
                self.next = 0;
                has_wrapped = true;
            }
            let index = usize::from(self.order[self.next]);
            self.next += 1;
            if wanted(&self.members[index]) {
                return NextProbe { index: Some(index), has_wrapped };
            }
        }
        NextProbe { index: None, has_wrapped }
    }

    /// Picks up to `count` distinct random members that match `wanted`.
    pub fn pick(&self, rng: &mut Rng, count: usize, wanted: &dyn Fn(&Member) -> bool) -> Vec<&Member> {
        if let Some(drawn) = self.draw(rng, count, wanted) {
            return drawn;
        }

        // The list has indexes of two bytes, and not references. This runs several times a second, and musl's allocator
        // keeps a few freed blocks of the list's size in memory, so the list should be small.
        let mut candidates: Vec<u16> = (0..self.members.len() as u16).collect();
        candidates.retain(|&index| wanted(&self.members[usize::from(index)]));

        // Shuffle only the first `count` places.
        let count = count.min(candidates.len());
        for i in 0..count {
            let j = i + rng.below(candidates.len() - i);
            candidates.swap(i, j);
        }
        candidates[..count].iter().map(|&index| &self.members[usize::from(index)]).collect()
    }

    /// Finds a few members of a large table by random draws, without looking at the rest. Gives up if too many draws
    /// miss.
    fn draw(&self, rng: &mut Rng, count: usize, wanted: &dyn Fn(&Member) -> bool) -> Option<Vec<&Member>> {
        let draws = 8 * count;
        if self.members.len() < DRAW_FROM.max(draws) {
            return None;
        }

        let mut drawn: Vec<&Member> = Vec::new();
        for _ in 0..draws {
            let member = &self.members[rng.below(self.members.len())];
            if wanted(member) && drawn.iter().all(|other| other.name != member.name) {
                drawn.push(member);
            }
            if drawn.len() == count {
                return Some(drawn);
            }
        }
        None
    }

    pub fn count_running(&self) -> usize {
        self.members.len() - self.long_gone - self.active().filter(|m| !m.state.is_running()).count()
    }

    /// Counts the members that run, or have been gone for at most `dead_time`.
    pub fn count_current(&self, now: Instant, dead_time: Duration) -> usize {
        self.members.len() - self.long_gone - self.active().filter(|m| !m.is_current(now, dead_time)).count()
    }
}

#[cfg(test)]
mod tests {
    use core::net::SocketAddr;

    use super::*;
    use crate::membership::State;

    fn member(name: &str) -> Member {
        Member::new(name, SocketAddr::from(([127, 0, 0, 1], 7946)), Instant::ZERO)
    }

    fn table(names: &[&str]) -> (MemberTable, Rng) {
        let (mut table, mut rng) = (MemberTable::default(), Rng::new(1));
        for name in names {
            table.insert(member(name), &mut rng);
        }
        (table, rng)
    }

    #[test]
    fn one_pass_probes_every_member_once() {
        let names = ["e", "b", "a", "d", "c"];
        let (mut table, mut rng) = table(&names);
        table.next = table.order.len();
        for _ in 0..20 {
            let mut met: Vec<usize> =
                (0..5).filter_map(|_| table.next_to_probe(&mut rng, |_| true).index).collect();
            met.sort_unstable();
            assert_eq!(met, [0, 1, 2, 3, 4]);
        }
    }

    #[test]
    fn the_only_candidate_is_probed_every_time() {
        let (mut table, mut rng) = table(&["me", "other"]);
        for _ in 0..100 {
            assert!(table.next_to_probe(&mut rng, |m| &*m.name != "me").index.is_some());
        }
    }

    #[test]
    fn removing_members_keeps_the_order_a_permutation() {
        let (mut table, mut rng) = table(&["a", "b", "c", "d", "e", "f"]);
        let gone = table.remove_if(|m| ["b", "e"].contains(&&*m.name));
        assert_eq!(gone, ["e".into(), Rc::<str>::from("b")]);
        let mut order = table.order.clone();
        order.sort_unstable();
        assert_eq!(order, [0, 1, 2, 3]);
        table.insert(member("bb"), &mut rng);
        assert_eq!(table.get("bb").map(|m| &*m.name), Some("bb"));
        assert!(table.get("b").is_none());
    }

    #[test]
    fn the_search_ends_without_a_candidate() {
        let (mut table, mut rng) = table(&["a", "b"]);
        assert_eq!(table.next_to_probe(&mut rng, |_| false).index, None);
        let next = MemberTable::default().next_to_probe(&mut rng, |_| true);
        assert_eq!((next.index, next.has_wrapped), (None, false));
    }

    /// A table of 1,000 members with the names 0 to 999.
    fn large_table() -> (MemberTable, Rng) {
        let names = Vec::from_iter((0..1_000).map(|number| number.to_string()));
        table(&Vec::from_iter(names.iter().map(|name| &**name)))
    }

    #[test]
    fn a_pick_from_a_large_table_looks_at_few_members_unless_few_match() {
        let (table, mut rng) = large_table();
        let looks = core::cell::Cell::new(0);
        let any = |_: &Member| {
            looks.set(looks.get() + 1);
            true
        };
        assert_eq!((table.pick(&mut rng, 3, &any).len(), looks.get()), (3, 3));
        assert_eq!(table.pick(&mut rng, 3, &|m| m.name.len() == 1 && *m.name < *"2").len(), 2);
    }

    /// Method: random changes, and after each a comparison with a walk over all members.
    #[test]
    fn the_counts_are_right_and_only_recent_changes_stay_active() {
        let (mut table, mut rng) = large_table();
        let dead_time = Duration::from_secs(30);
        for second in 0..2_000 {
            let now = Instant::ZERO + Duration::from_secs(second);
            let name = rng.below(1_000).to_string();
            let state = [State::Alive, State::Dead, State::Left][rng.below(3)];
            match table.get_mut(&name) {
                None => table.insert(Member { state, since: now, ..member(&name) }, &mut rng),
                Some(_) if rng.chance(0.2) => drop(table.remove_if(|m| *m.name == *name)),
                Some(known) => known.set_state(now, state),
            }

            for _ in 0..2 {
                let all = || table.members().iter();
                assert_eq!(table.count_running(), all().filter(|m| m.state.is_running()).count());
                let current = all().filter(|m| m.is_current(now, dead_time)).count();
                assert_eq!(table.count_current(now, dead_time), current);
                table.review_active(now, dead_time);
            }
            assert!(table.active().count() <= 31, "at {second} s");
        }
    }

    #[test]
    fn a_pick_has_no_member_twice() {
        let (table, mut rng) = table(&["a", "b", "c", "d"]);
        for count in 0..6 {
            let mut names: Vec<_> =
                table.pick(&mut rng, count, &|m| &*m.name != "d").iter().map(|m| &m.name).collect();
            names.sort();
            names.dedup();
            assert_eq!(names.len(), count.min(3));
        }
    }
}
