//! The state of a site, and its need for a server.

use super::*;
use crate::check::Strain;
use crate::safety::ranking::Verdict;
use crate::safety::ranking::site::{Need, Site, SiteState, Strained, can_do_without, relieves};
use crate::safety::ranking::tags::{Latest, SelfReport};

/// Each server is described by one word.
fn servers(words: &str) -> Vec<Instance> {
    let mut instances = Vec::new();
    for (word, node) in words.split(' ').zip(1..) {
        let (member, app, finding) = match word {
            "dead" => (State::Dead, AppState::Up, None),
            "suspected" => (State::Alive, AppState::Up, None),
            "closed" => (State::Alive, AppState::Down, None),
            "kept" => (State::Alive, AppState::Up, Some(Verdict::Strained)),
            "flaky" | "failing" | "recovered" => (State::Alive, AppState::Down, Verdict::parse(word)),
            state => (State::Alive, AppState::parse(state).unwrap(), None),
        };
        let latest = (word == "closed").then_some(Latest::Closed);
        let report = SelfReport { finding, strain: Strain::parse(word), latest, unexpected: None };
        instances.push(Instance { report, ..instance(node, member, app) });
    }
    instances
}

/// The need is for the first server.
fn judge(words: &str) -> (SiteState, Need) {
    let instances = servers(words);
    let site = Site::new(&instances, &[]);
    (site.state(), site.need_for(&instances[0], &keep_one()))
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
        assert_eq!(judge(servers).1.strained, Strained::Most, "{servers}");
    }
    for servers in ["flaky up", "suspected dead", "flaky flaky up up", "up down down"] {
        assert_ne!(judge(servers).1.strained, Strained::Most, "{servers}");
    }
}

#[test]
fn a_server_is_needed_unless_another_is_well_or_may_be() {
    assert!(judge("flaky kept dead down maint").1.is_short);
    assert!(!judge("flaky up").1.is_short);
    assert!(!judge("flaky unknown").1.is_short);
}

#[test]
fn a_server_with_only_ipv6_cannot_replace_one_with_ipv4() {
    let mut all = servers("up up");
    all[1].addrs = ["2001:db8::2".parse().unwrap()].into();
    assert!(!can_do_without(&all[0], &all, &keep_one(), &Instance::is_good));
    assert!(can_do_without(&all[1], &all, &keep_one(), &Instance::is_good));
}

#[test]
fn a_strained_server_relieves_only_another_strained_one() {
    for (word, expected) in [("up", [true, true]), ("kept", [false, true]), ("failing", [false, false])] {
        assert_eq!([false, true].map(|is_strained| relieves(&servers(word)[0], is_strained)), expected);
    }
}

#[test]
fn all_of_the_best_rank_are_published_unless_all_down_is_set() {
    for (words, all_down, desired) in [
        ("dead failing down", AllDown::Best, &[2][..]),
        ("dead failing down", AllDown::Keep, &[1]),
        ("closed failing", AllDown::Best, &[2]),
        ("down failing", AllDown::Best, &[1, 2]),
        ("failing failing", AllDown::Best, &[1, 2]),
        ("down down dead", AllDown::Best, &[1, 2]),
        ("dead down", AllDown::Best, &[1]),
        ("maint failing", AllDown::Best, &[1]),
        ("recovered up recovered", AllDown::Best, &[1, 2]),
        ("recovered up", AllDown::Keep, &[2]),
    ] {
        let decision = decide(&servers(words), Some(&set(&[1])), &policy(MinUp::Count(1), all_down));
        assert_eq!(decision.desired, Some(set(desired)), "{words}");
    }
}

#[test]
fn a_published_server_in_maintenance_stops_the_ranking_only_while_it_may_serve() {
    for (latest, desired) in [(None, [1, 2]), (Some(Latest::Failing), [1, 3])] {
        let mut all = servers("maint closed failing");
        all[0].report.latest = latest;
        let decision = decide(&all, Some(&set(&[1, 2])), &policy(MinUp::Count(1), AllDown::Best));
        assert_eq!(decision.desired, Some(set(&desired)), "{latest:?}");
    }
}
