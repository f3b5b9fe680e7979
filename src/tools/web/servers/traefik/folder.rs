//! Reads and writes picored's file in the folder that Traefik watches. `file.rs` supplies the text.
//!
//! A new text goes into a *spare* file, which then changes places with the real one. So Traefik never reads half a file, and a
//! change needs no new disk space. Traefik's container may be able to write to the folder too, so no link in it is followed.

use core::time::Duration;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::time::Instant;

use rustix::fs::{FlockOperation, Mode, OFlags, RenameFlags, flock, openat, renameat, renameat_with};

use crate::tools::host::place::{Place, link_to, open_shared_folder};

/// The name of picored's file.
pub const FILE_NAME: &str = "picored.yml";
/// The name of the file that refuses writes after a boot.
pub const BOOT_NAME: &str = "picored-boot.yml";
/// The name of the spare file. Traefik does not read a file with this ending.
const SPARE_NAME: &str = ".picored.spare";
const LOCK_RETRY_PAUSE: Duration = Duration::from_millis(200);

/// The open folder that Traefik watches.
pub struct WatchedFolder {
    /// The path on the host, for messages. All access goes through `handle`.
    path: PathBuf,
    /// The open folder. `link_to(&handle)` gives a path that leads to it even if it is renamed or replaced.
    handle: File,
}

impl WatchedFolder {
    pub fn open(path: PathBuf) -> Result<Self, String> {
        let handle = open_shared_folder(&path).map_err(|error| cannot_write(&path, &error))?;
        Ok(Self { path, handle })
    }

    /// Locks the folder against other writers, until this value is dropped. It waits for at most `wait_max`, because a
    /// process in Traefik's container could hold the lock for ever.
    pub fn lock(&self, wait_max: Duration) -> Result<(), String> {
        let deadline = Instant::now() + wait_max;
        loop {
            match flock(&self.handle, FlockOperation::NonBlockingLockExclusive) {
                Ok(()) => return Ok(()),
                Err(_) if Instant::now() < deadline => std::thread::sleep(LOCK_RETRY_PAUSE),
                Err(errno) => return Err(cannot_write(&self.path, &errno.into())),
            }
        }
    }

    /// The path of picored's file, for messages.
    pub fn file_path(&self) -> String {
        format!("{}/{FILE_NAME}", self.path.display())
    }

    /// The text of picored's file, or `None` if it cannot be read.
    pub fn read_file(&self) -> Option<String> {
        // `Place::Container` resolves all paths as if its folder were `/`. So a link cannot lead out of the watched
        // folder.
        let root = Place::Container(self.handle.try_clone().ok()?.into());
        root.text(FILE_NAME.as_ref()).ok()
    }

    /// Replaces the file, unless it has this text already.
    pub fn write_file(&self, text: &str) -> Result<(), String> {
        if self.read_file().as_deref() == Some(text) {
            return Ok(());
        }
        self.exchange_with_spare(text).map_err(|error| cannot_write(&self.path, &error))
    }

    pub fn remove_file(&self, name: &str) {
        let _ = fs::remove_file(link_to(&self.handle).join(name));
    }

    /// Writes the text into the spare file, and swaps that with the real one.
    fn exchange_with_spare(&self, text: &str) -> io::Result<()> {
        self.fill_spare(text)?;
        if renameat_with(&self.handle, SPARE_NAME, &self.handle, FILE_NAME, RenameFlags::EXCHANGE).is_err() {
            // There is no file yet, or the file system cannot exchange two.
            renameat(&self.handle, SPARE_NAME, &self.handle, FILE_NAME)?;
        }
        // Filling the spare file again reserves the disk space for the next change.
        let _ = self.fill_spare(text);
        Ok(())
    }

    /// Overwrites the spare file with the text. If it is missing or unsafe, a new one is created.
    fn fill_spare(&self, text: &str) -> io::Result<()> {
        let path = link_to(&self.handle).join(SPARE_NAME);
        let mut file = self.open_spare().or_else(|_| {
            let _ = fs::remove_file(&path);
            OpenOptions::new().write(true).create_new(true).open(&path)
        })?;

        file.set_permissions(fs::Permissions::from_mode(0o644))?;
        file.write_all(text.as_bytes())?;
        file.set_len(text.len() as u64)?;
        file.sync_all()
    }

    /// Opens the spare file, but only if it is a regular file with one name. The container may have put a link or a device
    /// there.
    fn open_spare(&self) -> io::Result<File> {
        // O_PATH only locates the file, so that it can be inspected before it is really opened.
        let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        let found = File::from(openat(&self.handle, SPARE_NAME, flags, Mode::empty())?);
        if !found.metadata().is_ok_and(|facts| facts.is_file() && facts.nlink() == 1) {
            return Err(io::ErrorKind::InvalidInput.into());
        }
        OpenOptions::new().write(true).open(link_to(&found))
    }
}

fn cannot_write(folder: &Path, error: &io::Error) -> String {
    format!("cannot write to Traefik's folder {}: {error}", folder.display())
}
