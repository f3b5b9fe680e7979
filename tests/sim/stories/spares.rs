//! The alerts and the status of a large group: they are about the site and its spare capacity, not about each server.

use picored::delivery::{Config, EventKind};
use picored::rng::Rng;
use picored::safety::ranking::publish_limit::PublishLimit;
use serde_json::Value;

use crate::engine::node::Health;
use crate::engine::settings::Settings;
use crate::engine::world::{Down, World};
use crate::promises::mailbox;
use crate::stories::alerts::{fail_everywhere, mails, open_alarms, read};
use crate::stories::{readme, release_mails};
use crate::{first_seed, for_seeds, hours, mins, say, secs};

const PUBLISHED: usize = 4;

/// Servers with the set-up that `init` writes for a large group.
fn group(seed: u64, nodes: usize) -> World {
    group_with(seed, nodes, |_| {})
}

fn group_with(seed: u64, nodes: usize, change: impl FnOnce(&mut Settings)) -> World {
    let mut world = World::new(seed).nodes(nodes);
    world.settings = readme::settings(false);
    world.settings.backup = Some(PublishLimit::new(PUBLISHED, Vec::new()));
    change(&mut world.settings);
    world.start_all_within(secs(1));
    world.run_for(mins(10));
    assert!(world.records_are_right() && world.outside.mails.iter().all(|mail| mail.told.summary.is_empty()));
    world.outside.mails.clear();
    world
}

fn mail(settings: &mut Settings) -> &mut Config {
    settings.handlers.iter_mut().find(|handler| &*handler.name == "mail").unwrap()
}

fn spares(world: &World) -> Vec<String> {
    let published = world.records("web");
    world.good("web").into_iter().filter(|name| !published.contains(name)).collect()
}

/// The status on a published server.
fn status(world: &mut World) -> Value {
    let node = world.records("web").into_iter().find(|name| world.node(name).is_running()).unwrap();
    world.ask(world.index(&node), r#"{"cmd":"status"}"#)
}

#[track_caller]
fn assert_no_mail(world: &World) {
    assert!(world.outside.mails.is_empty(), "{}", mailbox::list(&world.outside.mails));
}

/// Goal: servers that come and go cause no mail, whether they were published or not.
/// Method: every four minutes one of 30 servers fails in some way, and returns 32 minutes later.
#[test]
fn thirty_unsteady_servers_cause_no_mail() {
    let mut world = group(first_seed(), 30);
    let mut rng = Rng::new(first_seed());
    let mut failed: Vec<String> = Vec::new();
    let mut published_failures = 0;

    let (end, mut failures) = (world.now + hours(3), 0);
    while world.now < end {
        let is_published = failures % 3 == 0;
        let mut candidates = if is_published { world.records("web") } else { spares(&world) };
        candidates.retain(|name| !failed.contains(name));
        let victim = candidates[rng.below(candidates.len())].clone();
        match rng.below(3) {
            0 => world.set_health(&victim, "web", Health::Down),
            1 => world.set_health(&victim, "web", Health::Wrong),
            _ => world.crash(&victim, Down::Machine),
        }
        failed.push(victim);
        failures += 1;
        published_failures += usize::from(is_published);

        if failed.len() > 8 {
            let back = failed.remove(0);
            world.set_health(&back, "web", Health::Up);
            if !world.node(&back).is_running() {
                world.start(&back);
            }
        }
        world.run_for(mins(4));
    }

    say(&format!(
        "{failures} failures, {published_failures} of them in DNS: {} mails",
        world.outside.mails.len()
    ));
    assert_no_mail(&world);
    mailbox::judge(&mut world);
    let status = status(&mut world);
    assert_eq!(
        (&status["code"], &status["apps"][0]["site"]),
        (&0.into(), &"well".into()),
        "{}",
        status["problems"]
    );
}

#[test]
fn spares_that_run_out_cause_one_alarm_and_one_recovery() {
    for_seeds(2, |seed| {
        let mut world = group(seed, 14);
        let spares = spares(&world);
        let set = |world: &mut World, index: usize, health| world.set_health(&spares[index], "web", health);

        // Four of the ten spares are left, which is enough.
        for (index, name) in spares.iter().enumerate().take(6) {
            if index < 3 {
                world.crash(name, Down::Machine)
            } else {
                set(&mut world, index, Health::Down)
            }
            world.run_for(mins(2));
        }
        world.run_for(mins(10));
        assert_no_mail(&world);
        assert_eq!(status(&mut world)["code"], 0);

        set(&mut world, 6, Health::Down);
        assert_eq!(read(&mut world, 8), ["web: low on spare servers, 3 left"]);
        say(&format!("{}\n{}", world.outside.mails[0].told.summary, world.outside.mails[0].told.text));
        let low = status(&mut world);
        assert_eq!(
            (&low["code"], &low["problems"][0]),
            (&1.into(), &"web is low on spare servers: 3 of 10 are healthy".into())
        );

        // One of them comes and goes, and then the last ones fail.
        for health in [Health::Up, Health::Down, Health::Up, Health::Down] {
            set(&mut world, 6, health);
            assert!(mails(&mut world, 12).is_empty());
        }
        for index in 7..10 {
            set(&mut world, index, Health::Down);
        }
        assert!(mails(&mut world, 10).is_empty());
        mailbox::judge(&mut world);

        for index in 3..10 {
            set(&mut world, index, Health::Up);
        }
        let recovery = read(&mut world, 20);
        assert_eq!(recovery, ["web: enough spare servers again after N min; all is well"]);
        assert_eq!(status(&mut world)["code"], 0);
        mailbox::judge(&mut world);
    });
}

#[test]
fn a_short_lack_of_spares_causes_no_mail() {
    let mut world = group(first_seed(), 9);
    let spares = spares(&world);
    for (health, time) in [(Health::Down, mins(2)), (Health::Up, mins(10))] {
        for name in &spares {
            world.set_health(name, "web", health);
        }
        world.run_for(time);
    }
    assert_no_mail(&world);
}

#[test]
fn a_published_server_that_stays_in_dns_is_reported_until_it_is_back() {
    for_seeds(3, |seed| {
        let mut world = group(seed, 10);
        let victim = world.records("web")[0].clone();
        fail_everywhere(&mut world, Some("dns"));
        world.crash(&victim, Down::Machine);
        let has = |lines: Vec<String>, words: &str| lines.iter().any(|line| line.contains(words));
        assert!(has(
            read(&mut world, 3),
            &format!("{victim} is down (not reachable) and is STILL PUBLISHED")
        ));
        assert_ne!(status(&mut world)["code"], 0);

        fail_everywhere(&mut world, None);
        world.run_for(mins(20));
        let texts = Vec::from_iter(world.outside.mails.iter().map(|mail| mail.told.text.clone()));
        assert!(has(texts, "and is not published"), "{}", mailbox::list(&world.outside.mails));

        world.start(&victim);
        assert!(has(read(&mut world, 10), &format!("{victim} is back after N min and is a backup")));
        mailbox::judge(&mut world);
    });
}

#[test]
fn a_published_server_that_no_spare_can_replace_is_reported() {
    let mut world = group(first_seed(), 9);
    let spares = spares(&world);
    for name in &spares {
        world.set_health(name, "web", Health::Down);
    }
    assert_eq!(read(&mut world, 10), ["web: low on spare servers, 0 left"]);

    let victim = world.records("web")[0].clone();
    world.crash(&victim, Down::Machine);
    assert_eq!(mails(&mut world, 5).len(), 1);
    assert!(open_alarms(&world).contains(&format!("node-failed {victim}")));
    mailbox::judge(&mut world);

    world.start(&victim);
    for name in &spares {
        world.set_health(name, "web", Health::Up);
    }
    world.run_for(mins(15));
    assert_eq!(open_alarms(&world), [""; 0]);
}

#[test]
fn a_spare_that_leaves_returns_or_is_cut_off_causes_no_mail() {
    for_seeds(3, |seed| {
        let mut world = group(seed, 12);
        let spares = spares(&world);
        world.leave(&spares[0]);
        world.run_for(mins(5));
        world.start(&spares[0]);
        world.run_for(mins(5));

        world.cut_from_internet(&spares[1]);
        world.run_for(mins(15));
        world.heal();
        world.run_for(mins(15));
        assert_no_mail(&world);
    });
}

#[test]
fn a_server_that_restarts_while_a_spare_is_dead_has_no_warning() {
    let mut world = group(first_seed(), 12);
    let spares = spares(&world);
    world.crash(&spares[0], Down::Machine);
    world.run_for(mins(5));
    world.crash(&spares[1], Down::Process);
    world.start(&spares[1]);
    world.run_for(mins(5));

    let status = world.ask(world.index(&spares[1]), r#"{"cmd":"status"}"#);
    assert_eq!(status["code"], 0, "{}", status["problems"]);
    assert_no_mail(&world);
}

#[test]
fn other_clusters_and_scripts_hear_of_every_server() {
    type Edit = fn(&mut Settings);
    let unchanged: [(usize, Edit); 5] = [
        (8, |_| {}),
        (9, |settings| settings.backup = None),
        (9, |settings| settings.backup = Some(PublishLimit::new(1, Vec::new()))),
        (9, |settings| settings.backup = Some(PublishLimit::new(9, Vec::new()))),
        (9, |settings| mail(settings).group = None),
    ];
    for (nodes, change) in unchanged {
        let mut world = group_with(first_seed(), nodes, change);
        let victim = spares(&world).pop().unwrap_or("n1".into());
        world.crash(&victim, Down::Machine);
        world.run_for(mins(10));
        assert_eq!(open_alarms(&world), [format!("node-failed {victim}")]);
    }
}

#[test]
fn a_handler_for_failed_nodes_hears_that_the_spares_are_low() {
    let events = [EventKind::NodeFailed, EventKind::NodeJoined];
    let mut world = group_with(first_seed(), 9, |settings| mail(settings).events = events.into());
    for name in &spares(&world)[..3] {
        world.crash(name, Down::Machine);
    }
    assert_eq!(read(&mut world, 10), ["web: low on spare servers, 2 left"]);
}

#[test]
fn a_failed_turn_of_a_spare_is_reported() {
    let mut world = group(first_seed(), 10);
    let spare = spares(&world).remove(0);
    release_mails::fail_turn(&mut world, &spare);
    let mails = read(&mut world, 10);
    assert!(mails.len() == 1 && mails[0].contains("failed its release or reboot"), "{mails:?}");
}
