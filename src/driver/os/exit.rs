//! The exit codes. See picored(8) and sysexits(3).

pub const DONE: u8 = 0;
/// The command was refused, or has failed.
pub const REFUSED: u8 = 1;
/// The code of `status` when no daemon answers. Nagios reads it as UNKNOWN.
pub const STATUS_NO_DAEMON: u8 = 3;
/// `EX_USAGE`: the command line is wrong.
pub const USAGE: u8 = 64;
/// `EX_UNAVAILABLE`: no daemon answers.
pub const NO_DAEMON: u8 = 69;
/// `EX_OSERR`: a system call has failed.
pub const SYSTEM: u8 = 71;
/// `EX_TEMPFAIL`: another daemon has the state file or the control socket.
pub const ALREADY_RUNNING: u8 = 75;
/// `EX_CONFIG`: the configuration cannot be used.
pub const CONFIGURATION: u8 = 78;

pub fn done_if(succeeded: bool) -> u8 {
    if succeeded { DONE } else { REFUSED }
}
