//! Tests `powerdns` against the real server, and checks the result with dig.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use serde_json::{Value, json};

use super::stage::{INVALID_SETS, Run};
use crate::support::{Folder, Server, Shell, free_port, shells, skip, soon, which};

const ZONE: &str = "example.test";
const NAME: &str = "www.example.test";
/// Contains characters that must be escaped for curl.
pub const KEY: &str = r#"key\"of-the-tests"#;
const SCHEMAS: [&str; 2] = [
    "/usr/share/pdns-backend-sqlite3/schema/schema.sqlite3.sql",
    "/usr/share/doc/pdns-backend-sqlite3/schema.sqlite3.sql",
];

/// Makes the search return nothing, like a backend that cannot search.
const NO_SEARCH: &str = "gsqlite3-search-records-query=SELECT content,ttl,prio,type,domain_id,disabled,name,auth \
    FROM records WHERE 0 AND name = :value AND content = :value2 LIMIT :limit\n";

/// A private PowerDNS with one zone, on high ports of 127.0.0.1.
pub struct Pdns {
    folder: Folder,
    dns: u16,
    pub api: u16,
    server: Server,
}

/// Runs `test` with a fresh server.
pub fn with_pdns(test: impl Fn(&Pdns, &Shell)) {
    with_settings("", test);
}

fn with_settings(settings: &str, test: impl Fn(&Pdns, &Shell)) {
    let Some(pdns) = Pdns::start(settings) else {
        return skip(
            "pdns_server, its sqlite3 backend, sqlite3, dig or curl is not installed; scripts/dev/setup does it",
        );
    };
    test(&pdns, &shells()[0]);
}

impl Pdns {
    pub fn start(settings: &str) -> Option<Pdns> {
        let program = which("pdns_server")?;
        which("dig").and(which("curl")).and(which("sqlite3"))?;
        let schema = SCHEMAS.into_iter().find(|path| Path::new(path).is_file())?;
        // Retry, because another process may take a port before the server binds it.
        (0..3)
            .find_map(|_| Pdns::start_once(&program, schema, settings))
            .or_else(|| panic!("pdns_server does not start"))
    }

    fn start_once(program: &Path, schema: &str, settings: &str) -> Option<Pdns> {
        let (folder, dns, api) = (Folder::public(), free_port(), free_port());
        let path = folder.path.display();
        let tables =
            Command::new("sqlite3").arg(folder.path.join("db")).stdin(fs::File::open(schema).ok()?).status();
        assert!(tables.expect("sqlite3 starts").success());
        let config = format!(
            "launch=gsqlite3\ngsqlite3-database={path}/db\nsocket-dir={path}\nsecurity-poll-suffix=\n\
             local-address=127.0.0.1\nlocal-port={dns}\ncache-ttl=0\nquery-cache-ttl=0\nnegquery-cache-ttl=0\n\
             api=yes\napi-key={KEY}\nwebserver=yes\nwebserver-address=127.0.0.1\nwebserver-port={api}\n\
             daemon=no\nguardian=no\nsecondary=yes\n{settings}"
        );
        folder.write("pdns.conf", &config);
        let log = fs::File::create(folder.path.join("log")).expect("a log");
        let mut command = Command::new(program);
        command.arg(format!("--config-dir={path}")).stdin(Stdio::null()).stdout(Stdio::null()).stderr(log);
        let server = Server(command.spawn().expect("pdns_server starts"));
        let pdns = Pdns { folder, dns, api, server };
        if !soon(|| pdns.call("GET", "zones", None).is_array()) {
            eprintln!("{}", fs::read_to_string(pdns.folder.path.join("log")).unwrap_or_default());
            return None;
        }
        let zone = json!({"name": "example.test.", "kind": "Native", "soa_edit_api": "INCREASE",
            "nameservers": ["ns.example.test."], "rrsets": [
                {"name": "alias.example.test.", "type": "CNAME", "ttl": 60, "records": [{"content": "ns.example.test."}]},
                {"name": "www.example.test.", "type": "TXT", "ttl": 60, "records": [{"content": "\"192.0.2.66, kept\""}]},
        ]});
        assert_eq!(pdns.call("POST", "zones", Some(zone))["name"], "example.test.");
        Some(pdns)
    }

    /// Calls the API directly. Returns null if it does not answer.
    pub fn call(&self, method: &str, path: &str, body: Option<Value>) -> Value {
        let mut curl = Command::new("curl");
        curl.args(["-q", "-s", "-X", method, "-H", &format!("X-API-Key: {KEY}")]);
        if let Some(body) = body {
            let file = self.folder.write("body", &body.to_string());
            curl.arg("--data-binary").arg(format!("@{}", file.display()));
        }
        curl.arg(format!("http://127.0.0.1:{}/api/v1/servers/localhost/{path}", self.api));
        serde_json::from_slice(&curl.output().expect("curl starts").stdout).unwrap_or(Value::Null)
    }

    /// The name's set of that type as the API shows it.
    fn rrset(&self, kind: &str) -> Value {
        let zone = self.call("GET", "zones/example.test.", None);
        let sets = zone["rrsets"].as_array().expect("rrsets");
        sets.iter()
            .find(|set| set["name"] == "www.example.test." && set["type"] == kind)
            .cloned()
            .unwrap_or_default()
    }

    pub fn run(&self, shell: &Shell, set: &str) -> Run {
        let run = Run::new(shell, "powerdns", set).env("POWERDNS_API_KEY", KEY);
        run.env("POWERDNS_URL", &format!("http://127.0.0.1:{}/", self.api))
    }

    pub fn dig(&self, name: &str, kind: &str, how: &str) -> Vec<String> {
        let mut dig = Command::new("dig");
        dig.args(["-r", "-p", &self.dns.to_string(), "+norecurse", "+time=2", "+tries=2", how, "+answer"]);
        let output = dig.args(["@127.0.0.1", name, kind]).output().expect("dig starts");
        let mut lines: Vec<String> =
            String::from_utf8_lossy(&output.stdout).lines().map(str::to_owned).collect();
        lines.sort();
        lines
    }

    pub fn records(&self, kind: &str) -> Vec<String> {
        self.dig(NAME, kind, "+short")
    }

    pub fn serial(&self) -> u32 {
        let soa = self.dig(ZONE, "SOA", "+short").concat();
        soa.split(' ').nth(2).and_then(|serial| serial.parse().ok()).expect("a serial in the SOA")
    }
}

#[test]
fn records_follow_the_set_and_an_equal_set_writes_nothing() {
    with_pdns(|pdns, shell| {
        let first = pdns.serial();
        let ended = pdns.run(shell, "192.0.2.1 198.51.100.7").ends_with(0);
        assert_eq!(ended.last_line(), "www.example.test: added A 192.0.2.1, added A 198.51.100.7");
        assert_eq!(pdns.records("A"), ["192.0.2.1", "198.51.100.7"]);
        assert_eq!(pdns.serial(), first + 1, "one transaction");

        pdns.run(shell, "198.51.100.7 192.0.2.1").ends_with(0).says("unchanged");
        assert_eq!(pdns.serial(), first + 1, "an equal set must not be written");

        pdns.run(shell, "192.0.2.1 198.51.100.7 2001:db8::10").ends_with(0);
        assert_eq!(pdns.records("AAAA"), ["2001:db8::10"]);
        pdns.run(shell, "192.0.2.1 203.0.113.10 2001:db8:0:1::10").ends_with(0);
        assert_eq!(pdns.records("A"), ["192.0.2.1", "203.0.113.10"]);
        assert_eq!(pdns.records("AAAA"), ["2001:db8:0:1::10"]);
        assert_eq!(pdns.serial(), first + 3, "both families in one transaction");
        pdns.run(shell, "192.0.2.1 203.0.113.10 2001:0DB8:0:1:0::0010").ends_with(0).says("unchanged");

        pdns.run(shell, "203.0.113.10").ends_with(0);
        assert!(pdns.records("AAAA").is_empty(), "a family without addresses goes while the other has some");
        pdns.run(shell, "2001:db8::10 ::ffff:192.0.2.7 2001:db8:0:0:1::").ends_with(0);
        assert!(pdns.records("A").is_empty());
        assert_eq!(pdns.records("AAAA"), ["2001:db8:0:0:1::", "2001:db8::10", "::ffff:192.0.2.7"]);
        pdns.run(shell, "2001:db8::10 ::ffff:192.0.2.7 2001:db8:0:0:1::").ends_with(0).says("unchanged");
        assert_eq!(pdns.serial(), first + 5);
        assert_eq!(pdns.records("TXT"), ["\"192.0.2.66, kept\""]);
    });
}

#[test]
fn several_names_and_another_ttl_are_one_transaction() {
    with_pdns(|pdns, shell| {
        pdns.run(shell, "192.0.2.1").ends_with(0);
        let before = pdns.serial();
        let run = pdns.run(shell, "192.0.2.1 2001:db8::1").env("DNS_TTL", "30");
        run.env("DNS_NAME", "WWW.example.test. example.test *.app.example.test www.example.test")
            .ends_with(0);
        assert_eq!(pdns.serial(), before + 1);
        assert!(pdns.dig(NAME, "A", "+noall").concat().contains("\t30\t"), "the TTL follows the setting");
        for name in [ZONE, "x.app.example.test"] {
            assert_eq!(pdns.dig(name, "AAAA", "+short"), ["2001:db8::1"]);
        }
    });
}

#[test]
fn comments_disabled_records_and_other_types_are_kept() {
    with_pdns(|pdns, shell| {
        let set = json!({"rrsets": [{"name": "www.example.test.", "type": "A", "ttl": 60, "changetype": "REPLACE",
            "records": [{"content": "192.0.2.1", "disabled": false}, {"content": "192.0.2.8", "disabled": true},
                        {"content": "192.0.2.9", "disabled": true}],
            "comments": [{"content": "},{\"content\":\"192.0.2.5\"", "account": "ops"}]}]});
        pdns.call("PATCH", "zones/example.test.", Some(set));
        assert_eq!(pdns.records("A"), ["192.0.2.1"]);
        pdns.run(shell, "192.0.2.1").ends_with(0).says("unchanged");

        pdns.run(shell, "192.0.2.2 192.0.2.9 2001:db8::1").ends_with(0);
        assert_eq!(pdns.records("A"), ["192.0.2.2", "192.0.2.9"]);
        let set = pdns.rrset("A");
        assert_eq!(set["comments"][0]["account"], "ops", "{set}");
        let off = |record: &&Value| record["disabled"] == true;
        let disabled: Vec<&Value> = set["records"].as_array().expect("records").iter().filter(off).collect();
        assert_eq!(disabled.len(), 1, "{set}");
        assert_eq!(disabled[0]["content"], "192.0.2.8");

        pdns.run(shell, "192.0.2.3").env("DNS_TYPES", "A").ends_with(0);
        assert_eq!(pdns.records("AAAA"), ["2001:db8::1"], "not ours");
        pdns.run(shell, "2001:db8::1").env("DNS_TYPES", "A").ends_with(65);
        pdns.run(shell, "2001:db8::1").ends_with(0);
        assert!(pdns.records("A").is_empty());
        assert_eq!(pdns.rrset("A")["records"].as_array().map(Vec::len), Some(1), "the disabled one stays");
    });
}

#[test]
fn disabled_records_stay_where_the_backend_cannot_search() {
    with_settings(NO_SEARCH, |pdns, shell| {
        assert_eq!(pdns.call("GET", "search-data?q=example.test&object_type=record", None), json!([]));
        let set = json!({"rrsets": [{"name": "www.example.test.", "type": "A", "ttl": 60, "changetype": "REPLACE",
            "records": [{"content": "192.0.2.1", "disabled": false}, {"content": "192.0.2.8", "disabled": true}]}]});
        pdns.call("PATCH", "zones/example.test.", Some(set));
        pdns.run(shell, "192.0.2.2 2001:db8::1")
            .env("DNS_NAME", "new.example.test www.example.test")
            .ends_with(0);
        assert_eq!(pdns.records("A"), ["192.0.2.2"]);
        let set = pdns.rrset("A");
        let disabled = json!({"content": "192.0.2.8", "disabled": true});
        assert!(set["records"].as_array().expect("records").contains(&disabled), "{set}");

        // If the zone is too large to read, publishing matters more than keeping disabled records.
        let long = vec![format!("\"{}\"", "x".repeat(250)); 150].join(" ");
        // One at a time: the API refuses bodies over 2 MB.
        for n in 0..120 {
            let set = json!({"rrsets": [{"name": format!("t{n}.example.test."), "type": "TXT", "ttl": 60,
                "changetype": "REPLACE", "records": [{"content": long, "disabled": false}]}]});
            pdns.call("PATCH", "zones/example.test.", Some(set));
        }
        pdns.run(shell, "192.0.2.3").ends_with(0).says("too large");
        assert_eq!(pdns.records("A"), ["192.0.2.3"]);
    });
}

/// Zones created by SQL, or by `pdnsutil create-zone` before 5.0, have no SOA-EDIT-API setting.
#[test]
fn a_zone_without_soa_edit_api_still_gets_a_new_serial() {
    with_pdns(|pdns, shell| {
        let zone = || {
            let mut zone = pdns.call("GET", "zones/example.test.?rrsets=false", None);
            let rule = zone["soa_edit_api"].take();
            for serial in ["serial", "edited_serial"] {
                zone[serial].take();
            }
            (rule, zone)
        };
        let sql = "DELETE FROM domainmetadata WHERE kind = 'SOA-EDIT-API'";
        let done = Command::new("sqlite3").arg(pdns.folder.path.join("db")).arg(sql).status();
        assert!(done.expect("sqlite3 starts").success());
        let (before, (rule, rest)) = (pdns.serial(), zone());
        assert_eq!(rule, "");
        pdns.run(shell, "192.0.2.1").env("PICORED_DRY_RUN", "1").ends_with(0);
        assert_eq!(zone(), (rule, rest.clone()), "a dry run changes nothing");

        pdns.run(shell, "192.0.2.1").ends_with(0).says("added");
        assert_eq!(pdns.serial(), before + 1);
        assert_eq!(zone(), ("INCREASE".into(), rest.clone()), "nothing else of the zone");

        pdns.call("PUT", "zones/example.test.", Some(json!({"soa_edit_api": "EPOCH"})));
        pdns.run(shell, "192.0.2.2").ends_with(0);
        assert_eq!(zone(), ("EPOCH".into(), rest), "what a person chose stays");
    });
}

#[test]
fn a_wildcard_is_not_searched_for_as_a_pattern() {
    with_pdns(|pdns, shell| {
        let set = |name: &str, disabled: bool| {
            json!({"name": format!("{name}.example.test."), "type": "A", "ttl": 60, "changetype": "REPLACE",
                "records": [{"content": "192.0.2.8", "disabled": disabled}]})
        };
        let mut sets: Vec<Value> = (10..1011).map(|n| set(&n.to_string(), false)).collect();
        sets.push(set("*", true));
        pdns.call("PATCH", "zones/example.test.", Some(json!({"rrsets": sets})));
        pdns.run(shell, "192.0.2.1").env("DNS_NAME", "*.example.test").ends_with(0).says("added");
        assert_eq!(pdns.dig("any.example.test", "A", "+short"), ["192.0.2.1"]);
        let found = pdns.call("GET", "search-data?q=%3F.example.test&object_type=record", None);
        let disabled = found.as_array().expect("a list").iter().filter(|record| record["disabled"] == true);
        assert_eq!(disabled.count(), 1, "the disabled one stays: {found}");
    });
}

#[test]
fn disabled_records_are_read_from_the_zone_if_the_search_is_truncated() {
    with_pdns(|pdns, shell| {
        let many = |count: u32| {
            let texts = (0..count).map(|n| json!({"content": format!("\"{n}\""), "disabled": false}));
            let set = json!({"rrsets": [{"name": "www.example.test.", "type": "TXT", "ttl": 60,
                "changetype": "REPLACE", "records": texts.collect::<Vec<_>>()}]});
            pdns.call("PATCH", "zones/example.test.", Some(set));
        };
        let set = json!({"rrsets": [{"name": "www.example.test.", "type": "A", "ttl": 60, "changetype": "REPLACE",
            "records": [{"content": "192.0.2.1", "disabled": false}, {"content": "192.0.2.8", "disabled": true}]}]});
        pdns.call("PATCH", "zones/example.test.", Some(set));
        many(1001);
        pdns.run(shell, "192.0.2.2").ends_with(0);
        assert_eq!(pdns.records("A"), ["192.0.2.2"], "no dead address is kept for the sake of a remark");
        let set = pdns.rrset("A");
        assert!(
            set["records"].as_array().expect("records").iter().any(|one| one["disabled"] == true),
            "{set}"
        );
    });
}

#[test]
fn an_empty_set_and_invalid_addresses_are_refused() {
    with_pdns(|pdns, shell| {
        pdns.run(shell, "192.0.2.1 2001:db8::1").ends_with(0);
        let before = pdns.serial();
        for set in INVALID_SETS.iter().chain(&["172.16.0.1", "192.0.2.1 fd00::1"]) {
            pdns.run(shell, set).ends_with(65).says("refused");
        }
        assert_eq!(pdns.serial(), before);
        assert_eq!(pdns.records("A"), ["192.0.2.1"]);
        pdns.run(shell, "").env("DNS_ALLOW_EMPTY", "1").ends_with(0);
        assert!(pdns.records("A").is_empty() && pdns.records("AAAA").is_empty());
        assert_eq!(pdns.records("TXT").len(), 1);
    });
}

#[test]
fn a_dry_run_prints_and_writes_nothing() {
    with_pdns(|pdns, shell| {
        let before = pdns.serial();
        let ended = pdns.run(shell, "192.0.2.1").env("PICORED_DRY_RUN", "1").ends_with(0);
        ended.says("nothing was written");
        assert_eq!(ended.last_line(), "www.example.test: would add A 192.0.2.1");
        assert_eq!(pdns.serial(), before);
        assert!(pdns.records("A").is_empty());
    });
}

#[test]
fn a_refusal_exits_with_1_and_says_what_to_do() {
    with_pdns(|pdns, shell| {
        let before = pdns.serial();
        let secondary = json!({"name": "copy.test.", "kind": "Secondary", "masters": ["127.0.0.1"]});
        pdns.call("POST", "zones", Some(secondary));
        let wrong =
            pdns.run(shell, "192.0.2.1").env("POWERDNS_API_KEY", "wrong-key-of-the-tests").ends_with(1);
        wrong.says("401").says("POWERDNS_API_KEY").keeps_quiet_about("wrong-key-of-the-tests");
        wrong.begins_with_cause("Unauthorized (HTTP 401");
        let unplaced = pdns.run(shell, "192.0.2.1").without_zone("www.example.test example.test");
        let unplaced = unplaced.env("POWERDNS_API_KEY", "wrong-key-of-the-tests").ends_with(1);
        unplaced.begins_with_cause("Unauthorized (HTTP 401");
        let missing =
            pdns.run(shell, "192.0.2.1").env("DNS_ZONE", "example.org").env("DNS_NAME", "www.example.org");
        missing.ends_with(1).says("no zone example.org");
        let copy = pdns.run(shell, "192.0.2.1").env("DNS_ZONE", "copy.test").env("DNS_NAME", "www.copy.test");
        copy.ends_with(1).says("primary");
        pdns.run(shell, "192.0.2.1").env("DNS_NAME", "alias.example.test").ends_with(1).says("CNAME");
        pdns.run(shell, "192.0.2.1").env("POWERDNS_SERVER_ID", "other").ends_with(1).says("POWERDNS_URL");
        assert_eq!(pdns.serial(), before);
    });
}

#[test]
fn a_name_in_another_zone_is_reported_and_does_not_block_the_others() {
    with_pdns(|pdns, shell| {
        pdns.call("POST", "zones", Some(json!({"name": "near.example.test.", "kind": "Native"})));
        pdns.run(shell, "192.0.2.1 192.0.2.9").ends_with(0);
        let run = pdns.run(shell, "192.0.2.1").env("DNS_NAME", "www.near.example.test www.example.test");
        run.ends_with(1).says("but in near.example.test").says("removed A 192.0.2.9");
        assert_eq!(pdns.records("A"), ["192.0.2.1"]);
    });
}

#[test]
fn a_server_that_hangs_or_is_gone_exits_with_75_in_time() {
    with_pdns(|pdns, shell| {
        pdns.server.signal("STOP");
        let ended = pdns.run(shell, "192.0.2.1").env("DNS_TIMEOUT", "2").ends();
        pdns.server.signal("CONT");
        assert_eq!(ended.code, 75, "{}", ended.output);
        ended.keeps_quiet_about(KEY);
        assert!(ended.took < Duration::from_secs(10), "took {:?}", ended.took);

        let gone =
            pdns.run(shell, "192.0.2.1").env("POWERDNS_URL", &format!("http://127.0.0.1:{}", free_port()));
        gone.ends_with(75);
        pdns.run(shell, "192.0.2.1").env("POWERDNS_URL", "http://gone.invalid:8081").ends_with(75);
        // No TLS there.
        let tls =
            pdns.run(shell, "192.0.2.1").env("POWERDNS_URL", &format!("https://127.0.0.1:{}", pdns.api));
        tls.ends_with(75);
    });
}

/// PowerDNS also accepts RFC 2136 updates from the `nsupdate` handler.
#[test]
fn dynamic_updates_work_and_a_dry_run_of_them_changes_nothing() {
    const SECRET: &str = "cGljb3JlZCB0ZXN0IGtleSBvZiAzMiBieXRlcyE9PT0=";
    with_settings("dnsupdate=yes\nallow-dnsupdate-from=127.0.0.0/8\n", |pdns, shell| {
        for name in ["picored", "reader"] {
            let key = json!({"name": name, "algorithm": "hmac-sha256", "key": SECRET});
            pdns.call("POST", "tsigkeys", Some(key));
        }
        let allowed = json!({"kind": "TSIG-ALLOW-DNSUPDATE", "metadata": ["picored"]});
        pdns.call("PUT", "zones/example.test./metadata/TSIG-ALLOW-DNSUPDATE", Some(allowed));
        let run = |set: &str, tsig: &str, dry: &str| {
            let run =
                Run::new(shell, "nsupdate", set).env("DNS_SERVER", "127.0.0.1").env("DNS_TIMEOUT", "10");
            run.env("DNS_PORT", &pdns.dns.to_string()).env("DNS_TSIG", tsig).env("PICORED_DRY_RUN", dry)
        };
        let key = format!("picored:{SECRET}");
        let ended = run("192.0.2.1 2001:db8::1", &key, "").ends_with(0);
        assert_eq!(ended.last_line(), "www.example.test: added A 192.0.2.1, added AAAA 2001:db8::1");
        let before = pdns.serial();
        run("192.0.2.1 2001:db8::1", &key, "1").ends_with(0).says("unchanged");
        run("192.0.2.2", &key, "1").ends_with(0).says("would remove A 192.0.2.1");
        run("192.0.2.1 2001:db8::1", &format!("reader:{SECRET}"), "1")
            .ends_with(1)
            .says("TSIG-ALLOW-DNSUPDATE");
        run("192.0.2.1 2001:db8::1", "picored:d3Jvbmcgd3Jvbmcgd3Jvbmc=", "1").ends_with(1).says("TSIG key");
        assert_eq!((pdns.serial(), pdns.records("A")), (before, vec!["192.0.2.1".to_owned()]));
    });
}

#[test]
fn without_a_zone_each_name_is_written_to_its_own() {
    with_pdns(|pdns, shell| {
        for (name, kind) in [("eu.example.test.", "Native"), ("lan.", "Native"), ("copy.test.", "Slave")] {
            let zone = json!({"name": name, "kind": kind, "nameservers": []});
            assert_eq!(pdns.call("POST", "zones", Some(zone))["name"], name);
        }
        let names = "www.copy.test www.gone.test www.example.test *.eu.example.test www.lan";
        let ended = pdns.run(shell, "192.0.2.1").without_zone(names).ends_with(1);
        ended.says("knows no zone for the name (affects www.gone.test)").says("copy.test is a Slave zone");
        for name in [NAME, "any.eu.example.test", "www.lan"] {
            assert_eq!(pdns.dig(name, "A", "+short"), ["192.0.2.1"], "{name}: {}", ended.output);
        }
    });
}

/// SQLite refuses one of two transactions that overlap.
#[test]
fn many_zones_in_one_database_file_change_in_one_run() {
    with_pdns(|pdns, shell| {
        let names: Vec<String> = (0..24).map(|number| format!("site{number}.test")).collect();
        for name in &names {
            let zone = json!({"name": format!("{name}."), "kind": "Native", "nameservers": []});
            assert_eq!(pdns.call("POST", "zones", Some(zone))["kind"], "Native");
        }

        for address in ["192.0.2.1", "192.0.2.2", "192.0.2.3"] {
            pdns.run(shell, address).without_zone(&names.join(" ")).ends_with(0);
        }
        for name in &names {
            assert_eq!(pdns.dig(name, "A", "+short"), ["192.0.2.3"], "{name}");
        }
    });
}
