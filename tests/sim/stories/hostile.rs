//! Simulates two attackers: one replays encrypted packets, and one has the key and forges messages. These tests back
//! the table in src/safety/README.md.

use std::net::SocketAddr;

use picored::limits::INCARNATION_MAX;
use picored::time::Instant;
use picored::wire::crypt::{Key, KeyRing};
use picored::wire::packet::{Builder, Envelope};
use picored::wire::{Alive, Claim, Message, serf};

use crate::engine::disk::Memory;
use crate::engine::event_loop::What;
use crate::engine::node::Health;
use crate::engine::world::{Down, World};
use crate::stories::runner::{never_empty, runs, with};
use crate::{for_seeds, millis, mins, secs};

const KEY: [u8; 16] = [3; 16];

fn encrypted(seed: u64) -> World {
    with(seed, 3, |settings| settings.key = Some(KEY))
}

fn arrives(world: &mut World, from: SocketAddr, to: SocketAddr, bytes: Vec<u8>) {
    world.push(world.now, What::Packet { from, to, bytes });
}

/// Sends a forged message from "n1" to the node `told`. Each call needs a new nonce.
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

/// Method: record all datagrams during a crash, a return, a flap and a leave. Then replay 20 a second in random
/// order, with the original or other senders and receivers.
#[test]
fn replayed_packets_change_nothing() {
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

#[test]
fn replayed_packets_do_not_revive_a_dead_server() {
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

/// Method: every five seconds for five minutes, "n1" reports a node as dead with its current incarnation. Others may
/// believe this until the node refutes it, but the verify rule keeps its address.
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

/// Method: every five seconds for five minutes, a forged message with a greater incarnation claims that a server's
/// app is down or that the server has moved.
#[test]
fn a_forged_alive_message_is_refuted_within_the_debounce() {
    for_seeds(10, |seed| {
        let mut world = with(seed, 3, |settings| (settings.key, settings.patient) = (Some(KEY), true));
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

/// Goal: a forged death with the greatest accepted incarnation cannot be refuted, but it removes no address and an
/// operator can undo it. Method: first send an even greater incarnation, which is ignored. "n2" stays published
/// exactly as long as it serves. Then it restarts without state, and the operator runs `forget` on the others.
#[test]
fn a_node_declared_dead_at_the_greatest_incarnation_stays_published_and_can_recover() {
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
