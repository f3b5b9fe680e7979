//! `scripts/deploy` works whatever picored and the installer say to people. The server has only BusyBox and
//! dropbear.

use std::path::Path;

use serde_json::json;

use crate::machines::{Net, wait_for};
use crate::support::picored;

/// Runs a command, and rewords its output.
const REWORD: &str = r#"#!/bin/sh
said=$(mktemp)
"$@" >"$said"
code=$?
awk -f /srv/picored/tests/support/reword.awk "$said"
exit $code
"#;

/// Stands in for the program. The listener does not end by itself, and its first line is all that it prints.
const PICORED: &str = r#"#!/bin/sh
case $* in
*--listen) printf '~'; exec /srv/program "$@" ;;
__list* | __setup*) exec /srv/program "$@" ;;
esac
exec reword /srv/program "$@"
"#;

#[test]
fn deploy_shows_the_plan_and_restarts_when_needed_with_every_message_reworded() {
    let Some(mut net) = Net::new(&["ip", "nsenter", "busybox", "dropbear", "ssh", "python3"]) else { return };
    net.add("desk", "192.0.2.1");
    net.add_small("n1", "192.0.2.11", &["dropbear", "dropbearkey"]);
    net.trust("desk", "192.0.2.11 n1");
    let (desk, server) = (net.at("desk"), net.at("n1"));
    for machine in [desk, server] {
        machine.show(Path::new(env!("CARGO_MANIFEST_DIR")), "/srv/picored");
        machine.show(Path::new(picored()), "/srv/program");
    }
    for (machine, path, script) in [(server, "/bin/reword", REWORD), (desk, "~/reworded", PICORED)] {
        machine.write(path, script);
        machine.run(&format!("chmod 755 {path}"));
    }
    desk.run("mkdir ~/sources; cp -R /srv/picored/scripts /srv/picored/etc /srv/picored/LICENSE-* ~/sources");
    desk.run("sed -i '/^say()/s/; }$/ | reword cat&/' ~/sources/scripts/lib/install-here");
    server.run("sed -i 's|^root:.*|root:x:0:0:root:/root:/bin/sh|' /etc/passwd; mkdir -p /etc/dropbear && dropbear -R");
    wait_for("dropbear", || desk.try_run("ssh n1 true").then_some(()));
    server.run("crond");
    let deploy = |cluster: &str| {
        let config = json!({
            "cluster": cluster, "nodes": { "n1": { "publish": ["192.0.2.11"] } },
            "keys": ["AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8="], "safety": { "settle": "1s" },
            "apps": { "web": { "checks": "always_up" } },
            "handlers": { "dns": { "run": ["/bin/echo", "the plan"], "apps": ["web"], "retest": "1d", "debounce": "100ms" } },
        });
        desk.write("~/picored.json", &config.to_string());
        desk.run("cd; sources/scripts/deploy --yes --program reworded picored.json")
    };
    let said = deploy("first");
    assert!(said.contains("~N1__INSTALLED") && !said.contains("NEXT"), "{said}");
    assert!(said.contains("  note  n1: file: ~"), "{said}");
    assert!(said.contains("What would change:\n  add the site web\n"), "{said}");
    assert!(said.contains("among 192.0.2.11\n  dns ~FOR_WEB__THE_PLAN\n"), "{said}");

    // Another name for the cluster takes a restart.
    deploy("second");
    assert!(server.run("picored status --json").contains(r#""cluster":"second""#));
    let start = || server.run("picored events --json | grep '\"event\":\"started\"'");
    let before = start();
    deploy("second");
    assert_eq!(start(), before, "an unchanged file needs no restart");
}
