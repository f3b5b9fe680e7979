//! Input that must not be stored or forwarded.

use super::*;
use crate::wire::stream::encode_user;
use crate::wire::{Alive, IndirectPing, Source};

fn two() -> Net {
    let mut net = Net::new(&["a", "b"]);
    net.run(5 * SECOND);
    net
}

fn encoded(message: &Message<'_>) -> Vec<u8> {
    let mut packet = Vec::new();
    message.encode(&mut packet);
    packet
}

#[test]
fn an_accusation_with_an_overlong_sender_name_is_refused() {
    let mut net = two();
    let incarnation = net.nodes[0].member("b").expect("known").incarnation;
    let from = "x".repeat(limits::NAME_MAX + 1);
    let claim = Claim { node: "b", from: &from, incarnation };
    for message in [Message::Suspect(claim), Message::Dead(claim)] {
        let before = net.nodes[0].counters().refused;
        net.nodes[0].handle_packet(net.now, addr(3), &mut encoded(&message));
        assert_eq!(net.nodes[0].counters().refused, before + 1);
        assert_eq!(net.state(0, "b"), Some(State::Alive));
        assert!(!net.nodes[0].outbox.broadcasts.has("b"));
    }
}

#[test]
fn an_indirect_ping_with_an_overlong_name_is_not_relayed() {
    let mut net = two();
    let node = "x".repeat(30_000);
    let source = Source { addr: &[127, 0, 0, 2], port: 7946, node: "b" };
    let request =
        IndirectPing { node: &node, seq: 9, target: &[127, 0, 0, 2], port: 7946, nack: true, source };
    net.nodes[0].handle_packet(net.now, addr(2), &mut encoded(&Message::IndirectPing(request)));
    assert_eq!(net.nodes[0].poll_transmit(net.now, &mut Vec::new()), None);
    assert!(net.nodes[0].prober.relays.is_empty());
}

#[test]
fn the_decompression_buffer_is_reused() {
    let mut net = two();
    let envelope = Envelope { compress_from: 0, ..Envelope::default() };
    let (mut builder, mut packet) = (Builder::default(), Vec::new());
    // A user message that is not Serf's.
    builder.push(&[&[8, 9][..], &[b'a'; 1_200]].concat());
    builder.finish(&envelope, [0; 12], false, &mut packet);
    let mut places = Vec::new();
    for _ in 0..3 {
        net.nodes[0].handle_packet(net.now, addr(2), &mut packet.clone());
        places.push((net.nodes[0].scratch.as_ptr(), net.nodes[0].scratch.capacity()));
    }
    assert!(places[0].1 >= 1_200);
    assert!(places.iter().all(|place| *place == places[0]), "{places:?}");
}

#[test]
fn late_gossip_about_the_previous_owner_of_a_name_does_not_fail_the_new_one() {
    let mut net = Net::new(&["a"]);
    let vsn = net.nodes[0].own_vsn();
    let alive = |net: &mut Net, n: u8, incarnation| {
        let addr = [127, 0, 0, n];
        let alive = Alive { node: "c", addr: &addr, port: 7946, incarnation, meta: &[], vsn: &vsn };
        net.nodes[0].handle_alive(net.now, &alive, None);
    };
    let accused = |net: &mut Net, incarnation| {
        net.nodes[0].handle_dead(net.now, &Claim { node: "c", from: "b", incarnation });
        net.state(0, "c")
    };
    alive(&mut net, 3, 5);
    assert_eq!(accused(&mut net, 5), Some(State::Dead));
    alive(&mut net, 9, 1);
    assert_eq!(net.state(0, "c"), Some(State::Alive));
    assert_eq!(accused(&mut net, 5), Some(State::Suspect), "passed on late by somebody");
    alive(&mut net, 9, 6);
    assert_eq!(net.state(0, "c"), Some(State::Alive));
    assert_eq!(accused(&mut net, 6), Some(State::Dead), "that is news of itself");
    // The new owner still fails if it does not refute.
    alive(&mut net, 10, 1);
    assert_eq!(accused(&mut net, 6), Some(State::Suspect));
    net.run(40 * SECOND);
    assert_eq!(net.state(0, "c"), Some(State::Dead));
}

/// Goal: a node that missed a refutation gets it again before its suspicion ends.
/// Method: b refutes while it reaches only a third node, until the gossip dies down. Then a pings b with the
/// suspicion in the same packet, as memberlist does.
#[test]
fn a_missed_refutation_is_repeated_to_the_accuser() {
    for dead in [false, true] {
        let mut net = Net::new(&["a", "b"]);
        net.run(5 * SECOND);
        let outdated = net.nodes[1].me().incarnation;
        let (node, from, now) = ("b", "a", net.now);
        let claim = Claim { node, from, incarnation: outdated };
        net.nodes[1].handle_suspect(now, &claim);
        let refuted = net.nodes[1].me().incarnation;
        assert!(refuted > outdated && net.nodes[1].outbox.broadcasts.has("b"));
        net.nodes[1].outbox.broadcasts.take(0, usize::MAX, &mut |_| usize::MAX); // as if sent to others up to the retransmit limit
        net.nodes[0].handle_suspect(now, &claim);
        net.nodes[0].outbox.broadcasts.take(0, usize::MAX, &mut |_| usize::MAX);
        let accuse = |b: &mut Membership| match dead {
            false => b.handle_suspect(now, &claim),
            true => b.handle_dead(now, &claim),
        };
        accuse(&mut net.nodes[1]);
        assert_eq!((net.nodes[1].me().incarnation, net.state(0, "b")), (refuted, Some(State::Suspect)));
        net.run(SECOND);
        assert_eq!(net.state(0, "b"), Some(State::Alive));
        assert_eq!(net.nodes[0].member("b").expect("known").incarnation, refuted, "the same one again");
        // A node does not refute for another one, nor while it is leaving.
        for node in &mut net.nodes {
            node.outbox.broadcasts.take(0, usize::MAX, &mut |_| usize::MAX);
        }
        net.nodes[0].handle_suspect(net.now, &claim);
        assert!(net.nodes[0].outbox.broadcasts.is_empty());
        net.nodes[1].leave(net.now);
        net.nodes[1].outbox.broadcasts.take(0, usize::MAX, &mut |_| usize::MAX);
        accuse(&mut net.nodes[1]);
        assert!(net.nodes[1].outbox.broadcasts.is_empty());
    }
}

/// Goal: the ack does not call a member dead whose ping carried its refutation.
#[test]
fn a_ping_that_comes_with_its_refutation_is_answered_without_an_accusation() {
    let mut net = two();
    net.stopped[1] = true;
    while net.state(0, "b") != Some(State::Dead) {
        net.run(SECOND);
    }
    let incarnation = net.nodes[0].member("b").expect("known").incarnation + 1;
    let answered = |net: &mut Net, alive: Option<Alive<'_>>| {
        let source = Source { node: "b", ..Source::default() };
        let (mut builder, mut packet) = (Builder::default(), Vec::new());
        builder.push_message(&Message::Ping(wire::Ping { node: "a", seq: 9, source }));
        alive.iter().for_each(|alive| builder.push_message(&Message::Alive(*alive)));
        builder.finish(&Envelope::default(), [0; 12], false, &mut packet);
        net.nodes[0].handle_packet(net.now, addr(2), &mut packet);
        let (mut accused, mut buf) = (false, Vec::new());
        while net.nodes[0].poll_transmit(net.now, &mut buf).is_some() {
            let look = &mut |message: Result<Message<'_>, _>| {
                accused |=
                    matches!(message, Ok(Message::Dead(claim)) if claim.node == "b" && claim.from == "a");
            };
            wire::packet::open(&Envelope::default(), &mut buf, &mut Vec::new(), look).expect("our own");
        }
        accused
    };
    assert!(answered(&mut net, None), "it is told that it is dead");
    let (addr, vsn) = ([127, 0, 0, 2], [1, 5, 2, 2, 5, 5]);
    let alive = Alive { node: "b", addr: &addr, port: 7946, incarnation, meta: &[], vsn: &vsn };
    assert!(!answered(&mut net, Some(alive)));
    assert_eq!(net.state(0, "b"), Some(State::Alive));
}

/// Method: fill all incoming stream slots with long messages that never end.
#[test]
fn incoming_streams_leave_buffer_space_for_our_own() {
    let mut net = Net::new(&["a", "b"]);
    let mut long = Vec::new();
    encode_user(&vec![7; limits::STREAM_MAX - 100], &mut long);
    let now = net.now;
    for _ in 0..limits::STREAMS_MAX {
        let Some(id) = net.nodes[1].accept_stream(now, addr(66)) else { break };
        for piece in long[..limits::STREAM_MAX / 2 + 1000].chunks(16_384) {
            net.nodes[1].handle_stream(now, id, StreamEvent::Data(piece));
        }
    }
    net.run(3 * SECOND);
    let joined = Event::Synced { addr: addr(1), join: true, error: None };
    assert!(net.saw(|i, event| i == 1 && *event == joined), "{:?}", net.log);
}
