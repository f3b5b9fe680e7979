//! What `status`, `why` and the log say about sites, packet loss and servers that are held out.

use serde_json::{Value, json};

use crate::engine::node::Health;
use crate::engine::world::{Down, World};
use crate::promises::mailbox;
use crate::stories::failover::{at_rest, runner, time_until};
use crate::{for_seeds, mins, secs};

fn cluster(seed: u64) -> World {
    at_rest(World::new(seed).nodes(3).app("web"))
}

fn status(world: &mut World, node: &str) -> Value {
    world.ask(world.index(node), r#"{"cmd":"status"}"#)
}

/// What `why` on `node` says about the address of `about`.
fn why(world: &mut World, node: &str, about: &str) -> Value {
    let reply = world.ask(world.index(node), r#"{"cmd":"why"}"#);
    let mut addresses = reply["apps"][0]["addresses"].as_array().into_iter().flatten();
    addresses.find(|address| address["node"] == about).expect("it has an address")["why"].clone()
}

#[track_caller]
fn assert_says(text: &Value, part: &str) {
    assert!(text.to_string().contains(part), "no \"{part}\" in {text}");
}

#[test]
fn one_dead_site_of_two_is_critical_and_each_change_is_logged_once() {
    for_seeds(4, |seed| {
        let mut world = at_rest(World::new(seed).nodes(2).app("web").app("wiki"));
        let steps = [
            ("n1", Health::Down, "degraded", 1, "web is down at n1"),
            ("n2", Health::Down, "down", 2, "the site web is down"),
            ("n1", Health::Up, "degraded", 1, "web is down at n2"),
            ("n2", Health::Up, "well", 0, "PICORED OK"),
        ];

        for (step, (server, health, site, code, summary)) in steps.into_iter().enumerate() {
            world.set_health(server, "web", health);
            world.run_for(mins(12));

            for node in world.names() {
                let status = status(&mut world, &node);
                assert_eq!((&status["apps"][0]["site"], &status["code"]), (&json!(site), &json!(code)));
                assert_says(&status["summary"], summary);
                assert_eq!(world.node(&node).count("site-state"), step + 1);
            }
        }
    });
}

#[test]
fn a_flaky_server_is_explained_and_an_overloaded_site_warns_with_advice() {
    for_seeds(4, |seed| {
        let mut world = cluster(seed);
        let has_strain = |world: &mut World, strain: &str| {
            status(world, "n1")["apps"][0]["instances"][1]["strain"] == strain
        };

        world.node_mut("n2").failure_share = 0.3;
        world.expect_within(mins(20), "n2 is flaky", |world| has_strain(world, "flaky"));
        assert_says(&status(&mut world, "n1")["servers"][1]["apps"], "web unreliable: fails");
        assert_says(&why(&mut world, "n1", "n2"), "it returns after");

        for node in &mut world.nodes {
            node.failure_share = 0.3;
        }
        world.run_for(mins(10));
        world.expect_within(mins(20), "n2 is kept", |world| has_strain(world, "kept"));
        let status = status(&mut world, "n1");
        for part in ["WARNING", "the site web is overloaded", "add capacity"] {
            assert_says(&status["summary"], part);
        }
        assert_says(&why(&mut world, "n1", "n2"), "kept because the site is overloaded");
    });
}

#[test]
fn a_server_that_is_held_out_says_so_itself() {
    for_seeds(4, |seed| {
        let mut world = cluster(seed);
        let node = if runner(&world) == "n3" { "n2" } else { "n3" };

        for reason in ["has just returned", "keeps failing"] {
            time_until(&mut world, node, true);
            world.crash(node, Down::Machine);
            world.run_for(mins(1));
            world.start(node);
            world
                .expect_within(secs(30), reason, |world| why(world, node, node).to_string().contains(reason));
        }
        assert_says(&status(&mut world, node)["problems"], &format!("web: {node} keeps failing"));

        time_until(&mut world, node, true);
        world.run_for(secs(10));
        assert_eq!(why(&mut world, node, node), "up");
        assert_eq!(status(&mut world, node)["problems"], json!([]));
    });
}

#[test]
fn packet_loss_is_mailed_by_a_server_with_a_clean_link() {
    for_seeds(4, |seed| {
        // One of the three is the runner.
        for lossy in ["n1", "n2", "n3"] {
            let mut world = World::new(seed).nodes(3).app("web");
            world.settings.handlers.push(mailbox::handler(&world, 1));
            let mut world = at_rest(world);
            let sender = |world: &World| {
                let mut mails = world.outside.mails.iter();
                Some(mails.find(|mail| mail.told.subjects.contains("packet-loss"))?.by.clone())
            };

            world.net.lossy_node = Some((world.index(lossy), 0.25));
            world.expect_within(mins(20), "a mail", |world| sender(world).is_some());
            assert_ne!(sender(&world).as_deref(), Some(lossy));
        }
    });
}

#[test]
fn a_pair_mails_its_packet_loss_without_blame_and_ends_the_alarm_despite_a_restart() {
    for_seeds(4, |seed| {
        let mut world = World::new(seed).nodes(2).app("web");
        world.settings.handlers.push(mailbox::handler(&world, 0));
        let mut world = at_rest(world);
        let has_mailed =
            |world: &World, event: &str| world.outside.mails.iter().any(|mail| mail.told.event == event);

        world.net.link.loss = 0.2;
        world.run_for(mins(20));
        world.net.link.loss = 0.0;
        world.run_for(mins(1));
        for node in world.names() {
            assert_says(&status(&mut world, &node)["problems"], "either of the two may be at fault");
        }

        for node in world.names() {
            world.crash(&node, Down::Process);
            world.start(&node);
            world.run_for(secs(30));
        }
        assert!(has_mailed(&world, "packet-loss") && !has_mailed(&world, "packet-loss-over"));

        world.run_for(mins(7));
        assert!(has_mailed(&world, "packet-loss-over"));
        mailbox::judge(&mut world);
    });
}

#[test]
fn an_app_that_fails_within_its_grace_is_a_warning() {
    let mut world = crate::stories::hand_over::cluster(crate::first_seed());
    world.set_health("n1", "web", crate::engine::node::Health::Wrong);
    world.run_for(mins(1));
    world.crash("n1", Down::Process);
    world.start("n1");
    world.run_for(secs(20));
    assert_says(&status(&mut world, "n1")["problems"], "web has not come up here");
}
