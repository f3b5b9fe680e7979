//! A Serf agent and a picored with a handler in mode `serf` run the same script in one cluster. The script's input
//! from both is compared byte for byte.
//!
//! Without `serf`, the test is skipped, or fails in CI.

use std::collections::BTreeSet;
use std::{fs, time::Duration};

use crate::support::serf::{self, Agent};
use crate::support::{Daemon, Folder, free_addr, wait_for};
use serde_json::json;

/// Serf reaps members every 15 s.
const SOON: Duration = Duration::from_mins(1);

/// A script's input about one member: the event, Serf's other variables, and the member's line on standard input.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Input {
    event: String,
    env: Vec<String>,
    line: String,
}

/// A script that records its input in a file.
struct Capture {
    folder: Folder,
    /// This node's own name is written as `SELF`.
    node: &'static str,
    /// Whether to ignore repeated updates. Serf repeats an update with its next event about any member. picored does
    /// not.
    repeats: bool,
}

impl Capture {
    fn new(node: &'static str, repeats: bool) -> Self {
        let folder = Folder::new();
        folder.script("capture", "{ env | grep ^SERF_; echo --; cat; echo ==; } >> \"$1\"\n");
        Self { folder, node, repeats }
    }

    /// The command line, which is the same for Serf and picored.
    fn command(&self) -> String {
        let file = |name| self.folder.file(name).display().to_string();
        format!("/bin/sh {} {}", file("capture"), file("out"))
    }

    /// Returns the input of each call.
    fn calls(&self) -> Vec<Vec<Input>> {
        let text = self.folder.read("out");
        // What follows the last mark is still being written.
        let complete = text.rfind("==\n").map_or("", |end| &text[..end]);
        let calls = complete.split("==\n").filter_map(|call| call.split_once("--\n"));
        calls.map(|(env, stdin)| self.lines(env, stdin)).collect()
    }

    /// Returns the event and the members of each call that mentions one of `nodes`.
    fn groups(&self, nodes: &[&str]) -> Vec<(String, BTreeSet<String>)> {
        let group = |call: Vec<Input>| {
            let name = |told: &Input| told.line.split('\t').next().unwrap_or_default().to_owned();
            let names: BTreeSet<String> = call.iter().map(name).collect();
            let event = call.first().map(|told| told.event.clone()).unwrap_or_default();
            nodes.iter().any(|node| names.contains(*node)).then_some((event, names))
        };
        self.calls().into_iter().filter_map(group).collect()
    }

    /// Returns all input about `node`.
    fn of(&self, node: &str) -> Vec<Input> {
        let mut told: Vec<Input> = self.calls().into_iter().flatten().collect();
        told.retain(|told| told.line.split('\t').next() == Some(node));
        let same = |a: &Input, b: &Input| by_name(vec![a.clone()]) == by_name(vec![b.clone()]);
        told.dedup_by(|a, b| self.repeats && a.event == "member-update" && same(a, b));
        told
    }

    fn lines(&self, env: &str, stdin: &str) -> Vec<Input> {
        let mut env: Vec<String> = env.lines().map(str::to_owned).collect();
        env.sort_unstable();
        let event = env.iter().find_map(|line| line.strip_prefix("SERF_EVENT=")).expect("always there");
        let event = event.to_owned();
        let own = format!("SERF_SELF_NAME={}", self.node);
        assert!(env.contains(&own), "{env:?}");
        env.retain(|line| *line != own);
        let line = |line: &str| {
            let line = match line.strip_prefix(&format!("{}\t", self.node)) {
                Some(rest) => format!("SELF\t{rest}"),
                None => line.to_owned(),
            };
            Input { event: event.clone(), env: env.clone(), line }
        };
        assert!(stdin.ends_with('\n'), "{stdin:?}");
        stdin.split_terminator('\n').map(line).collect()
    }

    fn events(&self, node: &str) -> Vec<String> {
        self.of(node).into_iter().map(|told| told.event).collect()
    }
}

/// Sorts the tags. Serf lists them in random order, and picored by name.
fn by_name(mut told: Vec<Input>) -> Vec<Input> {
    for told in &mut told {
        let (start, tags) = told.line.rsplit_once('\t').expect("four fields");
        let mut tags: Vec<&str> = tags.split(',').collect();
        tags.sort_unstable();
        told.line = format!("{start}\t{}", tags.join(","));
    }
    told
}

/// Goal: a script for `serf agent -event-handler` gets the same input from picored.
///
/// Method: both watch a Serf agent and a picored join, change a tag, fail, return, leave and be reaped. Another agent
/// fails and is reaped. Then the recorded inputs are compared.
#[test]
fn a_serf_event_handler_gets_the_same_input_from_picored() {
    if serf::is_missing() {
        return;
    }
    // Both watchers have the same tags: picored's own and the operator's.
    let (by_serf, by_picored) = (Capture::new("watch1", true), Capture::new("watch2", false));
    let own_tags = [
        "-tag=cluster=default",
        concat!("-tag=v=", env!("CARGO_PKG_VERSION")),
        "-tag=role=db",
        "-tag=rack-no.7=a b",
    ];
    let settings = by_serf.folder.file("serf.json");
    let times = json!({ "reconnect_timeout": "20s", "reconnect_interval": "2s", "tombstone_timeout": "1s" });
    fs::write(&settings, times.to_string()).expect("own folder");
    let command = by_serf.command();
    let mut args = vec!["-config-file", settings.to_str().expect("plain"), "-event-handler", &command];
    args.extend(own_tags);
    let watch1 = Agent::start("watch1", &free_addr().to_string(), "local", &args);
    let run = json!(["/bin/sh", "-c", by_picored.command()]);
    let mut watch2 = Daemon::new(
        "watch2",
        json!({
            "join": [watch1.addr],
            "tags": { "role": "db", "rack-no.7": "a b" },
            "forget_after": "20s",
            "handlers": { "script": { "run": run, "mode": "serf" } },
        }),
    );
    watch2.start();
    let told = |node: &str, events: &[&str]| {
        let what = format!("both to be told of {node}: {events:?}");
        wait_for(&what, SOON, || {
            by_serf.events(node).len() >= events.len() && by_picored.events(node).len() >= events.len()
        });
        assert_eq!(by_picored.events(node), events, "{node} in picored's words");
        assert_eq!(by_serf.events(node), events, "{node} in Serf's words");
    };
    told("SELF", &["member-join"]);
    assert_eq!(by_name(by_picored.of("SELF")), by_name(by_serf.of("SELF")));

    // Two members arrive in one push/pull, so one call reports both.
    let pair = ["pair1", "pair2"].map(|name| Agent::start(name, &free_addr().to_string(), "local", &[]));
    assert!(pair[0].ask(&["join", &pair[1].addr]));
    wait_for("the two to know each other", SOON, || {
        pair.iter().all(|agent| pair.iter().all(|other| agent.state(&other.name) == "alive"))
    });
    assert!(pair[0].ask(&["join", &watch1.addr, &watch2.addr.to_string()]));
    told("pair1", &["member-join"]);
    told("pair2", &["member-join"]);
    let both = BTreeSet::from(["pair1".to_owned(), "pair2".to_owned()]);
    let together = [("member-join".to_owned(), both)];
    assert_eq!(by_serf.groups(&["pair1", "pair2"]), together, "in Serf's words");
    assert_eq!(by_picored.groups(&["pair1", "pair2"]), together, "in picored's words");
    for agent in &pair {
        assert!(agent.ask(&["leave"]));
    }
    drop(pair);

    // A Serf agent. It has one tag at a time, so the order of tags does not matter.
    let join = ["-join", watch1.addr.as_str()];
    let first = ["-tag=role=we\tb\\,=x", join[0], join[1]];
    let mut agent = Agent::start("agent", &free_addr().to_string(), "local", &first);
    told("agent", &["member-join"]);
    assert!(agent.ask(&["tags", "-delete", "role", "-set", "k=ä\n1"]));
    told("agent", &["member-join", "member-update"]);
    agent.kill();
    told("agent", &["member-join", "member-update", "member-failed"]);
    agent = Agent::start("agent", &agent.addr, "local", &first);
    told("agent", &["member-join", "member-update", "member-failed", "member-join"]);
    assert!(agent.ask(&["leave"]));
    told("agent", &["member-join", "member-update", "member-failed", "member-join", "member-leave"]);

    // A member that is reaped without having left.
    let mut lost = Agent::start("lost", &free_addr().to_string(), "local", &join);
    told("lost", &["member-join"]);
    lost.kill();
    told("lost", &["member-join", "member-failed"]);

    // A picored. It restarts to change its tags, and the others notice only that change.
    let config = |tags| json!({ "join": [watch1.addr], "tags": tags });
    let mut node = Daemon::new("node", config(json!({ "role": "old" })));
    let mut changed: serde_json::Value =
        serde_json::from_str(&node.folder.read("picored.json")).expect("it was written just now");
    changed["tags"] = json!({ "k": "new" });
    node.start();
    told("node", &["member-join"]);
    node.configure(&changed);
    node.kill();
    node.start();
    told("node", &["member-join", "member-update"]);
    node.kill();
    told("node", &["member-join", "member-update", "member-failed"]);
    node.start();
    told("node", &["member-join", "member-update", "member-failed", "member-join"]);
    assert!(node.run(&["leave"]).status.success());
    told("node", &["member-join", "member-update", "member-failed", "member-join", "member-leave"]);

    let all = ["member-join", "member-update", "member-failed", "member-join", "member-leave", "member-reap"];
    told("agent", &all);
    told("node", &all);
    told("lost", &["member-join", "member-failed", "member-reap"]);
    assert_eq!(by_picored.of("agent"), by_serf.of("agent"));
    assert_eq!(by_picored.of("lost"), by_serf.of("lost"));
    assert_eq!(by_name(by_picored.of("node")), by_name(by_serf.of("node")));
    let lines: Vec<String> = by_picored.of("agent").into_iter().map(|told| told.line).collect();
    assert_eq!(lines[0], "agent\t127.0.0.1\twe\\tb\\,=x\trole=we\\tb\\,=x", "it is Serf's, and this");
    assert_eq!(lines[1], "agent\t127.0.0.1\t\tk=ä\\n1");
    assert_eq!(
        by_picored.of("agent")[1].env,
        [
            "SERF_EVENT=member-update",
            "SERF_SELF_ROLE=db",
            "SERF_TAG_CLUSTER=default",
            "SERF_TAG_RACK_NO_7=a b",
            "SERF_TAG_ROLE=db",
            concat!("SERF_TAG_V=", env!("CARGO_PKG_VERSION")),
        ]
    );

    // picored also reports its own leave. A Serf agent does so only if it has time before it exits.
    assert!(watch2.run(&["leave"]).status.success());
    watch2.wait(SOON);
    assert_eq!(by_picored.events("SELF"), ["member-join", "member-leave"]);
}
