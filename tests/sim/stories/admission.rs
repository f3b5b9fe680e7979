//! The admission rule: a new server is not published before another one has reached its web port.

use picored::agent::state::OF_NEWCOMER;

use crate::engine::world::{Down, World};
use crate::stories::failover::time_until;
use crate::stories::readme;
use crate::{for_seeds, mins, secs};

pub fn mark_as_new(world: &mut World, node: &str) {
    world.node_mut(node).is_new = true;
    world.node_mut(node).disk.write(OF_NEWCOMER.into()).expect("the disk works");
}

/// n1 is the new one, so it is also the first choice for the runner.
fn cluster(seed: u64, nodes: usize) -> World {
    let mut world = World::new(seed).nodes(nodes).with(|settings| *settings = readme::settings(false));
    mark_as_new(&mut world, "n1");
    world
}

fn has_published(world: &World) -> bool {
    world.records("web").iter().any(|node| node == "n1")
}

fn status(world: &mut World, index: usize) -> String {
    world.ask(index, r#"{"cmd":"status"}"#)["summary"].to_string()
}

#[test]
fn a_new_server_that_is_reached_is_published_without_a_mail() {
    for_seeds(6, |seed| {
        let mut world = cluster(seed, 2 + seed as usize % 2).started();
        world.expect_within(secs(60), "it is published", |world| has_published(world));
        world.run_for(mins(15));
        assert!(world.outside.mails.is_empty() && status(&mut world, 0).contains("PICORED OK"));
        assert_eq!(world.count("outside-failed"), 0);
    });
}

#[test]
fn a_blocked_one_is_never_published_until_its_port_opens_even_after_a_restart() {
    for_seeds(6, |seed| {
        let mut world = cluster(seed, 2 + seed as usize % 2);
        world.block_apps("n1");
        world.always("it is out while it is blocked", |world| {
            world.net.firewalls.is_empty() || !has_published(world)
        });
        world.start_all();
        world.run_for(mins(2));
        // A pair has only one observer, whose complaint is an alarm.
        assert!(world.count(if world.nodes.len() == 2 { "app-unreachable" } else { "outside-failed" }) > 0);
        world.run_for(mins(18));
        world.crash("n1", Down::Machine);
        world.start("n1");
        world.run_for(mins(5));
        for index in [0, 1] {
            let said = status(&mut world, index);
            assert!(said.contains("WARNING"), "{said}");
        }
        assert!(world.ask(1, r#"{"cmd":"status"}"#).to_string().contains("n1 is new"));

        world.heal();
        assert!(time_until(&mut world, "n1", true) <= mins(1));
        assert!(!world.node("n1").disk.text().expect("it has one").contains("is_newcomer"));
    });
}

#[test]
fn a_blocked_one_replaces_no_server_that_still_serves_but_is_better_than_a_dead_one() {
    for_seeds(4, |seed| {
        let mut world = cluster(seed, 2);
        world.block_apps("n1");
        world.start_all();
        world.run_for(mins(5));
        world.crash("n2", Down::Process);
        assert_eq!(world.run_until(mins(20), |world| world.records("web") != ["n2"]), None);

        world.start("n2");
        world.run_for(mins(5));
        world.crash("n2", Down::Machine);
        world.expect_within(mins(3), "it takes over", |world| has_published(world));

        world.start("n2");
        world.expect_within(mins(5), "it gives way", |world| world.records("web") == ["n2"]);
    });
}

#[test]
fn the_first_server_of_a_new_cluster_has_one_warning() {
    let mut world = World::new(1).nodes(2).with(|settings| *settings = readme::settings(false));
    world.start("n1");
    world.run_for(mins(5));
    let said = status(&mut world, 0);
    assert!(said.contains("WARNING - no failover yet: 1 of 2 alive, waiting for n2; install"), "{said}");
}
