//! The early mark: a server hands its visitors over when a check is overdue, before that check has timed out.

use std::time::Duration;

use picored::time::Instant;

use crate::engine::load::Traffic;
use crate::engine::node::Health;
use crate::engine::world::World;
use crate::stories::failover::at_rest;
use crate::stories::hand_over::cluster;
use crate::stories::{readme, standby};
use crate::{for_seeds, millis, mins, sample, say, secs};

const SPIKES: u64 = 30;
/// By how many percentage points two sets of spikes may differ by chance.
const SPIKE_NOISE: f64 = 0.1;
/// The same as a share of the loss, for the larger losses. At 13 %, the difference has a standard deviation of 0.15 points.
const SPIKE_NOISE_SHARE: f64 = 0.03;

/// Like [`World::expect_within`], but stops at the very event after which `done` holds.
#[track_caller]
fn step_until(world: &mut World, limit: Duration, done: impl Fn(&World) -> bool) {
    let end = world.now + limit;
    while !done(world) {
        assert!(world.step(end), "{}", world.blame(&format!("not within {limit:?}")));
    }
}

fn is_marked(world: &World) -> bool {
    world.node("n1").marks.passes
}

/// The running check of n1's own app, if any, by the time at which it began.
fn running_check(world: &World) -> Option<Instant> {
    world.node("n1").attempts.values().find(|attempt| attempt.public.is_none()).map(|attempt| attempt.began)
}

/// Runs until `offset` after the start of one of n1's checks.
pub fn run_to_phase(world: &mut World, offset: Duration) {
    step_until(world, secs(11), |world| running_check(world).is_none());
    step_until(world, secs(11), |world| running_check(world).is_some());
    world.run_for(offset);
}

/// Lets n1 hang at 40 points between two checks, and returns the longest wait for its mark.
fn longest_wait(always_accepts: bool) -> Duration {
    let mut longest = Duration::ZERO;
    for (step, seed) in (0..).zip(sample(40)) {
        let mut world = cluster(seed);
        world.node_mut("n1").always_accepts = always_accepts;
        run_to_phase(&mut world, millis(1 + 250 * step));

        let began = world.now;
        world.set_health("n1", "web", Health::Hang);
        step_until(&mut world, secs(16), is_marked);
        longest = longest.max(world.now.since(began));
        world.always("the mark stays", is_marked);
        world.run_for(secs(35));
    }
    say(&format!("  the longest wait for the mark, always_accepts={always_accepts}: {longest:.2?}"));
    longest
}

#[test]
fn a_hang_with_waiting_connections_is_handed_over_within_9_s() {
    assert!(longest_wait(false) <= secs(9));
}

#[test]
fn a_hang_of_an_app_that_still_accepts_is_handed_over_within_12_s() {
    assert!(longest_wait(true) <= secs(12));
}

#[test]
fn an_early_run_does_not_change_when_a_hanging_server_counts_as_down() {
    for_seeds(10, |seed| {
        let mut world = cluster(seed);
        run_to_phase(&mut world, Duration::ZERO);
        let checked_at = world.now;
        world.run_for(millis(100 + 900 * (seed % 10)));
        world.set_health("n1", "web", Health::Hang);

        // The regular runs begin after 10, 20 and 30 s, and the last one has 5 s.
        step_until(&mut world, secs(36), |world| world.node("n1").marks.is_out);
        let took = world.now.since(checked_at);
        assert!((millis(34_900)..millis(35_200)).contains(&took), "{took:?}");
    });
}

#[test]
fn a_single_slow_check_hands_over_only_until_its_answer_and_not_again_for_a_minute() {
    for_seeds(8, |seed| {
        let mut world = cluster(seed);
        world.always("DNS stays", |world| world.outside.records("web").len() == 3);
        world.outside.mails.clear();

        world.node_mut("n1").slowness = secs(3);
        step_until(&mut world, secs(12), is_marked);
        world.node_mut("n1").slowness = Duration::ZERO;
        step_until(&mut world, millis(1_600), |world| !is_marked(world));

        world.always("no second mark", |world| !is_marked(world));
        world.run_for(secs(30));
        world.node_mut("n1").slowness = secs(3);
        world.run_for(mins(2));
        assert!(world.outside.mails.is_empty());
    });
}

#[test]
fn a_check_that_is_a_second_slower_hands_nothing_over() {
    for_seeds(4, |seed| {
        let mut world = cluster(seed);
        world.always("no mark", |world| !is_marked(world));
        world.node_mut("n1").slowness = secs(1);
        world.run_for(mins(1));
    });
}

#[test]
fn a_hang_soon_after_a_slow_check_is_handed_over_at_its_first_failure() {
    for_seeds(4, |seed| {
        let mut world = cluster(seed);
        for slowness in [secs(1), Duration::ZERO] {
            world.node_mut("n1").slowness = slowness;
            world.run_for(secs(12));
        }
        world.set_health("n1", "web", Health::Hang);
        step_until(&mut world, secs(16), is_marked);
    });
}

#[test]
fn a_slow_primary_keeps_its_writes() {
    for_seeds(4, |seed| {
        let mut world = at_rest(World::new(seed).nodes(3).with(|settings| {
            *settings = readme::settings(false);
            settings.hands_over = true;
            settings.backup = standby::read_only("n1");
        }));
        world.run_for(mins(2));
        world.always("n1 stores the writes", |world| world.storing_for(world.node("n1")) == Some(0));
        world.node_mut("n1").slowness = secs(3);
        world.run_for(mins(1));
    });
}

/// The percentage of requests that a spike loses, as the mean of several seeds and backlogs.
fn lost_in_a_spike(load: f64, time: Duration, marks_early: bool) -> f64 {
    let mut lost = 0.0;
    for seed in sample(SPIKES) {
        let mut world = cluster(seed);
        // A server whose test of the hand-over fails sets no early mark. The simulator still follows its other marks.
        world.nodes.iter_mut().for_each(|node| node.has_broken_line = !marks_early);
        world.run_for(mins(11));

        let mut traffic = Traffic::new(&world, secs(60), [secs(4), secs(8), secs(30)][seed as usize % 3]);
        traffic.run(&mut world, 0.5, secs(seed % 10));
        traffic.run(&mut world, load, time);
        traffic.run(&mut world, 0.5, mins(2));
        lost += traffic.lost_percent() / SPIKES as f64;
    }
    lost
}

/// A spike is where an overdue check misleads: the other servers are about to be as slow.
#[test]
fn a_spike_loses_no_more_for_the_early_mark() {
    let mut worse = Vec::new();
    for (load, time) in [(1.3, secs(30)), (2.0, secs(10)), (2.0, secs(30)), (4.0, secs(5))] {
        let [with, without] = [true, false].map(|marks_early| lost_in_a_spike(load, time, marks_early));
        say(&format!(
            "  a load of {load} for {time:?}: {with:.2} % lost, {without:.2} % without the early mark"
        ));
        if with > without + SPIKE_NOISE.max(without * SPIKE_NOISE_SHARE) {
            worse.push((load, time));
        }
    }
    assert!(worse.is_empty(), "{worse:?}");
}
