//! Notes where picored appears in a web server's configuration, so that `uninstall` can name those files.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// The text by which picored's line is recognized. The folder is usually /etc/picored-web. But it lies beside picored's
/// configuration file, which need not be in /etc.
pub const LINE: &str = "/picored-web/";
/// The start of each file that picored puts among the operator's files.
pub const HEADING: &str = "# picored has written this file";
/// Caddy's placeholder for the visitor's address.
const VISITOR: &str = "{picored_visitor}";
/// nginx's location that hands a request over.
pub const NAMED_LOCATION: &str = "@picored";

/// The files of one web server's configuration that refer to picored.
#[derive(Clone, Default)]
pub struct Traces {
    /// The files that have picored's line.
    pub with_line: BTreeSet<PathBuf>,
    /// The files that use [`VISITOR`], which has a value only with the line.
    pub with_visitor: BTreeSet<PathBuf>,
    /// The files that use [`NAMED_LOCATION`], which exists only with the line.
    pub with_named_location: BTreeSet<PathBuf>,
    /// The files that picored has put among the operator's, and that do nothing without the line.
    pub written: BTreeSet<PathBuf>,
}

impl Traces {
    /// Records how one file refers to picored.
    pub fn note(&mut self, path: &Path, text: &str) {
        // picored writes only its heading and one line. If the file is longer, the operator has added to it, and it
        // counts as his.
        if text.starts_with(HEADING) && text.lines().count() <= 2 {
            self.written.insert(path.into());
        } else if has_line(text) {
            self.with_line.insert(path.into());
        }
        // The rest concerns only the operator's files.
        if is_picoreds(&path.to_string_lossy()) {
            return;
        }
        if mentions(text, VISITOR) {
            self.with_visitor.insert(path.into());
        }
        if mentions(text, NAMED_LOCATION) {
            self.with_named_location.insert(path.into());
        }
    }

    /// The sentences that say what must be deleted together with the line. The text is empty, or begins with a space.
    pub fn advice(&self) -> String {
        let dependents = [
            (&self.with_visitor, VISITOR, "your application gets that text as the visitor's address"),
            (&self.with_named_location, NAMED_LOCATION, "visitors get a 500 when your application fails"),
        ];
        let mut advice = String::new();
        for (paths, word, harm) in dependents.into_iter().filter(|(paths, ..)| !paths.is_empty()) {
            let files = Vec::from_iter(paths.iter().map(|path| path.display().to_string())).join(", ");
            advice +=
                &format!(" Before the reload, also delete each line with {word} in {files}, or {harm}.");
        }
        advice
    }
}

/// Whether the path is that of a file in one of picored's own folders.
pub fn is_picoreds(path: &str) -> bool {
    path.contains(LINE) || path.starts_with("/etc/picored")
}

/// Whether the text names a file in one of picored's folders.
pub fn has_line(text: &str) -> bool {
    mentions(text, LINE) || mentions(text, "/picored-acme/")
}

/// Whether the word occurs in a line that is not a comment.
fn mentions(text: &str, word: &str) -> bool {
    text.lines().any(|line| line.contains(word) && !is_comment(line))
}

fn is_comment(line: &str) -> bool {
    line.trim_start().starts_with('#')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_advice_names_only_the_operators_files_that_use_the_placeholder() {
        let mut traces = Traces::default();
        traces.note("/etc/picored-web/Caddyfile".as_ref(), "header_up A {picored_visitor}");
        traces.note("/etc/caddy/old".as_ref(), "# header_up A {picored_visitor}");
        assert_eq!(traces.advice(), "");

        traces.note("/etc/caddy/snippet".as_ref(), "header_up A {picored_visitor}");
        assert!(traces.advice().contains("{picored_visitor} in /etc/caddy/snippet, or"));
    }
}
