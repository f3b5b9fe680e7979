//! A folder, such as that of the uploads.

use std::fs::{self, DirBuilder, Metadata};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::process::Command;

use super::State;
use crate::config::data::Data;
use crate::driver::disk::files;
use crate::tools::copy::crypto::Digest;
use crate::tools::copy::site::Site;
use crate::tools::copy::{disk, program};

/// rsync's exit code if a file was deleted on the primary during the run.
const VANISHED: i32 = 24;
const SQLITE_ENDINGS: [&str; 4] = ["", "-wal", "-shm", "-journal"];
const SQLITE_MAGIC: &[u8] = b"SQLite format 3\0";
/// Its files come and go, so they do not count for the weight.
const CACHE: &str = "cache";

/// With the digest, an unchanged folder costs no list of its files on the wire.
pub fn inspect(site: &Site<'_>, path: &str) -> Result<State, String> {
    let root = disk::resolve(path)?;
    let (mut digest, mut state) = (Digest::start(), State::default());

    walk(&root, &excluded(site, &root), &mut |path, found| {
        let time = if found.is_dir() { (0, 0, 0) } else { (found.len(), found.mtime(), found.mtime_nsec()) };
        digest.add(path.as_os_str().as_bytes());
        digest.add(format!("\0{time:?} {} {} {}\0", found.mode(), found.uid(), found.gid()).as_bytes());
        if found.is_file() {
            state.bytes += found.len();
            state.weight +=
                u64::from(path.strip_prefix(&root).is_ok_and(|path| path.iter().all(|name| name != CACHE)));
        }
    })?;
    Ok(State { digest: digest.text(), ..state })
}

/// `rsync` has its source already. What it replaces or deletes goes to `saved`.
pub fn receive(site: &Site<'_>, mut rsync: Command, path: &str, saved: Option<&Path>) -> Result<(), String> {
    let root = disk::resolve(path)?;
    create_readable(&root)?;

    // The primary must not bring devices or set-user-ID programs. Two writes within a second must not look like one.
    rsync.args(["-rlptgo", "--chmod=Fug-s", "--delete-delay", "--modify-window=-1"]);
    for file in excluded(site, &root) {
        let name = file.strip_prefix(&root).unwrap_or(&file).to_string_lossy();
        rsync.arg(format!("--exclude=/{}", name.replace(['*', '?', '[', '\\'], "?")));
    }
    if let Some(saved) = saved {
        fs::create_dir_all(saved).map_err(disk::error(saved))?;
        rsync.args(["--backup", "--backup-dir"]).arg(saved);
    }

    let output = rsync.arg(root.join("")).output().map_err(|error| program::not_started(&rsync, &error))?;
    if output.status.code() == Some(VANISHED) { Ok(()) } else { program::result(&rsync, &output).map(drop) }
}

/// Creates the missing folders of a path, so that the site's user can pass through them.
pub fn create_readable(path: &Path) -> Result<(), String> {
    let missing = Vec::from_iter(path.ancestors().take_while(|folder| !folder.exists()));
    let create = |folder: &&Path| {
        DirBuilder::new().create(folder)?;
        fs::set_permissions(folder, fs::Permissions::from_mode(0o755))
    };
    missing.iter().rev().try_for_each(create).map_err(disk::error(path))
}

/// rsync would tear a database that is in use.
pub fn test(site: &Site<'_>, path: &str) -> Result<(), String> {
    let root = disk::resolve(path)?;
    if root.exists() && !root.is_dir() {
        return Err(format!("{path} is no folder; for a SQLite database, write \"sqlite:{path}\""));
    }

    let mut database = None;
    walk(&root, &excluded(site, &root), &mut |path, found| {
        let has_name = path
            .extension()
            .is_some_and(|ending| ["db", "sqlite", "sqlite3"].iter().any(|known| ending == *known));
        if found.is_file()
            && has_name
            && files::head_of(path, SQLITE_MAGIC.len()).is_ok_and(|head| head.starts_with(SQLITE_MAGIC))
        {
            database = Some(path.display().to_string());
        }
    })?;
    database.map_or(Ok(()), |file| Err(format!("{file} is a database; add \"sqlite:{file}\" to \"copy\"")))
}

/// The files of the SQLite databases in it, which are copied as dumps.
fn excluded(site: &Site<'_>, root: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for (_, data) in site.parts() {
        if let Data::Sqlite(path) = data
            && let Ok(real) = disk::resolve(path)
            && real.starts_with(root)
        {
            files.extend(SQLITE_ENDINGS.map(|ending| PathBuf::from(format!("{}{ending}", real.display()))));
        }
    }
    files
}

/// In a fixed order, and without following links. What vanishes meanwhile is left out.
fn walk(root: &Path, excluded: &[PathBuf], visit: &mut dyn FnMut(&Path, &Metadata)) -> Result<(), String> {
    let mut pending = vec![root.to_owned()];
    while let Some(path) = pending.pop() {
        let Ok(found) = path.symlink_metadata() else { continue };
        visit(&path, &found);
        if !found.is_dir() {
            continue;
        }

        let entries = match fs::read_dir(&path) {
            Err(_) if !path.exists() => continue,
            read => read.map_err(disk::error(&path))?,
        };
        let mut children = Vec::from_iter(
            entries.flatten().map(|entry| entry.path()).filter(|child| !excluded.contains(child)),
        );
        children.sort_unstable();
        pending.append(&mut children);
    }
    Ok(())
}
