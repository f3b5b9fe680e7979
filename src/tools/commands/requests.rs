//! The commands that talk to the daemon. Each sends a request, prints the reply and returns an exit code.

use core::time::Duration;
use std::io::{self, IsTerminal, Write};
use std::path::Path;

use super::client::{Connection, END_TIMEOUT, Failure, RESTART_POLL, Reply, TIMEOUT, reply_to};
use super::withdraw::{self, Withdrawn};
use super::{plan, prometheus, render, screen, uptime, why};
use crate::control::{ForceTo, Joined, Pinged, Request, Status, Switch, Synced, TestResult, Trying, Why};
use crate::driver::os::console::{complain, has_colour, print, print_then, write_failed};
use crate::driver::os::exit;
use crate::history::archive::report::UptimeReport;
use crate::limits::{JOIN_TIME_MAX, PING_TIME_MAX, TRYING_CLIENTS_MAX};
use crate::text::visible;
use crate::tools::history_files;

/// How long `restart` waits for the new process to respond.
const RESTART_TIMEOUT: Duration = Duration::from_secs(10);
/// The wait for each line of `join`. Another client's join may run first.
const JOIN_TIMEOUT: Duration = Duration::from_secs(2 * JOIN_TIME_MAX.as_secs() + TIMEOUT.as_secs());
/// The wait for each line of `ping`. Concurrent clients may have to take turns.
const PING_TIMEOUT: Duration =
    Duration::from_secs(TRYING_CLIENTS_MAX as u64 * PING_TIME_MAX.as_secs() + TIMEOUT.as_secs());

/// Runs the command and returns its exit code.
pub fn ask(socket: &Path, request: &Request, json: bool, config: &Path) -> u8 {
    finish(match request {
        Request::Status { .. } => {
            Ok(show_reply(socket, request, json).unwrap_or_else(|failure| no_status(&failure.text, json)))
        }
        Request::Why { .. } if !json => why::show(socket, request, config),
        Request::Sync { dry_run: true, .. } => plan::show(socket, request, json, config),
        Request::Maint { to: Switch::On, app, node, .. } => {
            withdraw::withdraw(socket, request, Withdrawn { app: app.as_deref(), node: node.as_deref() })
        }
        Request::App { app, to: ForceTo::Down, .. } => show_reply(socket, request, json).inspect(|_| {
            if let Some(text) = withdraw::stays_published(socket, app) {
                complain(&text);
            }
        }),
        Request::Events { follow, .. } => events(socket, request, *follow, json),
        Request::PingMembers { .. } => ping(socket, request, json),
        Request::Join { .. } => join(socket, request, config),
        Request::Release { .. } => store_release(socket, request),
        Request::Leave | Request::Stop => wait_for_exit(socket, request),
        Request::Restart => restart(socket, request, RESTART_TIMEOUT),
        _ => show_reply(socket, request, json),
    })
}

/// Prints the failure, if there is one, and returns the exit code.
pub fn finish(result: Result<u8, Failure>) -> u8 {
    result.unwrap_or_else(|failure| {
        complain(&failure.text);
        failure.code
    })
}

/// Runs a command whose reply is a single line.
fn show_reply(socket: &Path, request: &Request, json: bool) -> Result<u8, Failure> {
    let (mut reply, colour) = (reply_to(socket, request)?, has_colour());
    let (text, code) = match request {
        Request::Status { verbose } => {
            reply = reply.require("code")?;
            let status: Status = reply.parse()?;
            (screen::status(&status, *verbose, colour), status.code)
        }
        Request::Sync { .. } => {
            let synced: Synced = reply.parse()?;
            (render::synced(&synced, &[], colour), exit::done_if(synced.jobs.iter().any(|job| job.here)))
        }
        Request::TestHandler { .. } => {
            let result: TestResult = reply.parse()?;
            (render::test_result(&result, colour), exit::done_if(result.succeeded))
        }
        Request::Members => (screen::members(&reply.parse()?, colour), exit::DONE),
        Request::Why { .. } => (render::why(&reply.parse()?, &[], colour), exit::DONE),
        Request::Reload => (render::reloaded(&reply.parse()?), exit::DONE),
        _ => (render::done(&reply.parse()?), exit::DONE),
    };
    Ok(print_then(&if json { reply.line + "\n" } else { text }, code))
}

/// Gives the daemon the number of a release. Prints nothing, and fails unless the number has reached the state file.
fn store_release(socket: &Path, request: &Request) -> Result<u8, Failure> {
    reply_to(socket, request)?;

    let status: Status = reply_to(socket, &Request::Status { verbose: false })?.parse()?;
    match status.state_problem {
        Some(problem) => Err(Failure::new(exit::SYSTEM, problem)),
        None => Ok(exit::DONE),
    }
}

/// `picored holds`: succeeds if the app is active on this server, so that a cron job can run on one server only. It prints
/// only if it gets no usable answer. cron then mails the error, and the operator learns that the job is not running.
pub fn holds(socket: &Path, app: String) -> u8 {
    let why = reply_to(socket, &Request::Why { app: Some(app) }).and_then(|reply| reply.parse::<Why>());
    match why.map(|why| why.apps.first().and_then(|app| app.holds)) {
        Ok(Some(holds)) => return exit::done_if(holds),
        Ok(None) => complain("the running daemon is too old for this command; run `picored restart`"),
        Err(failure) => complain(&failure.text),
    }
    exit::REFUSED
}

/// Succeeds if this server is the app's primary. Only a known standby gets [`exit::REFUSED`], because a script may then
/// overwrite this server's data.
///
/// The site's user may not open the control socket. For such a user, `by_marks` gives the answer instead.
pub fn is_primary(socket: &Path, app: &str, by_marks: &dyn Fn() -> Result<bool, String>) -> u8 {
    match reply_to(socket, &Request::Why { app: Some(app.into()) }).and_then(|reply| reply.parse::<Why>()) {
        Ok(why) => match why.apps.first().and_then(|app| app.primary.as_ref()) {
            Some(primary) => return exit::done_if(*primary == why.node),
            None => complain("no primary is known, or \"publish_max\" is not 1; see `picored status`"),
        },
        Err(failure) if failure.code == exit::SYSTEM => match by_marks() {
            Ok(is_primary) => return exit::done_if(is_primary),
            Err(why) => complain(&why),
        },
        Err(failure) => complain(&failure.text),
    }
    exit::NO_DAEMON
}

/// Prints the metrics. It succeeds whatever the status is, so that a cron line can move the output into place with
/// `&&`.
pub fn prometheus(socket: &Path, config: &Path) -> u8 {
    let reply = reply_to(socket, &Request::Status { verbose: true });
    match reply.and_then(|reply| reply.require("code")?.parse::<Status>()) {
        Ok(status) => {
            let pending = uptime::pending(socket, config).unwrap_or_default();
            let history = history_files::read(&pending).inspect_err(|why| complain(why)).unwrap_or_default();
            print(&prometheus::text(Some((&status, &UptimeReport::new(&history, pending.now)))))
        }
        Err(failure) if failure.code == exit::SYSTEM => finish(Err(failure)),
        Err(_) => print(&prometheus::text(None)),
    }
}

/// Reports a failure of `status`. Nagios expects it on the first line of standard output.
pub fn no_status(text: &str, json: bool) -> u8 {
    if json {
        complain(text);
        return exit::STATUS_NO_DAEMON;
    }
    print_then(&format!("PICORED UNKNOWN - {}\n", screen::first_line(text)), exit::STATUS_NO_DAEMON)
}

fn events(socket: &Path, request: &Request, follow: bool, json: bool) -> Result<u8, Failure> {
    // The count in the first line is not needed.
    let (mut connection, _) = Connection::begin(socket, request)?;
    if follow {
        connection.set_timeout(None)?;
    }
    let colour = has_colour();
    let mut out = io::stdout().lock();
    while !follow || connection.wait_for_line() {
        let Some(line) = connection.line()? else {
            return Ok(if follow { exit::NO_DAEMON } else { exit::DONE });
        };
        let text = match json {
            true => line + "\n",
            false => screen::event(&Reply::new(line)?.parse()?, out.is_terminal(), colour),
        };
        if let Err(error) = out.write_all(text.as_bytes()).and_then(|()| out.flush()) {
            return Ok(write_failed(&error));
        }
    }
    Ok(exit::DONE)
}

/// Reads a reply whose first line says how many lines follow, and passes each of those to `take`. Stops at a refusal.
fn each_line(
    socket: &Path,
    request: &Request,
    timeout: Duration,
    take: &mut dyn FnMut(Reply) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let (mut connection, reply) = Connection::begin(socket, request)?;
    let Trying { count } = reply.parse()?;
    connection.set_timeout(Some(timeout))?;
    for _ in 0..count {
        take(connection.reply()?)?;
    }
    Ok(())
}

/// Prints each JSON line as it arrives, or one table at the end, even if the reply is incomplete.
fn ping(socket: &Path, request: &Request, json: bool) -> Result<u8, Failure> {
    let mut all: Vec<Pinged> = Vec::new();
    let over = each_line(socket, request, PING_TIMEOUT, &mut |reply| {
        all.push(reply.parse()?);
        if json {
            print(&format!("{}\n", reply.line));
        }
        Ok(())
    });
    if !json && (over.is_ok() || !all.is_empty()) {
        all.sort_unstable_by(|a, b| a.node.cmp(&b.node));
        print(&screen::pinged(&all, has_colour()));
    }
    over?;
    Ok(exit::done_if(all.iter().all(|pinged| pinged.problem.is_none())))
}

fn join(socket: &Path, request: &Request, config: &Path) -> Result<u8, Failure> {
    let mut joined = 0;
    each_line(socket, request, JOIN_TIMEOUT, &mut |reply| {
        let tried: Joined = reply.parse()?;
        joined += u32::from(tried.joined);
        print(&screen::joined(&tried));
        Ok(())
    })?;
    if joined == 0 {
        return Ok(exit::REFUSED);
    }
    let file = config.to_string_lossy();
    Ok(print(&format!("To keep an address after a restart, add it to \"join\" in {}\n", visible(&file))))
}

/// Prints the daemon's messages until it closes the connection.
fn wait_for_exit(socket: &Path, request: &Request) -> Result<u8, Failure> {
    let (mut connection, mut reply) = match Connection::begin(socket, request) {
        // Another client has just stopped the daemon.
        Err(failure) if failure.is_gone && *request == Request::Stop => return Ok(print("stopped\n")),
        begun => begun?,
    };
    connection.set_timeout(Some(END_TIMEOUT))?;
    loop {
        print(&render::done(&reply.parse()?));
        // `leave` fails if an address stays published, because the operator has to remove it.
        let code = exit::done_if(reply.value["published"].as_array().is_none_or(Vec::is_empty));
        // Both the end of the stream and a reset mean that the daemon has exited.
        match connection.line() {
            Ok(Some(next)) => reply = Reply::new(next)?,
            Ok(None) => return Ok(code),
            Err(failure) if failure.code == exit::NO_DAEMON => return Ok(code),
            Err(failure) => return Err(failure),
        }
    }
}

/// Restarts the daemon. It succeeds only once the new process responds, because that may fail to start.
fn restart(socket: &Path, request: &Request, timeout: Duration) -> Result<u8, Failure> {
    wait_for_exit(socket, request)?;
    let start = std::time::Instant::now();
    loop {
        match reply_to(socket, &Request::Ping) {
            Ok(_) => return Ok(print("restarted\n")),
            Err(failure) if failure.code == exit::NO_DAEMON && start.elapsed() < timeout => {
                std::thread::sleep(RESTART_POLL);
            }
            // The new process is running but still waits for its address.
            Err(failure) if failure.code == exit::REFUSED => return Err(failure),
            Err(Failure { text, .. }) => {
                let secs = timeout.as_secs();
                let text = format!("the daemon stopped and is not back after {secs} s (see its log): {text}");
                return Err(Failure::new(exit::SYSTEM, text));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader};
    use std::os::unix::net::UnixListener;

    use super::*;
    use crate::tools::commands::client::tests::daemon;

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
        let asked = |name, reply| {
            ask(&daemon(name, reply), &Request::PingMembers { node: None }, false, Path::new("x"))
        };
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
        let status = |name, reply| {
            ask(&daemon(name, reply), &Request::Status { verbose: true }, false, Path::new("x"))
        };
        assert_eq!(status("status-other", r#"{"code":2,"new":1,"apps":[{"new":[]}]}"#), 2);
        assert_eq!(status("status-empty", r#"{"ok":true}"#), exit::STATUS_NO_DAEMON);
    }
}
