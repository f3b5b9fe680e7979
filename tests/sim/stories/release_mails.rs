//! The mails about the turns of `maint run`: none if all goes well, and otherwise an alarm and its recovery.

use std::time::Duration;

use picored::delivery::Config;
use serde_json::{Value, json};

use crate::engine::node::Health;
use crate::engine::world::{Down, World};
use crate::promises::mailbox;
use crate::stories::alerts::{open_alarms, read};
use crate::stories::failover::at_rest;
use crate::stories::readme;
use crate::{first_seed, for_seeds, mins, number_from_environment, secs};

const NO_MAIL: [&str; 0] = [];
const FAILED: &str = "web: n2 failed its release or reboot (exit 3) and was removed; 2 of 3 servers serve";
const BACK: &str = "web: n2 is back after N min and is published; all is well";

/// `NODES` and `SITES` set the size.
#[test]
fn a_good_release_sends_no_mail() {
    for_seeds(4, |seed| {
        let size = |name, default| number_from_environment(name).unwrap_or(default) as usize;
        let (nodes, sites) = [(2, 1), (3, 8), (5, 1), (2, 3)][seed as usize % 4];
        let mut world = cluster(seed, size("NODES", nodes), size("SITES", sites));
        expect_silent_releases(&mut world);
        mailbox::judge(&mut world);
    });
}

#[test]
fn a_release_says_nothing_about_a_site_that_was_broken_before() {
    for_seeds(4, |seed| {
        let mut world = cluster(seed, 2 + seed as usize % 2, 2);
        let site = world.settings.apps[1].clone();
        for node in world.names() {
            world.set_health(&node, &site, Health::Wrong);
        }
        assert!(read(&mut world, 5)[0].starts_with("SITE DOWN"));

        expect_silent_releases(&mut world);
        mailbox::judge(&mut world);
    });
}

#[test]
fn a_release_says_nothing_about_a_dead_server_that_it_skips() {
    for_seeds(4, |seed| {
        let mut world = cluster(seed, 3 + seed as usize % 2, 1);
        world.crash("n2", Down::Machine);
        world.run_for(mins(5));

        expect_silent_releases(&mut world);
        assert_eq!(open_alarms(&world), ["node-failed n2"]);
    });
}

#[test]
fn a_long_drain_that_is_called_off_sends_no_mail() {
    let mut world = cluster(first_seed(), 3, 1);
    drain(&mut world, "n2", mins(70));
    finish(&mut world, "n2", json!({"cmd": "cancel-turn"}));
    world.run_for(mins(20));
    assert_eq!(mailbox::list(&world.outside.mails), "");
}

#[test]
fn a_failed_turn_is_an_alarm_until_a_repair_has_succeeded() {
    for_seeds(4, |seed| {
        let mut world = cluster(seed, 3, 1);
        fail_turn(&mut world, "n2");
        assert_eq!(read(&mut world, 1), [FAILED]);
        assert!(world.outside.mails[0].told.subjects.starts_with("alarm\t"));
        assert!(world.outside.mails[0].told.text.contains("picored maint off"));

        drain(&mut world, "n2", mins(20));
        assert_eq!(world.outside.mails.len(), 1);
        finish(&mut world, "n2", json!({"cmd": "end-turn"}));
        assert_eq!(read(&mut world, 20), [BACK]);
    });
}

#[test]
fn a_release_that_is_taken_back_within_seconds_is_still_mailed() {
    for_seeds(8, |seed| {
        let mut world = cluster(seed, 2 + seed as usize % 2, 1);
        drain(&mut world, "n2", secs(5));
        ask(&mut world, "n2", &json!({"cmd": "end-turn", "reason": "exit 3"}));
        world.run_for(secs(1));
        finish(&mut world, "n2", json!({"cmd": "end-turn"}));

        let mails = read(&mut world, 5);
        assert!(mails.concat().contains("failed its release or reboot (exit 3)"), "{mails:?}");
        mailbox::judge(&mut world);
    });
}

#[test]
fn the_mail_about_a_site_that_is_down_names_a_server_that_a_failed_turn_keeps_out() {
    let mut world = cluster(first_seed(), 2, 1);
    fail_turn(&mut world, "n2");
    world.run_for(mins(2));
    world.crash("n1", Down::Machine);
    world.run_for(mins(3));

    let alarm = world.outside.mails.iter().find(|mail| mail.told.summary.starts_with("SITE DOWN"));
    let is_named = alarm.is_some_and(|mail| {
        mail.told.text.contains("n2 is still out of DNS, because its release or reboot failed")
    });
    assert!(is_named, "{}", mailbox::list(&world.outside.mails));
}

#[test]
fn a_failed_turn_is_news_about_a_server_that_was_down_before() {
    let mut world = cluster(first_seed(), 3, 1);
    world.set_health("n2", "web", Health::Wrong);
    world.run_for(mins(5));
    fail_turn(&mut world, "n2");
    assert_eq!(read(&mut world, 20), [FAILED]);
}

#[test]
fn a_failed_turn_of_many_sites_is_one_mail() {
    let sites = number_from_environment("SITES").unwrap_or(10) as usize;
    let mut world = cluster(first_seed(), 3, sites);
    fail_turn(&mut world, "n2");
    let mails = read(&mut world, 5);
    assert!(
        mails.len() == 1 && mails[0].contains("more: n2 failed its release or reboot (exit 3)"),
        "{mails:?}"
    );
}

#[test]
fn a_server_that_stays_off_raises_an_alarm() {
    for_seeds(4, |seed| {
        let mut world = cluster(seed, 2 + seed as usize % 2, 1);
        drain(&mut world, "n2", mins(1));
        world.crash("n2", Down::Machine);
        assert_eq!(read(&mut world, 9), NO_MAIL);
        assert_eq!(read(&mut world, 3).len(), 1);
        let alarm = &world.outside.mails[0].told;
        assert!(!alarm.is_planned && alarm.text.contains("not back from its turn"), "{}", alarm.text);

        world.start("n2");
        let mails = read(&mut world, 20);
        assert!(mails.last().is_some_and(|last| last.ends_with("all is well")), "{mails:?}");
        mailbox::judge(&mut world);
    });
}

#[test]
fn checks_that_fail_after_the_reboot_raise_an_alarm() {
    for_seeds(4, |seed| {
        let mut world = cluster(seed, 3, 1);
        drain(&mut world, "n2", mins(1));
        world.set_health("n2", "web", Health::Wrong);
        reboot(&mut world, "n2");
        let alarm = "web: n2 failed its release or reboot (its checks do not pass) and was removed; 2 of 3 servers serve";
        assert_eq!(read(&mut world, 11), [alarm]);
        assert_eq!(read(&mut world, 20), NO_MAIL);

        world.set_health("n2", "web", Health::Up);
        assert_eq!(read(&mut world, 20), [BACK]);
    });
}

#[test]
fn other_servers_are_reported_during_a_turn_but_not_that_all_is_well() {
    let mut world = cluster(first_seed(), 3, 1);
    drain(&mut world, "n2", mins(1));
    world.set_health("n3", "web", Health::Down);
    assert!(read(&mut world, 3)[0].starts_with("web: n3 is down"));
    world.set_health("n3", "web", Health::Up);
    assert_eq!(read(&mut world, 3), ["web: n3 is back after N min and is published; 2 of 3 servers serve"]);
}

#[test]
fn a_handler_without_group_sees_a_turn_as_maintenance() {
    let mut world = at_rest(setup(first_seed(), 3, 1).with(|settings| {
        let mail = settings.handlers[0].clone();
        settings.handlers.push(Config { name: "script".into(), group: None, ..mail });
    }));
    let before = world.outside.mails.len();
    drain(&mut world, "n2", mins(1));
    world.crash("n2", Down::Machine);
    world.run_for(mins(2));
    world.start("n2");
    world.run_for(mins(3));
    fail_turn(&mut world, "n2");
    world.run_for(mins(20));

    let events_of = |handler: &str| -> Vec<&str> {
        let runs = world.outside.mails[before..].iter().filter(|mail| mail.told.handler == handler);
        runs.map(|mail| &*mail.told.event).collect()
    };
    assert_eq!(events_of("script"), ["app-maint", "node-failed", "node-joined", "app-up", "app-maint"]);
    assert_eq!(events_of("mail"), ["app-down"]);
}

fn setup(seed: u64, nodes: usize, sites: usize) -> World {
    World::new(seed).nodes(nodes).with(|settings| {
        *settings = readme::settings(false);
        settings.set_sites(sites);
        settings.handlers[0].apps = settings.apps.iter().map(|app| app.as_str().into()).collect();
    })
}

fn cluster(seed: u64, nodes: usize, sites: usize) -> World {
    at_rest(setup(seed, nodes, sites))
}

/// One release restarts the web servers, and a second one reboots.
fn expect_silent_releases(world: &mut World) {
    let before = world.outside.mails.len();
    let mut running = world.names();
    running.retain(|node| world.node(node).is_running());

    for (number, command) in (1..).zip([restart_web_server, reboot]) {
        for node in &running {
            drain(world, node, secs(65));
            assert_eq!(ask(world, node, &json!({"cmd": "release", "number": number}))["ok"], true);
            command(world, node);
            world.expect_within(mins(5), "it is back", |world| world.records("web").contains(node));
        }
    }

    world.run_for(mins(16));
    assert!(world.outside.mails.len() == before, "{}", mailbox::list(&world.outside.mails[before..]));
}

/// Takes the turn as `maint run` does, with `--skip` for each dead server.
pub fn drain(world: &mut World, node: &str, ttl: Duration) {
    let mut dead = world.names();
    dead.retain(|node| !world.node(node).is_running());

    let request = json!({"cmd": "take-turn", "run": 1, "skip": dead});
    let deadline = world.now + mins(10);
    loop {
        let reply = ask(world, node, &request);
        if reply["message"].is_string() {
            break;
        }
        assert!(world.now < deadline, "{node} gets no turn: {reply}");
    }

    ask(world, node, &json!({"cmd": "keep-turn", "run": 1, "secs": 7_200, "lapse": "return"}));
    world.run_for(ttl);
}

fn restart_web_server(world: &mut World, node: &str) {
    let health = world.node(node).health.clone();
    let apps = world.settings.apps.clone();
    for app in &apps {
        world.set_health(node, app, Health::Down);
    }
    let pause = world.rng.duration_below(secs(30));
    world.run_for(pause);

    for (app, health) in apps.iter().zip(health) {
        world.set_health(node, app, health);
    }
    world.run_for(secs(15));
    finish(world, node, json!({"cmd": "end-turn"}));
}

fn reboot(world: &mut World, node: &str) {
    world.crash(node, Down::Machine);
    let pause = world.rng.duration_below(mins(3));
    world.run_for(pause);
    world.start(node);
}

pub fn fail_turn(world: &mut World, node: &str) {
    drain(world, node, mins(1));
    finish(world, node, json!({"cmd": "end-turn", "reason": "exit 3"}));
}

/// Sends the last request of a `maint run`, and gives up its lease.
fn finish(world: &mut World, node: &str, request: Value) {
    ask(world, node, &request);
    ask(world, node, &json!({"cmd": "keep-turn", "run": 1, "secs": 0, "lapse": "nothing"}));
}

fn ask(world: &mut World, node: &str, request: &Value) -> Value {
    let said = world.command(world.index(node), request);
    world.run_for(secs(1));
    world.reply_to(said).unwrap_or_default()
}
