//! Tests how handler output and alerts reach the operator.

use std::time::Duration;

use serde_json::{Value, json};

use crate::support::{Daemon, Folder, free_addr, wait_for, wait_for_quiet};

const SOON: Duration = Duration::from_secs(30);

/// Returns an app that is up while `file` exists.
fn app(file: &std::path::Path) -> Value {
    json!({ "interval": "200ms", "timeout": "200ms", "rise": 1, "fall": 1, "grace": "0s", "hold_up": "0s",
            "checks": [{ "exec": ["/usr/bin/test", "-e", file] }] })
}

fn events(daemon: &Daemon) -> String {
    String::from_utf8_lossy(&daemon.run(&["events"]).stdout).into_owned()
}

/// The log must show when a run deleted a manually created record.
#[test]
fn the_last_output_of_a_run_is_logged_without_secrets() {
    let folder = Folder::new();
    let script = "#!/bin/sh\necho looks\necho \"www: removed AAAA 2001:db8::1 with $TOKEN\"\n";
    let handler = folder.script("handler", script);
    let secrets = folder.file("env");
    std::fs::write(&secrets, "TOKEN=c0rrect-horse\n").expect("own folder");
    std::fs::set_permissions(&secrets, std::os::unix::fs::PermissionsExt::from_mode(0o600))
        .expect("own file");
    let mut daemon = Daemon::new(
        "n1",
        json!({
            "apps": { "web": app(&handler) },
            "handlers": { "dns": { "run": [handler], "env_file": secrets, "debounce": "0s" } },
        }),
    );
    daemon.start();
    wait_for("the run", SOON, || events(&daemon).contains("dns for web succeeded after"));
    for said in [events(&daemon), daemon.log()] {
        assert!(said.contains("s: www: removed AAAA 2001:db8::1 with "), "{said}");
        assert!(!said.contains("c0rrect-horse") && !said.contains("looks"), "{said}");
    }
}

/// The survivor reports its peer's failure and then its own app's failure. When it leaves, it warns that its
/// address is still published.
#[test]
fn the_last_of_two_servers_reports_failures_and_its_remaining_address() {
    let folder = Folder::new();
    let mail = folder.script("mail", "#!/bin/sh\necho \"$PICORED_EVENT $PICORED_NODE\" >>\"$1\"\n");
    let (mails, web) = (folder.file("mails"), folder.script("web", ""));
    let addrs = [free_addr(), free_addr()];
    let join = addrs.map(|addr| addr.to_string());
    let mut nodes = [0, 1].map(|i| {
        let extra = json!({
            "join": join, "publish": [format!("192.0.2.{}", i + 1)], "apps": { "web": app(&web) },
            "handlers": {
                "dns": { "run": ["/bin/true"], "debounce": "0s", "min_interval": "0s" },
                "mail": { "run": [mail, mails], "mode": "event", "quorum": "off", "events": ["node-failed", "app-down"] },
            },
        });
        Daemon::at(&format!("n{}", i + 1), addrs[i], extra)
    });
    nodes.iter_mut().for_each(Daemon::start);
    let both = "192.0.2.1,192.0.2.2";
    wait_for("both to be published", SOON, || {
        nodes.iter().any(|node| {
            let log = node.log();
            log.lines().any(|line| line.contains("handler-started") && line.contains(both))
                && log.contains("dns for web succeeded")
        })
    });
    // Let the peer learn the result of the last run before the kill.
    wait_for_quiet(&nodes);
    let [mut n1, mut n2] = nodes;
    n2.kill();
    wait_for("a mail that n2 died", SOON, || folder.read("mails").contains("node-failed n2"));
    std::fs::remove_file(&web).expect("own folder");
    wait_for("a mail about its own app", SOON, || folder.read("mails").contains("app-down n1"));
    let left = n1.run(&["leave"]);
    let said = String::from_utf8_lossy(&left.stdout).into_owned();
    assert!(said.contains("192.0.2.1 is still published by dns for web"), "{left:?}");
    assert_eq!(left.status.code(), Some(1));
    assert_eq!(n1.wait(SOON), Some(0));
}
