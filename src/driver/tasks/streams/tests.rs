//! Tests the gossip connections on loopback. `driver` also serves the tests of other tasks.

use std::io::Read;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU32, Ordering};

use mio::Poll;
use signal_hook_mio::v1_0::Signals;

use super::stream::{FLUSH_MAX, LINGER, UNSENT_MAX};
use super::*;
use crate::agent::Agent;
use crate::agent::state::Saved;
use crate::config::Config;
use crate::driver::disk::files;
use crate::driver::disk::statefile::StateFile;
use crate::driver::os::notify::Notify;
use crate::driver::parsers::Parsers;
use crate::driver::tasks::control::ControlSocket;
use crate::driver::{ConfigReader, Sources};
use crate::limits::STREAM_MAX;
use crate::rng::Seed;

fn connected() -> (Stream, std::net::TcpStream) {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let theirs = std::net::TcpStream::connect(listener.local_addr().unwrap()).unwrap();
    let (ours, _) = listener.accept().unwrap();
    ours.set_nonblocking(true).unwrap();
    (Stream::new(1, TcpStream::from_std(ours), StreamState::Open), theirs)
}

#[test]
fn a_connection_with_itself_is_no_peer() {
    let socket = net::tests::connected_to_itself();
    let stream = Stream::new(1, TcpStream::from_std(socket), StreamState::Connecting);
    assert_eq!(net::finish_connect(&stream.socket).unwrap_err().kind(), io::ErrorKind::ConnectionRefused);
}

#[test]
fn a_closed_stream_sends_all_it_has_before_it_ends() {
    let (mut stream, mut theirs) = connected();
    let now = Instant::ZERO;
    stream.send(now, &vec![b'x'; STREAM_MAX]).unwrap();
    stream.state = StreamState::Flushing { until: now + FLUSH_MAX };
    let reader = std::thread::spawn(move || {
        let mut all = Vec::new();
        theirs.read_to_end(&mut all).unwrap();
        all.len()
    });
    while !matches!(stream.state, StreamState::Lingering { .. }) {
        assert!(!stream.advance(now).unwrap());
    }
    assert_eq!(reader.join().unwrap(), STREAM_MAX);
    assert_eq!(stream.deadline(), Some(now + LINGER));
}

#[test]
fn a_peer_that_does_not_read_cannot_make_us_grow() {
    let (mut stream, _theirs) = connected();
    let block = vec![b'x'; STREAM_MAX];
    let sent = (0..100).take_while(|_| stream.send(Instant::ZERO, &block).is_ok()).count();
    assert!((2..100).contains(&sent), "{sent}");
    assert!(stream.unsent.waiting() <= UNSENT_MAX);
}

/// Returns a driver on loopback that handles no signals.
pub(in crate::driver) fn driver() -> Driver {
    static NEXT: AtomicU32 = AtomicU32::new(0);
    let text = r#"{ "node": "a", "insecure": true }"#;
    let config = Config::parse(text, "a", Ok(()), &mut |_| Err("no file".into())).unwrap();
    let loopback = "127.0.0.1:0".parse().unwrap();
    let sockets = (0..100).find_map(|_| net::Sockets::bind(&[loopback]).ok()).expect("a port");
    let name = format!("picored-driver-{}-{}", std::process::id(), NEXT.fetch_add(1, Ordering::Relaxed));
    let path = std::env::temp_dir().join(name);
    let control = ControlSocket::bind(&path).unwrap();
    let signals = Signals::new([0; 0]).unwrap();
    let notify = Notify::from_env(Instant::ZERO);
    let sources =
        Sources { poll: Poll::new().unwrap(), signals, sockets, control, notify, detected_address: None };
    let seed = Seed { rng: 1, nonce: [1; 12] };
    let agent = Agent::new(config.agent, seed, Instant::ZERO);
    let parsers = Parsers { config: files::load, state: Saved::parse };
    let reader = ConfigReader { reload: Box::new(|_, _| unreachable!()), path: PathBuf::new(), parsers };
    Driver {
        trampoline: PathBuf::new(),
        ..Driver::new(sources, agent, StateFile::new(PathBuf::new()), reader)
    }
}

#[test]
fn streams_that_linger_leave_our_own_share_free() {
    let (mut driver, now) = (driver(), Instant::ZERO);
    let to = driver.sockets.local;
    let mut theirs = Vec::new();
    for _ in 0..2 {
        theirs.extend((0..STREAMS_MAX).map(|_| std::net::TcpStream::connect(to).unwrap()));
        driver.accept_streams(now);
        let ids = driver.slots.iter().filter_map(|(_, slot)| match slot {
            Slot::Stream(stream) => Some(stream.id),
            _ => None,
        });
        for id in ids.collect::<Vec<_>>() {
            driver.agent.handle_stream(now, id, StreamEvent::Data(b"rubbish")); // the agent closes it
            driver.perform_actions(now);
        }
        assert_eq!(driver.stream_count(), STREAMS_MAX - OWN_STREAMS);
    }
}
