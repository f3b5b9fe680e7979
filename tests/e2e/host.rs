//! Tests trouble on the host: taken ports, missing addresses, moved files and clients that hang up.

use std::io::{Read, Write};
use std::net::{Shutdown, UdpSocket};
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use serde_json::{Value, json};

use crate::support::{Daemon, picored, skip, wait_for};

const SOON: Duration = Duration::from_secs(20);

#[test]
fn a_failed_start_is_also_reported_on_stderr() {
    let taken = UdpSocket::bind("127.0.0.1:0").expect("a port on loopback");
    let addr = taken.local_addr().expect("a bound socket has an address");
    let daemon = Daemon::at("n1", addr, json!({}));
    let log = daemon.folder.file("its-log");
    daemon.configure(&json!({
        "node": "n1", "bind": addr.to_string(), "profile": "local", "log": { "file": log },
        "control": daemon.folder.file("picored.sock"), "state": daemon.folder.file("state/state.json"),
    }));
    for args in [&["run"][..], &["run", "--cron"]] {
        let ended = daemon.run(args);
        assert_eq!(ended.status.code(), Some(71), "{args:?}");
        let said = String::from_utf8_lossy(&ended.stderr).into_owned();
        assert!(said.contains("another program") && said.lines().count() == 1, "{args:?}: {said}");
    }
    assert!(daemon.folder.read("its-log").contains("event=not-started"));
}

#[test]
fn after_hup_the_log_and_the_control_socket_are_there_again() {
    let mut daemon = Daemon::new("n1", json!({}));
    let log = daemon.folder.file("its-log");
    daemon.configure(&json!({
        "node": "n1", "bind": daemon.addr.to_string(), "profile": "local", "safety": { "settle": "1s" }, "log": { "file": log },
        "control": daemon.folder.file("picored.sock"), "state": daemon.folder.file("state/state.json"),
    }));
    daemon.start();
    let descriptors = daemon.descriptors();
    std::fs::rename(&log, daemon.folder.file("moved")).expect("own folder");
    std::fs::remove_file(daemon.folder.file("picored.sock")).expect("own folder");
    assert!(daemon.ask("status").is_none());
    daemon.signal(rustix::process::Signal::HUP);
    wait_for("the socket to be there again", SOON, || daemon.ask("status").is_some());
    wait_for("the log to be there again", SOON, || daemon.folder.read("its-log").contains("event=reload"));
    assert!(daemon.folder.read("moved").contains("event=started"));
    wait_for("no descriptor too many", SOON, || daemon.descriptors() <= descriptors);
}

#[test]
fn a_half_closed_client_gets_its_whole_answer() {
    let mut daemon = Daemon::new("n1", json!({}));
    daemon.start();
    let mut client = UnixStream::connect(daemon.folder.file("picored.sock")).expect("it listens");
    client.set_read_timeout(Some(SOON)).expect("a socket");
    client.write_all(b"{\"cmd\":\"status\"}\n{\"cmd\":\"ping\"}\n").expect("it listens");
    client.shutdown(Shutdown::Write).expect("a socket");
    let mut answer = String::new();
    client.read_to_string(&mut answer).expect("it answers and closes");
    let first: Value = serde_json::from_str(answer.lines().next().unwrap_or_default()).expect("JSON");
    assert!(first.to_string().contains("n1"), "{answer}");
}

/// An address that is not there: 192.0.2.0/24 is for documentation.
#[test]
fn a_waiting_daemon_explains_why_and_handles_hup() {
    let said = |output: std::process::Output| String::from_utf8_lossy(&output.stdout).into_owned();
    let mut daemon = Daemon::new("n1", json!({ "bind": "192.0.2.77:7946", "insecure": true }));
    daemon.spawn();
    wait_for("it to say what it waits for", SOON, || {
        let status = daemon.run(&["status"]);
        status.status.code() == Some(3) && said(status).contains("192.0.2.77:7946")
    });
    let cron = daemon.run(&["run", "--cron"]);
    assert_eq!((cron.status.code(), cron.stderr.len()), (Some(0), 0), "it does not hang");

    // A broken file is no reason to end, a corrected one is read.
    let corrected = std::fs::read_to_string(daemon.config_path()).expect("the file");
    let corrected = corrected.replace("192.0.2.77:7946", &daemon.addr.to_string());
    std::fs::write(daemon.config_path(), corrected.replace("\"node\"", "\"nod\"")).expect("own folder");
    daemon.signal(rustix::process::Signal::HUP);
    wait_for("it to say what is wrong", SOON, || daemon.log().contains("event=reload-failed"));
    let refused = daemon.run(&["reload"]);
    assert_eq!(refused.status.code(), Some(1), "as by the signal");
    assert!(String::from_utf8_lossy(&refused.stderr).contains("nod"), "{refused:?}");
    assert!(daemon.is_running());
    std::fs::write(daemon.config_path(), corrected).expect("own folder");
    daemon.signal(rustix::process::Signal::HUP);
    wait_for("it to start", SOON, || daemon.ask("status").is_some());
    let lock = daemon.folder.read("state/state.json.lock");
    assert_eq!(lock.trim(), daemon.pid().to_string(), "the process stays the same");
    assert!(daemon.is_running());
}

#[test]
fn a_waiting_daemon_can_be_reloaded() {
    let mut daemon = Daemon::new("n1", json!({ "bind": "192.0.2.77:7946", "insecure": true }));
    daemon.spawn();
    wait_for("it to wait", SOON, || daemon.log().contains("event=waiting"));
    let whole = std::fs::read_to_string(daemon.config_path()).expect("the file");
    let restarted = daemon.run(&["restart"]);
    let said = String::from_utf8_lossy(&restarted.stderr).into_owned();
    assert!(restarted.status.code() == Some(1) && said.contains("192.0.2.77:7946"), "it still waits: {said}");
    std::fs::write(daemon.config_path(), whole.replace("192.0.2.77:7946", &daemon.addr.to_string()))
        .expect("own folder");
    let reloaded = daemon.run(&["reload"]);
    assert_eq!(reloaded.status.code(), Some(0), "{reloaded:?}");
    wait_for("it to start", SOON, || daemon.ask("status").is_some());
    assert!(daemon.is_running());
}

/// Installs the program as a link in the daemon's folder.
pub fn install(daemon: &Daemon) -> PathBuf {
    let path = daemon.folder.file("picored");
    std::os::unix::fs::symlink(std::fs::canonicalize(picored()).expect("built"), &path).expect("own folder");
    path
}

/// Replaces the installed program with one that exits with 42.
pub fn replace_program(daemon: &Daemon) {
    let new = daemon.folder.script("new", "#!/bin/sh\nexit 42\n");
    std::fs::rename(new, daemon.folder.file("picored")).expect("own folder");
}

pub fn assert_restart_runs_the_new_program(daemon: &mut Daemon) {
    let mut socket = UnixStream::connect(daemon.folder.file("picored.sock")).expect("the daemon listens");
    socket.write_all(b"{\"cmd\":\"restart\"}\n").expect("the daemon reads");
    assert_eq!(daemon.wait(SOON), Some(42));
}

#[test]
fn a_waiting_daemon_runs_a_new_program_only_on_restart() {
    let mut daemon = Daemon::new("n1", json!({ "bind": "192.0.2.77:7946", "insecure": true }));
    daemon.spawn_as(Command::new(install(&daemon)));
    let starts = || daemon.log().matches("event=waiting").count();
    wait_for("it to wait", SOON, || starts() == 1);
    replace_program(&daemon);
    daemon.signal(rustix::process::Signal::HUP);
    wait_for("it to start over after HUP", SOON, || starts() == 2);
    assert!(daemon.run(&["reload"]).status.success());
    wait_for("it to start over after reload", SOON, || starts() == 3);
    assert_restart_runs_the_new_program(&mut daemon);
}

#[test]
fn a_stop_signal_is_not_lost_while_the_daemon_starts_over() {
    let mut daemon = Daemon::new("n1", json!({ "bind": "192.0.2.77:7946", "insecure": true }));
    daemon.spawn();
    wait_for("it to wait", SOON, || daemon.log().contains("event=waiting"));
    let mut socket = UnixStream::connect(daemon.folder.file("picored.sock")).expect("the daemon listens");
    socket.write_all(b"{\"cmd\":\"reload\"}\n").expect("the daemon reads");
    std::io::read_to_string(socket).expect("the connection closes when the daemon starts over");
    daemon.signal(rustix::process::Signal::TERM);
    assert_eq!(daemon.wait(SOON), Some(0));
}

#[test]
fn a_waiting_daemon_can_be_stopped() {
    for command in [true, false] {
        let mut daemon = Daemon::new("n1", json!({ "bind": "192.0.2.77:7946", "insecure": true }));
        daemon.spawn();
        wait_for("it to wait", SOON, || daemon.log().contains("event=waiting"));
        if command {
            assert_eq!(daemon.run(&["stop"]).status.code(), Some(0));
        } else {
            daemon.signal(rustix::process::Signal::TERM);
        }
        assert_eq!(daemon.wait(SOON), Some(0));
        assert!(!daemon.folder.file("picored.sock").exists());
    }
}

/// DHCP sets the host name together with the address, and the saved state belongs to a node name.
#[test]
fn a_waiting_daemon_adopts_a_new_host_name() {
    let may = Command::new("unshare").args(["--net", "--uts", "true"]).output();
    if !may.is_ok_and(|output| output.status.success()) {
        return skip("no namespaces: this takes root and unshare");
    }
    let mut daemon = Daemon::new("n1", json!({}));
    daemon.configure(&json!({
        "bind": "192.0.2.77:7946", "insecure": true, "profile": "local",
        "control": daemon.folder.file("picored.sock"), "state": daemon.folder.file("state/state.json"),
    }));
    let mut command = Command::new("unshare");
    command.args([
        "--net",
        "--uts",
        "sh",
        "-c",
        "ip link set lo up; echo localhost >/proc/sys/kernel/hostname; exec \"$0\" \"$@\"",
    ]);
    command.arg(install(&daemon));
    daemon.spawn_as(command);
    wait_for("it to wait", SOON, || daemon.log().contains("event=waiting"));
    replace_program(&daemon);
    let script = "echo par7 >/proc/sys/kernel/hostname; ip addr add 192.0.2.77/32 dev lo";
    let target = daemon.pid().to_string();
    let come = Command::new("nsenter").args(["-t", &target, "-n", "-u", "sh", "-c", script]).output();
    assert!(come.as_ref().is_ok_and(|output| output.status.success()), "{come:?}");
    wait_for("it to start under that name", SOON, || {
        daemon.ask("status").is_some_and(|status| status["node"] == "par7")
    });
    assert!(daemon.is_running(), "the process stays the same");
}
