//! Follows the setup in first-cluster.md for BIND: once as it stands, and once with each mistake that deploy must catch.
//!
//! The tests provide what the page assumes: web servers, BIND, cron, and an operator who fills in the secret. They skip
//! only `make static`.

use std::fs;
use std::path::Path;
use std::time::Duration;

use crate::bare;
use crate::machines::{Net, wait_for, wait_up_to};
use crate::recipes::code_blocks;
use crate::site::{DEPLOY, FILTER, NAMED, THREE, dns, furnished};
use crate::support::{self, Folder};

pub const FOR_BIND: &str = "--dns nsupdate --dns-server 192.0.2.53 --ttl 30";
const SERVERS: [&str; 3] = ["fra1", "par1", "nyc1"];
const PAGE: &str = include_str!("../../etc/docs/first-cluster.md");

/// The page's first block that has these words.
fn block(words: &str) -> &'static str {
    code_blocks(PAGE).find(|block| block.contains(words)).expect(words).trim_end()
}

/// The page's `init`, changed for BIND as it says, and its deploy.
pub fn commands_for_bind() -> [String; 2] {
    assert!(PAGE.contains(FOR_BIND));
    let arguments = support::init_arguments().replace("--dns cloudflare", FOR_BIND);
    let init = format!("target/static/picored-x86_64 init {arguments} -o ~/picored.json");
    [init, block("scripts/deploy ~/picored.json").into()]
}

/// Each mistake: the server, the commands that make and undo it there, and what `scripts/deploy` must say.
const MISTAKES: [(&str, &str, &str, &str); 6] = [
    (
        "par1",
        "sed -i 's|location /|location = / { return 302 /login; } &|' /etc/nginx/nginx.conf",
        "sed -i 's|location = / { return 302 /login; } ||' /etc/nginx/nginx.conf",
        "302",
    ),
    (
        "nyc1",
        "FILTER tcp dport 7946 reject with tcp reset",
        "nft flush ruleset",
        "192.0.2.5:7946 over TCP: connection refused",
    ),
    (
        "nyc1",
        "FILTER udp dport 7946 drop",
        "nft flush ruleset",
        "192.0.2.5:7946 answers over TCP, but not over UDP",
    ),
    (
        "par1",
        "mv /usr/local/sbin/sendmail /root; for it in sendmail msmtp mail; do ! at=$(command -v $it) || \
         mount --bind /dev/null $at; done",
        "mv /root/sendmail /usr/local/sbin",
        "no sendmail is installed",
    ),
    ("nyc1", "FILTER iif eth0 tcp dport 443 reject", "nft flush ruleset", "no other server reaches it"),
    ("nyc1", "pkill -x cron", "cron", "cron is not running"),
];

/// `scripts/deploy` must fail, name the server and the cause, and leave DNS and all servers as they were.
fn is_caught(net: &Net, server: &str, cause: &str) {
    let (code, said) = net.at("desk").code(&format!("{DEPLOY} 2>&1"));
    let failures: Vec<&str> = said.lines().filter(|line| line.starts_with("  FAIL")).collect();
    assert!(
        code == 1 && !failures.is_empty() && failures.iter().all(|line| line.contains(cause)),
        "{cause}: {said}"
    );
    let last = said.lines().next_back().unwrap_or_default();
    assert!(last.contains(server) || failures.iter().all(|line| line.contains(server)), "{said}");
    assert_eq!(dns(net.at("desk")), ["198.18.0.99"], "{said}");
    for server in SERVERS {
        let at = net.at(server);
        assert!(
            !at.try_run("ls /etc/picored.json* || ls /etc/picored/*.new || pgrep -f '[-]-listen'"),
            "{server}: {said}"
        );
    }
}

fn mistakes_with_secrets(net: &Net) {
    let (desk, par1) = (net.at("desk"), net.at("par1"));
    desk.run("mkdir ~/par1; echo DNS_TSIG=hmac-sha256:picored:d3Jvbmcgc2VjcmV0 >~/par1/dns.env");
    is_caught(net, "par1", "handler dns");
    desk.run("rm -r ~/par1; mkdir ~/fra1 ~/nyc1; cp ~/dns.env ~/fra1; mv ~/dns.env ~/nyc1");
    is_caught(net, "par1", "/etc/picored/dns.env: no such file");
    // par1 has the secret from before, but runs picored as another user now.
    par1.write("/etc/picored/dns.env", &desk.run("cat ~/fra1/dns.env"));
    par1.run("chmod 600 /etc/picored/dns.env");
    desk.run("cd /srv/picored; scripts/install --user picored root@par1");
    let (code, said) = desk.code(&format!("{DEPLOY} 2>&1"));
    let report = said.split("  FAIL  par1: ").nth(1).unwrap_or_default();
    assert!(
        code == 1 && report.contains("dns.env: permission denied") && report.contains("runs as picored"),
        "{said}"
    );
    assert_eq!(dns(desk), ["198.18.0.99"]);
    par1.run("rm -r /etc/picored/dns.env /var/lib/picored");
    desk.run(
        "mv ~/fra1/dns.env ~; rm -r ~/fra1 ~/nyc1; cd /srv/picored; scripts/install --user root root@par1",
    );
}

/// `make test` runs this one, so it must not need the static programs.
#[test]
fn the_test_build_fails_over_as_the_page_says() {
    let Some(net) = furnished(THREE) else { return };
    let target = target_with_the_test_build();
    net.at("desk").show(&target.path, "/srv/picored/target");

    write_the_file(&net);
    deploy_and_fail_over(&net);
}

#[test]
fn the_page_leads_to_a_failover_and_each_mistake_is_told_before_dns_is_touched() {
    let Some(_) = bare::program() else { return };
    let Some(net) = furnished(THREE) else { return };

    write_the_file(&net);
    make_each_mistake(&net);
    deploy_and_fail_over(&net);
    later_changes(&net);
    for server in SERVERS {
        assert!(!net.at(server).try_run("test -s /var/mail/cron"), "cron had nothing to mail");
    }
}

/// A folder `target` in which this build stands in for the static one.
fn target_with_the_test_build() -> Folder {
    let target = Folder::new();
    fs::create_dir(target.file("static")).expect("own folder");
    support::install(
        Path::new(support::picored()),
        &target.file(&format!("static/picored-{}", std::env::consts::ARCH)),
    );
    target
}

/// Sets BIND up, and writes the configuration and the secret on the desk.
fn write_the_file(net: &Net) {
    let (desk, name_server) = (net.at("desk"), net.at("dns"));

    // BIND, as the page that the page links says.
    let page = include_str!("../../etc/docs/dns.md");
    let named_conf =
        page.split("```").find_map(|block| block.strip_prefix("conf\n")).expect("BIND's settings");
    let secret_line = page.split('`').find(|code| code.starts_with("DNS_TSIG=")).expect("its secret");
    let secret = name_server.run("tsig-keygen picored | sed -n 's/.*secret \"\\(.*\\)\";/\\1/p'");
    name_server.write("/etc/named.conf", &format!("{NAMED}{}", named_conf.replace("SECRET", secret.trim())));
    name_server.run("named -u root -c /etc/named.conf");
    wait_for("BIND to answer", || desk.try_run("dig +time=1 @192.0.2.53 example.com SOA").then_some(()));
    let [init, _] = commands_for_bind();
    let said = desk.run(&format!("cd /srv/picored\n{{ {init}; }} 2>&1"));
    assert!(said.contains("dns.env") && said.contains("DNS_TSIG="), "{said}");
    assert_eq!(desk.run("stat -c %a ~/picored.json"), "600\n");
    desk.run("grep -q '\"https\": \"https://www.example.com/' ~/picored.json");
    desk.write("~/dns.env", &secret_line.replace("SECRET", secret.trim()));
}

fn make_each_mistake(net: &Net) {
    mistakes_with_secrets(net);
    for (server, make, undo, cause) in MISTAKES {
        net.at(server).run(&make.replace("FILTER", FILTER));
        net.at(server).reload("nginx");
        is_caught(net, server, cause);
        net.at(server).run(undo);
        net.at(server).reload("nginx");
    }
}

fn deploy_and_fail_over(net: &Net) {
    let (desk, [_, deploy]) = (net.at("desk"), commands_for_bind());
    let events = block("picored events");

    let (code, said) = desk.code(&format!("cd /srv/picored; echo n | {deploy}"));
    let plan = said.split("What would change:").nth(1).unwrap_or_default();
    assert!(code == 1 && plan.contains("198.18.0.99") && plan.contains("203.0.113.10"), "{said}");
    assert_eq!(dns(desk), ["198.18.0.99"]);
    let said = desk.run(&format!("cd /srv/picored; echo y | {deploy}"));
    println!("{said}");
    assert!(said.contains("\nPICORED OK - fra1: 3 of 3"), "{said}");
    assert_eq!(dns(desk), ["192.0.2.5", "198.51.100.7", "203.0.113.10"]);

    assert!(SERVERS.iter().all(|server| net.at(server).try_run("grep -q 'Subject:.*test' /var/mail/root")));

    // The page says: "stop the web server on par1".
    desk.run(&format!("{events} >~/events 2>&1 </dev/null &"));
    wait_for("past events", || desk.try_run("grep -q . ~/events").then_some(()));
    net.at("par1").run("nginx -s stop");
    wait_up_to(Duration::from_mins(2), "par1 to go from DNS", || {
        assert!(
            !net.at("par1").code("picored status -v").1.contains("does not count yet"),
            "`grace` is over"
        );
        (dns(desk) == ["192.0.2.5", "203.0.113.10"]).then_some(())
    });
    for event in ["web is down at par1", "web should point to 192.0.2.5, 203.0.113.10"] {
        wait_for(event, || desk.try_run(&format!("grep -q '{event}' ~/events")).then_some(()));
    }
    let has_mail =
        |server: &&str| net.at(server).try_run("grep -q 'par1 is down .* and was removed' /var/mail/root");
    wait_up_to(Duration::from_mins(1), "a mail about it", || SERVERS.iter().any(has_mail).then_some(()));
    net.at("par1").run("nginx");
    wait_up_to(Duration::from_mins(2), "par1 to return", || (dns(desk).len() == 3).then_some(()));
}

/// A change is a reload. A server that refuses it keeps its old file, and so does the one after it.
fn later_changes(net: &Net) {
    let (desk, pids) = (net.at("desk"), || SERVERS.map(|server| net.at(server).run("pgrep -of __daemon")));
    let has = |word: &str| {
        SERVERS.map(|server| net.at(server).try_run(&format!("grep -q {word} /etc/picored.json")))
    };
    let before = pids();
    desk.run("sed -i 's/\"remind\": \"1d\"/\"remind\": \"12h\"/' ~/picored.json");
    let said = desk.run(DEPLOY);
    assert!(said.matches("applied changes to handlers.mail").count() == 3 && pids() == before, "{said}");
    assert_eq!(has("12h"), [true; 3]);

    // On par1, a folder is in the way of a new file of secrets. The tests pass, because they read the staged copy.
    desk.run(
        r#"echo A=1 >~/rack.env; sed -i 's|"remind"|"env_file": "/etc/picored/rack.env", &|' ~/picored.json"#,
    );
    net.at("par1").run("mkdir /etc/picored/rack.env");
    let (code, said) = desk.code(&format!("{DEPLOY} 2>&1"));
    assert!(code == 1 && said.contains("par1 keeps its old file"), "{said}");
    assert_eq!((has("rack"), pids()), ([true, false, false], before));
}
