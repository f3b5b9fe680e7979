//! The file operations for the marks. Each leaves alone what is already right, because the web server reads these files
//! all the time.

use std::fs::File;
use std::os::unix::fs::{MetadataExt, symlink};
use std::path::Path;
use std::{fs, io};

use rustix::fs::{FlockOperation, Gid, Mode, Uid, flock};
use rustix::process::{getegid, geteuid, umask};
use rustix::thread::{set_thread_res_gid, set_thread_res_uid};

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

/// Makes sure that the path is a symbolic link to `target`. What was there is replaced in one step.
pub fn set_link(path: &Path, target: &Path) -> io::Result<()> {
    if fs::read_link(path).is_ok_and(|present| present == target) {
        return Ok(());
    }
    let new = path.with_added_extension("new");
    let _ = fs::remove_file(&new);
    if symlink(target, &new).is_err() {
        // A full disk may have room for the link only once the old one is gone.
        let _ = fs::remove_file(path);
        return symlink(target, path);
    }
    fs::rename(new, path)
}

/// Runs `work` as the user who owns the folder of the marks, and while no other process does so.
///
/// The daemon may run as that user. It must be able to change what a set-up has written, and must not be able to lead root
/// elsewhere by a link.
pub fn as_owner<T>(marks: &Path, work: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
    // The web server runs as another user, and must be able to read the marks.
    umask(Mode::from_raw_mode(0o022));
    let folder = File::open(marks)?;
    flock(&folder, FlockOperation::LockExclusive)?;
    let owner = folder.metadata()?;
    if !geteuid().is_root() || owner.uid() == 0 {
        return work();
    }

    let group = getegid();
    set_thread_res_gid(None, Gid::from_raw(owner.gid()), None)?;
    let result = set_thread_res_uid(None, Uid::from_raw(owner.uid()), None)
        .map_err(io::Error::from)
        .and_then(|()| work());
    set_thread_res_uid(None, Uid::ROOT, None)?;
    set_thread_res_gid(None, group, None)?;
    result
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
