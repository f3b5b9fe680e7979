//! Chooses the configuration file that `install` starts from.
//!
//! That is the file on the command line, or else the installed one, or else the one in the *setup folder*, where an earlier
//! `install` has saved the operator's answers. If there is none, `install` asks its questions.

use std::path::{Path, PathBuf};

use super::InstallOptions;
use crate::tools::host::terminal::{self, say};
use crate::tools::setup::facts::CONFIG;
use crate::tools::setup::install::setup_folder;

/// The path of the file to install. `None` if there is no file, and the operator can be asked.
pub fn find(options: &InstallOptions) -> Result<Option<PathBuf>, String> {
    if let Some(named) = &options.file {
        let path = if named.is_dir() { named.join("picored.json") } else { named.clone() };
        if path.canonicalize().is_ok_and(|real| real == Path::new(&format!("{CONFIG}.new"))) {
            return Err(format!("install needs the name {CONFIG}.new for itself; rename that file"));
        }
        return Ok(Some(path));
    }
    if Path::new(CONFIG).exists() && !prefers_setup_folder(options) {
        return Ok(Some(CONFIG.into()));
    }
    if setup_folder::exists()? {
        say(&format!(
            "The folder {} has your answers and secrets. Delete it here once all servers are running.",
            setup_folder::FOLDER
        ));
        // The folder has secrets, so make sure that only its owner can read it.
        setup_folder::protect();
        return Ok(Some(setup_folder::file()));
    }
    if !terminal::exists() {
        return Err(
            "there is no file to install, and no terminal for the questions. Use `ssh -t`, or name a file"
                .into(),
        );
    }
    Ok(None)
}

/// Whether to install from the setup folder although a file is installed. The operator is asked if the folder is the
/// newer one, because it may then have corrected answers, or have come from another server.
fn prefers_setup_folder(options: &InstallOptions) -> bool {
    if !setup_folder::is_newer_than(CONFIG) {
        return false;
    }
    say(&format!(
        "The folder {0} is newer than {CONFIG}. To apply it, run `picored install {0}`.",
        setup_folder::FOLDER
    ));
    options.is_interactive() && terminal::confirm("Apply it now?").is_ok()
}

/// The message for a `fault` of the file at `path`. For the installed file it adds a warning, because `install` cannot take
/// the operator's edit back.
pub fn fault_message(path: &Path, fault: &str) -> String {
    if path != Path::new(CONFIG) {
        return fault.into();
    }
    format!(
        "{fault}\nThese are the live files. If your edit is the cause, undo it now, or the next failover may fail."
    )
}
