//! Keys are changed while everybody runs: by `serf keys` and by `picored reload`, with real Serf agents.
//!
//! Without `serf` these tests fail in CI and say loudly elsewhere that they were skipped.

use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::{fs, time::Duration};

use crate::support::serf::{self, Agent};
use crate::support::{Daemon, Folder, free_addr, wait_for};
use serde_json::{Value, json};

/// Keys for tests only.
const OLD: &str = "cGljb3JlZCBhbmQgc2VyZiwgb25seSBmb3IgdGVzdHM=";
const NEW: &str = "YW5vdGhlciBvbmUsIGZvciB0ZXN0cyBhcyB3ZWxsLi4=";
const SOON: Duration = Duration::from_secs(30);
/// Longer than it takes to suspect a member with the profile `lan`. The profile `local` is unsuitable: it forwards
/// a query only twice, so one query in nine misses a node, even among Serf agents alone.
const A_WHILE: Duration = Duration::from_secs(5);

fn write_keys(path: &Path, keys: &[&str]) {
    fs::write(path, json!(keys).to_string()).expect("own folder");
    fs::set_permissions(path, fs::Permissions::from_mode(0o600)).expect("own file");
}

fn keys_in(path: &Path) -> Value {
    serde_json::from_str(&fs::read_to_string(path).unwrap_or_default()).unwrap_or_default()
}

/// Starts a Serf agent with the keyring file `NAME.keys`.
fn start_agent(folder: &Folder, name: &str, join: Option<&Agent>) -> Agent {
    let keys = folder.file(&format!("{name}.keys"));
    write_keys(&keys, &[OLD]);
    let mut args = vec!["-log-level=debug".into(), format!("-keyring-file={}", keys.display())];
    args.extend(join.map(|agent| format!("-retry-join={}", agent.addr)));
    // The second one has the picoreds' tag, too.
    args.extend(join.map(|_| "-tag=role=web".into()));
    Agent::start(name, &free_addr().to_string(), "lan", &args.iter().map(String::as_str).collect::<Vec<_>>())
}

/// Two agents and two daemons that all know each other, encrypted with the old key.
struct Cluster {
    agents: Vec<Agent>,
    nodes: Vec<Daemon>,
    folder: Folder,
}

impl Cluster {
    fn start(agents: usize, nodes: usize) -> Self {
        let mut cluster = Self { agents: Vec::new(), nodes: Vec::new(), folder: Folder::new() };
        for name in ["s1", "s2"].into_iter().take(agents) {
            let agent = start_agent(&cluster.folder, name, cluster.agents.first());
            cluster.agents.push(agent);
        }
        let mut join: Vec<String> = cluster.agents.iter().map(|agent| agent.addr.clone()).collect();
        for name in ["n1", "n2", "n3"].into_iter().take(nodes) {
            let keys = cluster.folder.file(&format!("{name}.keys"));
            write_keys(&keys, &[OLD]);
            let config =
                json!({ "profile": "lan", "join": join, "keys_file": keys, "tags": { "role": "web" } });
            let mut node = Daemon::new(name, config);
            join.push(node.addr.to_string());
            node.start();
            cluster.nodes.push(node);
        }
        cluster.wait_until_whole();
        cluster
    }

    fn names(&self) -> Vec<&str> {
        let nodes = ["n1", "n2", "n3"].into_iter().take(self.nodes.len());
        self.agents.iter().map(|agent| &*agent.name).chain(nodes).collect()
    }

    fn node_keys(&self, index: usize) -> PathBuf {
        self.folder.file(&format!("n{}.keys", index + 1))
    }

    /// Returns (observer, member, state) for each member that some node does not see alive.
    fn not_alive(&self) -> Vec<(String, String, String)> {
        let mut found = Vec::new();
        let mut look = |of: &str, by: &str, state: String| {
            if state != "alive" {
                found.push((by.to_owned(), of.to_owned(), state));
            }
        };
        for name in self.names() {
            self.agents.iter().for_each(|agent| look(name, &agent.name, agent.state(name)));
            let nodes = self.nodes.iter().enumerate();
            nodes.for_each(|(i, node)| look(name, &format!("n{}", i + 1), node.member_state(name)));
        }
        found
    }

    fn wait_until_whole(&self) {
        wait_for("all to be alive everywhere", SOON, || self.not_alive().is_empty());
    }

    /// Checks that no member is lost during the time it would take to notice.
    fn stays_whole(&self, after: &str) {
        let started = std::time::Instant::now();
        while started.elapsed() < A_WHILE {
            // Only a member with the right keys can refute a suspicion.
            let lost: Vec<_> =
                self.not_alive().into_iter().filter(|(.., state)| state != "suspect").collect();
            assert!(lost.is_empty(), "after {after}: {lost:?}");
            std::thread::sleep(Duration::from_millis(250));
        }
        for node in &self.nodes {
            let log = node.log();
            assert!(!log.contains("event=node-failed"), "after {after}:\n{log}");
        }
        self.wait_until_whole();
    }

    /// Checks that every key file holds `keys`.
    fn files_hold(&self, keys: &[&str], after: &str) {
        let files = self.agents.iter().map(|agent| self.folder.file(&format!("{}.keys", agent.name)));
        for file in files.chain((0..self.nodes.len()).map(|i| self.node_keys(i))) {
            assert_eq!(keys_in(&file), json!(keys), "{} after {after}", file.display());
        }
    }

    fn reload(&self, index: usize, keys: &[&str]) -> String {
        write_keys(&self.node_keys(index), keys);
        let output = self.nodes[index].run(&["reload"]);
        assert!(output.status.success(), "{output:?}");
        String::from_utf8_lossy(&output.stdout).into_owned()
    }
}

#[test]
fn serf_keys_rotates_the_keys_of_agents_and_picoreds_and_nobody_is_lost() {
    if serf::is_missing() {
        return;
    }
    let cluster = Cluster::start(2, 2);
    fs::set_permissions(cluster.node_keys(0), fs::Permissions::from_mode(0o400)).expect("own file");
    let said = cluster.agents[0].run(&["reachability"]);
    let text = String::from_utf8_lossy(&said.stdout);
    assert!(said.status.success() && text.contains("Successfully contacted all live nodes"), "{text}");
    cluster.agents[0].keys("install", NEW);
    cluster.files_hold(&[OLD, NEW], "-install");
    cluster.stays_whole("-install");
    cluster.agents[1].keys("use", NEW);
    cluster.files_hold(&[NEW, OLD], "-use");
    cluster.stays_whole("-use");
    let refused = cluster.agents[0].run(&["keys", &format!("-remove={NEW}")]);
    assert!(!refused.status.success(), "the primary key cannot be removed: {refused:?}");
    cluster.agents[0].keys("remove", OLD);
    cluster.files_hold(&[NEW], "-remove");
    cluster.stays_whole("-remove");
    let list = cluster.agents[1].run(&["keys", "-list"]);
    let text = String::from_utf8_lossy(&list.stdout);
    assert!(
        list.status.success()
            && text.split_whitespace().collect::<Vec<_>>().ends_with(&[NEW, "[4/4]"])
            && !text.contains(OLD),
        "{text}"
    );
    assert_eq!(fs::metadata(cluster.node_keys(0)).expect("it is there").mode() & 0o777, 0o400);
    for (i, node) in cluster.nodes.iter().enumerate() {
        let output = node.run(&["reload"]);
        assert_eq!(
            String::from_utf8_lossy(&output.stdout),
            "nothing changed\n",
            "n{} agrees with its file",
            i + 1
        );
        let log = node.log();
        assert!(!log.contains(NEW) && !log.contains(OLD), "a key is in the log");
        for event in ["event=keys-install", "event=keys-use", "event=keys-remove"] {
            assert_eq!(log.matches(event).count(), 1, "{event}\n{log}");
        }
    }
    // Named nodes acknowledge a filtered query. picored does not answer one with a tag filter.
    for (filter, acks) in [("-node=n1", json!(["n1"])), ("-tag=role=web", json!(["s2"]))] {
        let query = cluster.agents[0].run(&["query", "-format=json", "-timeout=2s", filter, "load"]);
        let said: Value = serde_json::from_slice(&query.stdout).unwrap_or_default();
        assert!(query.status.success() && said["Acks"] == acks, "{filter}: {query:?}");
    }
    cluster.stays_whole("queries");
}

#[test]
fn picored_reload_rotates_the_keys_node_after_node_while_agents_follow_by_serf_keys() {
    if serf::is_missing() {
        return;
    }
    let cluster = Cluster::start(1, 2);
    // Agents do not reload a key file, and picored also receives their queries. Both ways must agree.
    for i in 0..2 {
        assert_eq!(cluster.reload(i, &[OLD, NEW]), "applied changes to keys\n");
        cluster.stays_whole("a second key");
    }
    cluster.agents[0].keys("install", NEW);
    cluster.files_hold(&[OLD, NEW], "-install");
    for i in 0..2 {
        assert_eq!(cluster.reload(i, &[NEW, OLD]), "applied changes to keys\n");
        cluster.stays_whole("another first key");
    }
    cluster.agents[0].keys("use", NEW);
    cluster.files_hold(&[NEW, OLD], "-use");
    cluster.stays_whole("-use");
    for i in 0..2 {
        assert_eq!(cluster.reload(i, &[NEW]), "applied changes to keys\n");
        cluster.stays_whole("no old key");
    }
    cluster.agents[0].keys("remove", OLD);
    cluster.files_hold(&[NEW], "-remove");
    let log = cluster.agents[0].log();
    let complaints: Vec<&str> = log.lines().filter(|line| line.contains("[ERR]")).collect();
    assert!(complaints.is_empty(), "{complaints:#?}");
}

/// Goal: inline keys change only in memory, and both the response and the log say so.
#[test]
fn inline_keys_change_until_the_next_start_and_that_is_reported() {
    if serf::is_missing() {
        return;
    }
    let mut cluster = Cluster::start(1, 0);
    let join = [cluster.agents[0].addr.clone()];
    let mut node = Daemon::new("n1", json!({ "profile": "lan", "join": join, "keys": [OLD] }));
    node.start();
    cluster.nodes.push(node);
    cluster.wait_until_whole();
    cluster.agents[0].keys("install", NEW);
    cluster.agents[0].keys("use", NEW);
    let agents_log = cluster.agents[0].log();
    assert!(agents_log.contains("in use, but not stored: put it into the configuration"), "{agents_log}");
    let count = || cluster.nodes[0].log().matches("ERROR event=keys-not-stored").count();
    wait_for("it to complain of both", SOON, || count() == 2);
    let status = cluster.nodes[0].run(&["status"]);
    let said = String::from_utf8_lossy(&status.stdout);
    assert!(status.status.code() == Some(1) && said.contains("a restart would cut this node off"), "{said}");
    // A reload must not restore the configured keys, which would cut the node off.
    let output = cluster.nodes[0].run(&["reload"]);
    let said = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success() && said.contains("the keys set by `serf keys` stay in use"), "{said}");
    cluster.agents[0].keys("remove", OLD);
    // Neither must an upgrade.
    let output = cluster.nodes[0].run(&["restart"]);
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success() && said.contains("a restart would cut this node off"), "{said}");
    cluster.stays_whole("all");
}

#[test]
fn picoreds_rotate_their_keys_by_reload_alone_and_by_signal() {
    let cluster = Cluster::start(0, 3);
    for (step, keys) in [&[OLD, NEW][..], &[NEW, OLD], &[NEW]].into_iter().enumerate() {
        for i in 0..3 {
            if step == 1 && i == 2 {
                write_keys(&cluster.node_keys(i), keys);
                cluster.nodes[i].signal(rustix::process::Signal::HUP);
                let taken_over = || cluster.nodes[i].log().matches("event=keys-reload").count() == 2;
                wait_for("HUP to be obeyed", SOON, taken_over);
            } else {
                assert_eq!(cluster.reload(i, keys), "applied changes to keys\n");
            }
        }
        cluster.stays_whole(&format!("step {step}"));
    }
    // The old key is gone, so a node that has only that key cannot join.
    let folder = Folder::new();
    let keys = folder.file("keys");
    write_keys(&keys, &[OLD]);
    let mut late =
        Daemon::new("late", json!({ "join": [cluster.nodes[0].addr.to_string()], "keys_file": keys }));
    late.start();
    wait_for("the old key to be refused", SOON, || cluster.nodes[0].log().contains("wrong-key"));
    assert_eq!(cluster.nodes[0].member_state("late"), "");
}

#[test]
fn a_failed_reload_reports_the_problem_and_changes_nothing() {
    let folder = Folder::new();
    let keys = folder.file("keys");
    write_keys(&keys, &[OLD]);
    let mut node = Daemon::new("n1", json!({ "keys_file": keys }));
    node.start();
    write_keys(&keys, &[NEW, "no key"]);
    let output = node.run(&["reload"]);
    let said = String::from_utf8_lossy(&output.stderr).into_owned();
    assert_eq!(output.status.code(), Some(1), "{said}");
    let checked = String::from_utf8_lossy(&node.run(&["check-config"]).stdout).into_owned();
    let problem = checked.lines().nth(1).expect("a problem under the heading");
    assert_eq!(said.lines().nth(1), Some(problem), "{said}{checked}");
    assert!(said.starts_with("picored: /") && said.contains("1 problem, nothing was changed\n"), "{said}");
    assert!(!said.contains(NEW) && !node.log().contains(NEW));
    assert_eq!(node.log().matches("event=reload result=refused").count(), 1);
    write_keys(&keys, &[OLD]);
    let mut config: Value = serde_json::from_str(&node.folder.read("picored.json")).expect("ours");
    config["tags"] = json!({ "site": "north" });
    // If the log cannot be opened, no setting is applied.
    config["log"] = json!({ "level": "debug", "file": node.folder.file("none/new-log") });
    node.configure(&config);
    let said = String::from_utf8_lossy(&node.run(&["reload"]).stderr).into_owned();
    assert!(said.contains("none/new-log cannot be opened") && said.contains("nothing was changed"), "{said}");
    assert_eq!((node.tag("n1", "site"), node.log().matches("result=refused").count()), (String::new(), 2));
    config["log"]["file"] = json!(node.folder.file("new-log"));
    config["apps"] = json!({ "web": { "checks": [{ "tcp": "127.0.0.1:9" }] } });
    config["cluster"] = json!("other");
    node.configure(&config);
    let expected = "applied changes to log, tags, apps.web\ntakes effect at a restart: cluster\n";
    let said = String::from_utf8_lossy(&node.run(&["reload"]).stdout).into_owned();
    assert!(said.starts_with(expected) && said.contains("apps.web.verify: is not set"), "{said}");
    assert_eq!(node.tag("n1", "site"), "north");
    assert!(node.logged("new-log").contains("event=reload result=done"));
    let expected = "takes effect at a restart: cluster\n";
    fs::rename(node.folder.file("new-log"), node.folder.file("new-log.0")).expect("own file");
    assert_eq!(String::from_utf8_lossy(&node.run(&["reload"]).stdout), expected);
    assert!(node.logged("new-log").contains("event=reload result=done"), "it is opened anew all the same");
    fs::remove_file(node.config_path()).expect("own file");
    // Where the socket is does not depend on the file.
    let socket = node.folder.file("picored.sock");
    let output = node.run(&["--socket", socket.to_str().expect("UTF-8"), "reload"]);
    assert!(!output.status.success());
    assert!(String::from_utf8_lossy(&output.stderr).contains("there is no such file"), "{output:?}");
}

/// Goal: a reload retries a log that could not be opened at the start, and reports it once.
#[test]
fn a_reload_retries_a_log_that_could_not_be_opened() {
    let folder = Folder::new();
    let file = folder.file("later/log");
    let mut node = Daemon::new("n1", json!({ "log": { "level": "info", "file": file } }));
    node.start();
    assert!(node.log().contains("logging to standard error"), "{}", node.log());
    let refused = node.run(&["reload"]);
    assert!(String::from_utf8_lossy(&refused.stderr).contains("cannot be opened"), "{refused:?}");
    fs::create_dir(folder.file("later")).expect("own folder");
    for said in ["applied changes to log\n", "nothing changed\n"] {
        assert_eq!(String::from_utf8_lossy(&node.run(&["reload"]).stdout), said);
    }
    node.wait_for_log();
    assert_eq!(folder.read("later/log").matches("event=reload result=done").count(), 2);
}

/// Goal: `serf keys` does not overwrite keys that an operator has added to the file but not yet reloaded.
#[test]
fn a_key_file_that_was_changed_meanwhile_is_not_overwritten() {
    if serf::is_missing() {
        return;
    }
    let cluster = Cluster::start(1, 1);
    let staged = [OLD, "AgICAgICAgICAgICAgICAg=="];
    write_keys(&cluster.node_keys(0), &staged);
    let refused = cluster.agents[0].run(&["keys", &format!("-install={NEW}")]);
    let said = String::from_utf8_lossy(&refused.stdout);
    assert!(!refused.status.success() && said.contains("changed and not reloaded"), "{refused:?}");
    assert_eq!(keys_in(&cluster.node_keys(0)), json!(staged));
    assert_eq!(cluster.nodes[0].run(&["status"]).status.code(), Some(1));
    // The operator merges both sets of keys.
    assert_eq!(cluster.reload(0, &[OLD, NEW, staged[1]]), "applied changes to keys\n");
    assert_eq!(cluster.nodes[0].run(&["status"]).status.code(), Some(0));
    cluster.agents[0].keys("use", NEW);
    assert_eq!(keys_in(&cluster.node_keys(0)), json!([NEW, OLD, staged[1]]));
}
