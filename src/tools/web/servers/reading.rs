//! Reads the files of one configuration within limits, and remembers what it could not read.
//!
//! The configuration is a web server's, on the host or in a container (its *place*). *Traces* are the files that mention
//! picored.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use super::traces::Traces;
use crate::tools::host::place::{Place, is_missing, is_pattern};
use crate::tools::web::facts::flaw::Flaw;

/// The most files that are read for one configuration.
const FILES_MAX: usize = 20_000;
/// The most bytes that are read for one configuration.
const BYTES_MAX: usize = 32 << 20;

/// The state of reading one web server's configuration.
pub struct ConfigReading {
    /// The host or the container in which the files are.
    pub place: Place,
    /// The reason why a part of the configuration could not be read, if that is so. It is `Unreadable` if only
    /// permissions were missing, and `Unknown` for any other reason.
    pub gap: Option<Flaw>,
    /// The files that were read so far and that mention picored.
    pub traces: Traces,
    /// The number of files that were read so far.
    files: usize,
    /// The total size of those files.
    bytes: usize,
}

impl ConfigReading {
    pub fn new(place: &Place) -> Self {
        Self { place: place.clone(), gap: None, traces: Traces::default(), files: 0, bytes: 0 }
    }

    /// The files that match the pattern, with their texts. If a path without wildcards is missing, that is recorded in
    /// [`Self::gap`].
    pub fn files(&mut self, pattern: &Path) -> Vec<(PathBuf, String)> {
        self.read(pattern, is_pattern(pattern.as_os_str()))
    }

    /// Like [`Self::files`], but a path without wildcards may be missing too.
    pub fn optional_files(&mut self, pattern: &Path) -> Vec<(PathBuf, String)> {
        self.read(pattern, true)
    }

    /// Records that a part of the configuration stays unknown.
    pub fn give_up(&mut self) {
        self.gap = Some(Flaw::Unknown);
    }

    /// Reads the files that match. With `is_optional`, a path that is missing or is a folder is silently skipped.
    fn read(&mut self, pattern: &Path, is_optional: bool) -> Vec<(PathBuf, String)> {
        // A path with a variable such as `{$DIR}` cannot be resolved, and nor can a relative one. Only the web server
        // knows its variables, and the folder in which it was started.
        let has_variable = pattern.to_string_lossy().contains('{');
        if has_variable || pattern.is_relative() || self.is_exhausted() {
            self.give_up();
            return Vec::new();
        }

        let mut files = Vec::new();
        for path in self.place.matching(pattern).inspect_err(|error| self.note(error)).unwrap_or_default() {
            self.files += 1;
            match self.place.text(&path) {
                Ok(text) => {
                    self.bytes += text.len();
                    self.traces.note(&path, &text);
                    files.push((path, text));
                }
                Err(error)
                    if is_optional && (is_missing(&error) || error.kind() == ErrorKind::IsADirectory) => {}
                Err(error) => self.note(&error),
            }
            if self.is_exhausted() {
                self.give_up();
                break;
            }
        }
        files
    }

    /// Whether [`FILES_MAX`] or [`BYTES_MAX`] is exceeded.
    fn is_exhausted(&self) -> bool {
        self.files > FILES_MAX || self.bytes > BYTES_MAX
    }

    /// Records a failed read in [`Self::gap`].
    fn note(&mut self, error: &io::Error) {
        if error.kind() == ErrorKind::PermissionDenied {
            self.gap = self.gap.or(Some(Flaw::Unreadable));
        } else {
            self.give_up();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Apache's `-d` and `ServerRoot` may be relative.
    #[test]
    fn a_relative_path_is_a_gap_and_is_not_read_from_the_current_folder() {
        assert!(Path::new("Cargo.toml").exists());
        let mut reading = ConfigReading::new(&Place::Host);
        assert!(reading.files("Cargo.toml".as_ref()).is_empty() && reading.gap.is_some());
    }
}
