//! Writes the status page's fixed files: `index.html`, and the script, the style sheet and the icon that it loads. They
//! are built into the program, so they always fit the data in `status.json`, however picored was installed.

use std::fs;
use std::io::Write;
use std::path::Path;

use crate::tools::history_files::{Access, head, replace};

/// The text by which picored recognizes these files as its own. Every version has it near the start of each. It is
/// unrelated to the marks of the hand-over.
pub const MARK: &str = "picored's status page";

const INDEX: &[u8] = include_bytes!("../../../../etc/status/index.html");
const SCRIPT: &[u8] = include_bytes!("../../../../etc/status/picored.js");
const STYLE: &[u8] = include_bytes!("../../../../etc/status/picored.css");
const ICON: &[u8] = include_bytes!("../../../../etc/status/picored.svg");

/// Writes the files that `index.html` loads.
pub fn update(folder: &Path) -> Result<(), String> {
    for (name, content) in [("picored.js", SCRIPT), ("picored.css", STYLE), ("picored.svg", ICON)] {
        let path = folder.join(name);
        if !is_foreign(&path, MARK) && fs::read(&path).unwrap_or_default() != content {
            write(&path, content)?;
        }
    }
    Ok(())
}

/// Writes `index.html`, unless it exists: it may have the operator's edits.
pub fn create_index(path: &Path) -> Result<(), String> {
    if has_content(path) { Ok(()) } else { write(path, INDEX) }
}

/// Whether somebody else has written this file: it is not empty, and its first bytes lack picored's `signature`.
pub fn is_foreign(path: &Path, signature: &str) -> bool {
    has_content(path) && !head(path).contains(signature)
}

/// Whether the file exists and is not empty. A power cut can leave a new file empty.
fn has_content(path: &Path) -> bool {
    path.metadata().is_ok_and(|metadata| metadata.len() > 0)
}

/// Replaces the file with one that everybody may read.
fn write(path: &Path, content: &[u8]) -> Result<(), String> {
    replace(path, Access::Public, |out| out.write_all(content))
}
