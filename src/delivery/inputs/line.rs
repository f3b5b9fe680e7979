//! The Line rule: only the first few nodes offer to run a shared handler, and the others stay *in reserve*.
//!
//! The *line* has the running members with the handler that are not suspected. Its order is the one in which they
//! would become the runner, whether they are able to or not. A node in reserve announces that it is unable to run,
//! whatever happens to it. So a fault that hits all nodes changes only a few tags. When members ahead of it fail, it
//! moves up. In a small cluster, everybody is among the first few.

use core::time::Duration;

use super::tag::{self, Availability, Hash, Tag};
use crate::membership::{Member, State};
use crate::time::Instant;

/// How many nodes at the head of the line offer to run the handler.
pub const FIRST_FEW: usize = 8;

/// If nobody ahead is able to run the handler, a node in reserve steps in after this time. It is longer than gossip
/// takes to bring the news that one of them has become able.
const STEP_IN_AFTER: Duration = Duration::from_secs(5);
/// Each place behind the first few adds this to the wait, so that the nodes step in one by one.
const WAIT_PER_PLACE: Duration = Duration::from_secs(1);
const WAIT_MAX: Duration = Duration::from_mins(1);

/// Where this node stands in the line for one tag.
#[derive(Default, PartialEq)]
pub struct LinePlace {
    /// How many members ahead must fail until this node is among the first few. It is 0 if the node is not in reserve.
    pub behind: usize,
    /// Since when this node has been able to run the handler, while nobody ahead of it was.
    needed_since: Option<Instant>,
}

impl LinePlace {
    /// Takes the tags of the members `ahead`, and whether this node could run the handler now. Returns when the node
    /// will step in, if it is waiting for that.
    pub fn update(
        &mut self,
        now: Instant,
        ahead: impl Iterator<Item = Tag>,
        is_able: bool,
    ) -> Option<Instant> {
        let mut position: usize = 1;
        let mut is_somebody_able = false;
        for tag in ahead {
            position += 1;
            is_somebody_able |= matches!(tag.state, Availability::Idle | Availability::Running);
        }
        self.behind = position.saturating_sub(FIRST_FEW);

        if self.behind == 0 || is_somebody_able || !is_able {
            self.needed_since = None;
            return None;
        }
        let wait = (STEP_IN_AFTER + WAIT_PER_PLACE * self.behind as u32).min(WAIT_MAX);
        let step_in_at = *self.needed_since.get_or_insert(now) + wait;
        if now < step_in_at {
            return Some(step_in_at);
        }
        self.behind = 0;
        None
    }
}

/// The tags with the name `key` of the members that stand ahead of `node`. `last_run` is the number in that node's tag.
/// A member that pauses after a failed run gives up its place, so that an untried node is ready before it tries again.
pub fn ahead_of<'a>(
    members: &'a [&'a Member],
    key: &'a str,
    node: &'a str,
    last_run: u32,
) -> impl Iterator<Item = Tag> {
    let (handler, _) = tag::split_key(key);
    let own_rank = tag::rank(handler, node, last_run);
    members.iter().filter_map(move |member| {
        if member.state != State::Alive || *member.name == *node {
            return None;
        }
        let tag = Tag::of(member, key)?;
        let has_failed = tag.state == Availability::Paused && tag.hash == Hash::Unknown;
        let is_ahead = !has_failed && tag::rank(handler, &member.name, tag.number) > own_rank;
        is_ahead.then_some(tag)
    })
}

/// Whether `node`, which announces `tag` under the name `key`, makes no offer and stands behind the first few. Its tag
/// then does not tell whether it could run the handler.
pub fn is_in_reserve(members: &[&Member], key: &str, node: &str, tag: Tag) -> bool {
    tag.state == Availability::Unable && ahead_of(members, key, node, tag.number).nth(FIRST_FEW - 1).is_some()
}

#[cfg(test)]
mod tests {
    use super::Availability::{Idle, Paused, Unable};
    use super::*;

    fn at(secs: u64) -> Instant {
        Instant::ZERO + Duration::from_secs(secs)
    }

    fn ahead(count: usize, state: Availability) -> impl Iterator<Item = Tag> {
        (0..count).map(move |_| Tag { state, number: 0, hash: Hash::Nothing })
    }

    #[test]
    fn the_ninth_is_the_first_in_reserve() {
        for (count, behind) in [(0, 0), (7, 0), (8, 1), (999, 992)] {
            let mut place = LinePlace::default();
            assert_eq!(place.update(at(0), ahead(count, Idle), true), None);
            assert_eq!(place.behind, behind);
        }
    }

    #[test]
    fn a_node_steps_in_while_nobody_ahead_is_able() {
        for state in [Unable, Paused] {
            let mut place = LinePlace::default();
            assert_eq!(place.update(at(0), ahead(9, state), true), Some(at(7)));
            assert_eq!(place.behind, 2);
            assert_eq!(place.update(at(7), ahead(9, state), true), None);
            assert_eq!(place.behind, 0);

            place.update(at(8), ahead(8, state).chain(ahead(1, Idle)), true);
            assert_eq!(place.behind, 2);
        }
    }

    /// When a fault of all nodes ends, the first few get the time to say so.
    #[test]
    fn the_wait_runs_only_while_the_node_itself_is_able() {
        let mut place = LinePlace::default();
        assert_eq!(place.update(at(0), ahead(999, Unable), false), None);
        assert_eq!(place.update(at(100), ahead(999, Unable), true), Some(at(160)));
    }
}
