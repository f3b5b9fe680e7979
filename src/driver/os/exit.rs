//! The exit codes. See picored(8) and sysexits(3).

pub const DONE: u8 = 0;
pub const REFUSED: u8 = 1;
/// The code of `status` when no daemon answers. Nagios reads it as UNKNOWN.
pub const STATUS_NO_DAEMON: u8 = 3;
pub const USAGE: u8 = 64;
pub const NO_DAEMON: u8 = 69;
/// `EX_OSERR`.
pub const SYSTEM: u8 = 71;
/// `EX_TEMPFAIL`: another daemon has the state file or the control socket.
pub const ALREADY_RUNNING: u8 = 75;
/// `EX_CONFIG`.
pub const CONFIGURATION: u8 = 78;

pub fn done_if(succeeded: bool) -> u8 {
    if succeeded { DONE } else { REFUSED }
}
