//! How soon an address leaves DNS with the default settings, and which troubles must not remove one.

use std::ops::Range;
use std::time::Duration;

use picored::membership::Timing;

use crate::engine::node::{Behaviour, Health};
use crate::engine::settings::picored_timing;
use crate::engine::world::{Down, World};
use crate::stories::table::quantile;
use crate::{first_seed, for_seeds, hours, millis, mins, sample, say, secs};

/// The failures behind each median. A third of the dead servers take over 11 s, so the median of only 20 would often
/// miss that goal by chance.
const FAILURES: u64 = 100;

/// A cluster that is past `grace`, at a random point of its intervals.
fn cluster(seed: u64, nodes: usize) -> World {
    cluster_with(seed, nodes, false)
}

fn cluster_with(seed: u64, nodes: usize, patient: bool) -> World {
    let witnesses = usize::from(nodes == 2);
    let world =
        World::new(seed).with(|settings| (settings.patient, settings.witnesses) = (patient, witnesses));
    at_rest(world.nodes(nodes).app("web"))
}

pub fn at_rest(world: World) -> World {
    let mut world = world.settled();
    let pause = mins(2) + world.rng.duration_below(secs(30));
    world.run_for(pause);
    world
}

pub fn runner(world: &World) -> String {
    world.outside.last_writer("web").expect("it has run").to_owned()
}

/// Runs until `node` is in DNS, or is not. Returns the time from now to the start of that run, because the simulated
/// handler's own time is arbitrary.
pub fn time_until(world: &mut World, node: &str, is_published: bool) -> Duration {
    time_until_within(world, mins(5), node, is_published)
}

fn time_until_within(world: &mut World, limit: Duration, node: &str, is_published: bool) -> Duration {
    let since = world.now;
    let is_done = |world: &mut World| world.records("web").iter().any(|it| it == node) == is_published;
    world.expect_within(limit, "DNS follows", is_done);
    world.outside.starts.iter().rfind(|start| start.told.is_sync()).expect("it has run").at.since(since)
}

/// Counts the writes that removed an address since the cluster was complete.
pub fn removals(world: &World) -> usize {
    world.outside.writes.windows(2).filter(|two| two[1].addrs.len() < two[0].addrs.len()).count()
}

pub fn assert_no_removal(world: &World) {
    assert_eq!(removals(world), 0, "{}", world.blame(&world.outside.history("web").join("\n")));
}

/// The sorted times of one new cluster for each seed. In every third, the runner is the victim.
pub fn times(
    seeds: Range<u64>,
    nodes: usize,
    patient: bool,
    measure: fn(&mut World, &str) -> Duration,
) -> Vec<Duration> {
    let of_seed = |seed| {
        let mut world = cluster_with(seed, nodes, patient);
        let runner = runner(&world);
        let mut names = world.names();
        names.retain(|name| (*name == runner) == (seed % 3 == 0));
        let victim = names[world.rng.below(names.len())].clone();
        measure(&mut world, &victim)
    };
    let mut times: Vec<Duration> = seeds.map(of_seed).collect();
    times.sort_unstable();
    times
}

pub fn app_stops(world: &mut World, node: &str) -> Duration {
    world.set_health(node, "web", Health::Down);
    time_until(world, node, false)
}

pub fn app_hangs(world: &mut World, node: &str) -> Duration {
    world.set_health(node, "web", Health::Hang);
    time_until(world, node, false)
}

pub fn app_returns(world: &mut World, node: &str) -> Duration {
    app_stops(world, node);
    let pause = secs(30) + world.rng.duration_below(secs(10));
    world.run_for(pause);
    world.set_health(node, "web", Health::Up);
    time_until(world, node, true)
}

pub fn server_dies(world: &mut World, node: &str) -> Duration {
    world.crash(node, Down::Machine);
    let time = time_until(world, node, false);
    let since = world.now;
    world.run_for(mins(3));
    assert_eq!(world.outside.starts_since(since).count(), 0, "{}", world.blame("one run was not enough"));
    assert_eq!(world.count("handler-differs") + world.count("handler-overlap"), 0);
    time
}

#[test]
fn the_medians_meet_their_goals() {
    for nodes in [3, 5] {
        let median = |measure| quantile(&times(sample(FAILURES), nodes, false, measure), 0.5);
        let (stopped, dead, back) = (median(app_stops), median(server_dies), median(app_returns));
        assert!(stopped <= secs(8) && dead <= secs(11) && back <= secs(25), "{stopped:?} {dead:?} {back:?}");
    }
}

#[test]
fn when_all_apps_stop_at_once_only_the_first_addresses_go() {
    for_seeds(20, |seed| {
        let mut world = cluster(seed, 3);
        world.names().iter().for_each(|name| world.set_health(name, "web", Health::Down));
        world.run_for(mins(5));
        assert!(removals(&world) <= 1 && !world.records("web").is_empty(), "{}", world.picture());
    });
}

#[test]
fn a_silent_runner_is_replaced_before_it_is_declared_failed() {
    for_seeds(10, |seed| {
        let mut world = cluster(seed, 3);
        let runner = runner(&world);
        world.crash(&runner, Down::Machine);
        time_until(&mut world, &runner, false);
        assert_eq!((world.failures(), world.count("app-silent")), (0, 1), "{}", world.picture());
        world.run_for(secs(1));
        for other in world.names().iter().filter(|name| **name != runner) {
            let status = world.ask(world.index(other), r#"{"cmd":"status"}"#);
            assert_eq!(
                status["problems"][0],
                format!("web: {runner} does not answer: not published until it does")
            );
        }
    });
}

#[test]
fn every_node_removes_a_silent_server_from_its_own_table() {
    let mut world = World::new(first_seed()).nodes(3).app("web").with(|settings| settings.handler = false);
    let hosts =
        picored::delivery::Config { place: picored::delivery::Place::All, ..world.settings.handler() };
    world.settings.handlers.push(hosts);
    let mut world = at_rest(world);
    world.crash("n3", Down::Machine);
    let shortened = |world: &mut World| world.outside.own.values().filter(|set| set.len() == 2).count() == 2;
    world.expect_within(mins(1), "both tables follow", shortened);
    assert_eq!(world.failures(), 0);
}

#[test]
fn deadtime_also_works_where_the_failure_is_declared_sooner() {
    for_seeds(5, |seed| {
        let lan = World::new(seed).with(|settings| settings.timing = picored::config::profile::timing("lan"));
        let mut world = at_rest(lan.nodes(3).app("web"));
        let time = server_dies(&mut world, "n2");
        assert!((secs(8)..secs(12)).contains(&time), "{time:?}");
    });
}

#[test]
fn a_server_that_paused_returns_after_hold_up_and_is_given_more_time_for_an_hour() {
    for_seeds(5, |seed| {
        let mut world = cluster(seed, 3);
        let pause = |world: &mut World| {
            world.suspend("n2");
            time_until(world, "n2", false);
            let was_early = world.view(0).iter().any(|seen| seen.name == "n2" && seen.is(&["suspect"]));
            world.thaw("n2");
            assert!(time_until(world, "n2", true) >= secs(15), "{}", world.blame("back too soon"));
            was_early
        };
        assert!(pause(&mut world));
        world.run_for(mins(55));
        assert!(!pause(&mut world));
        world.run_for(mins(61));
        assert!(pause(&mut world));
    });
}

#[test]
fn an_app_without_verify_waits_for_the_failure() {
    let mut world =
        at_rest(World::new(first_seed()).nodes(3).with(|settings| settings.verify = false).app("web"));
    assert!(server_dies(&mut world, "n2") >= secs(20));
}

fn median(nodes: usize, mut measure: impl FnMut(&mut World) -> Duration) -> Duration {
    let mut times: Vec<Duration> = sample(FAILURES).map(|seed| measure(&mut cluster(seed, nodes))).collect();
    times.sort_unstable();
    quantile(&times, 0.5)
}

#[test]
fn one_of_two_servers_is_removed_sooner_by_the_first_than_by_the_later_one() {
    let [first, later] = ["n2", "n1"].map(|victim| {
        median(2, |world| {
            let time = server_dies(world, victim);
            assert_eq!(world.count("no-quorum"), 0, "{}", world.picture());
            time
        })
    });
    assert!(first <= secs(14) && (secs(21)..=secs(24)).contains(&later), "{first:?} {later:?}");
}

#[test]
fn a_pair_without_a_witness_that_answers_or_with_its_own_half_delay_is_not_quick() {
    let mut world = cluster(first_seed(), 2);
    world.witness_off.insert(0);
    world.crash("n2", Down::Machine);
    world.run_for(mins(5));
    assert_no_removal(&world);

    let world = World::new(first_seed())
        .nodes(2)
        .with(|settings| (settings.witnesses, settings.half_delay_is_set) = (1, true));
    assert!(server_dies(&mut at_rest(world.app("web")), "n2") >= secs(30));
}

/// Goal: the time in which a node had no network itself does not count as its partner's silence.
#[test]
fn one_of_two_that_was_offline_itself_removes_nobody() {
    for_seeds(30, |seed| {
        let mut world = cluster(seed, 2);
        let since = world.now;
        world.partition(&["n1"]);
        world.cut_from_internet("n1");
        world.run_for(secs(11 + seed % 30));
        world.heal();
        world.run_for(mins(2));
        let removes =
            |start: &crate::engine::outside::Start| start.by == "n1" && !start.told.remove.is_empty();
        assert!(!world.outside.starts_since(since).any(removes), "{}", world.picture());
    });
}

pub fn server_dies_again(world: &mut World, node: &str) -> Duration {
    world.crash(node, Down::Machine);
    world.run_for(mins(1));
    world.start(node);
    let pause = mins(2) + world.rng.duration_below(mins(10));
    world.run_for(pause);
    server_dies(world, node)
}

#[test]
fn a_server_that_was_off_gets_no_more_time_when_it_dies_again() {
    let time = quantile(&times(sample(FAILURES), 3, false, server_dies_again), 0.5);
    assert!(time <= secs(11), "{time:?}");
}

/// The time counts from the end of the web server, which comes up to a minute after that of picored.
pub fn server_shuts_down(world: &mut World, node: &str) -> Duration {
    world.stop(node);
    let pause = world.rng.duration_below(mins(1));
    world.run_for(pause);
    assert_no_removal(world);
    world.crash(node, Down::Machine);
    time_until(world, node, false)
}

#[test]
fn nine_of_ten_servers_are_removed_within_12_s_of_the_end_of_a_shutdown() {
    let times = times(sample(2 * FAILURES), 3, false, server_shuts_down);
    let [ninth_decile, longest] = [0.9, 1.0].map(|part| quantile(&times, part));
    say(&format!("  after a shutdown: 90 % within {ninth_decile:.1?}, all within {longest:.1?}"));
    assert!(ninth_decile <= secs(12), "{times:?}");

    // A quick shutdown is like a sudden death. One of three servers is probed within three intervals (SWIM 4.3).
    let until_probed = 3 * picored_timing().probe_interval;
    let (deadtime, last_ping_and_gossip) = (secs(8), secs(2));
    assert!(longest <= until_probed + deadtime + last_ping_and_gossip, "{times:?}");

    let of_pair = median(2, |world| server_shuts_down(world, "n2"));
    assert!(of_pair <= secs(12), "{of_pair:?}");
}

#[test]
fn a_web_server_may_restart_while_its_picored_is_stopped() {
    for (step, seed) in (1..).zip(sample(80)) {
        let mut world = cluster(seed, 3);
        world.stop("n2");
        world.run_for(secs(step));
        restart(&mut world, "n2", secs(5));
        world.run_for(mins(2));
        assert_no_removal(&world);
    }
}

#[test]
fn nobody_waits_for_a_runner_that_stops_during_a_run_or_right_after_it() {
    for wait_for_the_end in [false, true] {
        let time = median(3, |world| {
            let runner = runner(world);
            world.sync(&runner);
            while wait_for_the_end && !world.node(&runner).runs.is_empty() {
                world.run_for(millis(1));
            }
            world.stop(&runner);
            world.expect_within(secs(4), "it exits", |world| !world.node(&runner).is_running());
            world.crash(&runner, Down::Machine);
            time_until(world, &runner, false)
        });
        assert!(time <= secs(11), "{time:?}");
    }
}

#[test]
fn a_runner_that_stops_during_a_run_tells_the_others_what_it_has_published() {
    for_seeds(5, |seed| {
        let mut world = cluster(seed, 3);
        let runner = runner(&world);
        let mut others = world.names();
        others.retain(|name| *name != runner);

        world.set_health(&others[0], "web", Health::Down);
        world.node_mut(&runner).behaviour = Behaviour::Takes(secs(2));
        world.expect_within(mins(1), "the run begins", |world| !world.node(&runner).runs.is_empty());
        world.stop(&runner);
        world.expect_within(secs(4), "it exits", |world| !world.node(&runner).is_running());

        for other in &others {
            let status = world.ask(world.index(other), r#"{"cmd":"status"}"#);
            let servers = status["servers"].as_array().unwrap();
            let published = servers.iter().filter(|server| server["published"][0] == "web").count();
            assert_eq!(published, 2, "{}", world.blame(&status.to_string()));
        }
    });
}

#[test]
fn one_of_64_servers_is_removed_within_a_median_of_15_s() {
    let mut world = cluster(first_seed(), 64);
    world.inspect_every = mins(10);
    let mut times = [3, 7, 14, 21, 27, 33, 39, 44, 48, 55, 60].map(|number| {
        let victim = format!("n{number}");
        world.crash(&victim, Down::Machine);
        let time = time_until(&mut world, &victim, false);
        world.run_for(mins(1));
        time
    });
    times.sort_unstable();
    assert!(quantile(&times, 0.5) <= secs(15), "{times:?}");
}

/// A server is away for 20 s of every minute. After its third outage it stays out, until it has been stable for long.
#[test]
fn a_server_that_flaps_is_held_out() {
    type Step = fn(&mut World, &str);
    let off: [Step; 2] = [|world, node| world.crash(node, Down::Machine), World::start];
    for_seeds(10, |seed| {
        for [leave, come_back] in [off, [World::suspend, World::thaw]] {
            let mut world = cluster(seed, 3);
            for outage in 1..=10 {
                leave(&mut world, "n2");
                world.run_for(secs(20));
                come_back(&mut world, "n2");
                world.run_for(secs(40));
                assert!(outage < 3 || world.records("web") == ["n1", "n3"], "{}", world.picture());
            }
            let status = world.ask(world.index(&runner(&world)), r#"{"cmd":"status"}"#);
            assert!(status["summary"].to_string().contains("n2 keeps failing"), "{status}");
            let time = time_until_within(&mut world, mins(10), "n2", true);
            assert!(time > mins(9), "{time:?}");
        }
    });
}

/// The last by name flaps here, because a server that becomes the runner knows nothing of its own outages.
#[test]
fn a_restart_does_not_forget_that_a_server_flaps() {
    let mut world = cluster(first_seed(), 3);
    for _ in 0..6 {
        world.crash("n3", Down::Machine);
        world.run_for(secs(20));
        world.start("n3");
        world.run_for(secs(40));
    }
    for index in [0, 1] {
        world.say(index, r#"{"cmd":"restart"}"#);
        world.run_for(mins(1));
        assert_eq!(world.records("web"), ["n1", "n2"]);
    }
}

#[test]
fn a_server_that_flaps_is_published_when_no_other_is_up() {
    let mut world = cluster(first_seed(), 3);
    for _ in 0..5 {
        world.crash("n2", Down::Machine);
        world.run_for(secs(20));
        world.start("n2");
        world.run_for(secs(40));
    }
    ["n1", "n3"].iter().for_each(|name| world.set_health(name, "web", Health::Down));
    assert!(time_until(&mut world, "n2", true) <= secs(15));
}

#[test]
fn a_server_that_returns_is_held_beside_a_failed_one_that_still_serves() {
    for_seeds(4, |seed| {
        let mut world = cluster(seed, 5);
        world.crash("n1", Down::Process);
        world.crash("n2", Down::Machine);
        world.run_for(mins(2));
        for name in ["n3", "n4", "n5"] {
            world.set_health(name, "web", Health::Down);
        }
        world.run_for(mins(3));
        assert_eq!(world.records("web"), ["n1"]);

        world.start("n2");
        assert!(time_until(&mut world, "n2", true) >= secs(15), "{}", world.blame("back too soon"));
    });
}

pub type Trouble = fn(&mut World, &str, Duration);

/// Applies one trouble for each seed, which lasts from `shortest` to `longest`. Each hits a new cluster, because the
/// caution after one would protect against the next. Returns how many removed an address.
pub fn troubles(
    seeds: Range<u64>,
    nodes: usize,
    [shortest, longest]: [Duration; 2],
    patient: bool,
    trouble: Trouble,
) -> usize {
    let removes = |seed: &u64| {
        let mut world = cluster_with(*seed, nodes, patient);
        let (victim, time) =
            (world.rng.below(nodes), shortest + world.rng.duration_below(longest - shortest));
        trouble(&mut world, &format!("n{}", victim + 1), time);
        world.run_for(mins(1));
        removals(&world) > 0
    };
    seeds.filter(removes).count()
}

pub fn restart(world: &mut World, node: &str, time: Duration) {
    world.set_health(node, "web", Health::Down);
    world.run_for(time);
    world.set_health(node, "web", Health::Up);
}

pub fn stall(world: &mut World, node: &str, time: Duration) {
    world.suspend(node);
    world.run_for(time);
    world.thaw(node);
}

/// The server keeps running, and reaches the provider and the witness.
fn cut(world: &mut World, node: &str, time: Duration) {
    world.partition(&[node]);
    world.run_for(time);
    world.heal();
}

#[test]
fn short_restarts_remove_nothing() {
    assert_eq!([2, 3].map(|nodes| troubles(sample(200), nodes, [secs(1), secs(5)], false, restart)), [0, 0]);
}

#[test]
fn short_stalls_remove_nothing() {
    assert_eq!(
        [2, 3].map(|nodes| troubles(sample(200), nodes, [millis(500), secs(8)], false, stall)),
        [0, 0]
    );
}

#[test]
fn short_cuts_remove_nothing() {
    assert_eq!([2, 3].map(|nodes| troubles(sample(200), nodes, [secs(7), secs(8)], false, cut)), [0, 0]);
}

#[test]
fn the_last_ping_of_deadtime_gets_time_for_its_answer() {
    let far_cut = |world: &mut World, node: &str, time| {
        world.net.link.delay = millis(100);
        cut(world, node, time);
    };
    assert_eq!(
        [2, 3].map(|nodes| troubles(sample(200), nodes, [millis(7_900), secs(8)], false, far_cut)),
        [0, 0]
    );
}

#[test]
fn a_day_of_packet_loss_removes_nothing() {
    for_seeds(1, |seed| {
        for (nodes, loss) in [(2, 0.1), (2, 0.3), (3, 0.1), (3, 0.3), (5, 0.1), (5, 0.3)] {
            let mut world = cluster(seed, nodes).loss(loss);
            world.inspect_every = mins(10);
            world.run_for(hours(24));
            say(&format!("  {nodes} nodes, loss {loss}: {} suspicions", world.count("node-suspect")));
            assert_no_removal(&world);
        }
    });
}

#[test]
fn a_link_that_is_cut_one_way_causes_no_run() {
    for nodes in [3, 5] {
        let names = cluster(first_seed(), nodes).names();
        for (from, to) in names.iter().flat_map(|from| names.iter().map(move |to| (from, to))) {
            let mut world = cluster(first_seed(), nodes);
            let since = world.now;
            world.cut_one_way(from, to);
            world.run_for(mins(3));
            assert_eq!(world.outside.starts_since(since).count(), 0, "{from} to {to}: {}", world.picture());
        }
    }
}

/// Goal: the runner's side of a new partition removes no suspect if it is the smaller one.
/// Method: that side still reaches DNS, and suspects the others only one by one.
#[test]
fn a_minority_removes_no_suspect_before_it_notices_the_partition() {
    for_seeds(10, |seed| {
        for (nodes, minority) in [(3, 1), (5, 1), (5, 2), (7, 3)] {
            let mut world = cluster(seed, nodes);
            let (mut side, runner, since) = (world.names(), runner(&world), world.now);
            side.sort_by_key(|name| *name != runner);
            side.truncate(minority);
            world.partition(&side.iter().map(String::as_str).collect::<Vec<_>>());
            world.run_for(mins(3));
            for start in world.outside.starts_since(since).filter(|start| side.contains(&start.by)) {
                let mut removed =
                    start.told.members.iter().filter(|it| start.told.remove.contains(&it.addrs[0]));
                assert!(removed.all(|it| it.member == "failed"), "{}", world.blame("a false removal"));
            }
            assert!(world.count("app-silent") > 0, "{}", world.blame("the majority did not use the rule"));
        }
    });
}

#[test]
fn a_server_that_serves_stays_when_its_picored_dies() {
    for_seeds(20, |seed| {
        let mut world = cluster(seed, 3).loss(if seed % 2 == 0 { 0.1 } else { 0.0 });
        world.crash(&format!("n{}", seed % 3 + 1), Down::Process);
        world.run_for(mins(2));
        assert_no_removal(&world);
    });
}

/// Goal: two nodes do not leave a run to each other for long.
/// Method: the runner gives up, and neither gossip nor a periodic push/pull says so.
#[test]
fn the_next_in_line_asks_a_runner_that_is_overdue() {
    for_seeds(5, |seed| {
        let rarely = |timing: &mut Timing| timing.push_pull_interval = hours(24);
        let mut world =
            at_rest(World::new(seed).nodes(2).app("web").timing_of("n1", rarely).timing_of("n2", rarely));
        let (first, next) = if runner(&world) == "n1" { ("n1", "n2") } else { ("n2", "n1") };
        world.net.drops_datagrams = true;
        world.script(first, [Behaviour::Fail(77)]);
        world.say(world.index(first), r#"{"cmd":"sync"}"#);
        world.set_health(next, "web", Health::Down);
        time_until_within(&mut world, secs(35), next, false);
    });
}

#[test]
fn a_node_that_boots_soon_agrees_that_a_server_has_failed_meanwhile() {
    for_seeds(10, |seed| {
        let mut world = cluster(seed, 5);
        world.crash("n1", Down::Machine);
        world.crash("n2", Down::Machine);
        world.run_for(mins(3));
        world.start("n1");
        let has_lost_one = |world: &mut World| world.view(0).iter().any(|it| it.is(&["failed"]));
        world.expect_within(secs(30), "n2 has failed", has_lost_one);
    });
}

/// Goal: a site that is restarted on one server after the other is never left with only the one that is down.
#[test]
fn an_app_or_a_server_that_has_just_returned_is_published_when_the_last_other_stops() {
    for_seeds(8, |seed| {
        let mut world = at_rest(World::new(seed).nodes(3).app("web"));
        let is_in =
            |world: &World, node: &str| world.outside.records("web").contains(&world.node(node).addr.ip());
        world.set_health("n1", "web", Health::Down);
        match seed % 2 {
            0 => world.set_health("n2", "web", Health::Down),
            _ => world.crash("n2", Down::Machine),
        }
        world.run_for(secs(60));
        assert!(!is_in(&world, "n2"));
        world.set_health("n3", "web", Health::Down);
        world.run_for(secs(20));
        match seed % 2 {
            0 => world.set_health("n2", "web", Health::Up),
            _ => world.start("n2"),
        }
        let limit = if seed % 2 == 0 { secs(20) } else { secs(12) };
        world.expect_within(limit, "n2 replaces n3", |world| is_in(world, "n2") && !is_in(world, "n3"));
    });
}
