//! The queue of log lines from the daemon to the *log writer*, the child process that writes the file
//! ([`super::logwriter`]).
//!
//! Lines wait in a socket pair, one per message. The queue starts a writer whenever lines are waiting and none is
//! running. While the disk hangs the socket fills up, and further lines are dropped.

use core::time::Duration;
use std::io;
use std::os::fd::OwnedFd;
use std::path::PathBuf;
use std::process::{Child, Stdio};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::{Errno, ioctl_fionread};
use rustix::net::{AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType, recv, send, socketpair};

use crate::driver::children::{is_running, store_command, trampoline};
use crate::driver::os::clock::wait_until;

/// `__store log [PATH MAX_SIZE]` runs the log writer, with the socket as its stdin.
pub const LOG: &str = "log";

/// How long an exiting daemon waits for its last lines to be written.
const FINISH_WAIT_MAX: Duration = Duration::from_secs(2);
/// How long to wait when the queue first fills up, because the writer may just be starting.
const FULL_WAIT_MAX: Timespec = Timespec { tv_sec: 0, tv_nsec: 100_000_000 };
/// The length in bytes at which a line is cut.
pub const LINE_MAX: usize = 64 * 1024;
/// The message that the writer sends in place of an error when writing works.
pub const NO_ERROR: &str = "+";
/// The longest error message from the writer.
pub const ERROR_MAX: usize = 512;
/// The size of the number at the start of each message, which says how many lines were lost before it.
pub const LOST_COUNT_SIZE: usize = size_of::<u32>();

/// The socket pair with the waiting lines, and the writer that reads from it.
pub struct LogQueue {
    /// The daemon's end of the socket pair. It sends lines, and receives the writer's errors.
    daemon_end: OwnedFd,
    /// The end from which the writer reads. The daemon keeps it open too, so that waiting lines survive until the next
    /// writer starts.
    writer_end: OwnedFd,
    /// The path and size limit, or `None` for stderr.
    file: Option<(PathBuf, u64)>,
    /// The writer that was started last. It may have exited.
    process: Option<Child>,
    /// Whether the last line was dropped. While that is so, a line that finds the queue full is dropped without
    /// waiting.
    is_full: bool,
    /// The last error that a writer has reported, unless it has reported success since.
    problem: Option<String>,
}

impl LogQueue {
    pub fn new(file: Option<(PathBuf, u64)>) -> io::Result<Self> {
        let (daemon_end, writer_end) =
            socketpair(AddressFamily::UNIX, SocketType::SEQPACKET, SocketFlags::CLOEXEC, None)?;
        Ok(Self { daemon_end, writer_end, file, process: None, is_full: false, problem: None })
    }

    /// Queues a line. `lost` is the number of lines that were dropped before it.
    pub fn write(&mut self, lost: u32, line: &[u8]) -> io::Result<()> {
        let mut message = lost.to_ne_bytes().to_vec();
        match line.get(..LINE_MAX) {
            None => message.extend_from_slice(line),
            Some(start) => message.extend([&start[..LINE_MAX - 1], b"\n"].concat()),
        }
        let flags = SendFlags::DONTWAIT | SendFlags::NOSIGNAL;
        let mut sent = send(&self.daemon_end, &message, flags);
        self.start();
        if sent == Err(Errno::AGAIN) && !self.is_full {
            let _ = poll(&mut [PollFd::new(&self.daemon_end, PollFlags::OUT)], Some(&FULL_WAIT_MAX));
            sent = send(&self.daemon_end, &message, flags);
        }
        self.is_full = sent.is_err();
        sent?;
        Ok(())
    }

    /// Returns the writer's current error.
    pub fn problem(&mut self) -> Option<String> {
        let mut reported = [0; ERROR_MAX];
        while let Ok((length, _)) = recv(&self.daemon_end, &mut reported[..], RecvFlags::DONTWAIT) {
            let why = String::from_utf8_lossy(reported.get(..length).unwrap_or_default());
            self.problem = (why != NO_ERROR).then(|| why.into_owned());
        }
        self.problem.clone()
    }

    /// Starts a writer if lines are waiting and none is running.
    pub fn start(&mut self) {
        if self.is_running() || !self.has_lines() {
            return;
        }
        self.problem(); // drains the previous writer's reports
        let Ok(writer_end) = self.writer_end.try_clone() else { return };
        let mut command = store_command(&trampoline(), LOG);
        command.stdin(Stdio::from(writer_end));
        if let Some((path, max_size)) = &self.file {
            command.arg(path).arg(max_size.to_string());
        }
        // If this fails, the next line tries again.
        self.process = command.spawn().ok();
    }

    pub fn is_running(&mut self) -> bool {
        self.process.as_mut().is_some_and(is_running)
    }

    fn has_lines(&self) -> bool {
        ioctl_fionread(&self.writer_end).is_ok_and(|bytes| bytes > 0)
    }

    /// Waits for the queue to empty. If the disk hangs, the writer stays behind and finishes later.
    pub fn finish(&mut self) {
        // A writer takes a line out of the queue only after writing it, so an empty queue means that all is written.
        wait_until(FINISH_WAIT_MAX, &mut || {
            self.start();
            // Kill an idle writer, because nothing would reap it after a restart.
            if !self.has_lines()
                && let Some(writer) = &mut self.process
            {
                let _ = writer.kill();
            }
            !self.has_lines() && !self.is_running()
        });
    }

    /// Closes the queue. Returns the writer of the remaining lines, which the caller must reap.
    pub fn into_process(mut self) -> Option<Child> {
        self.start();
        self.process
    }
}
