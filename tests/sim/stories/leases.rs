//! The daemon's side of `maint run`, in each state of a turn. A state is known here by its lease's lapse.

use serde_json::{Value, json};

use crate::engine::node::Health;
use crate::engine::world::{Down, World};
use crate::stories::failover::at_rest;
use crate::{for_seeds, millis, mins, secs};

const LAPSES: [&str; 3] = ["cancel", "fail", "return"];

fn cluster(seed: u64, nodes: usize) -> World {
    at_rest(World::new(seed).nodes(nodes).app("web"))
}

fn ask(world: &mut World, name: &str, request: Value) -> Value {
    let said = world.command(world.index(name), &request);
    let mut reply = None;
    world.run_for(millis(300));
    world.expect_within(secs(5), "a reply", |world| {
        reply = world.reply_to(said);
        reply.is_some()
    });
    reply.expect("it has come")
}

fn gets_turn(world: &mut World, name: &str, mut request: Value) -> bool {
    request["cmd"] = json!("take-turn");
    (0..20).any(|_| ask(world, name, request.clone())["message"].is_string())
}

fn keep(world: &mut World, lapse: &str) -> Value {
    ask(world, "n1", json!({"cmd": "keep-turn", "run": 1, "secs": 120, "lapse": lapse}))
}

fn in_turn(seed: u64, nodes: usize, lapse: &str) -> World {
    let mut world = cluster(seed, nodes);
    assert!(gets_turn(&mut world, "n1", json!({"run": 1})));
    keep(&mut world, lapse);
    world.expect_within(secs(20), "n1 leaves", |world| !is_published(world));
    world
}

fn is_published(world: &World) -> bool {
    world.records("web").contains(&"n1".into())
}

fn returns(world: &mut World) -> bool {
    world.run_until(mins(3), |world| is_published(world)).is_some()
}

#[test]
fn an_abandoned_turn_ends_unless_the_command_was_running() {
    for_seeds(4, |seed| {
        for lapse in LAPSES {
            let mut world = in_turn(seed, 3, lapse);
            world.run_for(secs(90));
            assert!(!is_published(&world));
            assert_eq!(returns(&mut world), lapse != "fail", "{lapse}");
        }
    });
}

#[test]
fn a_reboot_ends_a_turn_that_is_no_release_in_any_state() {
    for_seeds(4, |seed| {
        for lapse in LAPSES {
            let mut world = in_turn(seed, 3, lapse);
            world.crash("n1", Down::Machine);
            world.run_for(secs(20));
            world.start("n1");
            assert!(returns(&mut world), "{lapse}");
            assert_eq!(keep(&mut world, lapse)["is_held"], false);
        }
    });
}

#[test]
fn a_second_command_waits_in_any_state_and_on_any_server() {
    for_seeds(4, |seed| {
        for lapse in ["cancel", "fail", "return", "nothing"] {
            let mut world = in_turn(seed, 3, lapse);
            for name in ["n1", "n2"] {
                for request in [json!({}), json!({"run": 2, "skip": ["n1"], "force": true})] {
                    assert!(!gets_turn(&mut world, name, request), "{lapse} {name}");
                }
            }
        }
    });
}

#[test]
fn the_server_is_needed_once_the_last_other_fails_or_dies() {
    for_seeds(4, |seed| {
        let mut world = in_turn(seed, 3, "cancel");
        world.set_health("n2", "web", Health::Down);
        world.run_for(mins(1));
        assert_eq!(keep(&mut world, "cancel")["needed"], Value::Null);

        world.crash("n3", Down::Machine);
        world.run_for(secs(30));
        assert!(keep(&mut world, "cancel")["needed"].is_string());
    });
}

#[test]
fn a_repair_that_is_called_off_leaves_the_server_out_and_one_that_succeeds_answers_for_the_site() {
    for_seeds(4, |seed| {
        let mut world = in_turn(seed, 3, "fail");
        ask(&mut world, "n1", json!({"cmd": "end-turn", "reason": "exit 3"}));
        assert!(gets_turn(&mut world, "n1", json!({"run": 1})));
        ask(&mut world, "n1", json!({"cmd": "cancel-turn"}));
        assert!(!returns(&mut world));

        world.set_health("n1", "web", Health::Down);
        world.run_for(mins(1));
        assert!(gets_turn(&mut world, "n1", json!({"run": 2})));
        assert_eq!(world.ask(0, r#"{"cmd":"status"}"#)["overrides"][0]["was_down"], false);

        world.set_health("n1", "web", Health::Up);
        ask(&mut world, "n1", json!({"cmd": "end-turn"}));
        assert!(returns(&mut world));
    });
}

#[test]
fn a_server_that_died_in_its_turn_can_be_skipped() {
    for_seeds(4, |seed| {
        let mut world = in_turn(seed, 3, "return");
        world.crash("n1", Down::Machine);
        world.run_for(mins(2));
        assert!(!gets_turn(&mut world, "n2", json!({"run": 1})));
        assert!(gets_turn(&mut world, "n2", json!({"run": 1, "skip": ["n1"]})));
    });
}

#[test]
fn no_reboot_publishes_half_a_release_and_the_others_can_go_on() {
    for_seeds(4, |seed| {
        let mut world = cluster(seed, 3);
        for lapse in ["fail", "cancel", "return"] {
            assert!(gets_turn(&mut world, "n1", json!({"run": 1, "release": true})));
            keep(&mut world, lapse);
            world.run_for(secs(10));
            world.crash("n1", Down::Machine);
            world.start("n1");
            assert_eq!(returns(&mut world), lapse == "return", "{lapse}");

            assert!(gets_turn(&mut world, "n2", json!({"run": 1, "skip": ["n1"]})));
            world.run_for(mins(2));
        }
    });
}

#[test]
fn a_forced_turn_leaves_the_last_server_up() {
    for_seeds(4, |seed| {
        let mut world = cluster(seed, 2);
        world.set_health("n2", "web", Health::Down);
        world.run_for(mins(1));
        assert!(!gets_turn(&mut world, "n1", json!({"run": 1, "skip": ["n2"]})));
        assert!(gets_turn(&mut world, "n1", json!({"run": 1, "skip": ["n2"], "force": true})));
        world.run_for(secs(10));
        assert_eq!(world.ask(0, r#"{"cmd":"status"}"#)["apps"][0]["site"], "degraded");
    });
}

#[test]
fn a_server_that_falls_behind_during_a_release_does_not_hold_it_up() {
    for_seeds(4, |seed| {
        let mut world = cluster(seed, 3);
        world.set_health("n3", "web", Health::Down);
        world.run_for(mins(2));
        ask(&mut world, "n1", json!({"cmd": "release", "number": 1}));
        world.set_health("n3", "web", Health::Up);
        world.run_for(mins(2));
        assert_eq!(world.records("web"), ["n1", "n2"]);

        assert!(gets_turn(&mut world, "n2", json!({"run": 1})));
        world.run_for(secs(20));
        assert_eq!(world.records("web"), ["n1"]);
    });
}
