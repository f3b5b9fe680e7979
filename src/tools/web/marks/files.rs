//! The file operations for the marks. Each leaves alone what is already right, because the web server reads these files
//! all the time.

use std::os::unix::fs::symlink;
use std::path::Path;
use std::{fs, io};

/// Makes sure that the path is a regular file, and creates an empty one if not. A link is replaced atomically, by a
/// rename.
pub fn set_file(path: &Path) -> io::Result<()> {
    if path.is_file() && !path.is_symlink() {
        return Ok(());
    }
    let new = path.with_file_name(".new");
    fs::write(&new, "")?;
    fs::rename(new, path)
}

/// Makes sure that the path is a symbolic link to `target`.
pub fn set_link(path: &Path, target: &Path) -> io::Result<()> {
    if fs::read_link(path).is_ok_and(|present| present == target) {
        return Ok(());
    }
    if path.symlink_metadata().is_ok() {
        fs::remove_file(path)?;
    }
    symlink(target, path)
}

/// Deletes everything in the folder except the `wanted` names. Unwanted folders are deleted with their contents.
pub fn keep_only(folder: &Path, wanted: &[String]) -> io::Result<()> {
    for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
        if wanted.iter().any(|name| entry.file_name() == **name) {
            continue;
        }
        if entry.file_type()?.is_dir() {
            keep_only(&entry.path(), &[])?;
            fs::remove_dir(entry.path())?;
        } else {
            fs::remove_file(entry.path())?;
        }
    }
    Ok(())
}
