//! Paths, free space and small files.

use std::fs::{self, Metadata};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use rustix::fs::{AtFlags, CWD, StatxFlags, statx};

use crate::driver::disk::files;
use crate::tools::host::file::{Access, Replacement};
use crate::tools::host::users;

/// The bytes that a copy leaves free, so that the site and picored can still write.
const RESERVE: u64 = 32 << 20;
/// The paths that no copied folder may contain, because the copy would bring another server's identity along.
const SYSTEM_PATHS: [&str; 5] =
    ["/etc/picored", "/etc/ssh", "/usr/bin", "/var/lib/picored", "/var/lib/picored-copy"];

pub fn roots_ssh_folder() -> PathBuf {
    Path::new(&users::find("root").map_or("/".into(), |root| root.home)).join(".ssh")
}

/// Returns a function that words an I/O error at this path, for `map_err`.
pub fn error(path: &Path) -> impl Fn(io::Error) -> String {
    move |error| format!("{}: {}", path.display(), files::reason(&error))
}

/// Replaces a private file, and creates its folder if that is missing.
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

/// Resolves the links of a path, whose end need not exist. It fails if the path includes one of the system's own folders.
///
/// The site's user may own a folder on the way, and could put a link there to make root copy any file. So a link is followed
/// only if it belongs to root, or to the owner of its target.
pub fn resolve(path: &str) -> Result<PathBuf, String> {
    let mut real = PathBuf::new();
    for component in Path::new(path).components() {
        real.push(component);
        let Ok(found) = real.symlink_metadata() else { continue };

        let target = real.canonicalize().map_err(error(&real))?;
        let owner = target.metadata().map_err(error(&real))?.uid();
        if found.is_symlink() && found.uid() != 0 && found.uid() != owner {
            return Err(format!(
                "{} is a link to another user's file; list its target instead",
                real.display()
            ));
        }
        real = target;
    }

    let mut protected = SYSTEM_PATHS.iter().map(PathBuf::from).chain([roots_ssh_folder()]);
    match protected.find(|system| system.starts_with(&real)) {
        Some(system) => {
            let system = system.display();
            Err(format!("{path} includes {system}, which must not be copied; list only the site's data"))
        }
        None => Ok(real),
    }
}

/// The file system that a path is on, or would be on.
pub struct Space {
    pub device: u64,
    pub free_bytes: u64,
    pub used_bytes: u64,
    /// `None` if the file system has no fixed number of inodes.
    pub free_inodes: Option<u64>,
    pub used_inodes: u64,
}

impl Space {
    pub fn at(path: &Path) -> Result<Self, String> {
        let existing = path.ancestors().find(|path| path.exists()).unwrap_or(path);
        let stats = rustix::fs::statvfs(existing).map_err(|errno| error(existing)(errno.into()))?;
        Ok(Self {
            device: existing.metadata().map_err(error(existing))?.dev(),
            free_bytes: stats.f_bavail.saturating_mul(stats.f_frsize),
            used_bytes: stats.f_blocks.saturating_sub(stats.f_bfree).saturating_mul(stats.f_frsize),
            free_inodes: (stats.f_files > 0).then_some(stats.f_favail),
            used_inodes: stats.f_files.saturating_sub(stats.f_ffree),
        })
    }

    /// How many bytes would have to be freed before `bytes` can be written.
    pub fn shortfall(&self, bytes: u64) -> u64 {
        bytes.saturating_add(RESERVE).saturating_sub(self.free_bytes)
    }
}

/// A function that makes sure that a number of bytes can be written at a path, or says why not.
pub type MakeRoom<'a> = &'a dyn Fn(&Path, u64) -> Result<(), String>;

/// Fails unless `bytes` can be written at this path.
pub fn require_room(path: &Path, bytes: u64) -> Result<(), String> {
    let space = Space::at(path)?;
    if space.free_inodes == Some(0) {
        return Err(format!("too little disk space at {}: no inode is free", path.display()));
    }
    if space.shortfall(bytes) == 0 {
        return Ok(());
    }
    let (needed, free) = (size(bytes.saturating_add(RESERVE)), size(space.free_bytes));
    Err(format!("too little disk space at {}: {needed} needed, {free} free", path.display()))
}

/// The birth mark of a file or a folder: its time of creation and its inode. The mark tells it from a later one of the same
/// name, and survives a reboot.
pub fn birth(path: &Path) -> Option<String> {
    let inode = path.symlink_metadata().ok()?.ino();
    let facts = statx(CWD, path, AtFlags::SYMLINK_NOFOLLOW, StatxFlags::BTIME).ok();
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

/// Visits a folder and all that is in it, in a fixed order and without following links. What vanishes meanwhile is left out.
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
        children.sort_unstable();
        pending.append(&mut children);
    }
    Ok(())
}

/// Words a size for a message, such as `12 MB`.
pub fn size(bytes: u64) -> String {
    match bytes {
        ..1_000_000 => format!("{} kB", bytes.div_ceil(1_000)),
        _ => format!("{} MB", bytes / 1_000_000),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_system_is_no_data() {
        for path in ["/", "/etc", "/var/lib/", "/usr/share/../bin"] {
            assert!(resolve(path).unwrap_err().contains("must not be copied"), "{path}");
        }
        assert_eq!(resolve("/var/lib/picored-test/a"), Ok("/var/lib/picored-test/a".into()));
    }
}
