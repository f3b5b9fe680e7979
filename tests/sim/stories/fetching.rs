//! The record of the published set in whole clusters: how it spreads, and what a takeover makes of it.

use picored::delivery::{Config, Mode, Place};
use picored::safety::OnNoQuorum;

use crate::engine::node::{Behaviour, Health};
use crate::engine::world::{Down, World};
use crate::stories::runner::{is_right, others, runner, runs, web, with};
use crate::{first_seed, for_seeds, hours, millis, mins, number_from_environment, say, secs};

/// More nodes ask at once than the runner accepts. `NODES=1000` measures a larger cluster.
#[test]
fn a_large_cluster_fetches_a_new_record_without_another_run() {
    let nodes = number_from_environment("NODES").unwrap_or(50);
    let mut world = World::new(first_seed()).nodes(nodes as usize).app("web");
    world.inspect_every = mins(10);
    world.start_all_within(millis(100) * nodes as u32);
    let took = world.expect_within(mins(20), "all are published", |world| {
        world.outside.records("web").len() == nodes as usize
    });
    say(&format!("{nodes} nodes were published {took:?} after the last one started"));
    world.run_for(mins(1));
    let (since, writes) = (world.now, world.outside.writes.len());
    world.set_health("n2", "web", Health::Down);
    world.expect_within(mins(1), "a run has started", |world| runs(world, since) > 0);
    let bytes = world.net.stream_bytes;
    world.expect_within(secs(5), "it has written", |world| world.outside.writes.len() > writes);
    let took = world.expect_within(secs(20), "all know the set", |world| all_hold_the_true_record(world));
    let bytes = (world.net.stream_bytes - bytes) / nodes;
    say(&format!("{nodes} nodes held the new record {took:?} after the run; {bytes} bytes of TCP per node"));
    world.run_for(mins(1));
    assert_eq!(runs(&world, since), 1, "{}", world.full_picture());
}

#[test]
fn a_takeover_repeats_only_the_app_whose_run_was_interrupted() {
    for_seeds(5, |seed| {
        let mut world = World::new(seed).nodes(3).app("web").app("mail").settled();
        world.run_for(mins(1));
        let (first, since) = (runner(&world), world.now);
        world.script(&first, [Behaviour::Hang]);
        world.set_health(&others(&world, &first)[0], "web", Health::Down);
        world.expect_within(mins(1), "a run has started", |world| runs(world, since) > 0);
        world.run_for(secs(2));
        world.crash(&first, Down::Process);
        is_right(&mut world, mins(2), "another node has finished it");
        world.run_for(mins(2));
        let made: Vec<_> =
            world.outside.starts_since(since).map(|it| (&*it.told.app, &*it.told.reason)).collect();
        assert_eq!(made, [("web", "change"), ("web", "takeover")]);
        assert!(all_hold_the_true_record(&world), "{}", world.full_picture());
    });
}

#[test]
fn a_takeover_of_picored1_repeats_only_the_interrupted_call() {
    for_seeds(5, |seed| {
        let mut world = World::new(seed).nodes(3).app("web").with(|settings| settings.handler = false);
        world.settings.handlers.push(Config {
            name: "calls".into(),
            mode: Mode::Picored1,
            ..world.settings.handler()
        });
        let mut world = world.started();
        world.run_for(mins(2));
        let (first, since) = (world.outside.starts.last().expect("a call").by.clone(), world.now);
        let other = others(&world, &first).remove(0);
        world.script(&first, [Behaviour::Hang]);
        world.set_health(&other, "web", Health::Down);
        world.expect_within(mins(1), "a call has started", |world| runs(world, since) > 0);
        world.run_for(secs(2));
        world.crash(&first, Down::Process);
        world.run_for(mins(5));
        let calls =
            world.outside.starts.iter().filter(|it| it.at > since).filter_map(|it| it.told.call.clone());
        assert_eq!(calls.collect::<Vec<_>>(), vec![(world.node(&other).addr.ip(), "down".to_owned()); 2]);
    });
}

/// The handler wrote the address and then failed. When no server is up any more, the address must not be dropped.
#[test]
fn an_address_that_a_failed_run_may_have_added_is_kept_below_min_up() {
    for_seeds(5, |seed| {
        let mut world = web(seed, 3);
        world.set_health("n2", "web", Health::Down);
        is_right(&mut world, mins(1), "n2 is removed");
        world.nodes.iter_mut().for_each(|node| node.behaviour = Behaviour::FailAfter(1));
        world.set_health("n2", "web", Health::Up);
        is_right(&mut world, mins(2), "n2 is written");
        world.nodes.iter_mut().for_each(|node| node.behaviour = Behaviour::Fail(1));
        world.names().iter().for_each(|name| world.set_health(name, "web", Health::Down));
        world.run_for(mins(1));
        world.nodes.iter_mut().for_each(|node| node.behaviour = Behaviour::Succeed);
        world.expect_within(mins(6), "a run has succeeded", |world| all_hold_the_true_record(world));
        assert_eq!(world.records("web"), ["n1", "n2", "n3"]);
    });
}

#[test]
fn two_nodes_that_withdraw_at_once_do_not_add_each_other_again() {
    for_seeds(10, |seed| {
        let mut world = with(seed, 5, |settings| settings.on_no_quorum = OnNoQuorum::WithdrawSelf);
        let since = world.now;
        ["n3", "n4", "n5"].iter().for_each(|name| world.crash(name, Down::Process));
        world.run_for(mins(5));
        assert_eq!(world.records("web"), ["n3", "n4", "n5"], "{}", world.full_picture());
        assert!(runs(&world, since) <= 3, "{}", world.full_picture());
    });
}

#[test]
fn max_remove_counts_the_whole_app_for_a_handler_that_publishes_only_its_own_address() {
    let mut world =
        World::new(first_seed()).nodes(4).app("web").with(|settings| settings.max_remove = Some(50));
    let own = Config {
        name: "own".into(),
        mode: Mode::Picored1,
        place: Place::SelfOnly,
        ..world.settings.handler()
    };
    world.settings.handlers.push(own);
    let mut world = world.settled();
    world.run_for(mins(1));
    for (name, is_called_down) in [("n1", true), ("n2", true), ("n3", false)] {
        world.set_health(name, "web", Health::Down);
        world.run_for(mins(1));
        assert_eq!(world.outside.called[name].is_empty(), is_called_down, "{name}");
    }
}

#[test]
fn a_forgotten_server_that_stayed_published_does_not_become_a_stranger() {
    let mut world =
        with(first_seed(), 3, |settings| settings.joins = crate::engine::settings::Joins::First(1));
    world.inspect_every = mins(10);
    ["n1", "n2"].iter().for_each(|name| world.set_health(name, "web", Health::Down));
    is_right(&mut world, mins(2), "only n3 is published");
    world.crash("n3", Down::Machine);
    world.run_for(mins(3));
    world.forget_everywhere("n3");
    world.run_for(hours(25));
    world.set_health("n1", "web", Health::Up);
    world.expect_within(mins(2), "n1 replaces it", |world| world.records("web") == ["n1"]);
}

/// Whether every running node is certain of the addresses that DNS really has. Below `min_up` there may be no
/// run that could establish this.
fn all_hold_the_true_record(world: &World) -> bool {
    world.settings.apps.iter().all(|app| {
        let mut records =
            world.nodes.iter().filter_map(|node| node.record(&world.settings.handler_of(app), app));
        records.all(|record| {
            let addrs = record.addresses().iter().map(|address| &address.addr);
            record.published.is_none() || (record.certain && addrs.eq(world.outside.records(app)))
        })
    })
}
