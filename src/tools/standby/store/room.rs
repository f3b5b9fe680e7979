//! Limits the disk space of the store, in which a standby keeps the data that its copies have replaced.
//!
//! Each *save* is a folder with what one copy has replaced. It expires after `copy_retention`. The exception is a
//! `Lasting` save, which may have writes that exist nowhere else.
//!
//! The store may take at most as much of its disk as it leaves free: with 10 GB free, it may have 10 GB. Beyond that,
//! or when a copy needs the room, saves are deleted early. Those of routine copies go first, and within each kind the
//! oldest go first. The three newest `Lasting` saves are never deleted.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use super::{Save, SaveKind, SaveStore, stamp};
use crate::tools::standby::disk::{self, Space};

/// The number of the newest lasting saves that are never deleted, even when the disk is short.
const PROTECTED_MAX: usize = 3;

/// What a folder takes of its disk.
#[derive(Clone, Copy, Default)]
struct DiskUsage {
    bytes: u64,
    inodes: u64,
}

impl SaveStore {
    /// Deletes what has expired. Then it deletes more, until the store takes no more of its disk than it leaves free.
    pub(super) fn prune(&self) {
        let oldest = stamp(self.now.saturating_sub(self.retention));
        for save in self.saves().iter().filter(|save| save.kind != SaveKind::Lasting && save.stamp < oldest) {
            self.remove(&save.path);
        }
        self.shrink_to_fit();
    }

    /// Deletes saves until the store takes no more of its disk than it leaves free.
    fn shrink_to_fit(&self) {
        let Ok(space) = Space::at(&self.folder) else { return };
        // Measuring takes a while, and is needless on a disk that is at least half empty.
        let whole_disk = DiskUsage { bytes: space.used_bytes, inodes: space.used_inodes };
        if whole_disk.fits(&space) {
            return;
        }

        let mut total = DiskUsage::of(&self.folder);
        let mut saves =
            Vec::from_iter(self.dispensable().into_iter().map(|save| (DiskUsage::of(&save.path), save)));
        // A save that would not fit even into an empty store must not push the others out, so it goes first. An empty
        // store may fill half of the space that is free without it.
        let free_without_store = space.free_bytes + total.bytes;
        saves.sort_by_key(|(size, _)| 2 * size.bytes <= free_without_store); // `false` sorts first.

        for (size, save) in saves {
            if Space::at(&self.folder).is_ok_and(|space| total.fits(&space)) {
                return;
            }
            total.subtract(size);
            self.remove(&save.path);
        }
    }

    /// Whether the store has room for `bytes` of files that a copy would delete in `folder`.
    ///
    /// An amount of up to a tenth of the free space is always accepted, although older saves may have to go for it. A
    /// larger one must fit beside all the existing saves.
    pub fn could_keep(&self, folder: &Path, bytes: u64) -> bool {
        let (Ok(source), Ok(space)) = (Space::at(folder), Space::at(&self.folder)) else { return true };
        // The store may take as much as stays free. If the folder is on the store's disk, the files only move, so the store
        // grows and the free space stays. From another disk, they also shrink the free space by as much, and so count twice.
        let needed = if source.device == space.device { bytes } else { 2 * bytes };
        let is_small = needed <= space.free_bytes / 10;
        // Without retention (`copy_retention` is 0), routine copies save nothing, so no room is needed.
        is_small || !self.has_retention() || needed + DiskUsage::of(&self.folder).bytes <= space.free_bytes
    }

    /// Fails unless `bytes` can be written at `path`. It deletes saves to make room, but only if that frees enough.
    pub fn make_room(&self, path: &Path, bytes: u64) -> Result<(), String> {
        let space = Space::at(path)?;
        let shortfall = space.shortfall(bytes);

        if shortfall > 0 && space.device == Space::at(&self.folder)?.device {
            self.free_if_possible(shortfall);
        }
        disk::require_room(path, bytes)
    }

    /// Deletes as many saves as it takes to free `bytes`, or none if all of them would not be enough.
    fn free_if_possible(&self, bytes: u64) {
        let (mut chosen, mut freed) = (Vec::new(), 0);
        for save in self.dispensable() {
            let is_from_this_copy = save.stamp.starts_with(&self.stamp);
            if is_from_this_copy {
                continue;
            }
            freed += DiskUsage::of(&save.path).bytes;
            chosen.push(save.path);
            if freed >= bytes {
                for path in &chosen {
                    self.remove(path);
                }
                return;
            }
        }
    }

    /// The saves that may be deleted when the disk is short, in the order of deletion.
    pub(super) fn dispensable(&self) -> Vec<Save> {
        let mut saves = self.saves();
        let protected = saves.iter().filter(|save| save.kind == SaveKind::Lasting).count().min(PROTECTED_MAX);
        // The list ends with the lasting saves, the newest last.
        saves.truncate(saves.len() - protected);
        saves
    }

    fn remove(&self, save: &Path) {
        let _ = fs::remove_dir_all(save);
        self.remove_if_empty(save);
    }
}

impl DiskUsage {
    fn of(folder: &Path) -> Self {
        let mut usage = Self::default();
        let _ = disk::walk(folder, &[], &mut |_, found| {
            // stat(2) counts blocks of 512 bytes.
            usage.bytes += found.blocks() * 512;
            usage.inodes += 1;
        });
        usage
    }

    /// Whether a store of this size takes no more of its disk than is free.
    fn fits(self, space: &Space) -> bool {
        self.bytes <= space.free_bytes && space.free_inodes.is_none_or(|free| self.inodes <= free)
    }

    fn subtract(&mut self, other: Self) {
        self.bytes = self.bytes.saturating_sub(other.bytes);
        self.inodes = self.inodes.saturating_sub(other.inodes);
    }
}
