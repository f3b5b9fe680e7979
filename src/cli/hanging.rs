//! A daemon that does not answer: whether it hangs, and how it is ended. Its process is the one that holds the lock on the
//! state, so that nobody else's picored is.

use std::fs;
use std::io::{self, Read, Write};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal};

use crate::cli::client::Named;
use crate::cli::{complain, exit, print};
use crate::driver::control::connect;
use crate::driver::lock::{self, Lock};

/// A daemon that does not answer for this long, this many times, hangs.
const ANSWER_MAX: Duration = Duration::from_secs(10);
const ANSWER_TRIES: u32 = 2;
/// One that is well answers within this.
const PROMPT_MAX: Duration = Duration::from_secs(2);
/// A process that was killed is gone by then.
const KILL_MAX: Duration = Duration::from_secs(3);
/// One that was told to end may wait for its handler.
const END_MAX: Duration = Duration::from_secs(60);
const END_POLL: Duration = Duration::from_millis(20);

/// `stop` found nobody who answers: the configuration's daemon is ended if it runs all the same. Gives the exit code.
pub fn stop(named: &Named) -> u8 {
    // Nothing is made for what may only be a guess.
    let held = lock::lock_path(&named.state).exists().then(|| lock::lock_state(&named.state));
    let Some(Ok(Lock::Held { pid: Some(holder) })) = held else { return exit::NO_DAEMON };
    if let Some(pid) = hanging(named, Some(holder)) {
        return match end_hanging(named, pid) {
            true => print(&format!("{}; it was killed\n", silent(pid))),
            false => {
                complain(&format!("{}, and it cannot be killed", silent(pid)));
                exit::SYSTEM
            }
        };
    }
    let Some(pid) = process(Some(holder)).filter(|_| has_lost_socket(holder, &named.control)) else {
        return exit::NO_DAEMON;
    };
    let secs = END_MAX.as_secs();
    if end(named, pid, Signal::TERM, END_MAX) {
        return print(&format!("process {holder} had lost its control socket; stopped it with SIGTERM\n"));
    }
    if end_hanging(named, pid) {
        return print(&format!("process {holder} ignored SIGTERM for {secs} s; it was killed\n"));
    }
    complain(&format!("process {holder} ignored SIGTERM for {secs} s, and it cannot be killed"));
    exit::SYSTEM
}

/// Whether it listens at this path, be there a file or not. Another configuration's daemon with the same state, which is
/// a mistake, listens elsewhere; a container's that has the folder as well is none of ours.
fn has_lost_socket(pid: u32, control: &Path) -> bool {
    let namespace = |who: &str| fs::read_link(format!("/proc/{who}/ns/pid")).ok();
    namespace(&pid.to_string()) == namespace("self")
        && listens_at(pid).is_some_and(|place| Path::new(&place) == control)
}

/// Where the holder of the state listens, if that is not what the configuration says.
pub fn elsewhere(named: &Named) -> Option<(u32, String)> {
    let pid = lock::holder_of(&named.state)?;
    let place = listens_at(pid).filter(|place| Path::new(place) != named.control)?;
    Some((pid, place))
}

/// The path of the socket on which a process takes connections, be there a file or not.
fn listens_at(pid: u32) -> Option<String> {
    let entries = fs::read_dir(format!("/proc/{pid}/fd")).ok()?;
    let links = entries.flatten().filter_map(|entry| fs::read_link(entry.path()).ok());
    let inodes: Vec<String> = links
        .filter_map(|link| Some(link.to_str()?.strip_prefix("socket:[")?.strip_suffix(']')?.to_owned()))
        .collect();
    let sockets = fs::read(format!("/proc/{pid}/net/unix")).ok()?;
    // "Num RefCount Protocol Flags Type St Inode Path"; the flag is that of a socket that takes connections.
    String::from_utf8_lossy(&sockets).lines().find_map(|line| {
        let mut fields = line.split_ascii_whitespace();
        let listens = fields.nth(3)? == "00010000";
        let inode = fields.nth(2).filter(|inode| listens && inodes.iter().any(|own| own == inode))?;
        Some(line.split_once(&format!(" {inode} "))?.1.to_owned())
    })
}

/// The process of a daemon that hangs, and can be ended safely.
pub fn hanging(named: &Named, pid: Option<u32>) -> Option<Pid> {
    for _ in 0..ANSWER_TRIES {
        let asked = Instant::now();
        match connect(&named.control).and_then(ask) {
            Err(error) if is_silence(&error) => {
                // Where too many wait already, or this process was stopped meanwhile, nobody has waited.
                thread::sleep(ANSWER_MAX.saturating_sub(asked.elapsed()));
            }
            // Also not there, or nobody listens: it is starting (waits for an address) or ending. Only silence
            // is hanging, and cron comes again.
            _ => return None,
        }
    }
    // None: its lock file is damaged.
    process(pid).filter(|&pid| still_holds(named, pid))
}

fn process(pid: Option<u32>) -> Option<Pid> {
    pid.and_then(|pid| i32::try_from(pid).ok()).and_then(Pid::from_raw)
}

/// A wait with a time limit also ends when the one that waits was stopped, or frozen with all its machine, and goes on
/// (signal(7), "Interruption of system calls"): that says nothing of the daemon.
fn is_silence(error: &io::Error) -> bool {
    use io::ErrorKind as Kind;
    matches!(error.kind(), Kind::WouldBlock | Kind::TimedOut | Kind::Interrupted)
}

/// The lock is held, so the number that stands in it is not somebody else's: asked shortly before it is used.
pub fn still_holds(named: &Named, pid: Pid) -> bool {
    let pid = u32::try_from(pid.as_raw_pid()).ok();
    matches!(lock::lock_state(&named.state), Ok(Lock::Held { pid: now }) if now == pid)
}

/// True: it is gone.
pub fn end_hanging(named: &Named, pid: Pid) -> bool {
    end(named, pid, Signal::KILL, KILL_MAX)
}

fn end(named: &Named, pid: Pid, signal: Signal, patience: Duration) -> bool {
    if still_holds(named, pid) {
        let _ = rustix::process::kill_process(pid, signal);
    }
    let start = Instant::now();
    while start.elapsed() < patience {
        // Also when another one has started since.
        if !still_holds(named, pid) {
            return true;
        }
        thread::sleep(END_POLL);
    }
    false
}

pub fn silent(pid: Pid) -> String {
    let (secs, pid) = (ANSWER_MAX.as_secs(), pid.as_raw_pid());
    format!("the daemon (process {pid}) did not answer for {secs} s, {ANSWER_TRIES} times")
}

/// Any answer to anything will do. False: it closed without one.
pub fn ask(socket: UnixStream) -> io::Result<bool> {
    ask_for(socket, ANSWER_MAX)
}

/// Whether a daemon is there that does not keep anybody waiting.
pub fn answers(named: &Named) -> bool {
    connect(&named.control).and_then(|socket| ask_for(socket, PROMPT_MAX)).is_ok_and(|answered| answered)
}

fn ask_for(mut socket: UnixStream, patience: Duration) -> io::Result<bool> {
    socket.set_read_timeout(Some(patience))?;
    socket.set_write_timeout(Some(patience))?;
    socket.write_all(b"{\"cmd\":\"ping\"}\n")?;
    socket.read(&mut [0]).map(|read| read > 0)
}
