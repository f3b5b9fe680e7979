//! Tests unusual, overlong and unknown arguments.

use std::process::{Command, Output};
use std::time::Duration;

use serde_json::{Value, json};

use crate::support::{Daemon, Folder, picored, wait_for};

const SOON: Duration = Duration::from_secs(30);

/// Texts with characters that are special to shells, terminals, Nagios, JSON or logfmt.
const TEXTS: [&str; 9] = [
    r#"it's "gone""#,
    r"C:\new\table",
    "$HOME `id` $(id) ${x}",
    "100 % %s %n",
    "disk | load=99;1;2",
    "Käse, zu\u{308}rich",
    "🔥 ❤\u{fe0f} 東京",
    "--for 1h; reboot #",
    "event=forged a=b",
];

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

fn said(output: &Output) -> String {
    text(&output.stdout) + &text(&output.stderr)
}

fn with_an_app() -> Daemon {
    let check = json!({ "exec": ["/bin/true"], "interval": "1h" });
    let handler = json!({ "run": ["/bin/true"], "mode": "event" });
    let extra = json!({ "apps": { "web": { "checks": [check] } }, "handlers": { "mail": handler } });
    let mut daemon = Daemon::new("n1", extra);
    daemon.start();
    daemon
}

#[test]
fn a_reason_is_kept_and_shown_as_it_was_typed() {
    let node = with_an_app();
    for reason in TEXTS {
        let output = node.run(&["maint", "on", "--reason", reason]);
        assert_eq!(output.status.code(), Some(0), "{output:?}");
        assert_eq!(node.status()["overrides"][0]["reason"], reason);
        let shown = text(&node.run(&["status"]).stdout);
        assert!(shown.contains(reason), "{reason}\n{shown}");
        let first = shown.lines().next().unwrap_or_default();
        assert!(first.starts_with("PICORED WARNING - ") && !first.contains('|'), "{first}");
    }
    // These would do something to a terminal.
    node.run(&["maint", "on", "--reason", "a\nb\u{1b}[2J\u{202e}c\u{9b}"]);
    assert_eq!(node.status()["overrides"][0]["reason"], "a\nb\u{1b}[2J\u{202e}c\u{9b}");
    for args in [&["status"][..], &["events"], &["status", "--json"], &["events", "--json"]] {
        let shown = text(&node.run(args).stdout);
        let obeyed = |c: char| c.is_control() && c != '\n' || c == '\u{202e}';
        assert_eq!(shown.find(obeyed), None, "{args:?}: {shown:?}");
        for line in shown.lines().filter(|_| args.contains(&"--json")) {
            assert!(serde_json::from_str::<Value>(line).is_ok(), "{line}");
        }
    }
    let log = node.log();
    assert!(log.lines().all(|line| line.starts_with("20")), "a line that is none of the log's: {log}");
}

/// Returns one command line for each argument that takes text.
fn places(typed: &str) -> Vec<Vec<&str>> {
    vec![
        vec!["maint", "on", "--node", typed],
        vec!["maint", "on", "--app", typed],
        vec!["maint", "on", "--for", typed],
        vec!["maint", "off", "--node", typed],
        vec!["app", typed, "down"],
        vec!["app", "web", "down", "--for", typed],
        vec!["app", "web", typed],
        vec!["forget", typed],
        vec!["join", typed],
        vec!["ping", typed],
        vec!["why", typed],
        vec!["sync", typed],
        vec!["test-handler", typed],
        vec!["test-handler", "mail", "--app", typed],
        vec!["test-handler", "mail", "--node", typed],
        vec!["test-handler", "mail", "--event", typed],
        vec!["log-level", typed],
        vec!["events", "-n", typed],
        vec!["--socket", typed, "status"],
        vec!["--socket", typed, "stop"],
        vec!["-c", typed, "status"],
        vec!["-c", typed, "stop"],
        vec!["-c", typed, "check-config"],
        vec![typed],
    ]
}

#[test]
fn an_unknown_name_is_quoted_in_the_error() {
    let mut node = with_an_app();
    for typed in TEXTS {
        for args in places(typed) {
            let output = node.run(&args);
            let said = said(&output);
            assert!(output.status.code().is_some_and(|code| code != 0), "{args:?}: {output:?}");
            assert!(
                !said.contains("closed the connection") && !said.contains("os error"),
                "{args:?}: {said}"
            );
            // Some are shown in quotes, in which a quote needs a backslash.
            let [said, head] = [&said, &typed.chars().take(3).collect()].map(|text| text.replace('\\', ""));
            // `join` names the part that is wrong.
            let is_named = said.contains(&head) || typed.contains('|') || args[0] == "join";
            assert!(is_named, "{args:?}: {said}");
        }
    }
    assert!(node.is_running());
}

#[test]
fn overlong_input_is_reported_as_too_long() {
    let mut node = with_an_app();
    for typed in ["x".repeat(5_000), "ü".repeat(5_000), "\"".repeat(3_000)] {
        for args in places(&typed) {
            let output = node.run(&args);
            let said = said(&output);
            let place: Vec<String> = args.iter().map(|arg| arg.chars().take(12).collect()).collect();
            assert!(output.status.code().is_some_and(|code| code != 0), "{place:?}: {said}");
            assert!(
                !said.contains("closed the connection") && said.len() < 1_500,
                "{place:?}: {} bytes: {said}",
                said.len()
            );
        }
        let output = node.run(&["maint", "on", "--reason", &typed]);
        assert!(
            output.status.success() && text(&output.stderr).contains("the reason was shortened"),
            "{output:?}"
        );
        let kept = node.status()["overrides"][0]["reason"].as_str().map(str::to_owned).unwrap_or_default();
        let start = kept.strip_suffix('…').expect("the cut is marked");
        assert!(start.len() > 190 && typed.starts_with(start), "{kept}");
    }
    assert!(node.is_running());
}

/// A mistyped path must not reach the daemon at the default socket, so that socket must not even be tried.
#[test]
fn a_file_that_is_named_and_not_there_is_an_error_for_every_command() {
    let folder = Folder::new();
    let write = |name: &str, text: &str| {
        std::fs::write(folder.file(name), text).expect("own folder");
        folder.file(name)
    };
    let wrong = [
        (folder.file("nosuch.json"), "there is no such file"),
        (folder.path.clone(), "is a directory"),
        (write("notes.txt", "hello"), "is not a configuration"),
        (write("empty.json", ""), "is not a configuration"),
        ("/dev/null".into(), "is not a regular file"),
    ];
    let commands = "status members events ping why sync leave stop restart reload keygen init:maint on:app web down:\
                    join 192.0.2.1:forget n2:test-handler dns:log-level info:--socket /none stop";
    let commands: Vec<Vec<&str>> = commands
        .split(':')
        .enumerate()
        .flat_map(|(i, part)| match i {
            0 => part.split(' ').map(|word| vec![word]).collect(),
            _ => vec![part.split(' ').collect::<Vec<_>>()],
        })
        .collect();
    for (file, why) in &wrong {
        for command in &commands {
            let output = Command::new(picored()).arg("-c").arg(file).args(command).output().expect("built");
            let said = said(&output);
            let code = if command == &["status"] { 3 } else { 78 };
            assert_eq!(output.status.code(), Some(code), "{command:?}: {said}");
            let name = file.to_string_lossy();
            assert!(said.contains(&*name) && said.contains(why), "{command:?}: {said}");
            assert!(!said.contains("picored.sock"), "{command:?}: {said}");
        }
        for command in ["--help", "--version"] {
            let output = Command::new(picored()).arg("-c").arg(file).arg(command).output().expect("built");
            assert!(output.status.success(), "{output:?}");
        }
    }
}

#[test]
fn a_file_that_is_being_edited_still_leads_to_its_daemon() {
    let mut node = Daemon::new("n1", json!({}));
    node.start();
    let whole = node.folder.read("picored.json");
    std::fs::write(node.config_path(), whole.replacen("\",", "\"", 1)).expect("own folder");
    assert!(said(&node.run(&["status"])).contains("node      n1 at "));
    assert_eq!(node.run(&["stop"]).status.code(), Some(0));
    wait_for("its end", SOON, || !node.is_running());
}
