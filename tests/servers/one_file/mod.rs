//! Follows the README on two servers, from a laptop that has only the program, ssh and scp.

pub mod bad_days;
mod first_months;
mod forgotten;
mod long_page;
mod removal;
pub mod stage;
pub mod terminal;

use std::time::Duration;

use serde_json::{Value, json};

use crate::certificates::moving::wait_for_dns;
use crate::certificates::web::Web;
use crate::machines::{Net, wait_for, wait_up_to};
use crate::recipes::code_blocks;
use crate::site;
use stage::{FRA1, PASSWORD, SERVERS, TOKEN};
use terminal::converse;

const README: &str = include_str!("../../../README.md");
const SITE_AND_SERVERS: [(&str, &str); 5] = [
    ("Site [", ""),
    ("Text that", ""),
    ("This server", ""),
    ("The other servers", "par1=198.51.100.7"),
    ("Primary server", ""),
];
const CLOUDFLARE_AND_CHAT: [(&str, &str); 3] =
    [("DNS provider", ""), ("(not shown)", TOKEN), ("for alerts", "https://ntfy.sh/my-secret-topic")];

#[derive(Clone, Copy, PartialEq)]
enum Login {
    Root,
    Sudo,
    Dropbear,
}

#[test]
fn at_bind_each_wrong_answer_is_asked_again_and_both_servers_renew() {
    let Some(net) = stage::with_certbot() else { return };
    let line = net.at("desk").run("cat ~/dns.env");
    let secret = line.trim().rsplit(':').next().expect("the key's secret");
    let dialogue = [
        ("Site [", "shop.example.com"),
        ("Site [", ""),
        ("Text that", "not on the page"),
        ("Text that", ""),
        ("This server", "198.51.100.7"),
        ("The other servers", FRA1),
        ("This server", ""),
        ("The other servers", "par1=198.51.100"),
        ("The other servers", "par1=198.51.100.7"),
        ("Primary server", "nyc1"),
        ("Primary server", ""),
        ("DNS provider", "nobody"),
        ("DNS provider", "BIND"),
        ("name server [192.0.2.53]", ""),
        ("(not shown)", "d3Jvbmc="),
        ("DNS provider [bind]", ""),
        ("name server", ""),
        ("(not shown)", secret),
        ("for alerts", "http://127.0.0.1:9/"),
        ("for alerts", "ops@example.com"),
    ];

    let screen = install_on_both(&net, Login::Root, &dialogue);
    assert!(!screen.contains(secret) && screen.matches("FAIL").count() == 8);
    fail_over(&net, &SERVERS, "/var/mail/root");
    copy_the_site(&net);
    renew_on_both(&net);
    lose_the_relay(&net);
}

#[test]
fn at_cloudflare_a_login_with_sudo_is_enough_and_both_servers_renew() {
    let Some(net) = stage::with_certbot() else { return };
    for server in SERVERS {
        stage::lock_root_out(net.at(server));
    }
    at_cloudflare(&net, Login::Sudo);

    assert!(net.at("par1").run("cat /etc/cron.d/picored").contains(blocks("text")[0]));
    renew_on_both(&net);
}

#[test]
fn with_busybox_the_manual_shows_what_really_happens() {
    let Some(net) = stage::with_busybox() else { return };
    at_cloudflare(&net, Login::Dropbear);

    for server in SERVERS.map(|name| net.at(name)) {
        server.run("picored install --yes && picored uninstall --purge");
        assert_eq!(server.run("crontab -l; find /usr/local -type f"), "");
        // crond reaps its last job only after some seconds.
        wait_for("picored to be gone", || (!server.try_run("pidof picored")).then_some(()));
    }
    assert_eq!(site::dns(net.at("desk")).len(), 2);
}

fn at_cloudflare(net: &Net, login: Login) {
    stage::move_to_cloudflare(net);
    let screen = install_on_both(net, login, &[&SITE_AND_SERVERS[..], &CLOUDFLARE_AND_CHAT].concat());
    assert!(!screen.contains(TOKEN));

    let shown = include_str!("../../../etc/docs/install.md").split("```").nth(1).expect("the dialogue");
    for line in shown.lines().skip(1) {
        assert!(screen.contains(line), "install.md has: {line}");
    }

    let mut file: Value = serde_json::from_str(&net.at("fra1").run("cat /etc/picored.json")).expect("JSON");
    file["keys"] = json!(["…"]);
    file["handlers"].as_object_mut().expect("an object").remove("chat");
    assert_eq!(file, serde_json::from_str::<Value>(blocks("json")[0]).expect("JSON"));

    fail_over(net, &["dns"], "/srv/chat");
}

/// Returns the screen of the first server's install.
fn install_on_both(net: &Net, login: Login, answers: &[(&str, &str)]) -> String {
    let desk = net.at("desk");
    // The first block builds the program.
    let commands = login.adapt(&blocks("sh")[1..].concat());
    let [copy, first, fetch, copy_again, second] = commands.lines().collect::<Vec<_>>()[..] else {
        panic!("the README must have five commands: {commands}")
    };
    let password = Vec::from_iter((login == Login::Sudo).then_some(("password for", PASSWORD)));
    let dialogue = |answers| [&password[..], answers, &[("Add it?", "y"), ("Go live?", "y")]].concat();

    converse(desk, copy, &[]);
    let screen = converse(desk, first, &dialogue(answers));
    assert!(screen.contains(&[fetch, copy_again, second].join("\n  ")));

    let (_, status) = net.at("fra1").code("picored status");
    assert!(status.contains("1 of 2 alive, waiting for par1") && !status.contains("CRITICAL"), "{status}");
    assert_eq!(site::dns(desk), [FRA1]);

    converse(desk, fetch, &[]);
    converse(desk, copy_again, &[]);
    let said = converse(desk, second, &dialogue(&[]));
    assert!(said.contains("PICORED OK - par1: 2 of 2") && said.contains("The hand-over works"));
    wait_for("fra1 to prove its hand-over by itself", || {
        net.at("fra1").try_run(r#"picored status --json | grep '"hand_over":"on"'"#).then_some(())
    });
    wait_for_dns(net, &SERVERS);
    screen
}

/// The sixth command stops the web server. The alert must arrive in `mailbox` on one of the `machines`.
fn fail_over(net: &Net, machines: &[&str], mailbox: &str) {
    net.at("par1").run("nginx -s stop");
    wait_for_dns(net, &["fra1"]);

    let has_alert =
        |name: &&str| net.at(name).try_run(&format!("grep 'par1 is down .* was removed' {mailbox}"));
    wait_up_to(Duration::from_mins(2), "an alert", || machines.iter().any(has_alert).then_some(()));
    let status = code_blocks(README).next().expect("the failover on the first screen");
    wait_for("the README's status", || {
        net.at("fra1").code("picored status").1.starts_with(status).then_some(())
    });

    net.at("par1").run("nginx");
    wait_for_dns(net, &SERVERS);
}

/// Follows site-files.md. `copies.rs` tests what picored does with a server that has missed the copy.
fn copy_the_site(net: &Net) {
    let blocks = Vec::from_iter(code_blocks(include_str!("../../../etc/docs/site-files.md")));
    let [copy, output, setting] = blocks.try_into().expect("the test uses every block");
    let (desk, servers) = (net.at("desk"), SERVERS.map(|name| net.at(name)));
    desk.write("~/site/index.html", "new");
    for server in servers {
        server.run("mkdir -p /var/www");
    }

    assert_eq!(desk.run(&format!("cd; {copy}")), output);

    let path = setting.split('"').nth(3).expect("the version's file");
    let [on_fra1, on_par1] = servers.map(|server| server.run(&format!("picored __version {path}")));
    assert!(on_fra1.starts_with("version ") && on_fra1 == on_par1, "{on_fra1} {on_par1}");
    assert_eq!(servers.map(|server| server.run("cat /var/www/html/index.html")), ["new"; 2]);
}

fn renew_on_both(net: &Net) {
    let servers = SERVERS.map(|name| net.at(name));
    for server in servers {
        server.run("umount /usr/bin/curl");
    }

    // The CA can ask only the other server.
    for (server, other) in servers.into_iter().zip(["par1", "fra1"]) {
        wait_for_dns(net, &SERVERS);
        server.run("picored maint on --for 1h");
        wait_for_dns(net, &[other]);
        Web::Nginx.renew(server);
        server.run("picored maint off");
    }
}

/// The operator restores an old configuration of nginx on par1. A reload saves the wait for the next test.
fn lose_the_relay(net: &Net) {
    let [fra1, par1] = SERVERS.map(|name| net.at(name));
    wait_for_dns(net, &SERVERS);
    par1.run("sed -i /picored-/d /etc/nginx/80.site");
    par1.reload("nginx");
    fra1.run("picored reload");

    let fault = "fail to renew on fra1.* par1 does not relay";
    wait_for("a warning", || par1.try_run(&format!("picored status | grep '{fault}'")).then_some(()));
    wait_up_to(Duration::from_mins(4), "an alert", || {
        fra1.try_run(&format!("grep '{fault}' /var/mail/root")).then_some(())
    });
}

/// The code blocks of the README's section in this language.
fn blocks(language: &str) -> Vec<&'static str> {
    let section =
        README.split("\n## ").find(|section| section.starts_with("Two servers")).expect("the section");
    section.split("```").filter_map(|block| block.strip_prefix(language)?.strip_prefix('\n')).collect()
}

impl Login {
    fn adapt(self, commands: &str) -> String {
        match self {
            Self::Root => commands.into(),
            Self::Sudo => commands.replace("root@", "admin@").replace("./", "sudo ./"),
            Self::Dropbear => commands.replace("scp ", "scp -O "),
        }
    }
}
