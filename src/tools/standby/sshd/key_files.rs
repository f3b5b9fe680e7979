//! Finds out whether sshd reads the file in which picored puts the copy's key. `rules.rs` calls it.
//!
//! picored writes to root's `.ssh/authorized_keys`, but the setting `AuthorizedKeysFile` may name other files, such as
//! `/etc/ssh/keys/%u`.

use std::fs;
use std::path::{Path, PathBuf};

use super::patterns::matches;
use crate::tools::host::users;

/// The end of picored's lines in `authorized_keys`.
const KEY_COMMENT: &str = "picored-copy";

/// The files that this value of `AuthorizedKeysFile` names for root.
pub fn paths(setting: &str) -> Vec<PathBuf> {
    setting.split(' ').map(key_file).collect()
}

/// An entry of `AuthorizedKeysFile`, with its tokens replaced for root.
fn key_file(entry: &str) -> PathBuf {
    let home = users::find("root").map_or("/".into(), |root| root.home);
    let parts =
        entry.split("%%").map(|part| part.replace("%h", &home).replace("%u", "root").replace("%U", "0"));
    Path::new(&home).join(Vec::from_iter(parts).join("%"))
}

/// Whether `file` is the one that picored writes, or the operator has copied picored's line into it.
pub fn provides_key(file: &Path, ours: &Path) -> bool {
    matches(&file.to_string_lossy(), &ours.to_string_lossy())
        || real_path(file) == real_path(ours)
        || String::from_utf8_lossy(&fs::read(file).unwrap_or_default()).contains(KEY_COMMENT)
}

/// The path without links. Its end need not exist.
fn real_path(path: &Path) -> PathBuf {
    match (path.canonicalize(), path.parent().zip(path.file_name())) {
        (Ok(real), _) => real,
        (Err(_), Some((folder, name))) => real_path(folder).join(name),
        (Err(_), None) => path.into(),
    }
}
