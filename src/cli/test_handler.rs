//! `test-handler`: runs a handler with PICORED_DRY_RUN=1 and the input that the daemon supplies.
//!
//! The handler starts through the same code as a real run, and as the daemon's user. It does not inherit
//! the restrictions of the daemon's supervisor, such as systemd's sandbox.

use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::{Duration, Instant};
use std::{fs, io};

use mio::{Events, Interest, Poll, Token};
use rustix::net::UCred;
use rustix::process::{Gid, Signal, geteuid};
use signal_hook_mio::v1_0::Signals;

use crate::check::attempt::Exit;
use crate::cli::client::{Connection, Failure, reply_to, without_number};
use crate::cli::{child, exit, has_colour, print_then, render};
use crate::control::text::escape_controls;
use crate::control::{Request, TestPlan, TestResult, reply_line};
use crate::delivery::secrets::file::{self, Variables};
use crate::delivery::secrets::{self, MASK, Secrets};
use crate::delivery::test_run::consequence;
use crate::delivery::{self, Run};
use crate::driver::children::{Child, Job, OutputFilter, Purpose, trampoline};
use crate::driver::files::read_secret;

/// Runs the command and returns its exit code.
pub fn show(socket: &Path, request: &Request, json: bool) -> Result<u8, Failure> {
    let result = test(socket, request)?;
    let text = if json {
        let mut line = reply_line(&result);
        escape_controls(&mut line);
        line + "\n"
    } else {
        render::test_result(&result, has_colour())
    };
    Ok(print_then(&text, exit::done_if(result.succeeded)))
}

/// Tests the handler. This process runs as the daemon's user afterwards.
/// If a signal interrupts the test, the process exits once the handler has ended.
pub fn test(socket: &Path, request: &Request) -> Result<TestResult, Failure> {
    let (connection, reply) = Connection::begin(socket, request)?;
    if reply.value["exit"].is_string() {
        // Version 0.1.0 has run the handler itself.
        return reply.parse();
    }
    let TestPlan { input, env_file, timeout_ms, mode, place } = reply.parse()?;
    let cannot_run =
        |error| Failure::new(exit::SYSTEM, format!("cannot run the handler: {}", without_number(&error)));
    connection.peer().and_then(become_daemon_user).map_err(cannot_run)?;
    let secret_env = env_file.as_deref().map_or(Ok(Vec::new()), read_env_file).map_err(|why| {
        Failure::new(exit::REFUSED, format!("{why}; the daemon keeps using the values read earlier"))
    })?;
    let (mut run, started) = (prepare(&input, &secret_env), Instant::now());
    let ended = supervise(&mut run, Duration::from_millis(timeout_ms)).map_err(cannot_run)?;
    let took_ms = u64::try_from(started.elapsed().as_millis()).unwrap_or(u64::MAX);
    // The result is valid even if the daemon has stopped and cannot log it.
    let _ = reply_to(
        socket,
        &Request::HandlerTested { handler: input.handler.clone(), exit: ended.exit.clone() },
    );
    if let Some(signal) = ended.interrupted_by {
        std::process::exit(128 + signal);
    }
    let (succeeded, meaning) = consequence(mode, place, &ended.exit, ended.timed_out);
    let output = Secrets::new(secret_env.iter().map(|(_, value)| &**value)).mask(&ended.output);
    let output = String::from_utf8_lossy(&output).into_owned();
    let mut result = TestResult {
        output,
        exit: ended.exit.to_string(),
        meaning: meaning.into(),
        succeeded,
        took_ms,
        ..input
    };
    result.env.extend(secret_env.iter().map(|(name, _)| (name.to_string(), MASK.into())));
    Ok(result)
}

/// The daemon chooses the program and the `env_file`, so neither may be used with more rights than its
/// user has. The identity comes from the kernel, not from the reply.
fn become_daemon_user(daemon: UCred) -> io::Result<()> {
    let process = format!("/proc/{}", daemon.pid.as_raw_pid());
    let inode = |path: &str| fs::metadata(path).ok().map(|file| (file.dev(), file.ino()));
    if inode(&format!("{process}/root")).is_some_and(|root| Some(root) != inode("/")) {
        return Err(io::Error::other("the daemon runs in a container or chroot; run the command there"));
    }
    if daemon.uid == geteuid() {
        return Ok(());
    }
    if !geteuid().is_root() {
        return Err(io::Error::other("run the command as root or as the daemon's user"));
    }
    let status = fs::read_to_string(format!("{process}/status")).unwrap_or_default();
    let groups = status.lines().find_map(|line| line.strip_prefix("Groups:")).unwrap_or_default();
    let groups: Vec<Gid> =
        groups.split_whitespace().filter_map(|gid| gid.parse().ok()).map(Gid::from_raw).collect();
    Ok(child::set_identity(daemon.uid, daemon.gid, &groups)?)
}

fn read_env_file(path: &str) -> Result<Variables, String> {
    let parsed = file::read(&read_secret(path)?);
    match parsed.wrong.first() {
        None => Ok(parsed.variables),
        Some(why) => Err(format!("{path}: {why}")),
    }
}

fn prepare(input: &TestResult, secret_env: &Variables) -> Run {
    let mut env =
        input.env.iter().map(|(name, value)| (name.as_str().into(), value.as_str().into())).collect();
    secrets::replace(&mut env, &[], secret_env);
    Run {
        handler: input.handler.as_str().into(),
        argv: input.argv.iter().map(|arg| arg.as_str().into()).collect(),
        env,
        stdin: input.stdin.clone().into_bytes(),
        user: input.user.as_deref().map(Into::into),
    }
}

struct Ended {
    exit: Exit,
    output: Vec<u8>,
    timed_out: bool,
    /// The signal that this process received, such as INT for Ctrl-C.
    interrupted_by: Option<i32>,
}

/// Runs the handler. On a timeout or an interruption, its process group gets TERM and later KILL.
fn supervise(run: &mut Run, timeout: Duration) -> io::Result<Ended> {
    let (mut poll, mut events, mut buffer) = (Poll::new()?, Events::with_capacity(4), [0; 4096]);
    // The handler has its own session, so the terminal's signals reach only this process.
    let mut signals = Signals::new(
        [Signal::CHILD, Signal::INT, Signal::TERM, Signal::HUP, Signal::QUIT].map(Signal::as_raw),
    )?;
    poll.registry().register(&mut signals, TOKEN, Interest::READABLE)?;
    let purpose = Purpose::Run { id: 0, filter: OutputFilter::default() };
    let mut child = Child::spawn(&trampoline(), Job::run(run), purpose)?;
    child.register(poll.registry(), TOKEN)?;
    let mut escalation = [delivery::Signal::Term, delivery::Signal::Kill].into_iter();
    let (mut deadline, mut timed_out, mut interrupted_by) = (Instant::now() + timeout, false, None);
    loop {
        match poll.poll(&mut events, Some(deadline.saturating_duration_since(Instant::now()))) {
            Err(error) if error.kind() != io::ErrorKind::Interrupted => return Err(error),
            _ => child.handle_ready(poll.registry(), TOKEN, &mut buffer),
        }
        for signal in signals.pending().filter(|&signal| signal != Signal::CHILD.as_raw()) {
            (interrupted_by, deadline) = (Some(signal), Instant::now());
        }
        if let Some(exit) = child.reap(&mut buffer) {
            return Ok(Ended { exit, output: child.output().to_vec(), timed_out, interrupted_by });
        }
        if Instant::now() >= deadline {
            child.signal(
                escalation.next().ok_or_else(|| io::Error::other("it is stuck and cannot be killed"))?,
            );
            (deadline, timed_out) = (Instant::now() + SIGNAL_WAIT, true);
        }
    }
}

/// The loop checks every source on each turn, so one token is enough.
const TOKEN: Token = Token(0);
/// The time that the handler gets to exit after each signal, as in a real run.
const SIGNAL_WAIT: Duration = Duration::from_secs(5);
