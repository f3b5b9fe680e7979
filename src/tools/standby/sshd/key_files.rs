//! Finds out whether sshd reads the file in which picored puts the copy's key. `rules.rs` calls it.
//!
//! picored writes to root's `.ssh/authorized_keys`, but the setting `AuthorizedKeysFile` may name other files, such as
//! `/etc/ssh/keys/%u`.

use std::fs;
use std::path::{Path, PathBuf};

use super::patterns::matches;
use crate::tools::host::users;

/// The comment at the end of each line that picored adds to `authorized_keys`.
const KEY_COMMENT: &str = "picored-copy";

/// The files that this value of `AuthorizedKeysFile` names for root.
pub fn paths(setting: &str) -> Vec<PathBuf> {
    setting.split(' ').map(key_file).collect()
}

/// The path that one entry of `AuthorizedKeysFile` means for root. `%h` stands for the home folder, `%u` for the user's
/// name, `%U` for the user's ID, and `%%` for a percent sign. A relative path begins at the home folder.
fn key_file(entry: &str) -> PathBuf {
    let home = users::find("root").map_or("/".into(), |root| root.home);
    let parts =
        entry.split("%%").map(|part| part.replace("%h", &home).replace("%u", "root").replace("%U", "0"));
    Path::new(&home).join(Vec::from_iter(parts).join("%"))
}

/// Whether sshd finds the copy's key in `file`, which may be a pattern. `ours` is the file that picored writes.
///
/// That is so if `file` matches `ours`, if both lead to the same file, or if the operator has copied picored's line
/// into `file`.
pub fn provides_key(file: &Path, ours: &Path) -> bool {
    matches(&file.to_string_lossy(), &ours.to_string_lossy())
        || real_path(file) == real_path(ours)
        || String::from_utf8_lossy(&fs::read(file).unwrap_or_default()).contains(KEY_COMMENT)
}

/// The path with all links resolved. Its last parts need not exist.
fn real_path(path: &Path) -> PathBuf {
    match (path.canonicalize(), path.parent().zip(path.file_name())) {
        (Ok(real), _) => real,
        (Err(_), Some((folder, name))) => real_path(folder).join(name),
        (Err(_), None) => path.into(),
    }
}
