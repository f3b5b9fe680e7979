//! One side: in an unchanged split, DNS changes no more often than the manual says, and a minority writes it at most once. The
//! runs of two servers never overlap so that each could delete the other's records.

use std::time::Duration;

use super::limits::{LONG_SPLIT, NOTICED, Obstacle};
use super::obstacles::first_obstacle;
use crate::engine::node::Node;
use crate::engine::outside::Write;
use crate::engine::world::World;
use crate::{millis, mins, secs};

/// A run is known everywhere after three rounds of gossip.
const TOLD_WITHIN: Duration = millis(1_500);
/// The sides of a split keep apart by about ten seconds, which is enough for runs of this length.
const QUICK_RUN: Duration = secs(2);
/// The pauses of a long split double for this time, until they have reached `resync`.
const SLOWING: Duration = mins(25);

pub fn judge(world: &World, write: &Write) {
    let blame = |what: &str| world.blame(&format!("{} {what}", write.by));
    let last = world.outside.writes.iter().rfind(|last| last.app == write.app);
    if let Some(last) = last.filter(|last| last.by != write.by && last.at > write.began) {
        assert!(may_overlap(world, last, write), "{}", blame("runs while another server does"));
    }

    let steady_since = world.disturbed_at.max(world.watch.services.changed_at);
    let steady_for = write.began.since(steady_since);
    if world.watch.contacts.sides.len() < 2 || steady_for < NOTICED {
        return;
    }
    if is_minority(world, write) {
        let mut earlier =
            world.outside.writes.iter().filter(|it| it.app == write.app && it.at > steady_since);
        let may_write = world.settings.minority_repairs() && !earlier.any(|it| is_minority(world, it));
        assert!(may_write, "{}", blame("writes DNS as a minority"));
    }

    // Each side writes once in this time, and a primary once more.
    let period = if steady_for < LONG_SPLIT + SLOWING { secs(50) } else { world.settings.resync - mins(1) };
    let writes = world.outside.writes.iter().filter(|earlier| earlier.app == write.app).chain([write]);
    let sets =
        Vec::from_iter(writes.rev().take_while(|it| write.at.since(it.at) < period).map(|it| &it.addrs));
    let changes = sets.windows(2).filter(|two| two[0] != two[1]).count();
    let writes_per_side = if world.settings.read_only_standbys().is_some() { 2 } else { 1 };
    if changes > writes_per_side * world.watch.contacts.sides.len() {
        // An overloaded side answers the other's tests only now and then.
        let facts = [(Obstacle::Overload, world.nodes.iter().any(Node::was_impaired))];
        let obstacle = first_obstacle("frequent changes in a split", &facts);
        assert!(obstacle.is_some(), "{}", blame("changes DNS too often in a split"));
    }
}

fn may_overlap(world: &World, last: &Write, write: &Write) -> bool {
    let contacts = &world.watch.contacts;
    let began = last.began.min(write.began);
    if contacts.are_all_together() && world.net.is_whole() {
        return began.since(world.disturbed_at) < NOTICED
            || last.began.max(write.began).since(began) < TOLD_WITHIN;
    }

    let is_quick = |write: &Write| write.at.since(write.began) <= QUICK_RUN;
    let would_empty = !last.addrs.iter().any(|addr| write.addrs.contains(addr));
    !(would_empty && is_plain_split(world) && is_quick(last) && is_quick(write))
}

/// Whether one cut has divided a calm cluster into two sides, and the quorum rule is on.
fn is_plain_split(world: &World) -> bool {
    let contacts = &world.watch.contacts;
    world.settings.quorum
        && contacts.was_calm_before
        && contacts.sides.len() == 2
        && contacts.sides.iter().all(|side| side.heads == side.members)
}

fn is_minority(world: &World, write: &Write) -> bool {
    let side = world.watch.contacts.sides.iter().find(|side| side.has(world.index(&write.by)));
    is_plain_split(world)
        && !world.settings.withdraws_self()
        && side.is_some_and(|side| 2 * side.members.len() < world.nodes.len())
}
