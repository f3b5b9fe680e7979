//! The state of a site, and its demand for a server.

use super::*;
use crate::check::{Demand, Strain};
use crate::safety::site::{Site, SiteState};

/// Judges published servers, each described by one word. The demand is for the first.
fn judge(servers: &str) -> (SiteState, Demand) {
    let mut instances = Vec::new();
    for (word, node) in servers.split(' ').zip(1..) {
        let (member, app) = match word {
            "dead" => (State::Dead, AppState::Up),
            "suspected" | "kept" => (State::Alive, AppState::Up),
            "flaky" => (State::Alive, AppState::Down),
            state => (State::Alive, AppState::parse(state).unwrap()),
        };
        instances.push(Instance { strain: Strain::parse(word), ..instance(node, member, app) });
    }

    let published: Vec<Address> = instances.iter().flat_map(addresses::of).collect();
    let site = Site::new(&instances, &decide(&instances, Some(&published), &keep_one()));
    (site.state(), site.demand_for(&instances[0], &keep_one()))
}

#[test]
fn the_state_follows_from_the_servers_in_service() {
    for (servers, state) in [
        ("up suspected maint unknown", SiteState::Well),
        ("up flaky", SiteState::Degraded),
        ("up dead", SiteState::Degraded),
        ("kept up dead", SiteState::Overloaded),
        ("down dead maint", SiteState::Down),
        ("down unknown", SiteState::Unknown),
        ("down flaky", SiteState::Unknown),
        ("maint maint", SiteState::Maintenance),
    ] {
        assert_eq!(judge(servers).0, state, "{servers}");
    }
}

#[test]
fn an_overload_takes_two_servers_and_most_of_those_that_answer() {
    for servers in ["up flaky suspected", "kept kept dead down down"] {
        assert!(judge(servers).1.is_overloaded, "{servers}");
    }
    for servers in ["flaky up", "suspected dead", "flaky flaky up up", "up down down"] {
        assert!(!judge(servers).1.is_overloaded, "{servers}");
    }
}

#[test]
fn a_server_is_needed_unless_another_is_well_or_may_be() {
    assert!(judge("flaky kept dead down maint").1.is_needed);
    assert!(!judge("flaky up").1.is_needed);
    assert!(!judge("flaky unknown").1.is_needed);
}
