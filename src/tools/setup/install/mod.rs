//! `install` and `uninstall`: set up one server or remove picored from it, with nothing but this program.
//!
//! `steps/` has the order of `install`, and calls the phases of a set-up that `tools/setup/mod.rs` describes.
//! `removal.rs` has the order of `uninstall`. The other files of this folder ask the operator questions, make the
//! changes, and say what is left to do on the other servers.

mod history;
mod identity;
mod include;
mod login;
mod next_servers;
mod only_server;
mod outcome;
mod peers;
mod pool_member;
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

/// Runs `install`, and returns the exit code. `sources` has the files that are embedded in this program.
pub fn install(options: &InstallOptions, sources: Sources) -> u8 {
    // The installed files get the usual permissions, whatever the operator's umask is.
    umask(Mode::from_raw_mode(0o022));
    match require_root().map_err(Stop::from).and_then(|()| steps::run(options, sources)) {
        Ok(()) => exit::DONE,
        Err(Stop::Unchanged(why)) => {
            fail(exit::REFUSED, &format!("{why}\nThis install has changed nothing."))
        }
        Err(Stop::Unfinished(why)) => fail(UNFINISHED, &why),
    }
}

/// Runs `uninstall` with the options in `removal`, and returns the exit code.
pub fn uninstall(removal: &Removal, sources: Sources) -> u8 {
    match require_root().and_then(|()| removal::run(removal, sources)) {
        Ok(()) => exit::DONE,
        Err(why) => fail(exit::REFUSED, &why),
    }
}

fn require_root() -> Result<(), String> {
    if geteuid().is_root() { Ok(()) } else { Err("only root can do that; run the command with sudo".into()) }
}
