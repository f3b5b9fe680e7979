//! Drives one agent from fuzz input and checks its invariants. Each input causes a finite number of actions,
//! deadlines advance, log lines have no control characters, and the state file can be read back.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use picored::agent::state::Saved;
use picored::agent::{self, Action, Agent};
use picored::check::attempt::{Exit, Outcome};
use picored::config::{self, Config};
use picored::encoding::packed;
use picored::membership::{self, SendError, StreamEvent};
use picored::rng::Seed;
use picored::time::Instant;
use picored::wire::packet::{Builder, Envelope};
use picored::wire::serf::encode_tags;
use picored::wire::stream::{NodeState, WireState, encode_push_pull, encode_records};
use picored::wire::{Ack, Alive, Claim, IndirectPing, Message, Ping, Source};

/// One app, and a handler of each mode.
pub const SETTINGS: &str = r#"{
    "node": "a", "bind": "127.0.0.1:7946", "profile": "local", "join": ["127.0.0.2:7946", "c.example:7946"],
    "apps": { "web": { "interval": "1s", "rise": 1, "grace": 0, "checks": [{ "tcp": "127.0.0.1:80" }] } },
    "handlers": {
        "dns": { "run": ["/dns"] },
        "mail": { "run": ["/mail"], "mode": "event" },
        "old": { "run": ["/old"], "mode": "picored1" },
        "serf": { "run": ["/serf"], "mode": "serf" }
    },
    "safety": { "quorum": "off", "settle": "1s", "node_down_after": 0 }
}"#;
/// Includes the node's own name, a name with control characters, and an empty name.
const NAMES: [&str; 6] = ["a", "b", "c", "d\u{1b}[2J\n", "", "web"];
const TAGS: [(&str, &str); 8] = [
    ("a.web", "up"),
    ("a.web", "down!"),
    ("cluster", "default"),
    ("cluster", "other"),
    ("h.dns.web", "i:3:abcdef01"),
    ("h.dns.web", "r:9:?"),
    ("m.a", "*"),
    ("p", "192.0.2.1,2001:db8::1"),
];
pub const REQUESTS: [&str; 14] = [
    r#"{"cmd":"status","verbose":true}"#,
    r#"{"cmd":"members"}"#,
    r#"{"cmd":"events","follow":true}"#,
    r#"{"cmd":"why"}"#,
    r#"{"cmd":"app","app":"web","to":"down","for_secs":60}"#,
    r#"{"cmd":"app","app":"web","to":"auto"}"#,
    r#"{"cmd":"maint","to":"on","node":"b"}"#,
    r#"{"cmd":"maint","to":"off"}"#,
    r#"{"cmd":"sync","force":true}"#,
    r#"{"cmd":"sync","dry_run":true}"#,
    r#"{"cmd":"test-handler","handler":"mail","event":"app-down"}"#,
    r#"{"cmd":"ping-members"}"#,
    r#"{"cmd":"forget","node":"b"}"#,
    r#"{"cmd":"leave"}"#,
];
/// No input may cause this many actions and datagrams.
const OUTPUTS_MAX: usize = 20_000;
/// A step that starts with this byte is an exchange of records. The rest of the line is the peer's answer.
pub const RECORDS_STEP: u8 = 223;

pub fn settings(text: &str) -> Result<agent::Config, Vec<config::Problem>> {
    let config = Config::parse(text, "a", Ok(()), &mut |_| Err("no such file".into()))?;
    Ok(config.agent)
}

/// The configuration of the node that wrote the files in `tests/formats/state`.
pub fn recorded_config() -> agent::Config {
    settings(include_str!("../formats/state/picored.json")).unwrap_or_else(|problems| panic!("{problems:?}"))
}

pub fn config() -> agent::Config {
    settings(SETTINGS).unwrap_or_else(|problems| panic!("{problems:?}"))
}

/// The fuzz input, read as a series of choices. It returns zeros after its end.
struct Script<'a>(&'a [u8]);

impl<'a> Script<'a> {
    fn byte(&mut self) -> u8 {
        self.take(1).first().copied().unwrap_or(0)
    }

    fn take(&mut self, len: usize) -> &'a [u8] {
        let (taken, rest) = self.0.split_at(len.min(self.0.len()));
        self.0 = rest;
        taken
    }

    fn line(&mut self) -> &'a [u8] {
        self.take(self.0.iter().position(|&byte| byte == b'\n').map_or(usize::MAX, |at| at + 1))
    }

    fn one_of<T: Copy>(&mut self, all: &[T]) -> T {
        all[usize::from(self.byte()) % all.len()]
    }

    /// Returns a number of any magnitude.
    fn number(&mut self) -> u32 {
        let byte = self.byte();
        u32::from(byte & 7) << (byte >> 3)
    }

    fn tags(&mut self) -> Vec<u8> {
        let count = self.byte() % 4;
        encode_tags((0..count).map(|_| self.one_of(&TAGS)).collect::<Vec<_>>().into_iter())
    }
}

const ADDRESSES: [&[u8]; 4] = [&[127, 0, 0, 2], &[127, 0, 0, 3], &[192, 0, 2, 9], &[0; 16]];
const VSNS: [&[u8]; 3] = [&[1, 5, 2, 2, 5, 5], &[1, 5, 2, 0, 0, 0], &[9, 1, 9, 9, 9, 9]];

pub struct Play {
    agent: Agent,
    now: Instant,
    buffer: Vec<u8>,
    streams: Vec<membership::StreamId>,
    looked_up: Vec<membership::ResolveId>,
    attempts: Vec<agent::AttemptId>,
    runs: Vec<picored::delivery::RunId>,
    /// The state file.
    pub stored: String,
    /// How many runs peer b has announced.
    peer_runs: u32,
    has_ended: bool,
}

impl Play {
    pub fn new(config: agent::Config) -> Self {
        Self::start(config, None)
    }

    pub fn with_state(config: agent::Config, saved: Saved) -> Self {
        Self::start(config, Some(saved))
    }

    fn start(config: agent::Config, saved: Option<Saved>) -> Self {
        let unix = Duration::from_secs(1_800_000_000);
        let mut play = Self {
            agent: Agent::with_state(config, Seed::from_u64(1), Instant::BOOT, unix, saved),
            now: Instant::BOOT,
            buffer: Vec::new(),
            streams: Vec::new(),
            looked_up: Vec::new(),
            attempts: Vec::new(),
            runs: Vec::new(),
            stored: String::new(),
            peer_runs: 0,
            has_ended: false,
        };
        play.agent.keep_history(play.now, "history", play.now);
        play.settle();
        play
    }

    /// Performs the agent's actions until there are none.
    fn settle(&mut self) {
        for _ in 0..OUTPUTS_MAX {
            if self.agent.poll_transmit(self.now, &mut self.buffer).is_some() {
                continue;
            }
            let Some(action) = self.agent.poll_action() else { return };
            self.perform(action);
        }
        panic!("it does not come to rest");
    }

    fn perform(&mut self, action: Action) {
        let now = self.now;
        match action {
            Action::Membership(membership::Action::StreamOpen { id, .. }) => self.streams.push(id),
            Action::Membership(membership::Action::StreamClose { id }) => {
                self.streams.retain(|&one| one != id)
            }
            Action::Membership(membership::Action::Resolve { id, .. }) => self.looked_up.push(id),
            Action::Membership(membership::Action::StreamSend { .. }) => {}
            Action::Attempt { id, .. } => self.attempts.push(id),
            Action::Run { id, .. } => self.runs.push(id),
            Action::Log { line, .. } | Action::Reply { line, .. } => {
                assert!(!line.chars().any(char::is_control), "{line:?}");
            }
            Action::Persist { text } => {
                let saved = Saved::parse(&text).unwrap_or_else(|error| panic!("it stored {text}: {error}"));
                assert!(packed::reads_back(&saved), "{text}");
                self.stored = text;
                self.agent.handle_persisted(now, Ok(()));
            }
            Action::HandOver { job, .. } => self.agent.handle_hand_over(now, job, Some("web\ton\n")),
            Action::Standby { job } => self.agent.handle_standby_job(now, job, Ok("")),
            Action::Upkeep { job, .. } => self.agent.handle_upkeep(now, job, Ok("")),
            Action::Audit { .. } => self.agent.handle_audit(now, ""),
            Action::History { job, .. } => self.agent.handle_history(now, job, Ok("")),
            Action::Reload { client } => {
                self.agent.handle_reload(now, Some(client), Err("no such file".into()))
            }
            Action::WriteKeys { id, keys, .. } => self.agent.handle_keys_written(now, id, keys, Ok(None)),
            Action::Exit { .. } | Action::Restart { .. } => self.has_ended = true,
            Action::AttemptAbort { .. }
            | Action::AttemptKill { .. }
            | Action::Signal { .. }
            | Action::LogLevel { .. } => {}
        }
    }

    /// Advances time. Panics if a deadline stays in the past.
    fn pass(&mut self, time: Duration) {
        let end = self.now + time;
        let mut due = 0;
        while !self.has_ended
            && let Some(at) = self.agent.next_deadline().filter(|at| *at <= end)
        {
            due = if at > self.now { 0 } else { due + 1 };
            assert!(due < 100, "a deadline stays in the past");
            self.now = self.now.max(at);
            self.agent.handle_timeout(self.now);
            self.settle();
        }
        self.now = end;
    }

    /// Advances time while all checks and runs succeed.
    pub fn rest(&mut self, time: Duration) {
        let end = self.now + time;
        while self.now < end && !self.has_ended {
            self.answer_attempts(&Outcome::Pass("ok".into()));
            self.run_ends(&Exit::Code(0), b"");
            self.pass(Duration::from_secs(1));
        }
    }

    /// Passes all checks until a handler starts.
    pub fn until_it_runs(&mut self) {
        for _ in 0..120 {
            if !self.runs.is_empty() {
                return;
            }
            self.answer_attempts(&Outcome::Pass("ok".into()));
            self.pass(Duration::from_secs(1));
        }
        panic!("no handler is started");
    }

    fn answer_attempts(&mut self, outcome: &Outcome) {
        for id in std::mem::take(&mut self.attempts) {
            self.agent.handle_attempt(self.now, id, outcome.clone());
            self.settle();
        }
    }

    /// Ends all current runs with this result.
    pub fn run_ends(&mut self, exit: &Exit, output: &[u8]) {
        for id in std::mem::take(&mut self.runs) {
            self.agent.handle_exit(self.now, id, exit.clone(), output);
            self.settle();
        }
    }

    pub fn request(&mut self, line: &[u8]) {
        self.agent.handle_request(self.now, 7, line);
        self.settle();
    }

    /// Plays all steps in `bytes`, and then runs for 30 s without faults.
    pub fn live(&mut self, bytes: &[u8]) {
        let mut script = Script(bytes);
        while !script.0.is_empty() && !self.has_ended {
            self.step(&mut script);
            self.settle();
        }
        self.rest(Duration::from_secs(30));
    }

    /// Peer b announces a new run, answers every open stream with `json`, and then asks for this node's records.
    fn exchange_records(&mut self, json: &[u8]) {
        self.peer_runs += 1;
        let (from, tag) =
            (SocketAddr::from(([127, 0, 0, 2], 7946)), format!("i:{}:00000001", self.peer_runs));
        let meta = &encode_tags([("cluster", "default"), ("h.dns.web", &*tag), ("v", "0.10.0")].into_iter());
        let (mut builder, mut packet) = (Builder::default(), Vec::new());
        let alive = Alive {
            node: "b",
            addr: ADDRESSES[0],
            port: 7946,
            incarnation: self.peer_runs,
            meta,
            vsn: VSNS[0],
        };
        builder.push_message(&Message::Alive(alive));
        builder.finish(&Envelope::default(), [0; 12], false, &mut packet);
        self.agent.handle_packet(self.now, from, &mut packet);
        self.settle();
        self.pass(Duration::from_millis(300));
        for id in std::mem::take(&mut self.streams) {
            self.agent.handle_stream(self.now, id, StreamEvent::Connected);
            self.send_records(id, json);
        }
        if let Some(id) = self.agent.accept_stream(self.now, from) {
            self.send_records(id, b"");
        }
    }

    fn send_records(&mut self, id: membership::StreamId, json: &[u8]) {
        let mut message = Vec::new();
        encode_records(json, &mut message);
        self.agent.handle_stream(self.now, id, StreamEvent::Data(&message));
        self.agent.handle_stream(self.now, id, StreamEvent::Closed(""));
        self.settle();
    }

    fn step(&mut self, script: &mut Script<'_>) {
        let now = self.now;
        let from = match script.byte() {
            RECORDS_STEP => return self.exchange_records(script.line()),
            byte => SocketAddr::from(([127, 0, 0, byte % 4 + 1], 7946)),
        };
        match script.byte() % 14 {
            0..=2 => {
                let mut packet = datagram(script);
                self.agent.handle_packet(now, from, &mut packet);
            }
            3 => {
                let len = usize::from(script.byte());
                self.agent.handle_packet(now, from, &mut script.take(len).to_vec());
            }
            4 => self.pass(Duration::from_millis(u64::from(script.byte()).pow(2))),
            // Time jumps, as on a suspended machine.
            5 => self.now += Duration::from_millis(u64::from(script.byte()).pow(2)),
            6 => {
                if let Some(id) = self.agent.accept_stream(now, from) {
                    let table = table(script);
                    self.agent.handle_stream(now, id, StreamEvent::Data(&table));
                    self.agent.handle_stream(now, id, StreamEvent::Closed(""));
                }
            }
            7 => {
                let own = self.streams.pop();
                if let Some(id) = own {
                    let reply = table(script);
                    self.agent.handle_stream(now, id, StreamEvent::Connected);
                    self.agent.handle_stream(now, id, StreamEvent::Data(&reply));
                    self.agent.handle_stream(
                        now,
                        id,
                        StreamEvent::Closed(["", "reset"][usize::from(script.byte()) % 2]),
                    );
                }
            }
            8 => {
                let outcome = match script.byte() % 3 {
                    0 => Outcome::Pass("ok".into()),
                    1 => Outcome::Fail("\u{1b}refused".into()),
                    _ => Outcome::NotTried("no port".into()),
                };
                self.answer_attempts(&outcome);
            }
            9 => {
                let exit = [Exit::Code(0), Exit::Code(1), Exit::Code(75), Exit::Code(77), Exit::Signal(9)];
                let len = usize::from(script.byte());
                self.run_ends(&exit[len % exit.len()], script.take(len));
            }
            10 => self.request(script.one_of(&REQUESTS).as_bytes()),
            11 => {
                if let Some(id) = self.looked_up.pop() {
                    let found: [IpAddr; 2] = [from.ip(), IpAddr::from([0; 16])];
                    self.agent.handle_resolved(
                        now,
                        id,
                        &found[..usize::from(script.byte()) % 3],
                        "no such name",
                    );
                }
            }
            12 => self.agent.handle_wall_clock(now, Duration::from_secs(u64::from(script.number()))),
            _ => self.agent.handle_send_error(now, from, SendError::Unreachable),
        }
    }
}

/// Builds a datagram of well-formed messages with arbitrary contents.
fn datagram(script: &mut Script<'_>) -> Vec<u8> {
    let (mut builder, mut packet) = (Builder::default(), Vec::new());
    for _ in 0..=script.byte() % 3 {
        let (node, other, number) = (script.one_of(&NAMES), script.one_of(&NAMES), script.number());
        let (addr, port) = (script.one_of(&ADDRESSES), 7946);
        let source = Source { addr, port, node: other };
        let claim = Claim { node, from: other, incarnation: number };
        let tags = script.tags();
        builder.push_message(&match script.byte() % 8 {
            0 => Message::Ping(Ping { node, seq: number, source }),
            1 => Message::IndirectPing(IndirectPing {
                node,
                seq: number,
                target: addr,
                port,
                nack: true,
                source,
            }),
            2 => Message::Ack(Ack { seq: number, payload: &[] }),
            3 => Message::Suspect(claim),
            4 => Message::Dead(claim),
            5 => Message::User(&tags),
            _ => {
                let vsn = script.one_of(&VSNS);
                Message::Alive(Alive { node, addr, port, incarnation: number, meta: &tags, vsn })
            }
        });
    }
    builder.finish(&Envelope::default(), [0; 12], false, &mut packet);
    packet
}

/// One side of a push/pull.
fn table(script: &mut Script<'_>) -> Vec<u8> {
    let states = [WireState::Alive, WireState::Suspect, WireState::Dead, WireState::Left];
    let count = script.byte() % 5;
    let nodes: Vec<_> = (0..count)
        .map(|_| {
            (
                script.one_of(&NAMES),
                script.one_of(&ADDRESSES),
                script.number(),
                script.tags(),
                script.one_of(&states),
            )
        })
        .collect();
    let nodes = nodes.iter().map(|(name, addr, incarnation, meta, state)| NodeState {
        name,
        addr,
        port: 7946,
        incarnation: *incarnation,
        meta,
        state: *state,
        long_tags: None,
        vsn: VSNS[0],
    });
    let mut out = Vec::new();
    encode_push_pull(count.is_multiple_of(2), nodes, &[], &mut out);
    out
}
