//! Follows the README's setup literally: its commands, its configuration, and its lines for named.conf and
//! dns.env.
//!
//! The test provides what the README assumes: web servers, BIND, cron, and an operator who fills in the key
//! and the secret. It skips only `make static`, which must have run before.

use std::path::Path;
use std::time::Duration;

use crate::bare;
use crate::machines::{Machine, Net, wait_for, wait_up_to};

const HOSTS: &str = "203.0.113.10 fra1\n198.51.100.7 par1\n192.0.2.5 nyc1\n192.0.2.53 dns\n198.18.0.1 desk";
const SERVERS: [&str; 3] = ["fra1", "par1", "nyc1"];
const PROGRAMS: [&str; 11] =
    ["ssh", "sshd", "cron", "named", "tsig-keygen", "dig", "nsupdate", "nginx", "nsenter", "curl", "openssl"];

/// Returns the code blocks of the README's setup section, as (language, text).
fn blocks() -> Vec<(String, String)> {
    let readme = include_str!("../../README.md");
    let section = readme
        .split_once("<!-- five minutes")
        .and_then(|(_, rest)| rest.split_once("<!-- end of five minutes"));
    let section = section.expect("the README's five minutes are between two comments").0;
    let mut parts = section.split("\n```");
    parts.next();
    let mut found = Vec::new();
    while let (Some(block), Some(_)) = (parts.next(), parts.next()) {
        let (language, text) = block.split_once('\n').expect("a block has lines");
        found.push((language.to_owned(), text.to_owned()));
    }
    found
}

/// The next block, which must be in this language.
fn next(blocks: &mut std::vec::IntoIter<(String, String)>, language: &str) -> String {
    let (found, text) = blocks.next().expect("there is one more block");
    assert_eq!(found, language, "{text}");
    text
}

fn dns(desk: &Machine) -> Vec<String> {
    let said = desk.run("dig +short +time=1 +tries=1 @192.0.2.53 www.example.com A || true");
    let mut addresses: Vec<String> = said.lines().map(str::to_owned).collect();
    addresses.sort();
    addresses
}

#[test]
fn the_readme_leads_to_a_cluster_of_three() {
    let Some(_) = bare::program() else { return };
    let Some(net) = furnished() else { return };
    let (desk, name_server) = (net.at("desk"), net.at("dns"));
    let mut blocks = blocks().into_iter();

    // 1. Build and install.
    let copy = next(&mut blocks, "sh");
    let copy = copy.strip_prefix("make static\n").expect("it is built first");
    let said = desk.run(&format!("cd /srv/picored\n{copy}"));
    assert_eq!(said.matches("next: ").count(), 3, "{said}");

    // 2. Edit the configuration, keeping the key that init made.
    let made = desk.run("cat ~/picored.json");
    let key = made
        .split_once("\"keys\": [\"")
        .and_then(|(_, rest)| rest.split_once('"'))
        .expect("init makes a key")
        .0;
    let shown = next(&mut blocks, "json");
    assert!(shown.contains("the key that init made"));
    desk.write("~/picored.json", &shown.replace("the key that init made", key));
    assert_eq!(desk.run("stat -c %a ~/picored.json"), "600\n");

    // 3. Give picored access to DNS.
    let zone = next(&mut blocks, "text");
    name_server.run("tsig-keygen picored >/etc/bind.key");
    name_server.write("/etc/named.conf", &format!("{NAMED}include \"/etc/bind.key\";\n{zone}\n"));
    name_server.run("named -u root -c /etc/named.conf");
    let secret = name_server.run("sed -n 's/.*secret \"\\(.*\\)\";/\\1/p' /etc/bind.key");
    let env = next(&mut blocks, "text");
    desk.write("~/dns.env", &format!("{}\n", env.replace("SECRET", secret.trim())));
    wait_for("BIND to answer", || desk.try_run("dig +time=1 @192.0.2.53 example.com SOA").then_some(()));

    // 4. Copy both files.
    let copied = desk.run(&next(&mut blocks, "sh"));
    assert!(!copied.contains("problem"), "{copied}");
    let all = ["192.0.2.5", "198.51.100.7", "203.0.113.10"];
    wait_up_to(Duration::from_secs(240), "cron, and all three in DNS", || (dns(desk) == all).then_some(()));
    for server in SERVERS {
        // At the start of each minute, cron's `run --cron` briefly appears as a second process.
        let one = || (net.at(server).daemon().lines().count() == 1).then_some(());
        wait_for(&format!("{server} to have one picored"), one);
        assert!(net.at(server).try_run("test -e /var/run/crond.pid"), "{server}: by cron");
    }

    // 5. Watch it work.
    let look = next(&mut blocks, "sh");
    let lines: Vec<&str> = look.lines().collect();
    let [status, test_handler, events] = lines[..] else { panic!("status, test-handler, events: {look}") };
    let said = wait_for("all to be well", || {
        let (code, said) = desk.code(status);
        (code == 0).then_some(said)
    });
    assert!(said.starts_with("PICORED OK - fra1: 3 of 3"), "{said}");
    // `test-handler` is refused until the first run has ended.
    wait_for("the dry run to pass", || desk.try_run(test_handler).then_some(()));
    let events = events.split('#').next().unwrap_or_default();
    desk.run(&format!("{events} >~/events 2>&1 </dev/null &"));
    wait_for("past events", || desk.try_run("grep -q . ~/events").then_some(()));

    // The README says: "now stop a web server".
    net.at("par1").run("nginx -s stop");
    wait_up_to(Duration::from_secs(120), "par1 to go from DNS", || {
        (dns(desk) == ["192.0.2.5", "203.0.113.10"]).then_some(())
    });
    for event in ["web is down at par1", "web should point to 192.0.2.5, 203.0.113.10"] {
        wait_for(event, || desk.try_run(&format!("grep -q '{event}' ~/events")).then_some(()));
    }
    let kept = desk.run("dig +short @192.0.2.53 www.example.com AAAA");
    assert_eq!(kept, "2001:db8::10\n", "the example leaves AAAA records alone");
    wait_for("a mail about it", || {
        SERVERS
            .iter()
            .any(|server| net.at(server).try_run("grep -q 'app-down web par1' /var/mail/root"))
            .then_some(())
    });
    assert!(blocks.next().is_none(), "the README has a block that this test does not run");
    for server in SERVERS {
        assert!(!net.at(server).try_run("test -s /var/mail/cron"), "cron had nothing to mail");
    }
}

/// Creates servers with nginx, cron and sshd, a machine for BIND, and the operator's machine with the
/// sources.
fn furnished() -> Option<Net> {
    let mut net = Net::new(&PROGRAMS)?;
    for line in HOSTS.lines() {
        let (address, name) = line.split_once(' ').expect("ADDRESS NAME");
        net.add(name, address);
    }
    net.trust("desk", HOSTS);
    net.at("desk").show(Path::new(env!("CARGO_MANIFEST_DIR")), "/srv/picored");
    let desk = net.at("desk");
    desk.run(CERTIFICATE);
    let (key, certificate) = (desk.run("cat ~/site.key"), desk.run("cat ~/site.pem"));
    for server in SERVERS {
        let at = net.at(server);
        at.write("/etc/nginx/site.key", &key);
        at.write("/etc/nginx/site.pem", &certificate);
        // The certificate is self-signed, so make the server trust it.
        at.run("mkdir -p /etc/ssl/certs && cat /etc/nginx/site.pem >>/etc/ssl/certs/ca-certificates.crt");
        at.write("/etc/nginx/nginx.conf", NGINX);
        at.write("/usr/local/sbin/sendmail", SENDMAIL);
        at.run("chmod 755 /usr/local/sbin/sendmail; mkdir -p /var/log/nginx /var/lib/nginx && nginx");
        at.run("ssh-keygen -q -A && /usr/sbin/sshd && cron");
    }
    let at = net.at("dns");
    at.run("mkdir -p /var/lib/bind /run/named");
    at.write(
        "/var/lib/bind/example.com",
        "$TTL 60\n@ SOA ns hostmaster 1 3600 600 86400 60\n@ NS ns\nns A 192.0.2.53\nwww AAAA 2001:db8::10\n",
    );
    Some(net)
}

const NGINX: &str = "events { } pid /run/nginx.pid; error_log /var/log/nginx/error.log;
http { access_log off; ssl_certificate site.pem; ssl_certificate_key site.key;
    server { listen 80; return 301 https://www.example.com$request_uri; }
    server { listen 443 ssl; server_name www.example.com; location /health { return 200 OK; } } }\n";

const CERTIFICATE: &str = "openssl req -x509 -newkey rsa:2048 -nodes -keyout ~/site.key -out ~/site.pem -days 90 \
    -subj /CN=www.example.com -addext subjectAltName=DNS:www.example.com 2>&1";

/// A sendmail that writes to a file.
const SENDMAIL: &str = "#!/bin/sh
case $* in *-FCronDaemon*) exec cat >>/var/mail/cron ;; *) exec cat >>/var/mail/root ;; esac\n";

const NAMED: &str = r#"options { directory "/var/lib/bind"; listen-on { 192.0.2.53; }; listen-on-v6 { none; };
    pid-file none; session-keyfile none; recursion no; dnssec-validation no; };
controls { };
"#;
