//! A server on a home line, whose `publish` has a host name. `judges/lines.rs` judges every run of these stories too.

use std::net::IpAddr;
use std::time::Duration;

use crate::engine::world::{Down, World};
use crate::promises::mailbox;
use crate::stories::failover::at_rest;
use crate::stories::{readme, standby};
use crate::{for_seeds, mins, sample, say, secs};

/// From the moment when the line goes down.
const PUBLISHED_WITHIN: Duration = mins(2);
const OUTAGE_MAX: Duration = secs(30);
/// How late the name follows.
const LAG_MAX: Duration = secs(45);

/// A cluster in which `home` has a host name.
pub fn unstarted(seed: u64, nodes: usize, home: &str) -> World {
    cluster_with(seed, nodes, home, false)
}

fn cluster_with(seed: u64, nodes: usize, home: &str, has_vpn: bool) -> World {
    let mut world = World::new(seed).nodes(nodes).with(|settings| *settings = readme::settings(false));
    let (has_stranger, has_hairpin) = (world.rng.chance(0.5), world.rng.chance(0.5));
    let line = world.give_host_name(home, has_vpn);
    (line.has_stranger, line.has_hairpin) = (has_stranger, has_hairpin);
    world
}

/// The server at home is the first by name for every other seed.
fn roles(seed: u64) -> [&'static str; 2] {
    if seed.is_multiple_of(2) { ["n1", "n2"] } else { ["n2", "n1"] }
}

fn is_published(world: &World, addr: IpAddr) -> bool {
    world.outside.records("web").contains(&addr)
}

/// Plays one change, of which every other has an outage. Returns how long it takes until DNS has the new address.
fn nightly_change(world: &mut World, home: &str) -> Duration {
    let outage = if world.rng.chance(0.5) { world.rng.duration_below(OUTAGE_MAX) } else { Duration::ZERO };
    let lag = world.rng.duration_below(LAG_MAX);
    let old = world.change_line(home, outage, lag);
    let new = world.node(home).public_ip();

    let what = format!("the new address after an outage of {outage:?} and a lag of {lag:?}");
    let took = world.expect_within(PUBLISHED_WITHIN, &what, |world| is_published(world, new));
    assert!(!is_published(world, old), "{}", world.blame("the old address stays"));
    world.always("the old address stays out", move |world| !is_published(world, old));
    took
}

fn assert_no_mail(world: &mut World) {
    world.run_for(mins(10));
    assert!(world.outside.mails.is_empty(), "{}", world.blame(&mailbox::list(&world.outside.mails)));
    for index in 0..world.nodes.len() {
        let status = world.ask(index, r#"{"cmd":"status"}"#);
        assert_eq!(status["code"], 0, "{status}");
    }
}

#[test]
fn a_nightly_change_sends_no_mail() {
    for_seeds(24, |seed| {
        for nodes in [2, 3] {
            let [home, _] = roles(seed);
            let mut world = unstarted(seed, nodes, home);
            world.settings.hands_over = seed % 4 < 2;
            let mut world = at_rest(world);
            nightly_change(&mut world, home);
            assert_no_mail(&mut world);
        }
    });
}

/// The time counts from the update of the name, because picored can do nothing before that.
#[test]
fn the_new_address_is_in_dns_soon_after_the_name_has_it() {
    for (lag, limit) in [(0, 60), (45, 35)] {
        let times = sample(20).map(|seed| {
            let [home, _] = roles(seed);
            let mut world = at_rest(unstarted(seed, 2 + seed as usize / 2 % 2, home));
            world.change_line(home, Duration::ZERO, secs(lag));
            world.run_for(secs(lag));
            let new = world.node(home).public_ip();
            world.expect_within(secs(limit), "the new address", |world| is_published(world, new))
        });
        let mut times = Vec::from_iter(times);
        times.sort_unstable();
        say(&format!("  name follows after {lag} s: in DNS {:?} later, at worst {:?}", times[10], times[19]));
    }
}

#[test]
fn a_server_behind_a_carriers_nat_is_reported_and_disables_nobody() {
    for_seeds(8, |seed| {
        let [home, other] = roles(seed);
        let mut world = at_rest(unstarted(seed, 2 + seed as usize / 2 % 2, home));
        let index = world.index(home);
        world.change_line(home, Duration::ZERO, Duration::ZERO);
        world.block_apps(home);
        world.net.calls_out = Some(index);
        for from in (0..world.nodes.len()).filter(|from| *from != index) {
            world.net.block_gossip(from, index);
        }

        let subject = ("node-failed".to_string(), String::new(), home.to_string());
        world.expect_within(mins(5), "the alarm", |world| world.outside.last_words.contains_key(&subject));
        let suspicions = world.count("node-suspect");
        for _ in 0..10 {
            world.run_for(mins(1));
            assert!(!world.records("web").contains(&home.to_string()));
            let status = world.ask(world.index(other), r#"{"cmd":"status"}"#).to_string();
            assert!(!status.contains("makes no changes"), "{status}");
        }
        assert_eq!(world.count("node-suspect"), suspicions);

        world.heal();
        let new = world.node(home).public_ip();
        world.expect_within(mins(3), "it returns", |world| is_published(world, new));
    });
}

#[test]
fn a_server_that_does_not_come_back_is_reported_within_five_minutes() {
    for_seeds(8, |seed| {
        let [home, _] = roles(seed);
        let mut world = at_rest(unstarted(seed, 2 + seed as usize / 2 % 2, home));
        if seed % 8 < 4 {
            world.crash(home, Down::Machine);
        } else {
            world.change_line(home, Duration::ZERO, mins(60));
        }
        let subject = ("node-failed".to_string(), String::new(), home.to_string());
        world.expect_within(mins(5), "the alarm", |world| world.outside.last_words.contains_key(&subject));
    });
}

#[test]
fn the_server_at_home_reports_the_death_of_the_other_without_delay() {
    for_seeds(4, |seed| {
        let [home, other] = roles(seed);
        let mut world = at_rest(unstarted(seed, 2, home));
        world.crash(other, Down::Machine);
        world.expect_within(secs(90), "the alarm", |world| !world.outside.mails.is_empty());
    });
}

#[test]
fn a_pair_lives_through_ten_changes() {
    for_seeds(8, |seed| {
        let [home, _] = roles(seed);
        let mut world = at_rest(unstarted(seed, 2, home));
        for _ in 0..10 {
            nightly_change(&mut world, home);
            let pause = world.rng.duration_below(mins(2));
            world.run_for(pause);
        }
        assert_no_mail(&mut world);
    });
}

#[test]
fn it_does_so_while_the_other_server_is_down_which_then_finds_it_again() {
    for_seeds(8, |seed| {
        let [home, other] = roles(seed);
        let mut world = at_rest(unstarted(seed, 2, home));
        world.crash(other, Down::Machine);
        world.run_for(secs(20 * (seed % 4)));
        for _ in 0..10 {
            nightly_change(&mut world, home);
            let pause = world.rng.duration_below(mins(2));
            world.run_for(pause);
        }

        let addr = world.node(home).public_ip();
        world.always("the server at home stays", move |world| is_published(world, addr));
        world.start(other);
        world.expect_within(mins(2), "both are published", |world| world.records("web") == ["n1", "n2"]);
        world.run_for(mins(10));
        mailbox::judge(&mut world);
    });
}

/// Caches give the address before the last, and the line changes twice in a row. So the server also gets an address that
/// it has never known as its own.
#[test]
fn outdated_answers_bring_no_stranger_into_dns() {
    for_seeds(24, |seed| {
        let [home, other] = roles(seed);
        let mut world = unstarted(seed, 2 + usize::from(seed % 3 == 2), home);
        let line = world.node_mut(home).line.as_mut().expect("it has one");
        (line.has_stranger, line.cache_time) = (true, mins(2));
        let mut world = at_rest(world);
        if seed % 3 == 0 {
            world.crash(other, Down::Machine);
        }

        for _ in 0..3 {
            let first = world.change_line(home, Duration::ZERO, secs(20));
            world.run_for(secs(10));
            let second = world.change_line(home, Duration::ZERO, secs(40));
            world.always("no stranger is published", move |world| !is_published(world, second));

            let new = world.node(home).public_ip();
            world.expect_within(mins(4), "the new address", |world| is_published(world, new));
            world.always("the old address stays out", move |world| !is_published(world, first));
            let left = world.run_until(mins(5), |world| !is_published(world, new));
            assert_eq!(left, None, "{}", world.blame("an outdated answer has taken the server out"));
        }
    });
}

#[test]
fn an_outdated_answer_that_no_peer_has_tested_is_not_published_when_the_last_peer_dies() {
    for_seeds(4, |seed| {
        let [home, other] = roles(seed);
        let mut world = unstarted(seed, 2, home);
        world.node_mut(home).line.as_mut().expect("it has one").has_stranger = true;
        let mut world = at_rest(world);

        world.change_line(home, Duration::ZERO, secs(20));
        world.run_for(secs(10));
        let skipped = world.change_line(home, Duration::ZERO, mins(5));
        world.expect_within(mins(2), "it takes the answer", |world| {
            world.node(home).announced_ip() == skipped
        });
        world.crash(other, Down::Machine);

        world.always("no stranger is published", move |world| !is_published(world, skipped));
        let new = world.node(home).public_ip();
        world.expect_within(mins(7), "the new address", |world| is_published(world, new));
    });
}

#[test]
fn an_address_that_changes_while_the_server_is_off_is_found_after_its_start() {
    for_seeds(8, |seed| {
        let [home, _] = roles(seed);
        let mut world = at_rest(unstarted(seed, 2 + seed as usize / 2 % 2, home));
        world.crash(home, Down::Machine);
        world.run_for(mins(5));

        let old = world.change_line(home, Duration::ZERO, secs(30 * (seed % 3)));
        world.always("the old address stays out", move |world| !is_published(world, old));
        world.start(home);
        let new = world.node(home).public_ip();
        world.expect_within(PUBLISHED_WITHIN, "the new address", |world| is_published(world, new));
    });
}

#[test]
fn a_primary_that_moves_gets_its_visitors_and_their_writes_back() {
    for_seeds(12, |seed| {
        let [home, standby] = roles(seed);
        let mut world = unstarted(seed, 2, home);
        (world.settings.hands_over, world.settings.backup) = (true, standby::read_only(home));
        let mut world = at_rest(world);
        let standby = world.index(standby);
        world.always("the standby stores no write", move |world| {
            world.nodes.iter().all(|node| world.storing_for(node) != Some(standby))
        });

        for _ in 0..3 {
            nightly_change(&mut world, home);
            assert_eq!(world.records("web"), [home]);
            world.expect_within(secs(30), "all writes reach the primary", |world| {
                world.nodes.iter().all(|node| world.storing_for(node).is_some())
            });
            assert_no_mail(&mut world);
        }
    });
}

/// The servers stay in contact, so only the name shows the change.
#[test]
fn the_address_is_followed_while_gossip_uses_a_vpn() {
    for_seeds(12, |seed| {
        let [home, _] = roles(seed);
        let mut world = at_rest(cluster_with(seed, 2 + seed as usize / 2 % 2, home, true));
        for _ in 0..3 {
            nightly_change(&mut world, home);
            assert_no_mail(&mut world);
        }
    });
}

/// A ping proves nothing here, because it arrives through the VPN.
#[test]
fn an_outdated_answer_is_not_admitted_through_a_vpn() {
    for_seeds(12, |seed| {
        let [home, _] = roles(seed);
        let mut world = at_rest(cluster_with(seed, 2 + seed as usize / 2 % 2, home, true));
        world.change_line(home, Duration::ZERO, secs(20));
        world.run_for(secs(10));
        let outdated = world.change_line(home, Duration::ZERO, mins(10));
        world.always("the outdated address stays out", move |world| !is_published(world, outdated));

        world.run_for(mins(10));
        let new = world.node(home).public_ip();
        world.expect_within(PUBLISHED_WITHIN, "the new address", |world| is_published(world, new));
    });
}
