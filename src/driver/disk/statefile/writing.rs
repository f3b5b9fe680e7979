//! Replaces the state file atomically. While the event loop runs, a child process does this.
//!
//! The new state goes to a temporary file, which is synced. The old file gets a second name, usually `NAME.previous`.
//! Then the temporary file is renamed to `NAME`. So a complete state file exists at every moment.

use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use super::{StateFile, check_file_type, resolve_links};
use crate::driver::disk::files::reason;
use crate::driver::disk::paths::{beside, folder, give_to_owner, make_folder, remove, temp_path};
use crate::limits::STATE_FILE_MAX;

impl StateFile {
    /// Replaces the file atomically, even across a power cut, and keeps the old one as `NAME.previous`. Follows links.
    ///
    /// Returns a warning if the backup or the directory sync failed, unless the last write had a warning too.
    pub fn write(&mut self, text: &str) -> Result<Option<String>, String> {
        let file = resolve_links(&self.path).map_err(|error| error_at(&self.path, &error))?;
        check_file_type(&file).map_err(|error| error_at(&file, &error))?;
        // Recreate the directory if it was removed. Do not if the path is a link, because that may point to a disk that
        // is not mounted.
        if file == self.path {
            make_folder(folder(&file)).map_err(|error| error_at(&file, &error))?;
        }

        let new = temp_path(&file);
        let warnings = self.replace(&file, &new, text).map_err(|error| {
            let _ = fs::remove_file(&new);
            error_at(&file, &error)
        })?;

        if warnings.is_empty() {
            return Ok(self.written(None));
        }
        Ok(self.written(Some(format!("{}: written, but {}", file.display(), warnings.join("; ")))))
    }

    /// Records a successful write, which a child may have made. Returns `warning` for the log, or `None` if the last
    /// write had a warning too.
    pub fn written(&mut self, warning: Option<String>) -> Option<String> {
        self.unread = false;
        let had_warning = core::mem::replace(&mut self.had_warning, warning.is_some());
        if had_warning { None } else { warning }
    }

    /// Writes `text` to the temporary file `new`, and renames that to `path`. Returns warnings about the optional steps
    /// that failed.
    fn replace(&mut self, path: &Path, new: &Path, text: &str) -> io::Result<Vec<String>> {
        if text.len() > STATE_FILE_MAX {
            return Err(io::Error::other(format!("would be longer than {STATE_FILE_MAX} bytes")));
        }
        remove(new)?;
        let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(new)?;
        give_to_owner(&file, path);
        file.write_all(text.as_bytes())?;
        file.sync_all()?;

        let mut warnings = Vec::new();
        // Give the old file a second name. If it could not be read at start-up, it may hold a state that exists nowhere
        // else, so failing to keep it fails the write.
        if self.unread {
            self.keep_unread(path)?;
        } else if let Err(error) = self.keep_as(path, &beside(path, "previous")) {
            warnings.push(format!("the previous state could not be kept: {}", reason(&error)));
        }

        fs::rename(new, path)?;
        // Make the rename durable. Not every file system supports this.
        if let Err(error) = (self.operations.sync_folder)(folder(path)) {
            warnings.push(format!("its directory could not be synced to the disk: {}", reason(&error)));
        }
        Ok(warnings)
    }

    /// Atomically replaces `kept_as` with a hard link to `path`, or with a copy if the file system has no links.
    fn keep_as(&self, path: &Path, kept_as: &Path) -> io::Result<()> {
        let temporary = temp_path(kept_as);
        remove(&temporary)?;
        let kept =
            (self.operations.link)(path, &temporary).or_else(|_| (self.operations.copy)(path, &temporary));
        let kept = match kept {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()), // nothing to keep yet
            other => other.and_then(|()| fs::rename(&temporary, kept_as)),
        };
        // The temporary file remains after a failed copy, or if both names already were the same file.
        let removed = remove(&temporary);
        kept.and(removed)
    }

    /// Keeps a state file that could not be read as `NAME.unread`. `NAME.previous` stays, because that is the last
    /// state known to be good.
    pub(super) fn keep_unread(&self, path: &Path) -> io::Result<()> {
        let unread = beside(path, "unread");
        // An unreadable file cannot be copied, so without hard links it must be renamed.
        self.keep_as(path, &unread).or_else(|_| fs::rename(path, &unread))
    }
}

fn error_at(path: &Path, error: &io::Error) -> String {
    format!("{}: {}", path.display(), reason(error))
}
