//! The changes to the operator's own configuration files that a web server's adapter proposes.
//!
//! All are about *picored's line*, the `include` that loads picored's files. [`LineAdvice`] and [`Changes`] are printed for the
//! operator to follow. [`SiteEdit`] and [`LineRemoval`] are changes that picored can make itself.

use std::collections::BTreeSet;
use std::path::PathBuf;

/// The advice on how a web server includes picored's file.
pub struct LineAdvice {
    /// The line for the hand-over and the relay, and where to put it.
    pub advice: &'static str,
    /// The line for an operator who wants only the relay.
    pub relay_alone: &'static str,
}

/// The changes that the operator's own files still need.
#[derive(Default)]
pub struct Changes {
    /// The exact changes, as the lines of a diff. They add picored's line wherever that is missing.
    pub diff: Vec<String>,
    /// The changes that can only be described in words. A note may come several times.
    pub notes: Vec<String>,
}

impl Changes {
    /// The lines to print: the diff, and then each note once.
    pub fn text(self) -> Vec<String> {
        let notes = BTreeSet::from_iter(self.notes).into_iter().map(|note| format!("Note: {note}."));
        self.diff.into_iter().chain(notes).collect()
    }
}

/// One of the operator's files, before and after picored's line is added or removed.
pub struct SiteEdit {
    /// The name of the web server's process, such as `nginx`.
    pub web_server: String,
    /// The file's path with all links resolved, so that a link in `sites-enabled` stays a link.
    pub path: PathBuf,
    /// The file's present text.
    pub before: String,
    /// The file's text after the edit.
    pub after: String,
    /// The change as it is shown to the operator.
    pub diff: String,
    /// The reason why the line must not be added yet, if there is one.
    pub obstacle: Option<&'static str>,
}

/// The changes that take picored's line out of one web server.
pub struct LineRemoval {
    /// The name of the web server's process.
    pub web_server: String,
    /// The operator's files without the line.
    pub edits: Vec<SiteEdit>,
    /// The files that picored has written, and that are of no use without the line.
    pub deletions: Vec<PathBuf>,
}
