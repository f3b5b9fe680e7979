//! This server as `install` finds it, with the new release unpacked beside the one in use.
//!
//! A *run* here is one install or deploy, and only one at a time may change a server. The *facts* say what is installed and
//! running before the change. `Sources` are the scripts and handlers that are embedded in this program.

use std::fs::{self, OpenOptions};
use std::os::unix::fs::OpenOptionsExt;

use rustix::fs::{FlockOperation, flock};

use super::shell::Shell;
use super::sources::Sources;
use crate::driver::disk::files;
use crate::tools::host::file::Files;
use crate::tools::setup::broken::{self, CheckResults, ServerBefore};
use crate::tools::setup::facts::{CONFIG, Facts, UNPACKED};
use crate::tools::setup::survey;

/// The folder of the installed handlers and checks.
pub const INSTALLED: &str = "/etc/picored/";
/// The folder into which the embedded files are written, before the release is built from them.
const SOURCES: &str = "/etc/picored/.deploy/sources";
/// The file that is locked while a run begins.
const LOCK: &str = "/run/picored-install.lock";

/// The server on which `install` runs, with the shell that changes it.
pub struct LocalServer {
    pub shell: Shell,
    pub facts: Facts,
    /// The handlers and checks that come with picored, and that the installer will replace with their new versions. The
    /// list omits those that the operator has edited, because the installer keeps them.
    replaced: Vec<&'static str>,
}

impl LocalServer {
    /// Starts a shell that has the functions of these scripts in `scripts/lib`.
    pub fn start_shell(sources: Sources) -> Result<Shell, String> {
        let functions = sources.script(&["deploy-here", "relay-here", "undo-here"]);
        Shell::start(&functions).map_err(|error| format!("/bin/sh: {}", files::reason(&error)))
    }

    /// Starts the shell, begins a run, and collects the facts. Fails if another install or deploy is running.
    pub fn survey(sources: Sources) -> Result<Self, String> {
        let mut shell = Self::start_shell(sources)?;
        begin(&mut shell)?;

        let facts = survey::take(&shell.call(&["facts"])?, &Files::new());
        Ok(Self { shell, facts, replaced: Vec::new() })
    }

    /// Begins a run after the installed program was removed. The shell's functions then call the running program.
    pub fn begin_without_program(shell: &mut Shell) -> Result<(), String> {
        begin(shell)?;
        shell.call(&["borrow_program", &own_program()]).map(drop)
    }

    /// Collects the facts again, including those that depend on the `wanted` files.
    pub fn survey_for(&mut self, wanted: &Files) -> Result<Facts, String> {
        Ok(survey::take(&self.shell.call(&["facts"])?, wanted))
    }

    /// Lays out the running program and its handlers in [`UNPACKED`], for the tests and the installer. A package needs no
    /// unpacking.
    pub fn unpack(&mut self, sources: Sources) -> Result<(), String> {
        if self.facts.is_package {
            return Ok(());
        }

        sources.write(SOURCES.as_ref()).map_err(|error| format!("{INSTALLED}: {}", files::reason(&error)))?;
        // `unpack_own` prints the installed files that the operator has edited.
        let edited = self.shell.call(&["unpack_own", &own_program()])?;
        self.replaced = sources.programs().filter(|name| edited.lines().all(|kept| kept != *name)).collect();
        Ok(())
    }

    /// The apps whose checks already fail, according to the running daemon. Their failed tests do not stop the install.
    pub fn broken_apps(&self) -> Vec<String> {
        let checks = CheckResults::of(self.facts.status.as_ref());
        let own = ServerBefore { checks, ..ServerBefore::default() };
        // `excused` judges one server among all servers of a set-up. `install` knows only its own.
        Vec::from_iter(broken::excused(&own, core::slice::from_ref(&own)))
    }

    /// Writes each file as `PATH.new`.
    pub fn stage(&mut self, files: &Files) -> Result<(), String> {
        files.iter().try_for_each(|(path, text)| self.shell.stage("stage", path, text))
    }

    /// Stages the files, with one change in the configuration: its paths of handlers and checks lead to the newly
    /// unpacked ones. So the tests run the new versions.
    pub fn stage_for_tests(&mut self, mut files: Files) -> Result<(), String> {
        let text = files.entry(CONFIG.into()).or_default();
        for name in &self.replaced {
            // Some programs that write JSON escape each slash.
            let path = format!("\"{INSTALLED}{name}\"");
            for written in [path.replace('/', r"\/"), path] {
                *text = text.replace(&written, &format!("\"{UNPACKED}{name}\""));
            }
        }
        self.stage(&files)
    }
}

/// Begins a run, unless another one is under way. The lock makes sure that of two runs that begin together, the second sees
/// the first.
fn begin(shell: &mut Shell) -> Result<String, String> {
    let lock = OpenOptions::new().append(true).create(true).mode(0o600).open(LOCK);
    if let Ok(file) = &lock {
        let _ = flock(file, FlockOperation::LockExclusive);
    }

    let run = format!("install-{}", crate::driver::os::clock::unix_now().as_nanos());
    // The arguments are the run's ID, its name in messages, and that it fails if another run is under way.
    let begun = shell.call(&["begin", &run, "install", "give-way"]);
    let _ = fs::remove_file(LOCK);
    begun
}

/// A path by which other processes can read or execute the running program.
fn own_program() -> String {
    format!("/proc/{}/exe", std::process::id())
}
