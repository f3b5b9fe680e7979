//! Notes where picored appears in a web server's configuration, so that `uninstall` can name those files.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// How a file begins that picored has put among the operator's.
pub const HEADING: &str = "# picored has written this file";

#[derive(Clone, Default)]
pub struct Traces {
    /// The files through which the web server trusts the other servers.
    pub with_line: BTreeSet<PathBuf>,
    /// The files that picored has put among the operator's, and that do nothing without the line.
    pub written: BTreeSet<PathBuf>,
}

impl Traces {
    /// A file of picored's that the operator has added to counts as his.
    pub fn note(&mut self, path: &Path, text: &str) {
        if text.starts_with(HEADING) && text.lines().count() <= 2 {
            self.written.insert(path.into());
        } else if has_line(text) {
            self.with_line.insert(path.into());
        }
    }
}

/// Whether the text names a file in one of picored's folders.
pub fn has_line(text: &str) -> bool {
    let mut settings = text.lines().filter(|line| !is_comment(line));
    settings.any(|line| line.contains("/picored-web/") || line.contains("/picored-acme/"))
}

pub fn is_comment(line: &str) -> bool {
    line.trim_start().starts_with('#')
}
