//! Tests frozen, full and read-only disks, and edited secrets.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use rustix::process::Signal;
use serde_json::{Value, json};

use crate::support::{Daemon, skip, wait_for};

const SOON: Duration = Duration::from_secs(30);
/// A loop that is later than this has waited for the disk.
const LATE_MS: u64 = 2_000;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Trouble {
    Full,
    /// This cannot be undone.
    ReadOnly,
    /// Writes block until [`Disk::mend`], as with a lost file server.
    Hangs,
}

/// A file system of the test's own, on a loop device.
struct Disk {
    path: PathBuf,
}

impl Disk {
    /// Returns `None` if the test must be skipped.
    fn new(folder: &Path) -> Option<Self> {
        let (image, path) = (folder.join("image"), folder.join("disk"));
        fs::create_dir(&path).expect("own folder");
        fs::File::create(&image).and_then(|file| file.set_len(16 << 20)).expect("own folder");
        let has_made = run("mkfs.ext4", &["-q", "-m", "0", text(&image)]);
        if !has_made || !run("mount", &["-o", "loop", text(&image), text(&path)]) {
            skip("no ext4 on a loop device: this takes root and e2fsprogs");
            return None;
        }
        Some(Self { path })
    }

    fn have(&self, trouble: Trouble) {
        match trouble {
            Trouble::Full => {
                let mut filler = fs::File::create(self.path.join("filler")).expect("own disk");
                for size in [1 << 16, 1] {
                    while filler.write_all(&vec![b'x'; size]).is_ok() {}
                }
            }
            // As the kernel does it when the disk has errors.
            Trouble::ReadOnly => assert!(run("mount", &["-o", "remount,abort", text(&self.path)])),
            Trouble::Hangs => assert!(run("fsfreeze", &["-f", text(&self.path)])),
        }
    }

    fn mend(&self) {
        run("fsfreeze", &["-u", text(&self.path)]);
        drop(fs::remove_file(self.path.join("filler")));
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        self.mend();
        run("umount", &["--lazy", text(&self.path)]);
    }
}

fn text(path: &Path) -> &str {
    path.to_str().expect("UTF-8")
}

fn run(program: &str, args: &[&str]) -> bool {
    let status = Command::new(program).args(args).stdout(Stdio::null()).stderr(Stdio::null()).status();
    status.is_ok_and(|status| status.success())
}

/// A node whose state and log are on a disk of their own, and a handler that is not.
struct Node {
    daemon: Daemon,
    disk: Disk,
}

impl Node {
    fn start() -> Option<Self> {
        let mut daemon = Daemon::new("a", json!({}));
        let disk = Disk::new(&daemon.folder.path)?;
        let sets = daemon.folder.file("sets");
        let script = format!("#!/bin/sh\necho \"$PICORED_UP_ADDRS\" >>{}\n", sets.display());
        let handler = daemon.folder.script("handler", &script);
        let check = json!({ "exec": ["/bin/true"], "interval": "1h" });
        let app = json!({ "checks": [check], "rise": 1, "hold_up": "0s", "min_up": 0, "all_down": "empty" });
        daemon.configure(&json!({
            "node": "a", "bind": daemon.addr.to_string(), "profile": "local", "safety": { "settle": "1s" },
            "control": disk.path.join("picored.sock"), "state": disk.path.join("state.json"),
            "log": { "file": disk.path.join("log") }, "apps": { "web": app },
            "handlers": { "dns": { "run": [handler], "debounce": "100ms", "min_interval": "0s" } },
        }));
        daemon.start();
        let node = Self { daemon, disk };
        wait_for("a first run", SOON, || node.runs() > 0);
        wait_for("a state", SOON, || node.disk.path.join("state.json").exists());
        Some(node)
    }

    fn runs(&self) -> usize {
        self.daemon.folder.read("sets").lines().count()
    }

    fn log(&self) -> String {
        fs::read_to_string(self.disk.path.join("log")).unwrap_or_default()
    }

    fn assert_on_time(&self) {
        let late = self.daemon.status()["loop_late"]["max_ms"].as_u64().expect("a number");
        assert!(late < LATE_MS, "the loop was {late} ms late");
    }
}

/// Takes an app out while the disk of state and log is failing. The handler must run although the state cannot be
/// stored first.
#[test]
fn handlers_run_despite_disk_trouble_and_the_trouble_is_reported() {
    for trouble in [Trouble::Full, Trouble::ReadOnly, Trouble::Hangs] {
        let Some(node) = Node::start() else { return };
        node.disk.have(trouble);
        let runs = node.runs();
        let said = node.daemon.run(&["app", "web", "down"]);
        assert!(
            String::from_utf8_lossy(&said.stdout).contains("lost at the next restart"),
            "{trouble:?}: {said:?}"
        );
        wait_for("the handler to run", SOON, || node.runs() > runs);
        assert_eq!(node.daemon.folder.read("sets").lines().last(), Some(""), "{trouble:?}");
        let problems = node.daemon.status()["problems"].to_string();
        assert!(problems.contains("cannot save the state"), "{trouble:?}: {problems}");
        node.assert_on_time();
        if trouble == Trouble::ReadOnly {
            continue;
        }
        node.disk.mend();
        // The late writer may not have ended yet.
        wait_for("a command to be stored", SOON, || {
            let said = node.daemon.run(&["app", "web", "auto"]);
            said.status.success() && !String::from_utf8_lossy(&said.stdout).contains("could not be saved")
        });
        wait_for("the log to go on", SOON, || node.log().contains("event=state-stored"));
    }
}

/// Requests are answered while the disk hangs. Afterwards the log has their lines, or the number that was lost.
#[test]
fn a_hung_disk_delays_no_request_and_loses_only_log_lines() {
    let Some(node) = Node::start() else { return };
    node.disk.have(Trouble::Hangs);
    for n in 0..600 {
        let reason = format!("line-{n} {}", "x".repeat(150));
        let answer = ask(&node, &json!({ "cmd": "maint", "to": "on", "reason": reason }));
        assert!(answer.contains("message"), "{answer}");
    }
    // The configuration is on another disk, and read.
    let reloaded = node.daemon.run(&["reload"]);
    assert_eq!(reloaded.status.code(), Some(0), "{reloaded:?}");
    let cron = node.daemon.run(&["run", "--cron"]);
    assert_eq!((cron.status.code(), cron.stderr.len()), (Some(0), 0), "{cron:?}");
    node.assert_on_time();
    node.disk.mend();
    wait_for("the log to tell", SOON, || {
        ask(&node, &json!({ "cmd": "maint", "to": "on", "reason": "mended" }));
        node.log().contains("event=log-lost")
    });
    let log = node.log();
    assert!(
        log.contains("line-1 ") && !log.contains("line-599 "),
        "the first ones waited, the last ones were lost"
    );
}

/// Returns the whole reply to one request.
fn ask(node: &Node, request: &Value) -> String {
    let mut socket = UnixStream::connect(node.disk.path.join("picored.sock")).expect("it listens");
    socket.set_read_timeout(Some(SOON)).expect("a socket");
    writeln!(socket, "{request}").expect("it reads");
    let mut answer = String::new();
    BufReader::new(socket).read_line(&mut answer).expect("it answers");
    answer
}

/// The state on the hung disk must not be lost.
#[test]
fn a_daemon_ends_and_starts_though_the_disk_hangs() {
    let Some(mut node) = Node::start() else { return };
    assert!(node.daemon.run(&["app", "web", "down"]).status.success());
    node.disk.have(Trouble::Hangs);
    node.daemon.signal(Signal::TERM);
    assert_eq!(node.daemon.wait(SOON), Some(0));
    // Move the control socket, which cannot be created on a hung disk.
    let config = node.daemon.folder.read("picored.json");
    let control = node.daemon.folder.file("picored.sock");
    let mut config: Value = serde_json::from_str(&config).expect("what was written");
    config["control"] = json!(control);
    node.daemon.configure(&config);
    node.daemon.start();
    node.disk.mend();
    wait_for("the log to be whole", SOON, || {
        let log = node.log();
        log.contains("event=stop") && log.matches("event=started").count() == 2
    });
    let unread = node.disk.path.join("state.json.unread");
    wait_for("the state that was not read to be kept", SOON, || {
        fs::read_to_string(&unread).is_ok_and(|text| text.contains("\"web\""))
    });
}

/// A new secret works without a reload, and an invalid file does not prevent a run.
#[test]
fn secrets_are_read_before_each_run() {
    let mut daemon = Daemon::new("a", json!({}));
    let (secrets, tokens) = (daemon.folder.file("dns.env"), daemon.folder.file("tokens"));
    let write = |text: &str, mode: u32| {
        fs::write(&secrets, text).expect("own folder");
        fs::set_permissions(&secrets, fs::Permissions::from_mode(mode)).expect("own file");
    };
    write("export TOKEN='first#1'\r\n", 0o600);
    let script = format!("#!/bin/sh\necho \"$TOKEN\" | tee -a {}\n", tokens.display());
    let handler = daemon.folder.script("handler", &script);
    let mut config: Value =
        serde_json::from_str(&daemon.folder.read("picored.json")).expect("what was written");
    config["apps"] = json!({ "web": { "checks": [{ "exec": ["/bin/true"] }], "rise": 1 } });
    config["handlers"] = json!({ "dns": { "run": [handler], "env_file": secrets, "debounce": "100ms", "min_interval": "0s" } });
    daemon.configure(&config);
    daemon.start();
    let last = || daemon.folder.read("tokens").lines().last().unwrap_or_default().to_owned();
    wait_for("a first run", SOON, || last() == "first#1");
    write("TOKEN = \"second#2\"\n", 0o600);
    let said = |args: &[&str]| String::from_utf8_lossy(&daemon.run(args).stdout).into_owned();
    let tested = said(&["test-handler", "dns"]);
    assert_eq!(last(), "second#2");
    assert!(tested.contains("********") && !tested.contains("second#2"), "{tested}");
    assert!(daemon.log().contains("handlers.dns.env_file"), "{}", daemon.log());
    for (text, mode, why) in [
        ("TOKEN=third#3\nTOKEN=third#3\n", 0o600, "line 2 of the file: TOKEN appears twice"),
        ("TOKEN=third#3\n", 0o644, "can be read by other users"),
    ] {
        write(text, mode);
        let tested = said(&["test-handler", "dns"]);
        assert_eq!(last(), "second#2", "the values read earlier");
        assert!(tested.contains(why) && tested.contains("the values read earlier"), "{tested}");
        assert!(!tested.contains("second#2") && !tested.contains("third#3"), "{tested}");
    }
    write("TOKEN=fourth#4\n", 0o600);
    assert!(!said(&["test-handler", "dns"]).contains("the values read earlier"));
    assert_eq!(last(), "fourth#4");
}
