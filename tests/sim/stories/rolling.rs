//! `maint on --wait`: the servers take turns.

use std::time::Duration;

use serde_json::{Value, json};

use crate::engine::node::Health;
use crate::engine::settings::Settings;
use crate::engine::world::{Down, World};
use crate::stories::failover::at_rest;
use crate::{first_seed, for_seeds, hours, millis, mins, secs};

fn cluster(seed: u64, nodes: usize) -> World {
    at_rest(World::new(seed).nodes(nodes).app("web"))
}

/// Sends the requests at the same instant, as the command line does once per round. Returns the replies.
fn ask<const N: usize>(world: &mut World, names: [&str; N]) -> [Value; N] {
    ask_all(world, &names.map(str::to_owned)).try_into().expect("one for each")
}

fn ask_all(world: &mut World, names: &[String]) -> Vec<Value> {
    let request = json!({"cmd": "take-turn", "for_secs": 3_600});
    // A node that is restarting refuses the connection, or closes it.
    let say =
        |name: &String| world.node(name).is_running().then(|| world.command(world.index(name), &request));
    let said: Vec<_> = names.iter().map(say).collect();
    world.run_for(millis(300));
    let reply = |said: Option<_>| {
        let mut reply = None;
        world.expect_within(secs(5), "a reply", |world| {
            reply = match said.filter(|said| !world.has_ended(*said)) {
                Some(said) => world.reply_to(said),
                None => Some(Value::Null),
            };
            reply.is_some()
        });
        reply.expect("it has come")
    };
    said.into_iter().map(reply).collect()
}

/// Repeats the requests until a node gets the turn, or the time is over. Returns all that got it in that round.
fn winners(world: &mut World, names: &[String], time: Duration) -> Vec<String> {
    let end = world.now + time;
    while world.now < end {
        let replies = names.iter().zip(ask_all(world, names));
        let won: Vec<String> =
            replies.filter(|(_, it)| it["message"].is_string()).map(|it| it.0.clone()).collect();
        if !won.is_empty() {
            return won;
        }
    }
    Vec::new()
}

pub fn gets_turn(world: &mut World, name: &str, time: Duration) -> bool {
    !winners(world, &[name.into()], time).is_empty()
}

/// The later node by name may not have seen the earlier one's claim, for example if it has that node listed as failed.
#[test]
fn the_first_by_name_waits_until_a_rival_has_given_way() {
    for_seeds(5, |seed| {
        let mut world = cluster(seed, 3);
        // n2 does not ask again, so its claim stays for 5 s.
        let [reply] = ask(&mut world, ["n2"]);
        assert!(reply["waiting"].is_string(), "{reply}");
        assert!(!gets_turn(&mut world, "n1", secs(4)));
        assert!(gets_turn(&mut world, "n1", secs(3)));
    });
}

#[test]
fn servers_that_ask_at_once_reboot_one_after_the_other() {
    for_seeds(30, |seed| {
        let nodes = 2 + seed as usize % 4;
        let mut world = cluster(seed, nodes);
        world.always("at most one is out", move |world| world.records("web").len() + 1 >= nodes);
        world.net.link.loss = if seed % 3 == 0 { 0.1 } else { 0.0 };
        let mut waiting = world.names();
        while !waiting.is_empty() {
            let won = winners(&mut world, &waiting, mins(5));
            let [name] = &won[..] else { panic!("{}", world.blame(&format!("{won:?} got the turn"))) };
            waiting.retain(|other| other != name);
            assert_eq!(winners(&mut world, &waiting, secs(20)), [""; 0]);
            assert!(!world.records("web").contains(name));
            world.crash(name, Down::Machine);
            world.set_health(name, "web", Health::Down);
            let away = secs(2) + world.rng.duration_below(mins(1));
            world.run_for(away);
            world.start(name);
            assert_eq!(winners(&mut world, &waiting, mins(1)), [""; 0], "{name}'s app is not up yet");
            world.set_health(name, "web", Health::Up);
        }
        world.expect_within(mins(2), "all are back", |world| world.records("web").len() == nodes);
    });
}

#[test]
fn only_one_gets_the_turn_even_if_no_gossip_arrives() {
    for_seeds(20, |seed| {
        let mut world = cluster(seed, 3);
        world.net.drops_datagrams = true;
        assert!(gets_turn(&mut world, "n3", secs(3)));
        assert!(!gets_turn(&mut world, "n1", secs(3)));
    });
}

fn waiting(world: &mut World, name: &str) -> String {
    ask(world, [name])[0]["waiting"].as_str().unwrap_or_default().into()
}

#[test]
fn no_turn_is_given_for_a_day_beside_a_server_that_is_out() {
    type Fault = fn(&mut World);
    let faults: [(Fault, &str); 5] = [
        (|world| world.crash("n2", Down::Machine), "n2 has failed; start it, run `picored forget n2`"),
        (|world| world.set_health("n2", "web", Health::Down), "n2 does not serve web; repair it"),
        (|world| maint_for_a_week(world, "n2", Value::Null), "n2 is in maintenance for web; end that"),
        (|world| maint_for_a_week(world, "n3", json!("n2")), "n2 is in maintenance for web; end that"),
        (
            |world| {
                assert!(gets_turn(world, "n2", secs(5)));
                world.run_for(secs(10));
                world.crash("n2", Down::Machine);
            },
            "n2 is in maintenance for web, and is not running; start it",
        ),
    ];
    for (fault, text) in faults {
        let mut world = cluster(first_seed(), 3);
        world.inspect_every = mins(10);
        fault(&mut world);
        world.run_for(hours(12));
        // The count goes on after a restart.
        world.crash("n1", Down::Process);
        world.start("n1");
        world.run_for(hours(12) - mins(2));
        assert!(waiting(&mut world, "n1").starts_with(text), "{}", waiting(&mut world, "n1"));
        assert!(gets_turn(&mut world, "n1", mins(3)), "{text}");
    }
}

fn maint_for_a_week(world: &mut World, by: &str, node: Value) {
    world
        .command(world.index(by), &json!({"cmd": "maint", "to": "on", "node": node, "for_secs": 7 * 86_400}));
}

#[test]
fn servers_that_are_out_themselves_take_turns() {
    let mut world = cluster(first_seed(), 4);
    world.crash("n4", Down::Machine);
    ["n1", "n2", "n3"].iter().for_each(|name| world.set_health(name, "web", Health::Down));
    world.run_for(mins(2));
    assert!(gets_turn(&mut world, "n2", secs(5)));
    assert!(!gets_turn(&mut world, "n3", mins(1)));
    assert_eq!(waiting(&mut world, "n3"), "n2 is in maintenance for web");
    world.crash("n2", Down::Machine);
    world.start("n2");
    assert!(gets_turn(&mut world, "n3", mins(1)));
}

/// Three servers with `web`, and with `disk`, which no handler publishes.
fn with_a_disk_alarm() -> World {
    let mut world = World::new(first_seed()).nodes(3).app("web");
    (world.settings.handler, world.settings.handlers) = (false, vec![world.settings.handler()]);
    at_rest(world.app("disk"))
}

#[test]
fn an_app_that_was_down_before_the_reboot_keeps_no_turn() {
    let mut world = with_a_disk_alarm();
    world.names().iter().for_each(|name| world.set_health(name, "disk", Health::Down));
    world.run_for(mins(1));
    for name in world.names() {
        assert!(gets_turn(&mut world, &name, mins(1)), "{}", waiting(&mut world, &name));
        world.run_for(secs(10));
        world.crash(&name, Down::Machine);
        world.run_for(secs(30));
        world.start(&name);
    }
}

#[test]
fn an_app_that_the_reboot_broke_keeps_the_turn_but_no_other_app_out() {
    let mut world = with_a_disk_alarm();
    assert!(gets_turn(&mut world, "n1", secs(5)));
    world.crash("n1", Down::Machine);
    world.set_health("n1", "disk", Health::Down);
    world.start("n1");
    assert!(!gets_turn(&mut world, "n2", mins(3)));
    assert_eq!(world.records("web"), ["n1", "n2", "n3"]);
}

/// n1 and n2 serve only `web`, n3 and n4 only `mail`, and n5 nothing.
#[test]
fn servers_with_other_apps_or_none_share_the_one_turn() {
    for_seeds(5, |seed| {
        let mut world = World::new(seed).nodes(5).app("web").with(|settings| settings.handler = false);
        for (node, apps) in world.nodes.iter_mut().zip([&["web"][..], &["web"], &["mail"], &["mail"], &[]]) {
            let apps = apps.iter().map(|app| app.to_string()).collect();
            node.settings = Some(Settings { apps, ..world.settings.clone() });
        }
        let mut world = at_rest(world);
        let mut asking = world.names();
        while !asking.is_empty() {
            let won = winners(&mut world, &asking, mins(2));
            let [name] = &won[..] else { panic!("{won:?} got the turn") };
            asking.retain(|other| other != name);
            assert_eq!(winners(&mut world, &asking, secs(20)), [""; 0]);
            world.crash(name, Down::Machine);
            world.start(name);
        }
    });
}

#[test]
fn the_last_good_server_waits_and_one_without_quorum_is_refused() {
    let mut world = cluster(first_seed(), 3);
    world.inspect_every = mins(10);
    ["n2", "n3"].iter().for_each(|name| world.set_health(name, "web", Health::Down));
    world.run_for(hours(25));
    assert_eq!(waiting(&mut world, "n1"), "web is up on 0 other servers, and min_up is 1");
    world.partition(&["n1"]);
    world.run_for(mins(2));
    assert!(ask(&mut world, ["n1"])[0]["error"].as_str().is_some_and(|text| text.starts_with("no quorum")));
}

#[test]
fn an_abandoned_claim_ends_by_itself() {
    let mut world = cluster(first_seed(), 3);
    ask(&mut world, ["n1"]);
    assert!(!gets_turn(&mut world, "n2", secs(3)));
    assert!(gets_turn(&mut world, "n2", secs(6)));
}

#[test]
fn one_of_two_keeps_waiting_although_the_other_s_reboot_costs_it_the_quorum() {
    let mut world = cluster(first_seed(), 2);
    assert!(gets_turn(&mut world, "n1", secs(5)));
    world.run_for(secs(10));
    world.crash("n1", Down::Machine);
    world.run_for(mins(2));
    assert!(waiting(&mut world, "n2").starts_with("n1 is in maintenance for web, and is not running"));
}

#[test]
fn the_turn_outlasts_an_earlier_short_maintenance() {
    let mut world = cluster(first_seed(), 3);
    world.command(0, &json!({"cmd": "maint", "to": "on", "app": "web", "for_secs": 6}));
    assert!(gets_turn(&mut world, "n1", secs(5)));
    assert!(!gets_turn(&mut world, "n2", mins(1)));
}

#[test]
fn a_reboot_does_not_end_an_earlier_maintenance() {
    let mut world = cluster(first_seed(), 3);
    world.maint("n1", "n1", "web", true);
    assert!(gets_turn(&mut world, "n1", secs(5)));
    world.crash("n1", Down::Machine);
    world.start("n1");
    world.run_for(mins(5));
    assert_eq!(world.records("web"), ["n2", "n3"]);
}
