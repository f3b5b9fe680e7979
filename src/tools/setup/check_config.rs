//! `check-config`: lists all problems in the configuration, or summarises a valid one.

use std::os::unix::fs::MetadataExt;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};

use rustix::process::geteuid;

use super::{advice, copy_lists, init, unused_keys};
use crate::check::CheckConfig;
use crate::config::address::{show_addr, show_target};
use crate::config::schema::FASTINTER_DEFAULT;
use crate::config::{self, Config, Problem, units};
use crate::driver::children::trampoline;
use crate::driver::disk::Disk;
use crate::driver::disk::files::{self, LoadError, LoadErrorKind};
use crate::driver::disk::paths::CONFIG_DEFAULT;
use crate::driver::disk::statefile::StateFile;
use crate::driver::os::exit::{CONFIGURATION, DONE};
use crate::encoding::json;
use crate::limits::CONFIG_FILE_MAX;
use crate::safety::ranking::backup::Backup;
use crate::text::{passwords, typed};

/// The summary lists this many apps, and as many handlers.
const LISTED_MAX: usize = 12;

/// Validates the file, its permissions and its programs. Returns the output and the exit code.
///
/// With `show`, the output is the effective configuration as JSON, without secrets.
pub fn check_config(path: &Path, show: bool) -> (String, u8) {
    // A workstation need not be listed in `nodes`, nor have the programs and the secrets. So the first attempt does without
    // the secrets, and only a server loads the file again as the daemon would.
    let loaded =
        match files::load_parts_from(path, &mut Disk::Direct, &|secret| secret_or_stand_in(path, secret)) {
            Ok(loaded) if loaded.0.unlisted.is_some() && !is_on_server(path, &loaded.0) => Ok(loaded),
            Err(error) if path != Path::new(CONFIG_DEFAULT) => Err(error),
            _ => files::load_parts(path),
        };
    // `problems` and `unusable` are faults that do not stop the parser, such as wrong permissions or a missing program.
    let (mut config, [mut problems, unusable]) = match loaded {
        Ok(loaded) => loaded,
        Err(error) => return (error_text(error), CONFIGURATION),
    };
    problems.extend(unusable);
    // `unlisted` is the complaint that `nodes` lacks this machine. It replaces the other problems, and on a workstation it
    // is only a warning.
    if let Some(unlisted) = config.unlisted.take() {
        problems = Vec::new();
        if is_on_server(path, &config) {
            problems.push(unlisted);
        } else {
            config.notes.push(unlisted);
        }
    }
    add_notes(&mut config, path);
    // The daemon does not start if the state path names something other than a file.
    let state = StateFile::new(Path::new(&*config.state).into()).problem();
    problems.extend(state.map(|text| Problem::unplaced("", text)));
    if !problems.is_empty() {
        let error = LoadError { path: path.into(), kind: LoadErrorKind::Problems(problems) };
        return (error_text(error) + &warnings(&config.notes), CONFIGURATION);
    }
    if show {
        return match effective(path, &config.agent.membership.node) {
            Some(text) => (text + "\n", DONE),
            None => (format!("picored: {}: changed while it was read\n", path.display()), CONFIGURATION),
        };
    }
    (summary(path, &config), DONE)
}

/// Whether this machine is one of the servers, and not the operator's workstation.
fn is_on_server(path: &Path, config: &Config) -> bool {
    path == Path::new(CONFIG_DEFAULT) || Path::new(&*config.control).exists()
}

/// Reads a file of secrets, or makes up its content if this machine does not have the file.
fn secret_or_stand_in(path: &Path, secret: &str) -> Result<String, String> {
    if Path::new(secret).exists() { files::read_secret(secret) } else { stand_in(path, secret) }
}

/// Adds the warnings that the daemon does not log.
pub fn add_notes(config: &mut Config, path: &Path) {
    config.notes.extend(unused_keys::notes(path));
    config.notes.extend(logs_nowhere(config));
    config.notes.extend(publishes_private(config));
    config.notes.extend(advice::notes(config));
    config.notes.extend(copy_lists::notes(config));
}

/// The internal command for `scripts/deploy`: `__list FILE`.
pub const LIST: &str = "__list";

/// Returns a line `server NAME ADDRESS` for each entry of `nodes`, and `secret PATH` for each file of secrets. Those files
/// are on the servers, so they are not read.
pub fn list(path: &Path) -> Result<String, String> {
    let (text, _) = files::read_config(path).map_err(|why| format!("{}: {why}", path.display()))?;
    let mut secrets = String::new();
    let mut listed = |secret: &str| {
        secrets += &format!("secret {secret}\n");
        stand_in(path, secret)
    };
    let config = Config::parse(&text, "host", Ok(()), &mut listed).map_err(|problems| {
        LoadError { path: path.into(), kind: LoadErrorKind::Problems(problems) }.text("")
    })?;

    let mut lines = String::new();
    for server in &config.servers {
        let addr = server.addrs.first().map_or("-".into(), ToString::to_string);
        lines += &format!("server {} {addr}\n", server.name);
    }
    Ok(lines + &secrets)
}

/// Makes up valid content for the file `secret`, which the configuration at `path` names.
pub fn stand_in(path: &Path, secret: &str) -> Result<String, String> {
    let file = json::read::<serde_json::Value>(&files::read_config(path)?.0).unwrap_or_default();
    let has_keys = file["keys_file"].as_str() == Some(secret);
    Ok(if has_keys { format!("[\"{}\"]", init::keygen(None)?) } else { String::new() })
}

/// The message for a file that cannot be loaded. A very long path is shortened.
fn error_text(error: LoadError) -> String {
    format!("{}\n", LoadError { path: typed(&error.path.to_string_lossy()).into(), ..error })
}

/// Runs the check as the user of the daemon at `socket`, because file permissions depend on the user.
pub fn check_for(socket: &Path, path: &Path) -> (String, u8) {
    check_as_owner(socket, path).unwrap_or_else(|| check_config(path, false))
}

/// Runs `check-config` in a child process as the owner of `socket`. Returns `None` unless this process is root and the
/// daemon is not.
fn check_as_owner(socket: &Path, path: &Path) -> Option<(String, u8)> {
    let owner = socket.metadata().ok().filter(|owner| owner.uid() != 0 && geteuid().is_root())?;
    let mut command = Command::new(trampoline());
    command.args(["check-config", "--config"]).arg(std::path::absolute(path).ok()?);
    let checked = command.uid(owner.uid()).gid(owner.gid()).stderr(Stdio::inherit()).output().ok()?;
    let code = u8::try_from(checked.status.code()?).ok()?;
    Some((String::from_utf8_lossy(&checked.stdout).into_owned(), code))
}

/// The warning for a missing `log.file`. The daemon does not give it, because standard error is fine in the foreground.
fn logs_nowhere(config: &Config) -> Option<Problem> {
    let text = "not set: the log goes to standard error, which is discarded under `run --cron`; for cron, set it \
         to \"/var/log/picored.log\"";
    config.log.file.is_none().then_some(Problem::unplaced("log.file", text.into()))
}

/// Detects the gossip address as the daemon would, and warns if a private one would be published.
fn publishes_private(config: &Config) -> Option<Problem> {
    if config.advertise.is_some() {
        return None;
    }
    let found = advice::own_address(config)?;
    let text = config::private_default(&config.agent, found.ip())?;
    Some(Problem::unplaced("publish", format!("{text} (found on this machine)")))
}

fn warnings(notes: &[Problem]) -> String {
    let lines: String = notes.iter().map(|note| format!("{note}\n")).collect();
    if notes.is_empty() { lines } else { format!("warnings: {} to note:\n{lines}", notes.len()) }
}

fn summary(path: &Path, config: &Config) -> String {
    let mut out = format!("picored: {}: ok\n", path.display());
    let member = &config.agent.membership;
    let bind: Vec<String> = config.bind.iter().map(show_addr).collect();
    let keys = match member.keys.keys.len() {
        0 => "not encrypted".into(),
        1 => "encrypted, 1 key".into(),
        n => format!("encrypted, {n} keys"),
    };
    out += &format!("  node      {} in cluster {}\n", member.node, member.cluster);
    out += &format!("  bind      {} ({keys})\n", bind.join(", else "));
    let advertise = config.advertise.as_ref().map_or("detected at startup".into(), show_addr);
    out += &format!("  advertise {advertise}\n");
    let join: Vec<String> = member.join.iter().map(show_target).collect();
    out += &format!("  join      {}\n", if join.is_empty() { "none".into() } else { join.join(", ") });
    if !member.members.is_empty() {
        out += &format!("  members   {}\n", member.members.join(", "));
    }
    for app in config.agent.apps.iter().take(LISTED_MAX) {
        let (name, checks) = (&app.check.name, app.check.checks.len());
        let checks = match checks {
            0 if app.check.always_up => "always up".into(),
            1 => "1 check".into(),
            count => format!("{count} checks"),
        };
        out += &format!("  app       {name}: {checks}\n");
        if let Some(Backup { publish_max, prefer, .. }) = &app.policy.backup {
            let order = if prefer.is_empty() { "none".into() } else { prefer.join(", ") };
            out += &format!("            publishes at most {publish_max}; preferred: {order}\n");
        }
        if app.policy.has_read_only_standby() {
            out += "            only the first of those takes writes\n";
        }
        if !app.policy.copied().is_empty() {
            out += &format!("            copy: {}\n", app.policy.copied().join(", "));
        }
        if let Some(hint) = app.check.checks.iter().find_map(fastinter_hint) {
            out += &format!("            {hint}\n");
        }
    }
    for handler in config.agent.handlers.iter().take(LISTED_MAX) {
        let (mode, place) = (handler.mode, handler.place.configured());
        let program = handler.run.first().map_or("", AsRef::as_ref);
        out += &format!("  handler   {}: {mode}, where {place}, {program}\n", handler.name);
    }
    let (apps, handlers) = (config.agent.apps.len(), config.agent.handlers.len());
    if apps.max(handlers) > LISTED_MAX {
        out += &format!("  in all    apps: {apps}, handlers: {handlers}; --show lists them\n");
    }
    out + &warnings(&config.notes)
}

/// Says how much sooner a check without `fastinter` would fail if it had the default one.
fn fastinter_hint(check: &CheckConfig) -> Option<String> {
    let fast = FASTINTER_DEFAULT;
    // An app is down after `fall` failures in a row, and there is one pause less than that between them.
    let gaps = u32::from(check.fall.saturating_sub(1));
    let [now, then] = [check.interval, fast].map(|gap| units::show_duration(gap * gaps));
    if check.fastinter != check.interval || fast >= check.interval || gaps == 0 {
        return None;
    }
    let fast = units::show_duration(fast);
    Some(format!("down {now} after the first failed check; \"fastinter\": \"{fast}\" would make it {then}"))
}

/// Reads the file again, this time collecting the effective values.
fn effective(path: &Path, node: &str) -> Option<String> {
    let (text, _) = files::read_bounded(path, CONFIG_FILE_MAX).ok()?;
    let mut read = |secret: &str| files::read_secret(secret).or_else(|_| stand_in(path, secret));
    let values = config::effective_values(&text, node, &mut read)?;
    serde_json::to_string_pretty(&without_passwords(values)).ok()
}

fn without_passwords(value: serde_json::Value) -> serde_json::Value {
    use serde_json::Value;
    match value {
        Value::String(text) => passwords::hidden(&text).into(),
        Value::Array(items) => {
            match items.iter().map(|it| it.as_str().map(Into::into)).collect::<Option<Vec<_>>>() {
                Some(argv) => passwords::hidden_arguments(&argv).into(),
                None => items.into_iter().map(without_passwords).collect(),
            }
        }
        Value::Object(mut members) => {
            members.values_mut().for_each(|value| *value = without_passwords(value.take()));
            members.into()
        }
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
    use std::path::PathBuf;

    use serde_json::{Map, Value, json};

    use super::*;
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
        let places =
            ["", "/apps/db", "/apps/web/checks/0", "/handlers/dns", "/safety", "/status_page", "/log"];
        for ((kind, hidden, objects), place) in objects(&root).into_iter().zip(places) {
            let is_missing = |key: &&&Key| objects.iter().all(|object| object.get(key.name()).is_none());
            for key in
                schema::keys(kind).iter().filter(is_missing).filter(|key| !hidden.contains(&key.name()))
            {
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

    /// What `--show` prints. It does not look for the programs: `picored-https` is not beside this test's program.
    fn show(name: &str, text: &str) -> String {
        effective(&File::new(name, text).0, "fra1").expect("the file is valid")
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
        assert!(
            said.contains(" to note:\n  1:1 safety.witness: is not set: the last running node"),
            "{said}"
        );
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
        assert!(
            without.contains(" to note:\n  log.file: not set") && without.contains("--cron"),
            "{without}"
        );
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
}
