//! Attackers: one who hears and repeats what is encrypted, and one who has the key and lies. What they can do and what not
//! is a table in etc/docs/safety.md; each line of it that is about the cluster's behaviour is shown here.

use std::net::SocketAddr;

use picored::limits::INCARNATION_MAX;
use picored::time::Instant;
use picored::wire::crypt::{Key, KeyRing};
use picored::wire::packet::{Builder, Envelope};
use picored::wire::{Alive, Claim, Message, serf};

use crate::disk::Memory;
use crate::engine::What;
use crate::node::Health;
use crate::stories::{never_empty, runs, with};
use crate::world::{Down, World};
use crate::{for_seeds, millis, mins, secs};

const KEY: [u8; 16] = [3; 16];

fn encrypted(seed: u64) -> World {
    with(seed, 3, |settings| settings.key = Some(KEY))
}

fn arrives(world: &mut World, from: SocketAddr, to: SocketAddr, bytes: Vec<u8>) {
    world.push(world.now, What::Packet { from, to, bytes });
}

/// What the holder of the key says to `told` in the name of "n1". No nonce twice.
fn says(world: &mut World, told: &str, nonce: u8, message: &Message<'_>) {
    let keys = KeyRing { keys: vec![Key::new(&KEY).expect("16 bytes")] };
    let envelope = Envelope { keys, compress_from: usize::MAX, ..Envelope::default() };
    let (mut builder, mut packet) = (Builder::default(), Vec::new());
    builder.push_message(message);
    let mut bytes = [0xEE; 12];
    bytes[0] = nonce;
    builder.finish(&envelope, bytes, false, &mut packet);
    let (from, to) = (world.node("n1").addr, world.node(told).addr);
    arrives(world, from, to, packet);
}

fn said_failed(world: &World, since: Instant) -> usize {
    let notes = world.nodes.iter().flat_map(|node| &node.notes);
    notes.filter(|note| note.event == "node-failed" && note.at >= since).count()
}

/// Goal: who repeats packets of other times changes nothing, though each is authentic.
/// Method: all datagrams of a time with a crash, a return, a flap and a goodbye are recorded; later they come again, 20 a
/// second in any order, from where they came or from elsewhere, to whom they were meant or to others.
#[test]
fn authentic_packets_that_come_again_later_change_nothing() {
    for_seeds(10, |seed| {
        let mut world = encrypted(seed);
        world.overheard = Some(Vec::new());
        world.crash("n2", Down::Machine);
        world.run_for(mins(2));
        world.start("n2");
        world.run_for(mins(2));
        world.leave("n3");
        world.run_for(mins(2));
        world.start("n3");
        world.run_for(mins(3));
        let tape = world.overheard.take().expect("it was recorded");
        assert!(tape.len() > 500 && world.records_are_right(), "{}", world.blame("it has not come to rest"));

        let began = world.now;
        for _ in 0..20 * 60 * 5 {
            let (from, to, bytes) = tape[world.rng.below(tape.len())].clone();
            let from = if world.rng.chance(0.5) { from } else { tape[world.rng.below(tape.len())].0 };
            let to = if world.rng.chance(0.5) { to } else { tape[world.rng.below(tape.len())].1 };
            arrives(&mut world, from, to, bytes);
            world.run_for(millis(50));
        }
        assert_eq!(said_failed(&world, began), 0, "{}", world.blame("somebody was said to have failed"));
        assert_eq!(runs(&world, began), 0, "{}", world.blame("a handler ran"));
        assert!(world.all_see_all() && world.records_are_right(), "{}", world.full_picture());
    });
}

/// Goal: news of a server that is gone for good do not bring it back when they are repeated.
#[test]
fn a_dead_server_is_not_revived_by_what_it_once_said() {
    for_seeds(10, |seed| {
        let mut world = encrypted(seed);
        world.overheard = Some(Vec::new());
        world.run_for(mins(2));
        let tape = world.overheard.take().expect("it was recorded");
        world.crash("n3", Down::Machine);
        world.run_for(mins(2));
        let began = world.now;
        for (from, to, bytes) in tape {
            arrives(&mut world, from, to, bytes);
            world.run_for(millis(20));
        }
        assert!(world.all_see("n3", &["failed"]), "{}", world.full_picture());
        assert_eq!(runs(&world, began), 0, "{}", world.blame("a handler ran"));
    });
}

/// Goal: a member that lies about the others' deaths takes no address away.
/// Method: for five minutes every five seconds one of the nodes is told by "n1" that another is dead, with its present
/// incarnation. It may be believed until the other one hears of it; its address stays, since it answers there.
#[test]
fn a_liar_with_the_key_cannot_take_a_healthy_server_out_of_the_records() {
    for_seeds(10, |seed| {
        let mut world = encrypted(seed);
        never_empty(&mut world);
        world.always("all stay published", |world| world.records("web").len() == 3);
        for round in 0..60_usize {
            let (victim, told) = (["n2", "n3"][round % 2], ["n1", "n3", "n2"][round % 3]);
            let incarnation = world.sees("n1", victim).expect("it is known").incarnation as u32;
            let claim = Claim { node: victim, from: "n1", incarnation };
            says(&mut world, told, round as u8, &Message::Dead(claim));
            world.run_for(secs(5));
        }
        world.run_for(mins(2));
        for name in world.names() {
            assert!(world.all_see(&name, &["alive"]), "{}", world.full_picture());
        }
    });
}

/// Goal: who speaks in a server's name, and says that its application is down or that it is elsewhere, is contradicted before a
/// handler runs.
/// Method: for five minutes every five seconds one of the nodes is told so of another one, with a greater incarnation.
#[test]
fn a_liar_who_speaks_in_a_servers_name_is_contradicted_before_a_handler_runs() {
    for_seeds(10, |seed| {
        let mut world = encrypted(seed);
        world.always("all stay published", |world| world.records("web").len() == 3);
        let began = world.now;
        let meta = serf::encode_tags([("a.web", "down")].into_iter());
        for round in 0..60_usize {
            let (victim, told) = (["n2", "n3"][round % 2], ["n1", "n3", "n2"][round % 3]);
            let incarnation = world.sees("n1", victim).expect("it is known").incarnation as u32 + 1;
            let SocketAddr::V4(addr) = world.node(victim).addr else { panic!("all have IPv4") };
            let [a, b, c, d] = addr.ip().octets();
            let addr = [a, b, c, if round % 4 < 2 { d } else { 99 }];
            let alive = Alive {
                node: victim,
                addr: &addr,
                port: 7946,
                incarnation,
                meta: &meta,
                vsn: &[1, 5, 2, 2, 5, 5],
            };
            says(&mut world, told, round as u8, &Message::Alive(alive));
            world.run_for(secs(5));
        }
        assert_eq!(runs(&world, began), 0, "{}", world.blame("a handler ran"));
        world.run_for(mins(2));
        assert!(world.all_see_all() && world.records_are_right(), "{}", world.full_picture());
    });
}

/// Goal: the worst lie, with the greatest incarnation that is believed, which nothing outbids, takes no address away either,
/// and a person can undo it.
/// Method: "n2" is called dead so, after a lie with a greater one, which nobody believes. It stays published as long as it answers, and no longer; then it starts anew without its
/// state, and the others are told to forget it.
#[test]
fn who_was_called_dead_with_the_last_incarnation_stays_published_and_can_be_brought_back() {
    for_seeds(10, |seed| {
        let mut world = encrypted(seed);
        never_empty(&mut world);
        let claim = Claim { node: "n2", from: "n1", incarnation: u32::MAX };
        says(&mut world, "n1", 1, &Message::Dead(claim));
        says(&mut world, "n3", 2, &Message::Dead(claim));
        assert!(world.all_see_all(), "{}", world.blame("no node reaches that one by counting"));
        let claim = Claim { incarnation: INCARNATION_MAX, ..claim };
        says(&mut world, "n1", 3, &Message::Dead(claim));
        says(&mut world, "n3", 4, &Message::Dead(claim));
        world.run_for(mins(20));
        for name in ["n1", "n3"] {
            let seen = world.sees(name, "n2").expect("it is known").state;
            assert_eq!(seen, "failed", "{}", world.blame("the lie was outbid"));
        }
        assert_eq!(world.records("web").len(), 3, "{}", world.blame("the lie took an address away"));
        world.set_health("n2", "web", Health::Down);
        world.expect_within(mins(3), "it goes when it does not answer", |world| {
            world.records("web").len() == 2
        });
        world.set_health("n2", "web", Health::Up);

        world.crash("n2", Down::Process);
        world.run_for(mins(1));
        world.forget_everywhere("n2");
        world.run_for(mins(1));
        world.start_with("n2", Memory::Lost);
        world.expect_within(mins(3), "all see it again", World::all_see_all);
        world.expect_within(mins(20), "it is published again", |world| world.records_are_right());
    });
}
