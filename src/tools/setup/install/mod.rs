//! `install` and `uninstall`: all that one server needs, from the program alone.
//!
//! `steps/` leads through the phases. This folder adds the questions, and what the operator must do on the other servers.
//! `removal.rs` has the order of `uninstall`.

mod history;
mod identity;
mod include;
mod login;
mod next_servers;
mod only_server;
mod outcome;
mod peers;
mod preflight;
mod proposals;
mod questions;
pub mod remains;
mod remedies;
mod removal;
mod server;
mod setup_folder;
mod shell;
mod sources;
mod steps;
mod terminal;
mod wanted;
mod web;

use rustix::fs::Mode;
use rustix::process::{geteuid, umask};

use crate::driver::os::console::fail;
use crate::driver::os::exit;
pub use removal::Removal;
pub use sources::Sources;
pub use steps::InstallOptions;
use steps::Stop;

/// The exit code of an install that has changed the server, but could not finish.
const UNFINISHED: u8 = 2;

/// Runs `install`, and returns the exit code.
pub fn install(options: &InstallOptions, sources: Sources) -> u8 {
    umask(Mode::from_raw_mode(0o022));
    match require_root().map_err(Stop::from).and_then(|()| steps::run(options, sources)) {
        Ok(()) => exit::DONE,
        Err(Stop::Unchanged(why)) => {
            fail(exit::REFUSED, &format!("{why}\nThis install has changed nothing."))
        }
        Err(Stop::Unfinished(why)) => fail(UNFINISHED, &why),
    }
}

pub fn uninstall(removal: &Removal, sources: Sources) -> u8 {
    match require_root().and_then(|()| removal::run(removal, sources)) {
        Ok(()) => exit::DONE,
        Err(why) => fail(exit::REFUSED, &why),
    }
}

fn require_root() -> Result<(), String> {
    if geteuid().is_root() { Ok(()) } else { Err("only root can do that; run the command with sudo".into()) }
}
