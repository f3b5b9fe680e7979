//! The servers' answer stops being the one that the checks expect: a minifier drops `</html>`, or an update blocks robots.

use picored::safety::ranking::publish_limit::PublishLimit;

use crate::engine::node::Health;
use crate::engine::world::{Down, World};
use crate::promises::mailbox;
use crate::stories::failover::at_rest;
use crate::stories::readme;
use crate::{for_seeds, mins, secs};

/// With half of the seeds, the checks get a 403 instead of a page without the text.
fn blocks_robots(seed: u64) -> bool {
    seed % 4 >= 2
}

fn lacking(seed: u64) -> &'static str {
    if blocks_robots(seed) { "the expected status" } else { "the expected text" }
}

fn headline(seed: u64) -> String {
    format!("site without {}", lacking(seed)).to_uppercase()
}

fn cluster(seed: u64, backup: Option<PublishLimit>) -> World {
    at_rest(World::new(seed).nodes(2 + seed as usize % 2).with(|settings| {
        *settings = readme::settings(false);
        settings.hands_over = true;
        settings.backup = backup;
    }))
}

/// A cluster whose servers have all lacked the text for three minutes.
fn without_text(seed: u64, backup: Option<PublishLimit>) -> World {
    let mut world = cluster(seed, backup);
    let before = world.records("web");
    world.outside.mails.clear();

    world.run_for(secs(seed % 10));
    for node in &mut world.nodes {
        (node.lacks_text, node.blocks_robots) = (true, blocks_robots(seed));
    }
    let changed = world.run_until(mins(3), |world| world.records("web") != before);
    assert_eq!(changed, None, "{}", world.blame("DNS has changed"));
    world
}

fn is_in_dns(world: &World, name: &str) -> bool {
    world.records("web").contains(&name.into())
}

#[track_caller]
fn expect_mail(world: &mut World, words: &str) {
    let known = world.outside.mails.len();
    let has_come =
        |world: &mut World| world.outside.mails[known..].iter().any(|mail| mail.told.summary.contains(words));
    assert!(
        world.run_until(mins(3), has_come).is_some(),
        "{words}:\n{}",
        mailbox::list(&world.outside.mails)
    );
}

#[test]
fn the_alert_says_that_all_answer_and_status_is_critical() {
    for_seeds(8, |seed| {
        let mut world = without_text(seed, None);
        let mails = mailbox::list(&world.outside.mails);
        let first = &world.outside.mails[0].told;

        assert!(first.summary.starts_with(&headline(seed)), "{mails}");
        assert!(
            first.text.contains("all servers answer")
                && first.text.contains(if blocks_robots(seed) { "403" } else { "</html>" }),
            "{}",
            first.text
        );
        assert_eq!(world.outside.mails.len(), 1, "{mails}");
        assert!(world.nodes.iter().all(|node| !node.marks.passes));

        let status = world.ask(0, r#"{"cmd":"status"}"#);
        assert_eq!((&status["code"], &status["apps"][0]["site"]), (&2.into(), &"down".into()));
        assert!(status["summary"].to_string().contains(lacking(seed)), "{status}");
    });
}

/// `maint run` and deploy read these fields.
#[test]
fn status_shows_a_check_with_an_unexpected_answer_as_failed_unless_all_lack_only_the_text() {
    for_seeds(4, |seed| {
        let check = |world: &mut World| {
            let status = world.ask(0, r#"{"cmd":"status","verbose":true}"#);
            let check = &status["apps"][0]["checks"][0];
            (check["state"] == "up", check["last_passed"] == true)
        };
        let mut world = without_text(seed, None);
        assert_eq!(check(&mut world), (!blocks_robots(seed), !blocks_robots(seed)));

        world.node_mut("n2").lacks_text = false;
        world.run_for(mins(1));
        assert_eq!(check(&mut world), (false, false));
    });
}

#[test]
fn a_crash_of_picored_on_the_last_good_server_costs_no_grace() {
    for_seeds(4, |seed| {
        let mut world = without_text(2 * seed, None);
        world.set_health("n2", "web", Health::Wrong);
        world.run_for(mins(2));

        world.crash("n1", Down::Process);
        world.start("n1");
        world.run_for(secs(1));
        let is_up = |world: &mut World| world.ask(0, r#"{"cmd":"status"}"#)["apps"][0]["state"] == "up";
        world.expect_within(secs(15), "n1 is up again", is_up);
    });
}

#[test]
fn a_server_that_then_fails_is_handed_over_leaves_and_returns() {
    for_seeds(8, |seed| {
        for (health, limit) in [(Health::Wrong, 30), (Health::Hang, 60), (Health::Down, 15)] {
            let mut world = without_text(seed, None);

            world.set_health("n1", "web", health);
            world.expect_within(secs(16), "the mark", |world| world.node("n1").marks.passes);
            assert!(!world.serving_for(world.node("n1")).contains(&0));
            world.expect_within(secs(limit), "the removal", |world| !is_in_dns(world, "n1"));
            expect_mail(&mut world, "n1 is down");

            world.set_health("n1", "web", Health::Up);
            world.expect_within(secs(90), "the return", |world| is_in_dns(world, "n1"));
            world.run_for(mins(5));
            let mails = mailbox::list(&world.outside.mails);
            assert!(!mails.contains("all is well") && !mails.contains("recovered"), "{mails}");
        }
    });
}

#[test]
fn a_dead_server_leaves_and_one_without_its_picored_stays() {
    for_seeds(8, |seed| {
        let mut world = without_text(seed, None);
        world.crash("n2", Down::Process);
        assert_eq!(world.run_until(mins(5), |world| !is_in_dns(world, "n2")), None);

        world.start("n2");
        assert_eq!(world.run_until(mins(5), |world| !is_in_dns(world, "n2")), None);

        world.crash("n1", Down::Machine);
        world.expect_within(secs(40), "the removal", |world| !is_in_dns(world, "n1"));
    });
}

#[test]
fn a_real_outage_of_the_site_is_a_new_alert() {
    for_seeds(8, |seed| {
        let mut world = without_text(seed, None);
        for (health, words) in [(Health::Wrong, "SITE DOWN"), (Health::Up, &headline(seed))] {
            for name in world.names() {
                world.set_health(&name, "web", health);
            }
            expect_mail(&mut world, words);
        }

        world.nodes.iter_mut().for_each(|node| node.lacks_text = false);
        expect_mail(&mut world, "site recovered");
        world.run_for(mins(10));
        mailbox::judge(&mut world);
    });
}

#[test]
fn a_server_with_the_text_replaces_those_without_it_and_they_replace_one_with_errors() {
    for_seeds(8, |seed| {
        let mut world = without_text(seed, None);
        world.node_mut("n2").lacks_text = false;
        world.expect_within(secs(30), "only n2", |world| world.records("web") == ["n2"]);
        assert!(world.node("n1").marks.is_out);

        world.set_health("n2", "web", Health::Wrong);
        world
            .expect_within(secs(40), "the switch", |world| is_in_dns(world, "n1") && !is_in_dns(world, "n2"));
    });
}

#[test]
fn one_page_without_the_text_on_the_last_server_is_no_alarm() {
    for_seeds(4, |seed| {
        let mut world = cluster(2 * seed, None);
        world.set_health("n2", "web", Health::Down);
        world.run_for(mins(3));

        world.node_mut("n1").lacks_text = true;
        world.run_for(secs(5));
        world.node_mut("n1").lacks_text = false;
        let is_down = |world: &mut World| world.ask(0, r#"{"cmd":"status"}"#)["apps"][0]["site"] == "down";
        assert_eq!(world.run_until(secs(30), is_down), None);
    });
}

#[test]
fn the_primary_keeps_the_writes_and_the_standby_still_takes_over() {
    for_seeds(8, |seed| {
        let mut world = without_text(seed, crate::stories::standby::read_only("n1"));
        assert!(world.nodes.iter().all(|node| world.storing_for(node) == Some(0)));

        world.set_health("n1", "web", Health::Wrong);
        world.expect_within(secs(30), "the standby", |world| !is_in_dns(world, "n1"));
        world.set_health("n1", "web", Health::Up);
        world.expect_within(secs(90), "the primary", |world| world.records("web") == ["n1"]);
    });
}
