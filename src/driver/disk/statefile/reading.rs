//! Reads the state file when the daemon starts.
//!
//! No failure here stops the start. If the file cannot be used, the previous state is tried, and then the daemon starts
//! without a state. Each of these fallbacks adds a warning for the log.

use std::path::Path;
use std::{fs, io};

use super::{StateFile, resolve_links};
use crate::agent::state::Saved;
use crate::driver::disk::files::reason;
use crate::driver::disk::paths::{beside, folder, temp_path};

/// How many times a read is tried if it fails with an I/O error.
const READS_MAX: u32 = 5;

/// The result of reading the state file at start-up.
#[derive(Debug, Default)]
pub struct LoadedState {
    /// `None` if there is no usable state.
    pub saved: Option<Saved>,
    pub warnings: Vec<String>,
}

/// Parses a state file, possibly in another process.
type Parse<'a> = &'a dyn Fn(&str) -> Result<Saved, String>;

enum ReadError {
    /// The content is invalid.
    Damaged(String),
    /// An I/O error occurred. The content may be intact.
    Unread(String),
}

impl StateFile {
    /// Reads the state file `NAME`, falling back to `NAME.previous`. A damaged file is renamed to `NAME.damaged`. An
    /// unreadable file is left in place, and the first write keeps it as `NAME.unread`. If the path is a link, these
    /// files are beside its target.
    pub fn read(&mut self, parse: Parse<'_>) -> LoadedState {
        let mut found = LoadedState::default();
        // The disk is already known to hang.
        if self.unread {
            return found;
        }
        let path = match resolve_links(&self.path) {
            Ok(path) => path,
            Err(error) => {
                let path = self.path.display();
                found.warnings.push(format!("{path}: {}; starting without saved state", reason(&error)));
                return found;
            }
        };
        remove_temp_files(&path);

        let is_link = path != self.path;
        if is_link && matches!(folder(&path).try_exists(), Ok(false)) {
            // The disk may be mounted later, and its state must not be overwritten then.
            self.unread = true;
            found.warnings.push(format!(
                "{}: the link points into a missing directory; starting without saved state. A state file \
                 that appears there later is renamed to {}",
                path.display(),
                beside(&path, "unread").display()
            ));
            return found;
        }

        self.read_current(&path, parse, &mut found);
        if found.saved.is_none() {
            self.read_previous(&beside(&path, "previous"), parse, &mut found);
        }
        found
    }

    /// Reads the state file itself into `found`. If it is damaged or unreadable, adds a warning instead.
    fn read_current(&mut self, path: &Path, parse: Parse<'_>, found: &mut LoadedState) {
        match self.read_one(path, parse) {
            Ok(saved) => found.saved = saved,
            Err(ReadError::Damaged(why)) => {
                let damaged = beside(path, "damaged");
                let kept = match fs::rename(path, &damaged) {
                    Ok(()) => format!("it was set aside as {}", damaged.display()),
                    Err(error) => format!("it could not be set aside: {}", reason(&error)),
                };
                found.warnings.push(format!("{}: {why}; {kept}", path.display()));
            }
            Err(ReadError::Unread(why)) => {
                self.unread = true;
                let kept = beside(path, "unread");
                found.warnings.push(format!(
                    "{}: cannot be read: {why}; it will be renamed to {} when the state is next saved",
                    path.display(),
                    kept.display()
                ));
            }
        }
    }

    /// Reads the fallback `NAME.previous` into `found`, and adds a warning that says how the daemon starts.
    fn read_previous(&self, previous: &Path, parse: Parse<'_>, found: &mut LoadedState) {
        match self.read_one(previous, parse) {
            Ok(Some(saved)) => {
                found.saved = Some(saved);
                found.warnings.push(format!("the previous state is used instead, {}", previous.display()));
            }
            // Neither file exists, as at the first start.
            Ok(None) if found.warnings.is_empty() => {}
            Ok(None) => found.warnings.push("there is no previous state; starting without one".into()),
            Err(ReadError::Damaged(why) | ReadError::Unread(why)) => {
                found.warnings.push(format!("{}: {why}; starting without saved state", previous.display()));
            }
        }
    }

    /// Reads and parses one file, retrying after I/O errors. Returns `None` if it does not exist.
    fn read_one(&self, path: &Path, parse: Parse<'_>) -> Result<Option<Saved>, ReadError> {
        let mut reads = 0;
        loop {
            reads += 1;
            match (self.operations.read)(path) {
                Ok(text) => return parse(&text).map(Some).map_err(ReadError::Damaged),
                Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
                // An error without an OS code is our own: the file is too long, or is not UTF-8 text.
                Err(error) if error.raw_os_error().is_none() => {
                    return Err(ReadError::Damaged(reason(&error)));
                }
                Err(error) if reads >= READS_MAX => return Err(ReadError::Unread(reason(&error))),
                // A lack of memory or descriptors may be temporary.
                Err(_) => std::thread::sleep(self.operations.pause),
            }
        }
    }
}

/// Removes the temporary files of interrupted writes. The daemon has the lock, so no other process uses them.
fn remove_temp_files(path: &Path) {
    let _ = fs::remove_file(temp_path(path));
    for suffix in ["previous", "unread"] {
        let _ = fs::remove_file(temp_path(&beside(path, suffix)));
    }
}
