//! Reports to the service manager with systemd's `sd_notify` protocol.
//!
//! Sending never blocks, and errors are ignored. Without `NOTIFY_SOCKET` this module does nothing. Children do not
//! inherit systemd's environment variables. A restart keeps those variables and the process id, so reporting goes on.

use core::time::Duration;
use std::env;
use std::ffi::OsStr;
use std::io;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};

use rustix::time::{ClockId, clock_gettime};

use crate::time::Instant;

/// The environment variable with the address of the manager's socket.
const SOCKET: &str = "NOTIFY_SOCKET";
/// The environment variable with the watchdog's timeout in microseconds.
const WATCHDOG: &str = "WATCHDOG_USEC";
/// The environment variable with the id of the process that the watchdog applies to.
const WATCHDOG_PID: &str = "WATCHDOG_PID";
/// The variables to remove when starting a process that is not the service.
pub const VARIABLES: [&str; 3] = [SOCKET, WATCHDOG, WATCHDOG_PID];
/// The shortest interval between watchdog pings.
const PING_MIN: Duration = Duration::from_millis(10);
/// The most characters of a status, which is one line of `systemctl status`.
const STATUS_MAX: usize = 400;

/// The manager's socket and the watchdog timer.
pub struct Notify {
    socket: Option<UnixDatagram>,
    /// Half of the watchdog's timeout, if there is a watchdog.
    interval: Option<Duration>,
    /// When the next watchdog ping is due.
    next: Instant,
    is_stopping: bool,
}

impl Notify {
    /// Reads the manager's environment variables. Unusable values are ignored without a warning, because the manager
    /// itself reports a service from which it hears nothing.
    pub fn from_env(now: Instant) -> Self {
        let socket = env::var_os(SOCKET).and_then(|name| open(&name).ok());
        // Without `WATCHDOG_PID`, the watchdog applies to this process.
        let is_own = env::var(WATCHDOG_PID).map_or(true, |pid| pid.parse() == Ok(std::process::id()));
        let usecs: Option<u64> = env::var(WATCHDOG).ok().and_then(|usecs| usecs.parse().ok());
        let interval = usecs
            .filter(|&usecs| is_own && socket.is_some() && usecs > 0)
            .map(|usecs| (Duration::from_micros(usecs) / 2).max(PING_MIN));
        Self { socket, interval, next: now, is_stopping: false }
    }

    /// Returns when the next watchdog ping is due.
    pub fn next_deadline(&self) -> Option<Instant> {
        self.interval.map(|_| self.next)
    }

    /// Pings the watchdog. Only the loop may call this, so that the pings stop if it hangs.
    pub fn handle_timeout(&mut self, now: Instant) {
        if let Some(interval) = self.interval
            && now >= self.next
        {
            self.next = now + interval;
            self.send("WATCHDOG=1");
        }
    }

    /// Reports that the start or a reload is complete.
    pub fn ready(&self, status: &str) {
        self.send(&with_status("READY=1", status));
    }

    /// Sets the text that `systemctl status` shows.
    pub fn status(&self, status: &str) {
        self.send(&with_status("", status));
    }

    /// Reports a reload or restart. [`Notify::ready`] must follow.
    pub fn reloading(&self) {
        if self.socket.is_some() {
            let time = clock_gettime(ClockId::Monotonic);
            let usecs = i128::from(time.tv_sec) * 1_000_000 + i128::from(time.tv_nsec) / 1_000;
            self.send(&format!("RELOADING=1\nMONOTONIC_USEC={usecs}"));
        }
    }

    /// Reports the shutdown, once.
    pub fn stopping(&mut self) {
        if !self.is_stopping {
            self.is_stopping = true;
            self.send(&with_status("STOPPING=1", "stopping"));
        }
    }

    fn send(&self, text: &str) {
        if let Some(socket) = &self.socket {
            let _ = socket.send(text.as_bytes());
        }
    }
}

/// Connects to the manager's socket. `name` is a path, or `@` followed by an abstract socket name.
fn open(name: &OsStr) -> io::Result<UnixDatagram> {
    let addr = match name.as_bytes() {
        [b'@', name @ ..] => SocketAddr::from_abstract_name(name)?,
        [b'/', ..] => SocketAddr::from_pathname(name)?,
        _ => return Err(io::ErrorKind::Unsupported.into()),
    };
    let socket = UnixDatagram::unbound()?;
    socket.set_nonblocking(true)?;
    socket.connect_addr(&addr)?;
    Ok(socket)
}

/// Builds a message from the line `first`, which may be empty, and a `STATUS=` line with `status`.
fn with_status(first: &str, status: &str) -> String {
    let status: String =
        status.chars().map(|c| if c.is_control() { ' ' } else { c }).take(STATUS_MAX).collect();
    let separator = if first.is_empty() { "" } else { "\n" };
    [first, separator, "STATUS=", &status].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn to(socket: UnixDatagram, interval: Option<Duration>) -> Notify {
        socket.set_nonblocking(true).unwrap();
        Notify { socket: Some(socket), interval, next: Instant::BOOT, is_stopping: false }
    }

    fn received(socket: &UnixDatagram) -> String {
        let mut text = [0; 1024];
        let len = socket.recv(&mut text).unwrap();
        String::from_utf8_lossy(&text[..len]).into_owned()
    }

    #[test]
    fn names_of_both_kinds_are_found_and_others_refused() {
        let name = format!("picored-notify-{}", std::process::id());
        let addr = SocketAddr::from_abstract_name(&name).unwrap();
        let there = UnixDatagram::bind_addr(&addr).unwrap();
        open(OsStr::new(&format!("@{name}"))).unwrap().send(b"x").unwrap();
        assert_eq!(received(&there), "x");
        assert!(open(OsStr::new("vsock:2:1234")).is_err() && open(OsStr::new("")).is_err());
    }

    #[test]
    fn a_status_is_one_line_and_stopping_is_said_once() {
        let (ours, theirs) = UnixDatagram::pair().unwrap();
        let mut notify = to(ours, None);
        notify.ready("all\nREADY=0");
        assert_eq!(received(&theirs), "READY=1\nSTATUS=all READY=0");
        notify.stopping();
        notify.stopping();
        notify.status("over");
        assert_eq!(received(&theirs), "STOPPING=1\nSTATUS=stopping");
        assert_eq!(received(&theirs), "STATUS=over");
        assert_eq!(notify.next_deadline(), None);
    }

    #[test]
    fn pings_keep_their_interval_and_a_full_socket_does_not_block() {
        let (ours, theirs) = UnixDatagram::pair().unwrap();
        let mut notify = to(ours, Some(Duration::from_secs(5)));
        for millis in 0..30_000 {
            notify.handle_timeout(Instant::BOOT + Duration::from_millis(millis));
        }
        assert_eq!(notify.next_deadline(), Some(Instant::BOOT + Duration::from_secs(30)));
        theirs.set_nonblocking(true).unwrap();
        assert_eq!(std::iter::from_fn(|| theirs.recv(&mut [0; 16]).ok()).count(), 6);
        // This overfills the socket's queue.
        (0..10_000).for_each(|_| notify.status("x"));
    }
}
