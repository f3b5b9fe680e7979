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

use super::stuck_daemon::{
    ANSWER_MAX, PROMPT_MAX, answers, describe_silence, end_hanging, hanging, still_holds,
};
use crate::daemon;
use crate::driver::disk::files;
use crate::driver::disk::lock::{self, Lock};
use crate::driver::os::console::{complain, fail};
use crate::driver::os::{exit, notify};
use crate::driver::{children, program};
use crate::tools::client::{self, DaemonPaths};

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

/// Starts a daemon if none is running, and replaces one that hangs. Prints nothing if all is well. Both `Ok` and `Err`
/// hold the exit code, and an `Err` has been reported already.
///
/// The configuration is validated only when a daemon must start. If it is invalid, a hung daemon is left running.
fn ensure_daemon(config_path: &Path, socket: Option<&Path>) -> Result<u8, u8> {
    let paths = client::named(config_path);
    // Ask before touching the lock, because its disk may hang while the daemon is healthy.
    if answers(&paths, PROMPT_MAX) {
        return Ok(exit::DONE);
    }
    // Find out whether a daemon holds the lock, and whether it hangs. The lock is tested only if its file exists: with
    // a damaged configuration the path is a guess, and no file should be created there. A free lock is released again
    // right after the test, so the new daemon can take it.
    let mut hung = None;
    if lock::lock_path(&paths.state).exists()
        && let Lock::Held { pid } =
            lock::lock_state(&paths.state).map_err(|text| fail(exit::SYSTEM, &text))?
    {
        let Some(pid) = hanging(&paths, pid) else { return Ok(exit::DONE) };
        hung = Some(pid);
    } else if answers(&paths, ANSWER_MAX) {
        return Ok(exit::DONE); // a daemon runs without this lock: its state was removed or moved
    }
    // A daemon must start, so load the configuration. This prints its problems, if there are any.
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
        // The file has changed since `paths` was read from it, so the hung daemon may not be the one that it describes.
        // Leave that to the next cron run.
        if (&loaded.control, &loaded.state) != (&paths.control, &paths.state) {
            return Ok(exit::DONE);
        }
        if !end_hanging(&paths, pid) {
            return Err(fail(exit::SYSTEM, &format!("{}, and it cannot be killed", describe_silence(pid))));
        }
        complain(&format!("{}; it was killed, and a new one is starting", describe_silence(pid)));
    }
    let child = std::path::absolute(config_path)
        .and_then(|path| start_detached(path.as_os_str()))
        .map_err(|error| fail(exit::SYSTEM, &format!("cannot start in the background: {error}")))?;
    Ok(watch_start(child, &loaded))
}

/// Starts this program again as a daemon in the background.
fn start_detached(config_path: &OsStr) -> io::Result<Child> {
    let mut command = Command::new(children::trampoline());
    // systemd's variables for notifications belong to cron's own service, and the daemon must not use them.
    for name in notify::VARIABLES {
        command.env_remove(name);
    }
    command.arg0(program::path()).args([OsStr::new(daemon::DETACHED), config_path]);
    // Standard error is read only during start-up.
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped()).spawn()
}

/// Waits until the new daemon answers or exits, and prints its start-up errors, so that cron mails them. Returns the
/// exit code.
fn watch_start(mut child: Child, paths: &DaemonPaths) -> u8 {
    let start = Instant::now();
    while start.elapsed() < START_MAX {
        match child.try_wait() {
            Ok(Some(status)) => {
                let code = status.code().and_then(|code| u8::try_from(code).ok()).unwrap_or(exit::SYSTEM);
                return forward_failure(child, code);
            }
            // Wait for an answer, because the control socket opens before the gossip port does.
            Ok(None) if answers(paths, ANSWER_MAX) => break,
            _ => thread::sleep(START_POLL),
        }
    }
    // The answer may have come from a daemon that another cron job has started. Ours is then about to exit, which is
    // not worth a mail. So the warnings are printed only if ours holds the lock.
    if Pid::from_raw(child.id().cast_signed()).is_some_and(|pid| still_holds(paths, pid)) {
        forward_warnings(child);
    }
    exit::DONE
}

/// Prints the warnings of a daemon that did start. They begin with `picored: `, unlike the log lines on its stderr.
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

/// Prints the stderr of a new daemon that has exited with `code`, and returns the exit code for cron.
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
