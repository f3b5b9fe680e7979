//! Keeps two daemons from using the same state file, even on a full or read-only disk.

use std::fs::{self, File, Metadata, OpenOptions};
use std::io::{self, Read, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use rustix::fs::{FlockOperation, OFlags};

use super::files::reason;
use super::paths::{beside, folder, give_to_owner, make_folder};

#[derive(Debug)]
pub enum Lock {
    /// No other picored holds the lock.
    Locked(StateLock),
    /// Another picored holds the lock. `pid` is set only if it is certain.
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

/// Locks `<state>.lock` and writes the process id into it. Creates the directory if it is missing.
///
/// If the file cannot be created, the directory is locked instead. That is only a fallback, because other programs may
/// want to lock it too. Without a directory, only the control socket keeps a second daemon out.
pub fn lock_state(state: &Path) -> Result<Lock, String> {
    let path = lock_path(state);
    let failed = |error: io::Error| format!("{}: cannot be locked: {}", path.display(), reason(&error));
    let weaker = |error: &io::Error, what: &str| {
        format!("{}: cannot be {what}: {}; changes may not be saved", path.display(), reason(error))
    };
    let opened = make_folder(folder(&path)).and_then(|()| open(&path, true));
    let (file, mut problem) = match opened {
        Ok(file) => (Some(file), None),
        // Another daemon may have locked the file before the disk became read-only.
        Err(error) => (open(&path, false).ok(), Some(weaker(&error, "made"))),
    };
    let mut files = Vec::new();
    if let Some(mut file) = file {
        // A hard link could make root give away any file.
        if file.metadata().is_ok_and(|found| found.nlink() == 1) {
            give_to_owner(&file, folder(&path));
        }
        if !try_lock(&file, FlockOperation::NonBlockingLockExclusive).map_err(failed)? {
            return Ok(Lock::Held { pid: holder(&mut file) });
        }
        // This may fail on a full disk. The lock also works without the process id.
        let pid = format!("{}\n", std::process::id());
        if let Err(error) = file.write_all(pid.as_bytes()).and_then(|()| file.set_len(pid.len() as u64)) {
            problem = problem.or_else(|| Some(weaker(&error, "written")));
        }
        files.push(file);
    }
    // Without a lock file, lock the directory. With one, only test whether another daemon has had to do that.
    if let Ok(folder) = File::open(folder(&path)) {
        let how = match files.is_empty() {
            true => FlockOperation::NonBlockingLockExclusive,
            false => FlockOperation::NonBlockingLockShared,
        };
        match try_lock(&folder, how) {
            Ok(true) if files.is_empty() => files.push(folder),
            Ok(false) if is_locked_by_picored(&folder) => return Ok(Lock::Held { pid: None }),
            _ => {} // free, another program's, or on a file system that cannot lock folders
        }
    }
    Ok(Lock::Locked(StateLock { _files: files, warning: problem }))
}

/// Touches the lock file without changing it. This blocks if the disk hangs.
pub fn try_file(state: &Path) {
    let path = lock_path(state);
    let opened = make_folder(folder(&path)).and_then(|()| open(&path, true));
    let _ = opened.and_then(|file| file.set_permissions(file.metadata()?.permissions()));
}

/// Opens the lock file. It is not truncated, because it holds a process id. Links are not followed, because root may be
/// opening a file in another user's directory.
fn open(path: &Path, write: bool) -> io::Result<File> {
    let flags = OFlags::NOFOLLOW.bits().cast_signed();
    let mut options = OpenOptions::new();
    options.read(true).write(write).create(write).truncate(false).mode(0o600).custom_flags(flags).open(path)
}

/// Takes the lock without waiting. Returns false if another process holds it.
fn try_lock(file: &File, how: FlockOperation) -> io::Result<bool> {
    match rustix::fs::flock(file, how) {
        Ok(()) => Ok(true),
        Err(rustix::io::Errno::WOULDBLOCK) => Ok(false),
        Err(error) => Err(error.into()),
    }
}

/// Returns the path of the lock file, `<state>.lock`.
pub fn lock_path(state: &Path) -> PathBuf {
    beside(state, "lock")
}

/// Returns the process that holds the lock. It does not try the lock, which could make a starting daemon fail.
pub fn holder_of(state: &Path) -> Option<u32> {
    holder(&mut open(&lock_path(state), false).ok()?)
}

/// Returns the process named in the file if it has the file open, and otherwise asks the kernel. On a full or read-only
/// disk, the file may be out of date.
fn holder(file: &mut File) -> Option<u32> {
    let metadata = file.metadata().ok()?;
    let mut text = String::new();
    let _ = file.take(32).read_to_string(&mut text);
    let written = text.trim().parse().ok().filter(|&pid| has_open(pid, &metadata));
    written.or_else(|| holder_in_proc_locks(&metadata))
}

/// Finds the process that has locked a file in /proc/locks, whose lines look like `1: FLOCK ADVISORY WRITE 1234
/// fd:01:5678 0 EOF`. The device is ignored, because some file systems report a different one to `stat`.
fn holder_in_proc_locks(file: &Metadata) -> Option<u32> {
    // The kernel skips a line if another lock ends between two reads. A large buffer gets a whole page in one read.
    let mut locks = String::with_capacity(8192);
    File::open("/proc/locks").ok()?.read_to_string(&mut locks).ok()?;
    let end = format!(":{}", file.ino());
    locks.lines().find_map(|line| {
        let mut fields = line.split_ascii_whitespace().skip_while(|&field| field != "FLOCK").skip(3);
        let pid = fields.next()?.parse().ok()?;
        let place = fields.next()?;
        (place.ends_with(&end) && has_open(pid, file)).then_some(pid)
    })
}

/// Whether the process that has locked this directory is a picored.
fn is_locked_by_picored(folder: &File) -> bool {
    let Ok(metadata) = folder.metadata() else { return false };
    holder_in_proc_locks(&metadata).is_some_and(is_picored)
}

fn is_picored(pid: u32) -> bool {
    let command = fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
    let program = command.split(|&byte| byte == 0).next().unwrap_or_default();
    program.rsplit(|&byte| byte == b'/').next().is_some_and(|name| name.starts_with(b"picored"))
}

fn has_open(pid: u32, file: &Metadata) -> bool {
    let is_same_file = |open: Metadata| (open.dev(), open.ino()) == (file.dev(), file.ino());
    let Ok(entries) = fs::read_dir(format!("/proc/{pid}/fd")) else { return false };
    entries.flatten().any(|entry| fs::metadata(entry.path()).is_ok_and(is_same_file))
}

#[cfg(test)]
mod tests {
    use std::process::{Command, Stdio};

    use super::*;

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
        assert!(matches!(lock_state(&state), Ok(Lock::Held { pid: None })));
        // A daemon that can create its lock file is refused too, because it may use the same state.
        assert!(matches!(lock_state(&folder.join("state.json")), Ok(Lock::Held { pid: None })));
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
