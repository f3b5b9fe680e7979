//! A cluster member that answers pings. It does all the work for a packet except the system calls.

use std::net::SocketAddr;
use std::time::Duration;

use picored::agent::Agent;
use picored::config::Config;
use picored::rng::Seed;
use picored::time::Instant;
use picored::wire::crypt::{Key, KeyRing};
use picored::wire::packet::{Builder, Envelope};
use picored::wire::serf::encode_tags;
use picored::wire::{Alive, Message, Ping, Source};

const KEY: &[u8; 32] = b"picored measures its own memory!";
/// `KEY` in base64, for the configuration.
const KEY_TEXT: &str = "cGljb3JlZCBtZWFzdXJlcyBpdHMgb3duIG1lbW9yeSE=";
const PEERS: u8 = 4;

pub struct Pinged {
    agent: Agent,
    now: Instant,
    /// The ping as it arrives from the network.
    ping: Vec<u8>,
    packet: Vec<u8>,
    reply: Vec<u8>,
}

impl Pinged {
    pub fn new(is_encrypted: bool) -> Self {
        let keys = if is_encrypted { format!(r#""keys": ["{KEY_TEXT}"],"#) } else { String::new() };
        let text = format!(r#"{{ {keys} "node": "a", "bind": "127.0.0.1:7946", "profile": "lan" }}"#);
        let config = Config::parse(&text, "a", Ok(()), &mut |_| Err(String::new())).expect("it is right");
        let now = Instant::BOOT;
        let agent = Agent::new(config.agent, Seed::from_u64(1), now);
        let mut node = Self { agent, now, ping: Vec::new(), packet: Vec::new(), reply: Vec::new() };
        node.drain();
        let mut keys = KeyRing::default();
        if is_encrypted {
            keys.keys.push(Key::new(KEY).expect("32 bytes"));
        }
        let envelope = Envelope { keys, compress_from: usize::MAX, ..Envelope::default() };
        let packet = |message: &Message<'_>| {
            let (mut builder, mut out) = (Builder::default(), Vec::new());
            builder.push_message(message);
            builder.finish(&envelope, [7; 12], false, &mut out);
            out
        };
        let meta = encode_tags([("cluster", "default"), ("a.web", "up")].into_iter());
        for peer in 1..=PEERS {
            let name = format!("peer{peer}");
            let (addr, vsn) = ([127, 0, 0, peer + 1], [1, 5, 2, 2, 5, 5]);
            let alive =
                Alive { node: &name, addr: &addr, port: 7946, incarnation: 1, meta: &meta, vsn: &vsn };
            node.packet = packet(&Message::Alive(alive));
            node.receive();
        }
        // Wait until the broadcasts about the new peers are no longer gossiped or piggybacked.
        let end = node.now + Duration::from_secs(20);
        while let Some(at) = node.agent.next_deadline().filter(|at| *at < end) {
            node.now = node.now.max(at);
            node.agent.handle_timeout(node.now);
            node.drain();
            node.ping = packet(&Message::Ping(Ping { node: "a", seq: 7, source: Source::default() }));
            node.answer();
        }
        let source = Source { node: "peer1", ..Source::default() };
        node.ping = packet(&Message::Ping(Ping { node: "a", seq: 1_000_000, source }));
        node
    }

    /// Handles one ping and returns the length of the reply.
    pub fn answer(&mut self) -> usize {
        self.packet.clear();
        self.packet.extend_from_slice(&self.ping);
        self.receive()
    }

    fn receive(&mut self) -> usize {
        let from = SocketAddr::from(([127, 0, 0, 2], 7946));
        self.agent.handle_packet(self.now, from, &mut self.packet);
        self.drain()
    }

    fn drain(&mut self) -> usize {
        let mut sent = 0;
        loop {
            while self.agent.poll_transmit(self.now, &mut self.reply).is_some() {
                sent += self.reply.len();
            }
            if self.agent.poll_action().is_none() {
                // The loop asks this each time before it waits.
                let _ = self.agent.next_deadline();
                return sent;
            }
        }
    }
}
