//! Tests the commands' exit codes against a mock daemon.

use core::time::Duration;
use std::io::{BufRead, BufReader, Write};
use std::os::unix::net::UnixListener;

use super::*;
use crate::tools::client::tests::daemon;

#[test]
fn no_daemon_has_its_own_exit_codes() {
    let nowhere = Path::new("/nonexistent/picored.sock");
    let ask = |request: &Request, json| ask(nowhere, request, json, Path::new("x"));
    assert_eq!(ask(&Request::Members, false), exit::NO_DAEMON);
    assert_eq!(ask(&Request::PingMembers { node: None }, false), exit::NO_DAEMON);
    assert_eq!(ask(&Request::Status { verbose: false }, true), exit::STATUS_NO_DAEMON);
}

#[test]
fn a_stop_is_done_when_the_daemon_is_gone() {
    let path =
        daemon("stop", "{\"ok\":true,\"message\":\"stopping\"}\n{\"ok\":true,\"message\":\"stopped\"}\n");
    assert_eq!(ask(&path, &Request::Stop, false, Path::new("x")), exit::DONE);
}

#[test]
fn a_restart_is_done_when_a_daemon_answers_again() {
    let restarts = "{\"ok\":true,\"message\":\"restarts\"}\n";
    let code = |path: &Path, timeout| restart(path, &Request::Restart, timeout).map_err(|f| f.code);
    let gone = daemon("restart-gone", restarts);
    assert_eq!(code(&gone, Duration::from_millis(200)), Err(exit::SYSTEM));
    let path = std::env::temp_dir().join(format!("picored-client-{}-restart", std::process::id()));
    let _ = std::fs::remove_file(&path);
    let listener = UnixListener::bind(&path).unwrap();
    std::thread::spawn(move || {
        // The old process accepts the second connection but never answers it.
        for reply in [restarts, "", "{\"ok\":true,\"message\":\"here\"}\n"] {
            let (mut stream, _) = listener.accept().unwrap();
            BufReader::new(&stream).read_line(&mut String::new()).unwrap();
            stream.write_all(reply.as_bytes()).unwrap();
        }
    });
    assert_eq!(code(&path, RESTART_TIMEOUT), Ok(exit::DONE));
    let refused = daemon("restart-refused", "{\"error\":\"it is leaving already\"}\n");
    assert_eq!(code(&refused, RESTART_TIMEOUT), Err(exit::REFUSED));
}

#[test]
fn a_request_is_retried_while_the_daemon_restarts() {
    let path = std::env::temp_dir().join(format!("picored-client-{}-again", std::process::id()));
    let _ = std::fs::remove_file(&path);
    let listener = UnixListener::bind(&path).unwrap();
    std::thread::spawn(move || {
        for reply in ["", "", "{\"ok\":true,\"message\":\"here\"}\n"] {
            let (mut stream, _) = listener.accept().unwrap();
            BufReader::new(&stream).read_line(&mut String::new()).unwrap();
            stream.write_all(reply.as_bytes()).unwrap();
        }
    });
    assert_eq!(ask(&path, &Request::Reload, false, Path::new("x")), exit::DONE);
    let ends = |name, request: &Request| ask(&daemon(name, ""), request, false, Path::new("x"));
    assert_eq!(ends("ends-stop", &Request::Stop), exit::DONE);
    assert_eq!(ends("ends-reload", &Request::Reload), exit::NO_DAEMON);
}

#[test]
fn ping_succeeds_only_if_all_members_answer() {
    let asked =
        |name, reply| ask(&daemon(name, reply), &Request::PingMembers { node: None }, false, Path::new("x"));
    let one = r#"{"node":"a","udp_ms":0.2,"tcp_ms":0.4}"#;
    let bad = r#"{"node":"b","udp_why":"no answer","tcp_ms":0.4,"problem":"UDP is blocked"}"#;
    let reply = |lines: &[&str]| &*format!("{{\"ok\":true,\"count\":2}}\n{}\n", lines.join("\n")).leak();
    assert_eq!(asked("ping-well", reply(&[one, one])), exit::DONE);
    assert_eq!(asked("ping-ill", reply(&[one, bad])), exit::REFUSED);
    assert_eq!(asked("ping-late", reply(&[one, "{\"error\":\"120 s are over\"}"])), exit::REFUSED);
    assert_eq!(asked("ping-gone", reply(&[one])), exit::NO_DAEMON);
    assert_eq!(asked("ping-none", "{\"ok\":true,\"count\":0}\n"), exit::DONE);
}

#[test]
fn a_join_is_done_if_one_target_was_joined() {
    let targets = Vec::new();
    let asked = |name, reply| {
        ask(&daemon(name, reply), &Request::Join { targets: targets.clone() }, false, Path::new("x"))
    };
    let head = "{\"ok\":true,\"count\":2}\n";
    let (yes, no) =
        (r#"{"target":"a:7946","joined":true}"#, r#"{"target":"b:7946","why":"connection refused"}"#);
    assert_eq!(asked("join-one", format!("{head}{yes}\n{no}\n").leak()), exit::DONE);
    assert_eq!(asked("join-none", format!("{head}{no}\n{no}\n").leak()), exit::REFUSED);
}

#[test]
fn a_status_may_lack_or_add_fields_but_needs_its_code() {
    let status =
        |name, reply| ask(&daemon(name, reply), &Request::Status { verbose: true }, false, Path::new("x"));
    assert_eq!(status("status-other", r#"{"code":2,"new":1,"apps":[{"new":[]}]}"#), 2);
    assert_eq!(status("status-empty", r#"{"ok":true}"#), exit::STATUS_NO_DAEMON);
}
