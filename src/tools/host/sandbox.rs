//! Gives picored's service under systemd the rights that an optional feature needs.

use std::fs;
use std::path::Path;
use std::process::Command;

const FOLDER: &str = "/etc/systemd/system/picored.service.d";

/// Writes a drop-in, and restarts picored. It does nothing if the drop-in exists, or under another supervisor.
pub fn widen(name: &str, text: &str) -> Result<(), String> {
    let path = Path::new(FOLDER).join(name);
    if path.exists() || systemctl(&["is-active", "picored"]).is_err() {
        return Ok(());
    }

    let new = path.with_extension("new");
    let written = fs::create_dir_all(FOLDER)
        .and_then(|()| fs::write(&new, text))
        .and_then(|()| fs::rename(&new, &path));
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
    let done = Command::new("systemctl")
        .args(words)
        .current_dir("/")
        .output()
        .map_err(|error| format!("systemctl: {error}"))?;
    if done.status.success() { Ok(()) } else { Err(String::from_utf8_lossy(&done.stderr).trim_end().into()) }
}
