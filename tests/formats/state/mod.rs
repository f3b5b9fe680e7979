//! The state files of the released versions open without loss. Do not edit them.
//!
//! Version 0.1 (commit a41cd61) wrote the files of format 1 as node n1 of a real cluster on loopback, with
//! `picored.json`. Version 0.2 (commit e3c170b) wrote `format2.json` after it had opened `format1.json`.
//!
//! - n1, n2 and n3 are alive. n4 has failed but still serves `web`. n5 was forgotten, and n6 has left.
//! - On n1, `api` is in maintenance and `web` is forced up. n1 also holds `web` on n3 in maintenance.
//! - n2 ran the handler `dns` before n1 did. The handler `mail` always failed, so its events are still queued.
//! - For `format1-running.json`, `web` was then forced down on n2, and n1 has just started `dns`.

use std::time::Duration;

use picored::agent::{Action, Agent};
use picored::check::attempt::{Exit, Outcome, Target};
use picored::config::Config;
use picored::delivery::Run;
use picored::encoding::packed;
use picored::migrations;
use picored::rng::Seed;
use picored::time::Instant;
use serde_json::{Value, json};

const IDLE: &str = include_str!("format1.json");
const IDLE2: &str = include_str!("format2.json");
const RUNNING: &str = include_str!("format1-running.json");
/// When the later file was written, as Unix time.
const DATE: Duration = Duration::from_secs(1_798_192_066);

#[test]
fn a_child_can_hand_each_file_to_the_daemon() {
    for text in [IDLE, IDLE2, RUNNING] {
        assert!(packed::reads_back(&migrations::state(text).unwrap()));
    }
}

#[test]
fn members_keep_their_addresses_states_and_tags() {
    for mut node in Node::open_idle() {
        let members = &node.ask("members")["members"];
        assert_eq!(
            rows(members, &["name", "address", "state", "tags/a.web", "tags/h.dns.web", "tags/dc"])[1..],
            [
                "n2 127.0.0.2:7946 alive up i:5:892e3467 fra",
                "n3 127.0.0.3:7946 alive up i:0:- fra",
                "n4 127.0.0.4:7946 failed up i:0:- fra",
                "n6 127.0.0.6:7946 left maint n:0:- fra",
            ]
        );
        assert_eq!(rows(members, &["since", "incarnation"])[3..], ["1798191966 6", "1798191987 8"]);
        assert!(members[0]["incarnation"].as_u64() > Some(43), "{}", members[0]);
    }
}

/// No command lists these, so the test reads the file.
#[test]
fn voters_forgotten_members_and_check_results_are_written_again() {
    let before: Value = serde_json::from_str(IDLE).unwrap();
    for node in Node::open_idle() {
        let after: Value = serde_json::from_str(&node.written).unwrap();
        for path in ["/safety/voters", "/safety/seen", "/membership/forgotten", "/verdicts"] {
            assert_eq!(after.pointer(path), Some(before.pointer(path).unwrap()), "{path}");
        }
    }
}

#[test]
fn maintenance_and_forced_states_keep_their_details() {
    for mut node in Node::open_idle() {
        let status = node.ask("status");
        assert_eq!(
            rows(&status["overrides"], &["node", "app", "state", "since", "for_secs", "by", "reason"]),
            [
                "n1 api maint 1798191988 7123 uid 0 new disk",
                "n3 web maint 1798191991 86326 uid 0 moving racks",
                "n1 web up 1798191994 10729 uid 0 ",
            ]
        );
        let tags = rows(&node.ask("members")["members"], &["tags/a.api", "tags/a.web", "tags/m.n3"]);
        assert_eq!(tags[0], "maint up! web");
    }
}

#[test]
fn the_published_sets_are_known_at_once() {
    for mut node in Node::open_idle() {
        let why = node.ask("why");
        let shown = |app: usize| rows(&why["apps"][app]["addresses"], &["node", "shown"]);
        assert_eq!(rows(&why["apps"], &["name"]), ["api", "web"]);
        assert_eq!(shown(0), ["n1 false", "n2 true", "n3 true", "n4 false", "n6 false"]);
        assert_eq!(shown(1), ["n1 true", "n2 true", "n3 false", "n4 true", "n6 false"]);
        let tags = rows(&node.ask("members")["members"], &["tags/h.dns.api", "tags/h.dns.web"]);
        assert_eq!(tags[0], "n:6:5692d874 n:6:892e3467");
    }
}

#[test]
fn handlers_change_nothing_at_first_and_continue_where_they_were() {
    let variables = ["APP", "GENERATION", "ADD", "REMOVE"];
    for mut node in Node::open_idle() {
        node.run_for(180);
        // The other nodes are missing, so the Resync rule applies.
        let resyncs = (7..=10).flat_map(|number| [format!("api,{number},,"), format!("web,{number},,")]);
        assert_eq!(node.runs("dns", &variables), Vec::from_iter(resyncs));
        for handler in ["hosts", "legacy"] {
            assert_eq!(node.runs(handler, &variables), [""; 0], "{handler}");
        }

        node.request(&json!({ "cmd": "app", "app": "web", "to": "down" }));
        node.run_for(30);
        node.request(&json!({ "cmd": "maint", "app": "api", "to": "off" }));
        node.run_for(30);
        assert_eq!(node.runs("dns", &variables)[8..], ["web,11,,127.0.0.1", "api,11,127.0.0.1,", "api,12,,"]);
        assert_eq!(node.runs("hosts", &variables), ["web,5,,127.0.0.1"]);
        assert_eq!(node.runs("legacy", &["GENERATION", "ADDR", "STATE"]), ["11,127.0.0.1,up"]);
    }
}

#[test]
fn queued_events_are_delivered_in_order() {
    for mut node in Node::open_idle() {
        node.run_for(180);
        let runs = node.runs("mail", &["GENERATION", "EVENT", "NODE", "APP", "ADDR", "ATTEMPT"]);
        assert_eq!(runs.len(), 9, "six from the file, then the failures of n2 and n3: {runs:?}");
        assert_eq!(runs[8], "20,node-left,n5,,127.0.0.5,1", "n5 was forgotten, which closes its alarm");
        assert_eq!(
            runs[..6],
            [
                "12,node-failed,n4,,127.0.0.4,4",
                "13,node-failed,n5,,127.0.0.5,1",
                "14,app-maint,n6,api,127.0.0.6,1",
                "15,app-maint,n6,web,127.0.0.6,1",
                "16,node-left,n6,,127.0.0.6,1",
                "17,app-maint,n1,api,127.0.0.1,1",
            ]
        );
    }
}

#[test]
fn an_interrupted_run_is_repeated_once_after_its_timeout() {
    let variables = ["APP", "GENERATION", "UP_ADDRS", "REMOVE"];
    for mut node in Node::open_twice(RUNNING) {
        node.run_for(30);
        assert_eq!(node.runs("dns", &variables), [""; 0], "the interrupted handler may still be running");
        node.run_for(150);
        let runs = node.runs("dns", &variables);
        let first = runs.iter().position(|run| run.starts_with("web,")).expect("a run for web");
        assert_eq!(runs[first], "web,8,127.0.0.1 127.0.0.4,127.0.0.2");

        let mut reasons = node.runs("dns", &["REASON"]);
        reasons.remove(first);
        assert!(reasons.iter().all(|reason| reason == "resync"), "{reasons:?}");
    }
}

/// n1 in virtual time. No other node answers its gossip, but their apps serve as before. Every handler succeeds.
struct Node {
    agent: Agent,
    now: Instant,
    /// The state file as last written.
    written: String,
    runs: Vec<Run>,
    reply: String,
}

impl Node {
    fn open_idle() -> impl Iterator<Item = Self> {
        [IDLE, IDLE2].into_iter().flat_map(Self::open_twice)
    }

    /// Returns a node that has opened `state`, and a node that has opened what the first one wrote at its start.
    fn open_twice(state: &str) -> [Self; 2] {
        let first = Self::open(state);
        let second = Self::open(&first.written);
        [first, second]
    }

    fn open(state: &str) -> Self {
        let mut config: Value = serde_json::from_str(include_str!("picored.json")).unwrap();
        // The node is alone here, and must run its handlers anyway.
        config["safety"] = json!({ "quorum": "off" });
        let config = Config::parse(&config.to_string(), "n1", Ok(()), &mut |_| unreachable!()).unwrap();
        let (seed, now) = (Seed { rng: 1, nonce: [0; 12] }, Instant::BOOT);
        let agent = Agent::with_state(config.agent, seed, now, DATE, Some(migrations::state(state).unwrap()));
        let mut node = Self { agent, now, written: String::new(), runs: Vec::new(), reply: String::new() };
        node.drain();
        node
    }

    fn run_for(&mut self, secs: u64) {
        let end = self.now + Duration::from_secs(secs);
        while let Some(deadline) = self.agent.next_deadline().filter(|&deadline| deadline <= end) {
            self.now = self.now.max(deadline);
            self.agent.handle_timeout(self.now);
            self.drain();
        }
        self.now = end;
    }

    fn ask(&mut self, command: &str) -> Value {
        self.request(&json!({ "cmd": command }))
    }

    fn request(&mut self, request: &Value) -> Value {
        self.agent.handle_request(self.now, 1, request.to_string().as_bytes());
        self.drain();
        let reply: Value = serde_json::from_str(&std::mem::take(&mut self.reply)).unwrap();
        assert_eq!(reply["ok"], true, "{request}: {reply}");
        reply
    }

    /// Returns these `PICORED_` variables for each run of `handler`, separated by commas.
    fn runs(&self, handler: &str, variables: &[&str]) -> Vec<String> {
        let value = |run: &Run, name: &str| {
            let found = run.env.iter().find(|(key, _)| key.strip_prefix("PICORED_") == Some(name));
            found.unwrap_or_else(|| panic!("{handler} has no PICORED_{name}")).1.clone()
        };
        let runs = self.runs.iter().filter(|run| &*run.handler == handler);
        runs.map(|run| variables.iter().map(|name| value(run, name)).collect::<Vec<_>>().join(",")).collect()
    }

    fn drain(&mut self) {
        let now = self.now;
        loop {
            while self.agent.poll_transmit(now, &mut Vec::new()).is_some() {}
            match self.agent.poll_action() {
                Some(Action::Attempt { id, target, .. }) => {
                    self.agent.handle_attempt(now, id, outcome(&target))
                }
                Some(Action::Run { id, run }) => {
                    self.runs.push(*run);
                    self.agent.handle_exit(now, id, Exit::Code(0), b"");
                }
                Some(Action::Persist { text }) => {
                    self.written = text;
                    self.agent.handle_persisted(now, Ok(()));
                }
                Some(Action::Reply { line, .. }) => self.reply = line,
                Some(Action::Log { line, .. }) => println!("{:?} {line}", now.since(Instant::BOOT)),
                Some(_) => {}
                None => return,
            }
        }
    }
}

/// Everything answers, except `api` on n4.
fn outcome(target: &Target) -> Outcome {
    if *target == Target::Tcp(([127, 0, 0, 4], 8081).into()) {
        Outcome::Closed("connection refused".into())
    } else {
        Outcome::Pass("ok".into())
    }
}

/// Returns these fields for each element of `list`, separated by spaces.
fn rows(list: &Value, fields: &[&str]) -> Vec<String> {
    let text = |element: &Value, field: &str| match element.pointer(&format!("/{field}")) {
        Some(Value::String(text)) => text.clone(),
        other => other.unwrap_or(&Value::Null).to_string(),
    };
    let row = |element| fields.iter().map(|field| text(element, field)).collect::<Vec<_>>().join(" ");
    list.as_array().expect("a list").iter().map(row).collect()
}
