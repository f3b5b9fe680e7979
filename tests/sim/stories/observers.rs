//! The outside rule: a server that is well inside, but that nobody reaches.

use std::net::IpAddr;

use picored::delivery::{Config, EventKind, Mode};
use picored::safety::outside::Outside;
use picored::safety::ranking::publish_limit::PublishLimit;

use crate::engine::node::Health;
use crate::engine::world::{Down, World};
use crate::stories::failover::{assert_no_removal, at_rest, removals, restart, stall, time_until};
use crate::{first_seed, for_seeds, hours, mins, secs};

/// A cluster with `"outside": "60s"` or `"warn"`, and a handler for the rule's events.
fn unstarted(seed: u64, nodes: usize, removes: bool) -> World {
    let mut world = World::new(seed).nodes(nodes).app("web");
    world.settings.outside = Some(if removes { Outside::every(secs(60)) } else { Outside::WARN });
    let events = vec![EventKind::AppUnreachable, EventKind::AppReachable];
    let mail = Config { name: "mail".into(), mode: Mode::Event, events, ..world.settings.handler() };
    world.settings.handlers.push(mail);
    world
}

fn cluster(seed: u64, nodes: usize) -> World {
    at_rest(unstarted(seed, nodes, true))
}

fn mails(world: &World) -> Vec<String> {
    let mails = world.outside.starts.iter().filter(|start| start.told.handler == "mail");
    mails.map(|start| format!("{} {} {}", start.told.event, start.told.app, start.told.node)).collect()
}

/// The replies to `status` and `why`.
fn texts(world: &mut World, node: &str) -> [String; 2] {
    let index = world.index(node);
    [r#"{"cmd":"status"}"#, r#"{"cmd":"why"}"#].map(|request| world.ask(index, request).to_string())
}

fn assert_says(world: &mut World, node: &str, text: &str) {
    let replies = texts(world, node);
    assert!(replies.iter().all(|reply| reply.contains(text)), "{text}: {replies:#?}");
}

#[test]
fn a_server_behind_a_dropped_port_leaves_within_two_minutes_and_returns_after_hold_up() {
    for_seeds(10, |seed| {
        for nodes in [3, 5] {
            let mut world = cluster(seed, nodes);
            world.block_apps("n2");
            let time = time_until(&mut world, "n2", false);
            assert!((secs(40)..=mins(2)).contains(&time), "{time:?}");
            world.run_for(mins(5));
            assert_says(&mut world, "n2", "the others cannot reach http://10.0.0.2:443/ here");
            assert_says(&mut world, "n1", "the others cannot reach n2 at http://10.0.0.2:443/");
            assert_eq!(world.count("app-unreachable"), nodes, "each log has it once");
            world.heal();
            assert!((secs(15)..mins(1)).contains(&time_until(&mut world, "n2", true)));
            world.run_for(mins(2));
            assert_eq!(mails(&world), ["app-unreachable web n2", "app-reachable web n2"]);
            assert!(texts(&mut world, "n2").iter().all(|reply| !reply.contains("cannot reach")));
            assert_eq!(removals(&world), 1);
        }
    });
}

fn automatic(seed: u64, nodes: usize) -> World {
    at_rest(unstarted(seed, nodes, true).with(|settings| settings.outside = Some(Outside::AUTO)))
}

#[test]
fn auto_removes_a_server_whose_port_closes_and_keeps_it_out_while_the_others_are_down() {
    for_seeds(5, |seed| {
        let mut world = automatic(seed, 3);
        world.block_apps("n2");
        assert!(time_until(&mut world, "n2", false) <= mins(2));
        assert_says(&mut world, "n1", "the others cannot reach n2 at tcp 10.0.0.2:443");

        world.set_health("n1", "web", Health::Down);
        world.set_health("n3", "web", Health::Down);
        world.run_for(mins(5));
        assert_eq!(mails(&world), ["app-unreachable web n2"]);
    });
}

#[test]
fn auto_says_nothing_about_a_firewall_that_admits_only_a_cdn() {
    for_seeds(4, |seed| {
        for (nodes, closed) in [(2, 2), (3, 3), (3, 2), (5, 5)] {
            let mut world = unstarted(seed, nodes, true).with(|own| own.outside = Some(Outside::AUTO));
            world.names()[..closed].iter().for_each(|name| world.block_apps(name));
            let mut world = at_rest(world);

            world.run_for(mins(20));
            assert!(texts(&mut world, "n1").iter().all(|reply| !reply.contains("cannot reach")));
            assert_eq!(mails(&world), [""; 0]);
            assert_no_removal(&world);
        }
    });
}

#[test]
fn auto_gives_all_addresses_back_when_such_a_firewall_comes_to_one_server_after_the_other() {
    for_seeds(4, |seed| {
        let mut world = automatic(seed, 3);
        for name in world.names() {
            world.block_apps(&name);
            world.run_for(mins(5));
        }
        assert_eq!(world.records("web"), ["n1", "n2", "n3"]);
        assert_eq!(mails(&world), ["app-unreachable web n1", "app-reachable web n1"]);
    });
}

#[test]
fn warn_reports_and_removes_nothing() {
    let mut world = at_rest(unstarted(first_seed(), 3, false));
    world.block_apps("n2");
    world.run_for(mins(10));
    assert_says(&mut world, "n2", "the others cannot reach");
    assert_eq!(mails(&world), ["app-unreachable web n2"]);
    assert_no_removal(&world);
}

#[test]
fn a_forgotten_firewall_shows_within_seconds_and_does_not_delay_the_first_run() {
    let mut world = unstarted(first_seed(), 3, true);
    world.block_apps("n2");
    let mut world = world.settled();
    assert_eq!(world.records("web"), ["n1", "n2", "n3"]);
    world.run_for(secs(6));
    assert_says(&mut world, "n2", "cannot reach http://10.0.0.2:443/ here");
    assert!(world.count("outside-failed") > 0 && mails(&world).is_empty(), "{}", world.picture());
}

#[test]
fn a_firewall_that_bans_one_observer_removes_nobody() {
    for nodes in [3, 5] {
        let mut world = cluster(first_seed(), nodes);
        world.net.firewalls.insert((1, 0));
        world.run_for(mins(30));
        assert_says(&mut world, "n1", "n2 cannot reach");
        assert_no_removal(&world);
        assert_eq!(mails(&world), [""; 0]);
    }
}

/// The partner's finding is wrong here, because visitors do reach the server.
#[test]
fn in_a_pair_a_ban_of_the_partner_costs_no_visitor() {
    for_seeds(5, |seed| {
        for fault in [Health::Down, Health::Wrong, Health::Hang] {
            let mut world = automatic(seed, 2);
            world.net.firewalls.insert((1, 0));
            time_until(&mut world, "n1", false);
            assert_says(&mut world, "n1", "n2 cannot reach");

            world.set_health("n2", "web", fault);
            world.expect_within(secs(90), "n1 replaces n2", |world| world.records("web") == ["n1"]);
            world.run_for(mins(5));
            assert_eq!(world.records("web"), ["n1"]);
        }
    });
}

#[test]
fn in_a_pair_a_server_with_a_closed_port_leaves_and_returns() {
    for_seeds(5, |seed| {
        let mut world = automatic(seed, 2);
        world.block_apps("n2");
        assert!(time_until(&mut world, "n2", false) <= mins(2));
        world.run_for(mins(3));
        assert_eq!(mails(&world), ["app-unreachable web n2"]);

        world.heal();
        assert!(time_until(&mut world, "n2", true) < mins(1));
        world.run_for(mins(2));
        assert_eq!(mails(&world), ["app-unreachable web n2", "app-reachable web n2"]);
        assert_eq!(removals(&world), 1);
    });
}

#[test]
fn in_a_pair_a_primary_with_a_closed_port_is_only_an_alert() {
    let mut world = unstarted(first_seed(), 2, true);
    world.settings.backup = Some(PublishLimit::new(1, vec!["n1".into()]));
    let mut world = at_rest(world);
    world.block_apps("n1");
    world.run_for(mins(10));
    assert_eq!(world.records("web"), ["n1"]);
    assert_eq!(mails(&world), ["app-unreachable web n1"]);
}

/// Asserts that no run has written `addr` while one of the servers restarted.
fn assert_out_through_restarts(world: &mut World, addr: IpAddr) {
    let writes = world.outside.writes.len();
    for name in world.names() {
        world.crash(&name, Down::Process);
        world.start(&name);
        world.run_for(mins(3));
    }
    let is_added = world.outside.writes[writes..].iter().any(|write| write.addrs.contains(&addr));
    assert!(!is_added, "{}", world.picture());
}

#[test]
fn in_a_pair_a_restart_brings_no_unreachable_server_back() {
    for_seeds(8, |seed| {
        let mut world = automatic(seed, 2);
        world.block_apps("n2");
        time_until(&mut world, "n2", false);
        world.run_for(secs(10));
        let addr = world.node("n2").addr.ip();
        assert_out_through_restarts(&mut world, addr);
    });
}

#[test]
fn in_a_pair_no_other_outage_is_taken_for_a_closed_port() {
    let outages: [fn(&mut World); 3] = [
        |world| {
            world.crash("n2", Down::Machine);
            world.run_for(mins(5));
            world.start("n2");
        },
        |world| {
            world.set_health("n2", "web", Health::Down);
            world.run_for(mins(5));
            world.set_health("n2", "web", Health::Up);
        },
        |world| {
            world.cut("n1", "n2");
            world.run_for(mins(5));
            world.heal();
        },
    ];
    for_seeds(10, |seed| {
        for outage in outages {
            let world = unstarted(seed, 2, true)
                .with(|settings| (settings.outside, settings.witnesses) = (Some(Outside::AUTO), 1));
            let mut world = at_rest(world);
            outage(&mut world);
            world.run_for(mins(10));
            assert_eq!(mails(&world), [""; 0]);
        }
    });
}

#[test]
fn an_observer_that_reaches_nobody_removes_nobody() {
    for bad in [&[0][..], &[0, 1]] {
        let mut world = cluster(first_seed(), 3);
        world.net.firewalls.extend(bad.iter().flat_map(|&from| (0..3).map(move |to| (from, to))));
        world.run_for(mins(30));
        assert_no_removal(&world);
    }
}

/// For example, `verify` names a port that is closed everywhere.
#[test]
fn an_endpoint_that_answers_nowhere_is_reported_and_removes_nobody() {
    for_seeds(5, |seed| {
        let mut world = cluster(seed, 5);
        world.names().iter().for_each(|name| world.block_apps(name));
        world.run_for(mins(30));
        assert_eq!(mails(&world).len(), 5);
        assert_no_removal(&world);
    });
}

#[test]
fn two_unreachable_servers_of_three_both_leave_unless_min_up_keeps_them() {
    for (min_up, fewest) in [(1, 1), (3, 3)] {
        let world = unstarted(first_seed(), 3, true)
            .with(|settings| settings.min_up = picored::safety::MinUp::Count(min_up));
        let mut world = at_rest(world);
        ["n1", "n2"].iter().for_each(|name| world.block_apps(name));
        world.run_for(mins(10));
        assert_eq!(world.records("web").len(), fewest, "{}", world.picture());
    }
}

#[test]
fn an_unreachable_server_stays_out_until_it_answers() {
    let troubles: [fn(&mut World); 4] = [
        |world| {
            for observer in ["n2", "n3"] {
                world.crash(observer, Down::Process);
                world.start(observer);
                world.run_for(secs(2));
            }
        },
        |world| world.crash("n3", Down::Machine),
        |world| restart(world, "n1", secs(20)),
        |world| stall(world, "n2", secs(6)),
    ];
    for_seeds(5, |seed| {
        for trouble in troubles {
            let mut world = cluster(seed, 3);
            world.block_apps("n1");
            time_until(&mut world, "n1", false);
            world.run_for(secs(10));
            let writes = world.outside.writes.len();
            trouble(&mut world);
            world.run_for(mins(5));
            let n1 = world.node("n1").addr.ip();
            let added = world.outside.writes[writes..].iter().any(|write| write.addrs.contains(&n1));
            assert!(!added, "{}", world.picture());
            world.heal();
            time_until(&mut world, "n1", true);
        }
    });
}

#[test]
fn forcing_the_app_up_overrides_the_observers() {
    let mut world = cluster(first_seed(), 3);
    world.block_apps("n1");
    time_until(&mut world, "n1", false);
    world.say(0, r#"{"cmd":"app","app":"web","to":"up"}"#);
    assert!(time_until(&mut world, "n1", true) < secs(10));
}

#[test]
fn a_day_of_packet_loss_removes_nobody() {
    for_seeds(1, |seed| {
        for loss in [0.1, 0.3] {
            let mut world = cluster(seed, 3).loss(loss);
            world.inspect_every = mins(10);
            world.run_for(hours(24));
            assert_no_removal(&world);
        }
    });
}

fn dual_stack(seed: u64, nodes: usize) -> World {
    at_rest(unstarted(seed, nodes, true).with(|settings| settings.dual_stack = true))
}

#[test]
fn one_address_that_nobody_reaches_leaves_until_it_answers() {
    let addr: IpAddr = "2001:db8::2".parse().expect("an address");
    let count = |world: &World| world.outside.records("web").len();
    for_seeds(4, |seed| {
        // In the last case only one observer can try it.
        for (nodes, without_ipv6) in [(2, None), (3, None), (5, None), (3, Some("n3"))] {
            let mut world = dual_stack(seed, nodes);
            without_ipv6.iter().for_each(|name| world.node_mut(name).lacks_ipv6_route = true);
            world.node_mut("n2").refuses_ipv6 = true;
            world.expect_within(mins(2), "it is out", |world| !world.outside.records("web").contains(&addr));
            world.run_for(secs(30));
            assert_eq!(count(&world), 2 * nodes - 1);
            assert_says(&mut world, "n2", "the others cannot reach http://[2001:db8::2]:443/ here");
            assert_says(&mut world, "n1", "the others cannot reach n2 at http://[2001:db8::2]:443/");
            assert_eq!(mails(&world), ["app-unreachable web n2"]);
            assert_out_through_restarts(&mut world, addr);

            world.node_mut("n2").refuses_ipv6 = false;
            world.expect_within(mins(1), "it is back", |world| count(world) == 2 * nodes);
            world.run_for(mins(1));
            assert!(texts(&mut world, "n1").iter().all(|reply| !reply.contains("cannot reach")));
            assert_eq!(mails(&world), ["app-unreachable web n2", "app-reachable web n2"]);
        }
    });
}

#[test]
fn a_family_that_is_reached_nowhere_stays() {
    let mut world = unstarted(first_seed(), 3, true).with(|settings| settings.dual_stack = true);
    world.nodes.iter_mut().for_each(|node| node.refuses_ipv6 = true);
    let mut world = at_rest(world);
    world.run_for(mins(10));
    assert_says(&mut world, "n2", "the others cannot reach http://[2001:db8::2]:443/ here");
    assert_eq!(mails(&world), [""; 0]);
    assert_no_removal(&world);
}

#[test]
fn observers_without_ipv6_warn_of_nothing() {
    let mut world = dual_stack(first_seed(), 3);
    world.nodes.iter_mut().for_each(|node| node.lacks_ipv6_route = true);
    world.run_for(mins(10));
    assert!(texts(&mut world, "n1").iter().all(|reply| !reply.contains("cannot reach")));
}
