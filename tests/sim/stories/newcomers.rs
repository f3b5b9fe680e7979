//! Scenarios in which a node joins a degraded cluster, or many nodes fail at once.

use crate::engine::disk::Memory;
use crate::engine::node::Health;
use crate::engine::world::{Down, World};
use crate::stories::runner::{is_right, never_empty, runs, with};
use crate::{for_seeds, mins, say, secs};

#[test]
fn a_fourth_node_joins_during_a_2_1_split() {
    for_seeds(10, |seed| {
        for with_the_one in [true, false] {
            let mut world = World::new(seed).nodes(4).app("web");
            for name in ["n1", "n2", "n3"] {
                world.start(name);
            }
            world.run_for(mins(5));
            assert_eq!(world.records("web"), ["n1", "n2", "n3"], "{}", world.full_picture());
            never_empty(&mut world);
            let side: &[&str] = if with_the_one { &["n1", "n4"] } else { &["n1"] };
            world.partition(side);
            world.run_for(secs(45));
            let since = world.now;
            world.start("n4");
            world.run_for(mins(5));
            let wrong: &[&str] = if with_the_one { &["n1", "n4"] } else { &["n1"] };
            for start in world.outside.starts.iter().filter(|start| start.at > since) {
                assert!(!wrong.contains(&&*start.by), "{}", world.blame("the smaller side ran"));
            }
            world.heal();
            is_right(&mut world, mins(4), "all four are there");
        }
    });
}

/// The newcomer is configured with one peer. It must learn the published set, and must not act for half a cluster.
#[test]
fn a_newcomer_with_one_join_entry_while_a_failed_node_is_still_published() {
    for_seeds(10, |seed| {
        let mut world = World::new(seed).nodes(4).app("web");
        for name in ["n1", "n2", "n3"] {
            world.start(name);
        }
        world.run_for(mins(5));
        never_empty(&mut world);
        world.let_join_first_only("n4");
        // Its picored dies, but its app keeps serving.
        world.crash("n3", Down::Process);
        world.run_for(mins(2));
        world.start("n4");
        world.expect_within(mins(2), "the newcomer is there", |world| {
            world.records("web") == ["n1", "n2", "n3", "n4"]
        });
        world.run_for(mins(15));
        assert_eq!(world.records("web"), ["n1", "n2", "n3", "n4"], "{}", world.full_picture());
        world.set_health("n3", "web", Health::Down);
        world.expect_within(mins(2), "it goes now", |world| world.records("web") == ["n1", "n2", "n4"]);
    });
}

/// The newcomer has never run the handler. When it takes over, it must keep servers that serve without picored.
#[test]
fn a_newcomer_that_becomes_the_runner_knows_the_published_set() {
    for_seeds(10, |seed| {
        let mut world = World::new(seed).nodes(4).app("web").with(|settings| settings.quorum = false);
        for name in ["n1", "n2", "n3"] {
            world.start(name);
        }
        world.run_for(mins(5));
        assert_eq!(world.records("web"), ["n1", "n2", "n3"], "{}", world.full_picture());
        never_empty(&mut world);
        // Their web servers run on.
        world.crash("n3", Down::Process);
        world.run_for(mins(2));
        world.start("n4");
        world.set_health("n4", "web", Health::Down);
        world.run_for(mins(5));
        for name in ["n1", "n2"] {
            world.crash(name, Down::Process);
        }
        world.run_for(mins(5));
        assert_eq!(world.records("web"), ["n1", "n2", "n3"], "{}", world.full_picture());
        world.set_health("n4", "web", Health::Up);
        world.expect_within(mins(3), "it comes in, and nobody goes", |world| {
            world.records("web") == ["n1", "n2", "n3", "n4"]
        });
        world.set_health("n3", "web", Health::Down);
        world.expect_within(mins(3), "who serves no more goes", |world| {
            world.records("web") == ["n1", "n2", "n4"]
        });
    });
}

/// The hosts of the two dead nodes refuse connections, so their probes end at different times.
#[test]
fn a_reinstalled_node_learns_what_is_published_though_two_others_are_dead() {
    for_seeds(10, |seed| {
        let mut world = with(seed, 4, |settings| settings.quorum = false);
        for name in ["n3", "n4"] {
            world.crash(name, Down::Process);
            world.set_health(name, "web", Health::Down);
        }
        world.expect_within(mins(2), "the dead are gone", |world| world.records("web") == ["n1", "n2"]);
        world.crash("n2", Down::Process);
        world.start_with("n2", Memory::Lost);
        world.run_for(mins(3));
        let published = world.node("n2").count("publish");
        world.run_for(mins(10));
        let more = world.node("n2").count("publish") - published;
        assert!(more <= 1, "{}", world.blame(&format!("n2 changed its mind {more} times")));
        // It takes over with that set.
        world.crash("n1", Down::Machine);
        world.expect_within(mins(2), "n2 takes n1 away", |world| world.records("web") == ["n2"]);
    });
}

#[test]
fn a_newcomer_with_one_join_entry_while_a_partition_lasts() {
    for_seeds(10, |seed| {
        let mut world = World::new(seed).nodes(5).app("web");
        for name in ["n1", "n2", "n3", "n4"] {
            world.start(name);
        }
        world.run_for(mins(5));
        never_empty(&mut world);
        world.let_join_first_only("n5");
        // An even split without witnesses blocks both sides. The newcomer must not create a majority.
        world.partition(&["n1", "n2", "n5"]);
        world.run_for(mins(1));
        let since = world.now;
        world.start_with("n5", Memory::Lost);
        world.run_for(mins(5));
        let gone =
            world.outside.starts.iter().filter(|start| start.at > since && !start.told.remove.is_empty());
        assert_eq!(gone.count(), 0, "{}", world.blame("a half took the other half away"));
        world.heal();
        is_right(&mut world, mins(4), "all five are there");
    });
}

/// Goal: failed nodes are removed even if probing them all takes longer than a probe result stays fresh. The runner
/// must stay within its connection limit. Method: 30 of 40 dual-stack machines lose power, so all probes time out.
#[test]
fn thirty_of_forty_dual_stack_nodes_that_fail_at_once_go_in_the_end() {
    for_seeds(1, |seed| {
        let mut world = with(seed, 40, |settings| (settings.quorum, settings.dual_stack) = (false, true));
        world.inspect_every = mins(1);
        never_empty(&mut world);
        world.always("no more than 16 connections to others at once", |world| {
            let open = |node: &crate::engine::node::Node| {
                node.attempts.values().filter(|attempt| attempt.public.is_some()).count() <= 16
            };
            world.nodes.iter().all(open)
        });
        let (since, gone) = (world.now, world.names().split_off(10));
        gone.iter().for_each(|name| world.crash(name, Down::Machine));
        let took = world.expect_within(mins(10), "they are gone", |world| world.records("web").len() == 10);
        world.run_for(mins(5));
        is_right(&mut world, secs(1), "it stays so");
        say(&format!("30 of 40 were gone after {took:?}, by {} runs", runs(&world, since)));
    });
}
