//! Finds the files that a shell script sources, so that their permissions can be checked too.
//!
//! The script is not parsed. Any word that ends in `.sh` counts if a file of that name lies beside the script. For
//! example, `lib=${0%/*}/dns-api-2.sh` yields `dns-api-2.sh`.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use super::reading::read_bounded;

/// The size of the longest script that is searched for the files that it sources.
pub(super) const SCRIPT_MAX: usize = 64 * 1024;

/// Returns the `.sh` files that a script mentions, directly or through another such file. A file is looked for in the
/// folder of the script that mentions it. If that script is a symbolic link, the folder of the link's target is
/// searched too.
pub(super) fn sourced_files(script: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    add_mentioned(script, &mut found);
    let mut searched = 0;
    while let Some(next) = found.get(searched).cloned() {
        add_mentioned(&next, &mut found);
        searched += 1;
    }
    found
}

/// Adds to `found` the existing `.sh` files that a script mentions.
fn add_mentioned(script: &Path, found: &mut Vec<PathBuf>) {
    let text = read_bounded(script, SCRIPT_MAX).map(|(text, _)| text).unwrap_or_default();
    if !text.starts_with("#!") {
        return;
    }
    let link_target = if script.is_symlink() { fs::canonicalize(script).ok() } else { None };
    for name in text.split(|c| !is_in_file_name(c)).filter(|word| word.ends_with(".sh")) {
        for path in [script].into_iter().chain(link_target.as_deref()).map(|file| file.with_file_name(name)) {
            if !found.contains(&path) && path.is_file() {
                found.push(path);
            }
        }
    }
}

fn is_in_file_name(c: char) -> bool {
    c.is_ascii_alphanumeric() || "._-".contains(c)
}

/// Returns the words in a script and in the files that it sources. They include the variables that it uses.
pub fn words_of(script: &Path) -> BTreeSet<String> {
    let mut words = BTreeSet::new();
    for part in [script.to_owned()].into_iter().chain(sourced_files(script)) {
        let text = read_bounded(&part, SCRIPT_MAX).map(|(text, _)| text).unwrap_or_default();
        let all =
            text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_').filter(|word| !word.is_empty());
        words.extend(all.map(str::to_owned));
    }
    words
}
