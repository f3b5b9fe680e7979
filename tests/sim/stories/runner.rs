//! Scenarios for `where: one`: which node runs the handler, and what happens when that node fails.

use std::time::Duration;

use picored::delivery::Signal;

use crate::engine::disk::Memory;
use crate::engine::node::{Behaviour, Health};
use crate::engine::world::{Down, World};
use crate::{for_seeds, millis, mins, secs};

/// Detection among three nodes takes up to 34 s ([`crate::stories::table`]). Then come `node_down_after`, the debounce, an
/// unanswered probe (5 s) and the run.
pub const NODE_DOWN_WITHIN: Duration = secs(34 + 5 + 3 + 5 + 2);
/// An app that goes down: three failed checks, gossip, debounce and run.
pub const DOWN_WITHIN: Duration = secs(3 * 10 + 5 + 2 + 3 + 2);
/// How long nodes wait for an interrupted run: `timeout` plus 10 s.
pub const PATIENCE: Duration = secs(40);
/// The default `resync`, which repairs changes that no node knows about.
pub const RESYNC: Duration = mins(10);

/// A settled cluster: all nodes are up and published, `grace` is over, and the voters are known.
pub fn web(seed: u64, nodes: usize) -> World {
    with(seed, nodes, |_| {})
}

pub fn with(seed: u64, nodes: usize, change: impl FnOnce(&mut crate::engine::settings::Settings)) -> World {
    let mut world = World::new(seed).nodes(nodes).with(change).app("web").settled();
    world.run_for(mins(3));
    world
}

pub fn never_empty(world: &mut World) {
    world.always("the records of web are never emptied", |world| !world.records("web").is_empty());
}

pub fn runner(world: &World) -> String {
    world.outside.last_writer("web").expect("somebody wrote").to_string()
}

pub fn others(world: &World, but: &str) -> Vec<String> {
    world.names().into_iter().filter(|name| name != but).collect()
}

/// Counts the runs from `since` on, without resyncs.
pub fn runs(world: &World, since: picored::time::Instant) -> usize {
    world.outside.starts_since(since).count()
}

pub fn is_right(world: &mut World, within: Duration, what: &str) {
    world.expect_within(within, what, |world| world.records_are_right());
}

#[test]
fn a_first_run_with_staggered_starts_takes_nobody_away() {
    for_seeds(10, |seed| {
        let mut world = World::new(seed).nodes(3).app("web");
        for name in world.names() {
            world.start(&name);
            let pause = secs(5) + world.rng.duration_below(mins(2));
            world.run_for(pause);
        }
        is_right(&mut world, mins(3), "all are published");
        let mut before = 0;
        for write in &world.outside.writes {
            assert!(write.addrs.len() >= before, "{}", world.blame(&format!("{write:?}")));
            before = write.addrs.len();
        }
    });
}

/// The interrupted run may or may not have written. The next runner repeats it and removes no server that serves.
#[test]
fn the_first_runner_crashes_during_its_run_while_its_app_serves() {
    for_seeds(10, |seed| {
        let mut world = World::new(seed).nodes(3).app("web");
        for node in &mut world.nodes {
            node.behaviour = Behaviour::Takes(secs(8));
        }
        for name in world.names() {
            world.start(&name);
            let pause = secs(1) + world.rng.duration_below(secs(20));
            world.run_for(pause);
        }
        world.expect_within(mins(3), "a first run", |world| !world.outside.starts.is_empty());
        let first = world.outside.starts[0].by.clone();
        world.crash(&first, Down::Process);
        let two = others(&world, &first);
        world.expect_within(mins(3), "the others are published", |world| {
            two.iter().all(|name| world.records("web").contains(name))
        });
        world.run_for(mins(1));
        world.start(&first);
        world.expect_within(mins(3), "all are published", |world| world.records("web") == ["n1", "n2", "n3"]);
    });
}

/// Goal: a runner that cannot reach DNS hands the job over and does not take it back.
#[test]
fn a_runner_with_broken_egress_passes_the_job_on() {
    for_seeds(10, |seed| {
        let mut world = web(seed, 3);
        never_empty(&mut world);
        let broken = runner(&world);
        world.cut_from_internet(&broken);
        let other = others(&world, &broken)[0].clone();
        world.set_health(&other, "web", Health::Down);
        // Three failures, 5 s and 10 s apart.
        is_right(&mut world, DOWN_WITHIN + mins(1), "another one told it");
        let since = world.now;
        world.set_health(&other, "web", Health::Up);
        world.run_for(secs(90));
        is_right(&mut world, secs(1), "and told the return");
        let by_it = world.outside.starts_since(since).filter(|start| start.by == broken).count();
        assert_eq!(by_it, 0, "{}", world.blame("the one that stood back ran"));
    });
}

/// Two nodes notice the same failure at different times. The records must become correct without `resync`.
fn noticed_apart(seed: u64, apart: Duration, first_slow: bool, differs: bool) {
    let mut world = web(seed, 4);
    never_empty(&mut world);
    // The nodes learn of the failure separately, because one is cut off for a while.
    let (early, late) = (runner(&world), others(&world, &runner(&world))[0].clone());
    let victim = others(&world, &early).into_iter().find(|name| *name != late).expect("there are four");
    let slow = if first_slow { early.clone() } else { late.clone() };
    world.node_mut(&slow).behaviour = Behaviour::Takes(secs(9));
    world.crash(&victim, Down::Machine);
    let seen =
        |world: &mut World, name: &str| world.sees(name, &victim).is_some_and(|seen| seen.state == "failed");
    world.expect_within(mins(1), "somebody noticed", |world| seen(world, &early) || seen(world, &late));
    let side = [late.as_str()];
    world.partition(&side);
    world.run_for(apart);
    if differs {
        let fourth = others(&world, &early).into_iter().find(|name| *name != late && *name != victim);
        world.set_health(&fourth.expect("there are four"), "web", Health::Down);
    }
    world.heal();
    is_right(&mut world, NODE_DOWN_WITHIN + PATIENCE + DOWN_WITHIN, "the records are right");
    world.run_for(mins(3));
    assert!(world.records_are_right(), "{}", world.full_picture());
}

#[test]
fn two_nodes_notice_the_same_failure_some_seconds_apart() {
    for_seeds(10, |seed| {
        for (first_slow, differs) in [(false, false), (true, false), (false, true), (true, true)] {
            noticed_apart(seed, secs(5) + millis(seed * 300), first_slow, differs);
        }
    });
}

/// Goal: another node takes over even if the dead runner's tag never showed it the run.
#[test]
fn a_runner_dies_before_peers_see_its_run() {
    for_seeds(10, |seed| {
        let mut world = web(seed, 3);
        never_empty(&mut world);
        let first = runner(&world);
        let other = others(&world, &first)[0].clone();
        world.script(&first, [Behaviour::Takes(secs(3))]);
        world.set_health(&other, "web", Health::Down);
        // It sees the change just before it is cut off, and runs alone.
        world.expect_within(DOWN_WITHIN, "its app is down", |world| world.count("app-down") >= 2);
        world.partition(&[&first]);
        world.run_for(secs(8));
        world.crash(&first, Down::Machine);
        world.heal();
        world.expect_within(NODE_DOWN_WITHIN + PATIENCE, "the survivors told it", |world| {
            !world.records("web").contains(&other)
        });
        world.run_for(mins(1));
        // The dead runner is removed too. Its return must work although no peer knows its last run number.
        is_right(&mut world, mins(2), "both are gone");
        world.start(&first);
        is_right(&mut world, mins(3), "it is back");
    });
}

/// An orphaned handler ends long after another node's run and overwrites it with an outdated set.
fn child_lives_on(seed: u64, memory: Memory) {
    let mut world = web(seed, 3);
    never_empty(&mut world);
    let first = runner(&world);
    let other = others(&world, &first)[0].clone();
    world.script(&first, [Behaviour::Takes(secs(70))]);
    world.set_health(&other, "web", Health::Down);
    world.expect_within(DOWN_WITHIN, "the run has begun", |world| !world.node(&first).runs.is_empty());
    world.crash(&first, Down::Process);
    world.run_for(secs(2));
    // Make the orphan's set outdated before it is written.
    world.set_health(&other, "web", Health::Up);
    world.start_with(&first, memory);
    world.expect_within(mins(2), "the child wrote", |world| world.node(&first).orphans.is_empty());
    is_right(&mut world, RESYNC + mins(2), "the records are right at the latest after resync");
}

#[test]
fn a_runner_restarts_with_state_beside_its_orphaned_handler() {
    for_seeds(10, |seed| child_lives_on(seed, Memory::Kept));
}

#[test]
fn a_runner_restarts_without_state_beside_its_orphaned_handler() {
    for_seeds(10, |seed| child_lives_on(seed, Memory::Lost));
}

/// Goal: the records are repaired after both sides of a partition wrote, even if one writer is gone. Method: quorum
/// is off, so that both sides act.
#[test]
fn two_nodes_both_acted_while_apart_and_one_is_gone_for_good() {
    for_seeds(10, |seed| {
        let mut world = with(seed, 4, |settings| {
            settings.quorum = false;
            settings.verify = false;
        });
        never_empty(&mut world);
        world.partition(&["n1", "n2"]);
        world.run_for(mins(2));
        let writers: Vec<String> =
            world.outside.writes.iter().rev().take(2).map(|write| write.by.clone()).collect();
        assert_eq!(writers.len(), 2);
        let last = runner(&world);
        world.crash(&last, Down::Machine);
        world.node_mut(&last).gone_for_good = true;
        world.run_for(secs(1));
        world.heal();
        is_right(&mut world, mins(4), "the survivors' records are right");
        world.run_for(mins(15));
        assert!(world.records_are_right(), "{}", world.full_picture());
    });
}

/// The handler fails three times on each node in turn.
#[test]
fn one_node_keeps_retrying_after_all_have_paused() {
    for_seeds(10, |seed| {
        let mut world = web(seed, 3);
        never_empty(&mut world);
        let other = others(&world, &runner(&world))[0].clone();
        for name in world.names() {
            world.node_mut(&name).behaviour = Behaviour::Fail(1);
        }
        let since = world.now;
        world.set_health(&other, "web", Health::Down);
        world.run_for(mins(4));
        for name in world.names() {
            let tried = world.outside.starts_since(since).filter(|start| start.by == name).count();
            assert!(tried >= 3, "{}", world.blame(&format!("{name} tried {tried} times")));
        }
        for name in world.names() {
            world.node_mut(&name).behaviour = Behaviour::Succeed;
        }
        // The longest backoff.
        is_right(&mut world, mins(6) + secs(30), "one went on");
        world.set_health(&other, "web", Health::Up);
        is_right(&mut world, mins(3), "and it works again");
    });
}

#[test]
fn exit_77_hands_the_job_over_permanently() {
    for_seeds(10, |seed| {
        let mut world = web(seed, 3);
        never_empty(&mut world);
        let first = runner(&world);
        let other = others(&world, &first)[0].clone();
        world.node_mut(&first).behaviour = Behaviour::Fail(77);
        let since = world.now;
        world.set_health(&other, "web", Health::Down);
        is_right(&mut world, DOWN_WITHIN + secs(15), "another one told it");
        world.run_for(mins(30));
        world.set_health(&other, "web", Health::Up);
        is_right(&mut world, mins(3), "and the next");
        let by_it = world.outside.starts.iter().filter(|start| start.at > since && start.by == first).count();
        assert_eq!(by_it, 1, "{}", world.blame("it ran again"));
    });
}

#[test]
fn the_runner_leaves() {
    for_seeds(10, |seed| {
        let mut world = web(seed, 3);
        never_empty(&mut world);
        let first = runner(&world);
        let since = world.now;
        world.leave(&first);
        world.expect_within(mins(2), "its process ended", |world| world.node(&first).exited == Some(0));
        is_right(&mut world, secs(30), "its address is gone");
        let runs = runs(&world, since);
        assert!((1..=2).contains(&runs), "{}", world.blame(&format!("{runs} runs")));
        let rest = others(&world, &first);
        world.set_health(&rest[0], "web", Health::Down);
        is_right(&mut world, DOWN_WITHIN + secs(2), "the next one acts");
    });
}

#[test]
fn a_member_is_killed_for_good() {
    for_seeds(10, |seed| {
        let mut world = web(seed, 3);
        never_empty(&mut world);
        world.crash("n2", Down::Machine);
        is_right(&mut world, NODE_DOWN_WITHIN + secs(5), "its address is gone");
        let since = world.now;
        world.run_for(mins(60));
        assert_eq!(runs(&world, since), 0, "{}", world.blame("a run without a change"));
        // Only two voters remain, so losing another one would require a witness.
        world.set_health("n3", "web", Health::Down);
        is_right(&mut world, DOWN_WITHIN, "the two go on");
        assert!(world.records_are_right(), "{}", world.full_picture());
    });
}

/// Goal: the others wait for a dead runner's handler only if it may still be running.
/// Method: both are killed. If the handler goes first, the runner announces the end of the run in its last moments.
#[test]
fn a_takeover_waits_unless_the_runner_saw_its_handler_die() {
    for_seeds(3, |seed| {
        for handler_goes_first in [false, true] {
            let mut world = web(seed, 3);
            let runner = runner(&world);
            world.script(&runner, [Behaviour::Hang]);
            world.set_health(&others(&world, &runner)[0], "web", Health::Down);
            world.expect_within(DOWN_WITHIN, "the run begins", |world| !world.node(&runner).runs.is_empty());
            let (&id, run) = world.node(&runner).runs.first_key_value().expect("it runs");
            let began = run.began;
            world.run_for(secs(2));
            if handler_goes_first {
                world.signal(world.index(&runner), id, Signal::Kill);
                world.run_for(millis(25));
            }
            world.crash(&runner, Down::Process);
            let since = world.now;
            world.expect_within(mins(1), "another node runs", |world| runs(world, since) > 0);
            assert_eq!(world.now.since(began) < PATIENCE, handler_goes_first, "{}", world.picture());
        }
    });
}

/// Goal: a handler that hangs on one node delays a removal by one timeout, and not by three.
#[test]
fn another_node_runs_at_once_after_a_timeout() {
    for_seeds(5, |seed| {
        let mut world = web(seed, 3);
        let runner = runner(&world);
        world.node_mut(&runner).behaviour = Behaviour::Hang;
        world.set_health(&others(&world, &runner)[0], "web", Health::Down);
        world.expect_within(DOWN_WITHIN, "the run begins", |world| !world.node(&runner).runs.is_empty());
        is_right(&mut world, PATIENCE, "another node has removed the address");
    });
}

/// Goal: the other apps of that handler do not each wait for a timeout of their own.
#[test]
fn a_timeout_passes_all_jobs_of_the_handler_on() {
    for_seeds(5, |seed| {
        let mut world = World::new(seed).nodes(3).app("web").app("mail").app("shop").settled();
        world.run_for(mins(3));
        let runner = runner(&world);
        world.node_mut(&runner).behaviour = Behaviour::Hang;
        world.crash(&others(&world, &runner)[0], Down::Machine);
        world.expect_within(DOWN_WITHIN, "the run begins", |world| !world.node(&runner).runs.is_empty());

        let since = world.now;
        is_right(&mut world, PATIENCE + secs(30), "another node has removed the address for all apps");
        assert!(world.outside.starts_since(since + secs(1)).all(|start| start.by != runner));
    });
}
