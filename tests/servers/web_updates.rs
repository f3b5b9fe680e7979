//! The daemon keeps picored's files and marks for the web server current, and never reloads it. `picored reload` starts a
//! test of the hand-over, and an update of the files follows each test.

use serde_json::json;

use crate::machines::{Machine, wait_for};
use crate::pair::{BY_NAME, FIXED, FRA1, PAR1, Pair, Web, within};
use crate::site;

/// Stands in front of nginx, and notes the calls of the daemon's child. While `/conflict` exists, the test fails with picored's
/// files for the limit of 7 MB.
const SPY: &str = r#"#!/bin/sh
grep -q __upkeep /proc/$PPID/cmdline || exec /usr/sbin/nginx "$@"
echo "$*" >>/tmp/calls
if [ "$1" = -c ] && [ -e /conflict ] && grep -q 7340032 /etc/picored-web/*.conf; then echo conflict | tee -a /tmp/calls; exit 1; fi
exec /usr/sbin/nginx "$@"
"#;
const DIGEST: &str = "cd /etc; find picored-web picored-acme -type f ! -name '.*' | sort | xargs md5sum";

#[test]
fn new_files_are_written_and_the_operator_is_asked_to_reload() {
    let Some(pair) = installed() else { return };
    let fra1 = pair.at("fra1");
    assert_files_are_current(fra1);

    set_limit(&pair, 2);
    let status = pair.wait_for_status("fra1", "reload nginx");
    let headline = status.lines().next().unwrap_or_default();
    assert!(include_str!("../../etc/docs/hand-over.md").lines().any(|line| line == headline), "{status}");
    assert!(has_limit(fra1, 2));
    pair.reload("fra1");
    pair.wait_until_well("fra1");
    let said = pair.install("fra1");
    assert!(!said.contains("test and reload nginx"), "{said}");

    // An install loads them too.
    set_limit(&pair, 3);
    pair.wait_for_status("fra1", "reload nginx");
    let said = pair.install("fra1");
    assert!(said.contains("test and reload nginx"), "{said}");
    pair.wait_until_well("fra1");
    assert!(!fra1.run("cat /tmp/calls").contains("reload"));

    site::edit(pair.at("desk"), |file| file["safety"]["without"] = json!(["web-updates"]));
    pair.install("fra1");
    fra1.run(": >/tmp/calls");
    set_limit(&pair, 4);
    pair.wait_for_status("fra1", "partly");
    // An update would have begun with the end of that test, and `install` waits for it.
    assert!(pair.install("fra1").contains("write /etc/picored-web"));
    assert_eq!(fra1.run("cat /tmp/calls"), "");
}

#[test]
fn the_old_files_stay_on_a_bad_day() {
    let Some(pair) = installed() else { return };
    let fra1 = pair.at("fra1");
    let stay = |megabytes, harm: &str, cause: &str| {
        let before = fra1.run(DIGEST);
        edit_limit(&pair, megabytes);
        fra1.run(&format!("{harm}; picored reload"));
        println!("{}", pair.wait_for_status("fra1", cause));
        assert_eq!(fra1.run(&format!("flock /etc sh -c \"{DIGEST}\"")), before);
    };
    let follow = |megabytes, repair: &str| {
        fra1.run(repair);
        within(90, "the new files", || has_limit(fra1, megabytes));
        pair.reload("fra1");
        pair.wait_until_well("fra1");
    };

    stay(5, "mv /etc/nginx/site.key /root", "site.key");
    follow(5, "mv /root/site.key /etc/nginx");
    stay(6, "! cat /dev/zero >/full", "cannot write");
    follow(6, "rm /full");

    stay(7, "touch /conflict", "the test of nginx has failed: conflict");
    fra1.run(": >/tmp/calls");
    wait_for_child(fra1);
    assert!(!fra1.run("cat /tmp/calls").contains("conflict"), "the same files were tried again");
}

#[test]
fn a_deploy_leaves_nothing_to_update() {
    let Some(pair) = with_spy() else { return };
    deploy_with_line(&pair, site::DEPLOY);
    assert_files_are_current(pair.at("fra1"));

    set_limit(&pair, 2);
    pair.wait_for_status("fra1", "reload nginx");
    assert!(site::deploy(pair.at("desk"), "").contains("fra1: test and reload nginx"));
    assert!(site::deploy(pair.at("desk"), "").contains("on the servers: nothing"));
}

#[test]
#[ignore = "make systemd"]
fn the_unit_allows_an_update_and_systemd_ends_what_was_permitted() {
    let Some(pair) = with_spy() else { return };
    for name in ["fra1", "par1"] {
        pair.at(name).run("nginx -s stop");
        pair.at(name).switch_to_systemd("ssh nginx");
    }
    let fra1 = pair.at("fra1");
    deploy_with_line(&pair, &format!("{} --no-cron", site::DEPLOY));
    assert!(fra1.run("systemctl show -p CapabilityBoundingSet picored").contains("cap_net_admin"));
    assert_files_are_current(fra1);

    set_limit(&pair, 2);
    pair.wait_for_status("fra1", "reload nginx");
    fra1.run("systemctl reload nginx");
    pair.wait_until_well("fra1");
    assert_eq!(fra1.run("find /etc/picored-web ! -perm -o=r"), "");

    let leases = "ls /var/lib/picored-web/leases/";
    assert_eq!(fra1.run(leases), format!("{PAR1}\n"));
    fra1.run("systemctl stop picored");
    assert_eq!(fra1.run(leases), "");

    // A web server in a container would have its grants there.
    let grants = "/var/lib/picored-web/writable";
    fra1.run(&format!("mkdir -p {grants}; touch {grants}/web; systemd-tmpfiles --create --remove picored.conf; test -e {grants}/web"));
    assert_eq!(
        fra1.run(&format!("systemd-tmpfiles --boot --create --remove picored.conf; ls -A {grants}")),
        ""
    );
}

#[test]
fn nginx_follows_a_new_server_without_a_reload() {
    follows_a_server(Web::Nginx, "add_header Unfinished 1;");
}

#[test]
fn apache_follows_a_new_server_without_a_reload() {
    follows_a_server(Web::Apache, "Header set Unfinished 1");
}

#[test]
fn caddy_follows_a_new_server_without_a_reload() {
    follows_a_server(Web::Caddy, "header Unfinished 1");
}

/// `edit` is a directive that adds the header `Unfinished`.
fn follows_a_server(web: Web, edit: &str) {
    let Some(pair) = Pair::new(web, BY_NAME) else { return };
    pair.install_with_line("fra1");
    assert!(pair.relays(FRA1, "fra1"));
    pair.edit("fra1", &format!("s|# EDIT|{edit}|"));

    pair.install_with_line("par1");
    within(90, "the relay", || pair.relays(FRA1, "par1"));
    for (name, addr, taker) in [("fra1", FRA1, "par1"), ("par1", PAR1, "fra1")] {
        pair.at(name).run("picored maint on");
        let answer = String::from_iter(taker.bytes().map(|byte| format!("{byte:02x}")));
        within(120, "the hand-over", || pair.visit(addr, "/.picored-web/test/0", "").ends_with(&answer));
        assert_eq!(pair.visit(addr, "/visitor", ""), "198.18.0.1");
        pair.at(name).run("picored maint off");
        within(90, "its return", || site::dns(pair.at("desk")) == [PAR1, FRA1]);
    }
    assert!(!pair.visit(FRA1, "/", "-i -A picored").to_lowercase().contains("unfinished"));
    only_a_proof_counts_without_a_lease(&pair);
}

#[test]
fn nginx_trusts_no_listed_address_alone() {
    trusts_no_listed_address(Web::Nginx);
}

#[test]
fn apache_trusts_no_listed_address_alone() {
    trusts_no_listed_address(Web::Apache);
}

#[test]
fn caddy_trusts_no_listed_address_alone() {
    trusts_no_listed_address(Web::Caddy);
}

fn trusts_no_listed_address(web: Web) {
    let Some(pair) = Pair::new(web, FIXED) else { return };
    pair.install_with_line("par1");
    pair.install_with_line("fra1");
    only_a_proof_counts_without_a_lease(&pair);
}

/// par1's web server keeps running. Without its certificate and the secret, it is what a stranger at its address would be.
fn only_a_proof_counts_without_a_lease(pair: &Pair) {
    let (fra1, par1) = (pair.at("fra1"), pair.at("par1"));
    par1.run("umount /usr/bin/curl; cd /etc/nginx; cp site.pem valid.pem");
    par1.run("cd /etc/nginx; openssl req -x509 -key site.key -subj /CN=www.example.com -out invalid.pem");
    let use_certificate = |file: &str| {
        par1.run(&format!("cd /etc/nginx; cp {file} site.pem"));
        pair.reload("par1");
    };
    let is_trusted = || [pair.relays(FRA1, "par1"), pair.believes(FRA1, "par1", "")];
    let secret = fra1.run("ls /var/lib/picored-web/secrets | grep -v known");
    let with_secret = |secret: &str| format!("-H 'Picored-Secret: {}'", secret.trim());

    // An expired certificate can be renewed while both daemons run.
    use_certificate("invalid.pem");
    within(120, "the lease", || is_trusted() == [true; 2]);

    par1.stop_cron();
    par1.run("picored stop");
    within(60, "the end of the lease", || is_trusted() == [false; 2]);
    assert!(pair.believes(FRA1, "par1", &with_secret(&secret)));
    assert!(!pair.believes(FRA1, "desk", &with_secret(&secret)));
    for wrong in ["known", "../../ready", &"1".repeat(32)] {
        assert!(!pair.believes(FRA1, "par1", &with_secret(wrong)), "{wrong}");
    }

    // A daemon that crashes cannot end the lease.
    par1.run("cron; picored run --cron");
    within(120, "the lease", || is_trusted() == [true; 2]);
    fra1.run(&format!("kill -9 $(cat /run/crond.pid) {}", fra1.daemon()));
    within(10, "the end of the lease", || is_trusted() == [false; 2]);

    fra1.run("picored uninstall --purge --yes");
    assert_eq!(is_trusted(), [false; 2]);
    assert!(!fra1.try_run(&format!("find /var/lib/picored-web /etc/picored-web | grep {secret}")));
    use_certificate("valid.pem");
    within(10, "the relay by the certificate", || is_trusted() == [true, false]);
}

fn with_spy() -> Option<Pair> {
    let pair = Pair::new(Web::Nginx, FIXED)?;
    pair.at("fra1").write("/usr/local/sbin/nginx", SPY);
    pair.at("fra1").run("chmod 755 /usr/local/sbin/nginx");
    Some(pair)
}

fn installed() -> Option<Pair> {
    let pair = with_spy()?;
    pair.install_with_line("par1");
    pair.install_with_line("fra1");
    pair.wait_until_well("fra1");
    Some(pair)
}

fn deploy_with_line(pair: &Pair, deploy: &str) {
    pair.at("desk").run(&format!("{deploy} 2>&1"));
    pair.add_line("fra1");
    pair.add_line("par1");
    pair.at("desk").run(&format!("{deploy} 2>&1"));
    pair.wait_until_well("fra1");
}

/// Changes a setting of fra1's nginx that picored's files repeat, and loads it.
fn edit_limit(pair: &Pair, megabytes: u64) {
    pair.edit("fra1", &format!("s|.*# EDIT|client_max_body_size {megabytes}m; # EDIT|"));
    pair.reload("fra1");
}

fn set_limit(pair: &Pair, megabytes: u64) {
    edit_limit(pair, megabytes);
    pair.at("fra1").run("picored reload");
}

/// Whether an update with this limit has ended.
fn has_limit(server: &Machine, megabytes: u64) -> bool {
    server.try_run(&format!("flock /etc grep -q {} /etc/picored-web/nginx-proxy.conf", megabytes << 20))
}

/// Waits until the daemon's child has called nginx, and has ended.
fn wait_for_child(server: &Machine) {
    wait_for("the child", || server.try_run("test -s /tmp/calls && flock /etc true").then_some(()));
}

/// The daemon renders exactly what the set-up has written.
fn assert_files_are_current(server: &Machine) {
    let before = server.run(DIGEST);
    server.run(": >/tmp/calls; picored reload");
    wait_for_child(server);
    assert_eq!(server.run(DIGEST), before);
}
