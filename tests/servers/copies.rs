//! The setting `version`, with a file and with a page.

use std::time::Duration;

use serde_json::json;

use crate::machines::{Machine, wait_for, wait_up_to};
use crate::site::{ADDRESSES, FILTER, NODES, THREE, deploy, dns, edit, init, with_bind};

const SERVE_FILES: &str = "mkdir -p /var/site; echo old >/var/site/version; chmod -R a+rX /var/site
    sed -i 's|location / {|location /version { root /var/site; } &|' /etc/nginx/nginx.conf";

#[test]
fn no_visitor_gets_the_old_version_from_a_server_that_was_off_during_an_rsync() {
    let Some(net) = with_bind(THREE, "") else { return };
    let [desk, fra1, nyc1, par1] = ["desk", "fra1", "nyc1", "par1"].map(|name| net.at(name));
    for server in [fra1, nyc1, par1] {
        server.run(SERVE_FILES);
        server.reload("nginx");
    }
    init(desk, "www.example.com", NODES);
    edit(desk, |file| {
        let apps = &mut file["apps"];
        apps["web"]["interval"] = json!("2s");
        apps["web"]["hold_up"] = json!("0s");
        apps["web"]["version"] = json!("https://www.example.com/version");
        apps["files"] =
            json!({"checks": [{"tcp": "localhost:80"}], "interval": "2s", "version": "/var/site/version"});
        file["handlers"]["dns"]["apps"] = json!(["web"]);
    });
    assert!(!deploy(desk, "").contains("cannot read"));

    // fra1 comes first by name, so it would publish itself.
    fra1.run(&format!("{FILTER} drop; kill -9 $(cat /run/crond.pid) {}; nginx -s stop", fra1.daemon()));
    wait_up_to(Duration::from_mins(2), "fra1 to leave DNS", || (dns(desk) == ADDRESSES[..2]).then_some(()));
    let old = nyc1.run("picored __version /var/site/version").replace("version ", "");
    rsync(desk, ADDRESSES[0]);
    rsync(desk, ADDRESSES[1]);
    wait_for("only fra1 to have the old version", || {
        (nyc1.run("picored members --json").matches(old.trim()).count() == 2).then_some(())
    });

    let serial = zone_serial(desk);
    fra1.run("nft flush ruleset; nginx; picored run --cron");
    wait_up_to(Duration::from_secs(150), "fra1 to be healthy, settled and behind", || {
        assert_eq!(visit_all(desk), ["new", "new"]);
        let is_settled = fra1.code("picored status --json").1.contains("\"waiting\":null");
        (is_settled && par1.run("picored why").matches("its copy is behind").count() == 2).then_some(())
    });
    assert_eq!(zone_serial(desk), serial, "DNS has not changed even for a moment");

    rsync(desk, ADDRESSES[2]);
    wait_for("fra1 to return", || (dns(desk) == ADDRESSES).then_some(()));
    assert_eq!(visit_all(desk), ["new"; 3]);

    fra1.run("rm /var/site/version");
    assert_eq!(fra1.code("picored doctor").1.matches("cannot read \"version\"").count(), 2);

    nyc1.run("picored __release 7; grep -rq '\"release\":7' /var/lib/picored");
    wait_for("caught-up to take the newest number", || {
        par1.code("picored caught-up && picored status --json").1.contains("\"release\":7").then_some(())
    });
}

fn rsync(desk: &Machine, address: &str) {
    desk.run(&format!("echo new >~/version; rsync -I --chmod=644 ~/version root@{address}:/var/site/"));
}

/// The version at each address in DNS.
fn visit_all(desk: &Machine) -> Vec<String> {
    let visit = |address| {
        desk.run(&format!("curl -sS --noproxy '*' http://{address}:8080/version")).trim().to_owned()
    };
    dns(desk).into_iter().map(visit).collect()
}

fn zone_serial(desk: &Machine) -> String {
    desk.run("dig +short @192.0.2.53 example.com SOA")
}
