//! The private page, which `write-status` keeps from cron.

use std::fs;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::os::unix::fs::PermissionsExt;
use std::process::{Command, Stdio};
use std::time::{Duration, SystemTime};

use serde_json::json;

use super::site::{Cluster, SOON, Site, row};
use crate::support::{Server, inode, picored, shells, text, wait_for};

#[test]
fn outages_are_drawn_as_bars_and_survive_a_restart() {
    let mut cluster = Cluster::start(3);
    let Some(mut site) = Site::start(&cluster.folder) else { return };
    cluster.wait_for_states("up|up|up", Cluster::write_status);
    assert_eq!(site.open(), "All is well");
    assert!(site.browser.text("#updated").ends_with("by fra1."));
    std::assert_matches!(site.bar(1).trim_start_matches('-'), "u" | "uu");

    // The script does not run during this outage.
    cluster.fail_check(1, "");
    wait_for("the outage to last", SOON, || cluster.uptime(0)["outages"][0]["secs"].as_u64() > Some(1));
    cluster.pass_check(1);
    cluster.nodes[2].kill();
    cluster.wait_for_states("up|up|failed", Cluster::write_status);
    assert!(cluster.nodes[0].run(&["restart"]).status.success());
    cluster.wait_for_states("up|up|failed", Cluster::write_status);
    assert_eq!(site.open(), "Degraded");
    assert!(site.browser.text("#banner").contains("par1 failed"));
    assert!(!site.bar(0).contains('o') && site.bar(1).contains('o'));
    let outages = site.browser.text("#outages li");
    assert!(outages.contains("nyc1 was down for ") && outages.contains("par1 was down for "), "{outages}");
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
    cluster.wait_for_states("up|up|maintenance", Cluster::write_status);
    site.open();
    assert!(site.bar(1).ends_with('m'));
    assert_eq!(site.browser.text("#outages p"), "None.");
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
    cluster.wait_for_states("up|up|up|up|up", Cluster::write_status);
    site.open();
    assert_eq!(site.browser.text(".app h2"), "web|nightly");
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
    cluster.wait_for_states("up|up|unreachable", Cluster::write_status);
    site.open();
    assert_eq!(site.browser.text(".row .state"), "up|up|unreachable");
    assert!(site.bar(2).ends_with('o'));
}

#[test]
fn markup_in_check_output_and_node_names_stays_text() {
    let output = format!(r#"<img src=/x onerror=alert(1)>"code":0,\{}"#, "w".repeat(80));
    let name = format!(r#"<img src=/y>"}}],\{}"#, "n".repeat(80));
    let cluster = Cluster::start(1);
    let Some(mut site) = Site::start(&cluster.folder) else { return };
    cluster.fail_check(0, &output);
    // picored refuses such a name for itself, but a Serf agent can have it.
    let now = cluster.uptime(0)["now"].as_u64().expect("a time");
    let line = format!("web\t{name}\t0\t\t{} {} 2 5 0 0 \n", now - 20, now - 10);
    cluster.nodes[0].folder.write("state/state.json.history.import", &line);
    cluster.wait_for_states("unknown|down", Cluster::write_status);
    assert_eq!(site.open(), "Critical");
    assert_eq!(site.browser.text("h3"), format!("{name}|fra1"));
    assert!(site.browser.text(".address").contains(&output) && site.browser.text("#outages").contains(&name));
    assert_eq!(site.browser.each("main img", "it.src"), json!([]));
}

#[test]
fn the_page_says_why_it_has_no_current_data() {
    let mut cluster = Cluster::start(1);
    let Some(mut site) = Site::start(&cluster.folder) else { return };
    site.browser
        .call("Page.navigate", json!({ "url": format!("http://admin:secret@{}/picored/", site.addr) }));
    wait_for("the page before cron's first run", SOON, || {
        site.browser.text("main").contains("files are missing")
    });

    cluster.write_status();
    fs::remove_file(cluster.status_path()).expect("own file");
    assert_eq!(site.open(), "status.json is missing");
    for broken in ["", "{\"written\":1", "{}", "null"] {
        fs::write(cluster.status_path(), broken).expect("own folder");
        assert_eq!(site.open(), "status.json is broken", "{broken}");
    }
    cluster.wait_for_states("up", Cluster::write_status);
    assert_eq!(site.open(), "All is well");

    cluster.nodes[0].kill();
    cluster.write_status();
    assert_eq!(site.open(), "picored is not running");

    let done = cluster.run_script(Command::new("sh"), "/missing/picored");
    assert!(!done.status.success() && text(&done).contains("/missing/picored"), "{}", text(&done));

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
fn an_unchanged_file_is_replaced_only_after_ten_minutes_and_then_whole() {
    let cluster = Cluster::start(1);
    cluster.wait_for_states("up", Cluster::write_status);
    for shell in shells() {
        let before = inode(&cluster.status_path());
        let replaced = [590, 610].map(|age| {
            let file = fs::File::open(cluster.status_path()).expect("a file");
            file.set_modified(SystemTime::now() - Duration::from_secs(age)).expect("own file");
            let mut strict = shell.command();
            strict.args(["-c", "umask 077; . \"$0\""]);
            let done = cluster.run_script(strict, picored());
            assert_eq!((done.status.code(), text(&done).as_str()), (Some(0), ""), "{}", shell.name);
            inode(&cluster.status_path()) != before
        });
        assert_eq!(replaced, [false, true]);
        assert_eq!(fs::metadata(cluster.status_path()).expect("a file").permissions().mode() & 0o777, 0o644);
        assert_eq!(fs::read_dir(cluster.folder.file("picored")).expect("a folder").count(), 5);
    }
}
