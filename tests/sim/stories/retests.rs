//! `retest`: every node proves by dry runs that it could take over.

use picored::delivery::{Config, Mode, Place};

use crate::engine::node::{Behaviour, Health};
use crate::engine::world::{Down, World};
use crate::stories::failover::{at_rest, runner};
use crate::{for_seeds, hours, mins, secs};

fn cluster(seed: u64) -> World {
    let mut world = World::new(seed).nodes(3).app("web").with(|settings| settings.retest = Some(hours(6)));
    let (mode, place, retest) = (Mode::Event, Place::OnePerSide, None);
    world.settings.handlers.push(Config {
        name: "mail".into(),
        mode,
        place,
        retest,
        ..world.settings.handler()
    });
    at_rest(world)
}

fn standby(world: &World) -> String {
    world.names().into_iter().find(|name| *name != runner(world)).expect("there are three")
}

fn dry_runs(world: &World, node: &str) -> usize {
    world.outside.dry_runs.iter().filter(|(_, by)| by == node).count()
}

fn wait_for_dry_run(world: &mut World, node: &str) {
    let before = dry_runs(world, node);
    world.expect_within(hours(7), "a dry run", |world| dry_runs(world, node) > before);
}

fn retest_events(world: &World) -> Vec<String> {
    let events = world.outside.mails.iter().filter(|mail| mail.told.event.starts_with("retest"));
    events.map(|mail| format!("{} {}: {}", mail.told.event, mail.told.node, mail.told.why)).collect()
}

#[test]
fn each_node_tests_after_its_start_and_at_the_interval_and_a_restart_keeps_the_schedule() {
    for_seeds(3, |seed| {
        let mut world = cluster(seed);
        assert_eq!(["n1", "n2", "n3"].map(|node| dry_runs(&world, node)), [1; 3]);
        world.run_for(hours(3));
        world.crash("n2", Down::Process);
        world.start("n2");
        world.run_for(hours(2));
        assert_eq!(world.outside.dry_runs.len(), 3);
        world.run_for(mins(70));
        assert_eq!(["n1", "n2", "n3"].map(|node| dry_runs(&world, node)), [2; 3]);
        let times = &world.outside.dry_runs[3..];
        assert!(times[2].0.since(times[0].0) > secs(15), "they are spread out: {times:?}");
    });
}

#[test]
fn a_change_on_one_node_makes_the_others_test_once() {
    for_seeds(3, |seed| {
        let mut world = cluster(seed);
        crate::stories::rollouts::reload(&mut world, "n2", |settings| settings.retest = Some(hours(7)));
        world.run_for(secs(30));
        assert_eq!(["n1", "n2", "n3"].map(|node| dry_runs(&world, node)), [2; 3]);

        world.run_for(mins(1));
        world.crash("n3", Down::Process);
        world.start("n3");
        world.run_for(hours(1));
        assert_eq!(["n1", "n2", "n3"].map(|node| dry_runs(&world, node)), [2; 3]);
    });
}

#[test]
fn a_failure_shows_on_all_nodes_is_an_alarm_and_outlasts_a_restart() {
    for_seeds(3, |seed| {
        let mut world = cluster(seed);
        let node = standby(&world);
        world.node_mut(&node).failing = Some("dns");
        wait_for_dry_run(&mut world, &node);
        world.run_for(mins(1));
        world.crash(&node, Down::Process);
        world.start(&node);
        world.run_for(mins(1));
        for index in 0..3 {
            let status = world.ask(index, r#"{"cmd":"status"}"#);
            let problem = format!("the dry run of dns fails on {node}: scripted; run `picored doctor` there");
            assert_eq!(status["problems"], serde_json::json!([problem]));
            let row =
                status["servers"].as_array().and_then(|rows| rows.iter().find(|row| row["node"] == *node));
            assert_eq!(row.expect("a row")["takes_over"], false);
        }
        world.node_mut(&node).failing = None;
        world.run_for(mins(11));
        let why = "its dry run of dns fails: scripted";
        assert_eq!(
            retest_events(&world),
            ["failing", "recovered"].map(|it| format!("retest-{it} {node}: {why}"))
        );
        assert_eq!(world.ask(0, r#"{"cmd":"status"}"#)["code"], 0);
    });
}

#[test]
fn a_passing_failure_of_the_provider_is_told_to_nobody() {
    for_seeds(3, |seed| {
        let mut world = cluster(seed);
        let node = standby(&world);
        world.script(&node, [Behaviour::Fail(75), Behaviour::Hang]);
        wait_for_dry_run(&mut world, &node);
        world.run_for(mins(20));
        assert_eq!((dry_runs(&world, &node), retest_events(&world)), (4, Vec::new()));
    });
}

#[test]
fn a_dry_run_gives_way_to_a_real_run_at_once() {
    for_seeds(3, |seed| {
        let mut world = cluster(seed);
        let (runner, other) = (runner(&world), standby(&world));
        world.node_mut(&runner).dry_runs_hang = true;
        wait_for_dry_run(&mut world, &runner);
        world.set_health(&other, "web", Health::Down);
        world.expect_within(secs(15), "it is removed before the dry run times out", |world| {
            world.records_are_right()
        });
        world.node_mut(&runner).dry_runs_hang = false;
        world.run_for(mins(10));
        assert_eq!(retest_events(&world), [""; 0]);
    });
}

#[test]
fn the_runner_does_not_wait_for_the_dry_run_of_a_standby() {
    for_seeds(1, |seed| {
        let mut world = cluster(seed);
        let (runner, standby) = (runner(&world), standby(&world));
        world.node_mut(&standby).dry_runs_hang = true;
        wait_for_dry_run(&mut world, &standby);

        world.set_health(&runner, "web", Health::Down);
        world.expect_within(secs(20), "it is removed", |world| world.records_are_right());
        assert!(!world.node(&standby).runs.is_empty(), "{}", world.blame("the dry run has ended"));
    });
}
