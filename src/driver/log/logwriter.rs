//! The child process that writes the log. A write to a frozen disk may never return, so the loop cannot do this itself.
//!
//! The writer reads lines from the daemon's queue and exits when none has come for [`QUIET`]. It removes a line only after
//! writing it, so the next writer can continue where this one ended. It reports errors back through the same socket.

use std::ffi::OsString;
use std::io;
use std::os::fd::AsFd;
use std::path::Path;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;
use rustix::net::{RecvFlags, SendFlags, recv, send};

use super::Lines;
pub use super::logqueue::LOG;
use super::logqueue::{ERROR_MAX, LINE_MAX, LOST_COUNT_SIZE, NO_ERROR};
use crate::text::cut;

/// How long an idle writer waits before it exits. Events come in bursts, so another line is likely.
const QUIET: Timespec = Timespec { tv_sec: 2, tv_nsec: 0 };
/// How often an idle writer tries to log that it has lost lines.
const LOST_RETRY: Timespec = Timespec { tv_sec: 10, tv_nsec: 0 };

/// Runs the writer. See [`LOG`] for the arguments.
pub fn run(mut args: impl Iterator<Item = OsString>) {
    let stdin = io::stdin();
    let path = args.next();
    let max_size = args.next().and_then(|size| size.to_str()?.parse().ok()).unwrap_or(u64::MAX);
    let mut log = Lines::to(path.as_deref().map(|path| (Path::new(path), max_size)));
    let mut message = vec![0; LOST_COUNT_SIZE + LINE_MAX];
    let mut reported = String::new();
    loop {
        // Only this process knows how many lines it lost, so it stays until it has logged that.
        let timeout = if log.has_lost() { LOST_RETRY } else { QUIET };
        match poll(&mut [PollFd::new(&stdin, PollFlags::IN)], Some(&timeout)) {
            // No line has come. Writing an empty one only writes the notice about the lost lines.
            Ok(0) if log.has_lost() => log.put_queued(0, b""),
            Ok(0) => return,
            Err(Errno::INTR) => continue,
            _ => {
                // `PEEK` leaves the message in the queue, in case this process is killed before it has written the
                // line.
                let read = recv(&stdin, &mut message[..], RecvFlags::PEEK | RecvFlags::DONTWAIT);
                let Ok((length, _)) = read else { return };
                let received = message.get(..length).unwrap_or_default();
                // A message has the number of lines that the daemon has dropped, and then the line. An empty read means
                // that the daemon has closed its end.
                let Some((lost, line)) = received.split_first_chunk::<LOST_COUNT_SIZE>() else { return };
                log.put_queued(u32::from_ne_bytes(*lost), line);
                // Remove the message from the queue. Reading one byte discards the rest of it.
                let _ = recv(stdin.as_fd(), &mut [0][..], RecvFlags::DONTWAIT);
            }
        }
        // Tell the daemon whenever the error changes, or goes away.
        let why = log.problem().unwrap_or(NO_ERROR.into());
        if why != reported {
            let _ = send(&stdin, cut(&why, ERROR_MAX).as_bytes(), SendFlags::DONTWAIT | SendFlags::NOSIGNAL);
            reported = why;
        }
    }
}
