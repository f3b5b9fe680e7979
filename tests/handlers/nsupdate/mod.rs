//! Tests the `nsupdate` handler with a real BIND and a TSIG key.

mod answers;
mod faults;
mod zones;

use std::fs;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use crate::support::bind::{self, SECRET, key};
use crate::support::{Folder, Server, Shell, code, free_port, shells, skip, text, which};

const ZONE: &str = "example.test";
const NAME: &str = "www.example.test";
const ALGORITHMS: [&str; 6] =
    ["hmac-md5", "hmac-sha1", "hmac-sha224", "hmac-sha256", "hmac-sha384", "hmac-sha512"];

#[test]
fn records_follow_the_set_and_an_equal_set_writes_nothing() {
    with_bind(|bind, shell| {
        let run = |set: &str| {
            let output = bind.handler(shell, set).output().expect("the handler starts");
            (code(&output), text(&output))
        };
        let first = bind.serial();
        assert_eq!(run("192.0.2.1 198.51.100.7").0, 0);
        assert_eq!(bind.records("A"), ["192.0.2.1", "198.51.100.7"]);
        assert_eq!(bind.serial(), first + 1, "one transaction");

        let (exit, output) = run("198.51.100.7 192.0.2.1");
        assert_eq!(exit, 0);
        assert!(output.contains("unchanged"), "{output}");
        assert_eq!(bind.serial(), first + 1, "an equal set must not be written");

        assert_eq!(run("192.0.2.1 198.51.100.7 203.0.113.10 2001:db8::10").0, 0);
        assert_eq!(bind.records("A"), ["192.0.2.1", "198.51.100.7", "203.0.113.10"]);
        assert_eq!(bind.records("AAAA"), ["2001:db8::10"]);
        assert_eq!(bind.serial(), first + 2, "both families in one transaction");

        assert_eq!(run("192.0.2.1 198.51.100.7 203.0.113.10 2001:0DB8:0::0010").0, 0);
        assert_eq!(bind.serial(), first + 2, "another spelling of the same address is no change");

        assert_eq!(run("203.0.113.10").0, 0);
        assert_eq!(bind.records("A"), ["203.0.113.10"]);
        assert!(bind.records("AAAA").is_empty(), "a family without addresses goes while the other has some");

        assert_eq!(run("2001:db8::10 ::ffff:192.0.2.7").0, 0);
        assert!(bind.records("A").is_empty());
        assert_eq!(bind.records("AAAA"), ["2001:db8::10", "::ffff:192.0.2.7"]);
    });
}

#[test]
fn several_names_and_another_ttl_are_one_transaction() {
    with_bind(|bind, shell| {
        let mut handler = bind.handler(shell, "192.0.2.1");
        assert_eq!(code(&handler.output().expect("starts")), 0);
        let before = bind.serial();
        let output = bind
            .handler(shell, "192.0.2.1")
            .env("DNS_NAME", "WWW.example.test. example.test")
            .env("DNS_TTL", "30")
            .output()
            .expect("starts");
        assert_eq!(code(&output), 0, "{}", text(&output));
        assert_eq!(bind.serial(), before + 1);
        assert!(bind.dig(NAME, "A", "+noall").contains("\t30\t"), "the TTL follows the setting");
        assert!(bind.dig(ZONE, "A", "+short").contains("192.0.2.1"), "the apex has it too");
    });
}

#[test]
fn other_record_types_are_kept() {
    with_bind(|bind, shell| {
        assert_eq!(code(&bind.handler(shell, "192.0.2.1 2001:db8::1").output().expect("starts")), 0);
        let output = bind.handler(shell, "192.0.2.9").env("DNS_TYPES", "A").output().expect("starts");
        assert_eq!(code(&output), 0, "{}", text(&output));
        assert_eq!(bind.records("A"), ["192.0.2.9"]);
        assert_eq!(bind.records("AAAA"), ["2001:db8::1"]);
        let output = bind.handler(shell, "2001:db8::1").env("DNS_TYPES", "A").output().expect("starts");
        assert_eq!(code(&output), 65, "no address of our types is an empty set");

        let mut handler = bind.handler(shell, "192.0.2.9");
        let output = handler.env("DNS_NAME", "v4.example.test").output().expect("starts");
        assert_eq!(code(&output), 0, "what is neither there nor wanted needs no right: {}", text(&output));
    });
}

#[test]
fn an_empty_set_and_invalid_addresses_are_refused() {
    with_bind(|bind, shell| {
        assert_eq!(code(&bind.handler(shell, "192.0.2.1").output().expect("starts")), 0);
        let before = bind.serial();
        let injection = "192.0.2.2\nupdate delete www.example.test.";
        let bad =
            ["", "  ", "192.0.2.256", "192.0.2", "01.2.3.4", "1.2.3.4.5", "0.0.0.0", "::", "www", injection];
        let bad6 =
            ["2001:db8:::1", "1:2:3:4:5:6:7", "1:2:3:4:5:6:7:8:9", "::12345", "fe80::1%eth0", "1::2::3", "*"];
        for set in bad.iter().chain(&bad6) {
            let output = bind.handler(shell, set).output().expect("starts");
            assert_eq!(code(&output), 65, "{set:?}: {}", text(&output));
            assert!(text(&output).contains("refused"), "{set:?}: {}", text(&output));
        }
        assert_eq!(bind.serial(), before);
        assert_eq!(bind.records("A"), ["192.0.2.1"]);

        let output = bind.handler(shell, "").env("DNS_ALLOW_EMPTY", "1").output().expect("starts");
        assert_eq!(code(&output), 0, "{}", text(&output));
        assert!(bind.records("A").is_empty());
    });
}

/// This happens when servers are behind NAT and the operator forgot `publish`.
#[test]
fn private_addresses_replace_public_ones_only_if_allowed() {
    with_bind(|bind, shell| {
        let run = |set: &str, private: &str| {
            let mut handler = bind.handler(shell, set);
            handler.env("DNS_PRIVATE", private).output().expect("starts")
        };
        assert_eq!(code(&run("10.0.0.1 172.26.1.2", "")), 0, "there were none");
        assert_eq!(code(&run("192.0.2.1 2001:db8::1", "")), 0);
        for set in ["10.0.0.1", "172.31.0.1 192.168.1.1 100.64.0.1", "192.0.2.1 fd00::1", "192.0.2.1 fe80::1"]
        {
            let output = run(set, "");
            assert!(code(&output) == 65 && text(&output).contains("\"publish\""), "{set}: {}", text(&output));
        }
        assert_eq!(bind.records("A"), ["192.0.2.1"]);
        assert_eq!(code(&run("10.0.0.1", "1")), 0);
        assert_eq!(bind.records("A"), ["10.0.0.1"]);
        assert_eq!(code(&run("2001:db8::1", "")), 0);
        assert_eq!(code(&run("10.0.0.1", "")), 65, "it would be the public one's end");
        assert_eq!(code(&run("192.0.2.1 10.0.0.1 172.32.0.1", "")), 0, "not private alone");
        assert_eq!(code(&run("10.0.0.1", "")), 0, "it was there");
    });
}

#[test]
fn a_dry_run_prints_and_writes_nothing() {
    with_bind(|bind, shell| {
        let before = bind.serial();
        let output = bind.handler(shell, "192.0.2.1").env("PICORED_DRY_RUN", "1").output().expect("starts");
        assert_eq!(code(&output), 0, "{}", text(&output));
        assert!(text(&output).contains("www.example.test: would add A 192.0.2.1"), "{}", text(&output));
        assert_eq!(bind.serial(), before);
        assert!(bind.records("A").is_empty());
    });
}

#[test]
fn a_key_in_the_environment_works_like_a_key_file_and_leaves_nothing_behind() {
    with_bind(|bind, shell| {
        let scratch = bind.folder.path.join("scratch");
        fs::create_dir_all(&scratch).expect("a folder");
        for tsig in [format!("picored:{SECRET}"), format!("hmac-sha256:picored:{SECRET}")] {
            let set = if tsig.starts_with('h') { "192.0.2.2" } else { "192.0.2.1" };
            let mut handler = bind.handler(shell, set);
            handler.env_remove("DNS_KEY_FILE").env("DNS_TSIG", tsig).env("TMPDIR", &scratch);
            let output = handler.output().expect("starts");
            assert_eq!(code(&output), 0, "{}", text(&output));
            assert!(!text(&output).contains(SECRET));
            assert_eq!(bind.records("A"), [set]);
        }
        assert_eq!(fs::read_dir(&scratch).expect("the folder").count(), 0);
    });
}

#[test]
fn a_refusal_exits_with_1_and_says_what_was_refused() {
    with_bind(|bind, shell| {
        let expect = |handler: &mut Command, word: &str| {
            let output = handler.output().expect("starts");
            assert_eq!(code(&output), 1, "{}", text(&output));
            assert!(text(&output).contains(word), "{word:?} is missing: {}", text(&output));
        };
        let wrong =
            bind.folder.write("wrong.key", &key("picored", "d3Jvbmcgd3Jvbmcgd3Jvbmcgd3Jvbmcgd3Jvbmcgd3I="));
        let unknown = bind.folder.write("unknown.key", &key("stranger", SECRET));
        expect(bind.handler(shell, "192.0.2.1").env("DNS_KEY_FILE", wrong), "TSIG key");
        expect(bind.handler(shell, "192.0.2.1").env("DNS_KEY_FILE", unknown), "TSIG key");
        expect(bind.handler(shell, "192.0.2.1").env_remove("DNS_KEY_FILE"), "policy");
        expect(bind.handler(shell, "192.0.2.1").env("DNS_NAME", "mail.example.test"), "policy");
        for dry in ["", "1"] {
            let mut handler = bind.handler(shell, "192.0.2.1");
            expect(
                handler.env("DNS_NAME", "alias.example.test").env("PICORED_DRY_RUN", dry),
                "there is a CNAME",
            );
        }
        expect(
            bind.handler(shell, "192.0.2.1")
                .env("DNS_ZONE", "example.org")
                .env("DNS_NAME", "www.example.org"),
            "REFUSED",
        );
    });
}

#[test]
fn a_server_that_hangs_or_is_gone_exits_with_75_in_time() {
    with_bind(|bind, shell| {
        bind.named.signal("STOP");
        let began = Instant::now();
        let output = bind.handler(shell, "192.0.2.1").env("DNS_TIMEOUT", "2").output().expect("starts");
        bind.named.signal("CONT");
        assert_eq!(code(&output), 75, "{}", text(&output));
        assert!(began.elapsed() < Duration::from_secs(15), "took {:?}", began.elapsed());

        let output = bind.handler(shell, "192.0.2.1").env("DNS_PORT", free_port().to_string()).output();
        assert_eq!(code(&output.expect("starts")), 75);
        let output = bind.handler(shell, "192.0.2.1").env("DNS_SERVER", "gone.invalid").output();
        assert_eq!(code(&output.expect("starts")), 75);
    });
}

#[test]
fn a_wildcard_is_not_taken_for_the_records_of_the_name_itself() {
    with_bind(|bind, shell| {
        let run = |name: &str, set: &str| {
            let mut handler = bind.handler(shell, set);
            let output = handler.env("DNS_NAME", name).env("DNS_ALLOW_EMPTY", "1").output().expect("starts");
            assert_eq!(code(&output), 0, "{name} {set:?}: {}", text(&output));
            text(&output)
        };
        let first = bind.serial();
        let name = "www.to.example.test";
        run(name, "192.0.2.9");
        assert_eq!(bind.dig(name, "A", "+short"), "192.0.2.9\n");
        assert!(run(name, "").contains("wildcard"));
        assert!(bind.dig(name, "A", "+short").starts_with("ns.example.test.\n"));
        run(name, "");
        assert_eq!(bind.serial(), first + 2, "what is gone already is not deleted again");

        // One family matches the wildcard and the other is unwanted, so the name needs its own records.
        let name = "www.at.example.test";
        run(name, "192.0.2.1");
        assert_eq!([bind.dig(name, "A", "+short"), bind.dig(name, "AAAA", "+short")], ["192.0.2.1\n", ""]);
        assert!(run(name, "").contains("wildcard"));
        assert_eq!(bind.dig(name, "AAAA", "+short"), "2001:db8::1\n");
        assert_eq!(bind.serial(), first + 4);
    });
}

#[test]
fn a_ttl_that_the_server_limits_is_no_failure() {
    with_bind(|bind, shell| {
        let mut handler = bind.handler(shell, "192.0.2.1");
        handler.env_remove("DNS_ZONE").env("DNS_NAME", "www.brief.example.test").env("DNS_TTL", "300");
        for _ in 0..2 {
            let output = handler.output().expect("starts");
            assert_eq!(code(&output), 0, "{}", text(&output));
        }
        assert!(bind.dig("www.brief.example.test", "A", "+noall").contains("\t60\t"));
    });
}

#[test]
fn each_algorithm_of_tsig_keygen_signs() {
    with_bind(|bind, shell| {
        for (number, algorithm) in ALGORITHMS.iter().enumerate() {
            let mut handler = bind.handler(shell, &format!("192.0.2.1{number}"));
            handler.env_remove("DNS_ZONE").env("DNS_NAME", "www.brief.example.test");
            handler.env("DNS_KEY_FILE", bind.folder.file(algorithm));
            let output = handler.output().expect("starts");
            assert!(
                code(&output) == 0 && text(&output).contains("added A"),
                "{algorithm}: {}",
                text(&output)
            );
        }
    });
}

#[test]
fn wrong_settings_exit_with_78_and_name_the_setting() {
    for shell in shells() {
        let settings = [
            ("DNS_SERVER", ""),
            ("DNS_SERVER", "-x"),
            ("DNS_SERVER", "a b"),
            ("DNS_ZONE", ""),
            ("DNS_ZONE", "a\nsend"),
            ("DNS_NAME", ""),
            ("DNS_NAME", "www"),
            ("DNS_NAME", "www.example.org"),
            ("DNS_PORT", "0"),
            ("DNS_PORT", "65536"),
            ("DNS_TTL", "1m"),
            ("DNS_TTL", "060"),
            ("DNS_TYPES", "A TXT"),
            ("DNS_TIMEOUT", "0"),
            ("DNS_KEY_FILE", "/does/not/exist"),
            ("DNS_TSIG", "nonsense"),
            ("DNS_TSIG", "md4:picored:c2VjcmV0"),
        ];
        for (name, value) in settings {
            let mut handler = shell.handler("nsupdate");
            handler.env("DNS_SERVER", "127.0.0.1").env("DNS_ZONE", ZONE).env("DNS_NAME", NAME);
            handler.env("PICORED_UP_ADDRS", "192.0.2.1").env(name, value);
            let output = handler.output().expect("starts");
            assert_eq!(code(&output), 78, "{name}={value:?}: {}", text(&output));
            assert!(text(&output).contains(name), "{name}={value:?}: {}", text(&output));
        }
    }
}

// --- helpers ---------------------------------------------------------------------------------------

/// A private BIND on a high port of 127.0.0.1, with one zone and one key. It is killed when dropped.
struct Bind {
    folder: Folder,
    port: u16,
    named: Server,
}

/// Runs `test` with a fresh server. The script only starts `picored-dns`, so one shell is enough.
fn with_bind(test: impl Fn(&Bind, &Shell)) {
    let Some(bind) = Bind::start() else {
        return skip("named or dig is not installed; scripts/dev/setup does it");
    };
    test(&bind, &shells()[0]);
}

impl Bind {
    fn start() -> Option<Bind> {
        which("named").and(which("dig"))?;
        // Retry, because another process may take the port before named binds it.
        (0..3).find_map(|_| Bind::start_once()).or_else(|| panic!("named does not start"))
    }

    fn start_once() -> Option<Bind> {
        let (folder, port) = (Folder::public(), free_port());
        let path = folder.path.display();
        folder.write("picored.key", &key("picored", SECRET));
        folder.write(
            "zone",
            "$TTL 60\n@ SOA ns hostmaster 1 3600 600 86400 60\n@ NS ns\nns A 127.0.0.1\nalias CNAME ns\n\
             *.to CNAME ns\n*.at A 192.0.2.1\n*.at AAAA 2001:db8::1\nv4 A 0.0.0.0\n\
             www.v4 CNAME v4\n*.wild CNAME wild\n\
             far NS ns.far\nns.far A 192.0.2.53\n",
        );
        for file in ["near", "eu", "brief"] {
            folder.write(file, "$TTL 60\n@ SOA ns hostmaster 1 3600 600 86400 60\n@ NS ns\nns A 127.0.0.1\n");
        }
        let zones = format!(
            "include \"{path}/picored.key\";
                 zone \"{ZONE}\" {{ type primary; file \"{path}/zone\"; update-policy {{
                   grant picored name {NAME} A AAAA; grant picored name {ZONE} A AAAA;
                   grant picored name www.wild.{ZONE} A;
                   grant picored name alias.{ZONE} A AAAA; grant picored name v4.{ZONE} A;
                   grant picored name www.to.{ZONE} A AAAA; grant picored name www.at.{ZONE} A AAAA; }}; }};
                 zone \"near.{ZONE}\" {{ type primary; file \"{path}/near\"; }};
                 zone \"eu.{ZONE}\" {{ type primary; file \"{path}/eu\"; allow-update {{ key picored; }}; }};\n"
        );
        let (mut keys, mut allowed) = (String::new(), "key picored;".to_owned());
        for algorithm in ALGORITHMS {
            let text =
                key(algorithm, SECRET).replace("algorithm hmac-sha256", &format!("algorithm {algorithm}"));
            folder.write(algorithm, &text);
            keys += &text;
            allowed += &format!("key {algorithm};");
        }
        let zones = format!(
            "{keys}{zones}zone \"brief.{ZONE}\" {{ type primary; file \"{path}/brief\"; max-zone-ttl 60; allow-update {{ {allowed} }}; }};"
        );
        let log = fs::File::create(folder.path.join("named.log")).expect("a log");
        let mut command = bind::command(&folder, ([127, 0, 0, 1], port).into(), &zones);
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(log);
        let bind = Bind { folder, port, named: Server(command.spawn().expect("named starts")) };
        let until = Instant::now() + Duration::from_secs(20);
        while !bind.dig(ZONE, "SOA", "+short").contains("hostmaster") {
            if Instant::now() > until {
                eprintln!("{}", fs::read_to_string(bind.folder.path.join("named.log")).unwrap_or_default());
                return None;
            }
            std::thread::sleep(Duration::from_millis(50));
        }
        Some(bind)
    }

    fn handler(&self, shell: &Shell, set: &str) -> Command {
        let mut command = shell.handler("nsupdate");
        command.env("DNS_SERVER", "127.0.0.1").env("DNS_PORT", self.port.to_string());
        command.env("DNS_ZONE", "Example.test.").env("DNS_NAME", format!("{NAME}."));
        command.env("DNS_KEY_FILE", self.folder.path.join("picored.key")).env("DNS_TIMEOUT", "10");
        command.env("PICORED_MODE", "sync").env("PICORED_APP", "web").env("PICORED_UP_ADDRS", set);
        command
    }

    fn dig(&self, name: &str, kind: &str, how: &str) -> String {
        let mut dig = Command::new("dig");
        dig.args(["-r", "-p", &self.port.to_string(), "+norecurse", "+time=5", "+tries=1", how, "+answer"]);
        text(&dig.args(["@127.0.0.1", name, kind]).output().expect("dig starts"))
    }

    fn records(&self, kind: &str) -> Vec<String> {
        let mut records: Vec<String> = self.dig(NAME, kind, "+short").lines().map(str::to_owned).collect();
        records.sort();
        records
    }

    fn serial(&self) -> u32 {
        let soa = self.dig(ZONE, "SOA", "+short");
        soa.split(' ').nth(2).and_then(|serial| serial.parse().ok()).expect("a serial in the SOA")
    }
}
