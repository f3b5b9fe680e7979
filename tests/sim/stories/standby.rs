//! A pair with a primary and a standby.

use std::time::Duration;

use picored::safety::ranking::publish_limit::{PublishLimit, Standby};
use serde_json::json;

use crate::engine::node::Health;
use crate::engine::world::{Down, World};
use crate::stories::failover::at_rest;
use crate::stories::readme;
use crate::stories::rollouts::reload;
use crate::{for_seeds, hours, millis, mins, secs};

pub fn read_only(primary: &str) -> Option<PublishLimit> {
    Some(PublishLimit { standby: Standby::ReadOnly, ..PublishLimit::new(1, vec![primary.into()]) })
}

fn pair(seed: u64, backup: Option<PublishLimit>) -> World {
    at_rest(World::new(seed).nodes(2).with(|settings| {
        *settings = readme::settings(false);
        settings.hands_over = true;
        settings.backup.clone_from(&backup);
    }))
}

/// The primary comes first by name for every other seed.
fn roles(seed: u64) -> [&'static str; 2] {
    if seed.is_multiple_of(2) { ["n1", "n2"] } else { ["n2", "n1"] }
}

fn all_writes_reach(world: &World, name: &str) -> bool {
    world
        .nodes
        .iter()
        .filter(|node| node.powered)
        .all(|node| world.storing_for(node) == Some(world.index(name)))
}

fn dns_changes(world: &World) -> usize {
    world.outside.writes.windows(2).filter(|two| two[0].addrs != two[1].addrs).count()
}

fn subjects(world: &World) -> Vec<&str> {
    world.outside.mails.iter().map(|mail| &*mail.told.summary).collect()
}

fn status(world: &mut World, name: &str) -> String {
    world.ask(world.index(name), r#"{"cmd":"status"}"#)["summary"].to_string()
}

#[test]
fn every_report_says_that_the_standby_serves_and_writes_return_with_the_first_pass() {
    for_seeds(6, |seed| {
        let [primary, standby] = roles(seed);
        let mut world = pair(seed, read_only(primary));

        // From the second outage on, DNS holds the primary out for longer.
        for _ in 0..3 {
            world.set_health(primary, "web", Health::Wrong);
            world.run_for(mins(2));
            assert!(
                status(&mut world, standby)
                    .contains(&format!("the standby {standby} serves instead of {primary}, and refuses"))
            );

            world.set_health(primary, "web", Health::Up);
            world.expect_within(secs(12), "writes", |world| all_writes_reach(world, primary));
            world.run_for(mins(2));
            assert_eq!(world.serving_for(world.node(standby)), [world.index(primary)]);
        }
        assert_eq!(
            subjects(&world)[0],
            format!("web: {primary} is down and is not published; standby serves, read-only")
        );
        assert!(format!("{:?}", world.incidents()).contains("read-only"), "{:?}", world.incidents());

        world.run_for(mins(20));
        world.set_health(standby, "web", Health::Wrong);
        world.run_for(mins(2));
        assert!(subjects(&world).last().is_some_and(|subject| subject.ends_with("1 server left")));
    });
}

#[test]
fn a_dead_primary_leaves_dns_as_soon_whatever_its_name() {
    for_seeds(12, |seed| {
        let [primary, standby] = roles(seed);
        let mut world = pair(seed, read_only(primary));
        world.crash(primary, Down::Machine);
        world.expect_within(secs(17), "the standby", |world| world.records("web") == [standby]);
    });
}

#[test]
fn in_a_cut_the_primary_has_the_name_most_of_the_time_and_dns_changes_no_more_often() {
    for_seeds(4, |seed| {
        let [primary, _] = roles(seed);
        let mut plain = pair(seed, None);
        plain.cut("n1", "n2");
        plain.run_for(hours(2));

        let mut world = pair(seed, read_only(primary));
        world.cut("n1", "n2");
        for (time, percent_max) in [(mins(3), 25), (mins(12), 20), (mins(105), 5)] {
            let mut away = 0;
            for _ in 0..time.as_secs() {
                world.run_for(secs(1));
                away += u64::from(world.records("web") != [primary]);
            }
            assert!(100 * away <= percent_max * time.as_secs(), "away for {away} s of {time:?}");
        }
        assert!(
            dns_changes(&world) <= dns_changes(&plain) + 1,
            "{} and {}",
            dns_changes(&world),
            dns_changes(&plain)
        );
    });
}

#[test]
fn a_former_primary_that_returns_with_its_old_file_stands_by() {
    for_seeds(6, |seed| {
        let mut world = pair(seed, read_only("n1"));
        world.crash("n1", Down::Machine);
        world.run_for(mins(5));
        reload(&mut world, "n2", |settings| settings.backup = read_only("n2"));
        world.expect_within(secs(2), "the promotion", |world| all_writes_reach(world, "n2"));

        world.run_for(mins(5));
        let changes = dns_changes(&world);
        world.start("n1");
        world.expect_within(secs(15), "n1 stands by", |world| all_writes_reach(world, "n2"));
        world.always("n1 is read-only", |world| world.node("n1").marks.is_read_only);
        world.run_for(mins(5));
        assert_eq!(dns_changes(&world), changes);

        // The judge goes by a node's file, and from here on n1 rightly acts against its own.
        world.promoted = Some("n2".into());
        world.crash("n2", Down::Machine);
        world.run_for(mins(5));
        world.crash("n1", Down::Process);
        world.start("n1");
        world.run_for(mins(5));
        assert_eq!(world.records("web"), ["n1"]);
        world.start("n2");
        world.expect_within(mins(1), "n2 returns", |world| world.records("web") == ["n2"]);
    });
}

#[test]
fn a_subject_about_a_standby_that_is_back_is_not_cut_off() {
    for_seeds(3, |seed| {
        let mut world = at_rest(World::new(seed).nodes(2).with(|settings| {
            *settings = readme::settings(false);
            settings.hands_over = true;
            settings.backup = read_only("n1");
            settings.dns_name = "my-little-shop.example";
        }));
        world.crash("n2", Down::Machine);
        world.run_for(mins(5));
        world.start("n2");
        world.run_for(mins(5));

        let subject = subjects(&world).pop().expect("a mail");
        assert!(subject.starts_with("my-little-shop.example: n2 is back"), "{subject}");
        assert!(subject.ends_with(" min; all is well"), "{subject}");
    });
}

#[test]
fn a_standby_without_the_proof_is_an_alarm_until_it_has_one() {
    for_seeds(3, |seed| {
        let mut world = pair(seed, read_only("n1"));
        world.node_mut("n2").has_broken_line = true;
        world.run_for(mins(13));
        assert!(status(&mut world, "n1").contains("the standby n2 may accept writes"));
        assert!(
            world
                .outside
                .mails
                .iter()
                .any(|mail| mail.told.text.contains("the standby n2 may accept writes"))
        );

        world.node_mut("n2").has_broken_line = false;
        world.run_for(mins(11));
        assert!(world.outside.last_words.values().all(|(is_open, _)| !is_open));
    });
}

/// As `maint run` does.
fn take_turn(world: &mut World, name: &str, quick: bool) {
    for _ in 0..20 {
        let said = world.command(world.index(name), &json!({"cmd": "take-turn", "run": 1, "quick": quick}));
        world.run_for(millis(300));
        if world.reply_to(said).is_some_and(|reply| reply["message"].is_string()) {
            return;
        }
    }
    panic!("{name} gets no turn");
}

fn keep_turn(world: &mut World, name: &str, lapse: &str, time: Duration) {
    let request = json!({"cmd": "keep-turn", "run": 1, "secs": time.as_secs() + 5, "lapse": lapse, "serves": lapse == "cancel"});
    world.command(world.index(name), &request);
    world.run_for(time);
}

#[test]
fn a_turn_does_not_move_a_site_without_prefer() {
    for_seeds(6, |seed| {
        let is_quick = seed % 3 == 0;
        let mut world = pair(seed, Some(PublishLimit::new(1, Vec::new())));
        assert!(all_writes_reach(&world, "n1"));
        let changes = dns_changes(&world);

        take_turn(&mut world, "n1", is_quick);
        keep_turn(&mut world, "n1", "cancel", mins(1));
        assert!(all_writes_reach(&world, if is_quick { "n2" } else { "n1" }));
        keep_turn(&mut world, "n1", "return", secs(5));
        assert!(all_writes_reach(&world, "n2"));

        if seed % 3 == 1 {
            world.crash("n1", Down::Machine);
            world.run_for(mins(2));
            world.start("n1");
        }
        world.expect_within(secs(20), "its visitors", |world| all_writes_reach(world, "n1"));
        world.run_for(mins(15));
        assert_eq!(world.records("web"), ["n1"]);
        assert_eq!(dns_changes(&world) - changes, if is_quick { 0 } else { 2 });
    });
}

#[test]
fn a_server_that_is_away_for_long_after_its_turn_loses_its_place() {
    for_seeds(3, |seed| {
        let mut world = pair(seed, Some(PublishLimit::new(1, Vec::new())));
        take_turn(&mut world, "n1", true);
        keep_turn(&mut world, "n1", "fail", secs(5));
        world.expect_within(secs(20), "the standby", |world| world.records("web") == ["n2"]);

        world.run_for(mins(11));
        world.say(0, r#"{"cmd":"maint","to":"off"}"#);
        world.run_for(mins(2));
        assert!(world.records("web") == ["n2"] && all_writes_reach(&world, "n2"));
    });
}

#[test]
fn a_closed_web_port_in_a_pair_is_mailed_whatever_the_servers_role() {
    for_seeds(2, |seed| {
        for backup in [read_only("n1"), read_only("n2"), None] {
            let mut world = pair(seed, backup);
            world.block_apps("n1");
            world.run_for(mins(3));
            assert_eq!(
                subjects(&world).iter().filter(|subject| subject.contains("n1 is unreachable")).count(),
                1
            );
        }
    });
}

#[test]
fn a_primary_goes_on_until_its_successor_has_the_new_file_too() {
    for_seeds(2, |seed| {
        let mut world = pair(seed, read_only("n1"));
        for name in ["n1", "n2"] {
            reload(&mut world, name, |settings| settings.backup = read_only("n2"));
            world.run_for(mins(2));
            assert!(all_writes_reach(&world, name) && world.records("web") == [name]);
        }
    });
}
