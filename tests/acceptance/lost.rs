//! A server loses its network in both directions.

use std::time::Duration;

use crate::scenario::{BACK, DEAD_HALF, DEAD_NODE, Row, scenario};
use crate::verdict::Limits;
use crate::world::{Setup, World};

/// Seconds to keep watching after the server is removed, and after it is back.
const AFTER: u64 = 20;

#[test]
fn one_of_two() {
    scenario("2 servers: one goes offline", |row| {
        taken_out(row, 2, DEAD_HALF, true, World::isolate, |world, _| world.heal())
    });
}

/// The server's own interface goes down, so sending fails.
#[test]
fn one_of_three() {
    scenario("3 servers: one is unplugged", |row| {
        taken_out(row, 3, DEAD_NODE, true, World::unplug, World::plug)
    });
}

#[test]
fn one_of_three_without_witness() {
    scenario("3 servers: one goes offline and the witness is down", |row| {
        taken_out(row, 3, DEAD_NODE, false, World::isolate, |world, _| world.heal());
    });
}

#[test]
fn one_of_two_without_witness() {
    scenario("2 servers: one goes offline and the witness is down", |row| {
        let world = World::start(&Setup::picored(2));
        world.stop_witness();
        let gone = world.runner();
        world.isolate(gone);
        world.wait_for_failed(world.others(gone)[0], gone);
        world.observe(60);
        world.heal();
        world.observe(AFTER);
        row.judge(&world.verdict(), &Limits::new(None, 0, &[1, 2]));
        assert!(world.runs().is_empty(), "runs though nothing was to be changed:\n{}", world.timeline());
    });
}

/// The others remove the server with one update and add it again with another. The server itself runs nothing.
fn taken_out(row: &Row, nodes: u8, limit: u64, witness: bool, gone: fn(&World, u8), back: fn(&World, u8)) {
    let world = World::start(&Setup::picored(nodes));
    if !witness {
        world.stop_witness();
    }
    // The harder case: the runner is the one that goes offline.
    let lost = world.runner();
    gone(&world, lost);
    let took = world.wait_for_records(&world.others(lost), Duration::from_secs(limit) + BACK);
    row.remark(&format!("removed after {:.0} s", took.as_secs_f64()));
    world.observe(AFTER);
    let runs = world.runs();
    back(&world, lost);
    let took = world.wait_for_records(&world.all(), BACK);
    row.remark(&format!("back after {:.0} s", took.as_secs_f64()));
    world.observe(AFTER);
    row.judge(&world.verdict(), &Limits::new(Some(limit), 2, &world.all()));
    let by_lost = runs.iter().filter(|run| run.node == lost).count();
    assert_eq!(by_lost, 0, "runs of n{lost}, which reaches nobody:\n{}", world.timeline());
}
