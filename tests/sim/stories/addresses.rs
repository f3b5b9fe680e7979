//! A server's address changes, and its configuration still has the old one.

use std::net::IpAddr;

use crate::engine::node::Health;
use crate::engine::settings::{Joins, first_address, second_address};
use crate::engine::world::{Down, World};
use crate::promises::mailbox;
use crate::stories::failover::at_rest;
use crate::stories::readme;
use crate::{for_seeds, mins, secs};

fn cluster(seed: u64, nodes: usize, dual_stack: bool) -> World {
    let mut world = World::new(seed).nodes(nodes).with(|own| *own = readme::settings(false));
    world.settings.dual_stack = dual_stack;
    let mut world = at_rest(world);
    world.outside.mails.clear();
    world
}

/// To the core, a new address of the interface and one of a router are the same. Returns the old address.
pub fn change_address(world: &mut World, name: &str) -> IpAddr {
    world.disturb();
    let node = world.node_mut(name);
    let old = std::mem::replace(&mut node.addr, first_address(100));
    node.stale_addr = Some(old);
    node.addresses.push(node.addr.ip());
    old.ip()
}

pub fn restore_address(world: &mut World, name: &str) {
    world.disturb();
    let node = world.node_mut(name);
    node.addr = node.stale_addr.take().expect("it was changed");
}

/// Two look-ups, as the driver makes them.
fn report_interfaces(world: &mut World, index: usize, present: &[IpAddr]) {
    for _ in 0..2 {
        world.run_for(secs(10));
        world.disturb();
        world.nodes[index].agent.as_mut().expect("it runs").handle_interfaces(world.now, present);
        world.drain(index);
    }
}

fn reboot(world: &mut World, name: &str, off_secs: u64) {
    world.crash(name, Down::Machine);
    world.run_for(secs(off_secs));
    world.start(name);
}

fn is_published(world: &World, addr: IpAddr) -> bool {
    world.outside.records("web").contains(&addr)
}

fn was_told(world: &World, words: &str) -> bool {
    world
        .outside
        .mails
        .iter()
        .any(|mail| mail.told.summary.contains(words) || mail.told.subjects.contains(words))
}

fn assert_stays_out(world: &mut World, addr: IpAddr) {
    let returned = world.run_until(mins(5), |world| is_published(world, addr));
    assert_eq!(returned, None, "{}", world.blame("the old address is back"));
    assert!(!was_told(world, "all is well"), "{}", mailbox::list(&world.outside.mails));
}

fn assert_recovers(world: &mut World, addr: IpAddr) {
    world.expect_within(mins(15), "the recovery", |world| {
        is_published(world, addr) && was_told(world, "all is well")
    });
    world.run_for(mins(3));
    mailbox::judge(world);
}

#[test]
fn the_old_address_goes_for_good_and_one_mail_names_the_new_one() {
    for_seeds(8, |seed| {
        for nodes in [2, 3] {
            let mut world = cluster(seed, nodes, seed % 4 < 2);
            let index = seed as usize % nodes;
            let name = world.nodes[index].name.clone();

            let old = change_address(&mut world, &name);
            world.expect_within(secs(90), "the removal", |world| !is_published(world, old));
            assert_stays_out(&mut world, old);

            let mails = mailbox::list(&world.outside.mails);
            assert!(was_told(&world, &format!("changed to {}", first_address(100).ip())), "{mails}");
            assert_eq!(world.outside.mails.len(), 1, "{mails}");
            assert_eq!(is_published(&world, second_address(index)), world.settings.dual_stack);
            assert_eq!(world.ask(index, r#"{"cmd":"status"}"#)["lost_addresses"][0], old.to_string());

            restore_address(&mut world, &name);
            assert_recovers(&mut world, old);
        }
    });
}

#[test]
fn neither_a_reboot_nor_an_outage_of_the_line_brings_the_old_address_back() {
    for_seeds(8, |seed| {
        for nodes in [2, 3] {
            let mut world = cluster(seed, nodes, seed % 8 < 4);
            let name = world.nodes[seed as usize % nodes].name.clone();
            let off_secs = 1 + seed * 7 % 50;

            let old = change_address(&mut world, &name);
            if seed % 4 < 2 {
                reboot(&mut world, &name, off_secs);
            } else {
                world.partition(&[&name]);
                world.cut_from_internet(&name);
                world.run_for(secs(off_secs));
                world.heal();
            }
            world.expect_within(secs(90 - off_secs), "the removal", |world| !is_published(world, old));
            assert_stays_out(&mut world, old);
            assert!(
                was_told(&world, &format!("alarm\tnode-failed\t\t{name}")),
                "{}",
                mailbox::list(&world.outside.mails)
            );

            reboot(&mut world, &name, 20);
            assert_stays_out(&mut world, old);
        }
    });
}

/// A pair in which n2 has lost its address, and n1 has died since. Returns that address.
fn survivor_without_address(seed: u64, dual_stack: bool) -> (World, IpAddr) {
    let mut world = cluster(seed, 2, dual_stack);
    let old = change_address(&mut world, "n2");
    world.expect_within(secs(90), "the removal", |world| !is_published(world, old));
    world.run_for(secs(10 * (seed % 8)));

    world.outside.mails.clear();
    world.crash("n1", Down::Machine);
    (world, old)
}

#[test]
fn the_old_address_stays_out_when_the_last_peer_dies_and_after_a_reboot() {
    for_seeds(8, |seed| {
        let (mut world, old) = survivor_without_address(seed, false);
        assert_stays_out(&mut world, old);
        let alert = &world.outside.mails[0].told.text;
        assert!(alert.starts_with("SITE DOWN") && alert.contains("lost its address"), "{alert}");

        reboot(&mut world, "n2", 20);
        assert_stays_out(&mut world, old);

        // No rule for a site without servers brings it in either.
        world.set_health("n2", "web", Health::Wrong);
        assert_stays_out(&mut world, old);
        world.set_health("n2", "web", Health::Up);

        world.start("n1");
        world.expect_within(mins(1), "n2 hears n1", |world| world.view(1).iter().all(|seen| seen.is_alive()));
        let why = world.ask(1, r#"{"cmd":"why"}"#).to_string();
        assert!(why.contains("lost its address"), "a peer that believes n2 must hear that it is down: {why}");
        assert_stays_out(&mut world, old);
        assert_eq!(world.records("web"), ["n1"]);
    });
}

#[test]
fn a_survivor_takes_over_with_the_address_that_it_still_has() {
    for_seeds(4, |seed| {
        let (mut world, old) = survivor_without_address(seed, true);
        assert_stays_out(&mut world, old);
        assert!(is_published(&world, second_address(1)) && !is_published(&world, second_address(0)));
    });
}

#[test]
fn a_survivor_takes_over_once_its_address_is_back_or_the_operator_says_so() {
    for_seeds(8, |seed| {
        let (mut world, old) = survivor_without_address(seed, false);
        assert_stays_out(&mut world, old);

        if seed % 2 == 0 {
            restore_address(&mut world, "n2");
        } else {
            world.say(1, r#"{"cmd":"app","app":"web","to":"up"}"#);
        }
        world.expect_within(secs(30), "the takeover", |world| world.outside.records("web") == [old]);

        world.say(1, r#"{"cmd":"app","app":"web","to":"auto"}"#);
        world.run_for(mins(1));
        let status = world.ask(1, r#"{"cmd":"status"}"#).to_string();
        assert!(!status.contains("lost its address"), "the checks count again: {status}");
    });
}

/// Its router no longer forwards the gossip port, and sends its packets from another one.
#[test]
fn a_survivor_that_its_peer_could_not_ping_still_takes_over() {
    for_seeds(8, |seed| {
        let mut world = cluster(seed, 2, false);
        world.disturb();
        let node = world.node_mut("n2");
        node.stale_addr = Some(node.addr);
        node.addr.set_port(40_000);

        let is_unreached =
            |world: &mut World| world.ask(1, r#"{"cmd":"status"}"#)["lost_addresses"][0].is_string();
        world.expect_within(mins(5), "the finding", is_unreached);
        world.run_for(secs(10 * (seed % 8)));

        world.crash("n1", Down::Machine);
        world.expect_within(secs(90), "the takeover", |world| world.records("web") == ["n2"]);
    });
}

/// After these outages the node sees its peers again before its self-check fails.
#[test]
fn a_node_that_returns_with_another_address_does_not_act_for_a_moment() {
    for_seeds(2, |seed| {
        for off_secs in (12..30).step_by(2) {
            let mut world = cluster(seed, 3, false);
            let old = change_address(&mut world, "n2");
            world.partition(&["n2"]);
            world.cut_from_internet("n2");
            world.run_for(secs(off_secs));
            world.heal();

            world.expect_within(secs(90 - off_secs), "the removal", |world| !is_published(world, old));
            assert_stays_out(&mut world, old);
        }
    });
}

#[test]
fn a_node_that_always_sends_from_another_address_returns_by_udp_or_tcp_alone() {
    for_seeds(4, |seed| {
        let mut world = World::new(seed).nodes(3).app("web").with(|own| own.joins = Joins::First(1));
        world.node_mut("n3").sends_from = Some(first_address(100));
        let mut world = at_rest(world);
        world.crash("n3", Down::Machine);
        world.run_for(mins(2));
        let problems = world.ask(0, r#"{"cmd":"status"}"#)["problems"].to_string();
        assert!(problems.contains("n3 failed") && !problems.contains("connects from"), "{problems}");

        if seed % 2 == 0 {
            world.net.drops_datagrams = true;
        } else {
            world.net.without_streams = Some(2);
        }
        world.start("n3");
        world.expect_within(mins(2), "its return", |world| world.all_see("n3", &["alive"]));
    });
}

#[test]
fn a_lost_second_address_goes_alone_and_stays_out_after_a_reboot() {
    for_seeds(4, |seed| {
        let mut world = cluster(seed, 2 + seed as usize % 2, true);
        let (first, second) = (first_address(1).ip(), second_address(1));
        report_interfaces(&mut world, 1, &[first, second]);

        world.nodes[1].addresses.push(second);
        world.nodes[1].refuses_ipv6 = true;
        world.nodes[1].lacks_ipv6_route = seed % 4 < 2;
        report_interfaces(&mut world, 1, &[first]);
        world.expect_within(secs(30), "the removal", |world| !is_published(world, second));
        assert_stays_out(&mut world, second);
        assert!(is_published(&world, first) && was_told(&world, &second.to_string()));

        reboot(&mut world, "n2", 60);
        assert_stays_out(&mut world, second);

        world.nodes[1].refuses_ipv6 = false;
        report_interfaces(&mut world, 1, &[first, second]);
        assert_recovers(&mut world, second);
    });
}

#[test]
fn neither_nat_nor_a_floating_address_raises_an_alarm() {
    for_seeds(2, |seed| {
        let mut world = cluster(seed, 3, true);

        // n1 never has its address, and cannot reach it from inside.
        world.nodes[0].lacks_ipv6_route = true;
        report_interfaces(&mut world, 0, &[first_address(0).ip()]);

        // The address of n2 leaves its interface, and goes on answering.
        report_interfaces(&mut world, 1, &[first_address(1).ip(), second_address(1)]);
        report_interfaces(&mut world, 1, &[first_address(1).ip()]);

        assert_eq!(world.run_until(mins(5), |world| world.outside.records("web").len() < 6), None);
        assert!(world.outside.mails.is_empty(), "{}", mailbox::list(&world.outside.mails));
    });
}
