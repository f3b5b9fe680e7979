//! How picored finds a zone's name servers, and waits for them. The servers are BIND, and the resolver is dnsmasq.

use std::time::Duration;

use serde_json::{Value, json};

use crate::machines::{Machine, Net, wait_for, wait_up_to, which};
use crate::site::{FILTER, NODES, THREE, deploy, edit, init, with_bind};
use crate::support::skip;

const ONE: &str = "203.0.113.10 fra1";
const PICORED: &str = "/srv/picored/target/static/picored-x86_64";
const DNSMASQ: &str =
    "dnsmasq --conf-file=/dev/null --user=root --no-resolv --bind-interfaces --server=192.0.2.53";
const NAMES: &str =
    "shop 700 A 198.18.0.9\nshop 900 AAAA 2001:db8::9\nalias 5 CNAME shop\nproxied 300 A 198.18.0.80";
/// It gets no NOTIFY and has no file, so it follows only when it is restarted.
const SECONDARY: &str = r#"options { directory "/tmp"; listen-on { none; }; listen-on-v6 { 2001:db8::54; };
    pid-file "/run/secondary.pid"; session-keyfile none; recursion no; dnssec-validation no; notify no; };
controls { };
zone "example.com" { type secondary; primaries { 192.0.2.53; }; };
"#;

/// Each round of questions waits for the dead server.
const ROUNDS: Duration = Duration::from_secs(150);

#[test]
fn the_name_servers_are_found_wherever_programs_resolve_names() {
    let Some(net) = with_parent_zone(ONE, NAMES, "") else { return };
    let desk = net.at("desk");
    configure(desk, "own", json!({ "DNS_NAME": "alias.example.com" }));
    let ttl_with = |resolvers: &str| {
        desk.run(&format!("printf 'nameserver %s\\n' {resolvers} >/etc/resolv.conf"));
        record(desk)["answer"]["ttl"].as_u64()
    };

    // This cache lowers each TTL to 7 s.
    desk.run("ip address add fe80::53/64 dev eth0 nodad");
    desk.run(&format!("{DNSMASQ} --max-ttl=7 --listen-address=127.0.0.2,::1,fe80::53"));
    desk.run(&format!("{FILTER} ip daddr 127.0.0.9 drop"));
    for resolvers in ["127.0.0.2", "::1", "fe80::53%eth0", "127.0.0.9 127.0.0.2"] {
        assert_eq!(ttl_with(resolvers), Some(900), "{resolvers}");
    }

    desk.run(&format!(
        "{DNSMASQ} --listen-address=127.0.0.3 --local=/example.com/ --server=/ns.example.com/192.0.2.53"
    ));
    assert_eq!(ttl_with("127.0.0.3"), Some(900), "the stub hides the domain, but not its parent");

    desk.run(&format!("{DNSMASQ} --listen-address=127.0.0.4 --local=/com/"));
    assert_eq!(ttl_with("127.0.0.4"), None, "the stub hides both");
    desk.write("/run/systemd/resolve/resolv.conf", "nameserver 127.0.0.2\n");
    assert_eq!(ttl_with("127.0.0.4"), Some(900), "the resolver behind the stub");

    desk.run(&format!(
        "rm /etc/resolv.conf /run/systemd/resolve/resolv.conf; {DNSMASQ} --listen-address=127.0.0.1"
    ));
    assert_eq!(record(desk)["answer"]["ttl"], 900, "no resolv.conf");

    net.at("dns").run(&format!("{FILTER} udp dport 53 drop"));
    assert_eq!(ttl_with("192.0.2.53"), Some(900), "only TCP");
}

#[test]
fn the_times_fit_all_of_the_names_and_the_provider() {
    let Some(net) = with_bind(ONE, NAMES) else { return };
    let desk = net.at("desk");
    desk.run("echo nameserver 192.0.2.53 >/etc/resolv.conf");

    for (program, names, ttl) in [
        ("own", "www.example.com missing.example.com alias.example.com", 900),
        ("own", "proxied.example.com", 300),
        ("cloudflare", "proxied.example.com", 60),
        ("cloudflare", "proxied.example.com shop.example.com", 900),
    ] {
        configure(desk, program, json!({ "DNS_NAME": names, "DNS_TTL": "30" }));
        let history = history_of_an_outage(desk);
        assert!(history.trim_end().ends_with(&format!(" {ttl}")), "{program}, {names}: {history}");
    }

    for (provider, secs) in [("netcup", 1_800), ("route53", 0)] {
        configure(desk, "lexicon", json!({ "DNS_NAME": "www.example.com", "LEXICON_PROVIDER": provider }));
        assert_eq!(record(desk)["patience_secs"], secs);
    }
}

#[test]
fn why_asks_four_name_servers_behind_a_slow_resolver() {
    let records = [2, 3, 4].map(|number| format!("@ NS ns{number}\nns{number} A 192.0.2.53\n")).concat();
    let Some(net) = with_bind(ONE, &records) else { return };
    let desk = net.at("desk");
    configure(desk, "own", json!({ "DNS_NAME": "www.example.com" }));
    desk.run(&format!(
        "{PICORED} run --cron; echo nameserver 127.0.0.2 >/etc/resolv.conf
         python3 /srv/picored/tests/servers/slow_resolver.py >/dev/null 2>&1 &"
    ));
    wait_for("both", || desk.try_run(&format!("dig example.com SOA && {PICORED} members")).then_some(()));

    let said = desk.run(&format!("{PICORED} why"));
    assert!(said.contains("www.example.com has 198.18.0.99"), "{said}");
}

/// The late secondary has only IPv6, and only the parent zone lists it. The lame server is a cache with a TTL of an hour.
#[test]
fn a_drain_waits_for_a_late_secondary_but_not_for_a_dead_or_lame_one() {
    let records = "@ NS dead\n@ NS lame\ndead A 192.0.2.99\nlame A 198.18.0.1\nlate AAAA 2001:db8::54";
    let delegation = "example NS late.example\nlate.example AAAA 2001:db8::54";
    let Some(net) = with_parent_zone(THREE, records, delegation) else { return };
    let [desk, par1] = ["desk", "par1"].map(|name| net.at(name));

    init(desk, "http://www.example.com:8080/", NODES);
    edit(desk, |file| {
        file["handlers"]["dns"]["env"]["DNS_TTL"] = json!("1");
        for (key, value) in [("interval", "2s"), ("timeout", "2s"), ("hold_up", "1s")] {
            file["apps"]["web"][key] = json!(value);
        }
    });
    desk.run(&format!(
        "{DNSMASQ} --listen-address=198.18.0.1 --min-cache-ttl=3600; dig @198.18.0.1 www.example.com"
    ));
    deploy(desk, "");

    // The handler lowers this TTL when it removes par1.
    par1.run(
        "ip address add 2001:db8::7/64 dev eth0 nodad; echo nameserver 192.0.2.53 >/etc/resolv.conf; . /etc/picored/dns.env
        printf 'server 192.0.2.53\\nadd www.example.com 4 A 198.51.100.7\\nsend\\n' | nsupdate -y $DNS_TSIG",
    );
    desk.write("/etc/secondary.conf", SECONDARY);
    desk.run("ip address add 2001:db8::54/64 dev eth0 nodad; named -n 1 -u root -c /etc/secondary.conf");
    let ask_secondary = "dig +short +time=1 @2001:db8::54 www.example.com";
    wait_for("the zone transfer", || par1.code(ask_secondary).1.contains("198.51.100.7").then_some(()));

    // The secondary loses every other datagram. 22 of them take longer than the wait for the dead server.
    desk.run(&format!("{FILTER} ip6 saddr 2001:db8::7 udp dport 53 counter numgen inc mod 2 == 0 drop"));
    par1.run(&format!(
        "(picored maint run -- sh -c '{ask_secondary} >/run/seen'; echo $? >/run/code) >/run/said 2>&1 &"
    ));
    for count in [11, 22] {
        wait_up_to(ROUNDS, "questions to the secondary", || (counted_packets(desk) >= count).then_some(()));
    }
    assert!(!par1.try_run("test -e /run/seen"), "{}", par1.run("cat /run/said"));

    desk.run("nft flush ruleset; kill $(cat /run/secondary.pid)");
    wait_for("the secondary to stop", || (!desk.try_run("pidof named")).then_some(()));
    desk.run("named -n 1 -u root -c /etc/secondary.conf");
    wait_up_to(ROUNDS, "the end of the turn", || par1.try_run("test -s /run/code").then_some(()));

    let [code, said, seen] = ["code", "said", "seen"].map(|file| par1.code(&format!("cat /run/{file}")).1);
    assert!(code == "0\n" && seen.contains("192.0.2.5") && !seen.contains("198.51.100.7"), "{said}{seen}");
    assert!(said.contains("dead.example.com, lame.example.com"), "{said}");
    assert!(said.contains("waiting 9s"), "the old TTL and the margin: {said}");
}

/// Like [`with_bind`], and a second BIND has the zone `com`, with `delegation` as further lines.
fn with_parent_zone(servers: &str, records: &str, delegation: &str) -> Option<Net> {
    if which("dnsmasq").is_none() {
        skip("dnsmasq is not installed");
        return None;
    }
    let net = with_bind(servers, records)?;
    let dns = net.at("dns");

    let head = "$TTL 60\n@ SOA registry hostmaster 1 3600 600 86400 60\n@ NS registry\nregistry A 192.0.2.60";
    dns.write(
        "/var/lib/bind/com",
        &format!("{head}\nexample NS ns.example\nns.example A 192.0.2.53\n{delegation}\n"),
    );
    // The first BIND stands in for a recursive resolver, so it gets the zone too.
    dns.run(
        r#"echo 'zone "com" { type primary; file "com"; };' >>/etc/named.conf; kill -HUP $(pidof named)
        sed '/example.com/d; s/192.0.2.53/192.0.2.60/' /etc/named.conf >/etc/parent.conf
        ip address add 192.0.2.60/32 dev eth0; named -n 1 -u root -c /etc/parent.conf"#,
    );
    for server in ["192.0.2.53", "192.0.2.60"] {
        wait_for("the zone com", || {
            dns.try_run(&format!("dig +short +time=1 @{server} com NS | grep registry")).then_some(())
        });
    }
    Some(net)
}

/// Writes a file with a handler that never runs.
fn configure(desk: &Machine, program: &str, env: Value) {
    let path = format!("/usr/local/bin/{program}");
    desk.run(&format!("cp /bin/true {path}"));
    let file = json!({
        "bind": "127.0.0.1",
        "apps": { "web": { "checks": [{ "tcp": "127.0.0.1:80" }] } },
        "handlers": { "dns": { "run": [path], "mode": "sync", "apps": ["web"], "env": env } },
    });
    desk.write("/etc/picored.json", &file.to_string());
}

/// What deploy learns about the first name.
fn record(desk: &Machine) -> Value {
    let lines = desk.run(&format!("{PICORED} __records /etc/picored.json"));
    serde_json::from_str(lines.lines().next().expect("a line")).expect("JSON")
}

/// Returns a history whose last number is the TTL during an outage.
fn history_of_an_outage(desk: &Machine) -> String {
    let spans = "web\tfra1\t0\t\t1700000000 1700000010 2 5 2 0 \n";
    desk.write(
        "/run/pending",
        &format!("{}\n", json!({ "file": "/run/history", "now": 1_700_000_010, "spans": spans })),
    );
    desk.run(&format!("rm -f /run/history; {PICORED} __store history write /etc/picored.json </run/pending; cat /run/history"))
}

fn counted_packets(machine: &Machine) -> u32 {
    machine.run("nft list ruleset | grep -o 'packets [0-9]*' | tr -dc 0-9").parse().expect("a number")
}
