//! The store of what copies have replaced, in an app's folder `saved`.
//!
//! | Save | Content | When it is deleted |
//! | --- | --- | --- |
//! | `DAY/TIME` | What an ordinary copy has replaced | After `copy_retention`, or first when the disk is short |
//! | `DAYTTIME-replaced` | The last state before a change of primary, a step back in time, or `--force` | After `copy_retention` |
//! | `DAYTTIME-replaced` with [`NOTICE`] | Writes that the primary lacks | Only when the disk is short, and never the newest three |
//! | Any other name | The data from before the first copy, or a save of version 0.9 | Only when the disk is short, and never the newest three |
//!
//! A *save* is a folder with the data that one copy has overwritten or deleted on this standby, so that the operator can get
//! it back. The first row is `SaveKind::Ordinary`, the second `LastState`, and the last two are `Lasting`. `DAYTTIME` stands
//! for a stamp such as `2027-01-04T18-00-00`. The store may take at most as much of its disk as it leaves free.

use core::time::Duration;
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use super::database::dump::{Dump, WHOLE};
use super::database::{Database, WholeReader};
use super::disk::{self, Space};
use super::site::{StandbyApp, file_name, saves_folder};
use crate::control::copy::CopyStep;
use crate::driver::os::clock::unix_now;
use crate::text::rfc3339;
use crate::tools::host::program::{self, Input};

/// The file that marks a save with lost writes, and says how to read them.
pub const NOTICE: &str = "LOST-WRITES.txt";
const EXPIRING_ENDING: &str = "-replaced";
/// The number of the newest lasting saves that are never deleted, even when the disk is short.
const PROTECTED_MAX: usize = 3;
/// The length of a date such as `2027-01-04`.
const DAY_LENGTH: usize = 10;
/// The number of bytes that are written between two checks of the free space.
const SPACE_CHECK_BYTES: u64 = 8 << 20;

/// One app's saves. A *save* is a folder with the data that one copy has replaced.
pub struct SaveStore {
    folder: PathBuf,
    retention: Duration,
    /// When this copy began, in Unix time.
    now: Duration,
    /// The time `now` as the saves' names have it, such as `2027-01-04T18-00-00`. No earlier save has the same stamp.
    stamp: String,
}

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
    /// The last state before a change of primary, a step back in time, or `--force`.
    LastState,
    /// A save that does not expire, because it may be the only place that has some writes.
    Lasting,
}

#[derive(Clone, Copy, Default)]
struct DiskUsage {
    bytes: u64,
    inodes: u64,
}

impl SaveStore {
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

    pub fn path(&self, name: &str) -> PathBuf {
        self.folder.join(name)
    }

    /// All saves, in the order in which they are deleted when the disk is short.
    pub fn saves(&self) -> Vec<Save> {
        let mut saves = Vec::new();
        for path in disk::children(&self.folder) {
            let name = last_name(&path);
            // A folder that is named after a day has the ordinary saves of that day.
            if name.len() == DAY_LENGTH && name.starts_with(|c: char| c.is_ascii_digit()) {
                let save = |path: PathBuf| Save {
                    stamp: format!("{name}T{}", last_name(&path)),
                    path,
                    kind: SaveKind::Ordinary,
                };
                saves.extend(disk::children(&path).into_iter().map(save));
                continue;
            }
            let expires = name.ends_with(EXPIRING_ENDING) && !path.join(NOTICE).exists();
            // `before-reboot` of version 0.9 has no date, and counts as the oldest.
            let stamp = if name.starts_with(|c: char| c.is_ascii_digit()) { name } else { String::new() };
            saves.push(Save {
                path,
                kind: if expires { SaveKind::LastState } else { SaveKind::Lasting },
                stamp,
            });
        }
        saves.sort_by(|one, other| (one.kind, &one.stamp).cmp(&(other.kind, &other.stamp)));
        saves
    }

    /// Prunes the store, and tells the daemon whether it has lost writes.
    pub fn review(&self, site: &StandbyApp<'_>) {
        self.prune();
        let newest =
            self.saves().into_iter().rev().map(|save| save.path.join(NOTICE)).find(|notice| notice.exists());
        let place = newest.map(|notice| format!("to get them back, read {}", notice.display()));
        // If this report is lost, the next copy repeats it.
        let _ = site.daemon().report(CopyStep::LostWrites { place: place.as_deref() });
    }

    /// Deletes what has expired. Then it deletes more, until the store takes no more of its disk than it leaves free.
    fn prune(&self) {
        let oldest = stamp(self.now.saturating_sub(self.retention));
        for save in self.saves().iter().filter(|save| save.kind != SaveKind::Lasting && save.stamp < oldest) {
            self.remove(&save.path);
        }

        let Ok(space) = Space::at(&self.folder) else { return };
        // Measuring takes a while, and is needless on a disk that is at least half empty.
        if fits(DiskUsage { bytes: space.used_bytes, inodes: space.used_inodes }, &space) {
            return;
        }
        let mut total = usage(&self.folder);
        let mut saves = Vec::from_iter(self.dispensable().into_iter().map(|save| (usage(&save.path), save)));
        // A save that would not fit even alone must not push the others out, so it is sorted to the front (`false` comes
        // first). With an empty store, `free_bytes + total.bytes` would be free, and a save may take half of that.
        saves.sort_by_key(|(own, _)| 2 * own.bytes <= space.free_bytes + total.bytes);
        for (freed, save) in saves {
            if Space::at(&self.folder).is_ok_and(|space| fits(total, &space)) {
                return;
            }
            total = DiskUsage {
                bytes: total.bytes.saturating_sub(freed.bytes),
                inodes: total.inodes.saturating_sub(freed.inodes),
            };
            self.remove(&save.path);
        }
    }

    /// Whether the store has room for `bytes` of files that a copy would delete in `folder`. Only a small deletion may push
    /// other saves out.
    pub fn could_keep(&self, folder: &Path, bytes: u64) -> bool {
        let (Ok(source), Ok(space)) = (Space::at(folder), Space::at(&self.folder)) else { return true };
        // The store may take as much as stays free. If the folder is on the store's disk, the files only move, so the store
        // grows and the free space stays. From another disk, they also shrink the free space by as much, and so count twice.
        let needed = if source.device == space.device { bytes } else { 2 * bytes };
        let is_small = needed <= space.free_bytes / 10;
        is_small || !self.has_retention() || needed + usage(&self.folder).bytes <= space.free_bytes
    }

    /// Fails unless `bytes` can be written at `path`. It deletes saves to make room, but only if that frees enough.
    pub fn make_room(&self, path: &Path, bytes: u64) -> Result<(), String> {
        let space = Space::at(path)?;
        let shortfall = space.shortfall(bytes);

        if shortfall > 0 && space.device == Space::at(&self.folder)?.device {
            let (mut chosen, mut freed) = (Vec::new(), 0);
            // The saves of the copy that is running are spared.
            for save in self.dispensable().into_iter().filter(|save| !save.stamp.starts_with(&self.stamp)) {
                freed += usage(&save.path).bytes;
                chosen.push(save.path);
                if freed >= shortfall {
                    for path in &chosen {
                        self.remove(path);
                    }
                    break;
                }
            }
        }
        disk::require_room(path, bytes)
    }

    /// Writes a dump into a save, as one compressed file, and returns its path. The file appears only when it is complete.
    pub fn add_dump(
        &self,
        name: &str,
        entry: &str,
        database: &dyn Database,
        dump: &Dump,
    ) -> Result<PathBuf, String> {
        let ending = if dump.index.piece(WHOLE).is_some() { "gz" } else { "sql.gz" };
        let path = &self.path(name).join(format!("{}.{ending}", file_name(entry)));
        let content: Input<'_> = &|out| database.write_whole(dump, WholeReader::Client, out);

        let part = path.with_extension("part");
        let result =
            self.compress(&part, content).and_then(|()| fs::rename(&part, path).map_err(disk::error(path)));
        if result.is_err() {
            let _ = fs::remove_file(&part);
            self.remove_if_empty(path.parent().unwrap_or(path));
        }
        result.map(|()| path.clone())
    }

    /// Adds a paragraph to a save's [`NOTICE`], and so keeps the save from expiring.
    pub fn add_notice(&self, name: &str, paragraph: &str) -> Result<(), String> {
        let path = self.path(name).join(NOTICE);
        let text = fs::read_to_string(&path).unwrap_or_else(|_| {
            "This folder has writes that the primary lacks. picored does not put them back.\n\
             Delete the folder when you no longer need it, which also ends the alert.\n"
                .into()
        });
        if text.contains(paragraph) { Ok(()) } else { disk::replace(&path, &format!("{text}\n{paragraph}")) }
    }

    /// Removes a folder of the store that has nothing in it, and then those above it.
    pub fn remove_if_empty(&self, folder: &Path) {
        for folder in folder.ancestors().take_while(|folder| folder.starts_with(&self.folder)) {
            let _ = fs::remove_dir(folder);
        }
    }

    fn compress(&self, path: &Path, content: Input<'_>) -> Result<(), String> {
        let folder = path.parent().unwrap_or(path);
        let mut file =
            fs::create_dir_all(folder).and_then(|()| File::create(path)).map_err(disk::error(path))?;

        let mut gzip = program::command("gzip");
        let output = program::stream(gzip.arg("-1"), content, &mut |compressed| loop {
            self.make_room(path, SPACE_CHECK_BYTES)?;
            if io::copy(&mut compressed.take(SPACE_CHECK_BYTES), &mut file).map_err(disk::error(path))?
                < SPACE_CHECK_BYTES
            {
                return Ok(());
            }
        })?;
        program::result(&gzip, &output)?;
        file.flush().and_then(|()| file.sync_all()).map_err(disk::error(path))
    }

    /// The saves that may be deleted when the disk is short, in the order of deletion.
    fn dispensable(&self) -> Vec<Save> {
        let mut saves = self.saves();
        let protected = saves.iter().filter(|save| save.kind == SaveKind::Lasting).count().min(PROTECTED_MAX);
        saves.truncate(saves.len() - protected);
        saves
    }

    fn remove(&self, save: &Path) {
        let _ = fs::remove_dir_all(save);
        self.remove_if_empty(save);
    }
}

/// Whether a store of this size takes no more of its disk than is free.
fn fits(usage: DiskUsage, space: &Space) -> bool {
    usage.bytes <= space.free_bytes && space.free_inodes.is_none_or(|free| usage.inodes <= free)
}

fn usage(folder: &Path) -> DiskUsage {
    let mut usage = DiskUsage::default();
    let _ = disk::walk(folder, &[], &mut |_, found| {
        usage.bytes += found.blocks() * 512;
        usage.inodes += 1;
    });
    usage
}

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

    const DAY: Duration = Duration::from_secs(86_400);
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
