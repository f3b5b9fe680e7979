//! One table of situations, each played through `picored install` and through `scripts/deploy`, with the same result.

use std::path::Path;

use serde_json::{Value, json};

use crate::certificates::moving::wait_for_dns;
use crate::machines::{Machine, Net, wait_for};
use crate::one_file::bad_days::INSTALL;
use crate::site::{self, ADDRESSES, DEPLOY, FILTER, NODES, THREE};

const NYC1: &str = ADDRESSES[0];
const PAR1: &str = ADDRESSES[1];
const FRA1: &str = ADDRESSES[2];

/// Each row is one cluster, with its first servers and the situations that it meets in turn.
macro_rules! situations {
    ($($story:ident, $nodes:expr => $($situation:ident),+;)+) => {$(
        mod $story {
            use super::*;

            #[test]
            fn by_install() {
                play(Way::Install, $nodes, &[$($situation),+]);
            }

            #[test]
            fn by_deploy() {
                play(Way::Deploy, $nodes, &[$($situation),+]);
            }
        }
    )+};
}

situations! {
    a_server_joins, "fra1=203.0.113.10" =>
        another_home_page_is_refused, a_blocked_web_port_is_not_published, the_newcomer_gets_the_last_release;
    the_web_servers_get_the_line, "fra1=203.0.113.10,par1=198.51.100.7" =>
        the_hand_over_works_once_all_have_it, only_a_changed_file_reloads_the_web_server,
        a_web_server_that_fails_its_test_keeps_its_files;
    a_server_leaves, NODES =>
        a_name_that_leaves_with_it_loses_its_address, it_joins_the_retired_ones_of_the_file;
    a_server_changes, "fra1=203.0.113.10" =>
        a_new_webhook_is_tested, a_failure_puts_the_program_back, a_daemon_in_the_foreground_is_refused,
        a_package_is_kept;
    a_server_copies_the_configuration, "fra1=203.0.113.10" =>
        its_web_server_gets_the_files_before_the_tests_pass;
    a_site_is_broken, "fra1=203.0.113.10" =>
        it_holds_up_no_other_change;
    a_server_is_dead, NODES =>
        its_port_and_its_site_fail_no_test;
    dns_ignores_the_handler, "fra1=203.0.113.10" =>
        dns_that_does_not_follow_is_named;
}

#[derive(Clone, Copy, PartialEq)]
enum Way {
    Install,
    Deploy,
}

struct Operator {
    net: Net,
    way: Way,
}

fn play(way: Way, nodes: &str, situations: &[fn(&Operator)]) {
    let Some(net) = site::with_bind(THREE, "") else { return };
    let desk = net.at("desk");
    site::init(desk, "www.example.com old.example.com", nodes);
    desk.show(&crate::bare::program().expect("BIND's setup has found it"), "/root/picored");

    let operator = Operator { net, way };
    operator.succeeds();
    situations.iter().for_each(|situation| situation(&operator));
}

fn another_home_page_is_refused(operator: &Operator) {
    let [fra1, par1] = ["fra1", "par1"].map(|name| operator.net.at(name));
    serve(fra1, "<title>The bakery</title>Bread");
    serve(par1, "<title>Welcome to nginx!</title>It works");
    operator.edit(|file| file["nodes"]["par1"] = json!({ "publish": [PAR1] }));

    operator.fails(r#""Welcome to nginx!" at the home page of web, instead of the page "The bakery""#);
    assert!(!par1.try_run("test -e /etc/picored.json"));
    serve(par1, "<title>The bakery</title>Bread");
}

fn a_blocked_web_port_is_not_published(operator: &Operator) {
    let [desk, fra1, par1] = ["desk", "fra1", "par1"].map(|name| operator.net.at(name));
    let serial = || desk.run("dig +short @192.0.2.53 example.com SOA");
    let before = serial();
    fra1.run("picored __release 3");
    par1.run(&format!("{FILTER} iif eth0 tcp dport 443 drop"));

    operator.fails("no other server reaches it");
    assert_eq!((serial(), site::dns(desk)), (before, vec![FRA1.into()]));

    par1.run("nft flush ruleset");
    operator.succeeds();
    wait_for_dns(&operator.net, &["fra1", "par1"]);
}

fn the_newcomer_gets_the_last_release(operator: &Operator) {
    assert_eq!(status(operator.net.at("par1"))["release"], 3);
}

fn the_hand_over_works_once_all_have_it(operator: &Operator) {
    let said = operator.succeeds();
    assert!(said.contains("add picored's line") && !said.contains("The hand-over works"));

    for server in ["fra1", "par1"].map(|name| operator.net.at(name)) {
        server
            .run("sed -i 's|listen 443 ssl;|& include /etc/picored-web/nginx.conf;|' /etc/nginx/nginx.conf");
        server.reload("nginx");
    }
    assert!(operator.succeeds().contains("The hand-over works: "));
    for server in ["fra1", "par1"].map(|name| operator.net.at(name)) {
        assert_eq!(status(server)["apps"][0]["hand_over"], "on");
    }
}

fn only_a_changed_file_reloads_the_web_server(operator: &Operator) {
    let fra1 = operator.net.at("fra1");
    fra1.run("echo >>/etc/picored-web/plan.json");
    let said = operator.succeeds();
    assert!(said.contains("/etc/picored-web") && !said.contains("test and reload"));

    fra1.run("echo '# edited' >>/etc/picored-web/nginx.conf");
    assert_eq!(operator.succeeds().matches("test and reload nginx").count(), 1);
    fra1.run("cd /etc/picored-web; ! grep -q '# edited' nginx.conf && ! ls | grep -e .old$ -e .new$");
}

/// Only the exit codes differ: a broken web server does not hold up a deploy.
fn a_web_server_that_fails_its_test_keeps_its_files(operator: &Operator) {
    let fra1 = operator.net.at("fra1");
    fra1.run("echo '# edited' >>/etc/picored-web/nginx.conf; echo 'nonsense;' >>/etc/nginx/nginx.conf");

    let (code, said) = operator.sets_up();
    assert!(
        said.contains("nginx was not reloaded, and keeps its old files") && said.contains("nonsense"),
        "{said}"
    );
    assert_eq!(code, if operator.way == Way::Install { 2 } else { 0 }, "{said}");
    fra1.run("grep -q '# edited' /etc/picored-web/nginx.conf");
}

/// Its web server still answers, so its address has stayed in DNS.
fn a_name_that_leaves_with_it_loses_its_address(operator: &Operator) {
    let desk = operator.net.at("desk");
    operator.net.at("nyc1").run("pkill -x sshd; pkill -9 -x cron; pkill -9 picored");
    for server in ["fra1", "par1"].map(|name| operator.net.at(name)) {
        wait_for("nyc1 to fail", || (status(server)["members"]["failed"] == 1).then_some(()));
    }
    assert_eq!(site::answers(desk, "old.example.com"), ADDRESSES);

    operator.edit(|file| {
        file["nodes"].as_object_mut().expect("an object").remove("nyc1");
        file["handlers"]["dns"]["env"]["DNS_NAME"] = json!("www.example.com");
        file["safety"]["retired"] = json!(["osa1"]);
    });
    assert!(operator.succeeds().contains(&format!(
        "old.example.com gets no more failover: it keeps {PAR1}, {FRA1}, and loses {NYC1}"
    )));
    for name in ["www.example.com A", "old.example.com"] {
        assert_eq!(site::answers(desk, name), [PAR1, FRA1], "{name}");
    }
}

fn it_joins_the_retired_ones_of_the_file(operator: &Operator) {
    operator.succeeds();
    for server in ["fra1", "par1"].map(|name| operator.net.at(name)) {
        let file: Value = serde_json::from_str(&server.run("cat /etc/picored.json")).expect("JSON");
        assert_eq!(file["safety"]["retired"], json!(["nyc1", "osa1"]));
    }
}

fn a_new_webhook_is_tested(operator: &Operator) {
    let [fra1, dns] = ["fra1", "dns"].map(|name| operator.net.at(name));
    let chat =
        "events { } error_log /dev/null; http { server { listen 8082; access_log /run/chat; return 204; } }";
    dns.write("/etc/nginx/nginx.conf", chat);
    dns.run("mkdir -p /var/log/nginx /var/lib/nginx; nginx");
    fra1.run("umount $(command -v curl) || true");

    let env = json!({ "WEBHOOK_URL": "http://192.0.2.53:8082/hook" });
    operator.edit(|file| file["handlers"]["chat"] = json!({ "run": ["/etc/picored/handlers/webhook"], "mode": "event", "group": "1s", "env": env }));
    assert!(operator.succeeds().contains("sent a test alert by chat"));
    assert!(!operator.succeeds().contains("test alert"));
    assert_eq!(dns.run("grep -c 'POST /hook' /run/chat"), "1\n");
}

/// A folder is in the way of a new file of secrets. The tests pass, because they read the staged copy.
fn a_failure_puts_the_program_back(operator: &Operator) {
    let [desk, fra1] = ["desk", "fra1"].map(|name| operator.net.at(name));
    fra1.run("cd /usr/local/bin; cp picored other; echo >>other; mv other picored; picored restart; mkdir /etc/picored/rack.env");
    wait_for("picored", || fra1.try_run("picored members").then_some(()));
    let state = || {
        fra1.run(&format!(
            "cksum </proc/{}/exe; cksum /usr/local/bin/picored /etc/picored.json",
            fra1.daemon()
        ))
    };
    let before = state();

    desk.run("cd; cp picored.json good.json; echo A=1 >rack.env");
    operator.edit(|file| file["handlers"]["chat"]["env_file"] = json!("/etc/picored/rack.env"));
    operator.fails("rack.env");
    assert_eq!(state(), before);

    desk.run("cd; mv good.json picored.json; rm rack.env");
    operator.succeeds();
    assert_ne!(state(), before);
}

fn a_daemon_in_the_foreground_is_refused(operator: &Operator) {
    let fra1 = operator.net.at("fra1");
    fra1.run("rm /etc/cron.d/picored && picored stop");
    fra1.run("setsid picored run >/dev/null 2>&1 &");
    wait_for("picored", || fra1.try_run("picored members").then_some(()));

    operator.fails("runs in the foreground");
}

/// These machines can write only below /usr/local.
fn a_package_is_kept(operator: &Operator) {
    let fra1 = operator.net.at("fra1");
    fra1.show(Path::new(env!("CARGO_MANIFEST_DIR")), "/srv/picored");
    fra1.write(
        "/package/DEBIAN/control",
        "Package: picored\nVersion: 1\nArchitecture: all\nMaintainer: -\nDescription: -\n",
    );
    fra1.run(
        "set -e; cp /usr/local/bin/picored /srv/built; picored stop; picored uninstall --yes --purge
         cd /srv/picored; mkdir /release; scripts/lib/stage /release /srv/built
         /release/install --destdir /package; chmod 755 /package/DEBIAN; dpkg-deb -Znone -b /package /package.deb
         mkdir -p /var/lib/dpkg/info /var/lib/dpkg/updates; : >/var/lib/dpkg/status; dpkg -i /package.deb",
    );

    operator.succeeds();
    fra1.run("test ! -e /etc/picored/.installed && dpkg -V picored");

    fra1.run("cd /usr/local/bin; cp picored other; echo >>other; mv other picored");
    operator.fails("installed as a package");
}

fn its_web_server_gets_the_files_before_the_tests_pass(operator: &Operator) {
    let par1 = operator.net.at("par1");
    par1.run("nginx -s stop");
    wait_for("nginx to stop", || (!par1.try_run("test -e /run/nginx.pid")).then_some(()));
    par1.run("sed -i 's|listen 443 ssl;|& include /etc/picored-web/nginx.conf;|' /etc/nginx/nginx.conf");
    operator.edit(|file| file["nodes"]["par1"] = json!({ "publish": [PAR1] }));

    operator.fails("FAIL");
    par1.run("test ! -e /etc/picored.json && nginx");
    operator.succeeds();
    wait_for_dns(&operator.net, &["fra1", "par1"]);
}

fn it_holds_up_no_other_change(operator: &Operator) {
    let fra1 = operator.net.at("fra1");
    fra1.run("sed -i '/listen 443/s|return 200 |return 500 |' /etc/nginx/nginx.conf");
    fra1.reload("nginx");
    wait_for("the check to fail", || (status(fra1)["apps"][0]["state"] == "down").then_some(()));

    operator.edit(|file| file["safety"]["retired"] = json!(["osa1"]));
    assert!(operator.succeeds().contains("500"));
    assert!(fra1.run("cat /etc/picored.json").contains("osa1"));
}

fn its_port_and_its_site_fail_no_test(operator: &Operator) {
    let fra1 = operator.net.at("fra1");
    operator.net.at("nyc1").run("ip link set eth0 down");
    wait_for("fra1 to miss nyc1", || fra1.run("picored members").contains("failed").then_some(()));

    operator.edit(|file| file["safety"]["retired"] = json!(["osa1"]));
    let (code, said) = operator.sets_up_without(Some("nyc1"));
    assert!(code == 0 && !said.contains("FAIL"), "{said}");
    assert!(fra1.run("cat /etc/picored.json").contains("osa1"));
}

/// Only the exit codes differ, which both have released.
fn dns_that_does_not_follow_is_named(operator: &Operator) {
    operator.net.at("fra1").run("sed -i '2i exit 0' /etc/picored/handlers/nsupdate");
    operator.edit(|file| {
        file["handlers"]["dns"]["env"]["DNS_NAME"] = json!("www.example.com old.example.com new.example.com")
    });

    let (code, said) = operator.sets_up();
    assert!(
        said.contains(&format!("DNS answers no address for new.example.com, instead of {FRA1}")),
        "{said}"
    );
    assert_eq!(code, i32::from(operator.way == Way::Deploy));
}

impl Operator {
    fn edit(&self, change: impl FnOnce(&mut Value)) {
        site::edit(self.net.at("desk"), change);
    }

    /// Brings the file to all of its servers, and stops at the first that fails.
    fn sets_up(&self) -> (i32, String) {
        self.sets_up_without(None)
    }

    fn sets_up_without(&self, skipped: Option<&str>) -> (i32, String) {
        let desk = self.net.at("desk");
        if self.way == Way::Deploy {
            let skip = skipped.map(|name| format!("--skip {name}")).unwrap_or_default();
            return desk.code(&format!("{DEPLOY} {skip} 2>&1"));
        }

        let file: Value = serde_json::from_str(&desk.run("cat ~/picored.json")).expect("JSON");
        let mut all = String::new();
        for (name, entry) in file["nodes"].as_object().expect("an object") {
            if skipped == Some(name) {
                continue;
            }
            desk.run(&format!("cd; scp picored picored.json *.env {}:", entry["publish"][0]));
            let (code, said) = self.net.at(name).code(INSTALL);
            all += &said;
            if code != 0 {
                return (code, all);
            }
        }
        (0, all)
    }

    #[track_caller]
    fn succeeds(&self) -> String {
        let (code, said) = self.sets_up();
        println!("{said}");
        assert_eq!(code, 0);
        said
    }

    #[track_caller]
    fn fails(&self, cause: &str) {
        let (code, said) = self.sets_up();
        println!("{said}");
        assert!(code != 0 && said.contains(cause), "{cause}");
    }
}

fn serve(server: &Machine, page: &str) {
    server.run(&format!(
        r#"sed -i '/listen 443/s|return 200 [^;]*|return 200 "{page}"|' /etc/nginx/nginx.conf"#
    ));
    server.reload("nginx");
}

fn status(server: &Machine) -> Value {
    serde_json::from_slice(&server.output("picored status --json").stdout).unwrap_or_default()
}
