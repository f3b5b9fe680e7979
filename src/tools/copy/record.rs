//! What a standby has loaded, and what it has saved before. Both are in the app's folder.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::PathBuf;

use rustix::fs::{FlockOperation, flock};
use rustix::io::Errno;
use serde::{Deserialize, Serialize};

use super::disk;
use super::site::Site;
use crate::driver::os::clock::unix_now;
use crate::encoding::json;
use crate::text::rfc3339;

/// A reboot is no change of direction, but the primary may have come back with an old volume. Each replaces the last, so a
/// reboot after which the primary has less data gets a save with a date.
pub const BEFORE_REBOOT: &str = "before-reboot";
/// How many of the other saves are kept.
const SAVES_MAX: usize = 3;

#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Record {
    /// The term and the boot of the source of the last copy.
    pub term: u64,
    pub boot: String,
    /// The folder in `saved` that gets what is replaced, until a copy is complete.
    pub saving: Option<String>,
    /// By the entries of `copy`.
    pub parts: BTreeMap<String, Loaded>,
}

#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Loaded {
    /// The source's. It is empty while a load is under way.
    pub digest: String,
    /// These two describe the data here, after the copy.
    pub own_digest: String,
    pub weight: u64,
    /// In Unix time.
    pub at: u64,
}

impl Record {
    /// Without a readable record, the next copy saves what it replaces.
    pub fn read(site: &Site<'_>) -> Self {
        let text = fs::read(site.folder().join("record.json")).unwrap_or_default();
        json::read(&text).unwrap_or_default()
    }

    pub fn write(&self, site: &Site<'_>) -> Result<(), String> {
        if *self == Self::read(site) {
            return Ok(());
        }
        disk::replace(&site.folder().join("record.json"), &json::text(self))
    }

    /// An unfinished save goes on, so a copy that keeps failing makes only one.
    pub fn begin_save(&mut self) {
        if self.saving.as_deref().is_none_or(|name| name == BEFORE_REBOOT) {
            self.saving = Some(rfc3339(unix_now())[..19].replace(':', "-"));
        }
    }
}

pub fn save_folder(site: &Site<'_>, name: &str) -> PathBuf {
    site.folder().join("saved").join(name)
}

/// The saves after a change of direction, the oldest first.
pub fn saves(site: &Site<'_>) -> Vec<PathBuf> {
    let entries = fs::read_dir(site.folder().join("saved")).into_iter().flatten().flatten();
    let mut saves =
        Vec::from_iter(entries.filter(|entry| entry.file_name() != BEFORE_REBOOT).map(|entry| entry.path()));
    saves.sort();
    saves
}

/// Returns the folder, unless nothing had to be saved.
pub fn finish_save(site: &Site<'_>, name: &str) -> Option<PathBuf> {
    let folder = save_folder(site, name);
    for part in fs::read_dir(&folder).into_iter().flatten().flatten() {
        let _ = fs::remove_dir(part.path());
    }
    let _ = fs::remove_dir(&folder);

    for old in
        saves(site).iter().rev().filter(|old| **old != folder).skip(SAVES_MAX - usize::from(folder.exists()))
    {
        let _ = fs::remove_dir_all(old);
    }
    folder.exists().then_some(folder)
}

/// One copy or promotion runs at a time. The lock ends with the file.
pub fn lock(site: &Site<'_>) -> Result<File, String> {
    lock_with(site, FlockOperation::LockExclusive)?.ok_or("another copy is running".into())
}

pub fn try_lock(site: &Site<'_>) -> Result<Option<File>, String> {
    lock_with(site, FlockOperation::NonBlockingLockExclusive)
}

fn lock_with(site: &Site<'_>, operation: FlockOperation) -> Result<Option<File>, String> {
    let folder = site.folder();
    let file =
        fs::create_dir_all(&folder).and_then(|()| File::open(&folder)).map_err(disk::error(&folder))?;
    match flock(&file, operation) {
        Ok(()) => Ok(Some(file)),
        Err(Errno::WOULDBLOCK) => Ok(None),
        Err(errno) => Err(disk::error(&folder)(errno.into())),
    }
}
