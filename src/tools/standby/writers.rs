//! Finds the programs that keep a file of the site open for writing.
//!
//! rsync replaces a file with a new one. A program that has the old one open goes on with that, and what it writes there is gone
//! when it restarts. Such a program must be restarted before its server becomes the primary.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::disk;

/// The bit in the mode of a link in /proc/PID/fd which says that the file is open for writing.
const WRITABLE: u32 = 0o200;

/// A regular file that a process has open for writing.
pub struct OpenFile {
    /// The process's folder in /proc.
    pub process: PathBuf,
    /// The file's path as that process sees it, which may be in a container.
    pub path: PathBuf,
    pub device: u64,
    pub inode: u64,
}

/// A file that a copy has replaced or deleted while it was open.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub struct HeldFile {
    /// Where it was.
    pub path: String,
    pub device: u64,
    pub inode: u64,
}

/// The open files of all processes.
pub fn open_files() -> Vec<OpenFile> {
    let is_process =
        |folder: &PathBuf| folder.file_name().is_some_and(|name| name.as_encoded_bytes()[0].is_ascii_digit());
    let mut files = Vec::new();
    for process in disk::children("/proc".as_ref()).into_iter().filter(is_process) {
        for link in disk::children(&process.join("fd")) {
            // Sockets and pipes have no absolute path.
            if let Some(path) = fs::read_link(&link).ok().filter(|path| path.is_absolute())
                && link.symlink_metadata().is_ok_and(|found| found.mode() & WRITABLE != 0)
                && let Some(found) = link.metadata().ok().filter(fs::Metadata::is_file)
            {
                files.push(OpenFile {
                    process: process.clone(),
                    path,
                    device: found.dev(),
                    inode: found.ino(),
                });
            }
        }
    }
    files
}

impl HeldFile {
    /// The process that still has this file open. The name is compared too, because an inode's number is used again.
    pub fn holder<'a>(&self, open: &'a [OpenFile]) -> Option<&'a OpenFile> {
        let name = Path::new(&self.path).file_name()?.to_string_lossy();
        open.iter().find(|file| {
            (file.device, file.inode) == (self.device, self.inode)
                && file.path.to_string_lossy().trim_end_matches(" (deleted)").ends_with(&*name)
        })
    }
}

/// Tells the operator about the first of these files that is still open.
pub fn lack<'a>(held: impl Iterator<Item = &'a HeldFile>) -> Option<String> {
    let mut held = held.peekable();
    held.peek()?;
    let open = open_files();
    held.find_map(|file| {
        let program = fs::read_to_string(file.holder(&open)?.process.join("comm")).unwrap_or_default();
        Some(format!(
            "{} still has the old {} open, which a copy has replaced; restart the application, and set \"role_command\"",
            program.trim_end(),
            file.path
        ))
    })
}
