//! Paths, free space and small files.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use crate::driver::disk::files;
use crate::tools::users;

/// A copy leaves this much free, so that the site and picored can still write.
const RESERVE: u64 = 32 << 20;
/// A folder that has one of these would bring another server's identity along.
const SYSTEM_PATHS: [&str; 5] =
    ["/etc/picored", "/etc/ssh", "/usr/bin", "/var/lib/picored", "/var/lib/picored-copy"];

pub fn roots_ssh_folder() -> PathBuf {
    Path::new(&users::find("root").map_or("/".into(), |root| root.home)).join(".ssh")
}

pub fn error(path: &Path) -> impl Fn(io::Error) -> String {
    move |error| format!("{}: {}", path.display(), files::reason(&error))
}

pub fn replace(path: &Path, content: &(impl AsRef<[u8]> + ?Sized)) -> Result<(), String> {
    let part = path.with_extension(format!("picored-{}", std::process::id()));
    let write = || {
        fs::create_dir_all(path.parent().unwrap_or(path))?;
        let mut file = File::create(&part)?;
        file.write_all(content.as_ref())?;
        file.sync_all()?;
        fs::rename(&part, path)
    };
    write().inspect_err(|_| drop(fs::remove_file(&part))).map_err(error(path))
}

/// A folder that is empty at first, and is removed at the end. The next one clears what a killed process has left.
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

/// Resolves the links of a path, whose end need not exist.
///
/// The site's user may own a folder on the way. His link must not lead root to a file that is not his.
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

/// Fails unless each file system has room for all the bytes that its paths need.
pub fn require_room(needs: &[(PathBuf, u64)]) -> Result<(), String> {
    let mut by_device: BTreeMap<u64, (&Path, u64)> = BTreeMap::new();
    for (path, bytes) in needs {
        let Some((existing, found)) = path.ancestors().find_map(|path| Some((path, path.metadata().ok()?)))
        else {
            continue;
        };
        by_device.entry(found.dev()).or_insert((existing, 0)).1 += bytes;
    }

    for (path, bytes) in by_device.into_values() {
        let stats = rustix::fs::statvfs(path).map_err(|errno| error(path)(errno.into()))?;
        let (free, needed) = (stats.f_bavail.saturating_mul(stats.f_frsize), bytes + RESERVE);
        if free < needed {
            return Err(format!(
                "too little disk space at {}: {} needed, {} free",
                path.display(),
                size(needed),
                size(free)
            ));
        }
    }
    Ok(())
}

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
