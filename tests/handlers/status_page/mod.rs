//! Tests the status page and its script (`etc/status`) with real daemons, nginx and Chromium.

mod browser;
mod history;
mod reworded;
mod site;
mod story;

use std::fs;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::os::unix::fs::PermissionsExt;
use std::process::{Command, Stdio};
use std::time::{SystemTime, UNIX_EPOCH};

use crate::support::{Server, executable, inode, picored, shells, text, wait_for};
use serde_json::{Value, json};
use site::{Cluster, SOON, Site, row};

fn now() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).expect("it is after 1970").as_secs()
}

fn wait_for_next_second() {
    let began = now();
    wait_for("the next second", SOON, || now() > began);
}

/// Runs the script in two different seconds, so that the present state has a width in the bar.
fn sample(cluster: &Cluster) {
    wait_for("the node to settle", SOON, || cluster.nodes[0].status()["waiting"].is_null());
    cluster.write_status();
    wait_for_next_second();
    cluster.write_status();
}

#[test]
fn outages_are_drawn_as_bars_and_survive_a_restart() {
    let mut cluster = Cluster::start(3);
    let Some(mut site) = Site::start(&cluster.folder) else { return };
    sample(&cluster);
    assert_eq!(site.open(), "All is well");
    assert_eq!(site.browser.text("h1"), "picored, as seen from fra1");
    assert_eq!(site.bar(1), ["up"]);

    // The script does not run during this outage, so only the events show it.
    cluster.fail_check(1, "");
    cluster.pass_check(1);
    cluster.nodes[2].kill();
    cluster.wait_for_why(2, "failed");
    sample(&cluster);
    assert_eq!(site.open(), "Degraded");
    assert!(site.browser.text("#banner").contains("par1 failed"));
    assert_eq!(site.browser.text(".app .state"), "up|up|failed");
    assert_eq!(site.browser.text("#servers .state"), "alive|alive|failed");
    assert_eq!(site.bar(0), ["up"]);
    assert_eq!(site.bar(1), ["up", "outage", "up"]);
    assert!(site.browser.text(&row(1, ".outages")).contains(": down for "));
    assert!(site.browser.text(&row(2, ".outages")).starts_with("failed since "));

    // The script does not see this restart either.
    cluster.nodes[0].kill();
    wait_for_next_second();
    cluster.nodes[0].start();
    cluster.wait_for_why(1, "up");
    sample(&cluster);
    site.open();
    assert_eq!(site.bar(1), ["up", "outage", "up", "unknown", "up"]);
}

#[test]
fn maintenance_is_no_outage_and_the_page_shows_what_the_handler_has_applied() {
    let cluster = Cluster::start_with(2, |_, config| {
        // The handler runs once at the start, and then not again during this test.
        let handler =
            json!({ "run": ["/bin/true"], "apps": ["web"], "debounce": "300ms", "min_interval": "10m" });
        config["handlers"] = json!({ "dns": handler });
    });
    let Some(mut site) = Site::start(&cluster.folder) else { return };
    cluster.wait_until_well();
    crate::support::wait_for_quiet(&cluster.nodes);
    // The command waits for the handler, so it runs in the background.
    let mut maint = Command::new(picored());
    maint.arg("-c").arg(cluster.nodes[0].config_path()).args(["maint", "on", "--node", "nyc1"]);
    let _maint = Server(maint.stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("it was built"));
    cluster.wait_for_why(1, "in maintenance");
    sample(&cluster);
    site.open();
    assert_eq!(site.browser.text(".app .row .state"), "up|maintenance");
    assert_eq!(site.bar(1), ["planned"]);
    assert_eq!(
        site.browser.text(&row(1, ".address p")),
        "192.0.2.2 published|in maintenance, set on fra1; not yet applied by dns"
    );
}

#[test]
fn the_site_comes_before_a_cron_job_and_a_backup_has_no_outage() {
    let cluster = Cluster::start_with(2, |_, config| {
        config["apps"]["nightly"] = json!({ "checks": "always_up", "publish_max": 1, "prefer": ["fra1"] });
        config["apps"]["web"]["publish_max"] = json!(1);
        config["apps"]["web"]["prefer"] = json!(["fra1"]);
        config["handlers"] = json!({ "dns": { "run": ["/bin/true"], "apps": ["web"] } });
    });
    let Some(mut site) = Site::start(&cluster.folder) else { return };
    let backup = "up; backup: fra1 comes first";
    wait_for("nyc1 to be the backup of both apps", SOON, || {
        let why = cluster.nodes[0].ask("why").expect("the daemon answers");
        why["waiting"].is_null() && (0..2).all(|app| why["apps"][app]["addresses"][1]["why"] == backup)
    });
    sample(&cluster);
    site.open();
    assert_eq!(site.browser.text(".uptime h2, .app h2"), "Uptime of web|web|nightly");
    assert_eq!(
        site.browser.text(".address p"),
        format!("192.0.2.1 published|192.0.2.2 not published|{backup}|chosen|{backup}")
    );
    assert_eq!(site.table()[..2], ["100 %|100 %|100 %"; 2]);
}

#[test]
fn an_app_that_the_others_cannot_reach_is_not_shown_as_up() {
    // Only the addresses of the first two nodes have a listener.
    let first = TcpListener::bind("127.0.0.1:0").expect("a port on loopback");
    let port = first.local_addr().expect("it is bound").port();
    let _second = TcpListener::bind(("127.0.0.2", port)).expect("the same port");
    let cluster = Cluster::start_with(3, |index, config| {
        config["publish"] = json!([format!("127.0.0.{}", index + 1)]);
        config["apps"]["web"]["verify"] = json!(format!("tcp://{{addr}}:{port}"));
        config["apps"]["web"]["outside"] = json!("3s");
    });
    let Some(mut site) = Site::start(&cluster.folder) else { return };
    cluster.wait_for_why(2, "the others cannot reach");
    sample(&cluster);
    site.open();
    assert_eq!(site.browser.text(".app .state"), "up|up|unreachable");
    assert_eq!(site.bar(2), ["outage"]);
}

#[test]
fn markup_in_check_output_and_node_names_stays_text() {
    let output = format!(r#"<img src=/x onerror=alert(1)>"code":0,\{}"#, "w".repeat(80));
    let name = format!(r#"<img src=/y>"}}],\{}"#, "n".repeat(80));
    let cluster = Cluster::start(1);
    let Some(mut site) = Site::start(&cluster.folder) else { return };
    cluster.fail_check(0, &output);
    // picored refuses such a name for itself, but a Serf agent can have it. So rename the node in the replies.
    let renaming = cluster.folder.file("renaming");
    let in_json = Value::from(name.as_str()).to_string().replace('\\', r"\\");
    executable(&renaming, &format!("#!/bin/sh\n'{}' \"$@\" | sed 's#\"fra1\"#{in_json}#g'\n", picored()));
    for shell in shells() {
        let done = cluster.run_script(shell.command(), &renaming.display().to_string());
        assert!(done.status.success(), "{}: {}", shell.name, text(&done));
        assert_eq!(site.open(), "Critical", "{}", shell.name);
        assert_eq!(site.browser.text("h1"), format!("picored, as seen from {name}"));
        assert_eq!(site.browser.text("h3"), format!("{name}|{name}"));
        let address = site.browser.text(".address");
        assert!(address.contains(&output), "{address}");
        assert_eq!(site.browser.each("img", "it.src"), json!([]));
    }
}

#[test]
fn the_page_says_why_it_has_no_current_data() {
    let mut cluster = Cluster::start(1);
    let Some(mut site) = Site::start(&cluster.folder) else { return };
    assert_eq!(site.open(), "status.json is missing");
    for broken in ["", "{\"written\":1", "{}", "null"] {
        fs::write(cluster.status_path(), broken).expect("own folder");
        assert_eq!(site.open(), "status.json is broken", "{broken}");
    }
    fs::remove_file(cluster.status_path()).expect("own file");
    cluster.write_status();
    assert_eq!(site.open(), "All is well");

    cluster.nodes[0].kill();
    cluster.write_status();
    assert_eq!(site.open(), "picored is not running");
    assert_eq!(site.browser.text("h1"), "picored, as seen from fra1");
    assert_eq!(site.browser.text(".state, .address p"), "unknown");

    let done = cluster.run_script(Command::new("sh"), "/missing/picored");
    assert!(!done.status.success() && text(&done).contains("/missing/picored"), "{}", text(&done));
    assert_eq!(site.open(), "Cannot ask picored");

    let mut visitor = TcpStream::connect(site.addr).expect("nginx listens");
    visitor.write_all(b"GET /picored/status.json HTTP/1.0\r\n\r\n").expect("nginx reads");
    let mut reply = String::new();
    visitor.read_to_string(&mut reply).expect("nginx answers");
    assert!(reply.starts_with("HTTP/1.1 401 "), "the manual's example asks for a password: {reply}");

    // Nobody reloads the page here.
    site.nginx = None;
    wait_for("the page to refresh", SOON, || site.browser.text("#banner h2") == "Cannot load status.json");
}

#[test]
fn lost_events_leave_a_gap_in_the_history() {
    let cluster = Cluster::start(1);
    cluster.write_status();
    let is_recorded = [200, 256].map(|events| {
        let before = cluster.written()["rows"].take();
        for _ in 0..events {
            assert!(cluster.nodes[0].run(&["log-level", "info"]).status.success());
        }
        wait_for_next_second();
        cluster.write_status();
        cluster.written()["rows"] != before
    });
    assert_eq!(is_recorded, [true, false]);
}

#[test]
fn the_file_is_replaced_whole_and_holds_only_what_the_page_needs() {
    let cluster = Cluster::start(1);
    for shell in shells() {
        cluster.write_status();
        let before = inode(&cluster.status_path());
        let mut strict = shell.command();
        strict.args(["-c", "umask 077; . \"$0\""]);
        let done = cluster.run_script(strict, picored());
        assert_eq!((done.status.code(), text(&done).as_str()), (Some(0), ""), "{}", shell.name);
        assert_ne!(inode(&cluster.status_path()), before);
        assert_eq!(fs::metadata(cluster.status_path()).expect("a file").permissions().mode() & 0o777, 0o644);
        assert_eq!(fs::read_dir(cluster.folder.file("picored")).expect("a folder").count(), 2);
    }
    let file = cluster.folder.read("picored/status.json");
    assert!(!file.contains(&cluster.nodes[0].addr.to_string()) && !file.contains("\"message\""), "{file}");
    let written = cluster.written();
    let member =
        json!({ "name": "fra1", "state": "alive", "apps": [{ "name": "web", "state": "up" }], "maint": [] });
    assert_eq!(
        written["history"].as_array().and_then(|all| all.last()).expect("a sample")["members"],
        json!([member])
    );
    assert_eq!(file.matches("\"members\"").count(), 1, "{file}");
}
