//! Tests the operator's commands against real daemons.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::{Command, Output};
use std::time::Duration;

use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::support::{Daemon, Folder, free_addr, picored, wait_for};
use crate::web::Web;

const SOON: Duration = Duration::from_secs(30);

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// Asserts success and returns the output.
fn done(output: &Output) -> String {
    assert_eq!(output.status.code(), Some(0), "{}{}", text(&output.stdout), text(&output.stderr));
    text(&output.stdout)
}

fn app(web: &Web) -> Value {
    json!({ "interval": "200ms", "timeout": "200ms", "rise": 1, "fall": 3, "grace": "0s", "hold_up": "0s",
            "checks": [{ "http": web.url() }] })
}

/// Two nodes, n1 and n2, that know each other and whose app is up.
fn pair(web: &Web) -> [Daemon; 2] {
    let addrs = [free_addr(), free_addr()];
    let join = addrs.map(|addr| addr.to_string());
    let node = |i: usize| {
        let extra =
            json!({ "join": join, "apps": { "web": app(web) }, "publish": [format!("192.0.2.{}", i + 1)] });
        let mut daemon = Daemon::at(&format!("n{}", i + 1), addrs[i], extra);
        daemon.start();
        daemon
    };
    let nodes = [node(0), node(1)];
    for node in &nodes {
        wait_for("both to be up", SOON, || ["n1", "n2"].iter().all(|name| node.tag(name, "a.web") == "up"));
    }
    nodes
}

#[test]
fn maintenance_is_seen_by_the_others_and_ends_by_itself() {
    let web = Web::start();
    let [n1, n2] = pair(&web);
    let said = done(&n1.run(&["maint", "on", "--app", "web", "--for", "15s", "--reason", "new disk"]));
    assert!(said.contains("web at this node is in maintenance for 15s"), "{said}");
    wait_for("n2 to see it", SOON, || n2.tag("n1", "a.web") == "maint");
    let status = n1.status();
    let word = &status["overrides"][0];
    assert_eq!(
        (&word["reason"], &word["state"], &status["code"]),
        (&json!("new disk"), &json!("maint"), &json!(1))
    );
    let uid = rustix::process::getuid().as_raw();
    assert!(word["by"].as_str().is_some_and(|by| by.contains(&format!("uid {uid}"))), "{word}");
    assert!(text(&n1.run(&["status"]).stdout).contains("new disk"));
    wait_for("its end", SOON * 2, || n2.tag("n1", "a.web") == "up");
    assert!(n1.log().contains("event=maint-over"), "{}", n1.log());
    assert_eq!(n1.run(&["maint", "off"]).status.code(), Some(1), "no maintenance is left");
}

#[test]
fn members_shows_forced_states_and_maintenance_set_by_another_node() {
    let web = Web::start();
    let [n1, mut n2] = pair(&web);
    done(&n1.run(&["app", "web", "down"]));
    wait_for("n2 to see it", SOON, || n2.tag("n1", "a.web") == "down!");
    let members = text(&n2.run(&["members"]).stdout);
    assert!(members.contains("web=down!"), "{members}");
    done(&n1.run(&["app", "web", "auto"]));
    n2.kill();
    wait_for("n2 to be failed", SOON, || n1.member_state("n2") == "failed");
    let said = done(&n1.run(&["maint", "on", "--node", "n2"]));
    assert!(said.contains("all apps of n2 are in maintenance for 1d"), "{said}");
    assert_eq!(n1.tag("n1", "m.n2"), "*");
    let members = text(&n1.run(&["members"]).stdout);
    assert!(members.contains("*=maint by n1"), "{members}");
    done(&n1.run(&["maint", "off", "--node", "n2"]));
    assert_eq!(n1.tag("n1", "m.n2"), "");
    let refused = n1.run(&["maint", "on", "--node", "n3"]);
    assert!(refused.status.code() == Some(1) && text(&refused.stderr).contains("no member n3"));
}

/// Runs `maint on` on all servers at once and returns those where it succeeded.
fn all_withdraw(cluster: &Cluster) -> Vec<usize> {
    let outputs: Vec<Output> = std::thread::scope(|scope| {
        let people: Vec<_> =
            cluster.nodes.iter().map(|node| scope.spawn(|| node.run(&["maint", "on"]))).collect();
        people.into_iter().map(|person| person.join().expect("it ran")).collect()
    });
    for output in outputs.iter().filter(|output| output.status.code() != Some(0)) {
        let said = text(&output.stderr);
        assert!(output.status.code() == Some(1) && said.contains("was cancelled"), "{output:?}");
    }
    (1..=outputs.len()).filter(|i| outputs[i - 1].status.success()).collect()
}

#[test]
fn simultaneous_maintenance_of_all_servers_is_refused_on_one() {
    for count in [2, 3] {
        let cluster = Cluster::new_with(count, "", |_| Command::new(picored()));
        let all: Vec<String> = (1..=count).map(|n| format!("192.0.2.{n}")).collect();
        wait_for("all to be published", SOON, || cluster.outside.read("records").trim() == all.join(" "));
        let through = all_withdraw(&cluster);
        assert_eq!(through.len(), count - 1, "{through:?}");
        let left = (1..=count).find(|n| !through.contains(n)).expect("one is left");
        assert_eq!(cluster.outside.read("records").trim(), format!("192.0.2.{left}"));
        let node = &cluster.nodes[left - 1];
        assert_eq!(node.tag(&format!("n{left}"), "a.web"), "up", "its maintenance was undone");
        assert_eq!(node.status()["overrides"], json!([]));
    }
}

/// The second server is unavailable for a reason other than an override.
#[test]
fn refused_maintenance_of_the_last_server_keeps_earlier_overrides() {
    let cluster = Cluster::new_with(2, "", |_| Command::new(picored()));
    let records = || cluster.outside.read("records").trim().to_owned();
    wait_for("both to be published", SOON, || records() == "192.0.2.1 192.0.2.2");
    cluster.webs[1].set_up(false);
    wait_for("the second to be gone", SOON, || records() == "192.0.2.1");
    let other = cluster.nodes[0].run(&["maint", "on", "--app", "other", "--node", "n2"]);
    assert_eq!(other.status.code(), Some(0), "{other:?}");
    let refused = cluster.nodes[0].run(&["maint", "on"]);
    assert!(
        refused.status.code() == Some(1) && text(&refused.stderr).contains("192.0.2.1 is still published")
    );
    let words = cluster.nodes[0].status()["overrides"].clone();
    assert_eq!((words.as_array().map(Vec::len), &words[0]["app"]), (Some(1), &json!("other")), "{words}");
    let forced = cluster.nodes[0].run(&["app", "web", "down"]);
    assert!(
        forced.status.success() && text(&forced.stderr).contains("192.0.2.1 stays published"),
        "{forced:?}"
    );
    assert_eq!(records(), "192.0.2.1");
}

#[test]
fn the_only_instance_stays_published_and_in_maintenance() {
    let cluster = Cluster::new_with(1, "", |_| Command::new(picored()));
    wait_for("it to be published", SOON, || cluster.outside.read("records") == "192.0.2.1\n");
    let refused = cluster.nodes[0].run(&["maint", "on", "--reason", "new disk"]);
    assert!(
        refused.status.code() == Some(1) && text(&refused.stderr).contains("192.0.2.1 is still published")
    );
    assert_eq!(cluster.nodes[0].status()["overrides"][0]["reason"], "new disk");
}

/// The handler writes the records and then takes a while to exit.
#[test]
fn maintenance_waits_for_a_run_that_is_publishing_the_address() {
    let cluster = Cluster::new_with(2, "", |_| Command::new(picored()));
    let records = || cluster.outside.read("records").trim().to_owned();
    wait_for("both to be published", SOON, || records() == "192.0.2.1 192.0.2.2");
    done(&cluster.nodes[0].run(&["maint", "on"]));
    assert_eq!(records(), "192.0.2.2");
    let slow = "#!/bin/sh\nprintf '%s\\n' \"$PICORED_UP_ADDRS\" > \"$1/new\" && mv \"$1/new\" \"$1/records\"\nsleep 2\n";
    cluster.outside.script("handler", slow);
    done(&cluster.nodes[0].run(&["maint", "off"]));
    wait_for("the records", SOON, || records() == "192.0.2.1 192.0.2.2");
    done(&cluster.nodes[0].run(&["maint", "on"]));
    assert_eq!(records(), "192.0.2.2");
}

/// Prints its input, including the secret.
const HANDLER: &str = "#!/bin/sh\necho \"told $PICORED_UP_ADDRS in $ZONE with $TOKEN, dry run $PICORED_DRY_RUN\"\n\
    [ \"$PICORED_DRY_RUN\" = 1 ] || echo run >> \"$1/runs\"\n";

#[test]
fn why_sync_and_test_handler_show_the_input_without_secrets() {
    let (web, outside) = (Web::start(), Folder::new());
    let handler = outside.script("handler", HANDLER);
    let secrets = outside.file("secrets.env");
    std::fs::write(&secrets, "TOKEN=hunter22\n").expect("own folder");
    std::process::Command::new("chmod").arg("600").arg(&secrets).status().expect("chmod");
    let dns = json!({ "run": [handler, outside.path], "env": { "ZONE": "example.com" }, "env_file": secrets,
                      "debounce": "100ms", "min_interval": "0s" });
    let extra = json!({ "apps": { "web": app(&web) }, "publish": ["192.0.2.1"], "handlers": { "dns": dns } });
    let mut node = Daemon::new("n1", extra);
    node.start();
    wait_for("the first run", SOON, || outside.read("runs") == "run\n");

    let why = node.ask("why web").expect("an answer");
    let address = &why["apps"][0]["addresses"][0];
    assert_eq!((&address["address"], &address["publish"]), (&json!("192.0.2.1"), &json!(true)), "{why}");
    let shown = done(&node.run(&["why"]));
    assert!(shown.contains("192.0.2.1") && shown.contains("dns, runner n1"), "{shown}");
    assert!(shown.lines().all(|line| line.chars().count() <= 80), "{shown}");
    web.set_up(false);
    wait_for("min_up to apply", SOON, || done(&node.run(&["why", "web"])).contains("nothing is removed"));
    web.set_up(true);
    wait_for("min_up to stop applying", SOON, || {
        !done(&node.run(&["why", "web"])).contains("nothing is removed")
    });

    let plan = done(&node.run(&["sync", "--dry-run"]));
    assert!(plan.contains("dns for web: would run here") && plan.contains("192.0.2.1"), "{plan}");
    let told = "told 192.0.2.1 in example.com with ********, dry run 1";
    assert_eq!(node.ask("sync --dry-run").expect("an answer")["jobs"][0]["records"], told);
    let output = node.run(&["test-handler", "dns"]);
    let (shown, said) = (text(&output.stdout), text(&output.stderr));
    assert_eq!(output.status.code(), Some(0), "{shown}{said}");
    for part in ["TOKEN=********", "ZONE=example.com", "PICORED_DRY_RUN=1", "PICORED_EVENT=test", "exit 0"] {
        assert!(shown.contains(part), "{part}\n{shown}");
    }
    assert!(shown.contains("told 192.0.2.1 in example.com with ********, dry run 1"), "{shown}");
    assert!(!shown.contains("hunter22"), "{shown}");
    assert_eq!(node.run(&["test-handler", "nds"]).status.code(), Some(1));
    assert_eq!(outside.read("runs"), "run\n", "neither of these is a run");
}

/// Uses a handler that ignores PICORED_DRY_RUN, and then one that fails.
#[test]
fn a_dry_sync_skips_unsafe_handlers_and_still_shows_the_plan() {
    let (web, outside) = (Web::start(), Folder::new());
    let handler = outside.script("handler", "#!/bin/sh\necho run >> \"$1/runs\"\n");
    let dns = json!({ "run": [handler, outside.path], "debounce": "100ms", "min_interval": "0s" });
    let extra = json!({ "apps": { "web": app(&web) }, "publish": ["192.0.2.1"], "handlers": { "dns": dns } });
    let mut node = Daemon::new("n1", extra);
    node.start();
    wait_for("the first run", SOON, || outside.read("runs") == "run\n");
    let plan = || node.ask("sync --dry-run").expect("an answer")["jobs"][0].clone();
    let records = plan()["records"].to_string();
    assert!(records.contains("no dry run: ") && records.contains("PICORED_DRY_RUN"), "{records}");
    assert_eq!(outside.read("runs"), "run\n");
    outside.script("handler", "#!/bin/sh\n[ \"$PICORED_DRY_RUN\" = 1 ] && echo no zone && exit 78\n");
    let job = plan();
    assert_eq!(job["publish"], json!(["192.0.2.1"]));
    assert_eq!(job["records"], "the handler failed (exit 78): no zone");
}

#[test]
fn a_reload_adds_and_removes_apps_and_handlers() {
    let (web, outside) = (Web::start(), Folder::new());
    let handler = outside.script("handler", HANDLER);
    let mut node = Daemon::new("n1", json!({ "apps": { "web": app(&web) } }));
    node.start();
    wait_for("web to be up", SOON, || node.tag("n1", "a.web") == "up");
    let before: Value = serde_json::from_str(&node.folder.read("picored.json")).expect("JSON");

    let mut more = before.clone();
    more["apps"]["db"] = app(&web);
    more["handlers"]["dns"] = json!({ "run": [handler, outside.path], "apps": ["db"], "debounce": "100ms" });
    node.configure(&more);
    let said = done(&node.run(&["reload"]));
    assert!(said.contains("applied changes to apps.db, handlers.dns"), "{said}");
    wait_for("db to be up", SOON, || node.tag("n1", "a.db") == "up");

    node.configure(&before);
    let said = done(&node.run(&["reload"]));
    assert!(said.contains("apps.db, handlers.dns"), "{said}");
    assert_eq!((node.tag("n1", "a.db"), node.tag("n1", "h.dns.db")), (String::new(), String::new()));
    assert_eq!(node.tag("n1", "a.web"), "up", "the unchanged app is not touched");

    let mut broken = more;
    broken["apps"]["web"]["rise"] = json!("many");
    node.configure(&broken);
    let refused = node.run(&["reload"]);
    assert_eq!(refused.status.code(), Some(1));
    assert_eq!(node.tag("n1", "a.db"), "", "all or nothing: {}", text(&refused.stderr));
}

/// A reload must not displace maintenance tags from the metadata.
#[test]
fn a_reload_that_fills_the_metadata_keeps_another_nodes_maintenance() {
    let web = Web::start();
    let [n1, n2] = pair(&web);
    let app = "x".repeat(120);
    done(&n1.run(&["maint", "on", "--node", "n2", "--app", &app]));
    let before: Value = serde_json::from_str(&n1.folder.read("picored.json")).expect("JSON");
    let mut more = before.clone();
    more["tags"] = json!({ "dc": "t".repeat(330) });
    more["log"] = json!({ "level": "debug" });
    n1.configure(&more);
    let said = done(&n1.run(&["reload"]));
    assert!(said.contains("applied changes to log, tags"), "{said}");
    wait_for("n2 to have both", SOON, || {
        n2.tag("n1", "dc") == "t".repeat(330) && n2.tag("n1", "m.n2") == app
    });
}

#[test]
fn a_changed_log_level_lasts_until_a_reload() {
    let mut node = Daemon::new("n1", json!({}));
    node.start();
    done(&node.run(&["log-level", "off"]));
    let silent = node.log();
    node.run(&["maint", "on", "--node", "n1"]);
    done(&node.run(&["log-level", "error"]));
    assert_eq!(node.log(), silent, "nothing is logged");
    done(&node.run(&["reload"]));
    assert!(node.log().contains("event=reload"), "{}", node.log());
    done(&node.run(&["log-level", "info"]));
    wait_for("logging to resume", SOON, || node.log().contains("event=log-level to=info"));
    assert_eq!(node.run(&["log-level", "loud"]).status.code(), Some(64));
}

#[test]
fn env_applies_whenever_env_file_does_not_override_it() {
    let files = Folder::new();
    let handler = files.script("handler", "#!/bin/sh\nprintf '<%s>' \"${ZONE-unset}\" | tr a-z A-Z\n");
    let secrets = files.file("dns.env");
    let write = |text: &str| {
        fs::write(&secrets, text).expect("own folder");
        fs::set_permissions(&secrets, fs::Permissions::from_mode(0o600)).expect("own file");
    };
    write("ZONE=first\n");
    let dns = json!({ "run": [handler], "env": { "ZONE": "plain" }, "env_file": secrets });
    let apps = json!({ "web": { "checks": "always_up" } });
    let mut daemon = Daemon::new("fra1", json!({ "apps": apps, "handlers": { "dns": dns } }));
    daemon.start();
    for (text, expected) in
        [("ZONE=first\n", "<FIRST>"), ("OTHER=1\n", "<PLAIN>"), ("ZONE=again\n", "<AGAIN>")]
    {
        write(text);
        let mut result = None;
        // A test is refused while the handler's first real run is under way.
        wait_for("a test run", Duration::from_secs(30), || {
            result = daemon.ask("test-handler dns");
            result.is_some()
        });
        assert_eq!(result.expect("a result")["output"], expected, "{text}");
    }
}

#[test]
fn run_warns_that_it_ignores_another_socket() {
    let mut daemon = Daemon::new("fra1", json!({}));
    let mut command = Command::new(picored());
    command.args(["--socket", "/nowhere.sock"]);
    daemon.start_as(command);
    assert!(daemon.log().contains("picored: run ignores --socket, and listens at /"), "{}", daemon.log());
}
