//! The small file operations that the copy's code shares. Their errors are sentences that name the path.
//!
//! `space.rs` measures the free space, and `resolve.rs` decides which paths are safe to copy.

mod resolve;
mod space;

pub use resolve::{resolve, roots_ssh_folder};
pub use space::{MakeRoom, Space, require_room, size};

use std::fs::{self, File, Metadata};
use std::io::{self, BufRead, BufReader, Read};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use rustix::fs::{AtFlags, CWD, StatxFlags, statx};

use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::driver::disk::files;
use crate::encoding::versioned;
use crate::tools::host::file::{Access, Replacement};

/// Returns a function for `map_err` that turns an I/O error into a message with this path.
pub fn error(path: &Path) -> impl Fn(io::Error) -> String {
    move |error| format!("{}: {}", path.display(), files::reason(&error))
}

/// Replaces a file in one step, and creates its folder if that is missing. Only the file's owner can read it.
pub fn replace(path: &Path, content: &(impl AsRef<[u8]> + ?Sized)) -> Result<(), String> {
    fs::create_dir_all(path.parent().unwrap_or(path)).map_err(error(path))?;
    Replacement::of(path, Access::Private).beside_other_writers().write(content.as_ref()).map_err(error(path))
}

/// A temporary folder that is empty at first, and is removed when it is dropped. Creating it clears what a killed process has
/// left there.
pub struct Scratch(pub PathBuf);

impl Scratch {
    pub fn new(path: PathBuf) -> Result<Self, String> {
        let _ = fs::remove_dir_all(&path);
        fs::create_dir_all(&path).map_err(error(&path))?;
        Ok(Self(path))
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

/// The *birth* of a file or a folder: a text with its time of creation and its inode. It distinguishes the file from a
/// later one of the same name, and survives a reboot. Births sort by age.
pub fn birth(path: &Path) -> Option<String> {
    let inode = path.symlink_metadata().ok()?.ino();
    let facts = statx(CWD, path, AtFlags::SYMLINK_NOFOLLOW, StatxFlags::BTIME).ok();
    // Not every file system records the time of creation. It then counts as 0.
    let created = facts.filter(|facts| facts.stx_mask & StatxFlags::BTIME.bits() != 0);
    let (secs, nanos) = created.map_or((0, 0), |facts| (facts.stx_btime.tv_sec, facts.stx_btime.tv_nsec));
    Some(format!("{secs:011}.{nanos:09}/{inode}"))
}

/// Creates the missing folders of a path, so that the site's user can pass through them.
pub fn create_readable(path: &Path) -> Result<(), String> {
    let missing = Vec::from_iter(path.ancestors().take_while(|folder| !folder.exists()));
    for folder in missing.into_iter().rev() {
        fs::create_dir(folder).map_err(error(folder))?;
        fs::set_permissions(folder, fs::Permissions::from_mode(0o755)).map_err(error(folder))?;
    }
    Ok(())
}

/// The paths in a folder, sorted. A folder that cannot be read has none.
pub fn children(folder: &Path) -> Vec<PathBuf> {
    let mut paths =
        Vec::from_iter(fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path()));
    paths.sort_unstable();
    paths
}

/// Visits a folder and all that is in it except the `excluded` paths, in the order of the paths and without following links. A
/// file that is deleted during the walk is skipped.
pub fn walk(
    root: &Path,
    excluded: &[PathBuf],
    visit: &mut dyn FnMut(&Path, &Metadata),
) -> Result<(), String> {
    let mut pending = vec![root.to_owned()];
    while let Some(path) = pending.pop() {
        let Ok(found) = path.symlink_metadata() else { continue };
        visit(&path, &found);
        if !found.is_dir() {
            continue;
        }

        let entries = match fs::read_dir(&path) {
            Err(_) if !path.exists() => continue,
            read => read.map_err(error(&path))?,
        };
        let mut children = Vec::from_iter(
            entries.flatten().map(|entry| entry.path()).filter(|child| !excluded.contains(child)),
        );
        children.sort_unstable_by(|one, other| other.as_os_str().cmp(one.as_os_str()));
        pending.append(&mut children);
    }
    Ok(())
}

/// Whether the rest of `file` begins with the whole rest of `start`.
pub fn begins_with(mut file: File, start: File) -> io::Result<bool> {
    let (mut start, mut other) = (BufReader::with_capacity(64 << 10, start), Vec::new());
    loop {
        let part = start.fill_buf()?;
        if part.is_empty() {
            return Ok(true);
        }
        other.resize(part.len(), 0);
        match file.read_exact(&mut other) {
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(false),
            read => read?,
        }
        if other != part {
            return Ok(false);
        }
        start.consume(other.len());
    }
}

/// Reads one of the app's small stored files. A missing one counts as empty. See [`versioned::read`].
pub fn read_stored<T: Default + DeserializeOwned>(
    path: &Path,
    format: u64,
    migrate: fn(Value) -> Value,
) -> Result<T, String> {
    match fs::read(path) {
        Ok(bytes) => versioned::read(&bytes, format, migrate).map_err(|why| {
            format!(
                "cannot read {}: {why}. Restore that file, or move it away to go on without it",
                path.display()
            )
        }),
        Err(missing) if missing.kind() == std::io::ErrorKind::NotFound => Ok(T::default()),
        Err(other) => Err(error(path)(other)),
    }
}
