//! Tests the children that parse the configuration and the state file. Whatever happens to them, the daemon starts.

use std::fs;
use std::process::Command;
use std::time::Duration;

use serde_json::{Value, json};

use crate::support::{Daemon, picored, skip, wait_for};

const SOON: Duration = Duration::from_secs(20);
const KEY: &str = "dGhpcyBrZXkgaXMgYSBzZWNyZXQsIDMyIGJ5dGVzISE=";
/// The bytes of [`KEY`], as the packed form has them.
const KEY_BYTES: &str = "this key is a secret, 32 bytes!!";

#[test]
fn the_daemon_starts_with_its_state_whatever_its_children_do() {
    let faults = [
        ("is killed", "kill -KILL $$"),
        ("hangs", "exec sleep 600"),
        ("prints nothing", "exit 0"),
        ("prints only a part", "\"$real\" \"$@\" | head -c -1; exit 0"),
        ("prints a warning first", "echo warning >&2"),
        ("gets only a part of the state", "head -c 20 | \"$real\" \"$@\"; exit"),
    ];
    for (fault, script) in faults {
        let mut daemon = stopped_in_maintenance();
        let script = format!("if [ \"$1\" = __parse ]; then echo \"$2\" >>asked; {script}; fi");
        let Some(command) = with_children_through(&daemon, &script) else { return };
        daemon.start_as(command);

        assert_eq!(daemon.folder.read("asked"), "config\nstate\n", "{fault}");
        assert_has_its_state(&daemon, fault);
        wait_for("no child to be left", SOON, || daemon.children().is_empty());
    }
}

#[test]
fn the_daemon_starts_with_its_state_if_no_child_can_be_started() {
    let mut daemon = stopped_in_maintenance();
    let Some(command) = with_children_through(&daemon, "") else { return };
    fs::remove_file(daemon.folder.file("trampoline")).expect("own folder");

    daemon.start_as(command);
    assert_has_its_state(&daemon, "is missing");
}

#[test]
fn a_configuration_that_only_the_daemon_can_open_is_read() {
    let mut daemon = stopped_in_maintenance();
    let mut command = Command::new("sh");
    command.args(["-c", "exec \"$0\" -c /dev/stdin run <\"$2\"", picored()]);

    daemon.start_as(command);
    assert_has_its_state(&daemon, "has another stdin");
}

/// Without /proc, the child of a reload is the program on disk. Only the daemon's own build may pack the result.
#[test]
fn a_reload_asks_for_a_restart_after_the_program_was_replaced() {
    let mut daemon = Daemon::new("n1", json!({}));
    let Some(command) = with_children_through(&daemon, ":") else { return };
    daemon.start_as(command);
    assert!(reload_with(&daemon, &json!({ "tags": { "dc": "fra" } })).contains("applied changes to tags"));

    let new_program = daemon.folder.script("new", &daemon.folder.read("trampoline"));
    fs::rename(new_program, daemon.folder.file("trampoline")).expect("own folder");
    let answer = reload_with(&daemon, &json!({ "tags": { "dc": "par" } }));
    assert!(answer.contains("run `picored restart`"), "{answer}");
    assert_eq!(daemon.tag("n1", "dc"), "fra");
}

/// Returns a node whose state file says that it is in maintenance.
fn stopped_in_maintenance() -> Daemon {
    let apps = json!({ "web": { "checks": [{ "exec": ["/bin/true"] }] } });
    let mut daemon = Daemon::new("n1", json!({ "keys": [KEY], "apps": apps }));
    daemon.start();
    let output = daemon.run(&["maint", "on", "--reason", "new disk"]);
    assert!(output.status.success(), "{output:?}");
    daemon.kill();
    daemon
}

#[track_caller]
fn assert_has_its_state(daemon: &Daemon, fault: &str) {
    let log = daemon.log();
    assert_eq!(daemon.status()["overrides"][0]["reason"], "new disk", "the child {fault}:\n{log}");
    assert!(!daemon.folder.file("state/state.json.damaged").exists(), "the child {fault}");
    assert!(!log.contains(KEY) && !log.contains(KEY_BYTES), "the child {fault}:\n{log}");
}

/// Returns a command for a daemon whose children first run `script` in its folder, with the program in `$real`.
/// Without /proc, the daemon starts its children by the name that it was called.
fn with_children_through(daemon: &Daemon, script: &str) -> Option<Command> {
    const UNSHARE: [&str; 3] = ["-m", "--propagation", "private"];

    let probe =
        Command::new("unshare").args(UNSHARE).args(["mount", "-t", "tmpfs", "tmpfs", "/proc"]).output();
    if !probe.is_ok_and(|output| output.status.success()) {
        skip("nothing can be mounted here");
        return None;
    }

    let (real, folder) = (picored(), daemon.folder.path.display());
    let text = format!("#!/bin/sh\nreal='{real}'\ncd '{folder}'\n{script}\nexec \"$real\" \"$@\"\n");
    let mut command = Command::new("unshare");
    command.args(UNSHARE).args(["bash", "-ec", "mount -t tmpfs tmpfs /proc; exec -a \"$0\" \"$@\""]);
    command.arg(daemon.folder.script("trampoline", &text)).arg(real);
    Some(command)
}

/// Reloads the file with the keys of `edit`, and restores it. Returns the exit code and the output, without the folder.
fn reload_with(daemon: &Daemon, edit: &Value) -> String {
    let before: Value = serde_json::from_str(&daemon.folder.read("picored.json")).expect("JSON");
    let mut config = before.clone();
    for (key, value) in edit.as_object().expect("an object") {
        config[key] = value.clone();
    }

    daemon.configure(&config);
    let output = daemon.run(&["reload"]);
    daemon.configure(&before);

    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    format!("{}: {}", output.status, text.replace(&*daemon.folder.path.to_string_lossy(), ""))
}
