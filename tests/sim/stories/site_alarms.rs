//! The alarms about a whole site: down, overloaded and recovered.

use picored::delivery::{Config, EventKind, Place};
use serde_json::json;

use crate::engine::load::Traffic;
use crate::engine::node::Health;
use crate::engine::world::{Down, World};
use crate::promises::mailbox;
use crate::stories::alerts::{
    cluster, fail_everywhere, grouped, mails, maint, open_alarms, read, single, with_mail,
};
use crate::stories::failover::at_rest;
use crate::stories::readme;
use crate::{first_seed, for_seeds, mins, secs};

fn set_everywhere(world: &mut World, app: &str, health: Health) {
    for node in world.names() {
        world.set_health(&node, app, health);
    }
}

/// The subject lines of all messages so far.
fn subjects(world: &World) -> Vec<&str> {
    world.outside.mails.iter().map(|mail| &*mail.told.summary).collect()
}

#[track_caller]
fn assert_subjects_begin_with(world: &World, beginnings: &[&str]) {
    let subjects = subjects(world);
    let all_match =
        subjects.iter().zip(beginnings).all(|(subject, beginning)| subject.starts_with(beginning));
    assert!(all_match && subjects.len() == beginnings.len(), "{}", mailbox::list(&world.outside.mails));
}

fn with_sites(seed: u64, nodes: usize, sites: usize) -> World {
    let world = World::new(seed).nodes(nodes).with(|settings| settings.set_sites(sites));
    at_rest(with_mail(world, grouped))
}

#[test]
fn a_site_that_is_down_waits_neither_for_the_group_nor_for_dns() {
    for_seeds(4, |seed| {
        let mut world = cluster(seed, 2 + seed as usize % 2, |mail| mail.group = Some(mins(5)));
        fail_everywhere(&mut world, Some("dns"));
        set_everywhere(&mut world, "web", Health::Down);
        world.run_for(secs(25));

        let headline = "SITE DOWN: no server serves web (connection refused)";
        assert_eq!(subjects(&world), [headline]);
        let told = &world.outside.mails[0].told;
        assert_eq!(told.text.lines().next(), Some(headline));
        assert_eq!(told.event, "app-down", "an operator's handler may raise the priority for this event");
    });
}

#[test]
fn an_outage_of_the_site_takes_one_alarm_its_reminders_and_one_recovery() {
    for_seeds(4, |seed| {
        let mut world = cluster(seed, 3, |mail| {
            grouped(mail);
            mail.remind = Some(mins(10));
        });
        set_everywhere(&mut world, "web", Health::Wrong);
        world.run_for(mins(15));
        mailbox::judge(&mut world);

        set_everywhere(&mut world, "web", Health::Up);
        world.run_for(mins(10));
        mailbox::judge(&mut world);
        assert_subjects_begin_with(
            &world,
            &["SITE DOWN: ", "SITE STILL DOWN: ", "site recovered: web after 1"],
        );
        assert!(subjects(&world)[2].ends_with(" min; all is well"), "{:?}", subjects(&world));
    });
}

#[test]
fn a_site_that_fails_again_before_its_recovery_is_sent_gets_no_second_alarm() {
    let mut world = cluster(first_seed(), 2, |mail| mail.group = Some(mins(5)));
    for health in [Health::Down, Health::Up, Health::Down] {
        set_everywhere(&mut world, "web", health);
        world.run_for(mins(2));
    }
    assert_subjects_begin_with(&world, &["SITE DOWN: "]);
}

#[test]
fn a_second_outage_soon_after_the_first_is_no_overload() {
    for_seeds(4, |seed| {
        let mut world = cluster(seed, 3, grouped);
        for (health, time) in [(Health::Wrong, 50), (Health::Up, 100), (Health::Wrong, 25), (Health::Up, 120)]
        {
            set_everywhere(&mut world, "web", health);
            world.run_for(secs(time));
        }
        // The doubled hold lets some servers return later than the site.
        world.outside.mails.retain(|mail| !mail.told.summary.starts_with("web: "));
        assert_subjects_begin_with(&world, &["SITE DOWN: ", "site recovered: "].repeat(2));
    });
}

#[test]
fn the_end_of_a_hang_is_no_overload() {
    for_seeds(8, |seed| {
        let mut world = cluster(seed, 3, grouped);
        set_everywhere(&mut world, "web", Health::Hang);
        world.run_for(secs(140 + seed % 10));
        for index in 0..3 {
            world.resume_app(index, 0);
        }
        world.run_for(mins(3));
        assert_subjects_begin_with(&world, &["SITE DOWN: ", "site recovered: web after 2 min"]);
    });
}

#[test]
fn one_failed_check_before_an_outage_does_not_delay_its_alarm() {
    for_seeds(8, |seed| {
        let mut world = cluster(seed, 3, grouped);
        for index in 0..3 {
            let name = world.nodes[index].name.clone();
            world.set_health(&name, "web", Health::Wrong);
            while !world.ask(index, r#"{"cmd":"status"}"#)["apps"][0]["summary"]
                .to_string()
                .contains("failed")
            {
                world.run_for(secs(1));
            }
            world.set_health(&name, "web", Health::Up);
        }
        world.run_for(secs(5));

        set_everywhere(&mut world, "web", Health::Wrong);
        world.run_for(secs(25));
        assert_subjects_begin_with(&world, &["SITE DOWN: "]);
    });
}

#[test]
fn a_site_that_was_slow_once_is_reported_as_well_when_it_is() {
    for_seeds(8, |seed| {
        let mut world = cluster(seed, 3, grouped);
        for (slowness, time) in [(secs(20), mins(2)), (secs(0), secs(80))] {
            world.nodes.iter_mut().for_each(|node| node.slowness = slowness);
            world.run_for(time);
        }
        assert!(
            subjects(&world).last().is_some_and(|last| last.starts_with("site recovered")),
            "{:#?}",
            subjects(&world)
        );
        assert_eq!(world.ask(0, r#"{"cmd":"status"}"#)["code"], 0);
    });
}

#[test]
fn no_message_reads_like_a_failover_after_the_last_good_server_has_died() {
    for_seeds(6, |seed| {
        let mut world = cluster(seed, 2 + seed as usize % 2, grouped);
        world.set_health("n1", "web", Health::Down);
        world.run_for(mins(3));
        world.outside.mails.clear();

        for node in &world.names()[1..] {
            world.crash(node, Down::Machine);
        }
        world.run_for(mins(5));
        let subjects = subjects(&world);
        assert!(subjects[0].starts_with("SITE DOWN: no server serves web"), "{subjects:#?}");
        assert!(subjects.iter().all(|subject| !subject.starts_with("web: ")), "{subjects:#?}");
    });
}

#[test]
fn one_site_of_many_is_named_and_all_of_them_take_two_messages() {
    let mut world = with_sites(first_seed(), 3, 10);
    let sites = world.settings.apps.clone();
    set_everywhere(&mut world, &sites[4], Health::Wrong);
    world.run_for(secs(25));
    assert_subjects_begin_with(&world, &[&format!("SITE DOWN: no server serves {}", sites[4])]);

    world.run_for(mins(1));
    for site in &sites {
        set_everywhere(&mut world, site, Health::Wrong);
    }
    world.run_for(mins(8));
    let subjects = subjects(&world);
    assert!(
        subjects.len() <= 3 && subjects[subjects.len() - 1].starts_with("10 SITES DOWN: "),
        "{subjects:#?}"
    );
    mailbox::judge(&mut world);
}

#[test]
fn another_node_closes_the_alarm_when_its_sender_has_died() {
    for_seeds(4, |seed| {
        let mut world = cluster(seed, 3, single);
        set_everywhere(&mut world, "web", Health::Down);
        let sender = mails(&mut world, 2)[0].by.clone();
        world.crash(&sender, Down::Machine);
        assert_eq!(read(&mut world, 3), [format!("node-failed {sender}")]);
        assert!(open_alarms(&world).contains(&"site-down ".into()));

        set_everywhere(&mut world, "web", Health::Up);
        world.run_for(mins(2));
        mailbox::judge(&mut world);
    });
}

#[test]
fn maintenance_of_a_dead_site_is_no_recovery() {
    let mut world = cluster(first_seed(), 2, grouped);
    set_everywhere(&mut world, "web", Health::Down);
    world.run_for(mins(2));
    for node in world.names() {
        maint(&mut world, &node, json!({"to": "on", "force": true}));
    }
    world.run_for(mins(20));
    assert!(open_alarms(&world).contains(&"site-down ".into()), "{:#?}", subjects(&world));
}

#[test]
fn only_alerts_and_handlers_that_ask_get_the_events_of_a_site() {
    let site_events = |change: fn(&mut Config)| {
        let mut world = cluster(first_seed(), 2, change);
        for health in [Health::Down, Health::Up] {
            set_everywhere(&mut world, "web", health);
            world.run_for(mins(4));
        }
        world.outside.mails.iter().filter(|mail| mail.told.subjects.contains("\tsite-down\t")).count()
    };

    assert_eq!(site_events(single), 2);
    assert_eq!(site_events(|script| script.place = Place::One), 0);
    assert_eq!(site_events(|script| script.events = vec![EventKind::AppDown]), 0);
    assert_eq!(site_events(|script| script.events = vec![EventKind::SiteDown]), 1);
    let old_list = |mail: &mut Config| {
        grouped(mail);
        mail.events = vec![EventKind::AppDown, EventKind::AppUp];
    };
    assert_eq!(site_events(old_list), 2);
}

/// Two or three servers get 130 % of their capacity for 12 minutes. A request waits up to `backlog_secs`.
fn after_a_rush(seed: u64, backlog_secs: u64) -> World {
    let world = World::new(seed).nodes(2 + seed as usize % 2);
    let mut world = at_rest(world.with(|settings| *settings = readme::settings(true)));
    let mut traffic = Traffic::new(&world, secs(60), secs(backlog_secs));
    traffic.run(&mut world, 1.3, mins(12));
    traffic.run(&mut world, 0.5, mins(12));

    mailbox::judge(&mut world);
    world
}

#[test]
fn a_rush_takes_one_alarm_and_one_recovery() {
    for_seeds(4, |seed| {
        let world = after_a_rush(seed, 8);
        assert_subjects_begin_with(
            &world,
            &["site overloaded: some requests to web fail", "site recovered: web"],
        );
    });
}

/// Without a queue, one server may fail well before the others. With a long one, the site may be down until the first
/// late answer arrives.
#[test]
fn a_rush_that_begins_like_an_outage_is_still_one_overload() {
    for_seeds(4, |seed| {
        let world = after_a_rush(seed, if seed / 2 % 2 == 0 { 1 } else { 30 });
        let subjects = subjects(&world);
        let count = |text: &str| subjects.iter().filter(|subject| subject.contains(text)).count();

        assert_eq!(["site overloaded", "site recovered", "all is well"].map(count), [1; 3], "{subjects:#?}");

        let later = subjects.iter().skip_while(|subject| !subject.starts_with("site overloaded"));
        assert_eq!(
            later.filter(|subject| subject.to_lowercase().contains("down")).count(),
            0,
            "{subjects:#?}"
        );
    });
}

#[test]
fn during_an_overload_only_a_lasting_outage_of_a_server_is_reported() {
    let mut world = cluster(first_seed(), 3, grouped);
    for node in &mut world.nodes {
        node.failure_share = 0.3;
    }
    world.run_for(mins(10));
    assert_eq!(open_alarms(&world), ["site-down "]);
    world.outside.mails.clear();

    for length in [secs(20), mins(5)] {
        world.set_health("n2", "web", Health::Down);
        world.run_for(length);
        world.set_health("n2", "web", Health::Up);
        world.run_for(mins(5));
    }
    assert_subjects_begin_with(&world, &["web: n2 is down ", "web: n2 is back "]);
    assert!(!subjects(&world)[1].contains("all is well"));
}

/// Three failures in a row may take the server out before its share is known. Then only the reminder can say so.
#[test]
fn a_flaky_server_is_called_unreliable() {
    for_seeds(4, |seed| {
        let mut world = cluster(seed, 3, |mail| {
            grouped(mail);
            mail.remind = Some(mins(10));
        });
        world.node_mut("n2").failure_share = 0.3;
        world.run_for(mins(25));

        let subjects = subjects(&world);
        assert!(
            subjects[subjects.len() - 1].starts_with("web: n2 has been unreliable for "),
            "{subjects:#?}"
        );
        assert_eq!(open_alarms(&world), ["app-down n2"]);
    });
}
