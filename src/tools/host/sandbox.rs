//! Gives picored's service under systemd the rights that an optional feature needs.
//!
//! A *drop-in* is a file that adds settings to a systemd service. Each feature has its own.

use std::fs;
use std::path::Path;
use std::process::Command;

use super::file::{Access, Replacement};
use super::program;

const FOLDER: &str = "/etc/systemd/system/picored.service.d";

/// Writes `text` as the drop-in `name`, and restarts picored. It does nothing if that drop-in has the text, or if systemd is
/// not running picored.
pub fn widen(name: &str, text: &str) -> Result<(), String> {
    let path = Path::new(FOLDER).join(name);
    if fs::read_to_string(&path).is_ok_and(|old| old == text) || systemctl(&["is-active", "picored"]).is_err()
    {
        return Ok(());
    }

    let written = fs::create_dir_all(FOLDER)
        .and_then(|()| Replacement::of(&path, Access::Public).write(text.as_bytes()));
    written.map_err(|error| format!("cannot write {}: {error}", path.display()))?;
    systemctl(&["daemon-reload"])?;
    systemctl(&["restart", "picored"])
}

/// Removes a drop-in. picored keeps its rights until its next start.
pub fn narrow(name: &str) {
    if fs::remove_file(Path::new(FOLDER).join(name)).is_ok() {
        let _ = fs::remove_dir(FOLDER);
        let _ = systemctl(&["daemon-reload"]);
    }
}

fn systemctl(words: &[&str]) -> Result<(), String> {
    program::all_output(Command::new("systemctl").args(words).current_dir("/"), "").map(drop)
}
