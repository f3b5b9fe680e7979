//! `doctor`, and what else tells the operator of a mistake before it matters.

use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt as _;
use std::time::Duration;

use serde_json::{Value, json};

use crate::support::{Daemon, Folder, code, free_addr, text, wait_for};
use crate::web::Web;

const SOON: Duration = Duration::from_secs(30);

fn lines<'a>(said: &'a str, start: &str) -> Vec<&'a str> {
    said.lines().filter(|line| line.starts_with(start)).collect()
}

#[test]
fn doctor_tries_everything_without_a_daemon_but_no_handler_that_might_make_changes() {
    let (folder, web) = (Folder::new(), TcpListener::bind("127.0.0.1:0").expect("a port"));
    let script =
        folder.script("own", "#!/bin/sh\necho \"$PICORED_DRY_RUN $PICORED_UP_ADDRS\" | tee -a \"$1\"\n");
    let (own, peer) = (free_addr(), free_addr());
    let daemon = Daemon::at(
        "n1",
        own,
        json!({
            "nodes": { "n1": { "publish": ["192.0.2.1"], "bind": own }, "n2": { "publish": ["127.0.0.2"], "bind": peer } },
            "apps": {
                "web": { "checks": [{ "tcp": web.local_addr().expect("an address") }] },
                "db": { "checks": [{ "http": format!("http://{}/", free_addr()) }], "verify": "off" },
            },
            "handlers": {
                "mail": { "run": [script, folder.file("untested")], "apps": ["web"] },
                "tested": { "run": [script, folder.file("tested")], "apps": ["web"], "retest": "1d" },
            },
            "safety": { "witness": [format!("tcp://{}", free_addr())] },
        }),
    );
    let output = daemon.run(&["doctor"]);
    let said = text(&output);
    let failed = lines(&said, "FAIL");
    assert!(failed.len() == 2 && failed[0].contains("check db") && failed[1].contains("witness"), "{said}");
    assert!(failed.iter().all(|line| line.ends_with("connection refused")) && code(&output) == 1, "{said}");
    assert!(said.contains("handler tested  for web: 1 127.0.0.2 192.0.2.1\n"), "{said}");
    assert!(lines(&said, "note  handler mail").len() == 1 && !folder.file("untested").exists(), "{said}");
    assert_eq!(lines(&said, "note  port n2").len(), 1, "nothing listens there yet: {said}");
    assert!(lines(&said, "note  verify n2").concat().contains("removed although web is healthy"), "{said}");
    for page in ["\"outside\"", "\"version\"", "hand-over.md"] {
        let notes = lines(&said, "note  protection");
        assert_eq!(notes.iter().filter(|line| line.contains(page)).count(), 1, "{said}");
    }
    assert!(!daemon.folder.file("state").exists(), "it has changed nothing");
}

#[test]
fn doctor_blames_no_firewall_for_a_peer_that_answers_with_an_error() {
    let (web, own) = (Web::start(), free_addr());
    web.set_up(false);
    let file = json!({
        "nodes": { "n1": { "publish": ["192.0.2.1"], "bind": own }, "n2": { "publish": ["127.0.0.1"], "bind": free_addr() } },
        "apps": { "web": { "checks": [{ "http": web.url() }] } },
    });
    let said = text(&Daemon::at("n1", own, file).run(&["doctor"]));

    let line = said.lines().find(|line| line.contains("verify n2")).unwrap_or_default();
    assert!(line.contains("http 503") && line.contains("run `picored doctor` on n2"), "{said}");
    assert!(!line.contains("firewall"), "{said}");
}

#[test]
fn doctor_proposes_only_a_text_that_the_check_would_find() {
    let whole = Web::with_page("<html>Welcome</html>".into());
    let long = Web::with_page(format!("<html>{}</html>", "x".repeat(70_000)));
    let open = Web::with_page("<html>Welcome".into());
    let apps = json!({
        "open": { "checks": [{ "http": open.url() }] },
        "whole": { "checks": [{ "http": whole.url() }] },
        "long": { "checks": [{ "http": long.url() }] },
        "strict": { "checks": [{ "http": long.url() }, { "http": whole.url(), "body_contains": "Welcome" }] },
        "port": { "checks": [{ "tcp": whole.addr }] },
    });
    let said = text(&Daemon::new("n1", json!({ "apps": apps })).run(&["doctor"]));

    let note = |app: &str| lines(&said, &format!("note  page {app}")).concat();
    assert!(note("whole").contains(r#""body_contains": "</html>""#), "{said}");
    assert!(note("long").contains(r#""body_contains": "</html>""#), "{said}");
    assert!(note("open").contains("body_contains") && !note("open").contains("</html>"), "{said}");
    assert_eq!([note("strict"), note("port")], ["", ""]);
}

fn pair(mut handler: impl FnMut(usize) -> Value) -> [Daemon; 2] {
    let addrs = [free_addr(), free_addr()];
    [0, 1].map(|index| {
        let extra = json!({
            "join": addrs, "publish": [format!("192.0.2.{}", index + 1)], "keys": ["MDEyMzQ1Njc4OWFiY2RlZg=="],
            "apps": { "web": { "checks": [{ "exec": ["/bin/true"] }], "verify": "off", "interval": "200ms", "timeout": "200ms" } },
            "handlers": { "dns": handler(index) },
        });
        let mut daemon = Daemon::at(&format!("n{}", index + 1), addrs[index], extra);
        daemon.start();
        daemon
    })
}

#[test]
fn status_names_a_file_that_differs_and_no_hash_of_a_secret_is_announced() {
    let folder = Folder::new();
    let secrets = |index: usize| {
        let file = folder.write(&format!("{index}.env"), &format!("TOKEN=secret-{index}\n"));
        std::fs::set_permissions(&file, std::fs::Permissions::from_mode(0o600)).expect("own file");
        file
    };
    let env =
        [json!({ "DNS_NAME": "b.test A.test.", "DNS_TTL": "60" }), json!({ "DNS_NAME": "a.test b.test" })];
    let nodes = pair(
        |index| json!({ "run": ["/bin/echo", "a.test: changed"], "env": env[index], "env_file": secrets(index) }),
    );
    wait_for("all to be well", SOON, || {
        nodes.iter().all(|node| {
            code(&node.run(&["status"])) == 0 && text(&node.run(&["why"])).contains("a.test: changed")
        })
    });
    assert!(
        nodes[0].tag("n1", "t.file").contains("n/dns/")
            && nodes[0].tag("n1", "t.file") == nodes[0].tag("n2", "t.file")
    );
    let status = text(&nodes[0].run(&["status", "-v"]));
    let row = |name| lines(&status, name).concat().split_whitespace().collect::<Vec<_>>().join(" ");
    assert_eq!(row("n2 "), "n2 alive web up yes yes (not tested)", "{status}");
    let ping = text(&nodes[0].run(&["doctor"]));
    assert!(ping.contains("answers over TCP and UDP"), "{ping}");

    let mut file: Value = serde_json::from_str(&nodes[1].folder.read("picored.json")).expect("JSON");
    file["handlers"]["dns"]["env"]["DNS_TYPES"] = "A".into();
    file["apps"]["web"]["min_up"] = 2.into();
    nodes[1].configure(&file);
    assert_eq!(code(&nodes[1].run(&["reload"])), 0);
    wait_for("both to say so", SOON, || {
        nodes.iter().map(|node| node.status()["problems"].to_string()).all(|problems| {
            [
                "n1",
                "n2",
                "the handler dns is configured differently",
                "(DNS_NAME",
                "the app web is",
                "(min_up",
            ]
            .iter()
            .all(|it| problems.contains(it))
        })
    });
}

#[test]
fn no_command_prints_a_password() {
    let url = "https://me:s3same@www.example.com/?token=s3same";
    let folder = Folder::new();
    let script = folder.script("says", "#!/bin/sh\necho \"$1 $DB_PASSWORD\"\nexit 1\n");
    let mut daemon = Daemon::new(
        "n1",
        json!({
            "apps": { "web": { "checks": [{ "exec": [script, url, "--password", "s3same"] }], "grace": "0s", "fall": 1 } },
            "handlers": { "h": { "run": [script, url], "mode": "event", "retest": "1d", "env": { "DB_PASSWORD": "s3same", "URL": url } } },
        }),
    );
    daemon.start();
    wait_for("a failed run", SOON, || daemon.log().contains("event=handler-failed"));
    let commands = [
        "status -v",
        "status -v --json",
        "why",
        "members --json",
        "events",
        "check-config",
        "check-config --show",
        "test-handler h",
        "doctor",
    ];
    let said: String = commands.map(|it| text(&daemon.run(&it.split(' ').collect::<Vec<_>>()))).concat();
    daemon.configure(
        &json!({ "apps": { "web": { "checks": [{ "http": url }] } }, "safety": { "witness": [url] } }),
    );
    let all = said + &daemon.log() + &text(&daemon.run(&["check-config"]));
    assert!(all.contains("me:********@") && !all.contains("s3same"), "{all}");
}

#[test]
fn check_config_names_each_likely_mistake_once() {
    let daemon = Daemon::new(
        "n1",
        json!({
            "nodes": { "n1": { "publish": ["192.0.2.1", "2001:db8::1"] }, "n2": { "publish": ["192.0.2.2", "2001:db8::2"] } },
            "apps": { "web": { "checks": [{ "http": "http://127.0.0.1/" }, { "exec": ["/bin/true", "–status", "[a](https://a.test)"] }] } },
            "handlers": { "dns": { "run": [concat!(env!("CARGO_MANIFEST_DIR"), "/etc/handlers/nsupdate")],
                                   "env": { "DNS_NAME": "a.test\u{a0}b.test" } } },
            "safety": { "witness": ["tcp://[2001:db8::2]:53"] },
        }),
    );
    let said = text(&daemon.run(&["check-config"]));
    for note in [
        "is a server of this cluster",
        "no particular site",
        "typographic dash",
        "Markdown link",
        "no-break space",
        "dns.retest",
    ] {
        assert_eq!(said.matches(note).count(), 1, "{note}: {said}");
    }
}

/// The entry is this machine's host name with a domain, and in other letters.
#[test]
fn a_similar_host_name_takes_an_entry_only_if_its_address_or_its_state_confirms_that() {
    let host = std::fs::read_to_string("/proc/sys/kernel/hostname").expect("Linux has it");
    let entry =
        host.trim().split_once('.').map_or(format!("{}.example.net", host.trim()), |(name, _)| name.into());
    let daemon = Daemon::new("unused", json!({}));
    let is_taken = |addr: &str| {
        let state = daemon.folder.file("state.json");
        daemon.configure(
            &json!({ "insecure": true, "state": state, "nodes": { &entry: { "advertise": addr } } }),
        );
        !text(&daemon.run(&["check-config"])).contains("does not list this machine")
    };
    // Connecting a datagram socket sends nothing. Every machine has 127.0.0.1, so that confirms no entry.
    let socket = std::net::UdpSocket::bind("0.0.0.0:0").expect("a port is free");
    socket.connect("198.51.100.1:9").expect("this machine has a default route");
    let own = socket.local_addr().expect("it is bound").ip().to_string();
    assert_eq!([is_taken(&own), is_taken("127.0.0.1"), is_taken("203.0.113.1")], [true, false, false]);
    daemon.folder.write("state.json", &json!({ "v": 2, "node": entry }).to_string());
    assert!(is_taken("203.0.113.1"));
}

#[test]
fn a_name_that_no_server_has_is_a_warning() {
    let web =
        json!({ "checks": [{ "exec": ["/bin/true"] }], "verify": "off", "publish_max": 1, "prefer": ["N1"] });
    let mut daemon = Daemon::new("n1", json!({ "apps": { "web": web } }));
    daemon.start();
    wait_for("the warning", SOON, || {
        daemon.status()["problems"].to_string().contains("names N1, but no server has")
    });
}

#[test]
fn sync_names_what_it_may_remove_while_the_published_set_is_unknown() {
    let (own, absent) = (free_addr(), std::net::SocketAddr::from(([127, 0, 0, 9], free_addr().port())));
    let web = json!({ "checks": [{ "exec": ["/bin/true"] }], "verify": "off", "interval": "200ms", "timeout": "200ms" });
    let extra = json!({ "join": [own, absent], "safety": { "settle": "1s", "quorum": "off" },
                        "apps": { "web": web }, "handlers": { "dns": { "run": ["/bin/true"] } } });
    let mut daemon = Daemon::at("n1", own, extra);
    daemon.start();
    wait_for("the first run to wait", SOON, || {
        daemon.status()["problems"].to_string().contains("picored sync")
    });
    let said = text(&daemon.run(&["sync"]));
    assert!(said.contains("remove  any other address that is published, such as 127.0.0.9"), "{said}");
}
