//! Servers that fail a share of their requests.

use crate::engine::node::Health;
use crate::engine::world::{Down, World};
use crate::stories::failover::{assert_no_removal, at_rest};
use crate::stories::readme;
use crate::{first_seed, for_seeds, hours, mins, sample, say, secs};

fn cluster(seed: u64, servers: usize) -> World {
    at_rest(World::new(seed).nodes(servers).with(|settings| *settings = readme::settings(false)))
}

#[test]
fn a_server_that_fails_30_percent_is_out_for_good_in_a_median_of_2_minutes_and_returns_when_clean() {
    let mut times = Vec::new();
    for seed in sample(61) {
        let mut world = cluster(seed, 2);
        let began = world.now;
        world.node_mut("n2").failure_share = 0.3;
        world.run_for(mins(10));
        assert_eq!(world.records("web"), ["n1"]);
        let last_change = world.outside.writes.windows(2).rfind(|two| two[0].addrs != two[1].addrs);
        times.push(last_change.expect("it was removed")[1].at.since(began));

        world.node_mut("n2").failure_share = 0.0;
        world.run_for(mins(2));
        assert_eq!(world.records("web"), ["n1"]);
        world.expect_within(mins(4), "it returns", |world| world.records("web").len() == 2);
    }

    times.sort_unstable();
    let median = times[times.len() / 2];
    say(&format!("30 % fail: out after a median of {median:.0?}"));
    assert!(median <= mins(2));
}

#[test]
fn a_server_that_fails_10_percent_is_told_within_15_minutes_nine_times_in_ten() {
    let mut told = 0;
    for seed in sample(100) {
        let mut world = cluster(seed, 2);
        world.node_mut("n2").failure_share = 0.1;
        let has_alarm =
            |world: &mut World| world.outside.mails.iter().any(|mail| mail.told.event == "app-down");
        told += usize::from(world.run_until(mins(15), has_alarm).is_some());
    }

    say(&format!("10 % fail: {told} of 100 told within 15 min"));
    assert!(told >= 90);
}

#[test]
fn servers_that_all_fail_alike_stay() {
    for_seeds(4, |seed| {
        for servers in [2, 3] {
            let mut world = cluster(seed, servers);
            for node in &mut world.nodes {
                node.failure_share = 0.3;
            }
            // The first `fall` failures in a row look like any outage.
            world.run_for(mins(6));
            world.always("all are published", move |world| world.outside.records("web").len() == servers);
            world.run_for(mins(30));
        }
    });
}

/// Its errors come at once, and its right answers after the timeout, so no check passes.
#[test]
fn a_needed_server_that_is_slow_and_fails_half_of_its_requests_stays() {
    for_seeds(6, |seed| {
        let mut world = cluster(seed, 2);
        world.node_mut("n1").failure_share = 0.35;
        world.node_mut("n2").failure_share = 0.5;
        world.node_mut("n2").slowness = secs(12);
        // After a reboot, its checks have never passed.
        world.crash("n2", Down::Machine);
        world.start("n2");
        world.run_for(mins(20));

        let removal = world.run_until(hours(3), |world| world.records("web") != ["n1", "n2"]);
        assert_eq!(removal, None, "{}", world.blame("a server has left DNS"));
    });
}

#[test]
fn a_flaky_server_returns_while_no_other_is_left() {
    for_seeds(4, |seed| {
        let mut world = cluster(seed, 2);
        world.node_mut("n2").failure_share = 0.3;
        world.run_for(mins(10));

        world.crash("n1", Down::Machine);
        world.expect_within(secs(70), "n2 takes over", |world| world.records("web") == ["n2"]);
        assert!(world.outside.mails.iter().all(|mail| !mail.told.summary.starts_with("SITE DOWN")));
        world.start("n1");
        world.expect_within(mins(17), "n2 leaves again", |world| world.records("web") == ["n1"]);
    });
}

#[test]
fn a_flaky_server_stays_out_after_a_restart_of_picored_and_returns_after_a_reboot() {
    for (how, published) in [(Down::Process, 2), (Down::Machine, 3)] {
        let mut world = cluster(first_seed(), 3);
        world.node_mut("n2").failure_share = 0.3;
        world.run_for(mins(10));

        world.node_mut("n2").failure_share = 0.0;
        world.crash("n2", how);
        world.start("n2");
        world.run_for(mins(2));
        assert_eq!(world.records("web").len(), published);
        world.expect_within(mins(4), "it returns", |world| world.records("web").len() == 3);
    }
}

#[test]
fn five_restarts_behind_a_proxy_remove_nobody() {
    let mut world = cluster(first_seed(), 3);
    for _ in 0..5 {
        world.set_health("n2", "web", Health::Wrong);
        world.run_for(secs(5));
        world.set_health("n2", "web", Health::Up);
        world.run_for(secs(8));
    }
    world.run_for(mins(1));
    assert_no_removal(&world);
}
