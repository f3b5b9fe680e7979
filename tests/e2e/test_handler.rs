//! Tests how the command line runs a handler for `test-handler`.

use std::fs;
use std::os::unix::fs::{PermissionsExt, chown};
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::time::Duration;

use rustix::process::Signal;
use serde_json::{Value, json};

use crate::daemon::{Daemon, Folder, picored, signal, skip, wait_for};

const SOON: Duration = Duration::from_secs(30);
const NOBODY: u32 = 65_534;

/// Configures a handler `h` that only a test runs. The script gets the folder as `$1`.
fn node(folder: &Folder, script: &str, mut handler: Value) -> Daemon {
    handler["run"] = json!(["/bin/sh", "-c", script, "h", folder.path]);
    handler["mode"] = json!("event");
    handler["events"] = json!(["node-left"]);
    Daemon::new("n1", json!({ "handlers": { "h": handler } }))
}

/// Returns the exit code and the result.
fn test(node: &Daemon) -> (Option<i32>, Value) {
    let output = node.run(&["test-handler", "h", "--json"]);
    (output.status.code(), serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}")))
}

fn wait_for_exit(pid: &str) {
    let stat = format!("/proc/{}/stat", pid.trim().parse::<u32>().expect("a pid"));
    wait_for("the process to end", SOON, || {
        fs::read_to_string(&stat).ok().is_none_or(|stat| stat.contains(") Z "))
    });
}

#[test]
fn the_handler_gets_its_input_in_a_clean_environment_and_its_exit_is_logged() {
    let folder = Folder::new();
    let mut node = node(&folder, "env; cat; exit 3", json!({}));
    node.start();
    let (code, result) = test(&node);
    assert_eq!((code, &result["exit"], &result["succeeded"]), (Some(1), &json!("exit 3"), &json!(false)));
    let env = result["output"].as_str().unwrap().strip_suffix(result["stdin"].as_str().unwrap()).unwrap();
    let allowed = ["PICORED_", "PATH=", "LANG=C", "HOME=", "PWD=/", "SHLVL=", "_="];
    assert!(env.lines().all(|line| allowed.iter().any(|start| line.starts_with(start))), "{env}");
    wait_for("both log lines", SOON, || node.log().matches("event=handler-test").count() == 2);
    assert!(node.log().contains("exit 3"), "{}", node.log());
}

#[test]
fn a_timeout_sends_term_and_then_kill_to_the_process_group() {
    let folder = Folder::new();
    let script = "trap '' TERM; sleep 600 & echo $! > $1/pid; trap 'echo TERM' TERM; wait; wait";
    let mut node = node(&folder, script, json!({ "timeout": "3s" }));
    node.start();
    let (code, result) = test(&node);
    assert_eq!((code, &result["exit"], &result["output"]), (Some(1), &json!("signal 9"), &json!("TERM\n")));
    assert_eq!(result["meaning"], "timed out: would be retried later");
    wait_for_exit(&folder.read("pid"));
}

#[test]
fn ctrl_c_ends_the_handler_and_its_children() {
    let folder = Folder::new();
    let mut node = node(&folder, "sleep 600 & echo $! > $1/pid; wait", json!({ "timeout": "10m" }));
    node.start();
    let mut command =
        Command::new(picored()).args(["test-handler", "h", "-c"]).arg(node.config_path()).spawn().unwrap();
    wait_for("the handler", SOON, || folder.read("pid").ends_with('\n'));
    signal(command.id(), Signal::INT);
    wait_for_exit(&folder.read("pid"));
    assert_eq!(command.wait().unwrap().code(), Some(130));
}

#[test]
fn the_env_file_is_read_again_and_an_invalid_one_fails_the_test() {
    let folder = Folder::new();
    let env_file = folder.file("env");
    fs::write(&env_file, "TOKEN=first-1\n").unwrap();
    fs::set_permissions(&env_file, fs::Permissions::from_mode(0o600)).unwrap();
    let mut node = node(&folder, "echo $TOKEN | tee -a $1/tokens", json!({ "env_file": env_file }));
    node.start();
    fs::write(&env_file, "TOKEN=second-2\n").unwrap();
    let (code, result) = test(&node);
    assert_eq!((code, &result["output"]), (Some(0), &json!("********\n")));
    assert!(!result.to_string().contains("second-2"), "{result}");
    fs::write(&env_file, "TOKEN=third-3\nTOKEN=third-3\n").unwrap();
    let output = node.run(&["test-handler", "h"]);
    assert_eq!(output.status.code(), Some(1));
    assert!(String::from_utf8_lossy(&output.stderr).contains("TOKEN appears twice"), "{output:?}");
    assert_eq!(folder.read("tokens"), "second-2\n");
}

#[test]
fn root_tests_a_handler_as_the_user_that_the_daemon_would_use() {
    if !rustix::process::geteuid().is_root() {
        return skip("changing the user needs root");
    }
    for (daemon_uid, handler, expected) in [
        (0, json!({ "user": "nobody" }), "65534 65534\n"),
        (NOBODY, json!({}), "65534 65534\n"),
        (
            NOBODY,
            json!({ "user": "root" }),
            "picored: cannot become user root: picored does not run as root\n",
        ),
    ] {
        let folder = Folder::new();
        let mut node = node(&folder, "echo $(id -u) $(id -G)", handler);
        for path in [&node.folder.path, &node.config_path()] {
            chown(path, Some(daemon_uid), None).unwrap();
        }
        // Another user may have no access to the build directory.
        let program = node.folder.file("picored");
        assert!(Command::new("cp").arg(picored()).arg(&program).status().unwrap().success());
        let mut command = Command::new(program);
        command.uid(daemon_uid).gid(daemon_uid);
        node.start_as(command);
        assert_eq!(test(&node).1["output"], expected);
    }
}
