//! Probes: what relays and nacks are for, and what does not count as an answer.

use super::super::probe::EARLY;
use super::*;
use crate::wire::{IndirectPing, Source};

const NAMES: [&str; 4] = ["a", "b", "c", "d"];

/// As `Net::new`, with time for a nack between the probe's timeout and its end.
fn with_time_for_nacks() -> Net {
    let mut net = Net::new(&NAMES);
    for node in &mut net.nodes {
        (node.config.timing.probe_interval, node.config.timing.probe_timeout) = (3 * SECOND, SECOND / 2);
    }
    net.run(10 * SECOND);
    net
}

/// Returns the worst health score of `nodes` during `time`.
fn worst_score(net: &mut Net, nodes: &[usize], time: Duration) -> u32 {
    let (end, mut worst) = (net.now + time, 0);
    while net.now < end {
        net.run(SECOND / 10);
        worst = nodes.iter().map(|&i| net.nodes[i].health_score()).max().unwrap_or(0).max(worst);
    }
    worst
}

#[test]
fn nacks_keep_the_probers_health_score_low() {
    let mut net = with_time_for_nacks();
    net.stopped[3] = true;
    assert_eq!(worst_score(&mut net, &[0, 1, 2], 10 * SECOND), 0);
    assert_ne!(net.state(0, "d"), Some(State::Alive), "it was probed, or this shows nothing");
}

#[test]
fn missing_nacks_raise_the_probers_health_score() {
    let mut net = with_time_for_nacks();
    for other in 1..4 {
        net.cut_packets(0, other);
        net.no_streams.extend([(0, other), (other, 0)]);
    }
    assert!(worst_score(&mut net, &[0], 10 * SECOND) >= 2);
}

/// How long node 0, with the worst health score, waits for the stopped member d. Its relays are b and c.
fn probe_time(stopped: &[usize]) -> Duration {
    let mut net = with_time_for_nacks();
    stopped.iter().for_each(|&node| net.stopped[node] = true);
    let began = net.now;
    let node = &mut net.nodes[0];
    node.prober.awareness.apply(7);
    let at = node.members().position(|member| *member.name == *"d").expect("it has joined");
    node.start_probe(began, at);

    while net.nodes[0].prober.probe.as_ref().is_some_and(|probe| probe.usual_end == began + 3 * SECOND) {
        net.run(SECOND / 10);
    }
    net.now.since(began)
}

#[test]
fn a_bad_health_score_prolongs_a_probe_only_if_no_relay_answers() {
    // The probe waits one more `probe_timeout` for the other relay.
    assert!((3 * SECOND..=3 * SECOND + SECOND / 2).contains(&probe_time(&[2, 3])));
    assert_eq!(probe_time(&[1, 2, 3]), 24 * SECOND);
}

#[test]
fn one_cut_link_makes_nobody_suspect_while_there_is_a_relay() {
    let mut net = Net::new(&NAMES[..3]);
    net.run(5 * SECOND);
    net.cut_packets(0, 1);
    net.no_streams.extend([(0, 1), (1, 0)]);
    net.run(60 * SECOND);
    assert!(!net.saw(|_, event| matches!(event, Event::Suspected { .. })), "{:?}", net.log);
}

/// b asks node 0 to ping the one at `target`.
fn ask(net: &mut Net, seq: u32, target: [u8; 4], nack: bool) {
    let source = Source { addr: &[127, 0, 0, 2], port: 7946, node: "b" };
    let request = IndirectPing { node: "x", seq, target: &target, port: 7946, nack, source };
    let now = net.now;
    net.nodes[0].handle_indirect_ping(now, addr(2), &request);
}

/// Returns the destination of each packet that node 0 sends now, with the sequence number if it is a nack.
fn sends(net: &mut Net) -> Vec<(SocketAddr, Option<u32>)> {
    let (mut all, mut buf) = (Vec::new(), Vec::new());
    while let Some(to) = net.nodes[0].poll_transmit(net.now, &mut buf) {
        let mut nack = None;
        let look = &mut |message: Result<Message<'_>, wire::Error>| {
            if let Ok(Message::Nack { seq }) = message {
                nack = Some(seq);
            }
        };
        wire::packet::open(&Envelope::default(), &mut buf, &mut Vec::new(), look).expect("our own");
        all.push((to, nack));
    }
    all
}

/// Goal: the requester gets a nack, so its health score stays good. memberlist sends one after the probe timeout
/// even if it could not send the ping (net.go, handleIndirectPing).
#[test]
fn a_ping_that_cannot_be_relayed_gets_its_nack_when_the_timeout_is_over() {
    let nobody = [192, 0, 2, 9];
    for (target, sent) in [(nobody, 0), ([127, 0, 0, 2], 1)] {
        let mut net = Net::new(&NAMES[..2]);
        net.run(5 * SECOND);
        sends(&mut net);
        ask(&mut net, 9, target, true);
        ask(&mut net, 10, target, false);
        let pinged = sends(&mut net);
        assert_eq!(pinged.len(), 2 * sent, "only members are pinged for others: {pinged:?}");
        for (to, _) in pinged {
            let now = net.now;
            net.nodes[0].handle_send_error(now, to, SendError::Unreachable);
        }
        let timeout = net.nodes[0].config.timing.probe_timeout;
        let nacks =
            |net: &mut Net| sends(net).into_iter().filter(|(_, nack)| nack.is_some()).collect::<Vec<_>>();
        net.now += timeout - Duration::from_micros(1);
        let now = net.now;
        net.nodes[0].handle_timeout(now);
        assert_eq!(nacks(&mut net), []);
        net.now += Duration::from_micros(1);
        let now = net.now;
        assert!(net.nodes[0].next_deadline().is_some_and(|at| at <= now));
        net.nodes[0].handle_timeout(now);
        assert_eq!(nacks(&mut net), [(addr(2), Some(9))], "and none for who wants none");
    }
}

#[test]
fn a_request_beyond_the_relay_limit_is_nacked_at_once() {
    let mut net = Net::new(&NAMES[..2]);
    net.run(5 * SECOND);
    (0..limits::RELAYS_MAX as u32).for_each(|seq| ask(&mut net, seq, [127, 0, 0, 2], true));
    sends(&mut net);
    ask(&mut net, 99, [127, 0, 0, 2], true);
    assert_eq!(sends(&mut net), [(addr(2), Some(99))]);
}

#[test]
fn an_incoming_packet_starts_a_round_that_is_almost_due() {
    let mut net = Net::new(&NAMES[..2]);
    net.run(5 * SECOND);
    let probes = |net: &Net| net.nodes[0].prober.rounds;
    let due = net.nodes[0].prober.next_round;
    let interval = net.nodes[0].config.timing.probe_interval;
    let (before, mut junk) = (probes(&net), [0xff]);
    let early = interval / EARLY;
    net.nodes[0].handle_packet(due - early - Duration::from_micros(1), addr(2), &mut junk);
    assert_eq!(probes(&net), before, "more than a tenth early");
    net.nodes[0].handle_packet(due - early, addr(2), &mut junk);
    assert_eq!(probes(&net), before + 1);
    assert_eq!(net.nodes[0].prober.next_round, due - early + interval);
    net.nodes[0].handle_packet(due, addr(2), &mut junk);
    assert_eq!(probes(&net), before + 1, "once");
}

#[test]
fn an_ack_of_another_ping_answers_no_probe() {
    let mut net = Net::new(&NAMES[..2]);
    net.run(5 * SECOND);
    net.stopped[1] = true;
    while net.nodes[0].prober.probe.is_none() {
        net.run(SECOND / 10);
    }
    // No ping has this sequence number. A late ack is equally unknown.
    let (now, strange) = (net.now, net.nodes[0].prober.next_seq().wrapping_add(1_000));
    net.nodes[0].handle_ack(now, crate::wire::Ack { seq: strange, payload: &[] });
    assert!(net.nodes[0].prober.probe.is_some());
}

/// A second node of the name "b" starts at another address and joins "a".
fn add_a_second_b(net: &mut Net) {
    net.add(Config { join: vec![Target::Addr(addr(1))], ..config("b", addr(9)) });
}

/// The address that "a" has for "b".
fn held_by(net: &Net) -> Option<SocketAddr> {
    net.nodes[0].member("b").map(|m| m.addr)
}

impl Membership {
    fn is_probing(&self, node: &str) -> bool {
        self.prober.probe.as_ref().is_some_and(|probe| *probe.node == *node)
    }
}

/// Runs until `done`, and returns how long that took.
fn until(net: &mut Net, limit: Duration, done: impl Fn(&Net) -> bool) -> Duration {
    let start = net.now;
    while !done(net) {
        assert!(net.now < start + limit, "not within {limit:?}: {:?}", net.log);
        net.run(SECOND / 10);
    }
    net.now.since(start)
}

#[test]
fn a_name_is_reassigned_after_three_missed_pings_and_a_failed_probe() {
    let mut net = Net::new(&NAMES[..2]);
    net.run(5 * SECOND);
    net.stopped[1] = true;
    let timing = net.nodes[0].config.timing.clone();
    add_a_second_b(&mut net);
    let took = until(&mut net, 10 * SECOND, |net| held_by(net) == Some(addr(9)));
    // The upper bound adds one ping timeout, one interval until the next probe, one or two intervals for the probe,
    // and one more ping timeout.
    assert!(took >= 3 * timing.probe_timeout, "{took:?}");
    assert!(took <= 2 * timing.probe_timeout + 3 * timing.probe_interval, "{took:?}");
    assert!(net.saw(|i, event| i == 0 && matches!(event, Event::Suspected { node, .. } if **node == *"b")));
}

/// Goal: a node that really moved does not wait for its turn in the probe order.
/// Method: among forty members, only the one that hears the claim cannot reach the old address.
#[test]
fn a_challenged_member_that_misses_a_ping_is_probed_next() {
    let names: Vec<String> = (0..40).map(|i| format!("n{i:02}")).collect();
    let mut net = Net::new(&names.iter().map(String::as_str).collect::<Vec<_>>());
    net.run(60 * SECOND);
    net.cut_packets(0, 1);
    net.no_streams.extend([(0, 1), (1, 0)]);
    let (now, timing) = (net.now, net.nodes[0].config.timing.clone());
    let incarnation = net.nodes[0].member("n01").expect("known").incarnation + 1;
    let vsn = &[1, 5, 5, 2, 5, 5];
    let claim = Alive { node: "n01", addr: &[127, 0, 0, 99], port: 7946, incarnation, meta: &[], vsn };
    net.nodes[0].handle_alive(now, &claim, None);
    net.nodes[0].finish_input(now);
    let limit = timing.probe_timeout + timing.probe_interval;
    until(&mut net, limit, |net| net.nodes[0].is_probing("n01"));
    until(&mut net, limit, |net| net.nodes[0].enquiries.is_empty());
    assert_eq!(net.nodes[0].member("n01").map(|m| (m.addr, m.state)), Some((addr(2), State::Alive)));
}

/// Goal: a member that is reachable only through a relay or by TCP keeps its name, and the challenge ends.
#[test]
fn a_name_is_not_given_away_because_one_link_is_bad() {
    for tcp in [false, true] {
        let mut net = Net::new(&NAMES[..3]);
        net.run(5 * SECOND);
        net.cut_packets(0, 1);
        if tcp {
            net.stopped[2] = true;
            net.run(20 * SECOND);
        } else {
            net.no_streams.extend([(0, 1), (1, 0)]);
        }
        add_a_second_b(&mut net);
        let mut asked = false;
        for _ in 0..300 {
            net.run(SECOND / 10);
            asked |= net.nodes[0].enquiries.iter().any(|enquiry| *enquiry.node == *"b");
            assert_eq!((held_by(&net), net.state(0, "b")), (Some(addr(2)), Some(State::Alive)), "tcp {tcp}");
        }
        assert!(asked && !net.nodes[0].enquiries.iter().any(|enquiry| *enquiry.node == *"b"));
    }
}

#[test]
fn with_reclaim_after_a_conflicting_claim_fails_nobody() {
    let mut net = Net::new(&NAMES[..2]);
    net.nodes[0].config.timing.reclaim_after = 30 * SECOND;
    net.run(5 * SECOND);
    net.stopped[1] = true;
    add_a_second_b(&mut net);
    net.run(2 * SECOND);
    assert!(net.nodes[0].enquiries.is_empty());
    assert_eq!((held_by(&net), net.failures()), (Some(addr(2)), 0));
    // It fails at the usual pace, and its name is free 30 s later.
    let took = until(&mut net, 200 * SECOND, |net| held_by(net) == Some(addr(9)));
    assert!(took >= 30 * SECOND, "{took:?}");
}

#[test]
fn the_winner_of_a_challenge_has_its_newest_metadata() {
    let mut net = Net::new(&NAMES[..3]);
    net.run(10 * SECOND);
    net.stopped[1] = true;
    for (incarnation, state) in [(5, "unknown"), (6, "up")] {
        let meta = encode_tags([("cluster", "default"), ("a.web", state)].into_iter());
        let alive =
            Alive { node: "b", addr: &[127, 0, 0, 9], port: 7946, incarnation, meta: &meta, vsn: &[] };
        net.nodes[0].handle_alive(net.now, &alive, None);
    }
    until(&mut net, 60 * SECOND, |net| held_by(net) == Some(addr(9)));
    assert_eq!(crate::wire::serf::tag(&net.nodes[0].member("b").expect("known").meta, "a.web"), Some("up"));
}

/// Among cloned servers, only the one that the cluster knows by the name may run handlers.
#[test]
fn a_node_detects_that_another_server_holds_its_name() {
    let mut net = Net::new(&NAMES[..3]);
    net.run(60 * SECOND);
    add_a_second_b(&mut net);
    for _ in 0..300 {
        net.run(SECOND);
        let namesakes = [1, 3].map(|i| net.nodes[i].evidence(net.now).namesake);
        assert_eq!(namesakes, [None, Some(addr(2))]);
    }
    net.stopped[1] = true;
    net.run(60 * SECOND);
    assert_eq!((held_by(&net), net.nodes[3].evidence(net.now).namesake), (Some(addr(9)), None));

    let mut net = Net::new(&["b", "b", "b"]);
    net.run(60 * SECOND);
    let has_namesake = |i: usize| net.nodes[i].evidence(net.now).namesake.is_some();
    assert!((0..3).all(has_namesake));
}

/// Restarts "b" with a new advertised address, while the old one still reaches it.
fn restart_b_at(net: &mut Net, n: u8, incarnation: u32) {
    let meta = encode_tags([("cluster", "default"), ("a.web", "down")].into_iter());
    let join = vec![Target::Addr(addr(1))];
    net.nodes[1] =
        Membership::new(Config { join, ..config("b", addr(n)) }, &meta, Seed::from_u64(5), net.now);
    net.nodes[1].table.get_mut("b").expect("itself").incarnation = incarnation;
    net.aliases.push((addr(2), addr(n)));
}

/// Goal: the cluster follows the move without declaring the member failed.
#[test]
fn a_member_can_move_while_its_old_address_still_answers() {
    for incarnation in [1, 9] {
        let mut net = Net::new(&NAMES[..3]);
        net.run(10 * SECOND);
        restart_b_at(&mut net, 9, incarnation);
        net.run(10 * SECOND);
        for i in [0, 2] {
            let b = net.nodes[i].member("b").expect("known");
            assert_eq!((b.addr, b.state), (addr(9), State::Alive), "node {i}");
            assert_eq!(crate::wire::serf::tag(&b.meta, "a.web"), Some("down"));
        }
        assert_eq!(net.failures(), 0, "{:?}", net.log);
    }
}

/// Goal: a server with a wrong `advertise` stays a member, and its tags still count.
#[test]
fn a_member_that_advertises_an_unreachable_address_keeps_the_old_one() {
    let mut net = Net::new(&NAMES[..3]);
    net.run(10 * SECOND);
    restart_b_at(&mut net, 9, 9);
    net.unreachable.push(addr(9));
    net.masked.push((1, addr(2)));
    net.run(60 * SECOND);
    for i in [0, 2] {
        let b = net.nodes[i].member("b").expect("known");
        assert_eq!((b.addr, b.state), (addr(2), State::Alive), "node {i}");
        assert_eq!(crate::wire::serf::tag(&b.meta, "a.web"), Some("down"));
    }
    assert_eq!(net.failures(), 0, "{:?}", net.log);
}

/// Serf writes IPv4 addresses in 16 bytes, picored in 4.
#[test]
fn an_address_is_the_same_however_it_is_written() {
    let mut net = Net::new(&NAMES[..2]);
    net.run(5 * SECOND);
    let incarnation = net.nodes[0].member("b").expect("known").incarnation + 1;
    let mapped = std::net::Ipv4Addr::new(127, 0, 0, 2).to_ipv6_mapped().octets();
    let meta = encode_tags([("role", "agent")].into_iter());
    let vsn = &[1, 5, 2, 2, 5, 4];
    let alive = Alive { node: "b", addr: &mapped, port: 7946, incarnation, meta: &meta, vsn };
    net.nodes[0].handle_alive(net.now, &alive, None);
    assert_eq!(*net.nodes[0].member("b").expect("known").meta, *meta);
}

/// Goal: picored can replace a Serf agent, although its peers compare addresses as bytes.
#[test]
fn a_node_adopts_the_mapped_address_that_peers_know_it_by() {
    let mut net = Net::new(&NAMES[..2]);
    net.run(5 * SECOND);
    let mapped = std::net::Ipv4Addr::new(127, 0, 0, 2).to_ipv6_mapped().octets();
    let old = encode_tags([("role", "agent")].into_iter());
    let alive =
        Alive { node: "b", addr: &mapped, port: 7946, incarnation: 1, meta: &old, vsn: &[1, 5, 2, 2, 5, 4] };
    // Gossip may be of any age, so it does not trigger the switch.
    net.nodes[1].handle_alive(net.now, &alive, None);
    assert_eq!(net.nodes[1].me().wire_addr().bytes(), [127, 0, 0, 2]);
    for refutes in [true, false] {
        let before = net.nodes[1].me().incarnation;
        net.nodes[1].handle_alive(net.now, &alive, Some(addr(1)));
        net.run(5 * SECOND);
        assert_eq!(net.nodes[1].me().incarnation > before, refutes);
        let b = net.nodes[0].member("b").expect("known");
        assert_eq!((b.wire_addr().bytes(), b.state), (&mapped[..], State::Alive));
    }
    assert!(!net.saw(|_, event| matches!(event, Event::Conflict { .. })));
}

/// `allow` may name the others only, and the cluster may have had another name.
#[test]
fn any_alive_message_about_a_previous_process_is_refuted() {
    let mut net = Net::new(&NAMES[..2]);
    net.run(5 * SECOND);
    net.nodes[1].config.allow = vec![Cidr { addr: addr(1).ip(), prefix: 32 }];
    let addr = [127, 0, 0, 2];
    for (incarnation, cluster) in [(20, "default"), (30, "other")] {
        let meta = encode_tags([("cluster", cluster)].into_iter());
        let alive = Alive { node: "b", addr: &addr, port: 7946, incarnation, meta: &meta, vsn: &[] };
        net.nodes[1].handle_alive(net.now, &alive, None);
        assert_eq!(net.nodes[1].me().incarnation, incarnation + 1);
    }
}

/// Goal: a server whose route vanishes in its crash fails, but a node that has lost all routes accuses nobody.
#[test]
fn an_unroutable_member_fails_if_relays_can_be_asked() {
    let mut net = Net::new(&NAMES[..3]);
    net.run(5 * SECOND);
    net.stopped[2] = true;
    net.no_route.push(addr(3));
    net.run(30 * SECOND);
    assert_eq!((net.state(0, "c"), net.state(1, "c")), (Some(State::Dead), Some(State::Dead)));
    let mut net = Net::new(&NAMES[..3]);
    net.run(5 * SECOND);
    net.no_route.extend([addr(1), addr(2), addr(3)]);
    net.no_streams.extend((0..3).flat_map(|i| (0..3).map(move |j| (i, j))));
    net.run(60 * SECOND);
    assert!(!net.saw(|_, event| matches!(event, Event::Suspected { .. })), "{:?}", net.log);
}

/// Goal: the join target of all others, restarted before they noticed, does not stay alone.
#[test]
fn a_lone_node_syncs_with_the_sender_of_a_ping() {
    let mut net = Net::new(&NAMES);
    net.run(5 * SECOND);
    let meta = encode_tags([("cluster", "default")].into_iter());
    net.nodes[0] = Membership::new(config("a", addr(1)), &meta, Seed::from_u64(5), net.now);
    net.run(5 * SECOND);
    for name in &NAMES[1..] {
        assert_eq!(net.state(0, name), Some(State::Alive), "{name}");
    }
}

#[test]
fn an_ack_goes_to_the_packet_source_and_not_to_a_named_third_party() {
    let mut net = Net::new(&NAMES[..2]);
    net.run(5 * SECOND);
    let now = net.now;
    let stranger = Source { addr: &[192, 0, 2, 9], port: 53, node: "x" };
    net.nodes[0].handle_ping(now, addr(7), &crate::wire::Ping { seq: 1, node: "a", source: stranger });
    assert_eq!(net.nodes[0].poll_transmit(now, &mut Vec::new()), Some(addr(7)));
}

/// Method: several inputs arrive at the same instant after a pause, as they do in the event loop.
#[test]
fn a_pause_counts_once_for_several_inputs() {
    let mut net = Net::new(&["a", "b"]);
    net.run(5 * SECOND);
    assert_eq!(net.nodes[0].health_score(), 0);
    let now = net.now + 60 * SECOND;
    for n in 1..=3u8 {
        net.nodes[0].set_meta(now, &[b'x', n], &[]);
    }
    assert_eq!(net.nodes[0].health_score(), 1);
}

/// memberlist gossips a refutation only a few times, so it can be missed.
#[test]
fn a_missed_refutation_is_fetched_from_a_suspect_that_answers() {
    let mut net = Net::new(&["a", "b", "c"]);
    net.run(10 * SECOND);
    let (now, incarnation) = (net.now, net.nodes[0].member("c").expect("known").incarnation);
    net.nodes[0].handle_suspect(now, &Claim { node: "c", from: "b", incarnation });
    let interval = net.nodes[0].config.timing.probe_interval;
    for (after, asks) in [(interval, false), (interval * 2, true), (interval * 2, false)] {
        net.nodes[0].suspect_answered(now + after, "c");
        let opens = |action: Action| matches!(action, Action::StreamOpen { to, .. } if to == addr(3));
        let asked = core::iter::from_fn(|| net.nodes[0].poll_action()).any(opens);
        assert_eq!(asked, asks, "{after:?} after the suspicion, not twice");
    }
}

/// Goal: where UDP is blocked, a suspect that answers by TCP refutes by TCP.
#[test]
fn a_suspect_refutes_over_tcp_when_udp_is_blocked() {
    for names in [&["a", "b"][..], &["a", "b", "c"]] {
        let mut net = Net::new(names);
        net.run(5 * SECOND);
        let pairs = [(0, 1), (0, 2), (1, 2)];
        pairs.into_iter().for_each(|(a, b)| net.cut_packets(a, b));
        net.run(60 * SECOND);
        net.no_streams = net.no_packets.clone();
        while !net.saw(|_, event| matches!(event, Event::Suspected { .. })) {
            net.run(SECOND / 10);
        }
        net.no_streams.clear();
        net.run(120 * SECOND);
        assert_eq!(net.failures(), 0, "{:?}", net.log);
    }
}
