//! The listings of one folder during a copy, and the proof that rsync has made the folder equal to the source's.
//!
//! The source's folder may change while rsync runs. So a path that differs from the source's listing counts only if a later listing
//! has the same there, and if it still differs after a second run of rsync.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use super::context::{Context, CopyPart};
use super::download;
use crate::tools::standby::disk::{self, Scratch};
use crate::tools::standby::folder::compare::{self, Mismatch, Outlook, PATHS_MAX};
use crate::tools::standby::folder::listing::{self, Item, LISTING};
use crate::tools::standby::folder::receive::FolderTransfer;
use crate::tools::standby::protocol::Step;
use crate::tools::standby::writers::{self, HeldFile};

/// The names of this server's listings from before the copy, and from after it.
const OWN_BEFORE: &str = "own-before";
const OWN: &str = "own";
/// The folder for a listing that the source has made after rsync's run.
const LATER: &str = "later";

pub struct Listings {
    /// Has the listings of this copy.
    scratch: Scratch,
    /// The folder with those of the last copy.
    earlier: PathBuf,
}

impl Listings {
    pub fn new(context: &Context<'_>, part: &CopyPart<'_>) -> Result<Self, String> {
        let scratch = Scratch::new(context.link.scratch().join("listings"))?;
        Ok(Self { scratch, earlier: context.site.dump_folder(part.entry) })
    }

    pub fn own_before(&self) -> PathBuf {
        self.scratch.0.join(OWN_BEFORE)
    }

    pub fn own(&self) -> PathBuf {
        self.scratch.0.join(OWN)
    }

    /// The file for rsync's patterns.
    pub fn patterns(&self) -> PathBuf {
        self.scratch.0.join("patterns")
    }

    fn source(&self) -> PathBuf {
        self.scratch.0.join(LISTING)
    }

    /// Fetches the source's listing, and compares it with the others.
    pub fn look_ahead(&self, context: &Context<'_>, part: &CopyPart<'_>) -> Result<Outlook, String> {
        download::link(&self.earlier.join(LISTING), &self.scratch.0);
        download::listing(context, part, &part.source.listing, &self.scratch.0)?;

        let paths = [self.source(), self.own_before(), self.earlier.join(LISTING), self.earlier.join(OWN)];
        let mut outlook = compare::before_copy(paths.map(|path| listing::read(&path)));
        if !self.earlier.join(OWN).exists() {
            outlook.own_writes.clear();
        }
        Ok(outlook)
    }

    /// Compares the folder here with the source's listing, apart from what `transfer` has left out on purpose.
    pub fn mismatches(&self, transfer: &FolderTransfer<'_>) -> Vec<Mismatch> {
        let is_left_out = |mismatch: &Mismatch| {
            let path = transfer.folder.root.join(&mismatch.path);
            let holds_excluded = transfer.folder.excluded.iter().any(|excluded| excluded.starts_with(&path));
            let is_kept = mismatch.source.is_none() && (!transfer.deletes || holds_excluded);
            is_kept || transfer.untouched.iter().any(|untouched| path.starts_with(untouched))
        };
        let all = compare::mismatches([self.source(), self.own()].map(|path| listing::read(&path)));
        all.filter(|mismatch| !is_left_out(mismatch)).take(PATHS_MAX).collect()
    }

    /// Has the source list its folder again, and returns the paths of those `mismatches` at which it has not changed.
    pub fn unexplained(
        &self,
        context: &Context<'_>,
        part: &CopyPart<'_>,
        mismatches: Vec<Mismatch>,
    ) -> Result<BTreeSet<PathBuf>, String> {
        if mismatches.is_empty() {
            return Ok(BTreeSet::new());
        }
        let digest: String = context
            .link
            .ask(Step::List { position: part.position, databases: part.source.databases.clone() })?;
        let later = Scratch::new(self.scratch.0.join(LATER))?;
        download::link(&self.source(), &later.0);
        download::listing(context, part, &digest, &later.0)?;
        Ok(compare::unexplained(mismatches, listing::read(&later.0.join(LISTING))).into_iter().collect())
    }

    /// The files that a program still has open although this copy or an earlier one has replaced them.
    pub fn held_files(&self, root: &Path, earlier: &[HeldFile]) -> Vec<HeldFile> {
        let open = writers::open_files();
        let inodes = BTreeSet::from_iter(open.iter().map(|file| file.inode));
        let mut held = earlier.to_vec();

        // A copy that was interrupted has replaced files too, which only the last complete one has listed.
        let paths = [self.earlier.join(OWN), self.own_before(), self.own()];
        for [earlier, before, now] in listing::align(paths.map(|path| listing::read(&path))) {
            let is_held = |item: &Item| {
                inodes.contains(&item.inode) && now.as_ref().is_none_or(|now| now.inode != item.inode)
            };
            for Item { path, device, inode, .. } in earlier.into_iter().chain(before).filter(is_held) {
                let file = HeldFile { path: root.join(path).display().to_string(), device, inode };
                if !held.contains(&file) {
                    held.push(file);
                }
            }
        }
        // The program may have renamed the file itself, as when it rotates a log.
        let present = BTreeSet::from_iter(
            listing::read(&self.own()).map(|item| item.inode).filter(|inode| inodes.contains(inode)),
        );
        held.retain(|file| file.holder(&open).is_some() && !present.contains(&file.inode));
        held
    }

    /// Keeps the listings for the next copy.
    pub fn keep(self) -> Result<(), String> {
        let moved = fs::create_dir_all(&self.earlier)
            .and_then(|()| fs::rename(self.source(), self.earlier.join(LISTING)))
            .and_then(|()| fs::rename(self.own(), self.earlier.join(OWN)));
        moved.map_err(disk::error(&self.earlier))
    }
}
