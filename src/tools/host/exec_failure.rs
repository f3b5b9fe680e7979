//! The exit codes that say why a program could not be started.

use std::io;

use rustix::io::Errno;

use crate::driver::Failure;
use crate::driver::net::lacks_resources;

/// `EX_TEMPFAIL`: try again later.
pub const TEMPORARY_FAILURE: u8 = 75;
/// The shell's exit code for a program that cannot be executed.
pub const CANNOT_RUN: u8 = 126;
/// The shell's exit code for a missing program.
pub const NOT_FOUND: u8 = 127;

/// A failure with this message and the exit code [`CANNOT_RUN`].
pub fn cannot_run(text: String) -> Failure {
    Failure { code: CANNOT_RUN, text }
}

/// Whether the error may go away by itself, such as a lack of memory.
pub fn is_temporary(error: &io::Error) -> bool {
    lacks_resources(error)
        || matches!(Errno::from_io_error(error), Some(Errno::TXTBSY | Errno::IO | Errno::STALE))
}
