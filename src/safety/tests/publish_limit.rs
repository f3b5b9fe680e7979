//! The rule of `publish_max`.

use super::*;
use crate::safety::ranking::publish_limit::PublishLimit;
use crate::safety::ranking::tags::KeptPlace;
use AppState::{Down, Unknown, Up};

fn at_most(publish_max: usize, prefer: &[&str]) -> AppPolicy {
    let prefer = prefer.iter().map(|&name| name.into()).collect();
    AppPolicy { publish_limit: Some(PublishLimit::new(publish_max, prefer).into()), ..keep_one() }
}

fn alive(states: &[AppState]) -> Vec<Instance> {
    (1..).zip(states).map(|(node, state)| instance(node, State::Alive, *state)).collect()
}

fn desired(states: &[AppState], published: &[u8], policy: &AppPolicy) -> Addresses {
    decide(&alive(states), Some(&set(published)), policy).desired.expect("a set")
}

#[test]
fn the_order_is_prefer_then_published_then_name() {
    assert_eq!(desired(&[Up; 4], &[2], &at_most(1, &["n4", "n3"])), set(&[4]));
    assert_eq!(desired(&[Up, Up, Up, Down], &[4], &at_most(1, &["n4", "n3"])), set(&[3]));
    assert_eq!(desired(&[Up; 4], &[2], &at_most(2, &["n4"])), set(&[2, 4]));
    assert_eq!(desired(&[Up; 4], &[3], &at_most(1, &[])), set(&[3]));
    assert_eq!(desired(&[Up, Up, Down, Up], &[3], &at_most(1, &["gone"])), set(&[1]));
    assert_eq!(desired(&[Up; 2], &[], &at_most(3, &[])), set(&[1, 2]));
}

#[test]
fn a_server_without_a_check_result_keeps_its_place_but_takes_none() {
    assert_eq!(desired(&[Unknown, Up], &[1], &at_most(1, &["n1"])), set(&[1]));
    assert_eq!(desired(&[Unknown, Up], &[2], &at_most(1, &["n1"])), set(&[2]));
}

#[test]
fn below_min_up_the_limit_holds_and_a_good_server_comes_first() {
    let two_up = AppPolicy { min_up: MinUp::Count(2), ..at_most(1, &["n1"]) };
    assert_eq!(desired(&[Down, Up], &[1], &two_up), set(&[2]));
    assert_eq!(desired(&[Down, Down], &[2], &at_most(1, &["n1"])), set(&[2]));
    let all = AppPolicy { all_down: AllDown::All, ..at_most(1, &["n1"]) };
    assert_eq!(desired(&[Down, Down], &[2], &all), set(&[2]));
    let fallback = AppPolicy { all_down: AllDown::Fallback(vec![ip(8), ip(9)]), ..at_most(1, &[]) };
    assert_eq!(desired(&[Down, Down], &[2], &fallback).len(), 2);
}

#[test]
fn a_published_server_keeps_its_place_with_a_new_address() {
    let mut instances = alive(&[Up; 2]);
    instances[1].addrs = [ip(20)].into();
    let desired = decide(&instances, Some(&set(&[2])), &at_most(1, &[])).desired;
    assert_eq!(desired, Some([Address { addr: ip(20), node: "n2".into() }].into()));
}

#[test]
fn a_returned_server_waits_only_while_another_one_holds_the_place() {
    let policy = AppPolicy { hold_up: Duration::from_secs(15), ..at_most(1, &["n1"]) };
    for (incumbent, expected) in [(Up, 2), (Unknown, 2), (Down, 1)] {
        let mut instances = alive(&[Up, incumbent, Up]);
        instances[0].absences.returned = Some(at(95));
        assert_eq!(decide(&instances, Some(&set(&[2])), &policy).desired, Some(set(&[expected])));
    }
}

#[test]
fn a_server_counts_once_however_many_addresses_it_has() {
    let mut instances = alive(&[Up; 3]);
    instances[1].addrs = [&*instances[1].addrs, &[ip(20)]].concat().into();
    let decision = decide(&instances, None, &at_most(2, &["n2", "n3"]));
    let addrs: Vec<IpAddr> = decision.desired.expect("a set").iter().map(|it| it.addr).collect();
    assert_eq!(addrs, [ip(2), ip(3), ip(20)]);
    let [(spare, reason)] = &decision.spares[..] else { panic!("{:?}", decision.spares) };
    assert_eq!((spare.addr, &*reason.to_string()), (ip(1), "backup: n2, n3 come first"));
    assert_eq!(decision.guard, None);
}

#[test]
fn the_name_decides_while_a_server_announces_no_number() {
    for (old, expected) in [(State::Alive, 1), (State::Dead, 2)] {
        let mut instances = [alive(&[Up; 2]), vec![instance(3, old, Down)]].concat();
        instances[0].last_failure = Some(1);
        instances[1].last_failure = Some(0);
        assert_eq!(decide(&instances, Some(&set(&[3])), &at_most(1, &[])).desired, Some(set(&[expected])));
    }
}

#[test]
fn a_promoted_server_comes_before_the_one_that_the_file_prefers() {
    let mut servers = alive(&[Up, Up]);
    servers[1].is_only_writer = true;
    assert_eq!(decide(&servers, Some(&set(&[1])), &at_most(1, &["n1"])).desired, Some(set(&[2])));
}

#[test]
fn a_turn_keeps_the_place_of_the_only_published_server() {
    for (state, place, published, expected) in [
        (AppState::Maint, KeptPlace::Stays, 2, 2),
        (AppState::Maint, KeptPlace::Stays, 1, 1),
        (AppState::Maint, KeptPlace::Serves, 2, 1),
        (Up, KeptPlace::Returns, 1, 2),
        (Down, KeptPlace::Returns, 1, 1),
    ] {
        let mut servers = alive(&[Up, state]);
        servers[1].place = Some(place);
        let decision = decide(&servers, Some(&set(&[published])), &at_most(1, &[]));
        assert_eq!(decision.desired, Some(set(&[expected])), "{state} {place}");
    }
}
