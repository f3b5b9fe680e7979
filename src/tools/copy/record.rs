//! What a standby has loaded, and what it has saved before. Both are in the app's folder.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};

use rustix::fs::{FlockOperation, flock};
use rustix::io::Errno;
use serde::{Deserialize, Serialize};

use super::disk;
use super::site::{Site, saves_folder};
use crate::driver::os::clock::unix_now;
use crate::encoding::json;
use crate::text::rfc3339;

/// A reboot is no change of direction, but the primary may have come back with an old volume. Each replaces the last, so a
/// reboot after which the primary has less data gets a save with a date.
pub const BEFORE_REBOOT: &str = "before-reboot";
/// The end of that save's name.
pub const AFTER_LOSS: &str = "-reboot";
/// How many saves are kept with that ending, and how many without. So reboots never push out the save of a promotion.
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
    pub fn begin_save(&mut self, ending: &str) {
        if self.saving.as_deref().is_none_or(|name| name == BEFORE_REBOOT) {
            self.saving = Some(rfc3339(unix_now())[..19].replace(':', "-") + ending);
        }
    }
}

pub fn save_folder(site: &Site<'_>, name: &str) -> PathBuf {
    saves_folder(site.app).join(name)
}

/// The saves with a date, the oldest first.
pub fn saves(site: &Site<'_>) -> Vec<PathBuf> {
    let entries = fs::read_dir(saves_folder(site.app)).into_iter().flatten().flatten();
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

    if !folder.exists() {
        return None;
    }

    if name != BEFORE_REBOOT {
        for old in pushed_out(saves(site), &folder) {
            let _ = fs::remove_dir_all(old);
        }
    }
    Some(folder)
}

/// The `new` save stays, whatever the clock has said.
fn pushed_out(mut saves: Vec<PathBuf>, new: &Path) -> Vec<PathBuf> {
    let follows_loss = |save: &Path| save.to_string_lossy().ends_with(AFTER_LOSS);
    saves.retain(|save| save != new && follows_loss(save) == follows_loss(new));
    saves.truncate(saves.len().saturating_sub(SAVES_MAX - 1));
    saves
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_save_pushes_out_only_the_oldest_of_its_own_kind() {
        let saves = ["1", "2-reboot", "3-reboot", "4-reboot", "5-reboot", "6"].map(PathBuf::from);
        assert_eq!(pushed_out(saves.to_vec(), "5-reboot".as_ref()), [Path::new("2-reboot")]);
        assert!(pushed_out(saves.to_vec(), "6".as_ref()).is_empty());
    }
}
