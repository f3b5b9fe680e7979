//! What visitors get from a server whose picored has died, for each way that `verify` can ask it.

use picored::check::attempt::Outcome;

use crate::engine::node::Health;
use crate::engine::settings::Protocol;
use crate::engine::world::{Down, World};
use crate::stories::failover::{assert_no_removal, runner, time_until};
use crate::stories::runner::{NODE_DOWN_WITHIN, others, with};
use crate::{first_seed, mins, secs};

const REQUESTS: [Protocol; 2] = [Protocol::Http, Protocol::Https];

/// Three servers. Returns the one whose picored has just died, and the other one that is not the runner.
fn cluster(protocol: Protocol) -> (World, String, String) {
    let mut world = with(first_seed(), 3, |settings| settings.protocol = protocol);
    let [failed, peer] = others(&world, &runner(&world)).try_into().expect("two others");
    world.crash(&failed, Down::Process);
    (world, failed, peer)
}

#[test]
fn a_request_finds_an_error_or_a_hang() {
    for protocol in REQUESTS {
        for health in [Health::Wrong, Health::Hang] {
            let (mut world, failed, _) = cluster(protocol);
            world.set_health(&failed, "web", health);
            assert!(time_until(&mut world, &failed, false) <= NODE_DOWN_WITHIN, "{protocol:?} {health:?}");
        }
    }
}

#[test]
fn a_connection_finds_only_a_closed_port() {
    let (mut world, failed, _) = cluster(Protocol::Tcp);
    for health in [Health::Wrong, Health::Hang] {
        world.set_health(&failed, "web", health);
        world.run_for(mins(2));
        assert_no_removal(&world);
    }
    world.set_health(&failed, "web", Health::Down);
    assert!(time_until(&mut world, &failed, false) <= secs(35));
}

/// The peer's proxy is broken, but its check asks the app behind the proxy, and passes.
#[test]
fn a_peer_with_the_same_502_does_not_keep_a_server_published_while_another_serves() {
    for protocol in REQUESTS {
        let (mut world, failed, peer) = cluster(protocol);
        world.node_mut(&peer).public_answer = Some(Outcome::ServerError("http 502".into()));
        world.set_health(&failed, "web", Health::Wrong);
        assert!(time_until(&mut world, &failed, false) <= NODE_DOWN_WITHIN, "{protocol:?}");
    }
}

/// Visitors get their pages. Only the request of `verify` is turned away, for its path or its Host header.
#[test]
fn a_server_stays_if_all_turn_the_request_away() {
    for protocol in REQUESTS {
        for answer in [
            Outcome::Wrong("http 403".into()),
            Outcome::ServerError("http 503".into()),
            Outcome::NoStatus("closed without an answer".into()),
        ] {
            let (mut world, ..) = cluster(protocol);
            world.nodes.iter_mut().for_each(|node| node.public_answer = Some(answer.clone()));
            world.run_for(mins(3));
            assert_no_removal(&world);
        }
    }
}

/// While all answer 502, the failed server may count as serving. No address would be better for visitors.
#[test]
fn after_a_502_on_all_servers_the_name_points_to_the_first_that_recovers() {
    for protocol in REQUESTS {
        let (mut world, _, peer) = cluster(protocol);
        world.names().iter().for_each(|name| world.set_health(name, "web", Health::Wrong));
        world.run_for(mins(1));
        world.set_health(&peer, "web", Health::Up);
        world.expect_within(secs(40), "it is published alone", |world| world.records("web") == [&*peer]);
    }
}
