//! The daemon's side of the log writer ([`super::logwriter`]).
//!
//! Lines wait in a socket pair, one per message. The queue starts a writer whenever lines are waiting and none is running.
//! While the disk hangs the socket fills up, and further lines are dropped.

use core::time::Duration;
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Instant;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::{Errno, ioctl_fionread};
use rustix::net::{AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType, recv, send, socketpair};

use super::children::{STORE, trampoline};

/// The word behind [`STORE`]: `__store log [PATH MAX_SIZE]`, with the socket as its standard input.
pub const LOG: &str = "log";

/// So long the last lines are waited for at the end of the daemon.
const LAST_MAX: Duration = Duration::from_secs(2);
const LAST_POLL: Duration = Duration::from_millis(1);
/// So long a full socket is waited for, once until there is room again: its process may just be starting.
const FULL_MAX: Timespec = Timespec { tv_sec: 0, tv_nsec: 100_000_000 };
/// A longer line is cut.
pub const LINE_MAX: usize = 64 * 1024;
/// What the daemon is told when lines can be written again.
pub const WELL: &str = "+";
/// As much of what it is told is kept.
pub const WHY_MAX: usize = 512;
/// Before each line stands how many were lost before it.
pub const HEAD: usize = size_of::<u32>();

/// The daemon's side.
pub struct Queue {
    lines: OwnedFd,
    /// The other end, which each process gets in turn: what nobody has written yet stays there.
    waiting: OwnedFd,
    /// With its greatest size; `None`: standard error.
    file: Option<(PathBuf, u64)>,
    process: Option<Child>,
    is_full: bool,
    problem: Option<String>,
}

impl Queue {
    pub fn new(file: Option<(PathBuf, u64)>) -> io::Result<Self> {
        let (lines, waiting) =
            socketpair(AddressFamily::UNIX, SocketType::SEQPACKET, SocketFlags::CLOEXEC, None)?;
        Ok(Self { lines, waiting, file, process: None, is_full: false, problem: None })
    }

    /// `lost`: how many lines were lost before this one. Errors: it is lost, too.
    pub fn write(&mut self, lost: u32, line: &[u8]) -> io::Result<()> {
        let mut message = lost.to_ne_bytes().to_vec();
        match line.get(..LINE_MAX) {
            None => message.extend_from_slice(line),
            Some(start) => message.extend([&start[..LINE_MAX - 1], b"\n"].concat()),
        }
        let flags = SendFlags::DONTWAIT | SendFlags::NOSIGNAL;
        let mut sent = send(&self.lines, &message, flags);
        self.start();
        if sent == Err(Errno::AGAIN) && !self.is_full {
            let _ = poll(&mut [PollFd::new(&self.lines, PollFlags::OUT)], Some(&FULL_MAX));
            sent = send(&self.lines, &message, flags);
        }
        self.is_full = sent.is_err();
        sent?;
        Ok(())
    }

    /// Why lines are lost at present.
    pub fn problem(&mut self) -> Option<String> {
        let mut told = [0; WHY_MAX];
        while let Ok((length, _)) = recv(&self.lines, &mut told[..], RecvFlags::DONTWAIT) {
            let why = String::from_utf8_lossy(told.get(..length).unwrap_or_default());
            self.problem = (why != WELL).then(|| why.into_owned());
        }
        self.problem.clone()
    }

    /// To be called when a child has ended: one that ended may have missed the last line.
    pub fn start(&mut self) {
        if self.is_running() || !self.has_lines() {
            return;
        }
        self.problem(); // what was told so far takes no room
        let Ok(waiting) = self.waiting.try_clone() else { return };
        let mut command = Command::new(trampoline());
        command.arg0("picored").args([STORE, LOG]).env_clear().stdin(Stdio::from(waiting));
        if let Some((path, max_size)) = &self.file {
            command.arg(path).arg(max_size.to_string());
        }
        // Where it cannot be started the next line tries it again.
        self.process = command.spawn().ok();
    }

    pub fn is_running(&mut self) -> bool {
        self.process.as_mut().is_some_and(|process| matches!(process.try_wait(), Ok(None)))
    }

    fn has_lines(&self) -> bool {
        ioctl_fionread(&self.waiting).is_ok_and(|bytes| bytes > 0)
    }

    /// Waits for the last lines, unless the disk hangs: then their process stays, and writes them when it can.
    pub fn finish(&mut self) {
        let began = Instant::now();
        while began.elapsed() < LAST_MAX && (self.has_lines() || self.is_running()) {
            self.start();
            // It has nothing to do, and the program that a restart puts in our place would not know this child.
            if !self.has_lines() {
                let _ = self.process.as_mut().map(Child::kill);
            }
            std::thread::sleep(LAST_POLL);
        }
    }

    /// What is left is still written, by the process that is to be waited for.
    pub fn into_process(mut self) -> Option<Child> {
        self.start();
        self.process
    }
}
