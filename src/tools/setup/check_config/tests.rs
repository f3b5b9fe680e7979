use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::PathBuf;

use serde_json::{Map, Value, json};

use super::*;
use crate::config::address::show_addr;
use crate::config::key::{Key, ObjectKind, Type};
use crate::config::schema::{self, check::CheckKind};
use crate::delivery::Mode;

/// Removed on drop.
struct File(PathBuf);

impl File {
    fn new(name: &str, text: &str) -> Self {
        let folder = std::env::temp_dir().join(format!("picored-check-{name}-{}", std::process::id()));
        std::fs::DirBuilder::new().mode(0o700).create(&folder).unwrap();
        let path = folder.join("picored.json");
        std::fs::write(&path, text).unwrap();
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o600)).unwrap();
        Self(path)
    }
}

impl Drop for File {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(self.0.parent().unwrap());
    }
}

/// The keys with other values than their defaults. [`all`] adds those of simple types that are missing.
const ALL: &str = r#"{ "node": "fra1", "cluster": "c", "insecure": true, "bind": "0.0.0.0:7000",
        "advertise": "192.0.2.1:7000", "join": ["192.0.2.7", "par1"], "profile": "lan", "probe_interval": "2s",
        "probe_timeout": "700ms", "gossip_interval": "300ms", "gossip_nodes": 5, "suspicion_mult": 6,
        "indirect_checks": 2, "push_pull_interval": "40s", "reclaim_after": "9s", "label": "l",
        "peers": "memberlist", "tags": {"dc": "fra"}, "allow": ["192.0.2.0/24"], "publish": ["203.0.113.1"],
        "members": ["fra1"], "forget_after": "5h", "state": "/s/state.json", "control": "/c.sock",
        "apps": {
          "db": { "checks": [], "all_down": ["203.0.113.9"], "min_up": "50%", "grace": "1s", "hold_up": "2s",
            "verify": "tcp://{addr}:1", "outside": "warn", "publish_max": 1, "standby": "read-only", "copy": ["/srv/a"],
            "untested_names": ["mail.a.test"], "prefer": ["fra1"] },
          "web": { "interval": "9s", "timeout": "4s", "rise": 3, "fall": 4, "checks": [
            { "http": "http://[::1]:81/x?y", "host": "h", "status": [204], "body_equals": "" },
            { "http": "http://[::1]:82/", "body_contains": "b" }, { "http": "http://[::1]/", "body_equals": "e" },
            { "tcp": "localhost:1", "interval": "1s", "timeout": "500ms", "rise": 1, "fall": 2 },
            { "unix": "/s", "fastinter": "2s" }, { "https": "https://a.test/", "any_certificate": true },
            { "https": "https://a.test/", "address": "[::1]:8443", "ca_file": "/ca", "client_cert": "/c" },
            { "exec": ["/bin/true", "a b"], "warn_ok": true } ], "verify": "http://{addr}/v",
            "publish": ["2001:db8::1"] } },
        "handlers": {
          "dns": { "run": ["/bin/true"], "resync": "1h", "user": "nobody", "apps": ["web"], "timeout": "8s",
            "debounce": "1s", "min_interval": "2s" },
          "mail": { "run": ["/bin/true"], "mode": "event", "where": "self", "events": ["app-up"], "remind": "1d",
            "group": "20s", "retest": "1d" },
          "pager": { "run": ["/bin/true"], "mode": "event", "quorum": "off" },
          "script": { "run": ["/bin/true"], "mode": "serf", "events": ["member-join", "member-reap"] } },
        "safety": { "settle": "3s", "quorum": "off", "witness": ["tcp://192.0.2.9:53", "http://192.0.2.8/x"],
          "witness_min": 2, "half_delay": "1s", "minority_delay": "1h", "on_no_quorum": "withdraw_self",
          "node_down_after": "1s", "deadtime": "9s", "max_remove": "50%", "retired": ["osa1"],
          "without": ["relay"] },
        "status_page": { "folder": "/p", "show": ["servers"] },
        "log": { "level": "debug", "file": "/l", "max_size": "2MiB" } }"#;

fn all() -> String {
    let mut root: Value = serde_json::from_str(ALL).unwrap();
    let mut missing = Vec::new();
    let places = ["", "/apps/db", "/apps/web/checks/0", "/handlers/dns", "/safety", "/status_page", "/log"];
    for ((kind, hidden, objects), place) in objects(&root).into_iter().zip(places) {
        let is_missing = |key: &&&Key| objects.iter().all(|object| object.get(key.name()).is_none());
        for key in schema::keys(kind).iter().filter(is_missing).filter(|key| !hidden.contains(&key.name())) {
            let place = match kind {
                ObjectKind::Handler if key.only(Mode::NAMES).starts_with(&["event"]) => "/handlers/mail",
                ObjectKind::Check if key.only(CheckKind::NAMES).starts_with(&["https"]) => {
                    "/apps/web/checks/6"
                }
                _ => place,
            };
            missing.push((place, key.name(), other_value(key)));
        }
    }
    for (place, name, value) in missing {
        root.pointer_mut(place).unwrap()[name] = value;
    }
    root.to_string()
}

fn other_value(key: &Key) -> Value {
    let default = key.written_default(0).unwrap_or_default();
    let most = key.of.range().max;
    match key.of {
        Type::Flag => json!(default != "true"),
        Type::Text { .. } | Type::Path { .. } => json!("/x"),
        Type::Duration { .. } => json!(format!("{}ms", most - 1)),
        Type::Number { .. } | Type::Size { .. } => json!(most - 1),
        Type::Word => json!(key.words.iter().find(|word| **word != default)),
        _ => panic!("add {} to ALL", key.name()),
    }
}

/// Returns, for each kind of object, its hidden keys and its occurrences in `root`.
fn objects(root: &Value) -> [(ObjectKind, &[&str], Vec<&Value>); 7] {
    let all = |key: &str| root[key].as_object().into_iter().flat_map(Map::values).collect::<Vec<_>>();
    let checks = all("apps").into_iter().filter_map(|app| app["checks"].as_array()).flatten().collect();
    [
        (ObjectKind::Top, &["keys", "keys_file", "nodes", "sites", "$schema"], vec![root]), // two show in other keys
        (ObjectKind::App, &["interval", "fastinter", "timeout", "rise", "fall"], all("apps")), // shown with each check
        (ObjectKind::Check, &["headers"], checks),
        (ObjectKind::Handler, &["env", "env_file"], all("handlers")),
        (ObjectKind::Safety, &[], vec![&root["safety"]]),
        (ObjectKind::StatusPage, &[], vec![&root["status_page"]]),
        (ObjectKind::Log, &[], vec![&root["log"]]),
    ]
}

#[test]
fn show_leaves_out_no_key() {
    let shown = show("whole", &all());
    for text in [&all(), &shown] {
        let root: Value = serde_json::from_str(text).unwrap();
        for (kind, hidden, objects) in objects(&root) {
            for key in schema::keys(kind).iter().filter(|key| !hidden.contains(&key.name())) {
                let default = key.written_default(0).unwrap_or_default();
                let number = serde_json::from_str(&default).unwrap_or_default();
                let default = [json!(default), number, json!([]), json!({})];
                let mut values = objects.iter().filter_map(|object| object.get(key.name()));
                assert!(values.any(|value| !default.contains(value)), "{} is not in {text}", key.name());
            }
        }
    }
}

#[test]
fn the_output_of_show_is_an_equivalent_configuration() {
    let shown = show("show", &all());
    assert_eq!(show("again", &shown), shown);
}

/// What `--show` prints. It does not look for the programs.
fn show(name: &str, text: &str) -> String {
    effective::json(&File::new(name, text).0, "fra1").expect("the file is valid")
}

#[test]
fn show_hides_keys_and_the_values_of_variables() {
    let text = r#"{ "keys": ["MDEyMzQ1Njc4OWFiY2RlZg=="], "node": "a",
            "handlers": { "h": { "run": ["/bin/true"], "mode": "event", "env": { "TOKEN": "hush" } } } }"#;
    let (shown, code) = check_config(&File::new("secret", text).0, true);
    assert_eq!(code, DONE);
    assert!(shown.contains("\"// keys\": \"1 (not shown)\"") && shown.contains("TOKEN"), "{shown}");
    assert!(!shown.contains("MDEy") && !shown.contains("hush"), "{shown}");
}

#[test]
fn an_address_is_shown_without_a_confusing_port() {
    for (addr, shown) in [
        ("[::1]:7946", "[::1]:7946"),
        ("[::1:7946]:7946", "::1:7946"),
        ("[::1:7946]:7000", "[::1:7946]:7000"),
        ("192.0.2.1:7946", "192.0.2.1:7946"),
    ] {
        assert_eq!(show_addr(&addr.parse().unwrap()), shown);
    }
}

#[test]
fn a_valid_file_is_ok_and_lists_its_warnings() {
    let text = r#"{ "insecure": true, "node": "a", "join": ["b"], "log": { "file": "/l" } }"#;
    let file = File::new("ok", text);
    let (said, code) = check_config(&file.0, false);
    assert_eq!(code, DONE);
    assert!(said.contains(": ok\n  node      a in cluster default\n"), "{said}");
    assert!(said.contains(" to note:\n  1:1 safety.witness: is not set: the last running node"), "{said}");
}

#[test]
fn an_app_with_its_own_tolerance_is_told_what_fastinter_would_bring() {
    let said = |keys: &str| {
        let app = format!(r#"{{ {keys} "checks": [{{ "tcp": "127.0.0.1:80" }}] }}"#);
        let text = format!(r#"{{ "insecure": true, "node": "a", "apps": {{ "web": {app} }} }}"#);
        check_config(&File::new("hint", &text).0, false).0
    };
    let hint = "down 2m after the first failed check; \"fastinter\": \"3s\" would make it 12s\n";
    assert!(said(r#""interval": "30s", "fall": 5,"#).contains(hint));
    for keys in ["", r#""interval": "2s","#, r#""fall": 1,"#, r#""fall": 5, "fastinter": "4s","#] {
        assert!(!said(keys).contains("fastinter"), "{keys}");
    }
}

#[test]
fn a_log_that_nobody_would_read_is_noted() {
    let said = |name, text| check_config(&File::new(name, text).0, false);
    let (without, code) = said("nowhere", r#"{ "insecure": true, "node": "a" }"#);
    assert_eq!(code, DONE);
    assert!(without.contains(" to note:\n  log.file: not set") && without.contains("--cron"), "{without}");
    let (with, _) = said("somewhere", r#"{ "insecure": true, "node": "a", "log": { "file": "/l" } }"#);
    assert!(!with.contains("log.file"), "{with}");
}

#[test]
fn problems_beyond_the_limit_are_only_counted() {
    let keys: Vec<String> = (0..3_000).map(|n| format!("\"x{n}\": 1")).collect();
    let (said, code) = check_config(&File::new("many", &format!("{{{}}}", keys.join(","))).0, false);
    assert_eq!((code, said.lines().count()), (CONFIGURATION, 102), "{said}");
    assert!(said.contains(": 3001 problems\n") && said.contains("x0: unknown key"), "{said}");
    assert!(said.ends_with("and 2901 more\n"), "{said}");
}

#[test]
fn problems_and_missing_programs_are_refused() {
    let file = File::new("bad", r#"{ "insecure": 1, "nod": "a" }"#);
    let (said, code) = check_config(&file.0, true);
    let path = file.0.display();
    let want = format!(
        "picored: {path}: 2 problems\n  1:15 insecure: must be true or false, not 1\n  \
             1:18 nod: unknown key; did you mean \"node\"?\n"
    );
    assert_eq!((said, code), (want, CONFIGURATION));
    let text = r#"{ "insecure": true, "node": "a", "handlers": { "h": { "run": ["/none"] } } }"#;
    let (said, code) = check_config(&File::new("none", text).0, false);
    assert_eq!(code, CONFIGURATION);
    assert!(
        said.contains(": 1 problem\n") && said.contains("handlers.h.run[0]: /none: no such file"),
        "{said}"
    );
    assert_eq!(check_config(Path::new("/nonexistent"), false).1, CONFIGURATION);
}
