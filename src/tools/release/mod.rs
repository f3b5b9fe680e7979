//! `maint run`: takes this server's turn, waits until its visitors have gone, runs a command, and returns the server to
//! DNS.
//!
//! It is two processes. The *worker* does all of that in a Unix session of its own, and writes to a log. The *viewer*
//! is the process that the operator has started, and only shows that log. So Control-C or a lost connection ends the
//! viewer, but never reaches the command. The worker only notices that the viewer is gone, and cancels the turn if the
//! command has not begun.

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
use crate::tools::client::Failure;
use caller::CallerWatch;
pub use options::{QUICK_DRAIN, TurnOptions, WAIT_DEFAULT, is_reboot};

/// Runs the viewer, or the worker if the viewer has started this process. `file` is the configuration, and `turn` the
/// request that asks the daemon for the turn.
pub fn run(socket: &Path, file: &Path, turn: Request, options: &TurnOptions) -> Result<u8, Failure> {
    match CallerWatch::in_worker() {
        Some(caller) => worker::run(socket, file, turn, options, caller),
        None => viewer::run(socket, file, options),
    }
}
