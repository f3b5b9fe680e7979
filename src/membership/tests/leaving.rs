//! Leaving with Serf's intent, memberlist's goodbye or both, and how long an intent counts.

use super::*;
use crate::wire::packet;
use crate::wire::serf::SerfMessage;

/// Delivers a leave intent about `node` to node `i`.
fn hear_leave(net: &mut Net, i: usize, node: &str) {
    let ltime = net.nodes[i].member(node).map_or(100, |m| m.intent_ltime + 1);
    let mut payload = Vec::new();
    SerfMessage::Leave { ltime, node, prune: false }.encode(&mut payload);
    let now = net.now;
    net.nodes[i].handle_user(now, &payload);
    net.settle();
}

/// Returns the (subject, sender) of each dead message that node `i` sends now.
fn dead_claims(net: &mut Net, i: usize) -> Vec<(String, String)> {
    let (mut claims, mut buf, mut scratch) = (Vec::new(), Vec::new(), Vec::new());
    let now = net.now;
    while net.nodes[i].poll_transmit(now, &mut buf).is_some() {
        let envelope = Rc::clone(&net.nodes[i].envelope);
        let opened = packet::open(&envelope, &mut buf, &mut scratch, &mut |message| {
            if let Ok(Message::Dead(claim)) = message {
                claims.push((claim.node.to_owned(), claim.from.to_owned()));
            }
        });
        opened.expect("our own");
        buf.clear();
    }
    claims
}

fn alive_claim(net: &mut Net, i: usize, node: &str, ip: u8, incarnation: u32) {
    let vsn = net.nodes[i].own_vsn();
    let (now, addr) = (net.now, [127, 0, 0, ip]);
    net.nodes[i].handle_alive(
        now,
        &Alive { node, addr: &addr, port: 7946, incarnation, meta: b"\xFF\x80", vsn: &vsn },
        None,
    );
}

/// Goal: after `serf force-leave` of a live member, other nodes only suspect it, and it refutes.
/// Method: only a sees c fail.
#[test]
fn a_member_that_left_only_by_an_intent_is_dead_to_memberlist() {
    let mut net = Net::new(&["a", "b", "c"]);
    net.run(5 * SECOND);
    let (now, incarnation) = (net.now, net.nodes[0].member("c").expect("known").incarnation);
    net.nodes[0].handle_dead(now, &Claim { node: "c", from: "b", incarnation });
    net.nodes[0].outbox.broadcasts.take(0, usize::MAX, &mut |_| usize::MAX); // only push/pulls may spread it
    hear_leave(&mut net, 0, "c");
    assert_eq!((net.state(0, "c"), net.state(1, "c")), (Some(State::Left), Some(State::Alive)));
    net.nodes[1].begin_input(now);
    net.nodes[1].sync_with(now, addr(1));
    net.nodes[1].finish_input(now);
    net.settle();
    assert!(!net.saw(|i, event| i == 1 && matches!(event, Event::Left { .. })), "{:?}", net.log);
    assert_eq!(net.state(1, "c"), Some(State::Suspect), "a's table says dead, which is a suspicion");
    net.run(10 * SECOND);
    assert!((0..3).all(|i| net.state(i, "c") == Some(State::Alive)));
}

#[test]
fn the_ack_to_a_left_member_carries_a_goodbye_only_if_it_sent_one() {
    for says_goodbye in [false, true] {
        let mut net = Net::new(&["a", "b", "c"]);
        net.run(5 * SECOND);
        let (now, incarnation) = (net.now, net.nodes[0].member("c").expect("known").incarnation);
        let from = if says_goodbye { "c" } else { "b" };
        hear_leave(&mut net, 0, "c");
        net.nodes[0].handle_dead(now, &Claim { node: "c", from, incarnation });
        assert_eq!(net.state(0, "c"), Some(State::Left));
        net.nodes[0].outbox.broadcasts.take(0, usize::MAX, &mut |_| usize::MAX); // drop the gossip about it
        let source = crate::wire::Source { addr: &[127, 0, 0, 3], port: 7946, node: "c" };
        net.nodes[0].handle_ping(now, addr(3), &crate::wire::Ping { seq: 1, node: "a", source });
        let by = if says_goodbye { "c" } else { "a" };
        assert_eq!(dead_claims(&mut net, 0), [("c".to_owned(), by.to_owned())]);
    }
}

/// Goal: a crash counts as leaving only shortly after a leave intent.
#[test]
fn a_leave_intent_expires() {
    for (later, left) in [(50 * SECOND, true), (70 * SECOND, false)] {
        let mut net = Net::new(&["a", "b", "c"]);
        net.run(5 * SECOND);
        hear_leave(&mut net, 0, "b");
        // Keep b from refuting the intent.
        net.no_packets.push((1, 0));
        net.no_streams.extend([(0, 1), (1, 0)]);
        let (now, incarnation) = (net.now + later, net.nodes[0].member("b").expect("known").incarnation);
        assert!(net.nodes[0].member("b").expect("known").intent_leaves);
        net.nodes[0].handle_dead(now, &Claim { node: "b", from: "c", incarnation });
        let state = if left { State::Left } else { State::Dead };
        assert_eq!(net.state(0, "b"), Some(state), "after {later:?}");
    }
}

#[test]
fn a_newer_alive_message_cancels_a_leave_intent() {
    let mut net = Net::new(&["a"]);
    net.run(SECOND);
    alive_claim(&mut net, 0, "b", 2, 1);
    hear_leave(&mut net, 0, "b");
    alive_claim(&mut net, 0, "b", 2, 2);
    let now = net.now;
    net.nodes[0].handle_dead(now, &Claim { node: "b", from: "c", incarnation: 2 });
    assert_eq!(net.state(0, "b"), Some(State::Dead));
}

/// Goal: a newcomer hears that x left, then sees x alive. A later crash of x is a failure; only an immediate one
/// counts as leaving.
#[test]
fn an_intent_about_an_unknown_member_expires() {
    const WEEKS: Duration = Duration::from_hours(30 * 24);
    let short = 10 * SECOND;
    let cases = [
        (short, short, State::Left),
        (short, WEEKS, State::Dead),
        (299 * SECOND, short, State::Dead),
        (301 * SECOND, Duration::ZERO, State::Dead),
    ];
    for (appears, crashes, state) in cases {
        let mut net = Net::new(&["a"]);
        net.run(SECOND);
        hear_leave(&mut net, 0, "x");
        assert_eq!(net.nodes[0].serf.early_intents.len(), 1);
        net.run(appears);
        alive_claim(&mut net, 0, "x", 9, 1);
        assert_eq!(net.nodes[0].serf.early_intents.len(), 0, "taken, or too old");
        let is_known = appears <= 300 * SECOND;
        assert_eq!(net.nodes[0].member("x").expect("new").intent_leaves, is_known);
        let now = net.now + crashes;
        net.nodes[0].handle_dead(now, &Claim { node: "x", from: "b", incarnation: 1 });
        assert_eq!(net.state(0, "x"), Some(state), "{appears:?}, {crashes:?}");
    }
}

/// Goal: a node moves to a new server and survives a late goodbye from the old one.
/// Method: the goodbye arrives twice, as gossip does. The new server's own goodbye is accepted.
#[test]
fn a_late_goodbye_of_the_previous_owner_is_only_a_suspicion() {
    let mut net = Net::new(&["a"]);
    net.run(SECOND);
    alive_claim(&mut net, 0, "b", 2, 10);
    let goodbye = |incarnation| Claim { node: "b", from: "b", incarnation };
    let now = net.now;
    net.nodes[0].handle_dead(now, &goodbye(10));
    alive_claim(&mut net, 0, "b", 3, 1);
    assert_eq!(net.nodes[0].member("b").map(|m| (m.addr, m.state)), Some((addr(3), State::Alive)));
    for _ in 0..2 {
        net.nodes[0].handle_dead(now, &goodbye(10));
        assert_eq!(net.state(0, "b"), Some(State::Suspect));
    }
    net.settle();
    assert!(net.saw(|_, e| matches!(e, Event::Suspected { from, .. } if **from == *"a")), "{:?}", net.log);
    alive_claim(&mut net, 0, "b", 3, 11);
    net.nodes[0].handle_dead(now, &goodbye(10));
    assert_eq!(net.state(0, "b"), Some(State::Alive));
    net.nodes[0].handle_dead(now, &goodbye(11));
    assert_eq!(net.state(0, "b"), Some(State::Left));
}

#[test]
fn the_current_owners_goodbye_is_accepted_at_a_lower_incarnation() {
    let mut net = Net::new(&["a"]);
    net.run(SECOND);
    let now = net.now;
    alive_claim(&mut net, 0, "b", 2, 10);
    net.nodes[0].handle_dead(now, &Claim { node: "b", from: "b", incarnation: 10 });
    alive_claim(&mut net, 0, "b", 3, 1);
    alive_claim(&mut net, 0, "b", 3, 4);
    net.nodes[0].handle_dead(now, &Claim { node: "b", from: "b", incarnation: 4 });
    assert_eq!(net.state(0, "b"), Some(State::Left));
}

/// A process that is suspended while leaving must not show itself as failed when it resumes.
#[test]
fn a_node_declared_dead_while_leaving_sends_its_goodbye() {
    let mut net = Net::new(&["a", "b", "c"]);
    net.run(5 * SECOND);
    let now = net.now;
    net.nodes[2].leave(now);
    let later = now + 70 * SECOND; // its own intent has expired
    let incarnation = net.nodes[2].member("c").expect("itself").incarnation;
    net.nodes[2].handle_dead(later, &Claim { node: "c", from: "a", incarnation });
    assert_eq!(net.state(2, "c"), Some(State::Left));
    let source = crate::wire::Source { addr: &[127, 0, 0, 1], port: 7946, node: "a" };
    net.nodes[2].handle_ping(later, addr(1), &crate::wire::Ping { seq: 1, node: "c", source });
    assert!(dead_claims(&mut net, 2).contains(&("c".to_owned(), "c".to_owned())));
}
