//! `install` and `uninstall`: all that one server needs, from the program alone.
//!
//! `steps.rs` leads through the phases. This folder adds the questions, and what the operator must do on the other servers.

mod history;
mod identity;
mod include;
mod next_servers;
mod outcome;
mod preflight;
mod proposals;
mod questions;
mod remedies;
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
use server::Server;
pub use sources::Sources;
pub use steps::Options;
use steps::Stop;

const UNFINISHED: u8 = 2;

#[derive(Debug, PartialEq)]
pub struct Removal {
    pub is_confirmed: bool,
    pub leaves: bool,
    pub purges: bool,
}

/// Returns the exit code.
pub fn install(options: &Options, sources: Sources) -> u8 {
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
    match remove(removal, sources) {
        Ok(()) => exit::DONE,
        Err(why) => fail(exit::REFUSED, &why),
    }
}

/// It writes nothing first, so that it also works on a full disk.
fn remove(removal: &Removal, sources: Sources) -> Result<(), String> {
    require_root()?;
    let mut shell = Server::start_shell(sources)?;
    shell.call(&["give_way"])?;
    if shell.call(&["is_package"]).is_ok() {
        return Err("picored is installed as a package here; run `dpkg -r picored`".into());
    }
    if !removal.is_confirmed && terminal::exists() {
        terminal::confirm("Remove picored from this server?")?;
    }

    let script = sources.script(&["uninstall-here"]);
    let mut call = vec!["sh", "-c", &script, "uninstall"];
    call.extend(removal.leaves.then_some("--leave"));
    call.extend(removal.purges.then_some("--purge"));

    let copies = setup_folder::remembered();
    shell.begin_changes();
    terminal::say(&shell.call(&call)?);
    if removal.purges {
        copies.iter().try_for_each(|copy| setup_folder::purge(copy))?;
    }
    Ok(())
}

fn require_root() -> Result<(), String> {
    if geteuid().is_root() { Ok(()) } else { Err("only root can do that; run the command with sudo".into()) }
}
