//! Simulates many members for one real picored, over real sockets and with encryption. `scripts/dev/rss` runs it.
//!
//! `crowd TARGET PORT COUNT RATE` joins the picored at TARGET with COUNT members. They advertise addresses from
//! 127.1.0.1 on, all with PORT, and answer pings and push/pulls. TARGET gets one ping a second and one push/pull
//! every 30 s, both multiplied by RATE. A RATE above 1 also causes RATE changes every ten seconds: refuted
//! suspicions, new tags, deaths and returns.
//!
//! The program prints the duration of each push/pull in microseconds, and exits when its standard input ends.
//! `crowd --churn` is described in `churn.rs`.

mod churn;

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use picored::wire::crypt::{Key, KeyRing};
use picored::wire::packet::{self, Builder, Envelope};
use picored::wire::serf::encode_tags;
use picored::wire::stream::{NodeState, Reader, StreamMessage, WireState, encode_push_pull, seal};
use picored::wire::{Ack, Alive, Claim, Message, Ping, Source};

/// The key of `scripts/dev/rss`.
const KEY: &[u8; 32] = b"picored measures its own memory!";
const VSN: [u8; 6] = [1, 5, 2, 2, 5, 5];
const PUSH_PULL: Duration = Duration::from_secs(30);
const NEWS: Duration = Duration::from_secs(10);
const STREAM_TIME: Duration = Duration::from_secs(10);

struct Player {
    name: String,
    addr: [u8; 4],
    incarnation: u32,
    meta: Vec<u8>,
    /// Dead, until it returns.
    dead: bool,
}

struct Crowd {
    port: u16,
    players: Mutex<Vec<Player>>,
    envelope: Envelope,
    socket: UdpSocket,
}

fn main() {
    let args: Vec<String> = std::env::args().skip(1).collect();
    if args.first().is_some_and(|word| word == "--churn") {
        return churn::run(&args[1..]);
    }
    let [target, port, count, rate] = args.as_slice() else { panic!("crowd TARGET PORT COUNT RATE") };
    let target: SocketAddr = target.parse().expect("address and port");
    let rate: u32 = rate.parse().expect("a rate");
    let crowd = Crowd::listen(port.parse().expect("a port"), count.parse().expect("a count"), &tags("up"));
    let run = |work: fn(&Crowd, SocketAddr, u32)| {
        let crowd = Arc::clone(&crowd);
        thread::spawn(move || work(&crowd, target, rate))
    };
    run(Crowd::keep_pinging);
    run(Crowd::synchronise);
    if rate > 1 {
        run(Crowd::tell_news);
    }
    let _ = std::io::stdin().read_to_end(&mut Vec::new());
}

impl Player {
    fn new(i: usize, meta: &[u8]) -> Self {
        let addr = [127, 1, (i / 250) as u8, (i % 250) as u8 + 1];
        Self { name: format!("crowd{i:04}"), addr, incarnation: 1, meta: meta.into(), dead: false }
    }

    fn alive(&self, port: u16) -> Message<'_> {
        let Self { name, addr, incarnation, meta, .. } = self;
        Message::Alive(Alive { node: name, addr, port, incarnation: *incarnation, meta, vsn: &VSN })
    }
}

fn tags(state: &str) -> Vec<u8> {
    encode_tags([("a.web", state), ("cluster", "default")].into_iter())
}

fn nonce() -> [u8; 12] {
    let mut bytes = [0; 12];
    getrandom::fill(&mut bytes).expect("entropy");
    bytes
}

fn random(below: usize) -> usize {
    u64::from_le_bytes(nonce()[..8].try_into().expect("8 bytes")) as usize % below
}

impl Crowd {
    /// Creates `count` members with the tags `meta`. From now on they answer at `port`.
    fn listen(port: u16, count: usize, meta: &[u8]) -> Arc<Self> {
        let crowd = Arc::new(Self {
            port,
            players: Mutex::new((0..count).map(|i| Player::new(i, meta)).collect()),
            envelope: Envelope {
                keys: KeyRing { keys: vec![Key::new(KEY).expect("32 bytes")] },
                compress_from: 200,
                compress_streams: true,
                ..Envelope::default()
            },
            socket: UdpSocket::bind(("0.0.0.0", port)).expect("the port is free"),
        });
        let listener = TcpListener::bind(("0.0.0.0", port)).expect("the port is free");

        let (answering, accepting) = (Arc::clone(&crowd), Arc::clone(&crowd));
        thread::spawn(move || answering.answer_packets());
        thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let _ = accepting.answer_stream(stream);
            }
        });
        crowd
    }

    fn send_to(&self, to: SocketAddr, messages: &[Message<'_>]) {
        let (mut builder, mut out) = (Builder::default(), Vec::new());
        messages.iter().for_each(|message| builder.push_message(message));
        builder.finish(&self.envelope, nonce(), true, &mut out);
        let _ = self.socket.send_to(&out, to);
    }

    fn answer_packets(&self) {
        let (mut buf, mut scratch) = (vec![0; 65_536], Vec::new());
        while let Ok((n, from)) = self.socket.recv_from(&mut buf) {
            let mut asked = Vec::new();
            let _ = packet::open(&self.envelope, &mut buf[..n], &mut scratch, &mut |message| match message {
                Ok(Message::Ping(ping)) => asked.push((ping.node.to_owned(), ping.seq)),
                Ok(Message::IndirectPing(ping)) => asked.push((ping.node.to_owned(), ping.seq)),
                _ => {}
            });
            for (node, seq) in asked {
                if self
                    .players
                    .lock()
                    .expect("no panic")
                    .iter()
                    .any(|player| player.name == node && !player.dead)
                {
                    self.send_to(from, &[Message::Ack(Ack { seq, payload: &[] })]);
                }
            }
        }
    }

    fn keep_pinging(&self, target: SocketAddr, rate: u32) {
        for seq in 1_000_000..=u32::MAX {
            self.ping("n0", target, seq);
            thread::sleep(Duration::from_secs(1) / rate);
        }
    }

    /// Pings a real node in the name of a random member.
    fn ping(&self, node: &str, to: SocketAddr, seq: u32) {
        let players = self.players.lock().expect("no panic");
        let player = &players[random(players.len())];
        let source = Source { addr: &player.addr, port: self.port, node: &player.name };
        self.send_to(to, &[Message::Ping(Ping { node, seq, source })]);
    }

    /// Encodes the simulated members as a push/pull.
    fn table(&self, join: bool) -> Vec<u8> {
        let mut out = Vec::new();
        let players = self.players.lock().expect("no panic");
        let nodes = players.iter().map(|player| NodeState {
            long_tags: None,
            name: &player.name,
            addr: &player.addr,
            port: self.port,
            incarnation: player.incarnation,
            meta: &player.meta,
            state: if player.dead { WireState::Dead } else { WireState::Alive },
            vsn: &VSN,
        });
        encode_push_pull(join, nodes, &[], &mut out);
        out
    }

    fn receive(&self, stream: &mut TcpStream, accepted: bool) -> Option<Vec<u8>> {
        stream.set_read_timeout(Some(STREAM_TIME)).ok()?;
        let (mut reader, mut buf) = (Reader::new(accepted), vec![0; 65_536]);
        loop {
            let n = stream.read(&mut buf).ok().filter(|n| *n > 0)?;
            if let Some(received) = reader.feed(&self.envelope, &buf[..n]).ok()? {
                return Some(received.bytes);
            }
        }
    }

    fn answer_stream(&self, mut stream: TcpStream) -> Option<()> {
        let bytes = self.receive(&mut stream, true)?;
        let received = picored::wire::stream::Received { bytes };
        let mut reply = Vec::new();
        match received.message().ok()? {
            StreamMessage::PushPull(_) => reply = self.table(false),
            StreamMessage::Ping(ping) => Message::Ack(Ack { seq: ping.seq, payload: &[] }).encode(&mut reply),
            _ => return None,
        }
        stream.write_all(&seal(&self.envelope, false, nonce(), &reply)).ok()
    }

    /// Returns whether the node has answered, or `None` if it takes no connection.
    fn push_pull(&self, to: SocketAddr, join: bool) -> Option<bool> {
        let request = seal(&self.envelope, true, nonce(), &self.table(join));
        let began = Instant::now();
        let mut stream = TcpStream::connect(to).ok()?;
        let _ = stream.write_all(&request);
        let has_answered = self.receive(&mut stream, false).is_some();
        println!("{}", began.elapsed().as_micros());
        Some(has_answered)
    }

    fn synchronise(&self, target: SocketAddr, rate: u32) {
        let mut join = true;
        loop {
            let began = Instant::now();
            if let Some(has_answered) = self.push_pull(target, join) {
                join = !has_answered;
            }
            let pause = if join { Duration::from_secs(1) } else { PUSH_PULL / rate };
            thread::sleep(pause.saturating_sub(began.elapsed()));
        }
    }

    fn tell_news(&self, target: SocketAddr, rate: u32) {
        for turn in 0..=u32::MAX {
            thread::sleep(NEWS / rate);
            let mut players = self.players.lock().expect("no panic");
            let (i, from) = (random(players.len()), random(players.len()));
            let from = players[from].name.clone();
            let player = &mut players[i];
            let claim = Claim { node: &player.name, from: &from, incarnation: player.incarnation };
            match turn % 4 {
                _ if player.dead => player.dead = false,
                0 => self.send_to(target, &[Message::Suspect(claim)]),
                1 => {
                    self.send_to(target, &[Message::Dead(claim)]);
                    player.dead = true;
                    continue;
                }
                _ => player.meta = tags(["up", "down", "maint"][random(3)]),
            }
            player.incarnation += 1;
            self.send_to(target, &[player.alive(self.port)]);
        }
    }
}
