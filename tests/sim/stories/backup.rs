//! Primary and backup (`publish_max`). Each story lists every change of DNS, so a needless change fails it.

use picored::delivery::{Config, Mode, Place};
use picored::safety::ranking::publish_limit::PublishLimit;

use crate::engine::node::Health;
use crate::engine::world::{Down, World};
use crate::stories::failover::{at_rest, runner, time_until};
use crate::{first_seed, for_seeds, mins, secs};

pub fn one_of(world: World, prefer: &[&str]) -> World {
    let prefer = prefer.iter().map(|&name| name.into()).collect();
    world.app("web").with(|settings| settings.backup = Some(PublishLimit::new(1, prefer)))
}

/// n3 is the primary and n2 the first backup, against the order of the names.
fn cluster(seed: u64) -> World {
    let mut world = at_rest(one_of(World::new(seed).nodes(3), &["n3", "n2"]));
    world.always("exactly one server is published", |world| world.records("web").len() == 1);
    world
}

/// After a quiet quarter of an hour, DNS has named exactly these servers, one after the other.
fn assert_history(world: &mut World, expected: &[&str]) {
    world.run_for(mins(15));
    let name = |addr| &*world.nodes.iter().find(|node| node.had(addr)).expect("a node's address").name;
    let mut history: Vec<&str> = world.outside.writes.iter().map(|write| name(write.addrs[0])).collect();
    history.dedup();
    assert_eq!(history, expected, "{}", world.blame(&world.outside.history("web").join("\n")));
}

/// `hold_up` counts from this moment.
fn wait_until_the_check_is_up(world: &mut World, node: &str) {
    world.expect_within(mins(1), "the check is up", |world| {
        let status = world.ask(world.index(node), r#"{"cmd":"status","verbose":true}"#);
        status["apps"][0]["checks"][0]["state"] == "up"
    });
}

#[test]
fn the_primary_dies_and_returns_after_hold_up() {
    for_seeds(20, |seed| {
        let mut world = cluster(seed);
        let why = world.ask(0, r#"{"cmd":"why"}"#);
        assert_eq!(why["apps"][0]["addresses"][1]["why"], "up; backup: n3 comes first");
        assert_eq!(world.ask(0, r#"{"cmd":"status"}"#)["code"], 0, "a backup is no problem");
        world.crash("n3", Down::Machine);
        assert!(time_until(&mut world, "n2", true) < secs(30));
        world.run_for(mins(2));
        world.start("n3");
        assert!(time_until(&mut world, "n3", true) >= secs(15));
        assert_history(&mut world, &["n3", "n2", "n3"]);
    });
}

#[test]
fn each_backup_takes_over_in_turn() {
    for_seeds(10, |seed| {
        let mut world = cluster(seed);
        for name in ["n3", "n2", "n1"] {
            world.set_health(name, "web", Health::Down);
            world.run_for(mins(1));
        }
        world.set_health("n2", "web", Health::Up);
        wait_until_the_check_is_up(&mut world, "n2");
        // `debounce` takes 3 s, the handler up to 1.5 s, and gossip the rest. A hold would add 15 s.
        world.expect_within(secs(6), "the only server that is up is not held", |world| {
            world.records("web") == ["n2"]
        });
        assert_history(&mut world, &["n3", "n2", "n1", "n2"]);
    });
}

#[test]
fn a_flapping_primary_stays_out_until_it_is_stable() {
    for_seeds(10, |seed| {
        let mut world = cluster(seed);
        for _ in 0..20 {
            for health in [Health::Down, Health::Up] {
                world.set_health("n3", "web", health);
                world.run_for(secs(12));
            }
        }
        assert_history(&mut world, &["n3", "n2", "n3"]);
    });
}

#[test]
fn maintenance_of_the_primary_is_one_change_each_way() {
    for_seeds(10, |seed| {
        let mut world = cluster(seed);
        world.maint("n3", "n3", "web", true);
        time_until(&mut world, "n2", true);
        world.crash("n3", Down::Machine);
        world.run_for(mins(1));
        world.start("n3");
        assert_history(&mut world, &["n3", "n2"]);
        world.maint("n3", "n3", "web", false);
        assert_history(&mut world, &["n3", "n2", "n3"]);
    });
}

/// A short reboot leaves the primary as the runner if it has taken itself out.
#[test]
fn a_primary_that_runs_the_handler_waits_for_hold_up_too() {
    for_seeds(10, |seed| {
        let mut world = cluster(seed);
        world.sync("n3");
        world.run_for(secs(10));
        world.set_health("n3", "web", Health::Down);
        time_until(&mut world, "n2", true);
        world.run_for(secs(10));
        assert_eq!(runner(&world), "n3");
        world.crash("n3", Down::Machine);
        world.set_health("n3", "web", Health::Up);
        world.start("n3");
        assert!(time_until(&mut world, "n3", true) >= secs(15));
    });
}

#[test]
fn trouble_that_visitors_do_not_notice_changes_nothing() {
    for_seeds(10, |seed| {
        let mut world = cluster(seed);
        for (name, how) in [("n2", Down::Machine), ("n3", Down::Process)] {
            world.crash(name, how);
            world.run_for(mins(2));
            world.start(name);
            world.run_for(mins(2));
        }
        world.partition(&["n2"]);
        world.run_for(mins(12));
        world.heal();
        assert_history(&mut world, &["n3"]);
    });
}

#[test]
fn only_the_larger_side_of_a_cut_replaces_the_primary() {
    for_seeds(20, |seed| {
        let mut world = cluster(seed);
        world.partition(&["n3"]);
        assert_history(&mut world, &["n3", "n2"]);
        world.heal();
        assert_history(&mut world, &["n3", "n2", "n3"]);
    });
}

/// Both sides act here, as the manual warns. Each publishes one good server, and the primary wins when they meet.
#[test]
fn both_halves_of_a_pair_publish_one_server() {
    for_seeds(20, |seed| {
        let world = World::new(seed).nodes(2).with(|settings| settings.witnesses = 1);
        let mut world = at_rest(one_of(world, &["n2"]));
        world.always("exactly one server is published", |world| world.records("web").len() == 1);
        world.cut("n1", "n2");
        world.run_for(mins(5));
        world.heal();
        world.expect_within(mins(1), "the primary wins", |world| world.records("web") == ["n2"]);
        world.run_for(mins(1));
        world.always("it stays", |world| world.records("web") == ["n2"]);
        world.run_for(mins(15));
    });
}

#[test]
fn without_prefer_the_published_server_stays_even_across_restarts() {
    for_seeds(20, |seed| {
        let mut world = at_rest(one_of(World::new(seed).nodes(3), &[]));
        world.crash("n1", Down::Machine);
        world.run_for(mins(2));
        world.start("n1");
        world.run_for(mins(2));
        world.names().iter().for_each(|name| world.crash(name, Down::Machine));
        world.start_all();
        assert_history(&mut world, &["n1", "n2"]);
    });
}

/// Each server claims a floating address for itself, and gives it up itself.
#[test]
fn a_backup_that_publishes_itself_keeps_still_while_the_primary_restarts() {
    for_seeds(10, |seed| {
        let mut world = one_of(World::new(seed).nodes(3), &["n3", "n2"]);
        let floating = Config { mode: Mode::Picored1, place: Place::SelfOnly, ..world.settings.handler() };
        (world.settings.handler, world.settings.handlers) = (false, vec![floating]);
        let mut world = at_rest(world);
        let callers = |world: &World| world.outside.starts.iter().map(|it| it.by.clone()).collect::<Vec<_>>();
        for away in [secs(2), mins(2)] {
            world.crash("n3", Down::Process);
            world.run_for(away);
            world.start("n3");
            world.run_for(mins(2));
        }
        assert_eq!(callers(&world), ["n3"]);
        world.crash("n3", Down::Machine);
        world.run_for(mins(2));
        assert_eq!(callers(&world), ["n3", "n2"]);
        world.crash("n2", Down::Process);
        world.start("n2");
        world.run_for(mins(2));
        assert_eq!(callers(&world), ["n3", "n2"]);
    });
}

#[test]
fn max_remove_does_not_hold_up_the_switch() {
    let world = World::new(first_seed()).nodes(3).with(|settings| settings.max_remove = Some(50));
    let mut world = at_rest(one_of(world, &[]));
    world.always("exactly one server is published", |world| world.records("web").len() == 1);
    world.set_health("n1", "web", Health::Down);
    assert_history(&mut world, &["n1", "n2"]);
}
