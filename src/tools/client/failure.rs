//! The error type of the commands, and the messages for errors on the daemon's control socket.

use core::time::Duration;
use std::io;
use std::path::Path;

use crate::driver::os::console::without_number;
use crate::driver::os::exit;
use crate::text::typed;

/// The exit code and message of a failed command.
pub struct Failure {
    pub code: u8,
    pub text: String,
    /// Whether the daemon accepted the connection and then closed it.
    pub is_gone: bool,
}

impl Failure {
    pub fn new(code: u8, text: String) -> Self {
        Self { code, text, is_gone: false }
    }

    /// A failure with the exit code for an error of the operating system.
    pub fn system(text: String) -> Self {
        Self::new(exit::SYSTEM, text)
    }

    /// The failure for an I/O error on the socket. `doing` is a phrase such as "read from". `waited` is the timeout,
    /// which is zero for connecting.
    pub(super) fn of(error: &io::Error, doing: &str, socket: &Path, waited: Duration) -> Self {
        use io::ErrorKind::*;
        let (place, secs) = (typed(&socket.to_string_lossy()), waited.as_secs());
        let is_gone = matches!(error.kind(), ConnectionReset | BrokenPipe | UnexpectedEof);
        let text = match error.kind() {
            NotFound | ConnectionRefused => format!("no daemon answers at {place}: is picored running?"),
            WouldBlock | TimedOut if waited.is_zero() => {
                format!("the daemon at {place} accepts no connections: it hangs")
            }
            WouldBlock | TimedOut => format!("the daemon at {place} gave no answer within {secs} s"),
            _ if is_gone => format!("the daemon at {place} closed the connection"),
            PermissionDenied => {
                let advice = "run the command as root or as the socket's owner";
                return Self::new(exit::SYSTEM, format!("not allowed to {doing} {place}: {advice}"));
            }
            _ => {
                return Self::new(exit::SYSTEM, format!("cannot {doing} {place}: {}", without_number(error)));
            }
        };
        Self { code: exit::NO_DAEMON, text, is_gone }
    }
}
