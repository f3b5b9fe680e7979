//! The three places to which a log line can go: stderr, a file, or the queue to the child that writes the file.
//!
//! A write to stderr fails if it would block, so that a stopped terminal or a full pipe cannot stop the daemon.

use std::fs::File;
use std::io::{self, IsTerminal, Write};

use rustix::event::{PollFd, PollFlags, Timespec, poll};

use super::logfile::{LogFile, nonblocking_options, write_all_or_fail};
use super::logqueue::LogQueue;
use super::{Level, format, line_text};
use crate::agent::LogEvent;
use crate::driver::os::clock;

/// Where lines go.
pub(super) enum Destination {
    /// Standard error. If that is a terminal, the `File` is the same terminal opened again in non-blocking mode.
    /// Setting that mode on stderr itself would affect the other programs that share it.
    Stderr(Option<File>),
    /// A file that this process writes itself.
    File(LogFile),
    /// The queue to the *log writer*, the child process that writes the file for the daemon.
    Queue(LogQueue),
}

impl Destination {
    pub fn stderr() -> Self {
        let reopen = || nonblocking_options().write(true).open("/proc/self/fd/2").ok();
        Self::Stderr(if io::stderr().is_terminal() { reopen() } else { None })
    }

    /// Writes `line`. If `lost` is not 0, a notice that so many earlier lines were lost comes first.
    pub fn write(&mut self, lost: u32, line: &[u8]) -> io::Result<()> {
        let mut text = Vec::new();
        if lost > 0 {
            let notice =
                line_text(LogEvent::LogLost, &[("lines", &lost.to_string())], &"lines could not be written");
            format(&mut text, clock::unix_now(), Level::Warn, &notice)?;
        }
        text.extend_from_slice(line);
        match self {
            Self::File(file) => file.write(&text),
            Self::Stderr(Some(terminal)) => write_all_or_fail(terminal, &text).0,
            Self::Stderr(None) => write_stderr(&text),
            // The log writer adds the notice itself.
            Self::Queue(queue) => queue.write(lost, line),
        }
    }
}

/// Writes only if that will not block. A writable pipe accepts at least 4 KiB, so longer lines are cut to that size.
pub(super) fn write_stderr(line: &[u8]) -> io::Result<()> {
    const ATOMIC_MAX: usize = 4096; // PIPE_BUF
    let stderr = io::stderr();
    let mut fds = [PollFd::new(&stderr, PollFlags::OUT)];
    let ready = poll(&mut fds, Some(&Timespec { tv_sec: 0, tv_nsec: 0 }))?;
    if ready == 0 {
        return Err(io::ErrorKind::WouldBlock.into());
    }
    let mut stderr = stderr.lock();
    match line.get(..ATOMIC_MAX) {
        None => stderr.write_all(line),
        Some(start) => stderr.write_all(&start[..ATOMIC_MAX - 1]).and_then(|()| stderr.write_all(b"\n")),
    }
}
