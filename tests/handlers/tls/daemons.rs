//! Daemons with `http` and `https` checks, and their probes of each other.

use std::fs;
use std::process::Command;
use std::sync::atomic::Ordering;
use std::time::Duration;

use serde_json::json;

use super::servers::{App, certificates, serve};
use crate::support::{Daemon, Folder, free_addr, free_port, picored, text, wait_for};

const SOON: Duration = Duration::from_secs(90);

#[test]
fn a_check_lets_the_application_finish_its_answer_but_does_not_wait_for_ever() {
    let server = App::start();
    let app = |path: &str| {
        let checks = json!([{ "http": format!("http://localhost:{}/{path}", server.port) }]);
        // The timeout is shorter than the usual wait for the rest of an answer.
        json!({ "checks": checks, "interval": "1s", "timeout": "900ms", "grace": "0s", "hold_up": "0s", "fall": 1 })
    };
    let apps = json!({ "pieces": app("pieces"), "endless": app("endless"), "cut": app("cut") });
    let mut node = Daemon::new("n1", json!({ "apps": apps }));
    node.start();
    wait_for("the verdicts", SOON, || {
        ["pieces", "endless", "cut"].map(|app| node.tag("n1", &format!("a.{app}"))) == ["up", "up", "down"]
            && node.tag("n1", "w.cut").contains("body ended early")
    });
    let [whole, failed] = server.written.each_ref().map(|count| count.load(Ordering::SeqCst));
    assert!(whole > failed, "{whole} answers were written, and {failed} failed");
}

/// n3's picored dies, and its site goes on to fail in each way. The others have an `https` check and no `verify`.
#[test]
fn a_server_without_its_picored_stays_only_while_a_visitor_gets_the_site() {
    let Some(folder) = certificates("nginx") else { return };
    let (home, port) = (folder.path.display(), free_port());
    let site = |n: usize| {
        format!(
            "server {{ listen 127.0.0.{n}:{port} ssl; ssl_certificate {home}/n{n}.$pem; ssl_certificate_key {home}/ec.key;
             if (-f {home}/n{n}.broken) {{ return 502; }} return 200; }}"
        )
    };
    // A certificate whose name has a variable is read for each connection.
    let sites = format!("map $pid $pem {{ default pem; }} {}", [1, 2, 3].map(site).concat());
    let install = |n: usize, name: &str| folder.write(&format!("n{n}.pem"), &folder.read(name));
    (1..=3).for_each(|n| drop(install(n, "ec.pem")));
    let _nginx = serve("nginx", &folder, &sites);
    let bin = Programs::new();
    let script = bin.0.script("dns", "#!/bin/sh\necho \"$PICORED_UP_NODES\" >\"$1\"\n");
    let addrs = [(); 3].map(|()| free_addr());
    let mut nodes = [1, 2, 3].map(|n| {
        let check = json!({
            "https": format!("https://www.example.com:{port}/"),
            "address": format!("127.0.0.{n}"),
            "ca_file": folder.file("ca.crt"),
        });
        let config = json!({
            "join": addrs, "publish": [format!("127.0.0.{n}")],
            "apps": { "web": { "checks": [check], "interval": "1s", "fall": 5, "hold_up": "0s" } },
            "handlers": { "dns": { "run": [script, folder.file("published")], "debounce": "0s", "min_interval": "1s" } },
        });
        Daemon::at(&format!("n{n}"), addrs[n - 1], config)
    });
    let published = |nodes: &str| wait_for(nodes, SOON, || folder.read("published").trim() == nodes);
    nodes.iter_mut().for_each(|node| node.start_as(Command::new(bin.0.file("picored"))));
    published("n1 n2 n3");
    let stranger = || drop(install(3, "other.pem"));
    let broken = || drop(folder.write("n3.broken", ""));
    for fault in [&stranger as &dyn Fn(), &broken] {
        nodes[2].kill();
        fault();
        published("n1 n2");
        install(3, "ec.pem");
        drop(fs::remove_file(folder.file("n3.broken")));
        nodes[2].start_as(Command::new(bin.0.file("picored")));
        published("n1 n2 n3");
    }
    // Without the CA's file, nobody can tell a stranger from the site. The open port keeps it.
    fs::remove_file(folder.file("ca.crt")).expect("own file");
    nodes[2].kill();
    stranger();
    let why = || text(&nodes[0].run(&["why", "web"]));
    wait_for("n3 to be kept", SOON, || {
        nodes[0].member_state("n3") == "failed" && why().contains("n3 failed but still serves")
    });
    assert_eq!(folder.read("published").trim(), "n1 n2 n3", "{}", why());
}

/// nginx listens only at the servers' own addresses, behind a load balancer, and wants a token.
#[test]
fn checks_and_probes_get_into_a_demanding_site_and_tell_of_its_limit_and_its_certificate() {
    let Some(folder) = certificates("nginx") else { return };
    let (home, plain, port) = (folder.path.display(), free_port(), free_port());
    let listen = |n| {
        format!("listen 127.0.0.{n}:{plain} proxy_protocol; listen 127.0.0.{n}:{port} ssl proxy_protocol;")
    };
    let site = format!(
        "server {{ {} ssl_certificate {home}/soon.pem; ssl_certificate_key {home}/ec.key;
         if ($http_x_token != s3same) {{ return 403; }} if ($http_user_agent != own) {{ return 403; }}
         if ($proxy_protocol_addr != $remote_addr) {{ return 400; }}
         location /limited {{ return 429; }} location / {{ return 200 OK; }} }}",
        [2, 3].map(listen).concat()
    );
    let _nginx = serve("nginx", &folder, &site);
    let app = |mut check: serde_json::Value| {
        check["headers"] = json!({ "X-Token": "s3same", "user-agent": "own" });
        check["proxy_protocol"] = json!(true);
        check["body_contains"] = json!("OK");
        json!({ "checks": [check], "interval": "5s", "grace": "0s", "fall": 1, "rise": 1 })
    };
    let url = format!("https://www.example.com:{port}/limited");
    let apps = json!({
        "plain": app(json!({ "http": format!("http://{{addr}}:{plain}/") })),
        "strict": app(json!({ "http": format!("http://{{addr}}:{plain}/limited"), "status": [200] })),
        "tls": app(json!({ "https": url, "address": "{addr}", "ca_file": folder.file("ca.crt") })),
    });
    let own = free_addr();
    let nodes = json!({ "n1": { "publish": ["127.0.0.2"], "bind": own }, "n2": { "publish": ["127.0.0.3"], "bind": free_addr() } });
    let mut node = Daemon::at("n1", own, json!({ "nodes": nodes, "apps": apps }));
    node.start();
    wait_for("the verdicts", SOON, || {
        ["a.plain", "a.strict", "a.tls"].map(|tag| node.tag("n1", tag)) == ["up", "down", "up"]
    });
    let status = node.status();
    assert!(
        status["apps"][2]["certificate_days"] == 5
            && status["apps"][2]["summary"].to_string().contains("429"),
        "{status}"
    );
    assert!(status["problems"].to_string().contains("tls: the certificate on n1 has 5d"), "{status}");
    let commands =
        ["status --prometheus", "doctor", "status -v --json", "members --json", "check-config --show"];
    let said =
        commands.map(|command| text(&node.run(&Vec::from_iter(command.split(' '))))).concat() + &node.log();
    for part in [
        "picored_app_certificate_days{app=\"tls\"} 5",
        &format!("127.0.0.3:{plain}/: http 200"),
        &format!("127.0.0.3:{port}: WARNING"),
    ] {
        assert!(said.contains(part) && !said.contains("s3same"), "{part}: {said}");
    }
}

#[test]
fn behind_nat_a_check_of_the_own_address_uses_localhost() {
    let server = App::start();
    let checks = json!([{ "http": format!("http://{{addr}}:{}/pieces", server.port) }]);
    let mut node =
        Daemon::new("n1", json!({ "publish": ["192.0.2.1"], "apps": { "web": { "checks": checks } } }));
    node.start();
    wait_for("a pass", SOON, || node.tag("n1", "a.web") == "up");
}

/// The program alone in a folder.
struct Programs(Folder);

impl Programs {
    fn new() -> Self {
        let folder = Folder::new();
        fs::hard_link(picored(), folder.file("picored")).expect("both are in the build's folder");
        Self(folder)
    }
}
