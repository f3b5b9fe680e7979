//! Puts the staged files for the web servers into effect, and reloads those servers.
//!
//! Each `PATH.new` replaces `PATH`, and the old file is kept as `PATH.old` until the reloads have succeeded. So if a web server
//! refuses the new files, the old ones can come back.

use std::io::Write;
use std::path::Path;
use std::{fs, io};

use super::{AppliedUpdate, WebUpdate};
use crate::driver::disk::files::reason;
use crate::tools::host::file::Files;
use crate::tools::web::facts::FOLDER;
use crate::tools::web::facts::plan::HandOverPlan;
use crate::tools::web::peers;
use crate::tools::web::render::relay;
use crate::tools::web::servers::command;

impl WebUpdate {
    /// Stages the files that change. After an error, none is left.
    pub fn stage(&self, files: &Files) -> Result<(), String> {
        let staged = self.paths.iter().try_for_each(|path| {
            stage(path, &files[path]).map_err(|error| format!("cannot write {path}: {}", reason(&error)))
        });
        if staged.is_err() {
            for path in &self.paths {
                let _ = fs::remove_file(format!("{path}.new"));
            }
        }
        staged
    }

    /// Puts the staged files into effect. If a web server refuses them, the old ones come back.
    pub fn apply(&self) -> AppliedUpdate {
        let mut notes = Vec::new();
        let failure = replace_and_reload(self, &mut notes).err();

        // After a failure, put the old files back. In any case, leave no backup behind.
        for path in &self.paths {
            if failure.is_some() {
                // A file that this update has created has no backup. It stays, because a web server may include it
                // already.
                let _ = fs::rename(backup_of(path), path);
            }
            let _ = fs::remove_file(backup_of(path));
        }
        // The pools file is always new. It is the file that makes nginx keep its connections to the other servers open.
        if failure.is_some()
            && let Some(file) = &self.pools_file
        {
            let _ = fs::remove_file(file);
        }

        // If the relay's files have changed, clean up both folders that may have a test token.
        if self.changes(relay::FOLDER) {
            for folder in [format!("{}/webroot", relay::FOLDER), format!("{FOLDER}/tokens")] {
                remove_other_tokens(folder.as_ref(), &self.token);
            }
        }
        AppliedUpdate { notes, failure }
    }
}

/// Replaces all files, and then reloads the web servers. It stops at the first failure, and takes nothing back. Remarks
/// for the operator are added to `notes`.
fn replace_and_reload(update: &WebUpdate, notes: &mut Vec<String>) -> Result<(), String> {
    // An interrupted run may have left backups, which must not come back after a failure.
    for path in &update.paths {
        let _ = fs::remove_file(backup_of(path));
    }
    let former = HandOverPlan::installed();
    for path in &update.paths {
        replace(path).map_err(|error| format!("cannot write {path}: {}", reason(&error)))?;
    }
    // The new files must find their marks from the first request on.
    if former.is_some() && update.reloads.is_empty() {
        peers::refresh_for_set_up()?;
    } else {
        peers::write_for_set_up()?;
    }
    peers::grant_first_writes(former.as_ref())?;
    if update.is_test_only {
        return command::test(&update.reloads);
    }

    if let Some(file) = &update.pools_file
        && let Err(why) = command::add_pools(file)
    {
        notes.push(format!("Note: {why}"));
    }

    for name in &update.reloads {
        match command::reload(name) {
            Ok(note) => notes.extend(note),
            Err(why) => {
                return Err(format!("{name} was not reloaded, and keeps its old files: {}", why.trim_end()));
            }
        }
    }
    Ok(())
}

/// Writes `PATH.new`. It is synced, because the web server would not start with half a file after a power cut.
fn stage(path: &str, text: &str) -> io::Result<()> {
    Path::new(path).parent().map(fs::create_dir_all).transpose()?;
    let mut file = fs::File::create(format!("{path}.new"))?;
    file.write_all(text.as_bytes())?;
    file.sync_all()
}

/// Puts `PATH.new` in place, and keeps the old file as `PATH.old`. That backup is a hard link if possible, which needs
/// no room.
fn replace(path: &str) -> io::Result<()> {
    if Path::new(path).exists() && fs::hard_link(path, backup_of(path)).is_err() {
        let copied = fs::copy(path, backup_of(path));
        // Delete an incomplete copy, so that it is never restored.
        copied.inspect_err(|_| drop(fs::remove_file(backup_of(path))))?;
    }
    fs::rename(format!("{path}.new"), path)
}

fn backup_of(path: &str) -> String {
    format!("{path}.old")
}

/// Deletes the test tokens of other servers, in the folder and below it.
///
/// Each server has a *token*, a file that it requests from the others to test their relay. If this folder was copied
/// from another server, it has that server's token. That server's test would then pass here without any relay.
fn remove_other_tokens(folder: &Path, own_token: &str) {
    for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
        let (name, Ok(kind)) = (entry.file_name(), entry.file_type()) else { continue };
        if kind.is_dir() {
            remove_other_tokens(&entry.path(), own_token);
        } else if kind.is_file() && name.to_string_lossy().starts_with("picored-") && name != own_token {
            let _ = fs::remove_file(entry.path());
        }
    }
}
