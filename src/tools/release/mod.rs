//! `maint run`: takes this server's turn, waits until its visitors have gone, runs a command, and returns to DNS.
//!
//! It is two processes. The *worker* does all of that in a session of its own, and writes to a log. The one that the
//! operator has started, the *viewer*, only shows that log. So whatever ends the viewer, from Control-C to a lost
//! connection, never reaches the command. To the worker all of these are the same: its caller is gone.

mod caller;
mod client;
mod command;
mod comparison;
mod log;
mod machine;
mod options;
mod quick;
mod standby;
mod turn;
mod viewer;
mod worker;

use std::path::Path;

use crate::control::Request;
use crate::tools::commands::client::Failure;
use caller::CallerWatch;
pub use options::{QUICK_DRAIN, TurnOptions, WAIT_DEFAULT, is_reboot};

/// Runs the viewer, or the worker if the viewer has started this process. `file` is the configuration.
pub fn run(socket: &Path, file: &Path, turn: Request, options: &TurnOptions) -> Result<u8, Failure> {
    match CallerWatch::in_worker() {
        Some(caller) => worker::run(socket, file, turn, options, caller),
        None => viewer::run(socket, file, options),
    }
}
