//! `scripts/deploy` works whatever picored and the installer say to people. The server has only BusyBox.

use std::path::Path;

use serde_json::json;

use crate::machines::Net;
use crate::support::picored;

/// Runs a command, and rewords its output.
const REWORD: &str = r#"#!/bin/sh
said=$(mktemp)
"$@" >"$said"
code=$?
awk -f /srv/picored/tests/support/reword.awk "$said"
exit $code
"#;

/// The listener does not end by itself, and its first line is all that it prints.
const PICORED: &str = r#"#!/bin/sh
case $* in *--listen) printf '~'; exec /usr/local/bin/picored "$@" ;; esac
exec reword /usr/local/bin/picored "$@"
"#;

/// Runs the command on this machine. deploy's steps take the last picored that the installer's list has.
const SSH: &str = r#"#!/bin/sh
until [ "$1" = -- ]; do shift; done
shift 2
case $* in
umask*) reword sh -c "$*" && echo '- /reworded/bin/picored' >>/etc/picored/.installed ;;
*) sh -c "$*" ;;
esac
"#;

#[test]
fn deploy_shows_the_plan_and_restarts_when_needed_with_every_message_reworded() {
    let Some(mut net) = Net::new(&["ip", "nsenter", "busybox"]) else { return };
    net.add_small("n1", "192.0.2.11", &["install"]);
    let server = net.at("n1");
    server.show(Path::new(env!("CARGO_MANIFEST_DIR")), "/srv/picored");
    server.show(Path::new(picored()), "/srv/program");
    for (path, script) in [("/bin/reword", REWORD), ("/bin/ssh", SSH), ("/reworded/bin/picored", PICORED)] {
        server.write(path, script);
        server.run(&format!("chmod 755 {path}"));
    }
    server.run("crond");
    let deploy = |cluster: &str| {
        let config = json!({
            "cluster": cluster, "nodes": { "n1": { "publish": ["192.0.2.11"] } },
            "keys": ["AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8="], "safety": { "settle": "1s" },
            "apps": { "web": { "checks": "always_up" } },
            "handlers": { "dns": { "run": ["/bin/echo", "the plan"], "apps": ["web"], "retest": "1d", "debounce": "100ms" } },
        });
        server.write("/root/picored.json", &config.to_string());
        server.run(
            "/srv/picored/scripts/deploy --yes --prefix /usr/local --program /srv/program ~/picored.json",
        )
    };
    let said = deploy("first");
    assert!(said.contains("~N1__INSTALLED") && !said.contains("NEXT"), "{said}");
    assert!(said.contains("\n  ok    supervisor    ~CRON_STARTS_PICORED_AS_ROOT"), "{said}");
    assert!(said.contains("What would change:\n  dns ~FOR_WEB__THE_PLAN\n"), "{said}");

    // Another name for the cluster takes a restart.
    deploy("second");
    assert!(server.run("picored status --json").contains(r#""cluster":"second""#));
    let start = || server.run("picored events --json | grep '\"event\":\"started\"'");
    let before = start();
    deploy("second");
    assert_eq!(start(), before, "an unchanged file needs no restart");
}
