//! Checks that the schema and the program accept the same configurations, as far as a schema can.

use std::io::Write;
use std::process::{Command, Stdio};
use std::sync::OnceLock;

use picored::config::Config;
use picored::config::key::{Range, Type};
use picored::rng::{Rng, Seed};
use serde_json::{Value, json};

use crate::facts::{quoted, read, root};
use crate::generated::settings::{Entry, OBJECTS, Object};
use crate::support::{Folder, skip};

/// Reads one configuration per line and prints 1 if it is valid, otherwise 0.
const VALIDATE: &str = r#"
import json, sys
from jsonschema import Draft202012Validator as V
schema = json.load(open(sys.argv[1]))
V.check_schema(schema)
validator = V(schema)
for line in sys.stdin:
    print(1 if validator.is_valid(json.loads(line)) else 0)
"#;

/// Finds a Python with jsonschema (Debian: python3-jsonschema). Reports it if there is none.
fn python() -> Option<&'static str> {
    static FOUND: OnceLock<Option<&'static str>> = OnceLock::new();
    let found = FOUND.get_or_init(|| {
        let has = |python: &&'static str| {
            let probe = ["-c", "from jsonschema import Draft202012Validator"];
            let status = Command::new(python).args(probe).stderr(Stdio::null()).status();
            status.is_ok_and(|status| status.success())
        };
        ["/usr/bin/python3", "python3"].into_iter().find(has)
    });
    if found.is_none() {
        skip("no Python with jsonschema (python3-jsonschema) here");
    }
    *found
}

/// Returns whether the schema accepts each text.
fn judged(texts: &[String]) -> Option<Vec<bool>> {
    let mut command = Command::new(python()?);
    command.args(["-c", VALIDATE]).arg(root().join("etc/picored.schema.json"));
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("it was there");
    let mut stdin = child.stdin.take().expect("a pipe");
    let lines: String = texts.iter().map(|text| text.replace('\n', " ") + "\n").collect();
    let writer = std::thread::spawn(move || stdin.write_all(lines.as_bytes()));
    let output = child.wait_with_output().expect("it ends");
    writer.join().expect("a thread").expect("it reads all");
    let verdicts: Vec<bool> =
        String::from_utf8_lossy(&output.stdout).lines().map(|line| line == "1").collect();
    assert!(
        output.status.success() && verdicts.len() == texts.len(),
        "the schema is one, and all were judged"
    );
    Some(verdicts)
}

/// The problems that picored has with it.
fn problems(text: &str) -> Vec<String> {
    let mut secrets = |path: &str| match path {
        path if path.contains("/bad") => Err("it is bad".to_owned()),
        _ if text.contains("\"env_file\"") && !path.contains("keys") => Ok("A=1\n".to_owned()),
        _ => Ok("[\"AAECAwQFBgcICQoLDA0ODw==\"]".to_owned()),
    };
    match Config::parse(text, "host1", Ok(()), &mut secrets) {
        Ok(_) => Vec::new(),
        Err(problems) => problems.iter().map(ToString::to_string).collect(),
    }
}

/// Errors that the schema cannot detect. They involve several keys, overlong patterns, files, or JSON
/// notation such as 1.0 and duplicate keys.
const BEYOND_A_SCHEMA: [&str; 23] = [
    "takes the site's name from",
    "needs an endpoint to try",
    "appears twice",
    "again; remove it",
    "must be shorter than probe_interval",
    "must not be longer than the interval",
    "is not in \"allow\"",
    "there is no app",
    "but \"witness\" lists only",
    "there are no keys",
    "gossip metadata could reach",
    "address bits beyond its prefix",
    "is not the address of a host",
    "listens on IPv4 only",
    "it is bad",
    "apps; at most",
    "handlers; at most",
    "is not an IPv6 address",
    "is not an IP address",
    "is not an address",
    "is not a network",
    "is neither an IP address nor a host name",
    "the host name",
];

/// Whether only the schema regards the number as an integer.
fn is_whole_to_a_schema(text: &str) -> bool {
    let numbers = text.split(|c: char| !(c.is_ascii_digit() || ".eE+-".contains(c)));
    numbers
        .into_iter()
        .any(|n| n.parse::<f64>().is_ok_and(|n| n.fract() == 0.0) && n.contains(['.', 'e', 'E', '-']))
        || quoted(text).any(is_sum) // which no pattern adds up
}

/// A duration in more than one unit.
fn is_sum(text: &str) -> bool {
    let units = text.split(|c: char| c.is_ascii_digit()).filter(|unit| !unit.is_empty());
    text.starts_with(|c: char| c.is_ascii_digit())
        && units.clone().all(|unit| ["ms", "s", "m", "h", "d"].contains(&unit))
        && units.count() > 1
}

/// The schema validates `apps` of a `serf` handler, which picored ignores.
fn is_stricter(text: &str) -> bool {
    text.contains(r#""serf""#) && text.contains(r#""apps":"#)
}

/// Asserts that the schema and picored agree. Returns the numbers of accepted and rejected texts.
fn assert_agreed(texts: &[String]) -> (usize, usize) {
    let Some(verdicts) = judged(texts) else { return (0, 0) };
    let mut differences = Vec::new();
    let (mut taken, mut refused) = (0, 0);
    for (text, schema) in texts.iter().zip(verdicts) {
        let problems = problems(text);
        *(if problems.is_empty() { &mut taken } else { &mut refused }) += 1;
        let beyond = |problem: &String| BEYOND_A_SCHEMA.iter().any(|known| problem.contains(known));
        match (problems.is_empty(), schema) {
            (true, false) if !is_stricter(text) => differences.push(format!("only picored takes {text}")),
            (false, true) if !problems.iter().all(beyond) && !is_whole_to_a_schema(text) => {
                differences.push(format!("only the schema takes {text}: {problems:?}"));
            }
            _ => {}
        }
    }
    let shown: Vec<_> = differences.iter().take(20).map(String::as_str).collect();
    assert!(differences.is_empty(), "{} differences:\n{}", differences.len(), shown.join("\n"));
    (taken, refused)
}

#[test]
fn shipped_and_printed_configurations_fit_the_schema() {
    let shown = crate::support::readme_configuration();
    let manual = read("etc/man/picored.json.5");
    let example =
        manual.split("\n.nf\n{\n").nth(1).and_then(|rest| rest.split("\n.fi").next()).expect("an example");
    let folder = Folder::new();
    let print = |args: &[&str]| {
        let output =
            Command::new(env!("CARGO_BIN_EXE_picored")).args(args).output().expect("the binary was built");
        assert!(output.status.success(), "{args:?}: {output:?}");
        String::from_utf8(output.stdout).expect("text")
    };
    let init = print(&["init", "--node", "n1", "--join", "198.51.100.7"]);
    let of = |name: &str, text: &str| {
        let path = folder.path.join(name);
        std::fs::write(&path, text).expect("own folder");
        std::fs::set_permissions(&path, std::os::unix::fs::PermissionsExt::from_mode(0o600))
            .expect("own file");
        path.display().to_string()
    };
    // The program is not installed here.
    let path = of(
        "init.json",
        &init
            .replace("/etc/picored/handlers/nsupdate", "/bin/true")
            .replace("/etc/picored/checks/https", "/bin/true"),
    );
    let small = r#"{"insecure": true, "apps": {"web": {"checks": [{"tcp": "127.0.0.1:1"}]}}, "handlers": {"h": {"run": ["/bin/true"], "mode": "event", "events": ["app-up"]}}}"#;
    let small = of("small.json", small);
    let texts = [
        read("etc/picored.json"),
        shown,
        format!("{{\n{}", example.replace("\\-", "-")),
        init,
        print(&["init", "a.test", "b.test", "--each", "--dns", "desec", "--nodes", "n1=192.0.2.1"]),
        read("etc/docs/sites.md")
            .split("```")
            .find_map(|it| it.strip_prefix("json"))
            .expect("an example")
            .into(),
        print(&["-c", &path, "check-config", "--show"])
            .replace("\"// keys\"", "\"insecure\": true, \"// keys\""),
        print(&["-c", &small, "check-config", "--show"]),
    ];
    texts.iter().for_each(|text| assert_eq!(problems(text), [""; 0], "{text}"));
    let verdicts = judged(&texts).unwrap_or_else(|| vec![true; texts.len()]);
    assert!(verdicts.iter().all(|fits| *fits), "{verdicts:?}");
}

/// Tries every fragment from the unit tests of `config` in each kind of object.
#[test]
fn schema_and_program_agree_on_the_unit_test_fragments() {
    let code = read("src/config/tests.rs");
    let pieces: Vec<&str> = code.split("r#\"").skip(1).filter_map(|rest| rest.split("\"#").next()).collect();
    assert!(pieces.len() > 50, "{} pieces", pieces.len());
    let wraps = [
        ("", ""),
        ("{\"insecure\": true, ", "}"),
        ("{\"insecure\": true, \"apps\": {\"web\": {", "}}}"),
        ("{\"insecure\": true, \"apps\": {\"web\": {\"checks\": [{", "}]}}}"),
        ("{\"insecure\": true, \"handlers\": {\"h\": {", "}}}"),
        ("{\"insecure\": true, \"safety\": {", "}}"),
    ];
    let mut texts = Vec::new();
    for piece in pieces {
        for (before, after) in wraps {
            let text = format!("{before}{piece}{after}");
            if serde_json::from_str::<Value>(&text).is_ok_and(|value| value.is_object()) {
                texts.push(text);
            }
        }
    }
    let (taken, refused) = assert_agreed(&texts);
    assert!(python().is_none() || taken > 3 && refused > 200, "{taken} taken, {refused} refused");
}

/// Returns an otherwise valid configuration with this value for the key.
fn with(table: &Object, key: &str, value: &str) -> String {
    let kinds = table.entries.iter().find(|entry| entry.name() == key).map(Entry::only).unwrap_or_default();
    let rest = match (table.kind.as_str(), key) {
        ("app", "checks") => "",
        ("app", _) => r#""checks": [{"tcp": "127.0.0.1:1", "interval": "1d", "timeout": "1s"}], "#,
        ("check", "http" | "https" | "tcp" | "unix" | "exec") => "",
        ("check", _) if kinds == ["https"] => r#""https": "https://a.test/", "#,
        ("check", _) if kinds == ["exec"] => r#""exec": ["/x"], "#,
        ("check", "interval") => r#""timeout": "10ms", "http": "http://127.0.0.1/", "#,
        ("check", "timeout") => r#""interval": "1d", "http": "http://127.0.0.1/", "#,
        ("check", _) => r#""http": "http://127.0.0.1/", "#,
        ("handler", "run") => "",
        ("handler", "events" | "quorum") => r#""run": ["/x"], "mode": "event", "#,
        ("handler", _) => r#""run": ["/x"], "#,
        ("safety", "witness_min") => r#""witness": ["tcp://1.1.1.1:53", "tcp://9.9.9.9:53"], "#,
        ("file", "insecure") => r#""bind": "127.0.0.1", "#,
        ("file", "probe_interval") => r#""probe_timeout": "10ms", "insecure": true, "#,
        ("file", "probe_timeout") => r#""probe_interval": "1h", "insecure": true, "#,
        ("file", _) => r#""insecure": true, "#,
        _ => "",
    };
    let object = format!("{{{rest}{}: {value}}}", json!(key));
    match table.kind.as_str() {
        "file" => object,
        "app" => format!(r#"{{"insecure": true, "apps": {{"web": {object}}}}}"#),
        "node" => format!(
            r#"{{"insecure": true, "apps": {{"web": {{"checks": []}}}}, "nodes": {{"fra1": {object}}}}}"#
        ),
        "check" => format!(r#"{{"insecure": true, "apps": {{"web": {{"checks": [{object}]}}}}}}"#),
        "handler" => {
            format!(
                r#"{{"insecure": true, "apps": {{"web": {{"checks": []}}}}, "handlers": {{"h": {object}}}}}"#
            )
        }
        name => format!(r#"{{"insecure": true, "{name}": {object}}}"#),
    }
}

/// Returns valid values to mutate.
fn good_values(table: &Object, key: &Entry) -> Vec<Value> {
    let example: Value = serde_json::from_str(&read("etc/picored.json")).expect("JSON");
    let places = match table.kind.as_str() {
        "file" => vec![&example],
        "node" => vec![&example, &example["//nodes"]["fra1"], &example["//nodes"]["par1"]],
        "app" => vec![&example["apps"]["web"]],
        "check" => example["apps"]["web"]["checks"].as_array().expect("checks").iter().collect(),
        "handler" => vec![&example["handlers"]["dns"], &example["handlers"]["mail"]],
        name => vec![&example[name]],
    };
    let names = [key.name().to_owned(), format!("//{}", key.name())];
    let found = places.iter().flat_map(|object| names.iter().filter_map(|name| object.get(name)));
    let mut values: Vec<Value> = found.cloned().map(without_comments).collect();
    values.extend(match key.name() {
        "keys" => vec![json!(["AAECAwQFBgcICQoLDA0ODw==", "AAECAwQFBgcICQoLDA0ODxAREhMUFRYX"])],
        "allow" => vec![json!(["203.0.113.0/24", "2001:db8::/32", "::1"])],
        "body_equals" => vec![json!("OK"), json!("")],
        "verify" => vec![json!("off"), json!("http://{addr}:81/x?y")],
        "min_up" | "max_remove" => vec![json!("50%")],
        "all_down" => vec![json!("all"), json!("empty"), json!(["203.0.113.10"])],
        "minority_delay" => vec![json!("5m")],
        "witness" => vec![json!(["http://192.0.2.1:80/x"])],
        "https" => vec![json!("https://ann:pw@www.a.test:8443/x?y")],
        "ca_file" | "client_cert" => vec![json!("/etc/picored/a.pem")],
        "address" => vec![json!("localhost"), json!("[::1]:8443")],
        "http" => vec![json!("http://localhost:8080?x")],
        "outside" => vec![json!("auto"), json!("warn"), json!("60s")],
        "checks" => vec![json!("always_up")],
        "nodes" => vec![json!({ "fra1": {} })],
        "publish_max" => vec![json!(1)],
        "prefer" => vec![json!(["fra1", "par1"])],
        "deadtime" => vec![json!("off")],
        "debounce" | "resync" | "half_delay" => vec![json!("3s")],
        "interval" | "fastinter" | "timeout" | "rise" | "fall" => vec![json!(7)],
        "events" => vec![json!(["app-down", "site-down"])],
        "label" => vec![json!("blue")],
        "where" => vec![json!("all"), json!("self")],
        "quorum" => vec![json!("off")],
        _ => Vec::new(),
    });
    assert!(!values.is_empty(), "{} needs a value", key.name());
    values
}

/// A mutated comment would test nothing.
fn without_comments(value: Value) -> Value {
    let Value::Object(members) = value else { return value };
    let keys = members.into_iter().filter(|(name, _)| !name.starts_with("//"));
    keys.map(|(name, value)| (name, without_comments(value))).collect()
}

/// Returns boundary values and values of other types.
fn edges(key: &Entry) -> Vec<Value> {
    let mut values: Vec<Value> = [
        "null",
        "true",
        "false",
        "0",
        "1",
        "-1",
        "1.5",
        "1000000000",
        "\"\"",
        "\"x\"",
        "\"1\"",
        "\" \"",
        "[]",
        "[1]",
        "[null]",
        "[\"x\"]",
        "[\"\"]",
        "{}",
        "{\"// a\": 1}",
        "{\"a\": \"b\"}",
        "{\"a\": 1}",
        "{\"v\": \"x\", \"\": \"y\"}",
        "\"/x/\"",
        "\"\\u0001\"",
    ]
    .iter()
    .map(|text| serde_json::from_str(text).expect("JSON"))
    .collect();
    let Range { min: from, max: to } = key.of.range();
    match key.of {
        Type::Duration { .. } => {
            for millis in [from.saturating_sub(1), from, to, to + 1] {
                values.push(json!(format!("{millis}ms")));
            }
            for (unit, millis) in
                [("s", 1_000), ("", 1_000), ("m", 60_000), ("h", 3_600_000), ("d", 86_400_000)]
            {
                for number in [from / millis, from / millis + 1, to / millis, to / millis + 1] {
                    values.push(json!(format!("{number}{unit}")));
                    values.push(json!(format!("00{number}{unit}")));
                }
            }
            values.extend([
                json!(from.div_ceil(1_000)),
                json!(to / 1_000),
                json!(to / 1_000 + 1),
                json!("1h30m"),
            ]);
        }
        Type::Number { .. } | Type::NumberOrPercentage { .. } => {
            values.extend([from.saturating_sub(1), from, to, to + 1].map(|n| json!(n)))
        }
        Type::Size { .. } => {
            values.extend([from - 1, from, to, to + 1].map(|n| json!(n)));
            values.extend(
                ["4KiB", "3KiB", "1GiB", "2GiB", "5kB", "4kB", "1073MB", "1074MB", "4096B", "4095B"]
                    .map(|n| json!(n)),
            );
        }
        Type::Word => {
            values.extend(key.words.iter().flat_map(|word| [json!(word), json!(word.to_uppercase())]));
        }
        Type::Text { max, .. } => {
            values.extend([max, max + 1].map(|length| json!("a".repeat(length as usize))))
        }
        Type::Path { max } => {
            values.extend([max - 1, max].map(|length| json!(format!("/{}", "a".repeat(length as usize)))))
        }
        _ => {}
    }
    values
}

/// Mutates one character, number or element.
fn changed(rng: &mut Rng, value: &Value) -> Value {
    const LETTERS: &[u8] = b"0159:./-_aZ %#{}[]msKBd@,";
    let at = |rng: &mut Rng, len: usize| (rng.next_u64() % len.max(1) as u64) as usize;
    match value {
        Value::String(text) => {
            let mut bytes = text.clone().into_bytes();
            let place = at(rng, bytes.len());
            match at(rng, 3) {
                0 if !bytes.is_empty() => drop(bytes.remove(place)),
                1 if !bytes.is_empty() => bytes[place] = LETTERS[at(rng, LETTERS.len())],
                _ => bytes.insert(place, LETTERS[at(rng, LETTERS.len())]),
            }
            json!(String::from_utf8(bytes).expect("ASCII stays ASCII"))
        }
        Value::Array(list) if !list.is_empty() => {
            let mut list = list.clone();
            let place = at(rng, list.len());
            match at(rng, 4) {
                0 => drop(list.remove(place)),
                1 => list.push(list[place].clone()),
                _ => list[place] = changed(rng, &list[place].clone()),
            }
            json!(list)
        }
        Value::Object(all) if !all.is_empty() => {
            let mut all = all.clone();
            let name = all.keys().nth(at(rng, all.len())).expect("counted").clone();
            let old = all.remove(&name).expect("it is there");
            match at(rng, 2) {
                0 => drop(all.insert(name, changed(rng, &old))),
                _ => drop(all.insert(changed(rng, &json!(name)).as_str().expect("text").to_owned(), old)),
            }
            json!(all)
        }
        Value::Number(n) => json!(n.as_u64().unwrap_or(0).wrapping_mul(at(rng, 3) as u64)),
        _ => Value::Null,
    }
}

/// Goal: for any single value that is changed, the schema says what `check-config` would.
/// Method: each key with values at the edges of its type, of other types, and good ones with a letter changed.
#[test]
fn schema_and_program_agree_on_each_single_key() {
    let seed = std::env::var("SEED").ok().and_then(|seed| seed.parse().ok()).unwrap_or(7);
    let mut rng = Rng::new(Seed { rng: seed, nonce: [0; 12] }.rng);
    let mut texts = Vec::new();
    for table in OBJECTS.iter() {
        for key in &table.entries {
            let good = good_values(table, key);
            // Nested objects are covered by their own tables.
            let is_table = matches!(
                (table.kind.as_str(), key.name()),
                ("file", "apps" | "handlers" | "safety" | "status_page" | "log") | ("app", "checks")
            );
            let mut values = if is_table { Vec::new() } else { good.clone() };
            values.extend(edges(key));
            for value in good.iter().filter(|_| !is_table) {
                values.extend((0..40).map(|_| changed(&mut rng, value)));
            }
            texts.extend(values.iter().map(|value| with(table, key.name(), &value.to_string())));
        }
        texts.extend(["strange", "//strange"].map(|key| with(table, key, "1")));
    }
    let (taken, refused) = assert_agreed(&texts);
    println!("{taken} taken, {refused} refused; SEED={seed}");
    assert!(python().is_none() || taken > 400 && refused > 1_000, "{taken} taken, {refused} refused");
}

/// The tests above call the library. This one checks the command.
#[test]
fn check_config_agrees_with_the_library() {
    let folder = Folder::new();
    let path = folder.path.join("c.json");
    for (text, code) in [
        (
            r#"{"insecure": true, "$schema": "picored.schema.json", "handlers": {"h": {"run": ["/bin/true"], "mode": "event"}}}"#,
            0,
        ),
        (r#"{"insecure": true, "$schema": 1}"#, 78),
        (r#"{"insecure": true, "log": {"max_size": "4095B"}}"#, 78),
        (r#"{"insecure": true, "log": {"max_size": "4096B"}}"#, 0),
        (r#"{"insecure": true, "strange": 1}"#, 78),
    ] {
        std::fs::write(&path, text).expect("own folder");
        let output =
            Command::new(env!("CARGO_BIN_EXE_picored")).arg("-c").arg(&path).arg("check-config").output();
        let output = output.expect("the binary was built");
        assert_eq!(output.status.code(), Some(code), "{text}: {}", String::from_utf8_lossy(&output.stdout));
        assert_eq!(problems(text).is_empty(), code == 0, "{text}");
    }
}
