//! What takes time in step with its size, up to the limit that it has: ten times as much of it takes less than 25 times as
//! long. Both are measured in one run, each several times, and the fastest counts. It is this thread's processor time: what
//! else the machine does makes no difference.

use std::fmt::Write as _;
use std::net::SocketAddr;
use std::time::Duration;

use picored::agent::Agent;
use picored::config::Config;
use picored::membership::{Membership, StreamEvent};
use picored::rng::Seed;
use picored::time::Instant;
use picored::wire::packet::Envelope;
use picored::wire::serf::encode_tags;
use picored::wire::stream::{NodeState, WireState, encode_push_pull, seal};
use picored::wire::{Alive, Claim, Message};
use rustix::time::{ClockId, clock_gettime};

const ROUNDS: usize = 7;
const FACTOR: usize = 10;
const GROWTH_MAX: u32 = 25;

/// `work` for `size`, and for a tenth of it; it gives what only it is to be measured.
fn grows_in_step<W: FnOnce()>(what: &str, size: usize, work: impl Fn(usize) -> W) {
    let once = |size| {
        let work = work(size);
        let began = processor_time();
        work();
        processor_time() - began
    };
    let fastest = |size| (0..ROUNDS).map(|_| once(size)).min().unwrap_or_default();
    let (small, large) = (fastest(size / FACTOR), fastest(size));
    let grown = large.as_nanos() / small.as_nanos().max(1);
    println!("{what}: {size} in {large:?}, a tenth in {small:?}");
    assert!(large < small * GROWTH_MAX, "{what}: {size} take {grown} times as long as a tenth of them");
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
fn a_configuration_full_of_unknown_keys_is_read_in_step_with_its_size() {
    let text = |keys| {
        file(&(0..keys).fold(String::new(), |mut text, i| {
            let _ = write!(text, ",\n\"inteval{i}\": {i}");
            text
        }))
    };
    grows_in_step("unknown keys", 40_000, |keys| {
        let text = text(keys);
        move || assert!(parse(&text).is_err())
    });
    let said = parse(&text(40_000)).err().expect("unknown keys are problems");
    assert!(said.ends_with("and 39900 more") && said.len() < 20_000, "{} bytes: {said:.300}", said.len());
}

#[test]
fn a_configuration_with_thousands_of_tags_says_which_are_too_long_in_one_page() {
    let tags: Vec<String> = (0..30_000).map(|i| format!("\"tag{i}\": \"x\"")).collect();
    let said =
        parse(&file(&format!(", \"tags\": {{ {} }}", tags.join(", ")))).err().expect("they do not fit");
    assert!(said.len() < 4_000 && said.contains("the limit is 512") && said.contains("more"), "{said:.300}");
}

#[test]
fn addresses_to_fall_back_to_are_read_in_step_with_their_number() {
    grows_in_step("addresses in all_down", 40_000, |count| {
        let address = |n| format!("\"{}\"", std::net::Ipv4Addr::from_bits(11 << 24 | n as u32));
        let all: Vec<String> = (1..=count).map(address).collect();
        let text =
            file(&format!(r#", "apps": {{"web": {{"checks": [], "all_down": [{}]}}}}"#, all.join(",")));
        move || assert!(parse(&text).is_ok())
    });
}

/// Goal: 1,000 servers, the most there may be, in both lists.
#[test]
fn servers_to_join_and_to_expect_are_read_in_step_with_their_number() {
    for key in ["join", "members"] {
        grows_in_step(key, 1_000, |count| {
            let names: Vec<String> = (0..count).map(|i| format!("\"n{i}.example.net\"")).collect();
            let text = file(&format!(", \"{key}\": [{}]", names.join(", ")));
            move || assert!(parse(&text).is_ok())
        });
    }
}

/// The table of a cluster whose members are at 127.1.0.1 and so on, as they send it.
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
        vsn: &[1, 5, 2, 2, 5, 5],
    });
    let mut out = Vec::new();
    encode_push_pull(true, nodes, &[], &mut out);
    seal(&Envelope::default(), true, [0; 12], &out)
}

/// A node whose "join" has all of them.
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

/// Goal: who joins a cluster, or exchanges its table with it, is busy for as long as there are members, with all of them in
/// "join", too.
#[test]
fn an_exchange_of_tables_takes_time_in_step_with_the_members() {
    for again in [false, true] {
        grows_in_step(if again { "the same table again" } else { "a first table" }, 900, |count| {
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

/// Goal: of all that changes in a large cluster, each change costs what one look at its members does.
#[test]
fn a_change_takes_time_in_step_with_the_members_and_those_to_join() {
    grows_in_step("20 refuted suspicions", 900, |count| {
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

/// Goal: a person's question does not hold up the loop of a node with many others.
#[test]
fn questions_are_answered_in_step_with_the_members() {
    for command in ["status", "why"] {
        grows_in_step(command, 500, |count| {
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
