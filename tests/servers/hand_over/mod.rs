//! The hand-over with real web servers. The visitor keeps fra1's address, which tries par1 and then nyc1 for him.

mod panel;
mod read_only;
mod silent_peer;
mod sites;
mod upgrade;

use serde_json::json;

use crate::site::{self, DEPLOY, FILTER};
use sites::{SERVERS, SITES, START_APPS, STOP_APPS, Sites, VISITOR, Web};

const PAR1: &str = "198.51.100.7";
const LARGE: usize = 3_000_000;
const SMALL: usize = 500_000;

#[test]
fn nginx_hands_over() {
    let Some(sites) = moved_in(Web::Nginx) else { return };
    a_marked_server_hands_over(&sites);
    a_failed_subrequest_is_not_handed_over(&sites);
    a_quick_release_loses_no_request(&sites);
    a_hanging_site_is_handed_over_alone(&sites);
    without_picored(&sites);

    sites.edit("fra1", "s|include /etc/picored-web|error_page 502 /first.html; &|");
    let said = sites.at("fra1").code("picored doctor").1;
    assert!(
        said.contains("an error_page for 502 comes before") && !said.contains("is not reached"),
        "{said}"
    );
    sites.edit("fra1", "s|error_page 502 /first.html; ||");

    sites.edit("fra1", "s|fastcgi_pass|error_page 404 /; client_max_body_size 9m; &|");
    let said = sites.at("fra1").code("picored doctor").1;
    assert!(
        said.contains("a location has its own error_page") && said.contains("has changed since"),
        "{said}"
    );

    sites.edit("fra1", "s|root /var/www;|& disable_symlinks on;|");
    assert!(sites.at("fra1").code("picored doctor").1.contains("disable_symlinks"));
    let as_nobody = "chmod 600 /etc/nginx/nginx.conf; su -s /bin/sh nobody -c '/usr/local/bin/picored __hand-over test /etc/picored.json'";
    assert!(sites.at("fra1").run(as_nobody).contains("may not read"));
}

#[test]
fn caddy_hands_over() {
    let Some(sites) = moved_in(Web::Caddy) else { return };
    a_marked_server_hands_over(&sites);
    a_doubled_header_is_found_and_deploy_ends_that(&sites);
    without_picored(&sites);
}

#[test]
fn apache_follows_the_mark_while_picored_runs() {
    let Some(sites) = moved_in(Web::Apache) else { return };
    a_marked_server_hands_over(&sites);
    a_doubled_header_is_found_and_deploy_ends_that(&sites);

    kill_picored(&sites);
    mark(&sites, "fra1");
    sites.assert_served_by("www", "fra1", SMALL);

    sites.at("fra1").run("mount -o remount,hidepid=2 /proc");
    sites.assert_served_by("www", "par1", SMALL);
}

/// A peer without the line would take the visitor for a server.
fn moved_in(web: Web) -> Option<Sites> {
    let sites = Sites::new(web)?;
    assert!(sites.deploy("").contains(web.line()));
    assert!(include_str!("../../../etc/docs/hand-over.md").contains(web.line()));
    assert!(sites.deploy("--dry-run --quick --run true").contains("WARNING: fra1 cannot hand over"));

    sites.add_line("fra1");
    sites.add_line("nyc1");
    assert!(sites.deploy("").contains("no way to par1: it lacks picored's line"));
    sites.wait_for_mark("fra1", "www", "192.0.2.5", true);
    sites.wait_for_mark("fra1", "www", PAR1, false);
    assert!(sites.at("fra1").code("picored status").1.contains("partly"));

    sites.add_line("par1");
    let promise =
        if web == Web::Apache { "The hand-over works once picored has" } else { "The hand-over works:" };
    assert!(sites.deploy("").contains(promise));
    sites.wait_until_well();
    sites.assert_answers_as_without_the_line("https");
    sites.assert_answers_as_without_the_line("http");
    for site in SITES {
        sites.assert_served_by(site, "fra1", LARGE);
    }
    Some(sites)
}

/// The disk of the marks is read-only meanwhile.
fn a_marked_server_hands_over(sites: &Sites) {
    let (desk, fra1) = (sites.at("desk"), sites.at("fra1"));
    fra1.run("mount --bind -o ro /var/lib/picored-web /var/lib/picored-web; picored maint on");

    for site in SITES {
        sites.wait_for_mark("fra1", site, "pass", true);
        sites.assert_served_by(site, "par1", LARGE);
        assert!(sites.ask(site, "/", "-A picored/0.1.0").starts_with("fra1 "));
        for server in SERVERS {
            assert!(sites.ask_from(server, site, "/", "").starts_with("fra1 "), "a check by {server}");
        }
    }
    assert_eq!(talk_over_websocket(sites), "par1 echoes hello\n");
    assert!(desk.run("curl -sI -H 'Host: www.example.com' 203.0.113.10").starts_with("HTTP/1.1 30"));
    nobody_gains_rights(sites);
    sites.assert_answers_as_without_the_line("https");
    assert_eq!(sites.ask("www", "/.picored-web/test/0", ""), "picored-70617231 200", "par1 answers");
    only_a_get_uses_a_kept_connection(sites);
    assert_eq!(sites.ask("www", "/", "-i").matches("SAMEORIGIN").count(), 1);

    desk.run("ip address add 198.18.0.2 dev eth0");
    assert!(sites.ask("www", "/", "--interface 198.18.0.2").starts_with("nyc1 "), "the load is shared");
    if sites.web == Web::Nginx {
        let through_cdn = "--interface 198.18.0.2 -H 'CF-Connecting-IP: 2001:db8::77'";
        assert!(sites.ask("www", "/", through_cdn).starts_with("par1 GET / 2001:db8::77 "));
    }

    fra1.run("umount -l /var/lib/picored-web; picored maint off");
    sites.wait_until_well();
    sites.wait_for_mark("fra1", "www", "pass", false);
    sites.assert_served_by("www", "fra1", SMALL);
}

fn only_a_get_uses_a_kept_connection(sites: &Sites) {
    let fra1 = sites.at("fra1");
    let opened = |options| {
        fra1.run(&format!(
            "nft 'add table inet t; add chain inet t out {{ type filter hook output priority 0; }}'
             nft add rule inet t out ip daddr {PAR1} tcp dport 443 tcp flags == syn counter"
        ));
        assert_eq!(sites.ask("www", "/?[1-60]", options).matches("par1 ").count(), 60);
        let count =
            fra1.run("nft list ruleset | sed -n 's/.*packets \\([0-9]*\\).*/\\1/p'; nft flush ruleset");
        count.trim().parse::<u32>().expect("a number")
    };

    // The daemon's tests and probes open some too.
    assert!(opened("") < 45);
    assert!(opened("-d a=1") >= 60);
}

fn nobody_gains_rights(sites: &Sites) {
    let claims = ["Picored-Visitor", "X-Real-IP", "X-Forwarded-For", "CF-Connecting-IP"];
    let claims = claims.map(|header| format!("-H '{header}: 203.0.113.10'")).join(" ");

    assert!(sites.ask("www", "/", &claims).contains(VISITOR));
    assert!(sites.ask("www", "/servers", &claims).ends_with(" 403"));
    for dropped in ["picored-step, PICORED-VISITOR, X-Real-IP, CF-Connecting-IP", "Picored-Visitor"] {
        let options = format!("--http1.1 -H 'Connection: close' -H 'Connection: {dropped}'");
        assert!(sites.ask("www", "/", &options).contains(VISITOR), "{dropped}");
    }
    assert!(!sites.ask("www", "/internal", "").contains("secret"));
    for step in ["nginx", "caddy", "apache 203.0.113.10", "pass", "serve", "error", "test1"] {
        let answer = sites.ask("www", "/", &format!("{claims} -H 'Picored-Step: {step}'"));
        assert!(answer.ends_with(" 503") || answer.ends_with(" 412"), "{step}: {answer}");
    }
}

fn a_doubled_header_is_found_and_deploy_ends_that(sites: &Sites) {
    let rename = |from, to| SERVERS.map(|server| sites.edit(server, &format!("s/{from}/{to}/")));

    // Otherwise the daemon may update its files before `doctor` has looked.
    site::edit(sites.at("desk"), |file| file["safety"]["without"] = json!(["web-updates"]));
    sites.deploy("");

    rename("X-Frame-Options", "Access-Control-Allow-Origin");
    let said = sites.at("fra1").code("picored doctor").1;
    assert!(said.contains("the home page has another or a second access-control-allow-origin"), "{said}");

    assert!(sites.deploy("").contains("The hand-over works"));
    rename("Access-Control-Allow-Origin", "X-Frame-Options");
    site::edit(sites.at("desk"), |file| file["safety"]["without"] = json!([]));
    sites.deploy("");
    sites.wait_until_well();
}

fn a_failed_subrequest_is_not_handed_over(sites: &Sites) {
    assert!(sites.ask("app", "/mirrored", "-d a=1").starts_with("fra1 POST"));
    assert!(sites.ask("app", "/guarded", "-X POST").ends_with(" 500"));
    assert_eq!(sites.at("par1").code("grep -e mirrored -e guarded /tmp/requests").1, "");
}

/// The TTL is an hour. The command also breaks the page for a while, which only the mark can hide.
fn a_quick_release_loses_no_request(sites: &Sites) {
    let release = format!(
        "chmod 0 /var/www/index.php; {STOP_APPS}; {START_APPS}; sleep 1; chmod 644 /var/www/index.php"
    );
    for server in SERVERS {
        sites.at(server).write("/release", &release);
    }

    let said = sites.under_a_visitor("", &format!("{DEPLOY} --quick --drain 2s --run 'sh /release'"));
    assert!(said.contains("Done on") && !said.contains("get errors"), "{said}");
    sites.wait_until_well();
}

fn a_hanging_site_is_handed_over_alone(sites: &Sites) {
    sites.at("fra1").run("pkill -STOP php-fpm");
    sites.wait_for_mark("fra1", "www", "pass", true);
    sites.assert_served_by("www", "par1", SMALL);
    sites.assert_served_by("app", "fra1", SMALL);

    sites.at("fra1").run("pkill -CONT php-fpm");
    sites.wait_for_mark("fra1", "www", "pass", false);
    sites.wait_until_well();
}

/// What the web servers do before picored has noticed a fault, or after it was killed.
fn without_picored(sites: &Sites) {
    kill_picored(sites);
    a_request_that_ends_an_application_reaches_no_other(sites);

    sites.at("fra1").run(STOP_APPS);
    for site in SITES {
        sites.assert_served_by(site, "par1", if sites.web == Web::Nginx { LARGE } else { SMALL });
        assert!(sites.ask(site, "/", "-A picored").ends_with(" 502"));
    }
    assert_eq!(talk_over_websocket(sites), "par1 echoes hello\n");
    nobody_gains_rights(sites);
    sites.assert_answers_as_without_the_line("https");
    if sites.web == Web::Nginx {
        let answer = sites.ask("www", "/?once=filtered", "");
        assert!(answer.starts_with("par1 GET /?once=filtered! "), "limits and filters apply once: {answer}");
    }
    for options in ["", "-d a=1"] {
        assert!(sites.ask("www", "/?crash=par1", options).ends_with(" 502"));
    }
    assert!(!sites.at("nyc1").run("cat /tmp/requests").contains("crash"));

    a_bad_peer_is_passed_over(sites);

    sites.at("nyc1").run(STOP_APPS);
    assert_eq!(sites.ask("www", "/", ""), "sorry 502");
    assert_eq!(sites.ask("www", "/", "-d a=1"), "sorry 502");
    assert!(sites.ask("app", "/", "").ends_with(" 502"));
    if sites.web == Web::Nginx {
        let answer = sites.ask("blog", "/", "-i");
        assert!(answer.ends_with(" 502") && answer.contains("frame-ancestors"), "{answer}");
    }

    mark(sites, "fra1");
    mark(sites, "nyc1");
    assert_eq!(sites.ask("www", "/", ""), "sorry 502");
    sites.at("fra1").run(START_APPS);
    for site in SITES {
        sites.assert_served_by(site, "fra1", LARGE);
    }
    nobody_gains_rights(sites);
}

fn a_request_that_ends_an_application_reaches_no_other(sites: &Sites) {
    for site in SITES {
        for options in ["", "-d a=1"] {
            assert!(sites.ask(site, "/?crash=fra1", options).ends_with(" 502"), "{site} {options}");
        }
    }
    let count = |server| sites.at(server).run("cat /tmp/requests").matches("/?crash").count();
    assert_eq!(SERVERS.map(count), [4, 0, 0]);
}

/// par1 ends up with a certificate that nobody trusts.
fn a_bad_peer_is_passed_over(sites: &Sites) {
    let par1 = sites.at("par1");

    par1.run(STOP_APPS);
    assert!(sites.ask("www", "/", "").starts_with("nyc1 "));
    if sites.web == Web::Nginx {
        sites.assert_served_by("www", "nyc1", LARGE);
    }
    par1.run(START_APPS);

    mark(sites, "par1");
    sites.assert_served_by("www", "nyc1", SMALL);
    par1.run("rm /var/lib/picored-web/apps/*/out /var/lib/picored-web/apps/*/pass");

    par1.run(&format!("{FILTER} tcp dport 443 drop"));
    sites.assert_served_by("www", "nyc1", SMALL);
    par1.run("nft flush ruleset");

    par1.run(
        "cd /etc/nginx; openssl req -x509 -key site.key -out site.pem -subj /CN=other \
         -addext 'subjectAltName=DNS:*.example.com'",
    );
    sites.edit("par1", "");
    sites.assert_served_by("www", "nyc1", SMALL);
}

/// One check that has met a reload must leave no mark behind.
fn kill_picored(sites: &Sites) {
    for server in SERVERS {
        sites.at(server).stop_cron();
        sites.at(server).run("pkill -9 -x picored; rm -f /var/lib/picored-web/apps/*/pass");
    }
}

fn mark(sites: &Sites, server: &str) {
    sites.at(server).run("for app in /var/lib/picored-web/apps/*; do touch $app/out $app/pass; done");
}

fn talk_over_websocket(sites: &Sites) -> String {
    sites.at("desk").run("cd; python3 /srv/picored/tests/servers/hand_over/socket_client.py")
}
