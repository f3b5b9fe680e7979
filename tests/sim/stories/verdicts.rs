//! Stories in which turns and mails follow the verdicts on the servers.

use picored::safety::ranking::publish_limit::PublishLimit;

use crate::engine::node::Health;
use crate::engine::world::{Down, World};
use crate::stories::failover::at_rest;
use crate::stories::readme;
use crate::stories::rolling::gets_turn;
use crate::{first_seed, for_seeds, mins, secs};

fn cluster(seed: u64) -> World {
    at_rest(World::new(seed).nodes(3).with(|settings| {
        *settings = readme::settings(false);
        settings.dns_name = "www.example.com example.com";
    }))
}

fn subjects(world: &World) -> Vec<&str> {
    world.outside.mails.iter().map(|mail| &*mail.told.summary).collect()
}

#[test]
fn a_release_that_fails_some_requests_everywhere_can_be_rolled_back() {
    for_seeds(4, |seed| {
        let mut world = cluster(seed);
        world.nodes.iter_mut().for_each(|node| node.failure_share = 0.33);
        world.run_for(mins(10));

        for name in world.names() {
            assert!(gets_turn(&mut world, &name, secs(10)), "{}", world.blame("no turn"));
            world.node_mut(&name).failure_share = 0.0;
            world.run_for(mins(1));
            world.command(world.index(&name), &serde_json::json!({"cmd": "end-turn"}));
            world.expect_within(mins(1), "it is back", |world| world.records("web").contains(&name));
        }
    });
}

#[test]
fn a_slow_or_failing_server_replaces_a_dead_one() {
    for (health, slowness) in [(Health::Up, secs(7)), (Health::Wrong, secs(0))] {
        let mut world = cluster(first_seed());
        world.set_health("n1", "web", health);
        world.node_mut("n1").slowness = slowness;
        world.set_health("n2", "web", Health::Down);
        world.run_for(mins(5));
        assert_eq!(world.records("web"), ["n3"]);

        world.crash("n3", Down::Machine);
        world.expect_within(secs(90), "n1 takes over", |world| world.records("web") == ["n1"]);
    }
}

#[test]
fn the_subject_names_the_domain_and_says_when_one_server_is_left() {
    let mut world = cluster(first_seed());
    for name in ["n1", "n2"] {
        world.set_health(name, "web", Health::Down);
        world.run_for(mins(5));
    }

    let subjects = subjects(&world);
    assert!(subjects.iter().all(|subject| subject.starts_with("example.com: ")), "{subjects:?}");
    assert!(
        subjects.iter().map(|subject| subject.ends_with("; 1 server left")).eq([false, true]),
        "{subjects:?}"
    );
}

#[test]
fn a_reboot_is_told_whichever_server_sends_the_mails() {
    for_seeds(4, |seed| {
        for name in ["n1", "n2", "n3"] {
            let mut world = cluster(seed);
            world.crash(name, Down::Machine);
            world.run_for(secs(35));
            world.start(name);
            world.run_for(mins(5));
            assert!(
                subjects(&world).iter().any(|subject| subject.contains(name)),
                "{}",
                world.blame("no mail")
            );
        }
    });
}

#[test]
fn a_turn_does_not_publish_a_flaky_server_untested() {
    for_seeds(4, |seed| {
        let mut world = cluster(seed);
        world.node_mut("n1").failure_share = 0.3;
        world.run_for(mins(10));
        assert!(gets_turn(&mut world, "n1", secs(10)));

        world.always("it stays out", |world| world.records("web") == ["n2", "n3"]);
        world.set_health("n1", "web", Health::Wrong);
        world.command(0, &serde_json::json!({"cmd": "end-turn"}));
        world.run_for(mins(1));
    });
}

#[test]
fn a_flaky_backup_does_not_make_the_site_overloaded_once_the_primary_is_back() {
    let mut world = at_rest(World::new(first_seed()).nodes(2).with(|settings| {
        *settings = readme::settings(false);
        settings.backup = Some(PublishLimit::new(1, vec!["n1".into()]));
    }));
    let site = |world: &mut World| world.ask(0, r#"{"cmd":"status"}"#)["apps"][0]["site"].clone();

    world.set_health("n1", "web", Health::Down);
    world.node_mut("n2").failure_share = 0.33;
    world.run_for(mins(15));
    assert_eq!(site(&mut world), "overloaded");

    world.set_health("n1", "web", Health::Up);
    world.run_for(mins(3));
    assert_eq!(world.records("web"), ["n1"]);
    assert_ne!(site(&mut world), "overloaded");
}

#[test]
fn a_full_disk_is_mailed_once_and_changes_no_record() {
    for_seeds(3, |seed| {
        let mut world = cluster(seed);
        let index = seed as usize % 3;
        world.always("all are published", |world| world.outside.records("web").len() == 3);

        for (is_full, words) in [(true, "cannot write to its disk"), (false, "can write to its disk again")] {
            world.outside.mails.clear();
            world.nodes[index].disk.broken = is_full;
            world.expect_within(mins(11), "a mail", |world| !world.outside.mails.is_empty());
            world.run_for(mins(30));

            assert_eq!(world.ask((index + 1) % 3, r#"{"cmd":"status"}"#)["code"], u8::from(is_full));
            let wanted = format!("{} {words}", world.nodes[index].name);
            assert!(
                matches!(subjects(&world)[..], [only] if only.starts_with(&wanted)),
                "{:?}",
                subjects(&world)
            );
        }
    });
}
