//! Detects and ends a daemon that does not respond.
//!
//! The lock on the state file identifies the process, so another picored is never signalled.
//!
//! A daemon is *stuck*, or *hangs*, if it holds that lock but leaves repeated pings on its control socket unanswered.

use std::fs;
use std::io::{self, Read, Write};
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal};

use crate::driver::disk::lock::{self, Lock};
use crate::driver::os::console::{fail, print};
use crate::driver::os::exit;
use crate::driver::tasks::control::connect;
use crate::tools::client::DaemonPaths;

/// The timeout for one ping.
pub const ANSWER_MAX: Duration = Duration::from_secs(10);
/// A daemon is stuck if this many pings in a row time out.
const ANSWER_TRIES: u32 = 2;
/// A healthy daemon responds within this time.
pub const PROMPT_MAX: Duration = Duration::from_secs(2);
/// How long to wait for the exit after KILL.
const KILL_MAX: Duration = Duration::from_secs(3);
/// How long to wait for the exit after TERM. The daemon may be waiting for a handler.
const END_MAX: Duration = Duration::from_mins(1);
const END_POLL: Duration = Duration::from_millis(20);

/// Stops the daemon with signals after `stop` got no reply. Returns the exit code.
pub fn stop(paths: &DaemonPaths) -> u8 {
    // The state path may be only a guess, so do not create a lock file.
    if !lock::lock_path(&paths.state).exists() {
        return exit::NO_DAEMON;
    }
    let Ok(Lock::Held { pid: Some(holder) }) = lock::lock_state(&paths.state) else { return exit::NO_DAEMON };
    // A stuck daemon is killed at once.
    if let Some(pid) = hanging(paths, Some(holder)) {
        return match end_hanging(paths, pid) {
            true => print(&format!("{}; it was killed\n", describe_silence(pid))),
            false => fail(exit::SYSTEM, &format!("{}, and it cannot be killed", describe_silence(pid))),
        };
    }
    // The daemon is not stuck, so it may have lost its socket file. It gets TERM, and KILL if that does not help.
    let Some(pid) = process(Some(holder)) else { return exit::NO_DAEMON };
    if !has_lost_socket(holder, &paths.control) {
        return exit::NO_DAEMON;
    }
    let secs = END_MAX.as_secs();
    if end(paths, pid, Signal::TERM, END_MAX) {
        return print(&format!("process {holder} had lost its control socket; stopped it with SIGTERM\n"));
    }
    if end_hanging(paths, pid) {
        return print(&format!("process {holder} ignored SIGTERM for {secs} s; it was killed\n"));
    }
    fail(exit::SYSTEM, &format!("process {holder} ignored SIGTERM for {secs} s, and it cannot be killed"))
}

/// Whether the process believes that it listens at `control`. It has not answered there, so its socket file must be
/// gone.
///
/// This is false for a daemon that uses the same state file, but has another socket or runs in another PID namespace.
/// Such a daemon must not be signalled.
fn has_lost_socket(pid: u32, control: &Path) -> bool {
    let namespace = |who: &str| fs::read_link(format!("/proc/{who}/ns/pid")).ok();
    namespace(&pid.to_string()) == namespace("self")
        && listens_at(pid).is_some_and(|place| Path::new(&place) == control)
}

/// Returns the daemon's pid and socket path if that path differs from the configured one.
pub fn elsewhere(paths: &DaemonPaths) -> Option<(u32, String)> {
    let pid = lock::holder_of(&paths.state)?;
    let place = listens_at(pid).filter(|place| Path::new(place) != paths.control)?;
    Some((pid, place))
}

/// Returns the path of the process's listening socket, even if the file was deleted.
fn listens_at(pid: u32) -> Option<String> {
    let entries = fs::read_dir(format!("/proc/{pid}/fd")).ok()?;
    let links = entries.flatten().filter_map(|entry| fs::read_link(entry.path()).ok());
    // The inodes of the process's sockets. The kernel's table below has the path for each inode.
    let inodes: Vec<String> =
        links.filter_map(|link| Some(link.to_str()?.strip_circumfix("socket:[", ']')?.to_owned())).collect();
    let sockets = fs::read(format!("/proc/{pid}/net/unix")).ok()?;
    // The columns are "Num RefCount Protocol Flags Type St Inode Path". Flag 00010000 marks a listener.
    String::from_utf8_lossy(&sockets).lines().find_map(|line| {
        let mut fields = line.split_ascii_whitespace();
        let listens = fields.nth(3)? == "00010000";
        let inode = fields.nth(2).filter(|inode| listens && inodes.iter().any(|own| own == inode))?;
        Some(line.split_once(&format!(" {inode} "))?.1.to_owned())
    })
}

/// Pings the daemon, and returns its pid if it is stuck and still holds the lock. `pid` is the pid from the lock file.
pub fn hanging(paths: &DaemonPaths, pid: Option<u32>) -> Option<Pid> {
    for _ in 0..ANSWER_TRIES {
        let asked = Instant::now();
        match ping(paths, ANSWER_MAX) {
            Err(error) if is_silence(&error) => {
                // A full backlog or an interruption fails early. Give the daemon its full time anyway.
                thread::sleep(ANSWER_MAX.saturating_sub(asked.elapsed()));
            }
            // A daemon without a listener may be starting or stopping. Only silence counts as stuck.
            _ => return None,
        }
    }
    // The pid is missing if the lock file is damaged.
    process(pid).filter(|&pid| still_holds(paths, pid))
}

/// Converts a pid to the type that signals need.
fn process(pid: Option<u32>) -> Option<Pid> {
    pid.and_then(|pid| i32::try_from(pid).ok()).and_then(Pid::from_raw)
}

/// Whether the error means that no reply came. That includes EINTR, with which a timed read fails after this process
/// was suspended (see signal(7)).
fn is_silence(error: &io::Error) -> bool {
    use io::ErrorKind as Kind;
    matches!(error.kind(), Kind::WouldBlock | Kind::TimedOut | Kind::Interrupted)
}

/// Whether `pid` holds the lock. Call this just before sending a signal, because pids are reused.
pub fn still_holds(paths: &DaemonPaths, pid: Pid) -> bool {
    let pid = u32::try_from(pid.as_raw_pid()).ok();
    matches!(lock::lock_state(&paths.state), Ok(Lock::Held { pid: now }) if now == pid)
}

/// Kills the daemon and returns whether it is gone.
pub fn end_hanging(paths: &DaemonPaths, pid: Pid) -> bool {
    end(paths, pid, Signal::KILL, KILL_MAX)
}

/// Sends `signal` to the daemon, and returns whether it has released the lock within `timeout`.
fn end(paths: &DaemonPaths, pid: Pid, signal: Signal, timeout: Duration) -> bool {
    if still_holds(paths, pid) {
        let _ = rustix::process::kill_process(pid, signal);
    }
    let start = Instant::now();
    while start.elapsed() < timeout {
        // A new daemon may hold the lock by now.
        if !still_holds(paths, pid) {
            return true;
        }
        thread::sleep(END_POLL);
    }
    false
}

/// The message that says that this daemon is stuck.
pub fn describe_silence(pid: Pid) -> String {
    let (secs, pid) = (ANSWER_MAX.as_secs(), pid.as_raw_pid());
    format!("the daemon (process {pid}) did not answer for {secs} s, {ANSWER_TRIES} times")
}

/// Whether a daemon responds in time.
pub fn answers(paths: &DaemonPaths, timeout: Duration) -> bool {
    ping(paths, timeout).is_ok_and(|answered| answered)
}

/// Sends a ping, and returns whether a reply came. It is false if the daemon closes the connection instead.
fn ping(paths: &DaemonPaths, timeout: Duration) -> io::Result<bool> {
    let mut socket = connect(&paths.control)?;
    socket.set_read_timeout(Some(timeout))?;
    socket.set_write_timeout(Some(timeout))?;
    socket.write_all(b"{\"cmd\":\"ping\"}\n")?;
    socket.read(&mut [0]).map(|read| read > 0)
}
