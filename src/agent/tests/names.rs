//! Private addresses and similar node names.

use super::*;
use crate::membership::Target as Place;
use crate::wire::{Alive, Message, serf};

/// fra1 at this address, whose app is up.
fn fra1(advertise: &str, join: &[&str]) -> World {
    let mut config = config(Vec::new());
    config.membership.advertise = format!("{advertise}:7946").parse().unwrap();
    let place = |host: &&str| Place::Name { host: (*host).into(), port: 7946 };
    config.membership.join = join.iter().map(place).collect();
    let mut world = World::of(Agent::new(config, Seed::from_u64(7), Instant::ZERO));
    world.run_for(secs(30));
    world
}

/// Adds a peer whose app is up. `p` is the value of its `p` tag.
fn meet(world: &mut World, node: &str, addr: [u8; 4], p: Option<&str>) {
    meet_again(world, node, addr, p, 1);
}

fn meet_again(world: &mut World, node: &str, addr: [u8; 4], p: Option<&str>, incarnation: u32) {
    let mut tags = vec![("cluster", "tny"), ("a.web", "up")];
    tags.extend(p.map(|p| ("p", p)));
    announce(world, node, addr, tags, incarnation);
}

fn announce(world: &mut World, node: &str, addr: [u8; 4], tags: Vec<(&str, &str)>, incarnation: u32) {
    let meta = serf::encode_tags(tags.into_iter());
    let alive = Alive { node, addr: &addr, port: 7946, incarnation, meta: &meta, vsn: &[1, 5, 2, 2, 5, 5] };
    let mut packet = Vec::new();
    Message::Alive(alive).encode(&mut packet);
    world.agent.handle_packet(world.now, "192.0.2.10:7946".parse().unwrap(), &mut packet);
    world.drain();
}

#[test]
fn a_peer_that_is_too_old_is_named_and_stays_published() {
    let mut world = fra1("192.0.2.1", &[]);
    announce(
        &mut world,
        "nyc1",
        [192, 0, 2, 10],
        vec![("cluster", "tny"), ("a.web", "up"), ("v", "0.9.0")],
        1,
    );
    let status = world.status();
    assert!(
        status.problems.iter().any(|text| text.starts_with("nyc1 runs picored 0.9.0")),
        "{:?}",
        status.problems
    );
    assert!(status.apps[0].publish.iter().flatten().any(|addr| addr == "192.0.2.10"));
}

/// The servers gossip over a private network, and one lacks `publish`. Clients must not get its private address, unless
/// that was configured explicitly.
#[test]
fn an_unintended_private_address_is_not_published_beside_public_ones() {
    for (own, p, is_published) in [
        ("192.0.2.1", Some("unset"), false),
        ("192.0.2.1", Some("10.9.0.3"), true),
        ("192.0.2.1", None, false),
        ("10.9.0.1", Some("unset"), true),
    ] {
        let mut world = fra1(own, &[]);
        meet(&mut world, "nyc1", [10, 9, 0, 3], p);
        let status = world.status();
        let publish = status.apps[0].publish.clone().unwrap();
        assert_eq!(publish.contains(&"10.9.0.3".to_owned()), is_published, "{own} {p:?}: {publish:?}");
        assert!(publish.contains(&own.to_owned()), "{own} {p:?}: {publish:?}");
        let says = |text: &String| text.contains("nyc1 has only a private address");
        assert_eq!(status.problems.iter().any(says), !is_published, "{:?}", status.problems);
        assert_eq!(world.ask(r#"{"cmd":"why"}"#).iter().any(says), !is_published);
    }
}

#[test]
fn a_node_announces_that_its_private_address_is_intended() {
    let own = |config: Config| {
        let mut world = World::of(Agent::new(config, Seed::from_u64(7), Instant::ZERO));
        let members: crate::control::Members =
            serde_json::from_str(&world.ask(r#"{"cmd":"members"}"#)[0]).unwrap();
        let tags = &members.members[0].tags;
        ["p", "p.web"].map(|name| tags.get(name).cloned().unwrap_or_default())
    };
    let at = |advertise: &str| {
        let mut config = config(Vec::new());
        config.membership.advertise = advertise.parse().unwrap();
        config
    };
    let private = [IpAddr::from([10, 9, 0, 1])];
    assert_eq!(own(at("10.9.0.1:7946")), ["", ""]);
    assert_eq!(own(Config { publish: private.to_vec(), ..at("10.9.0.1:7946") }), ["10.9.0.1", ""]);
    let mut of_app = at("10.9.0.1:7946");
    of_app.apps[0].publish = private.to_vec();
    assert_eq!(own(of_app), ["", "10.9.0.1"]);
    assert_eq!(own(at("192.0.2.1:7946")), ["", ""]);
    assert_eq!(own(at("127.0.0.1:7946")), ["", ""]);
}

/// The handler has never run, so the published set is unknown.
#[test]
fn a_private_address_is_not_in_the_first_set_either() {
    let mut config = config(vec![cluster::dns()]);
    config.membership.advertise = "192.0.2.1:7946".parse().unwrap();
    let mut world = World::of(Agent::new(config, Seed::from_u64(7), Instant::ZERO));
    world.run_for(secs(12));
    meet(&mut world, "nyc1", [10, 9, 0, 3], None);
    assert_eq!(world.runs(), 0);
    assert_eq!(world.status().apps[0].publish.as_deref(), Some(&["192.0.2.1".to_owned()][..]));
}

/// The first server published its private address while it was alone. The address goes once public ones appear. It
/// stays if the server does not announce whether it was intended.
#[test]
fn a_published_private_address_is_removed_when_its_node_announces_unset() {
    let mut world = fra1("10.9.0.1", &[]);
    let publish = |world: &mut World| world.status().apps[0].publish.clone().unwrap();
    assert_eq!(publish(&mut world), ["10.9.0.1"]);
    meet(&mut world, "par1", [10, 9, 0, 2], Some("192.0.2.2"));
    world.run_for(secs(1));
    assert_eq!(publish(&mut world), ["192.0.2.2"]);
    let mut world = fra1("192.0.2.1", &[]);
    for (incarnation, p, is_published) in
        [(1, Some("10.9.0.3"), true), (2, None, true), (3, Some("unset"), false)]
    {
        meet_again(&mut world, "nyc1", [10, 9, 0, 3], p, incarnation);
        world.run_for(Duration::from_millis(100));
        assert_eq!(publish(&mut world).contains(&"10.9.0.3".to_owned()), is_published, "{p:?}");
    }
}

#[test]
fn similar_member_names_cause_a_warning() {
    for (other, is_told) in [("FRA1", true), ("fra1.example.com", true), ("fra10", false), ("fra1-b", false)]
    {
        let mut world = fra1("192.0.2.1", &[]);
        meet(&mut world, "par1", [192, 0, 2, 2], None);
        meet(&mut world, other, [192, 0, 2, 3], None);
        let reported = |text: &str| text.contains("count as two members") && text.contains(other);
        assert_eq!(world.status().problems.iter().any(|text| reported(text)), is_told, "{other}");
    }
}

/// A server that cannot resolve its own name must not wait for that name as a peer.
#[test]
fn an_unresolvable_own_name_does_not_count_as_a_peer() {
    let asked = |world: &World| -> Vec<(membership::ResolveId, String)> {
        let ids = world.done.iter().filter_map(|action| match action {
            Action::Membership(membership::Action::Resolve { id, host }) => Some((*id, host.to_string())),
            _ => None,
        });
        ids.collect()
    };
    let entries = |world: &World| world.agent.membership().join_entries().count();
    let mut world = fra1("192.0.2.1", &["FRA1", "par1"]);
    let (id, _) =
        asked(&world).into_iter().rfind(|(_, host)| host == "FRA1").expect("it may lead to others, too");
    world.agent.handle_resolved(world.now, id, &[], "unknown");
    assert_eq!(entries(&world), 1);

    // With a domain, the name may be another server's. It counts until other peers are found and it is not.
    let mut world = fra1("192.0.2.1", &["fra1.example.com", "par1.example.com"]);
    assert_eq!(entries(&world), 2);
    let looked_up = asked(&world);
    for host in ["par1.example.com", "fra1.example.com"] {
        let (id, _) = looked_up.iter().rfind(|(_, asked)| asked == host).expect("both are looked up");
        let found: &[IpAddr] = if host.starts_with("par1") { &[IpAddr::from([192, 0, 2, 2])] } else { &[] };
        world.agent.handle_resolved(world.now, *id, found, "unknown");
    }
    assert_eq!(entries(&world), 1);
}
