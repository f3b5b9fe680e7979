//! The handlers that run picored-dns: their upgrade from the last release, and their work beside real name servers and firewalls.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use serde_json::{Value, json};

use crate::bare;
use crate::machines::{Machine, Net, wait_for, wait_up_to};
use crate::site::{ADDRESSES, FILTER, NAMED, THREE};
use crate::support::{self, Folder, skip};

const NYC1: &str = ADDRESSES[0];
const PAR1: &str = ADDRESSES[1];
const FRA1: &str = ADDRESSES[2];

/// Three web servers, PowerDNS, and the operator's machine, `desk`.
struct Cluster(Net);

/// par1's handler is edited, and nyc1 has a prefix outside PATH.
#[test]
fn an_upgrade_one_server_at_a_time_keeps_powerdns_following() {
    let Some(cluster) = Cluster::new() else { return };
    let [desk, fra1, par1, nyc1] = ["desk", "fra1", "par1", "nyc1"].map(|name| cluster.0.at(name));
    let Some(_sources) = show_released(desk) else { return };

    desk.run(&format!("{INSTALL_RELEASED} fra1 par1 && {INSTALL_RELEASED} --prefix /opt nyc1"));
    par1.run("sed -i '1a echo \"$PICORED_REMOVE\" >>/var/log/removed' /etc/picored/handlers/powerdns");
    let edited = par1.run("cat /etc/picored/handlers/powerdns");
    cluster.start();

    cluster.upgrade(fra1);
    hide_curl(fra1);
    cluster.choose_runner(nyc1);
    cluster.fail_and_recover(fra1, &[NYC1, PAR1]);

    let said = cluster.upgrade(par1);
    assert!(said.contains("handlers/powerdns has local changes and was kept"), "{said}");
    assert_eq!(par1.run("cat /etc/picored/handlers/powerdns"), edited);
    cluster.choose_runner(fra1);
    cluster.fail_and_recover(par1, &[NYC1, FRA1]);

    cluster.choose_runner(par1);
    cluster.fail_and_recover(nyc1, &[PAR1, FRA1]);
    par1.run(&format!("grep -Fw {NYC1} /var/log/removed"));

    cluster.upgrade(nyc1);
    hide_curl(nyc1);
    assert!(!nyc1.try_run("command -v picored-dns"));
    cluster.choose_runner(nyc1);
    cluster.fail_and_recover(fra1, &[NYC1, PAR1]);

    nyc1.run(&format!(
        "POWERDNS_URL={POWERDNS_URL} POWERDNS_API_KEY=secret DNS_NAME=hand.example.test PICORED_UP_ADDRS={NYC1} \
         /etc/picored/handlers/powerdns"
    ));
    assert_eq!(cluster.addresses("hand"), [NYC1]);
}

#[test]
fn a_resync_asks_the_name_servers_only_if_the_api_has_no_room() {
    let Some(net) = with_programs(&["ip", "nsenter", "named", "dig", "python3"]) else { return };
    let server = net.at("n1");

    // BIND and the API begin with the same records.
    let records = [
        ("@", 60, "A", PAR1),
        ("@", 60, "A", FRA1),
        ("www", 60, "CNAME", "example.test."),
        ("shop", 60, "A", PAR1),
        ("shop", 60, "A", FRA1),
        ("moved", 60, "A", NYC1),
        ("moved", 60, "A", FRA1),
        ("slow", 900, "A", PAR1),
        ("slow", 900, "A", FRA1),
    ];
    start_bind(server, &records);
    start_digitalocean(server, &records);
    let both = format!("{PAR1} {FRA1}");

    // With so many servers, one request uses up this one's part of the minute, and of the hour.
    let resync = &format!("{RESYNC} PICORED_ALL_NODES=\"$(seq -s ' ' 1000)\"");
    run_digitalocean(server, resync, "shop.example.test", &both);
    assert_ne!(
        server.run("cat /srv/api/log.jsonl; : >/srv/api/log.jsonl"),
        "",
        "an expired token would show"
    );

    for names in ["shop.example.test", "example.test www.example.test"] {
        let said = run_digitalocean(server, resync, names, &both);
        assert!(said.contains("already up to date"), "{said}");
        assert_eq!(server.run("cat /srv/api/log.jsonl"), "", "{names} needs no request");
    }

    for name in ["moved", "slow"] {
        let said = run_digitalocean(server, resync, &format!("{name}.example.test"), &both);
        assert_eq!(at_digitalocean(server, name), [format!("60 {PAR1}"), format!("60 {FRA1}")], "{said}");
    }

    server.run("kill -9 $(cat /run/named.pid)");
    wait_for("BIND to end", || (!server.try_run("test -e /proc/$(cat /run/named.pid)/exe")).then_some(()));
    let said =
        run_digitalocean(server, &format!("{resync} PICORED_PURPOSE=repair"), "shop.example.test", FRA1);
    assert_eq!(at_digitalocean(server, "shop"), [format!("60 {FRA1}")], "{said}");
}

#[test]
fn a_blocked_address_family_does_not_fail_the_run() {
    let Some(net) = with_programs(&["ip", "nsenter", "nft", "python3"]) else { return };
    let server = net.at("n1");
    start_digitalocean(server, &[]);
    server.run("printf '::1 localhost\\n127.0.0.1 localhost\\n' >/etc/hosts");

    for (verdict, address) in [("drop", FRA1), ("reject with icmpv6 type admin-prohibited", PAR1)] {
        let chain = format!("chain input {{ type filter hook input priority 0; tcp dport 8081 {verdict}; }}");
        server.run(&format!("nft 'flush ruleset; table ip6 wall {{ {chain}; }}'"));
        run_digitalocean(server, "DIGITALOCEAN_URL=http://localhost:8081/v2", "www.example.test", address);
        assert_eq!(at_digitalocean(server, "www"), [format!("60 {address}")]);
    }
}

/// BIND has an old copy of the zone, which does not follow the API.
#[test]
fn why_and_status_believe_the_name_servers_and_doctor_names_a_cname() {
    let Some(net) = with_programs(&["ip", "nsenter", "named", "dig", "python3"]) else { return };
    let server = net.at("n1");
    start_bind(
        server,
        &[
            ("proxied", 300, "A", NYC1),
            ("www", 60, "A", FRA1),
            ("www", 60, "A", PAR1),
            ("shop", 60, "CNAME", "www"),
        ],
    );
    start_digitalocean(server, &[("shop", 60, "CNAME", "www.example.test.")]);
    configure(server, "proxied.example.test www.example.test");
    server.run("picored run --cron");

    let fault = format!("DNS still has {PAR1} for www.example.test");
    wait_up_to(PATIENCE, "the warning", || {
        server.code("picored status --json").1.contains(&fault).then_some(())
    });
    assert!(server.code("picored doctor").1.contains(&fault));
    let why = server.run("picored why | tr -s ' \\n' ' '");
    assert!(
        why.contains(&format!("www.example.test has {PAR1} {FRA1}, which DIFFERS (asked: ns.example.test)")),
        "{why}"
    );

    configure(server, "proxied.example.test");
    server.run("picored reload");
    wait_up_to(PATIENCE, "its end", || server.try_run("picored status").then_some(()));

    configure(server, "shop.example.test");
    let (_, said) = server.code("picored doctor");
    assert!(said.contains("shop.example.test is a CNAME of www.example.test. If"), "{said}");

    server.run("kill -STOP $(cat /run/named.pid)");
    assert!(server.run("picored why | tr -s ' \\n' ' '").contains("no name server has answered"));
}

#[test]
fn records_and_addresses_without_failover_are_a_warning_until_they_are_managed() {
    let Some(net) = with_programs(&["ip", "nsenter", "named", "dig", "python3"]) else { return };
    let server = net.at("n1");
    let hint = format!("1 . ipv4hint={FRA1}");
    start_bind(
        server,
        &[
            ("plain", 60, "A", FRA1),
            ("six", 60, "A", FRA1),
            ("six", 60, "AAAA", "2001:db8::10"),
            ("hint", 60, "A", FRA1),
            ("hint", 60, "HTTPS", &hint),
            ("proxied", 300, "A", NYC1),
            ("proxied", 300, "AAAA", "2001:db8::80"),
        ],
    );
    start_digitalocean(server, &[]);

    let manage_only_a = |name: &str, change: fn(&mut Value)| {
        configure(server, &format!("{name}.example.test"));
        let mut file: Value = serde_json::from_str(&server.run("cat /etc/picored.json")).expect("JSON");
        file["handlers"]["dns"]["env"]["DNS_TYPES"] = "A".into();
        change(&mut file);
        server.write("/etc/picored.json", &file.to_string());
        server.run("picored reload || picored run --cron");
    };
    let wait_for_status = |code: i32, text: &str| {
        wait_up_to(PATIENCE, text, || {
            let status = server.code("picored status");
            (status.0 == code && status.1.contains(text)).then_some(())
        });
    };

    let fault = "AAAA records of six.example.test get no failover (2001:db8::10)";
    manage_only_a("six", |_| {});
    wait_for_status(1, fault);
    for command in ["why", "doctor"] {
        let said = server.code(&format!("picored {command} | tr -s ' \\n' ' '")).1;
        assert!(said.contains(fault), "{said}");
    }

    manage_only_a("proxied", |_| {});
    wait_for_status(0, "PICORED OK");

    manage_only_a("hint", |_| {});
    wait_for_status(1, &format!("the HTTPS record of hint.example.test gets no failover ({FRA1})"));

    manage_only_a("plain", |file| file["publish"] = json!([FRA1, "2001:db8::10"]));
    wait_for_status(1, "DNS_TYPES keeps the servers' AAAA records out of DNS (2001:db8::10)");

    manage_only_a("six", |file| file["safety"]["without"] = json!(["all-records"]));
    wait_for_status(0, "PICORED OK");
    manage_only_a("six", |_| {});
    wait_for_status(1, fault);

    // A second handler has the other type.
    manage_only_a("six", |file| {
        file["publish"] = json!([FRA1, "2001:db8::10"]);
        file["handlers"]["dns6"] = file["handlers"]["dns"].clone();
        file["handlers"]["dns6"]["env"]["DNS_TYPES"] = "AAAA".into();
    });
    wait_for_status(0, "PICORED OK");
}

#[test]
fn picored_dns_is_checked_like_a_handler() {
    let Some(net) = with_programs(&["ip", "nsenter"]) else { return };
    let server = net.at("n1");
    configure(server, "www.example.test");
    server.run("picored check-config && chmod 777 /usr/local/bin/picored-dns");

    let handler = "/etc/picored/handlers/digitalocean";
    for (command, why) in [
        ("check-config", "picored-dns can be written by others"),
        (&format!("__exec -- {handler}"), "picored-dns can be written by others"),
        (&format!("__exec -- /usr/bin/env {handler}"), "must belong to root"),
    ] {
        let (code, said) = server.code(&format!("picored {command} 2>&1"));
        assert!(code != 0 && said.contains(why), "{command}: {said}");
    }

    let (code, said) = server.code("rm /usr/local/bin/picored-dns; picored check-config");
    assert!(code != 0 && said.contains("to /usr/local/bin/picored-dns"), "{said}");
    server.run("picored run --cron");
    wait_for("picored to start without it", || server.try_run("picored members").then_some(()));
}

/// One machine, n1, with copies of the programs and the handlers.
fn with_programs(needed: &[&str]) -> Option<Net> {
    let mut net = Net::new(needed)?;
    net.add("n1", "192.0.2.53");
    let server = net.at("n1");
    server.show(Path::new(env!("CARGO_MANIFEST_DIR")), "/srv/picored");
    server.show(Path::new(env!("CARGO_BIN_EXE_picored")), "/srv/build/picored");
    server.show(Path::new(env!("CARGO_BIN_EXE_picored")), "/srv/build/picored-dns");
    server.run("install -D -t /usr/local/bin /srv/build/* && install -D -t /etc/picored/handlers /srv/picored/etc/handlers/*");
    Some(net)
}

/// A single node that publishes [`FRA1`] at DigitalOcean.
fn configure(server: &Machine, names: &str) {
    let config = json!({
        "advertise": "192.0.2.53", "publish": [FRA1],
        "keys": ["AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8="],
        "apps": { "web": { "checks": "always_up" } },
        "handlers": { "dns": {
            "run": ["/etc/picored/handlers/digitalocean"], "debounce": "0s", "min_interval": "1s", "resync": "1s",
            "env": {
                "DIGITALOCEAN_URL": "http://127.0.0.1:8081/v2", "DIGITALOCEAN_API_TOKEN": "digitalocean-token-of-the-tests",
                "DNS_ZONE": "example.test", "DNS_NAME": names, "TMPDIR": "/tmp",
            },
        } },
        "safety": { "settle": "1s" },
        "log": { "file": "/var/log/picored.log" },
    });
    server.write("/etc/picored.json", &config.to_string());
}

/// Gives the machine the last release, as for [`INSTALL_RELEASED`]. Its sources last as long as the returned folder.
fn show_released(machine: &Machine) -> Option<Folder> {
    let program = support::released()?;
    let (_, commit) = program.to_str().and_then(|path| path.rsplit_once('-')).expect("picored-COMMIT");
    let sources = Folder::new();

    let script = "git archive $1 etc scripts README.md LICENSE-MIT LICENSE-APACHE | tar -x -C \"$0\"";
    let mut unpack = Command::new("sh");
    unpack.args(["-c", script]).arg(&sources.path).arg(commit).current_dir(env!("CARGO_MANIFEST_DIR"));
    let (code, said) = support::run(&mut unpack);
    assert_eq!(code, 0, "{said}");

    machine.show(&sources.path, "/srv/released");
    machine.show(&program, "/srv/picored-released");
    Some(sources)
}

/// Also returns the command with which that version deploys itself.
pub fn show_released_deploy(desk: &Machine) -> Option<(Folder, String)> {
    let sources = show_released(desk)?;
    Some((sources, "/srv/released/scripts/deploy --program /srv/picored-released".into()))
}

fn hide_curl(server: &Machine) {
    server.run("mount --bind /dev/null $(command -v curl)");
    assert!(!server.try_run("curl --version"));
}

impl Cluster {
    fn new() -> Option<Cluster> {
        bare::program()?;
        if !Path::new(POWERDNS_SCHEMA).is_file() {
            skip("not installed: pdns-backend-sqlite3 (scripts/dev/setup test)");
            return None;
        }

        let programs = [
            "ip",
            "nsenter",
            "ssh",
            "sshd",
            "nginx",
            "nft",
            "curl",
            "dig",
            "pdns_server",
            "pdnsutil",
            "sqlite3",
        ];
        let mut net = Net::new(&programs)?;
        let hosts = format!("{THREE}\n192.0.2.53 dns\n198.18.0.1 desk");
        for (address, name) in hosts.lines().filter_map(|line| line.split_once(' ')) {
            net.add(name, address);
        }
        net.trust("desk", &hosts);
        net.at("desk").show(Path::new(env!("CARGO_MANIFEST_DIR")), "/srv/picored");

        let cluster = Cluster(net);
        for server in cluster.servers() {
            server.write("/etc/nginx/nginx.conf", NGINX);
            server.run("mkdir -p /var/log/nginx /var/lib/nginx && nginx");
            server.run("ssh-keygen -q -A && /usr/sbin/sshd");
        }
        start_powerdns(cluster.0.at("dns"));
        Some(cluster)
    }

    fn servers(&self) -> [&Machine; 3] {
        ["fra1", "par1", "nyc1"].map(|name| self.0.at(name))
    }

    fn start(&self) {
        let config = json!({
            "nodes": { "fra1": { "publish": [FRA1] }, "par1": { "publish": [PAR1] }, "nyc1": { "publish": [NYC1] } },
            "keys": ["AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8="],
            "apps": { "web": {
                "checks": [{ "http": "http://{addr}:8080/" }],
                "interval": "1s", "timeout": "1s", "rise": 1, "fall": 3, "hold_up": "0s",
            } },
            "handlers": { "dns": {
                "run": ["/etc/picored/handlers/powerdns"], "debounce": "0s", "min_interval": "1s",
                "env_file": "/etc/picored/dns.env",
                "env": { "POWERDNS_URL": POWERDNS_URL, "DNS_NAME": "www.example.test", "DNS_TYPES": "A" },
            } },
            "safety": { "settle": "1s" },
            "log": { "file": "/var/log/picored.log" },
        });

        for server in self.servers() {
            server.write("/etc/picored.json", &config.to_string());
            server.write("/etc/picored/dns.env", "POWERDNS_API_KEY=secret\n");
            server.run(&format!("{PICORED} run --cron"));
        }
        self.wait_for_dns(&ADDRESSES);
    }

    /// Returns what the installer says.
    fn upgrade(&self, server: &Machine) -> String {
        let said = self.0.at("desk").run(&format!("/srv/picored/scripts/install {}", server.name));
        assert!(said.contains("and restarted"), "{said}");
        said
    }

    /// The node that ran last is the runner. The firewall makes sure that each later change of DNS is its work.
    fn choose_runner(&self, server: &Machine) {
        let name = &server.name;
        self.0.at("dns").run(&format!(
            "nft flush ruleset; {FILTER} ip saddr != {name} tcp dport 8081 reject with tcp reset"
        ));

        let names_it = |node: &Machine| runner(node).as_ref() == Some(name);
        wait_up_to(PATIENCE, &format!("{name} to be the runner"), || {
            if !names_it(server) {
                server.try_run(&format!("{PICORED} sync"));
            }
            self.servers().into_iter().all(names_it).then_some(())
        });
    }

    /// Stops the server's nginx until DNS has only the `others`.
    fn fail_and_recover(&self, server: &Machine, others: &[&str]) {
        self.wait_for_dns(&ADDRESSES);
        server.run("nginx -s stop");
        wait_for("nginx to end", || (!server.try_run("pidof nginx")).then_some(()));
        self.wait_for_dns(others);

        server.run("nginx");
        self.wait_for_dns(&ADDRESSES);
    }

    fn wait_for_dns(&self, addresses: &[&str]) {
        let what = format!("DNS to have {addresses:?}");
        wait_up_to(PATIENCE, &what, || (self.addresses("www") == addresses).then_some(()));
    }

    fn addresses(&self, name: &str) -> Vec<String> {
        let (_, said) =
            self.0.at("desk").code(&format!("dig +short @192.0.2.53 {name}.example.test A | sort"));
        said.lines().map(str::to_owned).collect()
    }
}

fn runner(server: &Machine) -> Option<String> {
    let output = server.output(&format!("{PICORED} status --json"));
    let status: Value = serde_json::from_slice(&output.stdout).ok()?;
    status["handlers"][0]["runner"].as_str().map(str::to_owned)
}

fn start_powerdns(server: &Machine) {
    server.write("/etc/powerdns/pdns.conf", POWERDNS);
    server.run(&format!("sqlite3 /var/lib/pdns.db <{POWERDNS_SCHEMA}"));
    server.run("pdnsutil create-zone example.test ns.example.test");
    server.run("setsid pdns_server >/var/log/pdns.log 2>&1 &");

    let ask = format!("curl -fs -H 'X-API-Key: secret' {POWERDNS_URL}/api/v1/servers/localhost/zones");
    wait_for("PowerDNS to answer", || server.try_run(&ask).then_some(()));
}

/// A record of example.test: its relative name, TTL, type and value.
type Record<'a> = (&'a str, u32, &'a str, &'a str);

/// BIND is also the machine's resolver.
fn start_bind(server: &Machine, records: &[Record<'_>]) {
    let mut zone =
        String::from("$TTL 60\n@ SOA ns hostmaster 1 3600 600 86400 60\n@ NS ns\nns A 192.0.2.53\n");
    for (name, ttl, kind, value) in records {
        zone += &format!("{name} {ttl} {kind} {value}\n");
    }
    server.write("/var/lib/bind/example.test", &zone);

    let options = NAMED.replace("pid-file none", "pid-file \"/run/named.pid\"");
    server.write(
        "/etc/named.conf",
        &(options + r#"zone "example.test" { type primary; file "example.test"; };"#),
    );
    server.run("named -n 1 -u root -c /etc/named.conf; echo nameserver 192.0.2.53 >/etc/resolv.conf");
    wait_for("BIND to answer", || {
        server.try_run("dig +short example.test SOA | grep -q hostmaster").then_some(())
    });
}

/// Starts the imitation of DigitalOcean's API, which logs each request in /srv/api/log.jsonl.
fn start_digitalocean(server: &Machine, records: &[Record<'_>]) {
    let set = |(name, ttl, kind, value): &Record<'_>| json!({ "name": name, "ttl": ttl, "type": kind, "values": [value] });
    let sets: Vec<Value> = records.iter().map(set).collect();
    server.write("/srv/api/seed.json", &json!({ "digitalocean": sets }).to_string());
    server.write("/srv/api/plan.json", "{}");
    server.write("/srv/api/log.jsonl", "");

    server.run(
        "setsid python3 /srv/picored/tests/handlers/api/clouds.py 8081 /srv/api >/srv/api/output 2>&1 &",
    );
    let connect = "python3 -c 'import socket; socket.create_connection((\"127.0.0.1\", 8081))'";
    wait_for("the API to listen", || server.try_run(connect).then_some(()));
}

/// Runs the handler, which must succeed. All machines share /dev/shm, so it keeps its counts in /tmp.
fn run_digitalocean(server: &Machine, variables: &str, names: &str, addresses: &str) -> String {
    server.run(&format!(
        "DIGITALOCEAN_URL=http://127.0.0.1:8081/v2 DIGITALOCEAN_API_TOKEN=digitalocean-token-of-the-tests \
         DNS_ZONE=example.test DNS_NAME='{names}' DNS_TIMEOUT=60 PICORED_UP_ADDRS='{addresses}' TMPDIR=/tmp \
         {variables} /etc/picored/handlers/digitalocean 2>&1"
    ))
}

/// The name's records as "TTL VALUE", sorted.
fn at_digitalocean(server: &Machine, name: &str) -> Vec<String> {
    let state: Value = serde_json::from_str(&server.run("cat /srv/api/state.json")).expect("JSON");
    let all = state["digitalocean"].as_array().expect("a list");

    let text = |record: &Value| format!("{} {}", record["ttl"], record["data"].as_str().expect("text"));
    let mut records: Vec<String> = all.iter().filter(|record| record["name"] == name).map(text).collect();
    records.sort();
    records
}

/// Leaves time for lost gossip, and for the retries of a node that the firewall refuses.
const PATIENCE: Duration = Duration::from_mins(3);
const INSTALL_RELEASED: &str = "/srv/released/scripts/install --program /srv/picored-released";
/// Finds the program under either prefix, and leaves the daemon's PATH alone.
const PICORED: &str = "$(command -v picored || echo /opt/bin/picored)";
const RESYNC: &str = "PICORED_REASON=resync PICORED_PURPOSE=resync PICORED_SHARE=1/1 PICORED_SELF=n1 \
    PICORED_ALL_NODES='n1 n2 n3' PICORED_UP_NODES='n1 n2'";

const NGINX: &str = "events { } pid /run/nginx.pid; error_log /var/log/nginx/error.log;
http { access_log off; server { listen 8080; location / { return 200 OK; } } }\n";

const POWERDNS_URL: &str = "http://192.0.2.53:8081";
const POWERDNS_SCHEMA: &str = "/usr/share/pdns-backend-sqlite3/schema/schema.sqlite3.sql";
const POWERDNS: &str =
    "launch=gsqlite3\ngsqlite3-database=/var/lib/pdns.db\nsocket-dir=/run\nsecurity-poll-suffix=
local-address=192.0.2.53\ncache-ttl=0\nquery-cache-ttl=0\nnegquery-cache-ttl=0
api=yes\napi-key=secret\nwebserver=yes\nwebserver-address=192.0.2.53\nwebserver-allow-from=0.0.0.0/0\n";
