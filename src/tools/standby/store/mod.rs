//! The store of what copies have replaced on this standby, in an app's folder `saved`.
//!
//! A *save* is a folder with the data that one copy has overwritten or deleted, so that the operator can get it back. Its name
//! has a *stamp* such as `2027-01-04T18-00-00`, and tells its kind:
//!
//! | Save | Kind | Content |
//! | --- | --- | --- |
//! | `2027-01-04/18-00-00` | `Ordinary` | What a routine copy has replaced |
//! | `STAMP-replaced` | `LastState` | The data before an unusual copy, such as one from a new primary or with `--force` |
//! | `STAMP-replaced` with [`NOTICE`] | `Lasting` | Writes that the primary lacks |
//! | Any other name | `Lasting` | The data from before the first copy, or a save of format 1 |
//!
//! This file names and lists the saves. `contents.rs` writes into them, and `room.rs` deletes them.

mod contents;
mod room;

use core::time::Duration;
use std::fs;
use std::path::{Path, PathBuf};

use super::disk;
use super::site::{StandbyApp, saves_folder};
use crate::control::copy::CopyStep;
use crate::driver::os::clock::unix_now;
use crate::text::rfc3339;

/// The file in a save that says that the save has writes which the primary lacks, and how to read them.
pub const NOTICE: &str = "LOST-WRITES.txt";
/// What [`NOTICE`] says about data that a standby has written itself.
pub const OWN_WRITES: &str = "It was changed here while this standby served. If a table or folder has nothing but sessions or \
    caches, leave it out of \"copy\" with \"except:\".";
/// The most tables or files that a paragraph of [`NOTICE`] names.
pub const NAMED_MAX: usize = 20;
/// The end of the name of a [`SaveKind::LastState`] save.
const EXPIRING_ENDING: &str = "-replaced";
/// The length of a date such as `2027-01-04`.
const DAY_LENGTH: usize = 10;

/// One app's saves. A *save* is a folder with the data that one copy has replaced.
pub struct SaveStore {
    /// The app's folder `saved`.
    folder: PathBuf,
    /// How long a save is kept, unless it is [`SaveKind::Lasting`]. This is the setting `copy_retention`.
    retention: Duration,
    /// When this copy began, in Unix time.
    now: Duration,
    /// The time `now` as the saves' names have it, such as `2027-01-04T18-00-00`. No earlier save has the same stamp.
    stamp: String,
}

/// One save that exists on the disk.
pub struct Save {
    pub path: PathBuf,
    pub kind: SaveKind,
    /// When the save was made, in the form of [`SaveStore::stamp`]. It is empty if the save's name has no date.
    pub stamp: String,
}

/// How long a save is kept. When the disk is short, the kinds are deleted in this order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum SaveKind {
    /// What a routine copy has replaced.
    Ordinary,
    /// The standby's data before an unusual copy, such as one from a new primary, one that brings older data, or one
    /// with `--force`.
    LastState,
    /// A save that does not expire, because it may be the only place that has some writes.
    Lasting,
}

impl SaveStore {
    /// The app's store, for a copy that begins now.
    pub fn of(site: &StandbyApp<'_>) -> Self {
        Self::new(saves_folder(site.app), site.policy.copy_retention(), unix_now())
    }

    fn new(folder: PathBuf, retention: Duration, now: Duration) -> Self {
        let mut store = Self { folder, retention, now, stamp: stamp(now) };
        let kinds = [SaveKind::Ordinary, SaveKind::LastState, SaveKind::Lasting];
        // Two copies may begin within one second. The later one gets a longer stamp, which also sorts later.
        while kinds.iter().any(|kind| store.path(&store.name(*kind)).exists()) {
            store.stamp.push('+');
        }
        store
    }

    /// When this copy began, in Unix seconds.
    pub fn unix_secs(&self) -> u64 {
        self.now.as_secs()
    }

    /// Whether ordinary saves are kept. The operator turns them off with a `copy_retention` of 0.
    pub fn has_retention(&self) -> bool {
        !self.retention.is_zero()
    }

    /// The name of this copy's save of that kind.
    pub fn name(&self, kind: SaveKind) -> String {
        match kind {
            SaveKind::Ordinary => self.stamp.replacen('T', "/", 1),
            SaveKind::LastState => format!("{}{EXPIRING_ENDING}", self.stamp),
            SaveKind::Lasting => self.stamp.clone(),
        }
    }

    /// The folder of the save with this name.
    pub fn path(&self, name: &str) -> PathBuf {
        self.folder.join(name)
    }

    /// All saves, in the order in which they are deleted when the disk is short.
    pub fn saves(&self) -> Vec<Save> {
        let mut saves = Vec::new();
        for path in disk::children(&self.folder) {
            let name = last_name(&path);
            let is_day = name.len() == DAY_LENGTH && has_date(&name);
            if is_day {
                saves.extend(disk::children(&path).into_iter().map(|path| Save::ordinary(&name, path)));
            } else {
                saves.push(Save::exceptional(name, path));
            }
        }
        saves.sort_by(|one, other| (one.kind, &one.stamp).cmp(&(other.kind, &other.stamp)));
        saves
    }

    /// Deletes the saves that have expired or take too much room. Then it tells the daemon whether a remaining save has
    /// writes that the primary lacks.
    pub fn review(&self, site: &StandbyApp<'_>) {
        self.prune();
        let newest =
            self.saves().into_iter().rev().map(|save| save.path.join(NOTICE)).find(|notice| notice.exists());
        let place = newest.map(|notice| format!("to get them back, read {}", notice.display()));
        // If this report is lost, the next copy repeats it.
        let _ = site.daemon().report(CopyStep::LostWrites { place: place.as_deref() });
    }

    /// Removes a folder of the store that has nothing in it, and then those above it.
    pub fn remove_if_empty(&self, folder: &Path) {
        for folder in folder.ancestors().take_while(|folder| folder.starts_with(&self.folder)) {
            let _ = fs::remove_dir(folder);
        }
    }
}

impl Save {
    /// Describes a save such as `2027-01-04/18-00-00`. `day` is the name of the folder that it is in.
    fn ordinary(day: &str, path: PathBuf) -> Self {
        Self { stamp: format!("{day}T{}", last_name(&path)), path, kind: SaveKind::Ordinary }
    }

    /// Describes a save that is not ordinary. Such a save lies directly in the store, and not in the folder of a day.
    fn exceptional(name: String, path: PathBuf) -> Self {
        let expires = name.ends_with(EXPIRING_ENDING) && !path.join(NOTICE).exists();
        let kind = if expires { SaveKind::LastState } else { SaveKind::Lasting };
        // Format 1 has a save named `before-reboot`. A name without a date gets an empty stamp, and so sorts as the
        // oldest.
        let stamp = if has_date(&name) { name } else { String::new() };
        Self { path, kind, stamp }
    }
}

fn has_date(name: &str) -> bool {
    name.starts_with(|c: char| c.is_ascii_digit())
}

/// Formats a time such as `2027-01-04T18-00-00`, which has 19 characters.
fn stamp(unix: Duration) -> String {
    rfc3339(unix)[..19].replace(':', "-")
}

fn last_name(path: &Path) -> String {
    path.file_name().unwrap_or_default().to_string_lossy().into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use disk::Scratch;

    const DAY: Duration = Duration::from_hours(24);
    /// 2027-01-11 at midnight.
    const NOW: Duration = Duration::from_secs(1_799_625_600);

    fn store_with(test: &str, files: &[&str]) -> (Scratch, SaveStore) {
        let scratch =
            Scratch::new(std::env::temp_dir().join(format!("picored-{test}-{}", std::process::id())))
                .unwrap();
        for file in files {
            disk::replace(&scratch.0.join(file), "data").unwrap();
        }
        let store = SaveStore::new(scratch.0.clone(), 7 * DAY, NOW);
        (scratch, store)
    }

    fn names(store: &SaveStore, saves: Vec<Save>) -> Vec<String> {
        saves
            .iter()
            .map(|save| save.path.strip_prefix(&store.folder).unwrap().display().to_string())
            .collect()
    }

    const FILES: [&str; 9] = [
        "2027-01-03/23-59-59/a",
        "2027-01-04/00-00-01/a",
        "2027-01-10/12-00-00/a",
        "2027-01-01T00-00-00-replaced/a",
        "2027-01-05T00-00-00-replaced/a",
        "2026-12-01T00-00-00-replaced/LOST-WRITES.txt",
        "2026-06-01T00-00-00/a",
        "2026-07-01T00-00-00-reboot/a",
        "before-reboot/a",
    ];

    #[test]
    fn lost_writes_and_the_saves_of_0_9_do_not_expire() {
        let (_scratch, store) = store_with("expiry", &FILES);
        store.prune();
        assert_eq!(
            names(&store, store.saves()),
            [
                "2027-01-04/00-00-01",
                "2027-01-10/12-00-00",
                "2027-01-05T00-00-00-replaced",
                "before-reboot",
                "2026-06-01T00-00-00",
                "2026-07-01T00-00-00-reboot",
                "2026-12-01T00-00-00-replaced"
            ]
        );
        assert!(!store.path("2027-01-03").exists());
    }

    #[test]
    fn the_ordinary_days_give_way_first_and_three_lasting_saves_never() {
        let (_scratch, store) = store_with("order", &FILES);
        assert_eq!(
            names(&store, store.dispensable()),
            [
                "2027-01-03/23-59-59",
                "2027-01-04/00-00-01",
                "2027-01-10/12-00-00",
                "2027-01-01T00-00-00-replaced",
                "2027-01-05T00-00-00-replaced",
                "before-reboot"
            ]
        );
    }

    #[test]
    fn nothing_gives_way_for_a_need_that_cannot_be_met() {
        let (scratch, store) = store_with("need", &FILES);
        assert!(store.make_room(&scratch.0, 1 << 60).unwrap_err().contains("too little disk space"));
        assert_eq!(store.saves().len(), FILES.len());
    }

    #[test]
    fn two_copies_in_one_second_do_not_share_a_save() {
        let (_scratch, store) = store_with("second", &["2027-01-11/00-00-00/a"]);
        assert_eq!(store.name(SaveKind::Ordinary), "2027-01-11/00-00-00+");
    }
}
