//! `picored holds` selects one server, with or without a handler.

use picored::delivery::{Config, Place};

use crate::engine::node::Health;
use crate::engine::world::{Down, World};
use crate::stories::backup::one_of;
use crate::stories::failover::at_rest;
use crate::{for_seeds, mins, secs};

fn holders(world: &mut World) -> Vec<String> {
    let mut names = world.names();
    names.retain(|name| {
        let index = world.index(name);
        world.nodes[index].is_awake() && world.ask(index, r#"{"cmd":"why"}"#)["apps"][0]["holds"] == true
    });
    names
}

/// Asks twice a second for three minutes. Two may answer yes only for the 5 s in which news spreads after a cut.
fn assert_moves_to(world: &mut World, expected: &[&str]) {
    let mut doubles = 0;
    world.run_until(mins(3), |world| {
        doubles += usize::from(holders(world).len() > 1);
        false
    });
    assert!(doubles <= 10, "{}", world.blame(&format!("two holders in {doubles} samples")));
    assert_eq!(holders(world), expected, "{}", world.picture());
}

fn cluster(seed: u64, prefer: &[&str], handler: bool) -> World {
    at_rest(one_of(World::new(seed).nodes(3), prefer).with(|settings| settings.handler = handler))
}

#[test]
fn one_server_holds_through_a_death_a_return_and_a_cut() {
    for_seeds(20, |seed| {
        let mut world = cluster(seed, &["n3"], seed % 2 == 0);
        assert_moves_to(&mut world, &["n3"]);
        world.crash("n3", Down::Machine);
        assert_moves_to(&mut world, &["n1"]);
        world.start("n3");
        assert_moves_to(&mut world, &["n3"]);
        world.partition(&["n3"]);
        assert_moves_to(&mut world, &["n1"]);
        world.heal();
        assert_moves_to(&mut world, &["n3"]);
    });
}

#[test]
fn each_node_s_own_handler_does_not_count_and_neither_does_a_server_without_picored() {
    for_seeds(10, |seed| {
        let mut world = one_of(World::new(seed).nodes(3), &["n3"]);
        let hosts = Config { place: Place::All, ..world.settings.handler() };
        (world.settings.handler, world.settings.handlers) = (false, vec![hosts]);
        let mut world = at_rest(world);
        for how in [Down::Machine, Down::Process] {
            world.crash("n3", how);
            assert_moves_to(&mut world, &["n1"]);
            world.start("n3");
            assert_moves_to(&mut world, &["n3"]);
        }
    });
}

#[test]
fn nodes_with_different_histories_agree_without_a_handler() {
    for_seeds(10, |seed| {
        let mut world = cluster(seed, &[], false);
        world.set_health("n1", "web", Health::Down);
        assert_moves_to(&mut world, &["n2"]);
        world.crash("n3", Down::Process);
        world.run_for(secs(2));
        world.start("n3");
        world.set_health("n1", "web", Health::Up);
        assert_moves_to(&mut world, &["n2"]);
        world.names().iter().for_each(|name| world.set_health(name, "web", Health::Down));
        assert_moves_to(&mut world, &[]);
    });
}
