//! Tests `lexicon` with the real library: Debian's and the current one from PyPI. It talks to a real
//! PowerDNS, to moto's Route 53, and to a stand-in for other providers that also injects faults.
//!
//! Every run has a dead proxy for HTTPS, so no request can leave this machine.

mod credentials;
mod route53;
mod stand_in;

use std::fs;
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use serde_json::json;

use crate::api::powerdns::{KEY, Pdns};
use crate::api::stage::{Run, handlers};
use crate::support::{Folder, Server, free_port, picored_dns, shells, skip, soon};

const HELPERS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/handlers/lexicon");
const DEBIAN: &str = "/usr/bin";
const CURRENT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/target/tools/lexicon/bin");
const LIBRARIES: [&str; 2] = [DEBIAN, CURRENT];

fn is_installed() -> bool {
    let debian = ["lexicon", "boto3"].map(|name| Path::new("/usr/lib/python3/dist-packages").join(name));
    let current = Path::new(CURRENT).with_file_name("requirements.txt");
    let is_installed = current.exists() && debian.iter().all(|path| path.exists());
    if !is_installed {
        skip("dns-lexicon, boto3 or moto is not installed; scripts/dev/setup does it");
    }
    is_installed
}

/// Prepares a run for www.example.test, without DNS_ZONE. `library` is the directory of a python3. The run fails
/// the test if it writes to its working directory or to HOME, which is the same place.
fn run(library: &str, provider: &str, set: &str) -> Run {
    let mut run = Run::new(&shells()[0], "lexicon", set);
    let place: PathBuf = run.command.get_current_dir().expect("a folder").into();
    run.command = Command::new(handlers().join("lexicon"));
    run.command.env_clear().current_dir(&place).env("HOME", &place).env("TMPDIR", &place);
    run.env("PATH", library)
        .env("PICORED_DNS_PROGRAM", picored_dns())
        .env("https_proxy", "http://127.0.0.1:1")
        .env("AWS_EC2_METADATA_DISABLED", "true")
        .env("DNS_TIMEOUT", "60")
        .env("DNS_NAME", "www.example.test")
        .env("LEXICON_PROVIDER", provider)
        .env("PICORED_UP_ADDRS", set)
}

/// Sends the provider's requests to a local port.
fn redirected(run: Run, port: u16) -> Run {
    run.env("PYTHONPATH", HELPERS).env("PYTHONDONTWRITEBYTECODE", "1").env("TEST_PORT", &port.to_string())
}

fn serve(command: &mut Command, folder: &Folder, port: u16) -> Server {
    let log = fs::File::create(folder.file("log")).expect("a log");
    let child = command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(log).spawn();
    let server = Server(child.expect("the server starts"));
    assert!(soon(|| TcpStream::connect(("127.0.0.1", port)).is_ok()), "{}", folder.read("log"));
    server
}

fn with_pdns(libraries: &[&str], test: impl Fn(&Pdns, &dyn Fn(&str) -> Run)) {
    for library in libraries.iter().filter(|_| is_installed()) {
        let Some(pdns) = Pdns::start("") else {
            return skip("PowerDNS is not installed; scripts/dev/setup does it");
        };
        let url = format!("http://127.0.0.1:{}", pdns.api);
        test(&pdns, &|set| {
            let run = run(library, "powerdns", set).env("LEXICON_POWERDNS_AUTH_TOKEN", KEY);
            run.env("LEXICON_POWERDNS_PDNS_SERVER", &url)
        });
    }
}

#[test]
fn records_at_powerdns_follow_the_set_and_an_equal_set_writes_nothing() {
    with_pdns(&LIBRARIES, |pdns, run| {
        let records = |kind| pdns.dig("www.example.test", kind, "+short");
        let ended = run("192.0.2.1 192.0.2.10 2001:db8::1").ends_with(0);
        assert_eq!(
            ended.output,
            "www.example.test: added A 192.0.2.1, added A 192.0.2.10, added AAAA 2001:db8::1\n"
        );
        assert_eq!(records("A"), ["192.0.2.1", "192.0.2.10"]);
        assert!(pdns.dig("www.example.test", "AAAA", "+noall").concat().contains("\t60\t"));

        let serial = pdns.serial();
        let ended = run("2001:0DB8:0::01 192.0.2.10 192.0.2.1").env("DNS_TTL", "30").ends_with(0);
        assert_eq!(
            ended.last_line(),
            "unchanged: www.example.test already up to date. \
             Failover of www.example.test is slow with a TTL of 60 s; lower it to 30 s at the provider"
        );
        let ended = run("192.0.2.2 192.0.2.10").env("PICORED_DRY_RUN", "1").ends_with(0);
        assert_eq!(
            ended.says("the right to write was not tested").last_line(),
            "www.example.test: would add A 192.0.2.2, would remove A 192.0.2.1, would remove AAAA 2001:db8::1"
        );
        assert_eq!(pdns.serial(), serial);

        let ended = run("192.0.2.2 192.0.2.10").ends_with(0);
        assert_eq!(
            ended.last_line(),
            "www.example.test: added A 192.0.2.2, removed A 192.0.2.1, removed AAAA 2001:db8::1"
        );
        assert_eq!(records("A"), ["192.0.2.10", "192.0.2.2"]);
        assert!(records("AAAA").is_empty());
        assert_eq!(records("TXT"), ["\"192.0.2.66, kept\""]);
    });
}

#[test]
fn each_name_finds_its_zone_and_a_failing_name_does_not_block_the_others() {
    with_pdns(&[CURRENT], |pdns, run| {
        for zone in ["other.test.", "near.example.test."] {
            pdns.call(
                "POST",
                "zones",
                Some(json!({"name": zone, "kind": "Native", "nameservers": ["ns.test."]})),
            );
        }
        let away = json!({"name": "away.example.test.", "type": "NS", "ttl": 60, "changetype": "REPLACE",
            "records": [{"content": "ns.test."}]});
        pdns.call("PATCH", "zones/example.test.", Some(json!({"rrsets": [away]})));
        let bad = "alias.example.test www.away.example.test www.none.test";
        let good = "Example.test. *.app.example.test www.near.example.test www.other.test";
        run("192.0.2.1")
            .env("DNS_NAME", &format!("{bad} {good}"))
            .ends_with(1)
            .says("there is a CNAME at alias.example.test")
            .says("but in away.example.test, a separate zone")
            .says("(affects www.none.test)")
            .says("The provider has no zone for the name")
            .says("Changes already made: example.test: added A 192.0.2.1; *.app.example.test: added");
        for name in ["example.test", "x.app.example.test", "www.near.example.test", "www.other.test"] {
            assert_eq!(pdns.dig(name, "A", "+short"), ["192.0.2.1"], "{name}");
        }
        let parent = pdns.call("GET", "zones/example.test.", None).to_string();
        assert!(!parent.contains("www.near") && !parent.contains("www.away"), "{parent}");
    });
}

#[test]
fn the_last_line_begins_with_the_providers_answer_or_the_systems_error() {
    with_pdns(&LIBRARIES, |_, run| {
        for zone in ["", "example.test"] {
            let run =
                || run("192.0.2.1").env("DNS_NAME", "www.example.test example.test").env("DNS_ZONE", zone);
            let revoked = run().env("LEXICON_POWERDNS_AUTH_TOKEN", "revoked-key-of-the-tests");
            revoked.ends_with(1).begins_with_cause("Unauthorized (HTTP 401");
            let away =
                run().env("LEXICON_POWERDNS_PDNS_SERVER", &format!("http://127.0.0.1:{}", free_port()));
            away.ends_with(75).begins_with_cause("Connection refused");
        }
        run("192.0.2.1").env("DNS_NAME", "none.test").ends_with(1).begins_with_cause("Not Found (HTTP 404");
    });
}

/// Writes at the same time would find its SQLite database locked.
#[test]
fn several_domains_at_powerdns_change_in_one_run() {
    with_pdns(&[DEBIAN], |pdns, run| {
        let zones = ["a.test.", "b.test.", "c.test.", "d.test."];
        for zone in zones {
            let new = json!({"name": zone, "kind": "Native", "nameservers": ["ns.test."]});
            pdns.call("POST", "zones", Some(new));
        }
        for address in ["192.0.2.1", "192.0.2.2"] {
            run(address).env("DNS_NAME", &zones.join(" ")).ends_with(0);
            assert_eq!(zones.map(|zone| pdns.dig(zone, "A", "+short")), [[address]; 4]);
        }
    });
}

#[test]
fn private_addresses_an_empty_set_and_other_types_need_a_setting() {
    with_pdns(&[DEBIAN], |pdns, run| {
        let run = |set| run(set).env("DNS_ZONE", "Example.test.");
        let records = |kind| pdns.dig("www.example.test", kind, "+short");
        run("192.0.2.1 2001:db8::1").ends_with(0);
        let serial = pdns.serial();
        run("192.0.2.2 fd00::1").ends_with(65).says("DNS_PRIVATE=1");
        run("").ends_with(65).says("DNS_ALLOW_EMPTY=1");
        run("2001:db8::2").env("DNS_TYPES", "A").ends_with(65);
        run("192.0.2.2").env("LEXICON_POWERDNS_AUTH_TOKEN", "wrong-key").ends_with(1).says("401");
        assert_eq!(pdns.serial(), serial);

        run("10.0.0.1").env("DNS_PRIVATE", "1").env("DNS_TYPES", "A").ends_with(0);
        assert_eq!([records("A"), records("AAAA")].concat(), ["10.0.0.1", "2001:db8::1"]);
        run("").env("DNS_ALLOW_EMPTY", "1").ends_with(0);
        assert!(records("A").is_empty() && records("AAAA").is_empty());
    });
}

/// The library lists a disabled record like any other. Trusting it would leave the name without an address.
#[test]
fn a_disabled_record_at_powerdns_does_not_count_as_published() {
    with_pdns(&[CURRENT], |pdns, run| {
        let kept = json!({"content": "192.0.2.8", "disabled": true});
        let set = json!({"name": "www.example.test.", "type": "A", "ttl": 60, "changetype": "REPLACE",
            "records": [{"content": "192.0.2.1"}, {"content": "192.0.2.2", "disabled": true}, kept]});
        pdns.call("PATCH", "zones/example.test.", Some(json!({"rrsets": [set]})));
        run("192.0.2.2").ends_with(0);
        assert_eq!(pdns.dig("www.example.test", "A", "+short"), ["192.0.2.2"]);
        assert!(pdns.call("GET", "zones/example.test.", None).to_string().contains(&kept.to_string()));
    });
}

#[test]
fn a_wrong_setting_gets_advice_before_anything_is_sent() {
    if !is_installed() {
        return;
    }
    let vultr = |set| run(DEBIAN, "vultr", set).env("LEXICON_VULTR_AUTH_TOKEN", "token");
    for (variable, value, advice) in [
        ("DNS_NAME", "a.example.test,b.example.test", "separate the names with spaces"),
        ("DNS_NAME", "www", "not a full name"),
        ("DNS_NAME", "b\u{fc}cher.test", "xn--"),
        ("DNS_ZONE", "other.test", "leave DNS_ZONE out"),
        ("DNS_ZONE", "example.test other.test", "takes one zone"),
        ("DNS_TYPES", "A MX", "'MX' is neither"),
        ("DNS_TTL", "1m", "DNS_TTL must be"),
        ("LEXICON_PROVIDER", "rout53", "did you mean route53"),
        ("LEXICON_PROVIDER", "", "netcup, nfsn"),
        ("LEXICON_PROVIDER", "namecheap", "rewrites the whole zone"),
    ] {
        vultr("192.0.2.1").env(variable, value).ends_with(78).says(advice);
    }
    for set in ["192.0.2.1 01.2.3.4", "0.0.0.0", "fe80::1%eth0"] {
        vultr(set).ends_with(65).says("not an address");
    }
}

#[test]
fn a_missing_credential_is_named_and_not_taken_from_lexicon_yml() {
    for library in LIBRARIES.into_iter().filter(|_| is_installed()) {
        let folder = Folder::public();
        folder.write("lexicon.yml", "porkbun:\n  auth_secret: from-the-file\n");
        let mut porkbun = run(library, "porkbun", "192.0.2.1").env("LEXICON_PORKBUN_AUTH_KEY", "key");
        porkbun.command.current_dir(&folder.path);
        porkbun
            .ends_with(78)
            .says("LEXICON_PORKBUN_AUTH_SECRET must be set in env_file")
            .says("porkbun takes LEXICON_PORKBUN_AUTH_KEY, LEXICON_PORKBUN_AUTH_SECRET");
    }
}

#[test]
fn a_missing_module_is_named_with_the_way_to_install_it() {
    for module in ["lexicon", "boto3"].into_iter().filter(|_| is_installed()) {
        let folder = Folder::public();
        folder.write("sitecustomize.py", &format!("import sys\nsys.modules['{module}'] = None\n"));
        let run = run(DEBIAN, "route53", "192.0.2.1").env("PYTHONPATH", folder.path.to_str().expect("UTF-8"));
        run.ends_with(78)
            .says(&format!("apt-get install python3-{module}"))
            .says("pip install 'dns-lexicon[route53]'");
    }
}

#[test]
fn a_library_that_freezes_or_dies_ends_the_run_in_time() {
    for (signal, secs, why) in
        [(19, "2", "no answer within DNS_TIMEOUT (2 s)"), (9, "60", "Python has ended")]
    {
        let folder = Folder::public();
        // A signal to the whole process would go to its main thread, and this thread would run on for a moment.
        folder.write("lexicon.py", &format!("import signal\nsignal.raise_signal({signal})\n"));
        let run = run(DEBIAN, "vultr", "192.0.2.1").env("PYTHONPATH", folder.path.to_str().expect("UTF-8"));
        run.env("DNS_TIMEOUT", secs).ends_with(75).says(why);
    }
}

#[test]
fn a_server_that_is_gone_exits_with_75() {
    if !is_installed() {
        return;
    }
    let url = format!("http://127.0.0.1:{}", free_port());
    let run = run(DEBIAN, "powerdns", "192.0.2.1").env("LEXICON_POWERDNS_AUTH_TOKEN", KEY);
    run.env("LEXICON_POWERDNS_PDNS_SERVER", &url).ends_with(75).says("Connection refused");
}
