//! Nodes whose sites need long tags, beside Serf, which does not read them.

use std::collections::BTreeMap;
use std::fs;
use std::time::Duration;

use serde_json::{Value, json};

use crate::support::serf::{self, Agent};
use crate::support::{Daemon, Folder, free_addr, text, wait_for, within};
use crate::web::Web;

const SOON: Duration = Duration::from_mins(1);
/// So many sites do not fit into the metadata.
const MANY: usize = 10;

/// Appends the site's addresses to a file that stands in for DNS.
const HANDLER: &str = "#!/bin/sh\necho \"$PICORED_APP $PICORED_UP_ADDRS\" >> \"$1/history\"\n";

#[test]
fn serf_stays_a_member_beside_long_tags_and_sees_the_operators_tags() {
    if serf::is_missing() {
        return;
    }
    let agent = |name| Agent::start(name, &free_addr().to_string(), "lan", &["-tag", "role=serf"]);
    let agents = [agent("joined"), agent("joining")];
    // The nodes find each other only through Serf, which does not pass long tags on.
    let mut sites = Sites::new(2);
    for i in 0..2 {
        sites.configure(i, MANY, std::slice::from_ref(&agents[0].addr));
        sites.nodes[i].start();
    }
    sites.expect(|_| vec![0, 1]);
    for node in &sites.nodes {
        let output = agents[1].run(&["join", &node.addr.to_string()]);
        assert!(output.status.success(), "{}", text(&output));
    }
    sites.fail_and_recover(1, |_| vec![0, 1]);

    for (i, node) in sites.nodes.iter().enumerate() {
        for agent in &agents {
            // This push/pull begins at picored, whose tags have just changed.
            let output = node.run(&["join", &agent.addr]);
            assert!(output.status.success(), "{}", text(&output));
            let output = agent.run(&["members", "-format=json", &format!("-name=n{i}")]);
            let members: Value = serde_json::from_slice(&output.stdout).expect("JSON");
            let member = &members["members"][0];
            assert_eq!(member["status"], "alive", "{member}");
            assert_eq!(member["tags"]["rack"], format!("r{i}"), "{member}");
            assert!(member["tags"]["t.long"].is_string(), "{member}");
            wait_for("Serf to be alive", SOON, || node.member_state(&agent.name) == "alive");
            assert_eq!(node.tag(&agent.name, "role"), "serf");
        }
        let log = node.log();
        assert!(!log.contains("event=node-failed") && !log.contains("event=sync-failed"), "{log}");
    }
    for log in agents.iter().map(Agent::log) {
        assert!(!log.contains("[ERR] memberlist") && !log.contains("[ERR] serf"), "{log}");
        assert!(!log.contains("EventMemberFailed"), "{log}");
    }
}

/// Nodes n0, n1, … with one web server each. Every site has its own app and handler.
struct Sites {
    nodes: Vec<Daemon>,
    webs: Vec<Web>,
    dns: Folder,
    /// The servers of each site, after `lines_read` lines of the history.
    records: BTreeMap<String, Vec<usize>>,
    lines_read: usize,
    /// The only server that may be removed.
    failing: Option<usize>,
}

impl Sites {
    fn new(count: usize) -> Self {
        let dns = Folder::new();
        dns.script("handler", HANDLER);
        let node = |i| {
            let extra = json!({
                "profile": "lan",
                "publish": [format!("192.0.2.1{i}")],
                "tags": { "rack": format!("r{i}") },
            });
            Daemon::new(&format!("n{i}"), extra)
        };
        let (nodes, webs) = (0..count).map(|i| (node(i), Web::start())).unzip();
        Self { nodes, webs, dns, records: BTreeMap::new(), lines_read: 0, failing: None }
    }

    fn configure(&self, i: usize, count: usize, join: &[String]) {
        let file = fs::read(self.nodes[i].config_path()).expect("own file");
        let mut config: Value = serde_json::from_slice(&file).expect("JSON");
        config["join"] = json!(join);
        for app in (0..count).map(name) {
            config["apps"][&app] = json!({
                "interval": "2s", "fastinter": "200ms", "timeout": "2s", "rise": 1, "fall": 2,
                "grace": "0s", "hold_up": "0s", "checks": [{ "http": self.webs[i].url() }],
            });
            config["handlers"][format!("dns-{app}")] = json!({
                "run": [self.dns.file("handler"), self.dns.path], "apps": [app],
                "debounce": "100ms", "min_interval": "0s",
            });
        }
        self.nodes[i].configure(&config);
    }

    /// A site keeps its only server.
    fn fail_and_recover(&mut self, i: usize, servers: impl Fn(usize) -> Vec<usize>) {
        self.failing = Some(i);
        self.webs[i].set_up(false);
        self.expect(|site| {
            let all = servers(site);
            all.iter().copied().filter(|&server| server != i || all.len() == 1).collect()
        });
        self.webs[i].set_up(true);
        self.expect(servers);
        self.failing = None;
    }

    /// Waits until each site has these servers.
    fn expect(&mut self, servers: impl Fn(usize) -> Vec<usize>) {
        let mut wanted: BTreeMap<_, _> = (0..MANY).map(|site| (name(site), servers(site))).collect();
        wanted.retain(|_, servers| !servers.is_empty());
        within(SOON, || {
            self.read_history();
            self.records == wanted
        });
        assert_eq!(self.records, wanted);
    }

    /// Panics if a run has removed a healthy server.
    fn read_history(&mut self) {
        let history = self.dns.read("history");
        for line in history.split_inclusive('\n').skip(self.lines_read).filter(|line| line.ends_with('\n')) {
            self.lines_read += 1;
            let (site, addresses) = line.split_once(' ').expect("the handler's format");
            let server = |address: &str| address.trim_start_matches("192.0.2.1").parse().expect("a server");
            let new: Vec<usize> = addresses.split_whitespace().map(server).collect();
            for old in self.records.insert(site.into(), new.clone()).unwrap_or_default() {
                assert!(new.contains(&old) || self.failing == Some(old), "n{old} left {site}:\n{history}");
            }
        }
    }
}

/// The first sites sort last, so that metadata that is merely cut off would lack them.
fn name(site: usize) -> String {
    format!("shop-of-customer-{}", MANY - 1 - site)
}
