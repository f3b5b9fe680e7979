//! The fuzz targets, used by `main.rs` and `scripts/dev/fuzz`. Each takes arbitrary bytes and panics if an invariant is
//! broken.

use std::time::Duration;

use picored::check::attempt::{Body, ExecTarget, Exit, HttpTarget, exec_outcome};
use picored::check::http::Exchange;
use picored::control::Request;
use picored::limits::{MESSAGES_PER_PACKET_MAX, NESTING_MAX, PACKET_IN_MAX, STREAM_MAX};
use picored::text;
use picored::wire::crypt::{Key, KeyRing};
use picored::wire::msgpack;
use picored::wire::packet::{self, Envelope};
use picored::wire::serf::{self, SerfMessage, UserState};
use picored::wire::stream::Reader;

use crate::play::{Play, config, recorded_config, settings};

pub type Target = fn(&[u8]);

pub const ALL: [(&str, Target); 9] = [
    ("packet", packet),
    ("stream", stream),
    ("msgpack", msgpack),
    ("http", http),
    ("config", configuration),
    ("state", state),
    ("request", request),
    ("output", output),
    ("agent", agent),
];

fn envelopes() -> [Envelope; 3] {
    let plain = Envelope { compress_from: usize::MAX, ..Envelope::default() };
    let keys = KeyRing { keys: vec![Key::new(&[1; 16]).expect("16 bytes")] };
    [
        plain.clone(),
        Envelope { keys, ..plain.clone() },
        Envelope { label: b"blue".as_slice().into(), ..plain },
    ]
}

/// Decoding a datagram takes bounded work and memory.
fn packet(bytes: &[u8]) {
    for envelope in envelopes() {
        let (mut scratch, mut calls) = (Vec::new(), 0);
        let _ = packet::open(&envelope, &mut bytes.to_vec(), &mut scratch, &mut |_| calls += 1);
        assert!(calls <= MESSAGES_PER_PACKET_MAX + NESTING_MAX && scratch.capacity() <= PACKET_IN_MAX);
    }
}

/// A stream decodes the same way however it is split.
fn stream(bytes: &[u8]) {
    let Some((&how, bytes)) = bytes.split_first() else { return };
    let envelope = &envelopes()[usize::from(how >> 1) % 3];
    let feed = |size: usize| {
        let mut reader = Reader::new(how & 1 == 0);
        for piece in bytes.chunks(size) {
            let result = reader.feed(envelope, piece);
            assert!(reader.held() <= STREAM_MAX);
            if result != Ok(None) {
                return result;
            }
        }
        Ok(None)
    };
    let whole = feed(bytes.len().max(1));
    assert_eq!(feed(1 + usize::from(how >> 3)), whole);
    if let Ok(Some(received)) = whole {
        let _ = received.message().map(|message| format!("{message:?}"));
    }
}

/// MessagePack values and Serf's payloads decode without a panic.
fn msgpack(bytes: &[u8]) {
    let mut reader = msgpack::Reader::new(bytes);
    while reader.skip().is_ok() && !reader.rest().is_empty() {}
    let mut reader = msgpack::Reader::new(bytes);
    let _ = reader.fields(&mut |_, value| value.bytes().map(|_| true));
    serf::tags(bytes).for_each(|tag| drop(format!("{tag:?}")));
    let _ = SerfMessage::decode(bytes).map(|message| format!("{message:?}"));
    let _ = UserState::decode(bytes).map(|state| format!("{state:?}"));
}

/// An HTTP response has the same check result however it is split.
fn http(bytes: &[u8]) {
    let Some((&how, bytes)) = bytes.split_first() else { return };
    let body =
        [Body::Any, Body::Contains("OK".into()), Body::Equals("OK".into())][usize::from(how) % 3].clone();
    let status = if how & 0x80 == 0 { vec![] } else { vec![200, 503] };
    let addr = "127.0.0.1:80".parse().expect("an address");
    let target = HttpTarget { status, body, ..HttpTarget::new(addr, "a", "/") };
    let verdict = |size: usize| {
        let mut exchange = Exchange::new(&target);
        bytes.chunks(size).find_map(|piece| exchange.feed(piece)).unwrap_or_else(|| exchange.end())
    };
    assert_eq!(verdict(1 + usize::from(how >> 4)), verdict(bytes.len().max(1)));
}

/// A configuration either runs, or is rejected with valid line numbers.
fn configuration(bytes: &[u8]) {
    let Ok(text) = std::str::from_utf8(bytes) else { return };
    match settings(text) {
        Ok(config) => Play::new(config).rest(Duration::from_mins(2)),
        Err(problems) => {
            assert!(!problems.is_empty());
            let lines = text.split('\n').count();
            problems.iter().for_each(|problem| assert!((0..=lines).contains(&problem.line), "{problem:?}"));
        }
    }
}

/// A state file is either rejected, or loaded by a node that then writes a readable one.
fn state(bytes: &[u8]) {
    let Ok(text) = std::str::from_utf8(bytes) else { return };
    for config in [config, recorded_config] {
        let Ok(saved) = picored::migrations::state(text) else { return };
        Play::with_state(config(), saved).rest(Duration::from_mins(2));
    }
}

/// A line on the control socket.
fn request(bytes: &[u8]) {
    if let Ok(request) = Request::parse(bytes) {
        let line = request.to_line();
        assert_eq!(Request::parse(line.as_bytes()), Ok(request), "{line}");
    }
    let mut play = Play::new(config());
    play.request(bytes);
    play.rest(Duration::from_mins(1));
}

/// A program's output reaches logs and terminals without control characters.
fn output(bytes: &[u8]) {
    let Some((&code, bytes)) = bytes.split_first() else { return };
    let target = ExecTarget { argv: vec!["x".into()], warn_ok: code & 1 == 0 };
    let exit = Exit::Code(i32::from(code >> 1));
    let outcome = exec_outcome(&target, &exit, bytes);
    assert!(!text::printable(outcome.text()).chars().any(char::is_control));
    let _ = picored::driver::children::resolved(&exit, bytes);
    let mut play = Play::new(config());
    play.until_it_runs();
    play.run_ends(&exit, bytes);
    play.rest(Duration::from_mins(1));
}

/// The bytes choose a series of inputs for an agent, including peers' records.
fn agent(bytes: &[u8]) {
    Play::new(config()).live(bytes);
}
