//! Tests the command line as operators and monitoring systems use it.

use std::time::Duration;

use rustix::process::Signal;
use serde_json::{Value, json};

use crate::support::{Daemon, Folder, picored, signal, wait_for};
use crate::web::Web;

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

fn run(args: &[&str]) -> (Option<i32>, String, String) {
    let output = std::process::Command::new(picored()).args(args).output().expect("the binary was built");
    (output.status.code(), text(&output.stdout), text(&output.stderr))
}

#[test]
fn every_command_explains_itself() {
    let names =
        ["run", "init", "check-config", "status", "members", "events", "app", "leave", "stop", "keygen"];
    for command in names.into_iter().chain(["ping", "join", "forget"]) {
        let (code, out, _) = run(&[command, "--help"]);
        assert_eq!(code, Some(0), "{command}");
        assert!(out.contains(command) && out.lines().all(|line| line.chars().count() <= 80), "{out}");
    }
    let (code, out, _) = run(&["--version"]);
    assert_eq!((code, out.trim()), (Some(0), concat!("picored ", env!("CARGO_PKG_VERSION"))));
}

#[test]
fn an_unknown_command_or_flag_is_a_usage_error_with_advice() {
    let (code, _, err) = run(&["statsu"]);
    assert_eq!(code, Some(64));
    assert!(err.contains("status"), "{err}");
    assert_eq!(run(&["status", "--no-such-flag"]).0, Some(64));
    assert_eq!(run(&["app", "web", "sideways"]).0, Some(64));
}

#[test]
fn without_a_daemon_status_is_3_and_the_others_are_69() {
    let daemon = Daemon::new("n1", json!({}));
    assert_eq!(daemon.run(&["status"]).status.code(), Some(3));
    for command in ["members", "stop", "leave", "events", "ping", "join 192.0.2.1", "forget n2"] {
        let output = daemon.run(&command.split(' ').collect::<Vec<_>>());
        assert_eq!(output.status.code(), Some(69), "{command}");
        assert!(text(&output.stderr).contains("picored"), "{command} says what to do");
    }
}

#[test]
fn a_starter_configuration_passes_and_a_broken_one_is_explained() {
    let folder = Folder::new();
    let (code, out, _) = run(&["init", "--node", "fra1", "--join", "198.51.100.7"]);
    assert_eq!(code, Some(0));
    let path = folder.file("picored.json");
    std::fs::write(&path, &out).expect("own folder");
    std::process::Command::new("chmod").arg("600").arg(&path).status().expect("chmod");
    let path = path.to_str().expect("UTF-8");
    let (code, said, err) = run(&["-c", path, "check-config"]);
    // The handler's program is not installed here, and the error must point that out.
    assert!(
        code == Some(0) || (code == Some(78) && (said.clone() + &err).contains("nsupdate")),
        "{said}{err}"
    );

    let broken = out.replacen("\"join\"", "\"jion\"", 1);
    std::fs::write(path, broken).expect("own folder");
    let (code, said, err) = run(&["-c", path, "check-config"]);
    assert_eq!(code, Some(78));
    let all = said + &err;
    assert!(all.contains("jion") && all.contains("did you mean \"join\"?"), "{all}");
    assert!(!all.contains("not started"), "nobody asked for it: {all}");
    let (code, _, err) = run(&["-c", path, "run"]);
    assert_eq!(code, Some(78));
    assert!(err.contains(": 1 problem, not started\n") && err.contains("did you mean \"join\"?"), "{err}");
}

#[test]
fn a_second_daemon_on_the_same_state_is_refused() {
    let mut daemon = Daemon::new("n1", json!({}));
    daemon.start();
    let output = daemon.run(&["run"]);
    assert_eq!(output.status.code(), Some(75), "{}", text(&output.stderr));
    // For cron that is the normal case, and no reason to send a mail.
    let output = daemon.run(&["run", "--cron"]);
    assert_eq!(output.status.code(), Some(0));
    assert!(output.stdout.is_empty() && output.stderr.is_empty(), "{}", text(&output.stderr));
    assert!(daemon.is_running());
}

#[test]
fn cron_ignores_a_broken_file_while_the_daemon_runs() {
    let mut daemon = Daemon::new("n1", json!({}));
    daemon.start();
    let whole = std::fs::read_to_string(daemon.config_path()).expect("the file");
    for broken in [whole.replacen("\"bind\"", "\"bnid\"", 1), whole.replacen("\",", "\"", 1)] {
        assert_ne!(broken, whole);
        std::fs::write(daemon.config_path(), broken).expect("own folder");
        let output = daemon.run(&["run", "--cron"]);
        assert!(output.stdout.is_empty() && output.stderr.is_empty(), "{}", text(&output.stderr));
        assert_eq!(output.status.code(), Some(0));
    }
    // A new daemon does need a valid file.
    daemon.kill();
    let output = daemon.run(&["run", "--cron"]);
    assert_eq!(output.status.code(), Some(78));
    assert!(text(&output.stderr).contains("not started"), "{}", text(&output.stderr));
}

/// Ends a detached daemon on drop.
struct Detached(Daemon);

impl Drop for Detached {
    fn drop(&mut self) {
        drop(self.0.run(&["stop"]));
    }
}

#[test]
fn run_cron_detaches_silently_and_restarts_a_stopped_daemon() {
    let daemon = Detached(Daemon::new("n1", json!({ "log": { "file": "/dev/null" } })));
    let pid = || {
        let output = daemon.0.run(&["run", "--cron"]);
        assert_eq!(output.status.code(), Some(0));
        assert!(output.stdout.is_empty() && output.stderr.is_empty(), "{}", text(&output.stderr));
        wait_for("the detached daemon to answer", Duration::from_secs(10), || {
            daemon.0.ask("status").is_some()
        });
        let lock = daemon.0.folder.read("state/state.json.lock");
        lock.trim().parse::<i32>().expect("the lock names the process")
    };
    let first = pid();
    assert_eq!(pid(), first, "one that runs is left alone");
    // The daemon needs its own session to outlive cron's. Read both from /proc, because ours can be 0 in a
    // container.
    let session = |pid: &str| {
        let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).expect("it runs");
        let (_, fields) = stat.rsplit_once(") ").expect("the name is in parentheses");
        fields.split(' ').nth(3).and_then(|sid| sid.parse::<i32>().ok()).expect("the session")
    };
    assert_ne!(session(&first.to_string()), session("self"));
    assert_eq!(daemon.0.run(&["stop"]).status.code(), Some(0));
    assert_ne!(pid(), first);
}

#[test]
fn cron_replaces_a_stuck_daemon_unless_the_file_is_broken() {
    let mut daemon = Detached(Daemon::new("n1", json!({})));
    daemon.0.start();
    let first = daemon.0.pid();
    daemon.0.signal(rustix::process::Signal::STOP);
    let whole = std::fs::read_to_string(daemon.0.config_path()).expect("the file");
    let broken = whole.replacen("\"bind\"", "\"bnid\"", 1);
    std::fs::write(daemon.0.config_path(), broken).expect("own folder");
    let output = daemon.0.run(&["run", "--cron"]);
    let said = text(&output.stderr);
    assert_eq!(output.status.code(), Some(78), "{said}");
    assert!(said.contains("not started") && said.contains("it was left running"), "{said}");
    assert!(daemon.0.is_running());

    std::fs::write(daemon.0.config_path(), whole).expect("own folder");
    // Suspending the command interrupts its read, but must not shorten the daemon's time to answer.
    let mut asks = std::process::Command::new(picored())
        .arg("-c")
        .arg(daemon.0.config_path())
        .args(["run", "--cron"])
        .stderr(std::process::Stdio::piped())
        .spawn()
        .expect("it starts");
    wait_for("it to end", Duration::from_mins(1), || {
        let ended = asks.try_wait().expect("a child").is_some();
        if !ended {
            signal(asks.id(), Signal::STOP);
            signal(asks.id(), Signal::CONT);
        }
        ended
    });
    let output = asks.wait_with_output().expect("a child");
    let said = text(&output.stderr);
    assert_eq!(output.status.code(), Some(0), "{said}");
    assert!(
        said.contains(&format!("(process {first}) did not answer")) && said.contains("was killed"),
        "{said}"
    );
    assert!(!daemon.0.is_running());
    wait_for("the new one to answer", Duration::from_secs(10), || daemon.0.ask("status").is_some());
}

#[test]
fn stop_ends_an_unresponsive_daemon_but_no_other() {
    let [mut hangs, mut deaf] = ["n1", "n2"].map(|name| Daemon::new(name, json!({})));
    hangs.start();
    deaf.start();
    hangs.signal(Signal::STOP);
    // A different socket does not identify the holder of this state.
    let elsewhere = deaf.config_path().with_file_name("nobody.sock");
    let elsewhere = elsewhere.to_str().expect("plain");
    assert_eq!(hangs.run(&["--socket", elsewhere, "stop"]).status.code(), Some(69));
    assert!(hangs.is_running());
    let output = hangs.run(&["stop"]);
    assert_eq!(output.status.code(), Some(0), "{output:?}");
    assert!(text(&output.stdout).contains("was killed") && !hangs.is_running(), "{output:?}");
    assert!(deaf.is_running());

    std::fs::remove_file(deaf.config_path().with_file_name("picored.sock")).expect("its socket");
    // Another configuration that names the same state by mistake.
    let config: Value =
        serde_json::from_slice(&std::fs::read(deaf.config_path()).expect("the file")).expect("JSON");
    let mut other = Daemon::new("n2", json!({ "state": config["state"] }));
    other.spawn();
    assert_eq!(other.wait(Duration::from_secs(20)), Some(75));
    assert_eq!(other.run(&["stop"]).status.code(), Some(69));
    assert!(deaf.is_running());

    let output = deaf.run(&["stop"]);
    assert_eq!(output.status.code(), Some(0), "{output:?}");
    assert_eq!(deaf.wait(Duration::from_secs(20)), Some(0), "it was told to end, not killed");
    assert_eq!(deaf.run(&["stop"]).status.code(), Some(69));
}

/// Otherwise uninstalling could never succeed.
#[test]
fn stop_ends_a_stuck_daemon_without_a_socket() {
    let mut daemon = Daemon::new("n1", json!({}));
    daemon.start();
    daemon.signal(Signal::STOP);
    std::fs::remove_file(daemon.config_path().with_file_name("picored.sock")).expect("its socket");
    let output = daemon.run(&["stop"]);
    assert_eq!(output.status.code(), Some(0), "{output:?}");
    assert!(text(&output.stdout).contains("was killed") && !daemon.is_running(), "{output:?}");
}

#[test]
fn a_daemon_at_the_previously_configured_socket_is_reported() {
    let mut daemon = Daemon::new("n1", json!({}));
    daemon.start();
    let old = daemon.config_path().with_file_name("picored.sock");
    let old = old.to_str().expect("plain");
    let config = std::fs::read_to_string(daemon.config_path()).expect("the file");
    assert!(config.contains(old));
    std::fs::write(daemon.config_path(), config.replace(old, &format!("{old}.new"))).expect("own file");
    for (command, code) in [("status", 3), ("restart", 69), ("stop", 69)] {
        let output = daemon.run(&[command]);
        let said = text(&output.stderr);
        assert_eq!(output.status.code(), Some(code), "{output:?}");
        assert!(
            said.contains(&format!("process {}", daemon.pid())) && said.contains(&format!("--socket {old}`")),
            "{said}"
        );
    }
    assert_eq!(daemon.run(&["--socket", old, "stop"]).status.code(), Some(0));
}

#[test]
fn status_is_a_nagios_plugin() {
    let web = Web::start();
    let app = json!({ "web": {
        "interval": "200ms", "timeout": "200ms", "rise": 1, "fall": 1, "grace": "0s", "hold_up": "0s",
        "checks": [{ "http": web.url() }],
    } });
    let mut daemon = Daemon::new("n1", json!({ "apps": app }));
    daemon.start();
    let shows = |code: i32, first: &str, then: &str| {
        let output = daemon.run(&["status"]);
        let out = text(&output.stdout);
        let head = out.lines().next().unwrap_or_default();
        output.status.code() == Some(code) && head.contains(first) && out.contains(then)
    };
    wait_for("all to be well", Duration::from_secs(20), || shows(0, "OK", ""));
    web.set_up(false);
    wait_for("the only app to be down", Duration::from_secs(20), || shows(2, "CRITICAL", "503"));
    web.set_up(true);
    wait_for("all to be well again", Duration::from_secs(20), || shows(0, "OK", ""));
    for command in ["status", "status -v", "members", "events"] {
        let args: Vec<&str> = command.split(' ').collect();
        let out = text(&daemon.run(&args).stdout);
        let widest = out.lines().map(|line| line.chars().count()).max().unwrap_or(0);
        assert!(command == "events" || widest <= 80, "{command} is {widest} wide:\n{out}");
        assert!(!out.contains('\x1b'), "{command} has no colour where there is no terminal");
    }
}

/// Advice to forget the other servers would split a healthy cluster.
#[test]
fn a_server_that_cannot_decode_its_peers_does_not_advise_forgetting_them() {
    let key = |byte: char| format!("{}=", byte.to_string().repeat(43));
    let mut well = Daemon::new("n1", json!({ "keys": [key('A')] }));
    well.start();
    for (extra, what) in [
        (json!({ "keys": [key('E')] }), "gossip key"),
        (json!({ "insecure": true }), "gossip key"),
        (json!({ "keys": [key('A')], "cluster": "other" }), "\"cluster\" must be the same"),
    ] {
        let mut config = json!({ "join": [well.addr.to_string()] });
        config.as_object_mut().expect("an object").extend(extra.as_object().expect("an object").clone());
        let mut other = Daemon::new("n2", config);
        other.start();
        let status = || text(&other.run(&["status"]).stdout);
        wait_for(what, Duration::from_secs(20), || {
            status().lines().next().is_some_and(|line| line.contains(what))
        });
        // Also when it has settled, and finds that it has no quorum.
        wait_for("it to settle", Duration::from_secs(20), || !status().contains("settling"));
        assert!(!status().contains("forget") && status().contains(what), "{}", status());
    }
}

#[test]
fn events_are_followed_as_they_happen() {
    use std::io::{BufRead, BufReader};
    let mut daemon = Daemon::new("n1", json!({}));
    daemon.start();
    let mut follower = std::process::Command::new("timeout")
        .args(["30", picored(), "-c"])
        .arg(daemon.config_path())
        .args(["events", "-f", "--json"])
        .stdout(std::process::Stdio::piped())
        .spawn()
        .expect("the binary was built");
    let lines = BufReader::new(follower.stdout.take().expect("a pipe")).lines();
    let mut other = Daemon::new("n2", json!({ "join": [daemon.addr.to_string()] }));
    other.start();
    let joined = lines.map_while(Result::ok).find(|line| line.contains("node-joined") && line.contains("n2"));
    drop(follower.kill());
    drop(follower.wait());
    let event: serde_json::Value = serde_json::from_str(&joined.expect("the event")).expect("a JSON line");
    assert_eq!(event["node"], "n2");
}

/// Goal: `events -f | head -1` ends when `head` has, and does not stay until something happens.
#[test]
fn following_events_ends_on_a_closed_pipe_and_reports_a_full_disk() {
    let mut daemon = Daemon::new("n1", json!({}));
    daemon.start();
    let events = |args: &[&str], output: std::process::Stdio| {
        let mut command = std::process::Command::new(picored());
        command.arg("-c").arg(daemon.config_path()).arg("events").args(args).stdout(output);
        command.stderr(std::process::Stdio::piped()).spawn().expect("the binary was built")
    };
    let mut follower = events(&["-f"], std::process::Stdio::piped());
    let mut first = String::new();
    let mut reader = std::io::BufReader::new(follower.stdout.take().expect("a pipe"));
    std::io::BufRead::read_line(&mut reader, &mut first).expect("a line");
    drop(reader);
    let mut ended = None;
    wait_for("its end", Duration::from_secs(20), || {
        ended = follower.try_wait().expect("a child");
        ended.is_some()
    });
    assert!(first.contains("started") && ended.is_some_and(|status| status.success()), "{first} {ended:?}");
    for args in [&[][..], &["-f"]] {
        let full = std::fs::File::options().write(true).open("/dev/full").expect("Linux has it");
        let output = events(args, full.into()).wait_with_output().expect("a child");
        assert_eq!(output.status.code(), Some(71));
        assert_eq!(text(&output.stderr), "picored: cannot write: No space left on device\n");
    }
}

#[test]
fn term_and_int_end_it_without_leaving() {
    for signal in [Signal::TERM, Signal::INT] {
        let mut daemon = Daemon::new("n1", json!({}));
        daemon.start();
        daemon.signal(signal);
        assert_eq!(daemon.wait(Duration::from_secs(10)), Some(0), "{signal:?}");
        assert!(!daemon.folder.file("picored.sock").exists());
    }
}
