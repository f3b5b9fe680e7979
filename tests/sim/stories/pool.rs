//! Large groups of unsteady servers, of which three are published. `tests/README.md` has the commands for the full sizes.

use std::time::Duration;

use picored::rng::Rng;
use picored::safety::ranking::publish_limit::PublishLimit;

use crate::engine::settings::Joins;
use crate::engine::world::{Down, World};
use crate::{first_seed, hours, millis, mins, number_from_environment, say, secs};

/// How long clients keep a removed address.
const TTL: Duration = secs(60);
const OUTAGE_MEAN: Duration = hours(2);
/// After this long without a failure or a return, the simulation skips to the next one.
const QUIET_MAX: Duration = mins(3);

fn pool(nodes: usize, joins: Joins) -> World {
    let mut world = World::new(first_seed()).nodes(nodes).app("web").with(|settings| {
        settings.backup = Some(PublishLimit::new(3, Vec::new()));
        (settings.joins, settings.members) = (joins, true);
    });
    world.inspect_every = hours(1);
    world.start_all_within(millis(20) * nodes as u32);
    world.expect_within(mins(20), "three are published", |world| world.records("web").len() == 3);
    world.run_for(mins(2));
    world
}

#[test]
fn a_dead_server_leaves_a_large_pool_within_20_s() {
    let nodes = number_from_environment("NODES").unwrap_or(48);
    let mut world = pool(nodes as usize, Joins::All);
    let sent = |world: &World| world.net.bytes + world.net.stream_bytes;
    let before = sent(&world);
    world.run_for(mins(5));
    say(&format!("{nodes} nodes: each sends {} bytes/s", (sent(&world) - before) / nodes / 300));
    for _ in 0..5 {
        let node = world.records("web")[0].clone();
        world.crash(&node, Down::Machine);
        let took = world.expect_within(secs(20), "it is out", |world| !world.records("web").contains(&node));
        say(&format!("{nodes} nodes: {node} was out of DNS after {took:?}"));
        world.run_for(secs(47));
    }
    let last = world.nodes.iter_mut().rev().find_map(|node| node.agent.take());
    let heap = -allocation_counter::measure(|| drop(last)).bytes_current;
    say(&format!("{nodes} nodes: one has {} KiB of heap", heap / 1024));
}

/// When each server fails or returns. Their shares of downtime are evenly spread on a logarithmic scale from 0.1 to 10 %.
fn changes(nodes: usize, time: Duration) -> Vec<(Duration, usize)> {
    let mut rng = Rng::new(first_seed());
    let mut order: Vec<usize> = (0..nodes).collect();
    rng.shuffle(&mut order);
    let mut around = |mean: Duration| mean.mul_f64(-((1 + rng.below(1_000_000)) as f64 / 1e6).ln());
    let mut changes = Vec::new();
    for (rank, node) in order.into_iter().enumerate() {
        let down = 0.001 * 100f64.powf(rank as f64 / (nodes - 1) as f64);
        let mut at = Duration::ZERO;
        for mean in [OUTAGE_MEAN.mul_f64((1.0 - down) / down), OUTAGE_MEAN].into_iter().cycle() {
            at += around(mean);
            if at >= time {
                break;
            }
            changes.push((at, node));
        }
    }
    changes.sort_unstable();
    changes
}

/// Returns the share of failed requests and the changes of DNS. A client takes one address, which is up to a TTL old.
fn play(mut world: World, time: Duration) -> (f64, usize) {
    let (mut lost, mut count, mut played) = (0.0, 0, Duration::ZERO);
    let mut answers = vec![world.records("web"); TTL.as_secs() as usize];
    for (at, node) in changes(world.nodes.len(), time).into_iter().chain([(time, 0)]) {
        for _ in 0..(at - played).min(QUIET_MAX).as_secs() {
            world.run_for(secs(1));
            answers.rotate_right(1);
            answers[0] = world.records("web");
            count += usize::from(answers[0] != answers[1]);
            let dead = answers.iter().flatten().filter(|name| !world.node(name).powered).count();
            lost += dead as f64 / answers.iter().flatten().count() as f64;
        }
        assert!(
            at - played < QUIET_MAX || world.records_are_right(),
            "{}",
            world.blame("the skipped time is not quiet")
        );
        played = at;
        world.forget_history();
        match world.nodes[node].powered {
            true => world.crash_index(node, Down::Machine),
            false => world.start_index(node),
        }
    }
    (lost / time.as_secs_f64(), count)
}

#[test]
#[ignore = "make test-long"]
fn a_month_costs_less_than_the_best_server_loses() {
    let (failed, changes) = play(pool(30, Joins::All), hours(30 * 24));
    say(&format!("{:.4} % of the requests failed, {changes} changes of DNS", 100.0 * failed));
    assert!(failed < 0.001);
}
