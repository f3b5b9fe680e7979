//! Work must grow linearly with its input: ten times the input must take less than 25 times as long.
//!
//! The clock is this thread's CPU time. Other load still changes the processor's speed from moment to moment, so each
//! round measures both sizes back to back, for about equally long, and the median of the rounds counts.
//!
//! The work for a packet or a timeout must not grow at all. Those tests count allocated bytes and connections.

use std::fmt::Write as _;
use std::net::SocketAddr;
use std::time::Duration;

use picored::agent::Agent;
use picored::config::Config;
use picored::membership::{Action, Membership, StreamEvent};
use picored::rng::Seed;
use picored::time::Instant;
use picored::wire::packet::Envelope;
use picored::wire::serf::encode_tags;
use picored::wire::stream::{NodeState, WireState, encode_push_pull, seal};
use picored::wire::{Alive, Claim, Message};
use rustix::time::{ClockId, clock_gettime};

const ROUNDS: usize = 7;
const FACTOR: usize = 10;
const GROWTH_MAX: f64 = 25.0;

/// Compares `size` with a tenth of it. `work` prepares the input and returns the closure to measure.
fn assert_linear<W: FnOnce()>(what: &str, size: usize, work: impl Fn(usize) -> W) {
    let once = |size| {
        let work = work(size);
        let began = processor_time();
        work();
        processor_time() - began
    };
    let round = |_| {
        let small = (0..FACTOR).map(|_| once(size / FACTOR)).sum::<Duration>() / FACTOR as u32;
        once(size).div_duration_f64(small)
    };
    let mut ratios: Vec<f64> = (0..ROUNDS).map(round).collect();
    ratios.sort_by(f64::total_cmp);
    println!("{what}: {size} against a tenth: {ratios:.1?}");
    let grown = ratios[ROUNDS / 2];
    assert!(grown < GROWTH_MAX, "{what}: {size} take {grown:.0} times as long as a tenth of them");
}

fn processor_time() -> Duration {
    clock_gettime(ClockId::ThreadCPUTime).try_into().expect("it only grows")
}

fn parse(text: &str) -> Result<Config, String> {
    Config::parse(text, "n0", Ok(()), &mut |_| Err("none".into()))
        .map_err(|problems| problems.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n"))
}

fn file(rest: &str) -> String {
    format!(r#"{{ "bind": "127.0.0.1"{rest} }}"#)
}

#[test]
fn reading_unknown_keys_takes_linear_time() {
    let text = |keys| {
        file(&(0..keys).fold(String::new(), |mut text, i| {
            let _ = write!(text, ",\n\"inteval{i}\": {i}");
            text
        }))
    };
    assert_linear("unknown keys", 40_000, |keys| {
        let text = text(keys);
        move || assert!(parse(&text).is_err())
    });
    let said = parse(&text(40_000)).err().expect("unknown keys are problems");
    assert!(said.ends_with("and 39900 more") && said.len() < 20_000, "{} bytes: {said:.300}", said.len());
}

#[test]
fn thousands_of_tags_are_reported_in_one_page() {
    let tags: Vec<String> = (0..30_000).map(|i| format!("\"tag{i}\": \"x\"")).collect();
    let said =
        parse(&file(&format!(", \"tags\": {{ {} }}", tags.join(", ")))).err().expect("they do not fit");
    assert!(said.len() < 4_000 && said.contains("the limit is 512") && said.contains("more"), "{said:.300}");
}

#[test]
fn reading_fallback_addresses_takes_linear_time() {
    assert_linear("addresses in all_down", 40_000, |count| {
        let address = |n| format!("\"{}\"", std::net::Ipv4Addr::from_bits(11 << 24 | n as u32));
        let all: Vec<String> = (1..=count).map(address).collect();
        let text =
            file(&format!(r#", "apps": {{"web": {{"checks": [], "all_down": [{}]}}}}"#, all.join(",")));
        move || assert!(parse(&text).is_ok())
    });
}

/// Both lists have the maximum of 1,000 servers.
#[test]
fn reading_join_and_members_takes_linear_time() {
    for key in ["join", "members"] {
        assert_linear(key, 1_000, |count| {
            let names: Vec<String> = (0..count).map(|i| format!("\"n{i}.example.net\"")).collect();
            let text = file(&format!(", \"{key}\": [{}]", names.join(", ")));
            move || assert!(parse(&text).is_ok())
        });
    }
}

/// Encodes a push/pull whose members are at 127.1.0.1 and so on.
fn table(count: usize) -> Vec<u8> {
    let meta = encode_tags([("cluster", "default"), ("a.web", "up")].into_iter());
    // A memberlist program sends them in no order.
    let place = |i: usize| i * 397 % count;
    let names: Vec<String> = (0..count).map(|i| format!("server{}", place(i))).collect();
    let addrs: Vec<[u8; 4]> =
        (0..count).map(place).map(|i| [127, 1, (i / 250) as u8, (i % 250) as u8 + 1]).collect();
    let nodes = names.iter().zip(&addrs).map(|(name, addr)| NodeState {
        name,
        addr,
        port: 7946,
        incarnation: 1,
        meta: &meta,
        state: WireState::Alive,
        long_tags: None,
        vsn: &[1, 5, 2, 2, 5, 5],
    });
    let mut out = Vec::new();
    encode_push_pull(true, nodes, &[], &mut out);
    seal(&Envelope::default(), true, [0; 12], &out)
}

/// Returns a node that lists all of these members in `join`.
fn node(count: usize) -> Membership {
    let join: Vec<String> = (0..count).map(|i| format!("\"127.1.{}.{}\"", i / 250, i % 250 + 1)).collect();
    let config =
        parse(&file(&format!(r#", "join": [{}]"#, join.join(", ")))).expect("right").agent.membership;
    Membership::new(config, &[0xFF, 0x80], Seed::from_u64(1), NOW)
}

const NOW: Instant = Instant::ZERO;

fn from() -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 9], 1))
}

fn exchange(node: &mut Membership, table: &[u8]) {
    let id = node.accept_stream(NOW, from()).expect("there is room");
    node.handle_stream(NOW, id, StreamEvent::Data(table));
    while node.poll_action().is_some() || node.poll_event().is_some() {}
}

/// This must hold even if `join` lists every member.
#[test]
fn a_push_pull_takes_linear_time() {
    for again in [false, true] {
        assert_linear(if again { "the same table again" } else { "a first table" }, 900, |count| {
            let (mut node, table) = (node(count), table(count));
            if again {
                exchange(&mut node, &table);
            }
            move || {
                exchange(&mut node, &table);
                assert_eq!(node.members().len(), count + 1);
            }
        });
    }
}

/// One change in a large cluster may cost one pass over the members.
#[test]
fn a_change_takes_linear_time() {
    assert_linear("20 refuted suspicions", 900, |count| {
        let mut node = node(count);
        exchange(&mut node, &table(count));
        move || {
            for i in 0..20 {
                let (name, addr) = (format!("server{i}"), [127, 1, 0, i + 1]);
                let claim = Claim { node: &name, from: "server30", incarnation: 1 };
                let (vsn, meta) = (&[1, 5, 2, 2, 5, 5], &[0xFF, 0x80]);
                let alive = Alive { node: &name, addr: &addr, port: 7946, incarnation: 2, meta, vsn };
                for message in [Message::Suspect(claim), Message::Alive(alive)] {
                    let mut packet = Vec::new();
                    message.encode(&mut packet);
                    node.handle_packet(NOW, from(), &mut packet);
                }
            }
        }
    });
}

/// Method: a member changes its tags, and the node gossips that to a few others at the next timeout.
#[test]
fn passing_a_change_on_allocates_no_more_in_a_larger_cluster() {
    let allocated = |count| {
        let mut node = node(count);
        exchange(&mut node, &table(count));
        let (vsn, meta) = (&[1, 5, 2, 2, 5, 5], &[0xFF, 0x80]);
        let alive = Alive { node: "server0", addr: &[127, 1, 0, 1], port: 7946, incarnation: 2, meta, vsn };
        let (mut packet, mut out) = (Message::Alive(alive).to_bytes(), Vec::new());
        let now = NOW + Duration::from_secs(1);

        let spent = allocation_counter::measure(|| {
            node.handle_packet(now, from(), &mut packet);
            node.handle_timeout(now);
            while node.poll_transmit(now, &mut out).is_some() {}
        });
        assert!(node.counters().packets_out > 1, "a ping, and gossip");
        spent.bytes_total
    };
    let (small, large) = (allocated(100), allocated(900));
    assert!(large <= small + 100, "{small} bytes among 100 members, and {large} among 900");
}

/// Method: `join` lists 900 servers, and only one of them runs.
#[test]
fn a_node_that_knows_a_peer_tries_each_missing_server_once_and_then_few() {
    let mut node = node(900);
    let (mut now, mut connections) = (NOW, 0);
    exchange(&mut node, &table(1));

    while now < NOW + Duration::from_mins(10) {
        now = node.next_deadline().expect("the next probe").max(now);
        node.handle_timeout(now);
        // The peer denies every suspicion.
        let incarnation = node.member("server0").expect("the peer").incarnation + 1;
        let (vsn, meta) = (&[1, 5, 2, 2, 5, 5], &[0xFF, 0x80]);
        let alive = Alive { node: "server0", addr: &[127, 1, 0, 1], port: 7946, incarnation, meta, vsn };
        let peer = SocketAddr::from(([127, 1, 0, 1], 7946));
        node.handle_packet(now, peer, &mut Message::Alive(alive).to_bytes());

        while node.poll_transmit(now, &mut Vec::new()).is_some() || node.poll_event().is_some() {}
        while let Some(action) = node.poll_action() {
            if let Action::StreamOpen { id, to } = action {
                connections += usize::from(to != peer);
                node.handle_stream(now, id, StreamEvent::Closed("connection refused"));
            }
        }
    }
    assert!((899..=899 + 65).contains(&connections), "{connections} connections in ten minutes");
}

/// An operator's command must not stall the event loop in a large cluster.
#[test]
fn commands_take_linear_time() {
    for command in ["status", "why"] {
        assert_linear(command, 500, |count| {
            let apps = r#""web": { "checks": [{ "tcp": "127.0.0.1:1" }] }"#;
            let config = parse(&file(&format!(r#", "apps": {{ {apps} }}"#))).expect("right").agent;
            let mut agent = Agent::new(config, Seed::from_u64(1), NOW);
            let id = agent.accept_stream(NOW, from()).expect("there is room");
            agent.handle_stream(NOW, id, StreamEvent::Data(&table(count)));
            while agent.poll_action().is_some() {}
            move || {
                agent.handle_request(NOW, 1, format!(r#"{{ "cmd": "{command}" }}"#).as_bytes());
                assert!(agent.poll_action().is_some(), "an answer");
            }
        });
    }
}
