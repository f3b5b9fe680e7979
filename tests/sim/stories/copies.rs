//! Servers whose copies of the site differ.

use picored::check::attempt::{Outcome, Target};
use picored::check::version::{Digest, file_target};
use serde_json::{Value, json};

use crate::engine::disk::Memory;
use crate::engine::node::Health;
use crate::engine::world::{Down, World};
use crate::stories::failover::{assert_no_removal, at_rest};
use crate::stories::readme;
use crate::stories::rolling::gets_turn;
use crate::{first_seed, for_seeds, mins, secs};

pub fn version_file() -> Target {
    file_target("/var/www/version")
}

pub fn read(content: &str) -> Outcome {
    let mut digest = Digest::default();
    digest.write(content.as_bytes());
    Outcome::Pass(digest.text().into())
}

#[derive(Clone, Copy, PartialEq)]
enum Way {
    Deploy,
    Rsync,
}

fn cluster(seed: u64, servers: usize, way: Way) -> World {
    at_rest(World::new(seed).nodes(servers).with(|settings| {
        *settings = readme::settings(false);
        settings.reads_version = way == Way::Rsync;
    }))
}

fn in_both_ways(story: impl Fn(World) + Sync) {
    for_seeds(2, |seed| {
        story(cluster(seed, 3, Way::Deploy));
        story(cluster(seed, 3, Way::Rsync));
    });
}

fn tell(world: &mut World, name: &str, request: Value) {
    world.command(world.index(name), &request);
    world.run_for(secs(1));
}

fn ask(world: &mut World, name: &str, command: &str) -> String {
    world.ask(world.index(name), &json!({"cmd": command}).to_string()).to_string()
}

fn update(world: &mut World, names: &[&str]) {
    for name in names {
        if world.settings.reads_version {
            world.node_mut(name).site_version = "two";
        } else {
            tell(world, name, json!({"cmd": "release", "number": 1_800_000_000}));
        }
    }
}

/// Tells the judge of removals that this healthy server may be taken out.
fn may_be_kept_out(world: &mut World, name: &str) {
    world.note_withdrawal(world.index(name), "web");
}

fn is_published(world: &World, name: &str) -> bool {
    world.records("web").iter().any(|published| published == name)
}

fn assert_stays_out(world: &mut World, name: &str) {
    let returned = world.run_until(mins(3), |world| is_published(world, name));
    assert!(returned.is_none(), "{}", world.blame("the old copy is published"));
    assert!(ask(world, "n2", "why").contains("its copy is behind"), "{}", world.picture());
}

fn has_mail(world: &World, words: &str) -> bool {
    world.outside.mails.iter().any(|mail| mail.told.text.contains(words) || mail.told.summary.contains(words))
}

fn miss_release(world: &mut World, absent: &[&str], present: &[&str]) {
    for name in absent {
        may_be_kept_out(world, name);
        world.crash(name, Down::Machine);
        world.run_for(mins(3));
    }
    update(world, present);
    world.run_for(secs(20));
    for name in absent {
        world.start(name);
    }
}

#[test]
fn a_server_that_was_off_stays_out_until_its_turn_has_caught_it_up() {
    in_both_ways(|mut world| {
        miss_release(&mut world, &["n1"], &["n2", "n3"]);
        assert_stays_out(&mut world, "n1");
        let advice = if world.settings.reads_version { "copy the current site" } else { "--catch-up FILE" };
        assert!(has_mail(&world, advice) && !has_mail(&world, "all is well"), "{}", world.picture());
        assert!(ask(&mut world, "n1", "status").contains(r#""copy":"out""#));

        world.crash("n1", Down::Process);
        world.start("n1");
        assert_stays_out(&mut world, "n1");

        assert!(gets_turn(&mut world, "n1", secs(10)));
        update(&mut world, &["n1"]);
        tell(&mut world, "n1", json!({"cmd": "maint", "to": "off"}));
        world.expect_within(secs(25), "it returns", |world| is_published(world, "n1"));
        world.expect_within(mins(2), "the recovery", |world| has_mail(world, "all is well"));
    });
}

#[test]
fn an_equal_version_does_not_make_up_for_a_missed_command() {
    let mut world = cluster(first_seed(), 3, Way::Rsync);
    may_be_kept_out(&mut world, "n1");
    world.crash("n1", Down::Machine);
    world.run_for(mins(3));
    for name in ["n2", "n3"] {
        tell(&mut world, name, json!({"cmd": "release", "number": 7}));
    }
    world.start("n1");
    assert_stays_out(&mut world, "n1");
}

#[test]
fn an_old_copy_stays_old_after_a_release_that_was_taken_back() {
    let mut world = cluster(first_seed(), 3, Way::Rsync);
    miss_release(&mut world, &["n1"], &["n2", "n3"]);
    assert_stays_out(&mut world, "n1");

    crate::stories::release_mails::drain(&mut world, "n1", secs(1));
    for version in ["three", world.node("n1").site_version] {
        world.node_mut("n1").site_version = version;
        world.run_for(secs(30));
    }
    tell(&mut world, "n1", json!({"cmd": "end-turn"}));
    assert_stays_out(&mut world, "n1");
}

#[test]
fn a_server_stays_out_after_a_cut_or_a_suspension_of_any_length() {
    for (absent, other) in [("n1", "n3"), ("n3", "n1")] {
        for (is_cut, length) in [(true, secs(0)), (true, mins(5)), (false, secs(0))] {
            in_both_ways(|mut world| {
                may_be_kept_out(&mut world, absent);
                if is_cut {
                    world.cut_from_internet(absent);
                    world.partition(&[absent]);
                } else {
                    world.suspend(absent);
                }
                update(&mut world, &["n2", other]);
                world.expect_within(mins(2), "it is removed", |world| !is_published(world, absent));
                world.run_for(length);

                world.heal();
                world.thaw(absent);
                assert_stays_out(&mut world, absent);
            });
        }
    }
}

#[test]
fn a_server_whose_site_was_down_stays_out() {
    in_both_ways(|mut world| {
        may_be_kept_out(&mut world, "n1");
        world.set_health("n1", "web", Health::Down);
        world.run_for(mins(1));
        update(&mut world, &["n2", "n3"]);
        world.run_for(mins(1));

        world.set_health("n1", "web", Health::Up);
        assert_stays_out(&mut world, "n1");
    });
}

#[test]
fn two_old_servers_serve_only_while_the_new_one_cannot() {
    in_both_ways(|mut world| {
        miss_release(&mut world, &["n1", "n3"], &["n2"]);
        assert_eq!(world.run_until(mins(3), |world| world.records("web") != ["n2"]), None);

        world.set_health("n2", "web", Health::Down);
        world.expect_within(mins(1), "an old one stands in", |world| !is_published(world, "n2"));
        world.run_for(mins(1));
        let standing_in = world.records("web");
        assert_eq!(world.run_until(mins(3), |world| world.records("web") != standing_in), None);
        assert!(has_mail(&world, "serves an old copy"));

        world.set_health("n2", "web", Health::Up);
        world.expect_within(mins(2), "they leave again", |world| world.records("web") == ["n2"]);
    });
}

#[test]
fn an_old_server_does_not_stand_in_for_one_in_maintenance_while_another_serves() {
    let mut world = cluster(first_seed(), 3, Way::Deploy);
    miss_release(&mut world, &["n1"], &["n2", "n3"]);
    world.maint("n3", "n3", "web", true);
    assert_stays_out(&mut world, "n1");
}

#[test]
fn a_slow_release_in_turn_with_reboots_and_restarts_removes_no_other_server() {
    for_seeds(2, |seed| {
        for (servers, way) in [(2, Way::Deploy), (3, Way::Deploy), (2, Way::Rsync), (3, Way::Rsync)] {
            let mut world = cluster(seed, servers, way);
            world.always("at most one is out", move |world| world.records("web").len() + 1 >= servers);
            let last = format!("n{servers}");

            for name in world.names() {
                assert!(gets_turn(&mut world, &name, mins(2)));
                world.run_for(mins(20));
                update(&mut world, &[&name]);
                world.crash(&name, Down::Machine);
                world.run_for(mins(1));
                world.start(&name);
                world.run_for(mins(1));

                world.crash(&last, Down::Process);
                world.start(&last);
                assert_eq!(world.run_until(mins(1), |world| world.records("web").len() < servers), None);
            }
            world.run_for(mins(20));
            assert_eq!(world.count("copy-differs"), 0);
        }
    });
}

#[test]
fn an_rsync_to_one_after_another_and_rollbacks_go_unnoticed() {
    for_seeds(2, |seed| {
        let mut world = cluster(seed, 3, Way::Rsync);
        for (version, servers) in [("two", 3), ("one", 3), ("three", 1), ("one", 1)] {
            for index in 0..servers {
                world.nodes[index].site_version = version;
                world.run_for(mins(4));
            }
        }

        world.run_for(mins(20));
        assert_no_removal(&world);
        assert!(!has_mail(&world, "copy"));
    });
}

#[test]
fn a_server_that_has_missed_a_rollback_stays_out() {
    // After no time at all, it has not even read the version that it has.
    for time in [secs(0), mins(1)] {
        let mut world = cluster(first_seed(), 3, Way::Rsync);
        may_be_kept_out(&mut world, "n1");
        update(&mut world, &["n1", "n2", "n3"]);
        world.run_for(time);
        world.crash("n1", Down::Machine);
        world.run_for(mins(2));

        world.node_mut("n2").site_version = "one";
        world.node_mut("n3").site_version = "one";
        world.start("n1");
        assert_stays_out(&mut world, "n1");
    }
}

#[test]
fn a_server_that_stayed_up_and_differs_raises_an_alarm_and_stays() {
    in_both_ways(|mut world| {
        update(&mut world, &["n1", "n2"]);
        world.run_for(mins(14));
        assert!(!has_mail(&world, "copy"));

        world.expect_within(mins(3), "the alarm", |world| has_mail(world, "n3 has a different copy"));
        assert!(ask(&mut world, "n1", "status").contains("WARNING - web: n3 has a different copy"));

        update(&mut world, &["n3"]);
        world.expect_within(mins(2), "the recovery", |world| has_mail(world, "all is well"));
        assert_no_removal(&world);
    });
}

#[test]
fn no_mail_says_that_all_is_well_while_copies_differ() {
    let mut world = cluster(first_seed(), 3, Way::Deploy);
    update(&mut world, &["n1"]);
    for health in [Health::Down, Health::Up] {
        world.set_health("n1", "web", health);
        world.run_for(mins(3));
    }
    assert!(has_mail(&world, "n1 is back") && !has_mail(&world, "all is well"));
}

#[test]
fn an_unreadable_version_is_an_alarm_and_keeps_nobody_out() {
    let mut world = cluster(first_seed(), 3, Way::Rsync);
    world.node_mut("n1").site_version = "";
    miss_release(&mut world, &["n1"], &["n2", "n3"]);

    world.expect_within(mins(17), "the alarm", |world| has_mail(world, "n1 cannot read the site's version"));
    assert!(is_published(&world, "n1"));
}

#[test]
fn after_a_lost_state_file_only_equal_contents_or_the_operator_bring_a_server_back() {
    in_both_ways(|mut world| {
        may_be_kept_out(&mut world, "n1");
        for name in world.names() {
            tell(&mut world, &name, json!({"cmd": "release", "number": 7}));
        }
        world.crash("n1", Down::Machine);
        world.run_for(mins(2));
        world.start_with("n1", Memory::Lost);

        if !world.settings.reads_version {
            assert_stays_out(&mut world, "n1");
            tell(&mut world, "n1", json!({"cmd": "caught-up"}));
        }
        world.expect_within(mins(1), "it returns", |world| is_published(world, "n1"));
    });
}

#[test]
fn an_outage_after_half_a_release_keeps_nobody_out() {
    in_both_ways(|mut world| {
        update(&mut world, &["n1"]);
        world.run_for(mins(1));
        for health in [Health::Wrong, Health::Up] {
            for name in world.names() {
                world.set_health(&name, "web", health);
            }
            world.run_for(mins(1));
        }
        assert_eq!(world.records("web"), ["n1", "n2", "n3"]);
    });
}

#[test]
fn an_old_backup_pushes_nobody_out() {
    for_seeds(4, |seed| {
        let mut world = cluster(seed, 3, Way::Rsync);
        for (name, content) in [("n3", "last year"), ("n1", "one"), ("n2", "one")] {
            world.crash(name, Down::Machine);
            world.node_mut(name).site_version = content;
            world.run_for(mins(1));
            world.start(name);
            world.run_for(mins(3));
        }
        assert!(is_published(&world, "n1") && is_published(&world, "n2"), "{}", world.picture());
    });
}

#[test]
fn a_site_is_not_down_while_an_old_copy_steps_in() {
    in_both_ways(|mut world| {
        miss_release(&mut world, &["n1"], &["n2", "n3"]);
        assert_stays_out(&mut world, "n1");
        for name in ["n2", "n3"] {
            world.set_health(name, "web", Health::Down);
        }
        world.run_for(mins(2));

        assert_eq!(world.records("web"), ["n1"]);
        assert!(world.outside.mails.iter().all(|mail| !mail.told.summary.contains("SITE DOWN")));
    });
}
