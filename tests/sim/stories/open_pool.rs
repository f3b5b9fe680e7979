//! The setting `pool`: `nodes` lists only the first servers, and the others come and go.

use std::time::Duration;

use picored::safety::ranking::publish_limit::PublishLimit;

use crate::engine::world::{Down, World};
use crate::stories::admission::mark_as_new;
use crate::stories::failover::at_rest;
use crate::stories::readme;
use crate::{for_seeds, hours, mins, secs};

/// A pool of `nodes` servers, of which the first are `listed`.
pub fn unstarted(seed: u64, listed: usize, nodes: usize) -> World {
    World::new(seed).nodes(nodes).with(|settings| {
        *settings = readme::settings(false);
        settings.listed = Some(listed);
    })
}

/// Prepares a new server, and returns its name.
pub fn order_server(world: &mut World) -> String {
    let name = world.add_node();
    mark_as_new(world, &name);
    name
}

/// Installs a new server, and returns its name.
pub fn add_member(world: &mut World) -> String {
    let name = order_server(world);
    world.start(&name);
    name
}

fn with_three_places(mut world: World) -> World {
    world.settings.backup = Some(PublishLimit::new(3, Vec::new()));
    at_rest(world)
}

fn running(world: &World) -> Vec<String> {
    world.nodes.iter().filter(|node| node.is_running()).map(|node| node.name.clone()).collect()
}

fn acts(world: &World, name: &str) -> bool {
    world.node(name).agent.as_ref().is_some_and(|agent| !agent.waits())
}

/// Any running server but n1, through which the new ones join.
fn any_but_the_first(world: &mut World) -> String {
    let running = running(world);
    running[1 + world.rng.below(running.len() - 1)].clone()
}

/// Replaces a server. No node sees the same members for a minute while this is repeated.
fn replace_one(world: &mut World) {
    let old = any_but_the_first(world);
    world.crash(&old, Down::Machine);
    world.node_mut(&old).gone_for_good = true;
    world.run_for(secs(45));
    add_member(world);
    world.run_for(secs(25));
}

/// Restarts a server after it was declared failed. That too keeps the members from being stable.
fn keep_busy(world: &mut World, name: &str, time: Duration) {
    let end = world.now + time;
    while world.now < end {
        world.crash(name, Down::Machine);
        world.run_for(secs(35));
        world.start(name);
        world.run_for(secs(10));
    }
}

/// Cuts `side` off, and demands that from two minutes later on no two nodes act on different sides.
fn assert_one_side_acts(world: &mut World, side: &[String]) {
    world.partition(&Vec::from_iter(side.iter().map(String::as_str)));
    world.run_for(mins(2));

    let mut others = running(world);
    others.retain(|name| !side.contains(name));
    let acting =
        |world: &World, names: &[String]| Vec::from_iter(names.iter().filter(|it| acts(world, it)).cloned());
    let both = world
        .run_until(mins(12), |world| !acting(world, side).is_empty() && !acting(world, &others).is_empty());
    let what = format!("{:?} and {:?} act", acting(world, side), acting(world, &others));
    assert_eq!(both, None, "{}", world.blame(&what));
}

#[test]
fn the_first_run_does_not_wait_for_a_listed_server_that_is_off() {
    for_seeds(6, |seed| {
        let mut world = unstarted(seed, 3, 3 + seed as usize % 3);
        let off = world.node_mut("n3");
        (off.gone_for_good, off.powered) = (true, false);
        world.start_all();
        world.expect_within(secs(90), "the first run", |world| world.records("web") == running(world));
    });
}

#[test]
fn a_newcomer_does_not_wait_for_the_many_servers_that_are_off() {
    for_seeds(4, |seed| {
        let mut world = at_rest(unstarted(seed, 3, 9));
        for name in ["n2", "n3", "n4", "n5", "n6", "n7"] {
            world.crash(name, Down::Machine);
            world.run_for(mins(2));
        }

        let new = add_member(&mut world);
        world.expect_within(secs(90), "it acts", |world| {
            acts(world, &new) && world.records("web").contains(&new)
        });
        world.run_for(mins(2));
        world.crash("n1", Down::Machine);
        world.expect_within(secs(60), "a failover", |world| world.records("web") == running(world));
        assert!(acts(&world, &new));
    });
}

#[test]
fn the_majority_survives_the_replacement_of_all_servers_several_times_over() {
    for_seeds(4, |seed| {
        let mut world = with_three_places(unstarted(seed, 2, 9));
        for _ in 0..30 {
            replace_one(&mut world);
            for name in running(&world) {
                let quorum = &world.ask(world.index(&name), r#"{"cmd":"status"}"#)["quorum"];
                assert_eq!(quorum["has"], true, "{}", world.blame(&format!("{name} has {quorum}")));
            }
            let published = world.records("web");
            assert!(
                published.len() == 3 && published.iter().all(|name| world.node(name).powered),
                "{published:?}"
            );
        }
        assert_eq!(world.count("no-quorum"), 0);
    });
}

#[test]
fn a_member_that_returns_after_most_of_its_voters_were_replaced_acts_again() {
    for_seeds(4, |seed| {
        let mut world = with_three_places(unstarted(seed, 1, 7));
        world.crash("n7", Down::Machine);
        for old in ["n2", "n3", "n4", "n5", "n6"] {
            add_member(&mut world);
            world.crash(old, Down::Machine);
            world.run_for(mins(2));
        }

        world.start("n7");
        world.expect_within(mins(7), "it acts", |world| acts(world, "n7"));
    });
}

/// Some seeds split the pool just as a dead member loses its vote. Its size is odd, because two halves may both act.
#[test]
fn a_split_under_churn_never_lets_both_sides_act() {
    for_seeds(16, |seed| {
        let mut world = with_three_places(unstarted(seed, 2, [7, 9][seed as usize % 2]));
        for _ in 0..3 + seed % 5 {
            replace_one(&mut world);
        }
        let pause = world.rng.duration_below(secs(40));
        world.run_for(pause);

        let mut order = running(&world);
        if seed % 4 < 2 {
            world.rng.shuffle(&mut order);
        }
        assert_one_side_acts(&mut world, &order[..order.len() / 2]);
    });
}

/// Three of the five old servers are on one side. The other two have a majority of all seven, with the new ones.
#[test]
fn newcomers_count_in_a_split_although_the_pool_has_not_been_stable_since() {
    for_seeds(8, |seed| {
        let mut world = with_three_places(unstarted(seed, 2, 5));
        world.crash("n3", Down::Machine);
        world.run_for(secs(20));
        let mut side = vec!["n4".into(), "n5".into(), add_member(&mut world), add_member(&mut world)];
        world.start("n3");
        keep_busy(&mut world, "n3", secs(45) * (1 + seed as u32 % 8));

        side.sort_unstable();
        assert_one_side_acts(&mut world, &side);
        assert!(acts(&world, "n4") && !acts(&world, "n1"));
    });
}

#[test]
fn a_newcomer_on_the_smaller_side_of_a_split_does_not_act() {
    for_seeds(6, |seed| {
        let mut world = with_three_places(unstarted(seed, 2, 9));
        let new = order_server(&mut world);
        world.partition(&["n1", "n2", "n3", &new]);
        let joins_after = secs(15 + 30 * (seed % 6));
        world.run_for(joins_after);

        world.start(&new);
        // Any node acts until gossip has suspected enough of the other side, which may take a minute.
        world.run_for(secs(30).max(mins(1).saturating_sub(joins_after)));
        assert_eq!(world.run_until(mins(15), |world| acts(world, &new)), None, "{}", world.blame("it acts"));
        assert!(acts(&world, "n9"));
    });
}

/// They come once the larger side has been declared failed. Before that, a newcomer hears of too few of its servers.
#[test]
fn several_newcomers_do_not_outvote_the_larger_side_of_a_split() {
    for_seeds(6, |seed| {
        let mut world = with_three_places(unstarted(seed, 2, 7));
        let new = [(); 3].map(|()| order_server(&mut world));
        world.partition(&["n1", "n2", "n3", &new[0], &new[1], &new[2]]);
        world.run_for(secs(75 + 30 * (seed % 6)));

        for name in &new {
            world.start(name);
        }
        world.run_for(secs(30));
        let acting = world.run_until(mins(15), |world| new.iter().any(|name| acts(world, name)));
        assert_eq!(acting, None, "{}", world.blame("a newcomer acts"));
        assert!(acts(&world, "n7"));
    });
}

#[test]
fn a_dead_member_is_forgotten_but_a_listed_server_is_not() {
    for_seeds(2, |seed| {
        let mut world = unstarted(seed, 2, 5);
        world.settings.forget_after = hours(1);
        let mut world = at_rest(world);
        for name in ["n2", "n5"] {
            world.crash(name, Down::Machine);
            world.run_for(mins(2));
        }

        // It has learnt of the dead one late, and must not bring it back to the others.
        world.run_for(mins(30));
        add_member(&mut world);
        world.run_for(mins(65));
        for name in running(&world) {
            assert!(world.sees(&name, "n5").is_none(), "{name} still knows n5");
            assert!(world.sees(&name, "n2").is_some(), "{name} has forgotten n2");
        }

        let subject = ("node-failed".to_string(), String::new(), "n5".to_string());
        assert!(world.outside.last_words.get(&subject).is_none_or(|(is_open, _)| !is_open));
    });
}
