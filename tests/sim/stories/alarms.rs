//! Alarms say why and for how long, and `remind` repeats them.

use picored::delivery::{Config, Mode, Place};

use crate::engine::node::Health;
use crate::engine::told::Told;
use crate::engine::world::{Down, World};
use crate::stories::failover::at_rest;
use crate::{first_seed, for_seeds, hours, mins, secs};

const REFUSED: &str = "3/3 failed: connection refused";

fn cluster(seed: u64) -> World {
    let mut world = World::new(seed).nodes(3).app("web");
    let (mode, place, remind) = (Mode::Event, Place::OnePerSide, Some(hours(1)));
    let mail = Config { name: "mail".into(), mode, place, remind, ..world.settings.handler() };
    world.settings.handlers.push(mail);
    at_rest(world)
}

/// Lets time pass, and returns the mails of that time.
fn mails(world: &mut World, minutes: u64) -> Vec<Told> {
    let before = world.outside.starts.len();
    world.run_for(mins(minutes));
    let starts = world.outside.starts[before..].iter();
    starts.filter(|start| start.told.mode == "event").map(|start| start.told.clone()).collect()
}

/// The event, the cause, and the length of the outage in whole minutes, of each mail about `node`.
fn about<'a>(mails: &'a [Told], node: &str) -> Vec<(&'a str, &'a str, Option<u64>)> {
    let mails = mails.iter().filter(|mail| mail.node == node);
    mails.map(|mail| (&*mail.event, &*mail.why, mail.down_for.map(|secs| (secs + 30) / 60))).collect()
}

#[test]
fn an_outage_is_reported_with_its_cause_repeated_hourly_and_closed_with_its_length() {
    for_seeds(9, |seed| {
        let mut world = cluster(seed);
        let node = format!("n{}", 1 + seed % 3);
        world.set_health(&node, "web", Health::Down);
        let first = mails(&mut world, 150);
        assert_eq!(about(&first, &node), [0, 60, 120].map(|age| ("app-down", REFUSED, Some(age))));
        assert_eq!(
            first.iter().map(|mail| &*mail.reason).collect::<Vec<_>>(),
            ["change", "remind", "remind"]
        );
        let others = format!("web: {}", world.records("web").join(" "));
        assert!(first[0].published.contains(&format!("{node} (down, to be removed)")), "{first:?}");
        assert!(first[1..].iter().all(|mail| mail.published == others), "{first:?}");
        for index in 0..3 {
            assert!(world.ask(index, r#"{"cmd":"why"}"#).to_string().contains(&format!("down: {REFUSED}")));
        }
        world.set_health(&node, "web", Health::Up);
        assert_eq!(about(&mails(&mut world, 150), &node), [("app-up", REFUSED, Some(150))]);
    });
}

#[test]
fn the_schedule_survives_a_restart_of_all_nodes_and_the_death_of_the_runner() {
    for_seeds(6, |seed| {
        let mut world = cluster(seed);
        world.crash("n3", Down::Machine);
        let failed = |age| ("node-failed", "not reachable", Some(age));
        assert_eq!(about(&mails(&mut world, 30), "n3").last(), Some(&failed(0)));
        for name in ["n1", "n2"] {
            world.crash(name, Down::Process);
            world.start(name);
        }
        assert_eq!(about(&mails(&mut world, 60), "n3"), [failed(60)]);
        let sender = world.outside.starts.iter().rfind(|start| start.told.mode == "event").expect("a mail");
        world.crash(&sender.by.clone(), Down::Machine);
        assert_eq!(about(&mails(&mut world, 60), "n3"), [failed(120)]);
    });
}

#[test]
fn a_server_that_stays_published_although_it_is_down_is_marked() {
    let mut world = cluster(first_seed());
    let mut published = Vec::new();
    for name in world.names() {
        world.set_health(&name, "web", Health::Down);
        published.extend(mails(&mut world, 1).pop().map(|mail| mail.published));
    }
    assert_eq!(
        published,
        [
            "web: n1 (down, to be removed) n2 n3",
            "web: n2 (down, to be removed) n3",
            "web: n1 (down) n2 (down) n3 (down)"
        ]
    );
}

#[test]
fn forgotten_maintenance_is_recalled_with_its_reason() {
    let mut world = cluster(first_seed());
    world.command(1, &serde_json::json!({"cmd": "maint", "to": "on", "reason": "new\0disk"}));
    world.run_for(secs(10));
    assert_eq!(about(&mails(&mut world, 90), "n2"), [("app-maint", r"maintenance: new\0disk", Some(60))]);
}

#[test]
fn a_lost_quorum_is_repeated_until_it_is_back() {
    let mut world = cluster(first_seed());
    world.partition(&["n1"]);
    let all = mails(&mut world, 90);
    let lost: Vec<_> = about(&all, "n1").into_iter().filter(|mail| mail.0 == "no-quorum").collect();
    assert_eq!(lost, [0, 60].map(|age| ("no-quorum", "no quorum: 1 of 3 alive (n2, n3 missing)", Some(age))));
    world.heal();
    let all = mails(&mut world, 150);
    assert!(all.iter().all(|mail| mail.reason != "remind"), "{all:?}");
    assert!(all.iter().any(|mail| mail.event == "quorum" && mail.down_for > Some(88 * 60)), "{all:?}");
}

#[test]
fn a_failing_is_repeated_until_it_works() {
    let mut world = cluster(first_seed());
    world.names().iter().for_each(|name| world.node_mut(name).failing = Some("dns"));
    world.set_health("n2", "web", Health::Down);
    let reminders = |mails: Vec<Told>| {
        mails
            .into_iter()
            .filter(|it| it.event == "handler-failing" && it.reason == "remind")
            .collect::<Vec<_>>()
    };
    let failing = reminders(mails(&mut world, 100));
    assert!(!failing.is_empty() && failing.iter().all(|it| it.why.contains("dns")), "{failing:?}");
    world.names().iter().for_each(|name| world.node_mut(name).failing = None);
    world.run_for(mins(20));
    assert_eq!(reminders(mails(&mut world, 150)), []);
}

/// The provider refuses all updates for a while, just when a web server stops.
#[test]
fn status_is_critical_only_while_a_failing_handler_leaves_dns_wrong() {
    for_seeds(10, |seed| {
        let mut world = crate::stories::runner::web(seed, 3);
        let worst = |world: &mut World| {
            let replies = [0, 1, 2].map(|index| world.ask(index, r#"{"cmd":"status"}"#));
            assert!(replies.iter().all(|it| it["handlers"][0]["gave_up"] == false), "{replies:?}");
            replies.iter().filter_map(|it| it["code"].as_u64()).max()
        };
        world.nodes.iter_mut().for_each(|node| node.failing = Some("dns"));
        world.set_health("n2", "web", Health::Down);
        world.run_for(secs(45));
        world.set_health("n2", "web", Health::Up);
        world.run_for(secs(15));
        assert_eq!(worst(&mut world), Some(2));
        world.nodes.iter_mut().for_each(|node| node.failing = None);
        world.expect_within(mins(1), "DNS is right", |world| worst(world) < Some(2));
        for _ in 0..900 {
            assert!(worst(&mut world) < Some(2), "{}", world.picture());
            world.run_for(secs(1));
        }
        assert_eq!(worst(&mut world), Some(0));
    });
}
