//! Clusters that are split, and servers that are up by turns. The faults last for minutes and the timing is the
//! default, so [`crate::judges::visitors`] sees what DNS answers meanwhile.

use std::time::Duration;

use picored::membership::State;
use picored::safety::ranking::backup::Backup;

use crate::engine::node::{Health, Node};
use crate::engine::world::{Down, World};
use crate::judges::mailbox;
use crate::stories::failover::at_rest;
use crate::stories::readme;
use crate::swarm::{Recipe, is_right};
use crate::{for_seeds, mins, search, secs};

const NODES_MAX: usize = 9;

fn cluster(seed: u64, nodes: usize) -> World {
    let mut world = World::new(seed).nodes(nodes).app("web");
    let recipe = Recipe::draw(seed);
    if recipe.is_readme {
        world.settings = readme::settings(false);
    } else {
        world.settings.protocol = recipe.protocol;
        world.settings.witnesses = 1;
        world.settings.members = true;
        world.settings.handlers.push(mailbox::handler(&world, seed));
    }
    if world.rng.chance(0.2) {
        world.settings.backup = Some(Backup::new(1, vec!["n2".into()]));
    }
    let mut world = at_rest(world);
    world.always("the name is never empty", |world| !world.records("web").is_empty());
    world
}

/// Cuts `count` random servers off from the rest, and returns them.
fn split(world: &mut World, count: usize) -> Vec<usize> {
    let mut order: Vec<usize> = (0..world.nodes.len()).collect();
    world.rng.shuffle(&mut order);
    split_at(world, &order, count);
    order[..count].to_vec()
}

/// Replaces any earlier cut. Visitors lose one side, or neither.
fn split_at(world: &mut World, order: &[usize], count: usize) {
    let (one, other) = order.split_at(count);
    let names: Vec<String> = one.iter().map(|&index| world.nodes[index].name.clone()).collect();
    world.heal();
    world.partition(&names.iter().map(String::as_str).collect::<Vec<_>>());
    world.visitors.cut_off = [one, other, &[]][world.rng.below(3)].iter().copied().collect();
}

fn wait(world: &mut World, least: Duration, most: Duration) {
    let time = least + world.rng.duration_below(most - least);
    world.run_for(time);
}

/// The published servers die, or their web servers stop or answer 502.
fn break_the_published(world: &mut World) {
    let dies = world.rng.chance(0.7);
    let health = if Recipe::draw(world.seed).has_wrong_answers { Health::Wrong } else { Health::Down };
    for name in world.records("web") {
        match dies {
            true => world.crash(&name, Down::Machine),
            false => world.set_health(&name, "web", health),
        }
    }
}

fn repair(world: &mut World) {
    world.heal();
    world.visitors.cut_off.clear();
    world.names().iter().for_each(|name| world.set_health(name, "web", Health::Up));
    world.start_all();
    world.expect_within(mins(12), "all are published again", |world| is_right(world));
    world.run_for(mins(5));
    mailbox::judge(world);
}

/// The seeds go through every size and proportion.
fn lasting_split(seed: u64) {
    let shapes: Vec<_> =
        (2..=NODES_MAX).flat_map(|nodes| (1..=nodes / 2).map(move |few| (nodes, few))).collect();
    let (nodes, few) = shapes[(seed / 3) as usize % shapes.len()];
    let mut world = cluster(seed, nodes);
    let smaller = split(&mut world, few);
    wait(&mut world, secs(30), mins(12));
    let has_noticed = world.now.since(world.disturbed_at) > mins(3);
    for index in smaller.into_iter().filter(|_| has_noticed && 2 * few < nodes) {
        let waits = world.nodes[index].agent.as_ref().is_some_and(|agent| agent.waits());
        assert!(waits, "{}", world.blame("a minority has a quorum"));
    }
    break_the_published(&mut world);
    world.run_for(mins(4));
    repair(&mut world);
}

fn moving_cut(seed: u64) {
    let nodes = 3 + (seed / 3) as usize % (NODES_MAX - 2);
    let mut world = cluster(seed, nodes);
    let mut order: Vec<usize> = (0..nodes).collect();
    world.rng.shuffle(&mut order);
    for _ in 0..2 + world.rng.below(4) {
        let count = 1 + world.rng.below(nodes - 1);
        match world.rng.chance(0.7) {
            true => split_at(&mut world, &order, count),
            false => drop(split(&mut world, count)),
        }
        wait(&mut world, secs(10), mins(3));
    }
    wait(&mut world, secs(10), mins(10));
    repair(&mut world);
}

/// Some servers are switched off, and then some of those that were off before are switched on.
fn up_by_turns(seed: u64) {
    let nodes = 2 + (seed / 3) as usize % 4;
    let mut world = cluster(seed, nodes);
    for _ in 0..3 + world.rng.below(4) {
        let (on, off): (Vec<_>, Vec<_>) = world.names().into_iter().partition(|it| world.node(it).powered);
        for name in on {
            if world.rng.chance(0.6) {
                world.crash(&name, Down::Machine);
            }
        }
        wait(&mut world, secs(0), secs(40));
        for name in off {
            if world.rng.chance(0.8) {
                world.start(&name);
            }
        }
        wait(&mut world, secs(20), mins(5));
    }
    repair(&mut world);
}

/// Goal: a suspect is no part of a stable majority.
/// Method: two of five are cut off. Before the other three have been alone for a minute, one of them changes sides.
#[test]
fn a_minority_gains_no_quorum_when_the_cut_moves() {
    for_seeds(30, |seed| {
        let mut world = cluster(seed, 5);
        world.partition(&["n4", "n5"]);
        let has_lost_two =
            |world: &mut World| world.view(0).iter().filter(|it| it.is(&["failed"])).count() == 2;
        world.expect_within(mins(2), "two have failed", has_lost_two);
        wait(&mut world, secs(20), secs(45));
        world.heal();
        world.partition(&["n1", "n2"]);
        world.run_for(mins(5));
        for index in [0, 1] {
            let quorum = &world.ask(index, r#"{"cmd":"status"}"#)["quorum"];
            assert!(quorum["has"] == false && quorum["electorate"] == 5, "{quorum}");
        }
        assert!(world.records("web").iter().all(|name| name.as_str() >= "n3"), "{}", world.picture());
    });
}

/// Goal: servers that have returned count in the next split, however soon it comes.
/// Method: the larger side of a split becomes the voters. The split heals. Soon afterwards, a minority is cut off that has
/// half of those voters, or more.
#[test]
fn a_minority_gains_no_quorum_from_a_split_just_after_another() {
    for_seeds(10, |seed| {
        for (nodes, minority) in [(7, 3), (21, 9)] {
            let mut world = cluster(seed, nodes);
            // An inspection would end the rest of the nodes in reserve.
            world.inspect_every = mins(60);
            let names = world.names();
            let names = Vec::from_iter(names.iter().map(String::as_str));
            world.partition(&names[nodes - minority..]);
            world.run_for(mins(4));
            assert_eq!(world.ask(0, r#"{"cmd":"status"}"#)["quorum"]["electorate"], nodes - minority);

            world.heal();
            let is_whole = |node: &Node| {
                let mut members = node.agent.as_ref().expect("it runs").membership().members();
                members.all(|member| member.state == State::Alive && member.heard)
            };
            world.expect_within(mins(3), "all see all", |world| world.nodes.iter().all(is_whole));
            world.partition(&names[..minority]);
            world.run_for(mins(4));
            for index in 0..minority {
                let quorum = &world.ask(index, r#"{"cmd":"status"}"#)["quorum"];
                assert!(quorum["has"] == false && quorum["electorate"] == nodes, "{quorum}");
            }
        }
    });
}

#[test]
fn a_half_of_other_servers_waits_anew() {
    for_seeds(10, |seed| {
        let mut world = cluster(seed, 4);
        let sees_n2 = |state| {
            move |world: &mut World| world.view(0).iter().any(|it| it.name == "n2" && it.is(&[state]))
        };
        let acts = |world: &mut World| world.node("n1").agent.as_ref().is_some_and(|it| !it.waits());
        world.crash("n3", Down::Machine);
        world.crash("n4", Down::Machine);
        world.run_for(mins(3));
        assert!(acts(&mut world));
        world.crash("n2", Down::Machine);
        world.expect_within(secs(30), "n2 is suspected", sees_n2("suspect"));
        world.start("n3");
        world.expect_within(mins(2), "n2 has failed", sees_n2("failed"));
        let since = world.now;
        world.expect_within(mins(1), "the new half acts", acts);
        assert!(world.now.since(since) >= secs(14), "{:?}", world.now.since(since));
    });
}

#[test]
fn splits() {
    search(120, |seed| [lasting_split, moving_cut, up_by_turns][seed as usize % 3](seed));
}
