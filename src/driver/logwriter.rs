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

use super::log::Lines;
pub use super::logqueue::LOG;
use super::logqueue::{HEAD, LINE_MAX, WELL, WHY_MAX};
use crate::control::text::cut;

/// A process that has nothing to write for so long ends. Events come in groups.
const QUIET: Timespec = Timespec { tv_sec: 2, tv_nsec: 0 };
/// A process that lost lines tries so often to tell it, also if no other ones come.
const LOST_RETRY: Timespec = Timespec { tv_sec: 10, tv_nsec: 0 };

/// The process itself: writes what comes, until nothing does or the daemon is gone. `args`: see [`LOG`].
pub fn run(mut args: impl Iterator<Item = OsString>) {
    let stdin = io::stdin();
    let path = args.next();
    let max_size = args.next().and_then(|size| size.to_str()?.parse().ok()).unwrap_or(u64::MAX);
    let mut log = Lines::to(path.as_deref().map(|path| (Path::new(path), max_size)));
    let mut message = vec![0; HEAD + LINE_MAX];
    let mut told = String::new();
    loop {
        // What was lost is known here alone, until it is told.
        let patience = if log.has_lost() { LOST_RETRY } else { QUIET };
        match poll(&mut [PollFd::new(&stdin, PollFlags::IN)], Some(&patience)) {
            Ok(0) if log.has_lost() => log.put_for(0, b""),
            Ok(0) => return,
            Err(Errno::INTR) => continue,
            _ => {
                let read = recv(&stdin, &mut message[..], RecvFlags::PEEK | RecvFlags::DONTWAIT);
                let Ok((length, _)) = read else { return };
                let Some((lost, line)) =
                    message.get(..length).and_then(|message| message.split_first_chunk::<HEAD>())
                else {
                    return; // the daemon has ended
                };
                log.put_for(u32::from_ne_bytes(*lost), line);
                let _ = recv(stdin.as_fd(), &mut [0][..], RecvFlags::DONTWAIT);
            }
        }
        let why = log.problem().unwrap_or(WELL.into());
        if why != told {
            let _ = send(&stdin, cut(&why, WHY_MAX).as_bytes(), SendFlags::DONTWAIT | SendFlags::NOSIGNAL);
            told = why;
        }
    }
}
