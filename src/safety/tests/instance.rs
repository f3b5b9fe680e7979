//! Reading a server from its tags.

use super::*;
use crate::limits::ADDRESSES_PER_INSTANCE_MAX;
use crate::view::{publish_tag, published_by};
use crate::wire::serf;

fn member() -> Member {
    Member::new("fra1", "[::ffff:192.0.2.1]:7946".parse().expect("an address"), Instant::ZERO)
}

fn with(tags: &[(&str, &str)]) -> Option<Instance> {
    let mut member = member();
    member.meta = serf::encode_tags(tags.iter().copied()).into();
    Instance::announced("web", &member)
}

fn addrs(tags: &[(&str, &str)]) -> Vec<String> {
    with(tags).expect("an instance").addrs.iter().map(IpAddr::to_string).collect()
}

#[test]
fn a_member_without_the_app_s_tag_has_no_instance() {
    assert_eq!(with(&[("a.webmail", "up"), ("web", "up"), ("p", "192.0.2.5")]), None);
    assert_eq!(Instance::all("web", [member()].iter()), []);
}

fn tagged(name: &str, tags: &[(&str, &str)]) -> Member {
    let mut member = Member::new(name, "192.0.2.1:7946".parse().expect("an address"), Instant::ZERO);
    member.meta = serf::encode_tags(tags.iter().copied()).into();
    member
}

#[test]
fn only_a_running_member_can_put_another_node_into_maintenance() {
    let fra = tagged("fra1", &[("a.web", "up"), ("a.db", "up")]);
    let mut par = tagged("par1", &[("a.web", "up"), ("m.fra1", "db, web")]);
    let by = |app: &str, par: &Member| {
        let found = Instance::all(app, [&fra, par].into_iter());
        (found[0].withdrawn_by.clone(), found[0].is_good())
    };
    assert_eq!(by("web", &par), (Some("par1".into()), false));
    par.state = State::Suspect;
    assert_eq!(by("db", &par), (Some("par1".into()), false));
    assert!(Instance::all("web", [&fra, &par].into_iter())[1].is_good(), "it does not withdraw itself");
    for (gone, tags) in [(State::Dead, "*"), (State::Left, "*"), (State::Alive, "webmail")] {
        par = tagged("par1", &[("m.fra1", tags)]);
        par.state = gone;
        assert_eq!(by("web", &par), (None, true), "{gone:?} {tags}");
    }
    let all = tagged("par1", &[("m.fra1", "*")]);
    assert_eq!(by("db", &all), (Some("par1".into()), false));
}

#[test]
fn a_restored_member_has_no_check_result() {
    let mut fra = tagged("fra1", &[("a.web", "up")]);
    fra.heard = false;
    assert_eq!(Instance::all("web", [&fra].into_iter())[0].app, AppState::Unknown);
    fra.state = State::Dead;
    assert_eq!(Instance::all("web", [&fra].into_iter())[0].app, AppState::Up, "its last tag counts");
}

#[test]
fn the_state_and_the_forced_flag_are_parsed() {
    for (value, state, forced) in [
        ("up", AppState::Up, false),
        ("down!", AppState::Down, true),
        ("maint", AppState::Maint, false),
        ("unknown", AppState::Unknown, false),
        ("sideways", AppState::Unknown, false),
        ("", AppState::Unknown, false),
    ] {
        let found = with(&[("a.web", value)]).expect("an instance");
        assert_eq!((found.app, found.forced), (state, forced), "{value}");
    }
}

#[test]
fn addresses_come_from_the_app_tag_then_the_node_tag_then_the_gossip_address() {
    let (app, p, p_app) = (("a.web", "up"), ("p", "192.0.2.9,2001:db8::1,192.0.2.8"), ("p.web", "192.0.2.7"));
    assert_eq!(addrs(&[p_app, p, app]), ["192.0.2.7"]);
    assert_eq!(addrs(&[app, p, ("p.other", "192.0.2.6")]), ["192.0.2.8", "192.0.2.9", "2001:db8::1"]);
    assert_eq!(addrs(&[app]), ["192.0.2.1"]);
    assert_eq!(addrs(&[app, ("p.web", "nonsense")]), ["192.0.2.1"]);
}

#[test]
fn a_node_publishes_its_tagged_addresses_or_else_its_gossip_address() {
    let mut node = member();
    assert_eq!(published_by(&node), [node.addr.ip().to_canonical()]);
    node.meta = serf::encode_tags([("p", "2001:db8::1,192.0.2.9")].into_iter()).into();
    let addrs: Vec<String> = published_by(&node).iter().map(IpAddr::to_string).collect();
    assert_eq!(addrs, ["192.0.2.9", "2001:db8::1"]);
}

#[test]
fn the_number_of_addresses_per_instance_is_limited() {
    let many: Vec<String> = (0..30).map(|n| format!("192.0.2.{n}")).collect();
    assert_eq!(addrs(&[("a.web", "up"), ("p", &many.join(","))]).len(), ADDRESSES_PER_INSTANCE_MAX);
}

#[test]
fn a_publish_tag_is_written_only_when_needed_and_round_trips() {
    let ip = |s: &str| s.parse::<IpAddr>().expect("an address");
    let gossip = [ip("192.0.2.1")];
    assert_eq!(publish_tag(&[], &gossip), None);
    assert_eq!(publish_tag(&gossip, &gossip), None);
    let tag = publish_tag(&[ip("2001:db8::1"), ip("192.0.2.2")], &gossip).expect("a tag");
    assert_eq!(tag, "192.0.2.2,2001:db8::1");
    assert_eq!(addrs(&[("a.web", "up"), ("p", &tag)]), ["192.0.2.2", "2001:db8::1"]);
}
