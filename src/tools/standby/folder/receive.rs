//! Runs rsync on a standby's folder, to make it equal to that of the *source*, the server that gives the copy.
//!
//! What rsync deletes or overwrites is moved into a *save*, a folder from which the operator can get it back. rsync is
//! stopped before a disk is full. The function `make_room(path, bytes)` fails unless that many bytes can be written,
//! and may delete old saves first. So `make_room(path, 0)` tests whether the disk is nearly full.

use core::time::Duration;
use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs::{self, File};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;

use rustix::fs::{Mode, OFlags};
use rustix::process::{Pid, Signal, kill_process};

use super::survey::Folder;
use crate::tools::host::program;
use crate::tools::standby::disk::{self, MakeRoom};

/// rsync's exit code if a file was deleted on the primary during the run.
const VANISHED: i32 = 24;
/// How often the free space is checked while rsync runs. A local copy into the page cache writes gigabytes a second, and
/// must not use up the disk's reserve between two checks.
const ROOM_POLL: Duration = Duration::from_millis(4);

/// One run of rsync that updates a standby's folder.
#[derive(Clone)]
pub struct FolderTransfer<'a> {
    pub folder: &'a Folder,
    /// The paths in the folder that stay as they are.
    pub untouched: Vec<PathBuf>,
    /// Set if the files that the source lacks are deleted here.
    pub deletes: bool,
    /// Set if the files' access control lists are copied.
    pub copies_acls: bool,
    /// Set if the files' extended attributes in the namespace `user` are copied.
    pub copies_attributes: bool,
    /// Set if owners keep their numbers instead of their names, as a container's files need.
    pub has_numeric_owners: bool,
    /// Set if the source has files with holes or several hard links, which must not be expanded.
    pub saves_room: bool,
    /// Set if files of the same size and time are compared by their content.
    pub reads_contents: bool,
    /// A file with the only patterns to copy, which [`write_patterns`] has made.
    pub only: Option<&'a Path>,
    /// The folder that gets what is replaced. `None` if nothing is saved.
    pub save: Option<&'a Path>,
}

impl FolderTransfer<'_> {
    /// Adds the options and the destination to `rsync`, which has its source already, and runs it.
    pub fn run(&self, mut rsync: Command, make_room: MakeRoom<'_>) -> Result<(), String> {
        let root = &self.folder.root;
        disk::create_readable(root)?;
        self.add_options(&mut rsync);
        if let Some(save) = self.save {
            fs::create_dir_all(save).map_err(disk::error(save))?;
            rsync.args(["--backup", "--backup-dir"]).arg(save);
        }

        let has_room = || self.require_room(make_room);
        let output = has_room().and_then(|()| run_while(rsync.arg(root.join("")), &has_room));
        if let Some(save) = self.save {
            remove_redundant_files(save, root);
        }
        match output? {
            output if output.status.code() == Some(VANISHED) => Ok(()),
            output => program::result(&rsync, &output).map(drop),
        }
    }

    /// Fails once the disk of the folder or that of the save is nearly full.
    fn require_room(&self, make_room: MakeRoom<'_>) -> Result<(), String> {
        make_room(&self.folder.root, 0)?;
        match self.save {
            Some(save) => make_room(save, 0),
            None => Ok(()),
        }
    }

    fn add_options(&self, rsync: &mut Command) {
        // `-rlptgo` is `--archive` without device files, and `--chmod` clears the set-ID bits. Either could let a
        // compromised primary gain root here. `--modify-window=-1` compares times to the nanosecond, so that two writes
        // within a second do not look like one.
        rsync.args(["-rlptgo", "--chmod=Fug-s", "--modify-window=-1"]);
        if self.saves_room {
            rsync.args(["--sparse", "--hard-links"]);
        }
        if self.reads_contents {
            rsync.arg("--checksum");
        }
        if self.deletes && self.only.is_none() {
            rsync.arg("--delete-delay");
        }
        if self.copies_acls {
            rsync.arg("--acls");
        }
        if self.copies_attributes {
            rsync.args(["--xattrs", "--filter=+x user.*", "--filter=-x *"]);
        }
        if self.has_numeric_owners {
            rsync.arg("--numeric-ids");
        }
        for path in self.folder.excluded.iter().chain(&self.untouched) {
            let mut option = b"--exclude=".to_vec();
            option.extend(pattern(path.strip_prefix(&self.folder.root).unwrap_or(path)));
            rsync.arg(OsStr::from_bytes(&option));
        }
        if let Some(patterns) = self.only {
            rsync.args(["--from0", "--include-from"]).arg(patterns).arg("--exclude=*");
        }
    }
}

/// Writes the file for [`FolderTransfer::only`], with these paths and the folders above them.
pub fn write_patterns(file: &Path, paths: &[PathBuf]) -> Result<(), String> {
    let all = BTreeSet::from_iter(
        paths.iter().flat_map(|path| path.ancestors()).filter(|path| !path.as_os_str().is_empty()),
    );
    let patterns = Vec::from_iter(all.into_iter().map(pattern));
    fs::write(file, patterns.join(&0)).map_err(disk::error(file))
}

/// rsync's pattern for exactly this path within the folder. A backslash escapes only in a pattern that has a wildcard.
fn pattern(within: &Path) -> Vec<u8> {
    let name = within.as_os_str().as_bytes();
    let has_wildcard = name.iter().any(|byte| b"*?[".contains(byte));
    let mut pattern = vec![b'/'];
    for byte in name {
        if has_wildcard && b"*?[\\".contains(byte) {
            pattern.push(b'\\');
        }
        pattern.push(*byte);
    }
    pattern
}

/// Runs a program, calls `may_go_on` every [`ROOM_POLL`], and ends the program as soon as that fails. The free space
/// must be watched like this, because nobody knows beforehand how much rsync will write.
fn run_while(command: &mut Command, may_go_on: &dyn Fn() -> Result<(), String>) -> Result<Output, String> {
    let child = command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn();
    let child = child.map_err(|error| program::not_started(command, &error))?;
    let pid = Pid::from_child(&child);
    let (sender, ended) = mpsc::channel();
    thread::spawn(move || sender.send(child.wait_with_output()));

    // The last result of `may_go_on`. After a failure, we only wait for the program to end.
    let mut permission = Ok(());
    loop {
        match ended.recv_timeout(ROOM_POLL) {
            Ok(output) => {
                return permission.and(output.map_err(|error| program::not_started(command, &error)));
            }
            Err(RecvTimeoutError::Disconnected) => unreachable!("the thread sends before it ends"),
            Err(RecvTimeoutError::Timeout) if permission.is_ok() => {
                permission = may_go_on();
                if permission.is_err() {
                    // On this signal, rsync removes its temporary file.
                    let _ = kill_process(pid, Signal::TERM);
                }
            }
            Err(RecvTimeoutError::Timeout) => {}
        }
    }
}

/// Removes each saved file whose content is still the start of the current file, because nothing of it was lost. A log
/// that grows every minute is an example. It then removes the save's empty folders.
fn remove_redundant_files(save: &Path, root: &Path) {
    let mut folders = Vec::new();
    let _ = disk::walk(save, &[], &mut |path, found| {
        let current = root.join(path.strip_prefix(save).unwrap_or(path));
        if found.is_dir() {
            folders.push(path.to_owned());
        } else if found.is_file() && begins_with(&current, path).unwrap_or(false) {
            let _ = fs::remove_file(path);
        }
    });
    for folder in folders.iter().rev() {
        let _ = fs::remove_dir(folder);
    }
}

/// Whether the content of `file` begins with the whole content of the file `start`.
fn begins_with(file: &Path, start: &Path) -> io::Result<bool> {
    let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
    let file = File::from(rustix::fs::open(file, flags, Mode::empty())?);
    Ok(file.metadata()?.is_file() && disk::begins_with(file, File::open(start)?)?)
}
