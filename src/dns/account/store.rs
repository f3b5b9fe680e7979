//! Small files that the runs on one server share. They hold no token, and a run works without them.

use core::time::Duration;
use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::Read;
use std::os::unix::fs::{DirBuilderExt, FileExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Instant;

use rustix::fs::{FlockOperation, flock, statvfs};
use serde::Serialize;
use serde::de::DeserializeOwned;

/// The longest wait for a file's lock. A run that was stopped while it held the lock must not hold up the others.
const LOCK_TIME_MAX: Duration = Duration::from_secs(2);
/// The pause between attempts to get the lock.
const LOCK_PAUSE: Duration = Duration::from_millis(5);
/// The largest file that is read. It has room for ten thousand zones.
const FILE_MAX: u64 = 2 << 20;
/// The free space that a folder needs, which is enough for the longest log of requests.
const ROOM_MIN: u64 = 512 << 10;

/// One shared JSON file. It has no path if there is no usable folder. Nothing is saved then, and each use begins with
/// the default value.
#[derive(Default)]
pub struct SharedFile(Option<PathBuf>);

impl SharedFile {
    pub fn new(folder: Option<&Path>, name: &str) -> Self {
        Self(folder.map(|folder| folder.join(name)))
    }

    /// Locks the file, and saves what `change` has made of its value.
    pub fn with<T: Default + Serialize + DeserializeOwned, R>(&self, change: impl FnOnce(&mut T) -> R) -> R {
        let Some(file) = self.0.as_deref().and_then(locked) else { return change(&mut T::default()) };
        let mut before = Vec::new();
        let _ = (&file).take(FILE_MAX).read_to_end(&mut before);

        let mut value = serde_json::from_slice(&before).unwrap_or_default();
        let result = change(&mut value);

        // The file is emptied first. So a write that is cut short leaves invalid JSON, and the next run starts from the
        // default value.
        if let Some(after) = serde_json::to_vec(&value).ok().filter(|after| *after != before) {
            let _ = file.set_len(0).and_then(|()| file.write_all_at(&after, 0));
        }
        result
    }
}

/// Finds or creates this user's folder for the files. After `tmpdir`, `/dev/shm` is tried first, because it is in
/// memory, and the disk may be full or may hang.
pub fn folder(tmpdir: Option<&str>) -> Option<PathBuf> {
    let user = rustix::process::geteuid().as_raw();

    for place in tmpdir.into_iter().chain(["/dev/shm", "/tmp", "/var/tmp"]) {
        let folder = Path::new(place).join(format!("picored-accounts-{user}"));
        let _ = DirBuilder::new().mode(0o700).create(&folder);
        if is_private(&folder, user) && has_room(&folder) {
            return Some(folder);
        }
    }
    None
}

/// Whether only `user` can access the folder. Another user could have created it first, and put wrong zones into it.
fn is_private(folder: &Path, user: u32) -> bool {
    fs::symlink_metadata(folder)
        .is_ok_and(|found| found.is_dir() && found.uid() == user && found.mode() & 0o077 == 0)
}

/// Whether the folder has [`ROOM_MIN`] free. A tmpfs without a size limit reports no blocks at all.
fn has_room(folder: &Path) -> bool {
    statvfs(folder).is_ok_and(|disk| disk.f_blocks == 0 || disk.f_bavail * disk.f_frsize >= ROOM_MIN)
}

/// Opens and locks the file. `None` if that fails or takes too long.
fn locked(path: &Path) -> Option<File> {
    let file =
        OpenOptions::new().read(true).write(true).create(true).truncate(false).mode(0o600).open(path).ok()?;
    let began = Instant::now();

    while flock(&file, FlockOperation::NonBlockingLockExclusive).is_err() {
        if began.elapsed() > LOCK_TIME_MAX {
            return None;
        }
        thread::sleep(LOCK_PAUSE);
    }
    Some(file)
}
