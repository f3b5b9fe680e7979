//! Keeps two daemons from using the same state file, even on a full or read-only disk.
//!
//! The daemon locks `<state>.lock`, and writes its process id into it. If that file cannot be created, it locks the
//! file's directory instead. That is only a fallback, because other programs may want to lock the directory too. If
//! even the directory is missing, there is no lock, and a second daemon is only stopped by finding the control socket
//! in use.
//!
//! `owner.rs` finds out which process has a lock.

mod owner;

use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use rustix::fs::{FlockOperation, OFlags};

use super::files::reason;
use super::paths::{beside, folder, give_to_owner, make_folder};
use owner::{is_locked_by_picored, owner};

/// The result of [`lock_state`].
#[derive(Debug)]
pub enum Lock {
    /// No other picored has the lock.
    Locked(StateLock),
    /// Another picored has the lock. `pid` is its process id, if that could be found and confirmed.
    Held { pid: Option<u32> },
}

/// The lock on the state. The kernel releases it when the process ends, so it cannot become stale.
#[derive(Debug)]
pub struct StateLock {
    /// The locked file or directory.
    _files: Vec<File>,
    /// A warning to log if the lock file could not be created or written, or if there is no lock at all.
    pub warning: Option<String>,
}

impl StateLock {
    /// Returns a placeholder for a state whose disk hangs.
    pub fn none(state: &Path) -> Self {
        let path = lock_path(state);
        let warning =
            format!("{}: the disk hangs; starting without a lock and without saved state", path.display());
        Self { _files: Vec::new(), warning: Some(warning) }
    }
}

/// Takes the lock for the state file `state`. Creates its directory if that is missing.
pub fn lock_state(state: &Path) -> Result<Lock, String> {
    let path = lock_path(state);
    let (file, mut warning) = match create(&path) {
        Ok(file) => (Some(file), None),
        // The file cannot be created or written. Still open it for reading if it exists, because another daemon may
        // have locked it before the disk became read-only.
        Err(error) => (open(&path, /* write */ false).ok(), Some(disk_warning(&path, "made", &error))),
    };

    let mut files = Vec::new();
    if let Some(mut file) = file {
        // Give the file to the directory's owner, unless it has further hard links. That user could have linked it to a
        // file such as /etc/passwd, which root would then hand over.
        if file.metadata().is_ok_and(|found| found.nlink() == 1) {
            give_to_owner(&file, folder(&path));
        }
        match try_lock(&file, FlockOperation::NonBlockingLockExclusive) {
            Ok(true) => {}
            Ok(false) => return Ok(Lock::Held { pid: owner(&mut file) }),
            Err(error) => return Err(format!("{}: cannot be locked: {}", path.display(), reason(&error))),
        }
        // This may fail on a full disk. The lock also works without the process id.
        if let Err(error) = write_pid(&mut file) {
            warning = warning.or_else(|| Some(disk_warning(&path, "written", &error)));
        }
        files.push(file);
    }

    // If there is no lock file, lock the directory instead. If there is one, another daemon may still have fallen back
    // to the directory's lock. A shared lock, which is released at once, tests for that.
    if let Ok(folder) = File::open(folder(&path)) {
        let has_lock_file = !files.is_empty();
        let how = match has_lock_file {
            true => FlockOperation::NonBlockingLockShared,
            false => FlockOperation::NonBlockingLockExclusive,
        };
        match try_lock(&folder, how) {
            Ok(true) if !has_lock_file => files.push(folder),
            Ok(false) if is_locked_by_picored(&folder) => return Ok(Lock::Held { pid: None }),
            // The test has passed, another program has the lock, or the file system cannot lock directories.
            _ => {}
        }
    }
    Ok(Lock::Locked(StateLock { _files: files, warning }))
}

fn write_pid(file: &mut File) -> io::Result<()> {
    let pid = format!("{}\n", std::process::id());
    file.write_all(pid.as_bytes())?;
    file.set_len(pid.len() as u64)
}

fn disk_warning(path: &Path, what: &str, error: &io::Error) -> String {
    format!("{}: cannot be {what}: {}; changes may not be saved", path.display(), reason(error))
}

/// Tests the disk by opening the lock file and setting the permissions that it already has. This blocks if the disk
/// hangs.
pub fn try_file(state: &Path) {
    let _ = create(&lock_path(state)).and_then(|file| file.set_permissions(file.metadata()?.permissions()));
}

/// Returns the process that has the lock. It does not take the lock to find out, because a daemon that starts at that
/// moment would then fail.
pub fn holder_of(state: &Path) -> Option<u32> {
    owner(&mut open(&lock_path(state), /* write */ false).ok()?)
}

/// Returns the path of the lock file, `<state>.lock`.
pub fn lock_path(state: &Path) -> PathBuf {
    beside(state, "lock")
}

/// Opens the lock file for writing. Creates it and its directory if they are missing.
fn create(path: &Path) -> io::Result<File> {
    make_folder(folder(path))?;
    open(path, /* write */ true)
}

/// Opens the lock file. It is not truncated, because it contains a process id. Links are not followed, because root may be
/// opening a file in another user's directory.
fn open(path: &Path, write: bool) -> io::Result<File> {
    let flags = OFlags::NOFOLLOW.bits().cast_signed();
    let mut options = OpenOptions::new();
    options.read(true).write(write).create(write).truncate(false).mode(0o600).custom_flags(flags).open(path)
}

/// Takes the lock without waiting. Returns false if another process has it.
fn try_lock(file: &File, how: FlockOperation) -> io::Result<bool> {
    match rustix::fs::flock(file, how) {
        Ok(()) => Ok(true),
        Err(rustix::io::Errno::WOULDBLOCK) => Ok(false),
        Err(error) => Err(error.into()),
    }
}

#[cfg(test)]
mod tests {
    use std::process::{Command, Stdio};

    use super::*;
    use std::fs;
    use std::io::Read;

    fn test_folder(name: &str) -> PathBuf {
        let folder = std::env::temp_dir().join(format!("picored-lock-{name}-{}", std::process::id()));
        let _ = fs::remove_dir_all(&folder);
        fs::create_dir_all(&folder).unwrap();
        folder
    }

    fn locked(state: &Path) -> StateLock {
        match lock_state(state) {
            Ok(Lock::Locked(lock)) => lock,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn the_lock_is_held_once_and_names_its_holder() {
        let folder = test_folder("once");
        let state = folder.join("new/state.json");
        let lock = locked(&state);
        assert!(lock.warning.is_none());
        assert_eq!(fs::metadata(folder.join("new")).unwrap().mode() & 0o777, 0o700);
        let Ok(Lock::Held { pid }) = lock_state(&state) else { panic!() };
        assert_eq!(pid, Some(std::process::id()));
        let other = locked(&folder.join("new/other.json"));
        drop((lock, other));
        drop(locked(&state));
        fs::remove_dir_all(&folder).unwrap();
    }

    #[test]
    fn without_a_lock_file_the_folder_is_locked_alone() {
        let folder = test_folder("folder");
        // The lock file's name becomes too long, so even root cannot create it.
        let state = folder.join("x".repeat(252));
        let lock = locked(&state);
        assert!(lock.warning.as_ref().is_some_and(|text| text.contains("cannot be made")), "{lock:?}");
        std::assert_matches!(lock_state(&state), Ok(Lock::Held { pid: None }));
        // A daemon that can create its lock file is refused too, because it may use the same state.
        std::assert_matches!(lock_state(&folder.join("state.json")), Ok(Lock::Held { pid: None }));
        drop(lock);
        drop(locked(&state));
        fs::remove_dir_all(&folder).unwrap();
    }

    #[test]
    fn with_a_lock_file_the_directory_stays_unlocked() {
        let folder = test_folder("others");
        let state = folder.join("state.json");
        let _lock = locked(&state);
        let mut others = Command::new("flock");
        others.args(["--nonblock"]).arg(&folder).args(["sh", "-c", "echo; read x"]);
        let mut others = others.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        others.stdout.take().unwrap().read_exact(&mut [0]).unwrap();
        drop(locked(&folder.join("other.json")));
        drop(others.stdin.take());
        others.wait().unwrap();
        fs::remove_dir_all(&folder).unwrap();
    }

    #[test]
    fn the_holder_is_found_despite_a_wrong_pid_in_the_file() {
        let folder = test_folder("old");
        let state = folder.join("state.json");
        let lock = locked(&state);
        for text in ["1\n", "", "4294967295", "x"] {
            fs::write(lock_path(&state), text).unwrap();
            let Ok(Lock::Held { pid }) = lock_state(&state) else { panic!() };
            assert_eq!(pid, Some(std::process::id()), "{text:?}");
        }
        drop(lock);
        fs::remove_dir_all(&folder).unwrap();
    }
}
