//! The daemon keeps picored's files for the web server current. `picored reload` starts a test of the hand-over, and an
//! update follows each test.

use serde_json::json;

use crate::machines::{Machine, wait_for};
use crate::pair::{BY_NAME, FIXED, FRA1, PAR1, Pair, Web, within};
use crate::providers::show_released_deploy;
use crate::site;

/// Stands in front of nginx, and notes the calls of the daemon's child. While `/conflict` exists, the site fails with
/// picored's files for the limit of 7 MB. While `/hang` exists, a reload does not return.
const SPY: &str = r#"#!/bin/sh
grep -q __upkeep /proc/$PPID/cmdline || exec /usr/sbin/nginx "$@"
echo "$*" >>/tmp/calls
case $* in *reload) ;; *) exec /usr/sbin/nginx "$@" ;; esac
if [ -e /conflict ] && grep -rq 7340032 /etc/picored-web/*.conf; then touch /broken; else rm -f /broken; fi
/usr/sbin/nginx "$@" || exit
if [ -e /hang ]; then mv /hang /hangs; sleep 600; fi
"#;
const DIGEST: &str = "cd /etc; find picored-web picored-acme -type f ! -name '.*' | sort | xargs md5sum";

#[test]
fn nginx_follows_the_operator_and_only_him() {
    let Some(pair) = installed() else { return };
    let fra1 = pair.at("fra1");
    assert_needs_no_reload(fra1);

    set_limit(&pair, 2);
    wait_for_limit(fra1, 2);
    pair.wait_until_well("fra1");
    let said = pair.install("fra1");
    assert!(!said.contains("test and reload nginx"), "{said}");

    // The operator has saved the file, and gone to lunch.
    let before = fra1.run(DIGEST);
    pair.edit("fra1", "s|client_max_body_size 2m;|client_max_body_size 3m; add_header Unfinished 1;|");
    fra1.run(": >/tmp/calls; picored reload");
    let status = pair.wait_for_status("fra1", "nginx.conf has changed since nginx was last reloaded");
    let headline = status.lines().next().unwrap_or_default();
    assert!(include_str!("../../etc/docs/hand-over.md").lines().any(|line| line == headline), "{status}");
    assert!(!pair.visit(FRA1, "/", "-i").contains("Unfinished"));
    assert_eq!((fra1.run(DIGEST), reloads(fra1)), (before, 0));
    pair.reload("fra1");
    wait_for_limit(fra1, 3);
    pair.wait_until_well("fra1");

    site::edit(pair.at("desk"), |file| file["safety"]["without"] = json!(["web-updates"]));
    pair.install("fra1");
    assert_is_left_to_install(&pair, 4);
}

#[test]
fn the_old_files_come_back_on_a_bad_day() {
    let Some(pair) = installed() else { return };
    assert_needs_no_reload(pair.at("fra1"));
    nginx_refuses(&pair);
    the_disk_is_full(&pair);
    the_site_changes(&pair);
}

fn nginx_refuses(pair: &Pair) {
    let fra1 = pair.at("fra1");
    let before = fra1.run(DIGEST);
    edit_limit(pair, 5);
    pair.reload("fra1");
    fra1.run("mv /etc/nginx/site.key /root; picored reload");
    let status = pair.wait_for_status("fra1", "nginx was not reloaded");
    println!("{status}");
    assert!(status.contains("site.key"));
    assert_eq!(fra1.run(DIGEST), before);

    fra1.run("mv /root/site.key /etc/nginx");
    wait_for_limit(fra1, 5);
    pair.wait_until_well("fra1");
}

fn the_disk_is_full(pair: &Pair) {
    let fra1 = pair.at("fra1");
    let before = fra1.run(DIGEST);
    edit_limit(pair, 6);
    fra1.run("! cat /dev/zero >/full");
    pair.reload("fra1");
    fra1.run("picored reload");
    println!("{}", pair.wait_for_status("fra1", "cannot write to /etc/picored-web"));
    assert_eq!(fra1.run(DIGEST), before);

    fra1.run("rm /full");
    wait_for_limit(fra1, 6);
    pair.wait_until_well("fra1");
}

/// The first attempt ends in the middle, with the harmful files in effect.
fn the_site_changes(pair: &Pair) {
    let fra1 = pair.at("fra1");
    let before = fra1.run(DIGEST);
    fra1.run("touch /conflict /hang");
    set_limit(pair, 7);
    wait_for("the reload", || fra1.try_run("test -e /hangs").then_some(()));
    assert!(pair.visit(FRA1, "/", "-i -A picored").contains(" 500 "));

    fra1.run(&format!("kill -9 {0} $(pgrep -P {0}); picored run --cron", fra1.daemon()));
    println!("{}", pair.wait_for_status("fra1", "they were taken back, because the site changed"));
    assert_eq!(pair.visit(FRA1, "/", "-A picored"), "<html>fra1</html>");
    assert_eq!(fra1.run(DIGEST), before);

    // The same files are not tried again at once.
    fra1.run(": >/tmp/calls");
    wait_for_child(fra1);
    assert_eq!(reloads(fra1), 0);
}

#[test]
fn a_deploy_leaves_nothing_to_update() {
    let Some(pair) = with_spy(FIXED) else { return };
    deploy_with_line(&pair, site::DEPLOY);
    assert_needs_no_reload(pair.at("fra1"));

    set_limit(&pair, 2);
    wait_for_limit(pair.at("fra1"), 2);
    assert!(site::deploy(pair.at("desk"), "").contains("on the servers: nothing"));
}

#[test]
#[ignore = "make systemd"]
fn the_sandbox_of_the_unit_allows_an_update() {
    let Some(pair) = with_spy(FIXED) else { return };
    for name in ["fra1", "par1"] {
        pair.at(name).run("nginx -s stop");
        pair.at(name).switch_to_systemd("ssh nginx");
    }
    let fra1 = pair.at("fra1");
    deploy_with_line(&pair, &format!("{} --no-cron", site::DEPLOY));
    fra1.run("systemctl is-active picored");
    assert_needs_no_reload(fra1);

    edit_limit(&pair, 2);
    fra1.run("picored reload");
    pair.wait_for_status("fra1", "has changed since nginx was last reloaded");
    fra1.run("systemctl reload nginx");
    wait_for_limit(fra1, 2);
    pair.wait_until_well("fra1");
    assert_eq!(fra1.run("find /etc/picored-web ! -perm -o=r"), "");
}

#[test]
fn an_upgrade_from_0_9_does_not_switch_the_updates_on() {
    let Some(pair) = with_spy(FIXED) else { return };
    let Some((_sources, old_deploy)) = show_released_deploy(pair.at("desk"), "0.9") else { return };
    deploy_with_line(&pair, &format!("{old_deploy} --yes ~/picored.json"));
    site::deploy(pair.at("desk"), "");
    pair.wait_until_well("fra1");
    assert_is_left_to_install(&pair, 2);

    // A host name needs them.
    site::edit(pair.at("desk"), |file| file["nodes"]["par1"]["publish"] = json!(["home.example.com"]));
    site::deploy(pair.at("desk"), "");
    set_limit(&pair, 3);
    wait_for_limit(pair.at("fra1"), 3);
    pair.wait_until_well("par1");
    assert_eq!(site::dns(pair.at("desk")), [PAR1, FRA1]);
}

#[test]
fn nginx_follows_a_server_that_comes_and_goes() {
    follows_a_server(Web::Nginx, "add_header Unfinished 1;");
}

#[test]
fn apache_follows_a_server_that_comes_and_goes() {
    follows_a_server(Web::Apache, "Header set Unfinished 1");
}

#[test]
fn caddy_follows_a_server_that_comes_and_goes() {
    follows_a_server(Web::Caddy, "header Unfinished 1");
}

/// `edit` is a directive that adds the header `Unfinished`.
fn follows_a_server(web: Web, edit: &str) {
    let Some(pair) = Pair::new(web, BY_NAME) else { return };
    let has_edit = || pair.visit(FRA1, "/", "-i").to_lowercase().contains("unfinished");

    // The web server accepts the files while the relay has nobody to ask.
    pair.install_with_line("fra1");
    assert!(pair.relays(FRA1, "fra1"));

    pair.edit("fra1", &format!("s|# EDIT|{edit}|"));
    pair.install_with_line("par1");
    println!("{}", pair.wait_for_status("fra1", &format!("{} has changed since", web.file())));
    within(90, "par1's admission", || site::dns(pair.at("desk")) == [PAR1, FRA1]);
    assert!(!has_edit() && !pair.relays(FRA1, "par1"));

    pair.reload("fra1");
    within(60, "the relay", || pair.relays(FRA1, "par1"));
    assert!(has_edit());
    pair.wait_until_well("fra1");

    // par1's web server still runs, but fra1 cannot know whose it is. An edit keeps fra1 from updating its files.
    pair.at("par1").run("umount /usr/bin/curl");
    assert_eq!(hand_over_from_par1(&pair), "200");
    let before = pair.at("fra1").run(DIGEST);
    pair.edit("fra1", "s|Unfinished 1|Unfinished 2|");
    pair.at("par1").run("kill $(cat /run/crond.pid); picored stop");
    within(120, "the end of the relay", || !pair.relays(FRA1, "par1"));
    assert!(pair.relays(FRA1, "fra1"));
    assert_eq!(hand_over_from_par1(&pair), "503");

    pair.at("par1").run("picored run --cron");
    within(120, "the relay's return", || pair.relays(FRA1, "par1"));
    assert_eq!((hand_over_from_par1(&pair), pair.at("fra1").run(DIGEST)), ("200".into(), before));

    pair.reload("fra1");
    pair.at("par1").run("picored stop");
    let has_address = format!("grep -q {PAR1} /etc/picored-acme/nginx.conf");
    within(120, "the update", || !pair.at("fra1").try_run(&has_address));
}

/// The status that fra1 gives a request from par1's address that names a visitor, as one that was handed over does.
fn hand_over_from_par1(pair: &Pair) -> String {
    let step = match pair.web {
        Web::Nginx => "nginx",
        Web::Apache => "apache 192.0.2.9",
        Web::Caddy => "caddy",
    };
    let names = ["Picored-Visitor", "X-Real-IP"].map(|name| format!("-H '{name}: 192.0.2.9'")).join(" ");
    pair.at("par1").run(&format!(
        "curl -skm 20 -o /dev/null -w '%{{http_code}}' -H 'Picored-Step: {step}' {names} --connect-to ::{FRA1}: https://www.example.com/"
    ))
}

fn with_spy(nodes: &str) -> Option<Pair> {
    let pair = Pair::new(Web::Nginx, nodes)?;
    pair.at("fra1").write("/usr/local/sbin/nginx", SPY);
    pair.at("fra1").run("chmod 755 /usr/local/sbin/nginx");
    Some(pair)
}

fn installed() -> Option<Pair> {
    let pair = with_spy(FIXED)?;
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

/// Changes a setting of fra1's nginx that picored's files repeat.
fn edit_limit(pair: &Pair, megabytes: u64) {
    pair.edit("fra1", &format!("s|.*# EDIT|client_max_body_size {megabytes}m; # EDIT|"));
}

fn set_limit(pair: &Pair, megabytes: u64) {
    edit_limit(pair, megabytes);
    pair.reload("fra1");
    pair.at("fra1").run("picored reload");
}

/// Waits until an update with this limit has ended.
fn wait_for_limit(server: &Machine, megabytes: u64) {
    let test = format!("grep -q {} /etc/picored-web/*.conf && flock -n /etc true", megabytes << 20);
    within(90, &format!("the limit of {megabytes} MB"), || server.try_run(&test));
}

/// Waits until the daemon's child has called nginx, and has ended.
fn wait_for_child(server: &Machine) {
    wait_for("the child", || server.try_run("test -s /tmp/calls && flock /etc true").then_some(()));
}

/// How often the daemon's child has reloaded nginx.
fn reloads(server: &Machine) -> usize {
    server.run("cat /tmp/calls").matches("reload").count()
}

/// The daemon renders exactly what the set-up has written.
fn assert_needs_no_reload(server: &Machine) {
    let before = server.run(DIGEST);
    server.run(": >>/tmp/calls");
    assert_eq!(reloads(server), 0);

    server.run(": >/tmp/calls; picored reload");
    wait_for_child(server);
    assert_eq!((server.run(DIGEST), reloads(server)), (before, 0));
}

/// An update would begin with the end of the test that finds the hand-over `partly` working, and `install` would wait for it.
fn assert_is_left_to_install(pair: &Pair, megabytes: u64) {
    let fra1 = pair.at("fra1");
    fra1.run(": >/tmp/calls");
    set_limit(pair, megabytes);
    pair.wait_for_status("fra1", "partly");

    let said = pair.install("fra1");
    assert!(said.contains("test and reload nginx"), "{said}");
    assert_eq!(fra1.run("cat /tmp/calls"), "");
}
