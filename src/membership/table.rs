//! The member table: all members sorted by name, and the order in which they are probed.
//!
//! As the gossip protocol SWIM prescribes, that order is random. Each member is probed once, and then the order is
//! shuffled again.

use core::cell::Cell;
use core::time::Duration;
use std::rc::Rc;

use super::Member;
use crate::rng::Rng;
use crate::time::Instant;

/// All members, this node among them.
#[derive(Debug, Default)]
pub(super) struct MemberTable {
    /// Sorted by name.
    members: Vec<Member>,
    /// The probe order: a permutation of the indexes of `members`.
    order: Vec<u16>,
    /// The position of the next probe in `order`.
    next: usize,
    /// The cached result of [`MemberTable::count_current`].
    current: Cell<Option<CachedCount>>,
}

/// The last result of [`MemberTable::count_current`]. It may be reused only while the time is still `at`, and the table
/// still has `table_len` members.
#[derive(Clone, Copy, Debug)]
struct CachedCount {
    at: Instant,
    table_len: usize,
    count: usize,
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

    pub fn members_mut(&mut self) -> &mut [Member] {
        &mut self.members
    }

    pub fn get(&self, name: &str) -> Option<&Member> {
        self.position(name).ok().map(|i| &self.members[i])
    }

    pub fn get_mut(&mut self, name: &str) -> Option<&mut Member> {
        self.position(name).ok().map(|i| &mut self.members[i])
    }

    fn position(&self, name: &str) -> Result<usize, usize> {
        self.members.binary_search_by(|m| (*m.name).cmp(name))
    }

    /// Adds a new member at a random position of the probe order, as SWIM prescribes.
    pub fn insert(&mut self, member: Member, rng: &mut Rng) {
        let Err(at) = self.position(&member.name) else { return };
        // The members from `at` on move up by one, so their indexes in the probe order must follow.
        if at < self.members.len() {
            for index in self.order.iter_mut().filter(|index| usize::from(**index) >= at) {
                *index += 1;
            }
        }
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
    pub fn pick(&self, rng: &mut Rng, count: usize, wanted: impl Fn(&Member) -> bool) -> Vec<&Member> {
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

    /// Counts the members that run, or have been gone for at most `dead_time`.
    ///
    /// The result is cached. A peer's member list may have many suspects, and merging it needs this count once for
    /// each.
    pub fn count_current(&self, now: Instant, dead_time: Duration) -> usize {
        let table_len = self.members.len();
        if let Some(cached) = self.current.get()
            && cached.at == now
            && cached.table_len == table_len
        {
            return cached.count;
        }
        let count = self.members.iter().filter(|m| m.is_current(now, dead_time)).count();
        self.current.set(Some(CachedCount { at: now, table_len, count }));
        count
    }

    /// Call this when a member comes back, so that [`MemberTable::count_current`] counts again.
    pub fn invalidate_count(&mut self) {
        self.current.set(None);
    }
}

#[cfg(test)]
mod tests {
    use core::net::SocketAddr;

    use super::*;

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

    #[test]
    fn a_pick_has_no_member_twice() {
        let (table, mut rng) = table(&["a", "b", "c", "d"]);
        for count in 0..6 {
            let mut names: Vec<_> =
                table.pick(&mut rng, count, |m| &*m.name != "d").iter().map(|m| &m.name).collect();
            names.sort();
            names.dedup();
            assert_eq!(names.len(), count.min(3));
        }
    }
}
