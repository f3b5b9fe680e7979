//! Servers under more load than they can bear. The promise: over 20 minutes, picored loses at most 2 percentage points
//! more requests than plain round-robin.

use std::time::Duration;

use picored::rng::Rng;
use picored::safety::AllDown;

use crate::engine::load::Traffic;
use crate::engine::node::Health;
use crate::engine::world::{Down, World};
use crate::stories::failover::at_rest;
use crate::stories::readme;
use crate::{first_seed, for_seeds, hours, mins, number_from_environment, sample, say, secs};

const EXCESS_MAX: f64 = 2.0;
const TTL: Duration = secs(60);
/// A full queue gives only errors, late answers too, or answers after several intervals of the check.
const BACKLOGS: [Duration; 3] = [secs(1), secs(8), secs(30)];

/// The load and the faults of 20 minutes.
type Story = fn(&mut World, &mut Traffic);

const STORIES: [(&str, Story); 6] = [
    ("130 % for 2 min, then 75 %", short_rush),
    ("115 %", |world, traffic| traffic.run(world, 1.15, mins(20))),
    ("200 %", |world, traffic| traffic.run(world, 2.0, mins(20))),
    ("90 %, one server dead", |world, traffic| {
        world.crash("n2", Down::Machine);
        traffic.run(world, 0.9, mins(20));
    }),
    ("90 %, one port closed for 3 min", |world, traffic| {
        world.set_health("n2", "web", Health::Down);
        traffic.run(world, 0.9, mins(3));
        world.set_health("n2", "web", Health::Up);
        traffic.run(world, 0.9, mins(17));
    }),
    ("75 %, one server fails 15 %", |world, traffic| {
        world.node_mut("n2").failure_share = 0.15;
        traffic.run(world, 0.75, mins(20));
    }),
];

fn short_rush(world: &mut World, traffic: &mut Traffic) {
    traffic.run(world, 1.3, mins(2));
    traffic.run(world, 0.75, mins(18));
}

#[derive(Clone, Copy, Debug)]
struct Setup {
    servers: usize,
    refuse: bool,
    hands_over: bool,
    judges_site: bool,
    is_random: bool,
    seeds: u64,
}

const THREE: Setup =
    Setup { servers: 3, refuse: true, hands_over: false, judges_site: true, is_random: false, seeds: 6 };

impl Setup {
    fn start(self, seed: u64) -> World {
        at_rest(World::new(seed).nodes(self.servers).with(|settings| {
            *settings = readme::settings(self.refuse);
            settings.hands_over = self.hands_over;
            settings.judges_site = self.judges_site;
            if !self.judges_site {
                settings.all_down = AllDown::Keep;
            }
        }))
    }

    /// How many percentage points picored loses more than plain round-robin: the mean of the seeds, which take turns
    /// with the backlogs. `RUSH_SEEDS` sets their number.
    fn excess(self, name: &str, story: Story) -> f64 {
        let count = number_from_environment("RUSH_SEEDS").unwrap_or(self.seeds);
        let (mut lost, mut plain_lost, mut changes) = (0.0, 0.0, 0.0);
        for seed in sample(count) {
            let mut world = self.start(seed);
            let mut traffic = Traffic::new(&world, TTL, BACKLOGS[seed as usize % BACKLOGS.len()]);
            traffic.chance = self.is_random.then(|| Rng::new(seed));
            story(&mut world, &mut traffic);

            lost += traffic.lost_percent() / count as f64;
            plain_lost += traffic.plain_lost_percent() / count as f64;
            changes += dns_changes(&world) as f64 / count as f64;
        }

        say(&format!(
            "{self:?}, {name}: {lost:.2} % lost, {plain_lost:.2} % without picored, {changes:.1} changes"
        ));
        lost - plain_lost
    }
}

fn dns_changes(world: &World) -> usize {
    world.outside.writes.windows(2).filter(|two| two[0].addrs != two[1].addrs).count()
}

fn assert_no_worse_than_round_robin(servers: usize) {
    let mut worse = Vec::new();
    for (refuse, hands_over) in [(false, false), (true, false), (false, true)] {
        let setup = Setup { servers, refuse, hands_over, seeds: if servers > 3 { 3 } else { 6 }, ..THREE };
        for (name, story) in STORIES {
            if setup.excess(name, story) > EXCESS_MAX {
                worse.push((setup, name));
            }
        }
    }
    assert!(worse.is_empty(), "{worse:?}");
}

#[test]
fn two_servers_are_no_worse_than_round_robin() {
    assert_no_worse_than_round_robin(2);
}

#[test]
fn three_servers_are_no_worse_than_round_robin() {
    assert_no_worse_than_round_robin(3);
}

#[test]
fn eight_servers_are_no_worse_than_round_robin() {
    assert_no_worse_than_round_robin(8);
}

#[test]
fn without_the_rules_a_rush_becomes_a_cascade() {
    let (name, steady_rush) = STORIES[1];
    assert!(Setup { judges_site: false, ..THREE }.excess(name, steady_rush) > EXCESS_MAX);
}

/// Its cascade costs less than `EXCESS_MAX` on average, so that limit could not show the loss of the rules.
#[test]
fn a_short_rush_costs_half_a_point_more_only_without_the_rules() {
    let (name, story) = STORIES[0];
    assert!(THREE.excess(name, story) < 0.5);
    assert!(Setup { judges_site: false, seeds: 24, ..THREE }.excess(name, story) > 0.5);
}

/// The load of `make visitors`, and a shared outage of a site that needs all its servers afterwards.
#[test]
fn visitors_who_arrive_at_random_lose_less_than_a_point_more() {
    // After a hang, the hand-over among three servers costs 0.5 to 0.6 points.
    const EXCESS_AT_RANDOM_MAX: f64 = 0.8;

    let stories: [(&str, Story); 4] = [
        ("130 % for 2 min, then 75 %", |world, traffic| {
            traffic.run(world, 1.3, mins(2));
            traffic.run(world, 0.75, mins(13));
        }),
        ("115 %", |world, traffic| traffic.run(world, 1.15, mins(15))),
        ("70 %, the database is away", |world, traffic| shared_outage(world, traffic, Health::Wrong)),
        ("70 %, the database hangs", |world, traffic| shared_outage(world, traffic, Health::Hang)),
    ];

    let mut worse = Vec::new();
    for (servers, hands_over) in [(3, false), (3, true), (2, true)] {
        let setup = Setup { servers, refuse: false, hands_over, is_random: true, seeds: 18, ..THREE };
        for (name, story) in stories {
            if setup.excess(name, story) > EXCESS_AT_RANDOM_MAX {
                worse.push((setup, name));
            }
        }
    }
    assert!(worse.is_empty(), "{worse:?}");
}

/// The servers fail 5 s apart. Only the minute after their return counts.
fn shared_outage(world: &mut World, traffic: &mut Traffic, health: Health) {
    for node in world.names() {
        world.set_health(&node, "web", health);
        traffic.run(world, 0.7, secs(5));
    }
    traffic.run(world, 0.7, secs(45));

    for node in world.names() {
        world.set_health(&node, "web", Health::Up);
    }
    traffic.forget_losses();
    traffic.run(world, 0.7, mins(1));
}

/// Returns when the rush has lasted for ten minutes.
fn in_a_rush(seed: u64, backlog: Duration) -> (World, Traffic) {
    let mut world = THREE.start(seed);
    let mut traffic = Traffic::new(&world, TTL, backlog);
    traffic.run(&mut world, 1.3, mins(10));
    (world, traffic)
}

#[test]
fn in_a_rush_of_hours_all_servers_stay_and_none_refuses() {
    for backlog in BACKLOGS {
        let (mut world, mut traffic) = in_a_rush(first_seed(), backlog);
        world.always("all are published", |world| world.outside.records("web").len() == 3);
        world.always("none refuses", |world| world.nodes.iter().all(|node| !node.door.is_closed(world.now)));
        traffic.run(&mut world, 1.3, hours(2));
    }
}

#[test]
fn a_real_fault_during_a_rush_still_removes_the_server() {
    let faults = [
        (Some(Health::Down), secs(20)),
        (Some(Health::Wrong), secs(80)),
        (Some(Health::Hang), secs(80)),
        (None, secs(25)),
    ];
    for_seeds(4, |seed| {
        for (health, limit) in faults {
            let (mut world, mut traffic) = in_a_rush(seed, secs(8));
            match health {
                Some(health) => world.set_health("n2", "web", health),
                None => world.crash("n2", Down::Machine),
            }

            for time in [limit, mins(5)] {
                traffic.run(&mut world, 1.0, time);
                assert_eq!(world.records("web"), ["n1", "n3"], "{health:?} after {time:?}");
            }
        }
    });
}

#[test]
fn two_of_three_that_are_broken_both_go_even_after_an_outage_of_the_third() {
    for_seeds(8, |seed| {
        let mut world = THREE.start(seed);
        world.set_health("n1", "web", Health::Wrong);
        world.run_for(mins(1));
        world.set_health("n1", "web", Health::Up);
        world.run_for(mins(1));

        world.set_health("n2", "web", Health::Wrong);
        world.set_health("n3", "web", Health::Hang);
        world.expect_within(secs(40), "both go", |world| world.records("web") == ["n1"]);
    });
}

#[test]
fn restarts_of_picored_do_not_end_an_overload() {
    for_seeds(4, |seed| {
        let (mut world, mut traffic) = in_a_rush(seed, secs(8));
        world.always("all are published", |world| world.outside.records("web").len() == 3);
        world.outside.mails.clear();

        for node in world.names() {
            world.crash(&node, Down::Process);
            world.start(&node);
            traffic.run(&mut world, 1.3, secs(10));
        }
        traffic.run(&mut world, 1.3, mins(5));
        assert!(world.outside.mails.is_empty(), "{}", crate::promises::mailbox::list(&world.outside.mails));
    });
}

#[test]
fn a_slow_server_does_not_leave_its_visitors_to_one_that_is_getting_slow() {
    for_seeds(8, |seed| {
        let mut world = crate::stories::hand_over::cluster(seed);
        world.set_health("n1", "web", Health::Wrong);
        world.run_for(mins(1));

        world.always("both stay", |world| world.records("web") == ["n2", "n3"]);
        world.node_mut("n2").slowness = secs(3);
        world.node_mut("n3").slowness = secs(7);
        world.run_for(mins(3));
    });
}

/// The end of a hang answers the waiting checks late.
#[test]
fn a_slow_server_leaves_although_others_have_just_hung() {
    for_seeds(8, |seed| {
        let mut world = crate::stories::hand_over::cluster(seed);
        let hung = if seed % 2 == 0 { 0..3 } else { 2..3 };
        for index in hung.clone() {
            world.nodes[index].health[0] = Health::Hang;
        }
        world.run_for(secs(100));
        for index in hung {
            world.resume_app(index, 0);
        }
        world.run_for(secs(90));

        world.node_mut("n2").slowness = secs(20);
        world.run_for(secs(90));
        world.always("the slow server is out", |world| world.records("web") == ["n1", "n3"]);
        world.run_for(mins(5));
    });
}

/// The servers answer late for a while, and have then been well for 90 s.
fn after_a_slow_spell(seed: u64) -> World {
    let mut world = crate::stories::hand_over::cluster(seed);
    for (slowness, time) in [(7, 60), (0, 90)] {
        world.nodes.iter_mut().for_each(|node| node.slowness = secs(slowness));
        world.run_for(secs(time));
    }

    let mails = crate::promises::mailbox::list(&std::mem::take(&mut world.outside.mails));
    assert!(mails.contains("all is well"), "{mails}");
    world
}

#[test]
fn a_restart_after_a_slow_spell_raises_no_alarm() {
    for_seeds(4, |seed| {
        let mut world = after_a_slow_spell(seed);
        world.crash("n1", Down::Process);
        world.start("n1");
        world.run_for(mins(3));
        assert!(world.outside.mails.is_empty(), "{}", crate::promises::mailbox::list(&world.outside.mails));
    });
}

#[test]
fn errors_after_a_slow_spell_are_mailed_as_an_outage() {
    for_seeds(4, |seed| {
        let mut world = after_a_slow_spell(seed);
        for node in world.names() {
            world.set_health(&node, "web", Health::Wrong);
        }
        world.run_for(secs(30));

        let mails = crate::promises::mailbox::list(&world.outside.mails);
        assert!(mails.contains("SITE DOWN") && !mails.contains("slower"), "{mails}");
    });
}

#[test]
fn the_history_lists_a_dead_server_and_a_dead_site_within_a_rush() {
    let (mut world, mut traffic) = in_a_rush(first_seed(), secs(8));
    for nodes in [&["n2"][..], &["n1", "n2", "n3"]] {
        for health in [Health::Down, Health::Up] {
            for node in nodes {
                world.set_health(node, "web", health);
            }
            traffic.run(&mut world, 1.3, mins(3));
        }
    }

    let incidents = world.incidents();
    for wanted in [":overloaded", "n2:down", ":down"] {
        assert!(incidents.contains(&wanted.into()), "{incidents:?}");
    }
}
