//! Tests the static program in a root that has only resolv.conf: no libc, no /proc and no shell.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use crate::machines::{Machine, Net, wait_for};
use crate::site;
use crate::support::skip;

/// What PICORED_STATIC names, or what `make static` built.
pub fn program() -> Option<PathBuf> {
    let built = Path::new(env!("CARGO_MANIFEST_DIR")).join("target/static/picored-x86_64");
    let program = std::env::var_os("PICORED_STATIC").map_or(built, PathBuf::from);
    if !program.is_file() {
        skip(&format!("{} is not built (make static)", program.display()));
        return None;
    }
    Some(program)
}

#[test]
fn the_program_is_static_and_names_no_path_of_the_machine_it_was_built_on() {
    let Some(program) = program() else { return };
    let bytes = fs::read(&program).expect("it is there");
    assert_static_pie(&bytes);
    assert_no_local_path(&bytes);
}

/// TLS, the parsers, the commands, the DNS providers and the shipped files are in the five segments of code that follow
/// the daemon's own.
#[test]
fn after_https_checks_and_a_failover_the_daemon_has_mapped_no_code_but_its_own() {
    let Some(program) = program() else { return };
    let Some(net) = site::furnished("203.0.113.10 fra1") else { return };
    let server = net.at("fra1");
    let config = json!({
        "advertise": "203.0.113.10", "keys": ["AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8="],
        "apps": { "web": { "checks": [{ "https": "https://www.example.com/" }], "interval": "2s", "rise": 1 } },
        "handlers": { "dns": { "run": ["/bin/echo"], "debounce": "0s" } },
        "safety": { "settle": "1s" },
    });
    server.write("/etc/picored.json", &config.to_string());
    server.show(&program, "/usr/local/bin/picored");
    server.run("picored run --cron");

    let wait_for_event = |text: &str| {
        wait_for(text, || server.try_run(&format!("picored events | grep -q '{text}'")).then_some(()));
    };
    wait_for_event("dns for web succeeded");
    server.run("picored status -v; picored why; picored reload && nginx -s stop");
    wait_for_event("web is down");
    assert_only_own_code_is_mapped(server);

    // Now there is a state file to parse.
    server.run("picored restart");
    assert_only_own_code_is_mapped(server);

    server.run("picored stop; echo damaged >/var/lib/picored/state.json; picored run --cron");
    server.run("test -f /var/lib/picored/state.json.damaged");
    assert_only_own_code_is_mapped(server);
}

#[track_caller]
fn assert_only_own_code_is_mapped(server: &Machine) {
    let script = "awk '/^[0-9a-f]+-/ { is_code = / r-xp .*picored/ } is_code && /^Rss:/ { print $2 }'";
    let resident_kib = server.run(&format!("{script} /proc/{}/smaps", server.daemon()));
    let segments = Vec::from_iter(resident_kib.lines());
    assert!(matches!(segments[..], [own, "0", "0", "0", "0", "0"] if own != "0"), "{segments:?}");
}

pub fn assert_no_local_path(bytes: &[u8]) {
    let home =
        std::env::var("CARGO_HOME").or_else(|_| std::env::var("HOME")).expect("whoever builds has a home");
    for path in [env!("CARGO_MANIFEST_DIR"), &format!("{home}/"), "/registry/src/", "/rustlib/src/"] {
        let found = bytes.windows(path.len()).position(|window| window == path.as_bytes());
        assert!(found.is_none(), "{path} at byte {found:?}");
    }
}

/// In ELF, `e_type` 3 means position-independent, and a program header of type 3 requests an interpreter.
pub fn assert_static_pie(bytes: &[u8]) {
    let kinds: Vec<usize> = program_headers(bytes).map(|header| number(header, 0, 4)).collect();
    assert_eq!((&bytes[..4], number(bytes, 16, 2)), (&b"\x7fELF"[..], 3));
    assert!(!kinds.contains(&3) && kinds.len() > 3, "it wants a dynamic linker");
}

pub fn program_headers(bytes: &[u8]) -> impl Iterator<Item = &[u8]> {
    let (start, size, count) = (number(bytes, 32, 8), number(bytes, 54, 2), number(bytes, 56, 2));
    bytes[start..].chunks(size).take(count)
}

pub fn number(bytes: &[u8], at: usize, len: usize) -> usize {
    bytes[at..at + len].iter().rev().fold(0, |sum, byte| sum << 8 | usize::from(*byte))
}

#[test]
fn in_an_empty_root_it_runs_and_resolves_and_answers() {
    let Some(program) = program() else { return };
    run_in_an_empty_root(&program);
}

/// The node joins by a host name, which a real DNS server at 127.0.0.1 resolves.
pub fn run_in_an_empty_root(program: &Path) {
    let Some(mut net) = Net::new(&["named", "ip", "nsenter", "chroot"]) else { return };
    net.add("bare", "");
    let at = net.at("bare");
    at.write("/etc/named.conf", NAMED);
    at.write("/zone", ZONE);
    at.run("named -u root -c /etc/named.conf");
    for (n, node) in ["n1", "n2"].iter().enumerate() {
        at.show(program, &format!("/{node}/picored"));
        at.write(&format!("/{node}/etc/resolv.conf"), "nameserver 127.0.0.1\n");
        let join = if n == 0 { json!(["peer.example.test"]) } else { json!([]) };
        let config = json!({
            "node": node, "bind": format!("127.0.0.{}:7946", n + 1), "join": join, "profile": "local",
            "control": "/control", "state": "/state/state.json", "log": { "file": "/log" },
        });
        at.write(&format!("/{node}/picored.json"), &config.to_string());
    }
    let all = at.run("cd /n1 && find . -type f | sort");
    assert_eq!(all, "./etc/resolv.conf\n./picored\n./picored.json\n", "there is nothing else");
    for node in ["n2", "n1"] {
        at.run(&format!(
            "setsid chroot /{node} /picored -c /picored.json run </dev/null >/{node}.out 2>&1 &"
        ));
    }
    let alive = |members: &Value| {
        members["members"]
            .as_array()
            .is_some_and(|all| all.len() == 2 && all.iter().all(|member| member["state"] == "alive"))
    };
    wait_for("n1 to find n2 by its name", || ask(at, "n1", "members").filter(alive));
    let (code, said) = at.code("chroot /n1 /picored -c /picored.json status");
    assert!(code <= 1 && said.contains("n1"), "exit {code}: {said}");
    // A restart works in the empty root too.
    at.run("chroot /n1 /picored -c /picored.json restart");
    wait_for("n1 again", || ask(at, "n1", "members").filter(alive));
    at.run("chroot /n1 /picored -c /picored.json stop");
}

fn ask(at: &Machine, node: &str, words: &str) -> Option<Value> {
    serde_json::from_str(&at.code(&format!("chroot /{node} /picored -c /picored.json {words} --json")).1).ok()
}

const NAMED: &str = r#"options { directory "/"; listen-on { 127.0.0.1; }; listen-on-v6 { none; }; pid-file none;
    session-keyfile none; recursion no; dnssec-validation no; };
controls { };
zone "example.test" { type primary; file "/zone"; };
"#;
const ZONE: &str =
    "$TTL 60\n@ SOA ns hostmaster 1 3600 600 86400 60\n@ NS ns\nns A 127.0.0.1\npeer A 127.0.0.2\n";
