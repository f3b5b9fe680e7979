//! A website as the README assumes it: web servers, BIND, and the operator's machine, `desk`.

use std::path::Path;

use serde_json::{Value, json};

use crate::bare;
use crate::machines::{Machine, Net, wait_for};

pub const THREE: &str = "203.0.113.10 fra1\n198.51.100.7 par1\n192.0.2.5 nyc1";
/// The same for `init --nodes`, and as [`dns`] returns them.
pub const NODES: &str = "fra1=203.0.113.10,par1=198.51.100.7,nyc1=192.0.2.5";
pub const ADDRESSES: [&str; 3] = ["192.0.2.5", "198.51.100.7", "203.0.113.10"];
pub const FILTER: &str = "nft 'add table inet t; add chain inet t in { type filter hook input priority 0; }'; nft add rule inet t in";
pub const DEPLOY: &str = "cd /srv/picored; scripts/deploy --yes ~/picored.json";
const PROGRAMS: [&str; 12] = [
    "ssh",
    "sshd",
    "cron",
    "named",
    "tsig-keygen",
    "dig",
    "nsupdate",
    "nginx",
    "nsenter",
    "openssl",
    "nft",
    "python3",
];

/// Creates servers with nginx, cron and sshd, a machine for BIND, and the operator's machine with the
/// sources. `servers` has the form of /etc/hosts.
pub fn furnished(servers: &str) -> Option<Net> {
    let hosts = format!("{servers}\n192.0.2.53 dns\n198.18.0.1 desk");
    let mut net = Net::new(&PROGRAMS)?;
    for line in hosts.lines() {
        let (address, name) = line.split_once(' ').expect("ADDRESS NAME");
        net.add(name, address);
    }
    net.trust("desk", &hosts);
    net.at("desk").show(Path::new(env!("CARGO_MANIFEST_DIR")), "/srv/picored");
    let desk = net.at("desk");
    desk.run(CERTIFICATE);
    let [key, certificate, ca] =
        ["site.key", "site.pem", "ca.pem"].map(|name| desk.run(&format!("cat ~/{name}")));
    for (_, server) in servers.lines().filter_map(|line| line.split_once(' ')) {
        let at = net.at(server);
        at.write("/etc/nginx/site.key", &key);
        at.write("/etc/nginx/site.pem", &certificate);
        at.write("/etc/nginx/ca.pem", &ca);
        at.run("mkdir -p /etc/ssl/certs && cat /etc/nginx/ca.pem >>/etc/ssl/certs/ca-certificates.crt");
        // With BIND, nothing needs curl.
        at.run("! curl=$(command -v curl) || mount --bind /dev/null $curl");
        at.write("/etc/nginx/nginx.conf", NGINX);
        at.write("/usr/local/sbin/sendmail", SENDMAIL);
        at.run("chmod 755 /usr/local/sbin/sendmail; mkdir -p /var/log/nginx /var/lib/nginx && nginx");
        at.run("ssh-keygen -q -A && /usr/sbin/sshd && cron");
    }
    let at = net.at("dns");
    at.run("mkdir -p /var/lib/bind /run/named");
    at.write(
        "/var/lib/bind/example.com",
        "$TTL 60\n@ SOA ns hostmaster 1 3600 600 86400 60\n@ NS ns\nns A 192.0.2.53\nwww A 198.18.0.99\n",
    );
    Some(net)
}

/// Like [`furnished`], with BIND running. `records` are further lines of the zone. ssh knows the servers only by their
/// addresses.
pub fn with_bind(servers: &str, records: &str) -> Option<Net> {
    bare::program()?;
    let net = furnished(servers)?;
    let zone = r#"zone "example.com" { type primary; file "example.com"; allow-update { key picored; }; };"#;
    net.at("dns").write("/etc/named.conf", &format!("{NAMED}include \"/etc/bind.key\";\n{zone}\n"));
    net.at("dns").run(&format!("echo '{records}' >>/var/lib/bind/example.com"));
    net.at("desk").run("echo 127.0.0.1 localhost >/etc/hosts");
    new_dns_key(&net);
    Some(net)
}

/// Starts BIND with a new key, and gives that to the operator. Returns its secret.
pub fn new_dns_key(net: &Net) -> String {
    let (desk, server) = (net.at("desk"), net.at("dns"));
    wait_for("BIND to stop", || (!server.try_run("pkill -x named")).then_some(()));
    server.run("tsig-keygen picored >/etc/bind.key; named -u root -c /etc/named.conf");
    let secret = server.run(r#"sed -n 's/.*secret "\(.*\)";/\1/p' /etc/bind.key"#);
    desk.write("~/dns.env", &format!("DNS_TSIG=hmac-sha256:picored:{secret}"));
    wait_for("BIND to answer", || desk.try_run("dig +time=1 @192.0.2.53 example.com SOA").then_some(()));
    secret.trim().into()
}

/// Runs `picored init`. The file keeps BIND as its only witness, because there is no Internet here.
pub fn init(desk: &Machine, site: &str, nodes: &str) {
    // init would refuse to lose the edits.
    if desk.try_run("test -s ~/picored.json") {
        edit(desk, |file| *file = json!({ "keys": file["keys"] }));
    }
    desk.run(&format!(
        "/srv/picored/target/static/picored-x86_64 init {site} --dns nsupdate --dns-server 192.0.2.53 --nodes {nodes} \
         --output ~/picored.json"
    ));
    edit(desk, |file| file["safety"]["witness"] = json!(["tcp://192.0.2.53:53"]));
}

pub fn edit(desk: &Machine, change: impl FnOnce(&mut Value)) {
    let mut file = serde_json::from_str(&desk.run("cat ~/picored.json")).expect("JSON");
    change(&mut file);
    desk.write("~/picored.json", &format!("{file:#}"));
}

/// Runs `scripts/deploy`, which must succeed.
pub fn deploy(desk: &Machine, options: &str) -> String {
    let said = desk.run(&format!("{DEPLOY} {options} 2>&1"));
    println!("$ deploy {options}\n{said}");
    said
}

pub fn dns(desk: &Machine) -> Vec<String> {
    answers(desk, "www.example.com A")
}

/// Sorted. dig prints a comment when it has to repeat a question.
pub fn answers(desk: &Machine, question: &str) -> Vec<String> {
    let said = desk.run(&format!("dig +short +time=5 +tries=3 @192.0.2.53 {question} || true"));
    let mut addresses: Vec<String> =
        said.lines().filter(|line| !line.starts_with(';')).map(Into::into).collect();
    addresses.sort();
    addresses
}

const NGINX: &str = "events { } pid /run/nginx.pid; error_log /var/log/nginx/error.log;
http { access_log off; ssl_certificate site.pem; ssl_certificate_key site.key;
    server { listen 80; return 301 https://www.example.com$request_uri; }
    server { listen 8080; location / { return 200 OK; } }
    server { listen 443 ssl; server_name www.example.com; location / { return 200 OK; } } }\n";

/// A CA, which stands in for a public one, and the site's certificate from it.
const CERTIFICATE: &str =
    "cd; new='openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 90'
    $new -keyout ca.key -out ca.pem -subj /CN=authority -addext keyUsage=keyCertSign &&
    $new -keyout site.key -out site.pem -subj /CN=www.example.com -CA ca.pem -CAkey ca.key \
        -addext subjectAltName=DNS:www.example.com,'DNS:*.example.com' -addext basicConstraints=CA:FALSE";

/// A sendmail that writes to a file.
const SENDMAIL: &str = "#!/bin/sh
case $* in *-FCronDaemon*) exec cat >>/var/mail/cron ;; *) exec cat >>/var/mail/root ;; esac\n";

pub const NAMED: &str = r#"options { directory "/var/lib/bind"; listen-on { 192.0.2.53; }; listen-on-v6 { none; };
    pid-file none; session-keyfile none; recursion no; dnssec-validation no; };
controls { };
"#;
