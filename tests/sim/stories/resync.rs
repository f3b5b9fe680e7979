//! The Resync rule: runs that repair what another node may have written, and how many of them there are.

use std::time::Duration;

use picored::delivery::{Config, Mode, Place};
use picored::time::Instant;

use crate::engine::node::Health;
use crate::engine::world::{Down, World};
use crate::stories::runner::{others, runner, web, with};
use crate::{first_seed, for_seeds, hours, mins, sample, say, secs};

fn pair(seed: u64) -> World {
    with(seed, 2, |settings| settings.witnesses = 1)
}

/// Counts all runs of a handler, resyncs included.
fn runs(world: &World, handler: &str, since: Instant) -> usize {
    world.outside.starts.iter().filter(|start| start.at > since && start.told.handler == handler).count()
}

fn has_only(name: &str) -> impl FnMut(&mut World) -> bool {
    move |world| world.records("web") == [name]
}

#[test]
fn a_cut_pair_recovers_from_the_death_of_the_published_one() {
    for_seeds(20, |seed| {
        let mut world = pair(seed);
        world.cut("n1", "n2");
        let time = mins(1) + world.rng.duration_below(mins(13));
        world.run_for(time);
        let winner = runner(&world);
        world.crash(&winner, Down::Machine);
        let other = others(&world, &winner).remove(0);
        world.expect_within(secs(75), "the other is published", has_only(&other));
    });
}

#[test]
fn a_server_whose_app_is_down_does_not_publish_itself_again() {
    for_seeds(5, |seed| {
        let mut world = pair(seed);
        world.cut("n1", "n2");
        world.run_for(mins(2));
        world.set_health("n1", "web", Health::Down);
        world.run_for(mins(2));
        let since = world.now;
        world.run_for(hours(1));
        assert!(world.outside.writes.iter().all(|write| write.at < since || write.by == "n2"));
        assert_eq!(world.records("web"), ["n2"]);

        world.crash("n2", Down::Machine);
        world.set_health("n1", "web", Health::Up);
        world.expect_within(secs(40), "it is published as soon as it is up", has_only("n1"));
    });
}

#[test]
fn a_server_that_boots_alone_does_not_trust_its_record() {
    for_seeds(5, |seed| {
        let mut world = pair(seed);
        world.crash("n2", Down::Machine);
        for (on, off) in [("n2", "n1"), ("n1", "n2"), ("n2", "n1")] {
            world.run_for(hours(1));
            world.crash(off, Down::Machine);
            world.start(on);
            let may_act = |world: &mut World| world.node(on).agent.as_ref().is_some_and(|it| !it.waits());
            world.expect_within(mins(1), "it may act", may_act);
            world.expect_within(secs(15), "it is published", has_only(on));
        }
    });
}

/// The most changes of DNS within any period of this length.
fn most_changes(world: &World, period: Duration) -> usize {
    let changes = world.outside.writes.windows(2).filter(|two| two[0].addrs != two[1].addrs);
    let times: Vec<Instant> = changes.map(|two| two[1].at).collect();
    let within = |from: &Instant| times.iter().filter(|at| (*from..*from + period).contains(at)).count();
    times.iter().map(within).max().unwrap_or(0)
}

/// The handler sends one write for each change, and none otherwise. The limits are in `etc/handlers/desec`.
#[test]
fn a_cut_of_a_day_stays_within_the_limits_of_desec() {
    for_seeds(3, |seed| {
        let mut world = pair(seed);
        let since = world.now;
        world.cut("n1", "n2");
        world.run_for(hours(24));
        let writes = [secs(1), mins(1), hours(1), hours(24)].map(|period| most_changes(&world, period));
        let runs = runs(&world, "dns", since);
        say(&format!("  most writes in a second, a minute, an hour, a day: {writes:?}; {runs} runs"));
        assert!(writes.iter().zip([2, 15, 100, 300]).all(|(writes, limit)| *writes <= limit), "{writes:?}");
        assert!(writes[3] > 100 && runs + writes[3] <= 2_000, "{runs} reads");
    });
}

#[test]
fn the_halves_of_a_new_cut_never_run_at_the_same_time() {
    // Few cuts are noticed by both sides at the same moment, so one seed would show nothing.
    for seed in sample(50) {
        let mut world = pair(seed);
        world.cut("n1", "n2");
        world.always("one runs at a time", |world| world.nodes.iter().any(|node| node.runs.is_empty()));
        world.run_for(mins(15));
    }
}

#[test]
fn a_calm_cluster_runs_at_each_resync_only() {
    for_seeds(3, |seed| {
        let mut world = web(seed, 3);
        let runs_in_an_hour = |world: &mut World| {
            let since = world.now;
            world.run_for(hours(1));
            runs(world, "dns", since)
        };
        assert!(runs_in_an_hour(&mut world) <= 6);
        world.crash("n3", Down::Machine);
        assert!((20..=24).contains(&runs_in_an_hour(&mut world)));
        assert!(runs_in_an_hour(&mut world) <= 6, "the server has been dead for long");
        world.start("n3");
        assert!(runs_in_an_hour(&mut world) <= 1 + 6);
    });
}

#[test]
fn a_restart_in_place_runs_nothing_even_beside_a_dead_server() {
    for_seeds(5, |seed| {
        for nodes in [2, 3] {
            let mut world = with(seed, nodes, |settings| settings.witnesses = 1);
            world.crash("n2", Down::Machine);
            world.run_for(mins(32));
            let (since, runner) = (world.now, world.index(&runner(&world)));
            world.say(runner, r#"{"cmd":"restart"}"#);
            world.run_for(mins(5));
            assert_eq!(runs(&world, "dns", since), 0, "{}", world.picture());
        }
    });
}

#[test]
fn a_death_after_the_runners_reboot_causes_one_run() {
    for_seeds(5, |seed| {
        let mut world = with(seed, 5, |settings| settings.verify = false);
        let runner = runner(&world);
        world.crash(&runner, Down::Process);
        world.start(&runner);
        world.run_for(mins(1));
        let (since, victim) = (world.now, others(&world, &runner).remove(0));
        world.crash(&victim, Down::Machine);
        world.expect_within(mins(1), "it is removed", |world| world.records("web").len() == 4);
        assert_eq!(runs(&world, "dns", since), 1, "{}", world.picture());
    });
}

#[test]
fn a_reboot_repeats_a_local_sync_handler_and_nothing_else() {
    for_seeds(5, |seed| {
        let mut world = World::new(seed).nodes(3).app("web");
        let local = Config { name: "local".into(), place: Place::All, ..world.settings.handler() };
        let calls = Config { name: "calls".into(), mode: Mode::Picored1, ..local.clone() };
        world.settings.handlers = vec![local, calls];
        let mut world = world.settled();
        world.run_for(mins(2));
        for (how, expected) in [(Down::Process, [0, 0, 0]), (Down::Machine, [1, 0, 0])] {
            let since = world.now;
            world.crash("n2", how);
            world.start("n2");
            world.run_for(secs(30));
            assert_eq!(["local", "calls", "dns"].map(|name| runs(&world, name, since)), expected, "{how:?}");
        }
    });
}

#[test]
fn a_lone_server_repeats_its_handler_after_a_reboot() {
    let mut world = web(first_seed(), 1);
    let since = world.now;
    world.crash("n1", Down::Machine);
    world.start("n1");
    world.run_for(mins(1));
    assert_eq!(runs(&world, "dns", since), 1);
}

#[test]
fn picored1_gets_no_repeated_calls_while_a_server_is_missing() {
    let mut world = World::new(first_seed()).nodes(3).app("web");
    let calls = Config { name: "calls".into(), mode: Mode::Picored1, ..world.settings.handler() };
    world.settings.handlers = vec![calls];
    let mut world = world.settled();
    world.run_for(mins(2));
    let since = world.now;
    world.crash("n3", Down::Machine);
    world.run_for(mins(30));
    assert_eq!(runs(&world, "calls", since), 1);
}
