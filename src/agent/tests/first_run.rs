//! What the first run of a handler waits for.

use super::cluster::{Cluster, config_of, dns};
use super::safety_rules::sets;
use super::*;
use crate::wire::{Alive, Message, serf};

fn balancer(_: usize, config: &mut Config) {
    config.handlers.push(delivery::Config { name: "lb".into(), place: Place::All, ..dns() });
}

/// The third server serves, but has no picored yet.
#[test]
fn a_half_installed_cluster_takes_nobody_out_of_its_load_balancers() {
    let mut cluster = Cluster::start(3, balancer);
    cluster.node(3).runs = false;
    cluster.run_for(secs(540));
    assert!(cluster.ran.is_empty(), "{:?}", cluster.ran);
    cluster.node(3).runs = true;
    cluster.run_for(secs(120));
    let of = |handler: &str| cluster.ran.iter().filter(|ran| ran.handler == handler).count();
    assert_eq!((of("dns"), of("lb")), (1, 3));
    let mut sets = cluster.ran.iter().filter(|ran| ran.handler != "mail").map(|ran| &ran.publish);
    assert!(sets.all(|set| *set == cluster.addrs(&[1, 2, 3])), "{:?}", cluster.ran);
}

/// A cautious operator adds the handlers last.
#[test]
fn a_first_handler_that_comes_late_waits_for_all_as_well() {
    let mut cluster = Cluster::start(3, |_, config| config.handlers.clear());
    cluster.node(3).runs = false;
    cluster.run_for(secs(300));
    (1..=2).for_each(|node| cluster.restart(node, config_of(node, 3)));
    cluster.run_for(secs(900));
    assert_eq!(sets(&cluster), [""; 0]);
    cluster.node(3).runs = true;
    cluster.run_for(secs(120));
    assert_eq!(sets(&cluster), [cluster.addrs(&[1, 2, 3])]);
}

/// A load balancer may need its first set, and that set affects no other node.
#[test]
fn a_server_that_is_never_seen_keeps_no_load_balancer_waiting_for_ever() {
    let mut cluster = Cluster::start(3, |node, config| {
        balancer(node, config);
        config.handlers.remove(0);
    });
    cluster.kill(3);
    cluster.run_for(secs(540));
    assert_eq!(cluster.ran.len(), 0, "{:?}", cluster.ran);
    cluster.run_for(secs(120));
    let sync_runs: Vec<&str> = cluster.ran.iter().map(|ran| &*ran.publish).collect();
    assert_eq!(sync_runs, [&*cluster.addrs(&[1, 2]); 2]);
}

#[test]
fn nothing_is_desired_while_nothing_is_published_and_a_running_instance_has_no_check_result() {
    let mut world = World::new(vec![dns()]);
    let meta = serf::encode_tags([("cluster", "tny"), ("a.web", "unknown")].into_iter());
    let (addr, vsn) = (&[192, 0, 2, 2], &[1, 5, 2, 2, 5, 5]);
    // par1 answers no pings, so it refutes every second to stay alive.
    for incarnation in 1..60 {
        let alive = Alive { node: "par1", addr, port: 7946, incarnation, meta: &meta, vsn };
        pings::hear(&mut world, &Message::Alive(alive));
        world.run_for(secs(1));
    }
    assert_eq!(world.runs(), 0);
    let web = world.status().apps.remove(0);
    assert_eq!((&*web.state, web.publish), ("up", None));
    assert_eq!(web.guard, Some(safety::Reason::NoFirstResult { node: "par1".into() }.to_string()));

    pings::hear_again(&mut world, "par1", 2, 60);
    assert_eq!(world.status().apps[0].publish, Some(vec!["192.0.2.1".into(), "192.0.2.2".into()]));
}
