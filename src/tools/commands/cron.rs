//! `picored run --cron`: keeps a daemon running in the background.
//!
//! cron runs this again and again. A daemon is recognized by its answer at the control socket, and by its lock on the state
//! file, which also gives its pid. It *hangs* if it holds the lock but leaves repeated pings unanswered.

use std::ffi::OsStr;
use std::io::{self, Read, Write};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use mio::unix::pipe::Receiver;
use rustix::process::Pid;

use super::client::{self, DaemonPaths};
use super::stuck_daemon::{
    ANSWER_MAX, PROMPT_MAX, answers, describe_silence, end_hanging, hanging, still_holds,
};
use crate::daemon;
use crate::driver::disk::files;
use crate::driver::disk::lock::{self, Lock};
use crate::driver::os::console::{complain, fail};
use crate::driver::os::{exit, notify};
use crate::driver::{children, program};

/// How long `run --cron` watches a new daemon. One that has not failed by then is running or waiting for the network.
const START_MAX: Duration = Duration::from_secs(3);
const START_POLL: Duration = Duration::from_millis(20);
/// The most bytes of the daemon's stderr that are passed on to cron.
const STDERR_MAX: u64 = 64 * 1024;

/// Runs the command, and returns the exit code. `socket` is the value of `--socket`.
pub fn run(config_path: &Path, socket: Option<&Path>) -> u8 {
    let (Ok(code) | Err(code)) = ensure_daemon(config_path, socket);
    code
}

/// Starts a daemon if none is running, and replaces one that hangs. Prints nothing if all is well.
///
/// An invalid configuration matters only when a daemon must start. A hung daemon is then left running.
fn ensure_daemon(config_path: &Path, socket: Option<&Path>) -> Result<u8, u8> {
    let named = client::named(config_path);
    // Ask before touching the lock, because its disk may hang while the daemon is healthy.
    if answers(&named, PROMPT_MAX) {
        return Ok(exit::DONE);
    }
    // With a damaged configuration, the state's path is only a guess, so the lock file is not created here. If the lock is
    // free, testing it takes it for a moment only, so the new daemon can have it.
    let mut hung = None;
    if lock::lock_path(&named.state).exists()
        && let Lock::Held { pid } =
            lock::lock_state(&named.state).map_err(|text| fail(exit::SYSTEM, &text))?
    {
        let Some(pid) = hanging(&named, pid) else { return Ok(exit::DONE) };
        hung = Some(pid);
    } else if answers(&named, ANSWER_MAX) {
        return Ok(exit::DONE); // a daemon runs without this lock: its state was removed or moved
    }
    let config = daemon::accept_config(files::load(config_path), config_path, socket).inspect_err(|_| {
        if let Some(pid) = hung {
            complain(&format!(
                "{}; it was left running, because a new one could not start",
                describe_silence(pid)
            ));
        }
    })?;
    let loaded =
        DaemonPaths { control: PathBuf::from(&*config.control), state: PathBuf::from(&*config.state) };
    if let Some(pid) = hung {
        // The file changed meanwhile, so this may be the wrong daemon. Leave it to the next cron run.
        if (&loaded.control, &loaded.state) != (&named.control, &named.state) {
            return Ok(exit::DONE);
        }
        if !end_hanging(&named, pid) {
            return Err(fail(exit::SYSTEM, &format!("{}, and it cannot be killed", describe_silence(pid))));
        }
        complain(&format!("{}; it was killed, and a new one is starting", describe_silence(pid)));
    }
    let child = std::path::absolute(config_path)
        .and_then(|path| start_detached(path.as_os_str()))
        .map_err(|error| fail(exit::SYSTEM, &format!("cannot start in the background: {error}")))?;
    Ok(watch_start(child, &loaded))
}

fn start_detached(config_path: &OsStr) -> io::Result<Child> {
    let mut command = Command::new(children::trampoline());
    // These variables are meant for cron itself.
    for name in notify::VARIABLES {
        command.env_remove(name);
    }
    command.arg0(program::path()).args([OsStr::new(daemon::DETACHED), config_path]);
    // Standard error is read only during start-up.
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped()).spawn()
}

/// Waits until the new daemon answers or exits, and prints its start-up errors, so that cron mails them. Returns the
/// exit code.
fn watch_start(mut child: Child, named: &DaemonPaths) -> u8 {
    let start = Instant::now();
    while start.elapsed() < START_MAX {
        match child.try_wait() {
            Ok(Some(status)) => {
                let code = status.code().and_then(|code| u8::try_from(code).ok()).unwrap_or(exit::SYSTEM);
                return forward_failure(child, code);
            }
            // Wait for an answer, because the control socket opens before the gossip port does.
            Ok(None) if answers(named, ANSWER_MAX) => break,
            _ => thread::sleep(START_POLL),
        }
    }
    // The answer may have come from another cron job's daemon. Ours is then about to exit, which is not worth a mail.
    if Pid::from_raw(child.id().cast_signed()).is_some_and(|pid| still_holds(named, pid)) {
        forward_warnings(child);
    }
    exit::DONE
}

/// Prints the warnings of a daemon that did start. Log lines on its stderr are left out.
fn forward_warnings(child: Child) {
    let Some(stderr) = child.stderr else { return };
    let pipe = Receiver::from(stderr);
    // The daemon keeps the pipe open, so a blocking read would never end.
    if pipe.set_nonblocking(true).is_err() {
        return;
    }
    let mut text = Vec::new();
    let _ = pipe.take(STDERR_MAX).read_to_end(&mut text);
    for line in text.split_inclusive(|&byte| byte == b'\n').filter(|line| line.starts_with(b"picored: ")) {
        let _ = io::stderr().write_all(line);
    }
}

fn forward_failure(child: Child, code: u8) -> u8 {
    // Another cron job was faster: nothing is wrong.
    if code == exit::DONE || code == exit::ALREADY_RUNNING {
        return exit::DONE;
    }
    let mut text = Vec::new();
    if let Some(stderr) = child.stderr {
        let _ = stderr.take(STDERR_MAX).read_to_end(&mut text);
    }
    let _ = io::stderr().write_all(&text);
    code
}
