//! Addresses that stay although their checks do not pass: the checks cannot be started, or no other IPv4 address is
//! left.

use std::time::Duration;

use serde_json::Value;

use crate::engine::node::Health;
use crate::engine::world::{Down, World};
use crate::stories::failover::{assert_no_removal, runner, time_until};
use crate::stories::runner::{others, with};
use crate::{first_seed, for_seeds, mins, secs};

fn cluster(seed: u64, nodes: usize) -> World {
    with(seed, nodes, |settings| settings.exec = true)
}

fn status(world: &mut World, node: &str) -> Value {
    world.ask(world.index(node), r#"{"cmd":"status"}"#)
}

#[test]
fn a_server_that_cannot_fork_stays_for_ten_minutes_and_the_others_say_why() {
    for_seeds(5, |seed| {
        let mut world = cluster(seed, 3);
        world.node_mut("n2").cannot_fork = true;
        world.run_for(mins(9));
        assert_no_removal(&world);
        let problems = &status(&mut world, "n3")["problems"];
        assert_eq!(*problems, serde_json::json!(["web: n2 cannot start its checks: no more processes"]));
        let time = mins(9) + time_until(&mut world, "n2", false);
        assert!((mins(10)..=mins(10) + secs(11)).contains(&time), "{time:?}");
        world.node_mut("n2").cannot_fork = false;
        time_until(&mut world, "n2", true);
    });
}

#[test]
fn a_short_lack_of_processes_changes_nothing() {
    let mut world = cluster(first_seed(), 3);
    let since = world.now;
    for _ in 0..4 {
        world.node_mut("n2").cannot_fork = true;
        world.run_for(mins(5));
        world.node_mut("n2").cannot_fork = false;
        world.run_for(secs(30));
    }
    assert_eq!((world.outside.starts_since(since).count(), world.count("app-down")), (0, 0));
    assert_eq!(status(&mut world, "n1")["code"], 0);
}

#[test]
fn a_server_that_cannot_fork_goes_when_it_stops_serving_and_stays_out() {
    for_seeds(5, |seed| {
        for nodes in [2, 3] {
            let mut world = cluster(seed, nodes);
            let full = runner(&world);
            world.node_mut(&full).cannot_fork = true;
            world.run_for(mins(1));
            world.set_health(&full, "web", Health::Down);
            assert!(time_until(&mut world, &full, false) <= secs(15));
            world.set_health(&full, "web", Health::Up);
            world.run_for(mins(15));
            assert_eq!(world.records("web"), others(&world, &full));
        }
    });
}

#[test]
fn a_runner_that_cannot_fork_delays_no_removal() {
    for_seeds(5, |seed| {
        for nodes in [2, 3] {
            let mut world = cluster(seed, nodes);
            let full = runner(&world);
            let broken = others(&world, &full).remove(0);
            world.node_mut(&full).cannot_fork = true;
            world.run_for(secs(15));
            world.set_health(&broken, "web", Health::Down);
            assert!(time_until(&mut world, &broken, false) <= secs(10));
            assert_eq!(world.records("web"), others(&world, &broken));
        }
    });
}

#[test]
fn an_app_that_was_down_stays_down() {
    // The second time, the checks have passed and `hold_up` is not over.
    for recovering in [Duration::ZERO, secs(12)] {
        let mut world = cluster(first_seed(), 3);
        world.set_health("n2", "web", Health::Down);
        time_until(&mut world, "n2", false);
        world.set_health("n2", "web", Health::Up);
        world.run_for(recovering);
        world.node_mut("n2").cannot_fork = true;
        world.run_for(mins(5));
        assert_eq!(status(&mut world, "n2")["apps"][0]["state"], "down");
        assert_eq!(world.records("web"), ["n1", "n3"]);
    }
}

#[test]
fn without_verify_a_check_that_cannot_be_started_fails() {
    let mut world = with(first_seed(), 3, |settings| (settings.exec, settings.verify) = (true, false));
    world.node_mut("n2").cannot_fork = true;
    assert!((secs(20)..=secs(31)).contains(&time_until(&mut world, "n2", false)));
}

#[test]
fn the_last_ipv4_address_stays_beside_a_server_with_only_ipv6() {
    let mut world =
        with(first_seed(), 3, |settings| (settings.dual_stack, settings.ipv6_only) = (true, Some(2)));
    world.always("an A record remains", |world| world.outside.records("web").iter().any(|it| it.is_ipv4()));
    let published = |world: &mut World| {
        world.run_for(mins(3));
        world.outside.records("web").iter().map(|it| it.to_string()).collect::<Vec<_>>().join(" ")
    };
    world.crash("n1", Down::Machine);
    assert_eq!(published(&mut world), "10.0.0.2 2001:db8::2 2001:db8::3");
    world.set_health("n2", "web", Health::Down);
    assert_eq!(published(&mut world), "10.0.0.2 2001:db8::3");
    world.start("n1");
    assert_eq!(published(&mut world), "10.0.0.1 2001:db8::1 2001:db8::3");
}

#[test]
fn the_last_ipv4_address_stays_during_the_turn_that_repairs_its_server() {
    let mut world =
        with(first_seed(), 2, |settings| (settings.dual_stack, settings.ipv6_only) = (true, Some(1)));
    world.always("an A record remains", |world| world.outside.records("web").iter().any(|it| it.is_ipv4()));
    world.set_health("n1", "web", Health::Down);
    world.run_for(mins(3));

    assert!(crate::stories::rolling::gets_turn(&mut world, "n1", secs(10)));
    world.run_for(mins(2));
}
