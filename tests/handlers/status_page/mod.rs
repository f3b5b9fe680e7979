//! Tests the history of uptime and its page with real daemons, nginx and Chromium.

mod browser;
mod cron;
mod manual;
mod past;
mod picture;
mod reworded;
mod site;
mod upgrade;

use std::fs;
use std::process::Stdio;

use serde_json::{Value, json};

use crate::support::{Folder, Server, bind, free_addr, run, skip, text, wait_for, which};
use site::{Cluster, SOON, Site};

/// A handler publishes `web`, so it is a site.
fn with_site(count: usize, env: &Value) -> Cluster {
    let cluster = Cluster::start_with(count, |_, config| {
        let handler = json!({ "run": ["/bin/true"], "debounce": "300ms", "min_interval": "1s", "env": env });
        config["handlers"] = json!({ "dns": handler });
        config["apps"]["secret"] = json!({ "checks": "always_up" });
        config["handlers"]["dns"]["apps"] = json!(["web"]);
    });
    cluster.wait_until_well();
    cluster
}

#[test]
fn a_server_that_was_dead_or_is_reinstalled_tells_what_the_others_tell() {
    let mut cluster = with_site(3, &json!({ "DNS_TTL": "5" }));
    wait_for("some history", SOON, || {
        let uptime = cluster.uptime(0);
        uptime["apps"][1]["since"].as_u64().is_some_and(|since| Some(since + 3) < uptime["now"].as_u64())
    });
    cluster.nodes[2].kill();
    wait_for("its removal", SOON, || {
        cluster.nodes[0].ask("why web").expect("a reply")["apps"][0]["addresses"][2]["shown"] == false
    });
    cluster.nodes[2].start();
    cluster.wait_until_well();
    let outages = |cluster: &Cluster| [0, 1, 2].map(|index| cluster.uptime(index)["outages"].take());
    wait_for(
        "all to agree",
        SOON,
        || matches!(outages(&cluster), [a, b, c] if a == b && b == c && a[0]["ongoing"] == false),
    );
    let [told, ..] = outages(&cluster);
    assert_eq!(
        [&told[0]["node"], &told[0]["state"], &told[1]],
        [&json!("par1"), &json!("failed"), &Value::Null]
    );
    assert!(told[0]["lost_ms"].as_u64() > Some(0), "{told}");

    assert!(cluster.nodes[1].run(&["stop"]).status.success());
    assert_eq!(cluster.uptime(1)["outages"][0]["node"], "par1", "the command works without a daemon");
    fs::remove_dir_all(cluster.nodes[1].folder.file("state")).expect("own folder");
    assert!(text(&cluster.nodes[1].run(&["uptime"])).starts_with("There is no history yet"));
    cluster.nodes[1].start();
    wait_for("the history", SOON, || matches!(outages(&cluster), [a, b, _] if a == b));

    let said = text(&cluster.nodes[1].run(&["uptime"]));
    assert!(said.lines().all(|line| line.len() <= 80) && said.contains("  par1  "), "{said}");
    let metrics = text(&cluster.nodes[1].run(&["status", "--prometheus"]));
    let value = |name: &str| -> f64 {
        let start = format!("picored_{name}{{app=\"web\",period=\"30d\"}} ");
        metrics.lines().find_map(|line| line.strip_prefix(&start)?.parse().ok()).expect(&metrics)
    };
    assert!(value("site_lost_seconds") * 1000.0 >= told[0]["lost_ms"].as_f64().expect("a number") - 1.0);
    assert!(value("site_uptime_ratio") < 1.0 && value("average_server_uptime_ratio") < 1.0);
}

#[test]
fn the_ttl_is_the_one_that_the_name_server_answers() {
    if which("named").is_none() {
        return skip("named is not installed; scripts/dev/setup does it");
    }
    let (folder, addr) = (Folder::new(), free_addr());
    folder
        .write("zone", "$TTL 300\n@ SOA ns root 1 60 60 600 60\n@ NS ns\nns A 127.0.0.1\nwww A 192.0.2.1\n");
    let mut named = bind::command(&folder, addr, r#"zone "example.test" { type primary; file "zone"; };"#);
    let _named = Server(named.stderr(Stdio::null()).spawn().expect("named starts"));
    let (host, port) = (addr.ip().to_string(), addr.port().to_string());
    let dig = ["+short", "+time=1", "-p", &port, &format!("@{host}"), "www.example.test"];
    wait_for("BIND to answer", SOON, || {
        run(std::process::Command::new("dig").args(dig)).1.contains("192.0.2.1")
    });
    let env = json!({ "DNS_NAME": "www.example.test", "DNS_SERVER": host, "DNS_PORT": port, "DNS_TTL": "1" });
    let cluster = with_site(2, &env);
    cluster.fail_check(1, "");
    // With a TTL of 1 s, the loss would end with the removal.
    wait_for("half of the visitors to lose 16 s", SOON, || {
        cluster.uptime(0)["outages"][0]["lost_ms"].as_u64() > Some(8_000)
    });
    let file = cluster.nodes[0].folder.read("state/state.json.history");
    assert!(file.contains(" 2 300 "), "{file}");
}

#[test]
fn the_public_page_shows_only_the_names_that_were_chosen() {
    let cluster = with_site(2, &json!({}));
    let Some(mut site) = Site::start(&cluster.folder) else { return };
    fs::remove_dir_all(cluster.folder.file("picored")).expect("own folder");
    cluster.set_page(&[]);
    cluster.wait_for_states("up|up|up", |_| ());
    wait_for("the page", SOON, || cluster.folder.file("picored/index.html").exists());
    assert_eq!(site.open(), "All is well");
    assert_eq!(site.table()[..3], ["100 %|100 %|100 %", "100 %|100 %|100 %", "0 %|0 %|0 %"]);

    cluster.fail_check(1, "the database is on fire");
    cluster.wait_for_states("up|up|down", |_| ());
    assert_eq!(site.open(), "Running on fewer servers");
    assert_eq!(site.browser.text(".app h2, .app h3"), "Site 1|Server 1|Server 2");
    assert!(site.browser.text("#outages li").contains("Server 2 was down for"));
    let file = cluster.folder.read("picored/status.json");
    for private in ["fra1", "nyc1", "web", "secret", "192.0.2", "127.0", "fire", "dns"] {
        assert!(!file.contains(private), "{private}: {file}");
    }
    assert_eq!(fs::read_dir(cluster.folder.file("picored")).expect("a folder").count(), 5);

    cluster.set_page(&["apps", "servers"]);
    cluster.wait_for_states("up|up|up|up|down", |_| ());
    site.open();
    assert_eq!(site.browser.text(".app h2, .app h3"), "web|fra1|nyc1|secret|fra1|nyc1");
    let file = cluster.folder.read("picored/status.json");
    assert!(!file.contains("192.0.2") && !file.contains("fire"), "{file}");

    let refusal = cluster.run_script(std::process::Command::new("sh"), crate::support::picored());
    assert!(text(&refusal).contains("remove this cron line") && !refusal.status.success());
}

#[test]
fn a_dead_site_is_down_and_what_is_removed_leaves_both_pages() {
    let mut cluster = with_site(2, &json!({}));
    cluster.set_page(&["apps", "servers"]);
    cluster.wait_for_states("up|up|up|up|up", |_| ());
    cluster.fail_check(0, "");
    cluster.fail_check(1, "");
    cluster.wait_for_states("up|up|down|down|down", |_| ());
    let incidents = cluster.written()["report"]["incidents"].take();
    assert!(incidents[0]["node"] == "" && incidents[1].is_null(), "{incidents}");

    cluster.nodes[1].kill();
    cluster.reload(|config| {
        config["members"] = json!(["fra1"]);
        config["apps"].as_object_mut().expect("an object").remove("secret");
    });
    let is_gone = |file: &str| {
        let page: Value = serde_json::from_str(&cluster.folder.read(file)).expect("JSON");
        let shown = format!("{}{}", page["rows"], page["report"]);
        shown.contains("fra1") && !shown.contains("nyc1") && !shown.contains("secret")
    };
    wait_for("the app and the server to go", SOON, || is_gone("picored/status.json"));

    cluster.nodes[0].run(&["uptime", "--page", &cluster.folder.path.to_string_lossy()]);
    assert!(is_gone("status.json"));
    assert!(cluster.nodes[0].folder.read("state/state.json.history").contains("secret\tnyc1"));
}

#[test]
fn the_page_replaces_no_file_of_somebody_else() {
    for name in ["index.html", "status.json"] {
        let cluster = Cluster::start(1);
        drop(fs::remove_file(cluster.folder.file("picored/index.html")));
        cluster.folder.write(&format!("picored/{name}"), "the operator's own");
        cluster.set_page(&[]);
        wait_for("a problem", SOON, || {
            cluster.nodes[0].status()["problems"].to_string().contains("a folder of its own")
        });
        assert_eq!(cluster.folder.read(&format!("picored/{name}")), "the operator's own");
        assert_eq!(fs::read_dir(cluster.folder.file("picored")).expect("a folder").count(), 1);
    }
}

#[test]
fn a_stop_writes_the_history_and_a_damaged_file_keeps_its_whole_lines() {
    let mut cluster = Cluster::start(1);
    cluster.fail_check(0, "");
    wait_for("the outage to last", SOON, || cluster.uptime(0)["outages"][0]["secs"].as_u64() > Some(1));
    let before = cluster.uptime(0)["outages"][0].take();
    assert!(cluster.nodes[0].run(&["stop"]).status.success());
    let written = cluster.uptime(0)["outages"][0].take();
    assert!(written["began"] == before["began"] && written["secs"].as_u64() >= before["secs"].as_u64());

    let folder = &cluster.nodes[0].folder;
    let damaged = format!("\0\0\0\n{}web\tnyc1\t0\t\t17", folder.read("state/state.json.history"));
    folder.write("state/state.json.history", &damaged);
    cluster.nodes[0].start();
    wait_for("the warning", SOON, || cluster.nodes[0].log().contains("event=history-failed"));
    assert_eq!(cluster.nodes[0].folder.read("state/state.json.history.damaged"), damaged);
    let outages = cluster.uptime(0)["outages"].take();
    assert!(
        outages.as_array().is_some_and(|all| all.iter().any(|it| it["began"] == before["began"])),
        "{outages}"
    );
}
