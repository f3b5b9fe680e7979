//! Implausible numbers and oversized input.

use super::super::Refusal;
use super::*;
use crate::limits::{INCARNATION_MAX, LAMPORT_MAX, MEMBERS_MAX, META_MAX, NAME_MAX, STREAM_NODES_MAX};
use crate::time::Date;
use crate::wire::serf::{SerfMessage, UserState};
use crate::wire::stream::{encode_push_pull, seal};

const VSN: [u8; 6] = [1, 5, 2, 2, 5, 5];

fn two() -> Net {
    let mut net = Net::new(&["a", "b"]);
    net.run(5 * SECOND);
    net.log.clear();
    net
}

fn hears(net: &mut Net, message: &Message<'_>) {
    let mut packet = Vec::new();
    message.encode(&mut packet);
    net.nodes[0].handle_packet(net.now, addr(9), &mut packet);
}

fn node<'a>(name: &'a str, incarnation: u32, state: WireState) -> NodeState<'a> {
    NodeState {
        name,
        addr: &[127, 0, 0, 2],
        port: 7946,
        incarnation,
        meta: b"\xFF\x80",
        state,
        long_tags: None,
        vsn: &VSN,
    }
}

/// Node 0 is sent this table.
fn exchange(net: &mut Net, nodes: &[NodeState<'_>], state: &UserState<'_>) {
    let (mut user_state, mut out) = (Vec::new(), Vec::new());
    state.encode(&mut user_state);
    encode_push_pull(false, nodes.iter().copied(), &user_state, &mut out);
    let id = net.nodes[0].accept_stream(net.now, addr(9)).expect("there is room");
    net.nodes[0].handle_stream(
        net.now,
        id,
        StreamEvent::Data(&seal(&Envelope::default(), true, [0; 12], &out)),
    );
    net.settle();
}

/// Goal: one bad packet cannot silence a node forever by using up its incarnations.
#[test]
fn an_implausible_incarnation_is_refused() {
    for incarnation in [INCARNATION_MAX + 1, u32::MAX - 1, u32::MAX] {
        let mut net = two();
        let before = ["a", "b"].map(|name| net.nodes[0].member(name).expect("known").incarnation);
        for name in ["a", "b"] {
            let claim = Claim { node: name, from: "x", incarnation };
            let at = if name == "a" { [127, 0, 0, 1] } else { [127, 0, 0, 2] };
            let alive = Alive { node: name, addr: &at, port: 7946, incarnation, meta: b"", vsn: &VSN };
            hears(&mut net, &Message::Suspect(claim));
            hears(&mut net, &Message::Dead(claim));
            hears(&mut net, &Message::Alive(alive));
            for state in [WireState::Alive, WireState::Suspect, WireState::Dead, WireState::Left] {
                exchange(&mut net, &[node(name, incarnation, state)], &UserState::default());
            }
        }
        let after = ["a", "b"].map(|name| net.nodes[0].member(name).expect("known").incarnation);
        assert_eq!((after, net.nodes[0].last_refusal()), (before, Refusal::Incarnation));
        assert_eq!(net.nodes[0].counters().refused, 14);
        // A new member with that incarnation is refused too, because it could never update its entry.
        exchange(&mut net, &[node("new", incarnation, WireState::Alive)], &UserState::default());
        assert!(net.nodes[0].member("new").is_none());
    }
    // The highest accepted incarnation leaves room for a refutation.
    let mut net = two();
    hears(&mut net, &Message::Suspect(Claim { node: "a", from: "x", incarnation: INCARNATION_MAX - 1 }));
    net.run(5 * SECOND);
    assert_eq!(
        net.nodes[1].member("a").map(|a| (a.incarnation, a.state)),
        Some((INCARNATION_MAX, State::Alive))
    );
}

#[test]
fn an_implausible_incarnation_in_the_state_file_is_reset() {
    for (saved, expected) in [(u32::MAX, 1), (INCARNATION_MAX + 1, 1), (7, 8)] {
        let mut net = Net::new(&["a"]);
        let value = serde_json::json!({ "incarnation": saved });
        let date = Date::new(net.now, Duration::from_secs(1_800_000_000));
        net.nodes[0].restore(net.now, date, serde_json::from_value(value).expect("sound"));
        assert_eq!(net.nodes[0].me().incarnation, expected);
    }
}

/// Method: try every message that can advance a clock, then check that a normal message still counts.
#[test]
fn an_implausible_lamport_time_advances_no_clock() {
    for ltime in [LAMPORT_MAX + 1, u64::MAX - 1, u64::MAX] {
        let mut net = two();
        let before = clocks(&net);
        let mut said = Vec::new();
        for intent in
            [SerfMessage::Join { ltime, node: "b" }, SerfMessage::Leave { ltime, node: "b", prune: false }]
        {
            said.clear();
            intent.encode(&mut said);
            hears(&mut net, &Message::User(&said));
        }
        hears(&mut net, &Message::User(&queries::event(ltime, "deploy", b"")));
        hears(&mut net, &Message::User(&queries::AskedRelay::at(ltime).payload()));
        for left_members in [vec![], vec!["b", "x"]] {
            let status_ltimes = vec![("a", ltime), ("b", ltime), ("x", ltime)];
            let state =
                UserState { ltime, event_ltime: ltime, query_ltime: ltime, left_members, status_ltimes };
            exchange(&mut net, &[], &state);
        }
        assert_eq!(clocks(&net), before);
        assert_eq!(net.nodes[0].last_refusal(), Refusal::LamportTime);
        assert!(
            net.nodes[0].queries.is_empty() && !net.nodes[0].serf.broadcasts.has("b"),
            "it is not passed on"
        );
        hears(&mut net, &Message::User(&queries::event(3, "deploy", b"")));
        assert!(!net.nodes[0].queries.is_empty(), "an ordinary one is");
        net.run(5 * SECOND);
        assert_eq!(net.state(0, "b"), Some(State::Alive));
    }
}

/// Returns the event, query and intent clocks.
fn clocks(net: &Net) -> [u64; 3] {
    let node = &net.nodes[0];
    let state = node.serf.encode_user_state(&[], &node.queries);
    let state = UserState::decode(&state).expect("our own");
    [state.event_ltime, state.query_ltime, state.ltime]
}

/// A cluster that has had a thousand events a second for ten years.
#[test]
fn a_newcomer_takes_over_the_clocks_of_an_old_cluster() {
    let mut net = Net::new(&["a"]);
    let old = 315_000_000_000;
    let state = UserState { ltime: old, event_ltime: old, query_ltime: old, ..UserState::default() };
    exchange(&mut net, &[], &state);
    assert_eq!(clocks(&net), [old; 3]);
}

#[test]
fn a_size_refusal_names_the_limit() {
    let mut net = two();
    let (name, meta) = ("n".repeat(NAME_MAX + 1), [7; META_MAX + 1]);
    let alive =
        |node, meta| Alive { node, addr: &[127, 0, 0, 7], port: 7946, incarnation: 1, meta, vsn: &VSN };
    hears(&mut net, &Message::Alive(alive(&name, b"")));
    assert!(net.nodes[0].last_refusal().to_string().contains("longer than 128 bytes"));
    hears(&mut net, &Message::Alive(alive("c", &meta)));
    assert!(net.nodes[0].last_refusal().to_string().contains("tags of more than 512 bytes"));
    assert_eq!((net.nodes[0].counters().refused, net.nodes[0].counters().bad), (2, [0; 8]));
    assert!(net.nodes[0].member("c").is_none());
}

/// Method: the table arrives once as a request and once as a reply.
#[test]
fn an_oversized_table_is_reported_as_too_large() {
    let mut net = two();
    let names: Vec<String> = (0..=STREAM_NODES_MAX).map(|i| format!("n{i}")).collect();
    let nodes: Vec<_> = names.iter().map(|name| node(name, 1, WireState::Alive)).collect();
    exchange(&mut net, &nodes, &UserState::default());
    let names_the_limit = |event: &Event| match event {
        Event::Synced { addr: from, error: Some(said), .. } => {
            assert!(said.contains("more than 2000 members") && !said.contains("unreadable"), "{said}");
            *from == addr(9) || *from == addr(7)
        }
        _ => false,
    };
    assert!(net.saw(|_, event| names_the_limit(event)));
    let mut answer = Vec::new();
    encode_push_pull(true, nodes.iter().copied(), &[], &mut answer);
    let answer = seal(&Envelope::default(), false, [0; 12], &answer);
    let a = &mut net.nodes[0];
    a.push_pull(net.now, addr(7), super::super::sync::SyncCause::Member);
    let opened = core::iter::from_fn(|| a.poll_action()).find_map(|action| match action {
        Action::StreamOpen { id, .. } => Some(id),
        _ => None,
    });
    let id = opened.expect("it connects");
    a.handle_stream(net.now, id, StreamEvent::Connected);
    a.handle_stream(net.now, id, StreamEvent::Data(&answer));
    assert!(core::iter::from_fn(|| a.poll_event()).any(|event| names_the_limit(&event)));
}

#[test]
fn a_state_file_with_too_many_members_says_how_many_are_left_out() {
    let mut net = Net::new(&["self"]);
    let member = |i: usize| {
        serde_json::json!({ "name": format!("n{i:05}"), "addr": format!("10.0.{}.{}:7946", i / 250, i % 250 + 1),
            "incarnation": 1, "state": "alive", "since": 1_800_000_000, "tags": "/4A=", "vsn": VSN })
    };
    let value = serde_json::json!({ "members": (0..20_000).map(member).collect::<Vec<_>>() });
    let date = Date::new(net.now, Duration::from_secs(1_800_000_000));
    net.nodes[0].restore(net.now, date, serde_json::from_value(value).expect("sound"));
    assert_eq!(net.nodes[0].members().len(), MEMBERS_MAX);
    let full = core::iter::from_fn(|| net.nodes[0].poll_event()).find_map(|event| match event {
        Event::TableFull { node } => Some(node),
        _ => None,
    });
    assert_eq!(full.as_deref(), Some("n00999 (and 19000 more of the state file)"));
}

/// Goal: picored does not swallow the gossip of another memberlist application.
#[test]
fn messages_of_another_application_are_passed_on_once() {
    let mut net = Net::new(&[]);
    for n in 1..=2 {
        let join = if n == 1 { vec![] } else { vec![Target::Addr(addr(1))] };
        net.add(Config { delegate_versions: [0; 3], join, ..config(["a", "b"][n - 1], addr(n as u8)) });
    }
    net.run(5 * SECOND);
    let waiting = |net: &Net, i: usize| !net.nodes[i].queries.is_empty();
    hears(&mut net, &Message::User(b"\x0A\x03nfl silenced"));
    assert!(waiting(&net, 0));
    let mut passed = false;
    for _ in 0..30 {
        net.run(SECOND / 10);
        passed |= waiting(&net, 1);
    }
    assert!(
        passed && !waiting(&net, 0) && !waiting(&net, 1),
        "b had it from a, and it does not go round for ever"
    );
    hears(&mut net, &Message::User(b"\x0A\x03nfl silenced"));
    assert!(!waiting(&net, 0), "a repeat");
    hears(&mut net, &Message::User(b"\x0A\x03nfl silenced again"));
    assert!(waiting(&net, 0));
    net.run(65 * SECOND);
    hears(&mut net, &Message::User(b"\x0A\x03nfl silenced"));
    assert!(waiting(&net, 0), "said once more, a minute later");
}
