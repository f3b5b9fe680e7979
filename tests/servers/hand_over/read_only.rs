//! A read-only standby behind each web server. The visitor keeps the address of fra1, and the primary is par1.

use serde_json::json;

use super::sites::{SERVERS, SITES, START_APPS, STOP_APPS, Sites, Web};
use super::{LARGE, PAR1, kill_picored, mark};
use crate::machines::wait_for;
use crate::site;

#[test]
fn nginx_takes_no_write() {
    play(Web::Nginx);
}

#[test]
fn caddy_takes_no_write() {
    play(Web::Caddy);
}

#[test]
fn apache_takes_no_write() {
    play(Web::Apache);
}

fn play(web: Web) {
    let Some(sites) = Sites::new(web) else { return };
    let [fra1, par1, _] = SERVERS.map(|name| sites.at(name));
    let set = |key: &str, value| site::edit(sites.at("desk"), |file| file["apps"]["{site}"][key] = value);

    set("publish_max", json!(1));
    set("prefer", json!(["par1", "fra1"]));
    assert_eq!(sites.deploy("").matches("a backup takes writes").count(), 1);
    SERVERS.into_iter().for_each(|server| sites.add_line(server));
    sites.deploy("");
    sites.wait_for_mark("fra1", "www", "writes", true);
    assert!(sites.ask("www", "/", "").starts_with("fra1 GET"), "it has never had visitors");
    assert!(sites.ask("www", "/", "-d a=1").starts_with("par1 POST"));

    set("standby", json!("read-only"));
    assert!(sites.deploy("").contains("The standby fra1 refuses writes."));
    sites.wait_until_well();
    sites.assert_answers_as_without_the_line("https");

    par1.run(STOP_APPS);
    for site in SITES {
        sites.wait_for_mark("par1", site, "out", true);
        sites.wait_for_mark("fra1", site, PAR1, false);
    }
    assert_read_only(&sites);
    assert_refused(&write_at_primary(&sites));

    wait_for("the standby", || (site::dns(sites.at("desk")) == ["203.0.113.10"]).then_some(()));
    par1.run(START_APPS);
    sites.wait_until_well();
    for site in SITES {
        sites.assert_served_by(site, "par1", LARGE);
    }
    kill_picored(&sites);
    if web != Web::Apache {
        assert!(sites.ask("www", "/", "-d a=1").starts_with("par1 POST"));
    }
    the_primarys_grant_lapses_only_at_a_boot(&sites);
    par1.run(STOP_APPS);
    assert_read_only(&sites);
    mark(&sites, "par1");
    assert_read_only(&sites);

    if web == Web::Nginx {
        assert_refused(&sites.ask("www", "/", "-i -d a=1 -H 'Host: other.example.com'"));
    }
    fra1.run("rm /var/lib/picored-web/apps/.read-only/_any");
    assert_read_only(&sites);
    for host in ["WWW.Example.com", "www.example.com:443"] {
        assert_refused(&sites.ask("www", "/", &format!("-i -d a=1 -H 'Host: {host}'")));
    }

    // The line stays, and so does each server's role, also after a boot.
    par1.run(START_APPS);
    // fra1 stands for a former primary whose files still name it.
    fra1.run(r#"sed -i 's/"only_writer": "par1"/"only_writer": "fra1"/' /etc/picored-web/plan.json"#);
    for server in [fra1, par1] {
        server.run("picored uninstall --purge --yes; rm -rf /run/picored*");
    }
    assert!(write_at_primary(&sites).contains("par1 POST"));
    assert_read_only(&sites);
}

/// No daemon is running.
fn the_primarys_grant_lapses_only_at_a_boot(sites: &Sites) {
    let par1 = sites.at("par1");
    assert!(write_at_primary(sites).contains("par1 POST"));
    par1.run("mv /run/picored-web /run/before");
    assert_refused(&write_at_primary(sites));
    par1.run("mv /run/before /run/picored-web");
}

fn write_at_primary(sites: &Sites) -> String {
    sites.at("desk").run(&format!("curl -sik --connect-to ::{PAR1}: -d '' https://www.example.com/"))
}

fn assert_read_only(sites: &Sites) {
    let standbys = ["fra1", "nyc1"].map(|name| sites.at(name));
    standbys.iter().for_each(|server| _ = server.run(": >/tmp/requests"));

    for site in SITES {
        assert!(sites.ask(site, "/", "").starts_with("fra1 GET"));
        for path in ["/cart/1", "/index.php"] {
            let socket = "--http1.1 -H 'Connection: Upgrade' -H 'Upgrade: WebSocket'";
            for options in ["-d a=1", "-X DELETE", "-X PUT -d a=1 --http1.1", "-d a=1 -A picored", socket] {
                assert_refused(&sites.ask(site, path, &format!("-i {options}")));
            }
        }
    }
    assert_eq!(standbys.map(|server| server.code("grep -v ^GET /tmp/requests").1), [""; 2]);
}

#[track_caller]
fn assert_refused(answer: &str) {
    let status = answer.split_whitespace().nth(1);
    assert!(status == Some("503") && answer.to_ascii_lowercase().contains("retry-after: 30"), "{answer}");
}
