//! Many sites on a few servers, each with its own handler.

use picored::limits::{PARALLEL_MAX, RUNS_PER_PROGRAM_MAX};

use crate::engine::node::{Behaviour, Health};
use crate::engine::world::{Down, World};
use crate::{first_seed, for_seeds, millis, mins, number_from_environment, say, secs};

fn cluster(seed: u64, nodes: usize, sites: usize) -> World {
    let mut world = World::new(seed).nodes(nodes).with(|settings| {
        settings.set_sites(sites);
        settings.has_one_port = true;
    });
    world.nodes.iter_mut().for_each(|node| node.behaviour = Behaviour::Takes(millis(500)));
    world.always("a node makes few runs at once", |world| {
        world.nodes.iter().all(|node| node.runs.len() <= world.settings.parallel.into())
    });
    world
}

/// `NODES` and `SITES` set the size.
#[test]
fn a_dead_server_leaves_all_sites_with_one_run_for_each() {
    let size = |name, default| number_from_environment(name).unwrap_or(default) as usize;
    let (nodes, sites) = (size("NODES", 3), size("SITES", 20));
    for_seeds(4, |seed| {
        let mut world = cluster(seed, nodes, sites).settled();
        world.run_for(mins(1));
        let since = world.now;
        world.crash("n2", Down::Machine);
        let limit = secs(if sites <= 20 { 20 } else { 30 });
        let took = world.expect_within(limit, "n2 is out", |world| world.records_are_right());
        say(&format!("{nodes} servers, {sites} sites: out of all after {took:?}"));
        world.run_for(secs(20));
        assert_eq!(world.outside.starts_since(since).count(), sites, "{}", world.picture());
    });
}

#[test]
fn the_cluster_keeps_the_spacing_and_resyncs_delay_no_change() {
    let mut world = cluster(first_seed(), 3, 30).with(|settings| settings.spacing = secs(2)).settled();
    world.run_for(mins(1));
    let runs_in = |world: &mut World, time| {
        let before = world.outside.starts.len();
        world.run_for(time);
        world.outside.starts.len() - before
    };
    world.crash("n2", Down::Machine);
    world.expect_within(secs(20), "a run has started", |world| {
        world.nodes.iter().any(|it| !it.runs.is_empty())
    });
    let runs = runs_in(&mut world, secs(20));
    assert!((8..=10 + 2 * RUNS_PER_PROGRAM_MAX).contains(&runs), "{runs} runs");
    // While a server is missing, every site asks for a repair each minute.
    world.run_for(mins(2));
    let runs = runs_in(&mut world, mins(2));
    assert!((40..=60 + RUNS_PER_PROGRAM_MAX).contains(&runs), "{runs} repairs");
    let last = world.settings.apps[29].clone();
    world.set_health("n3", &last, Health::Down);
    world.expect_within(secs(12), "the change goes first", |world| world.records_are_right());

    world.set_health("n3", &last, Health::Up);
    world.run_for(mins(18));
    let runs = runs_in(&mut world, mins(2));
    assert!((1..=4).contains(&runs), "{runs} resyncs");
}

#[test]
fn the_survivor_of_a_cut_pair_repairs_64_sites_within_90_s() {
    for_seeds(4, |seed| {
        let mut world = cluster(seed, 2, 64).with(|settings| settings.witnesses = 1).settled();
        world.cut("n1", "n2");
        let time = mins(1) + world.rng.duration_below(mins(3));
        world.run_for(time);

        let first = world.settings.apps[0].clone();
        let winner = world.outside.last_writer(&first).expect("a run").to_owned();
        world.crash(&winner, Down::Machine);
        world.expect_within(secs(90), "no name has the dead one", |world| {
            world.settings.apps.iter().all(|app| !world.records(app).contains(&winner))
        });
    });
}

#[test]
fn runs_that_wait_for_a_slow_provider_remove_a_server_from_64_sites_within_90_s() {
    let pair = cluster(first_seed(), 2, 64).with(|settings| {
        settings.witnesses = 1;
        settings.parallel = PARALLEL_MAX as u8;
    });
    let mut world = pair.settled();
    world.run_for(mins(1));

    world.nodes.iter_mut().for_each(|node| node.behaviour = Behaviour::Takes(secs(18)));
    world.crash("n1", Down::Machine);
    world.expect_within(secs(90), "n1 is out", |world| world.records_are_right());
}

#[test]
fn the_runner_of_all_sites_is_replaced_as_quickly_as_any_server() {
    let mut world = cluster(first_seed(), 3, 20).settled();
    world.sync("n2");
    world.run_for(mins(1));
    assert!(world.settings.apps.iter().all(|app| world.outside.last_writer(app) == Some("n2")));
    world.crash("n2", Down::Machine);
    world.expect_within(secs(20), "n2 is out", |world| world.records_are_right());
}

#[test]
fn an_idle_cluster_sends_no_long_tags() {
    let sent = |sites| {
        let mut world = cluster(first_seed(), 3, sites).settled();
        world.run_for(mins(2));
        let before = world.net.bytes + world.net.stream_bytes;
        world.run_for(mins(5));
        world.net.bytes + world.net.stream_bytes - before
    };
    let (one, many) = (sent(1), sent(20));
    assert!(many <= one, "{many} bytes against {one}");
}

#[test]
fn a_server_whose_long_tags_do_not_arrive_is_unknown_and_stays() {
    for_seeds(4, |seed| {
        let mut world = cluster(seed, 3, 8).settled();
        world.run_for(mins(1));
        let (since, site) = (world.now, world.settings.apps[1].clone());
        world.net.without_streams = Some(2);
        world.crash("n3", Down::Process);
        world.start("n3");
        world.run_for(mins(2));
        let members = world.ask(0, r#"{"cmd":"members"}"#);
        assert_eq!(members["members"][2]["tags"][format!("a.{site}")], "unknown", "{members}");
        let summary = world.ask(0, r#"{"cmd":"status"}"#)["summary"].to_string();
        assert!(summary.contains("WARNING") && summary.contains("check results of n3"), "{summary}");
        assert!(
            world.outside.starts_since(since).all(|start| start.told.addrs.len() == 3),
            "{}",
            world.picture()
        );
        world.set_health("n3", &site, Health::Down);
        world.run_for(secs(20));
        world.net.without_streams = None;
        world.expect_within(secs(45), "its state arrives", |world| world.records_are_right());
    });
}

/// `make many` limits the real memory, which also has the allocator's overhead and the driver's part.
#[test]
fn a_site_takes_little_heap() {
    const SITE_BYTES_MAX: i64 = 6_000;
    let heap = |sites| {
        let mut world = cluster(first_seed(), 3, sites).settled();
        world.crash("n2", Down::Machine);
        world.run_for(mins(1));
        let agent = world.node_mut("n1").agent.take();
        -allocation_counter::measure(|| drop(agent)).bytes_current
    };
    let each = (heap(32) - heap(16)) / 16;
    say(&format!("a site takes {each} bytes of heap"));
    assert!((1..=SITE_BYTES_MAX).contains(&each), "{each} bytes");
}
