//! The tag `w.l.APP=busy` tells of a slow app, and not of a picored that waits for the CPU.

use std::time::Duration;

use crate::engine::world::World;
use crate::stories::hand_over::{cluster, reports};
use crate::stories::hangs::run_to_phase;
use crate::{for_seeds, millis, secs};

fn is_busy(world: &World) -> bool {
    reports(world, "busy")
}

fn calm_cluster(seed: u64) -> World {
    let mut world = cluster(seed);
    world.always("n1 is not busy", |world| !is_busy(world));
    world.always("n1 keeps its visitors", |world| !world.node("n1").marks.passes);
    world
}

/// Keeps n1's picored from running for `time`. Its app answers meanwhile.
fn pause(world: &mut World, time: Duration) {
    world.freeze("n1");
    world.run_for(time);
    world.thaw("n1");
}

#[test]
fn an_answer_that_lies_unread_does_not_make_a_server_busy() {
    for_seeds(4, |seed| {
        let mut world = calm_cluster(seed);
        for time in [550, 700, 1_800, 4_000] {
            run_to_phase(&mut world, Duration::ZERO);
            pause(&mut world, millis(time));
            world.run_for(secs(1));
        }
    });
}

#[test]
fn a_loop_that_is_late_at_each_wake_up_does_not_make_a_server_busy() {
    for_seeds(4, |seed| {
        let mut world = calm_cluster(seed);
        // The check's child waits for the CPU too.
        world.node_mut("n1").slowness = millis(900);
        world.node_mut("n1").always_accepts = true;
        let end = world.now + secs(60);
        while world.now < end {
            let asleep = world.node("n1").wake.expect("a deadline").since(world.now);
            pause(&mut world, asleep + millis(300));
            world.run_for(millis(1));
        }
    });
}

#[test]
fn a_server_stays_busy_until_its_checks_have_been_fast_for_a_minute() {
    for_seeds(4, |seed| {
        let mut world = cluster(seed);
        world.node_mut("n1").slowness = secs(1);
        world.expect_within(secs(12), "busy", |world| is_busy(world));

        for slowness in [0, 1, 0, 1] {
            world.node_mut("n1").slowness = secs(slowness);
            assert!(world.run_until(secs(20), |world| !is_busy(world)).is_none());
        }
        world.node_mut("n1").slowness = Duration::ZERO;
        world.run_for(secs(45));
        assert!(is_busy(&world));
        world.expect_within(secs(30), "not busy", |world| !is_busy(world));
    });
}
