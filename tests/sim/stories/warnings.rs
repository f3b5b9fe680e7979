//! Alerts about what is no outage yet: a certificate, a dry run with a new cause, and a broken channel.

use picored::check::attempt::Expiry;
use picored::delivery::{Config, Mode, Place};

use crate::engine::node::Health;
use crate::engine::world::{Down, World};
use crate::stories::failover::at_rest;
use crate::{for_seeds, hours, mins, secs};

const NODES: [&str; 3] = ["n1", "n2", "n3"];

/// Even seeds group their messages.
fn cluster(seed: u64, channels: &[&str]) -> World {
    let mut world = World::new(seed).nodes(3).app("web").with(|settings| settings.retest = Some(mins(5)));
    for &name in channels {
        world.settings.handlers.push(Config {
            name: name.into(),
            mode: Mode::Event,
            place: Place::OnePerSide,
            retest: None,
            group: seed.is_multiple_of(2).then_some(secs(20)),
            remind: Some(hours(1)),
            ..world.settings.handler()
        });
    }
    at_rest(world)
}

/// Lets time pass, and returns the events that were mailed meanwhile.
fn mailed(world: &mut World, minutes: u64) -> Vec<String> {
    let before = world.outside.mails.len();
    world.run_for(mins(minutes));
    let mails = world.outside.mails[before..].iter().filter(|mail| mail.told.handler == "mail");
    mails.map(|mail| format!("{}: {}", mail.told.event, mail.told.why)).collect()
}

#[test]
fn a_shared_certificate_is_one_alarm_until_the_last_server_has_a_new_one() {
    for_seeds(8, |seed| {
        let mut world = cluster(seed, &["mail"]);
        let mut install = |node: &str, is_near| {
            world.node_mut(node).certificate = Some(Expiry { at: 4_000_000_000, is_near });
            let mails = mailed(&mut world, 2);
            world.crash(node, Down::Process);
            world.start(node);
            [mails, mailed(&mut world, 2)].concat().join(" | ")
        };
        let told = |event| format!("certificate-{event}: the certificate expires on 2096-10-02");
        assert_eq!(NODES.map(|node| install(node, true)), [&told("expiring"), "", ""]);
        assert_eq!(NODES.map(|node| install(node, false)), ["", "", &told("renewed")]);
    });
}

#[test]
fn a_new_cause_is_told_and_reminded_of_but_a_new_number_is_not() {
    for_seeds(4, |seed| {
        let mut world = cluster(seed, &["mail"]);
        let node = NODES
            .into_iter()
            .find(|node| *node != crate::stories::failover::runner(&world))
            .expect("a standby");
        world.node_mut(node).failing = Some("dns");
        let mut say = |words, minutes| {
            world.node_mut(node).says = words;
            mailed(&mut world, minutes)
        };
        let told = |words| format!("retest-failing: its dry run of dns fails: {words}");
        assert_eq!(say("request 1f timed out", 12), [told("request 1f timed out")]);
        assert_eq!(say("request 2e timed out", 12), [""; 0]);
        assert_eq!(say("the key is revoked", 50), [told("the key is revoked"), told("the key is revoked")]);
    });
}

#[test]
fn a_broken_channel_is_told_through_the_other_and_so_is_its_repair() {
    for_seeds(8, |seed| {
        let mut world = cluster(seed, &["chat", "mail"]);
        let mut chat = |failing| {
            world.nodes.iter_mut().for_each(|node| node.failing = failing);
            world.set_health("n2", "web", Health::Down);
            let mut events = mailed(&mut world, 20);
            events.retain(|event| event.starts_with("handler"));
            assert!(events.len() <= NODES.len(), "{events:?}");
            events.dedup();
            events
        };
        assert_eq!(chat(Some("chat")), ["handler-failing: chat keeps failing: scripted"]);
        assert_eq!(chat(None), ["handler-recovered: chat keeps failing: scripted"]);
    });
}

#[test]
fn a_recovery_that_could_not_be_told_is_dropped_when_its_server_dies() {
    for_seeds(4, |seed| {
        let mut world = cluster(2 * seed + 1, &["mail"]);
        world.set_health("n2", "web", Health::Down);
        world.run_for(mins(1));
        world.nodes.iter_mut().for_each(|node| node.failing = Some("mail"));
        world.set_health("n2", "web", Health::Up);
        world.run_for(mins(1));
        world.crash("n2", Down::Machine);
        world.run_for(mins(1));
        world.nodes.iter_mut().for_each(|node| node.failing = None);
        assert_eq!(mailed(&mut world, 15), ["node-failed: not reachable"]);
        world.start("n2");
        world.run_for(mins(5));
        crate::promises::mailbox::judge(&mut world);
    });
}
