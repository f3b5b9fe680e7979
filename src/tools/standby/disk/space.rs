//! Measures the free space of a disk, so that a copy stops before it fills the disk and stops the site too.

use std::os::unix::fs::MetadataExt;
use std::path::Path;

use super::error;

/// The bytes that a copy leaves free, so that the site and picored can still write.
const RESERVE: u64 = 32 << 20;

/// The file system that a path is on, or would be on.
pub struct Space {
    /// The ID of the file system's device.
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

/// Formats a size for a message, such as `12 MB`.
pub fn size(bytes: u64) -> String {
    match bytes {
        ..1_000_000 => format!("{} kB", bytes.div_ceil(1_000)),
        _ => format!("{} MB", bytes / 1_000_000),
    }
}
