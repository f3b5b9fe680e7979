//! The file in which the daemon keeps its state across restarts. `reading` loads it at start-up, and `writing` replaces it.
//!
//! A file that cannot be used is never just overwritten. These files may lie beside the state file `NAME`:
//!
//! | File | Content |
//! | --- | --- |
//! | `NAME.previous` | The state before the last write. It is the fallback. |
//! | `NAME.damaged` | A file whose content was invalid. |
//! | `NAME.unread` | A file that an I/O error or a hung disk kept from being read. It may be intact. |

mod reading;
mod writing;

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::files::{read_bounded, reason};
use super::paths::folder;
use crate::limits::STATE_FILE_MAX;
pub use reading::LoadedState;

/// The kernel's limit on nested links.
const LINKS_MAX: usize = 40;
/// The pause before a failed read is tried again.
const READ_PAUSE: Duration = Duration::from_millis(200);

/// Where the state is kept.
#[derive(Debug)]
pub struct StateFile {
    path: PathBuf,
    /// The file could not be read but may be intact, so it must not be overwritten.
    unread: bool,
    /// Whether the last write had a warning. A warning of the next write is then not logged, so that it does not
    /// repeat.
    had_warning: bool,
    operations: FileOperations,
}

impl StateFile {
    pub fn new(path: PathBuf) -> Self {
        Self { path, unread: false, had_warning: false, operations: REAL_OPERATIONS }
    }

    /// Describes a state file whose disk hangs. It will not be read, and the first write keeps it as `NAME.unread`.
    pub fn hanging(path: PathBuf) -> Self {
        Self { unread: true, ..Self::new(path) }
    }

    /// Describes the state file for the child process that writes it. `unread` is the daemon's [`Self::is_unread`].
    ///
    /// The child prints an empty line as soon as it has replaced the file, before the slow sync of the directory. If it
    /// is killed during that sync, the line tells the daemon that the state was written.
    pub fn found(path: PathBuf, unread: bool) -> Self {
        let sync_folder = |folder: &Path| {
            let _ = io::stdout().write_all(b"\n");
            (REAL_OPERATIONS.sync_folder)(folder)
        };
        Self { unread, operations: FileOperations { sync_folder, ..REAL_OPERATIONS }, ..Self::new(path) }
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns an error message if the path exists and is not a regular file.
    pub fn problem(&self) -> Option<String> {
        // Do not touch the disk, which may hang.
        if self.unread {
            return None;
        }
        let path = resolve_links(&self.path).ok()?;
        check_file_type(&path).err().map(|error| format!("state: {}: {}", path.display(), reason(&error)))
    }

    /// Whether the existing file could not be read, so that the next write must keep it as `NAME.unread`.
    pub fn is_unread(&self) -> bool {
        self.unread
    }
}

/// File operations that tests replace to inject failures.
#[derive(Clone, Copy, Debug)]
struct FileOperations {
    read: fn(&Path) -> io::Result<String>,
    /// The pause before a failed read is tried again.
    pause: Duration,
    link: fn(&Path, &Path) -> io::Result<()>,
    copy: fn(&Path, &Path) -> io::Result<()>,
    sync_folder: fn(&Path) -> io::Result<()>,
}

const REAL_OPERATIONS: FileOperations = FileOperations {
    read: |path| Ok(read_bounded(path, STATE_FILE_MAX)?.0),
    pause: READ_PAUSE,
    link: |old, new| fs::hard_link(old, new),
    copy: |old, new| fs::copy(old, new).and_then(|_| File::open(new)?.sync_all()),
    sync_folder: |folder| File::open(folder)?.sync_all(),
};

/// Resolves links. Unlike `canonicalize`, this also works if the target does not exist.
fn resolve_links(path: &Path) -> io::Result<PathBuf> {
    let mut path = path.to_owned();
    for _ in 0..LINKS_MAX {
        match fs::read_link(&path) {
            Ok(next) => path = folder(&path).join(next),
            Err(_) => return Ok(path), // not a link, or missing
        }
    }
    Err(io::Error::other("too many levels of symbolic links"))
}

/// Fails for a directory, a device, a socket or a pipe.
fn check_file_type(path: &Path) -> io::Result<()> {
    if fs::metadata(path).is_ok_and(|found| !found.is_file()) {
        return Err(io::Error::other("not a regular file; name a regular file or a new path"));
    }
    Ok(())
}

#[cfg(test)]
mod tests;
