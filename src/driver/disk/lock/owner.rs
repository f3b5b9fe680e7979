//! Finds the process that has locked the lock file or its directory, through `/proc`.
//!
//! A process counts only if it really has the file open, so a stale process id is never returned.

use std::fs::{self, File, Metadata};
use std::io::Read;
use std::os::unix::fs::MetadataExt;

/// Returns the process that has locked the lock file. That is the process id written in the file, if that process has
/// the file open. Otherwise it comes from /proc/locks, because on a full or read-only disk the written id may be out of
/// date.
pub(super) fn owner(file: &mut File) -> Option<u32> {
    let metadata = file.metadata().ok()?;
    let mut text = String::new();
    let _ = file.take(32).read_to_string(&mut text);
    let written = text.trim().parse().ok().filter(|&pid| has_open(pid, &metadata));
    written.or_else(|| owner_in_proc_locks(&metadata))
}

/// Finds the process that has locked a file in /proc/locks. A line there looks like `1: FLOCK ADVISORY WRITE 1234
/// fd:01:5678 0 EOF`, with the process id 1234, the device fd:01 and the inode 5678. Only the inode is compared,
/// because some file systems report another device to `stat`.
fn owner_in_proc_locks(file: &Metadata) -> Option<u32> {
    // The kernel skips a line if another lock ends between two reads. A large buffer gets a whole page in one read.
    let mut locks = String::with_capacity(8192);
    File::open("/proc/locks").ok()?.read_to_string(&mut locks).ok()?;
    let inode_suffix = format!(":{}", file.ino());
    locks.lines().find_map(|line| {
        let mut fields = line.split_ascii_whitespace().skip_while(|&field| field != "FLOCK").skip(3);
        let pid = fields.next()?.parse().ok()?;
        let device_and_inode = fields.next()?;
        (device_and_inode.ends_with(&inode_suffix) && has_open(pid, file)).then_some(pid)
    })
}

/// Whether the process that has locked this directory is a picored.
pub(super) fn is_locked_by_picored(folder: &File) -> bool {
    let Ok(metadata) = folder.metadata() else { return false };
    owner_in_proc_locks(&metadata).is_some_and(is_picored)
}

fn is_picored(pid: u32) -> bool {
    let command = fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
    let program = command.split(|&byte| byte == 0).next().unwrap_or_default();
    program.rsplit(|&byte| byte == b'/').next().is_some_and(|name| name.starts_with(b"picored"))
}

/// Whether the process `pid` has this file open.
fn has_open(pid: u32, file: &Metadata) -> bool {
    let is_same_file = |open: Metadata| (open.dev(), open.ino()) == (file.dev(), file.ino());
    let Ok(entries) = fs::read_dir(format!("/proc/{pid}/fd")) else { return false };
    entries.flatten().any(|entry| fs::metadata(entry.path()).is_ok_and(is_same_file))
}
