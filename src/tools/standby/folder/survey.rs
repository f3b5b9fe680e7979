//! Describes a folder on this server, without changing it. Both the primary and the standby do so before each copy.
//!
//! One walk gives the folder's size, its number of files, and a digest (`totals.rs`). An *entry* is a folder or database in the
//! app's setting `copy`. A *birth* is a file's time of creation with its inode, which tells it from a later file of the same name.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use super::totals::FolderTotals;
use crate::config::data::Data;
use crate::driver::disk::files;
use crate::tools::standby::database::SQLITE_ENDINGS;
use crate::tools::standby::site::StandbyApp;
use crate::tools::standby::state::{BIRTHS_MAX, DataState, Rights, Volume};
use crate::tools::standby::{disk, rights};

/// The first bytes of every SQLite database.
const SQLITE_MAGIC: &[u8] = b"SQLite format 3\0";

/// An entry of `copy` that is a folder.
pub struct Folder {
    /// The folder's path, with all symbolic links resolved.
    pub root: PathBuf,
    /// The files of the SQLite databases in it, which are copied as dumps.
    pub excluded: Vec<PathBuf>,
    /// The paths of all entries of `copy`.
    listed: Vec<PathBuf>,
}

impl Folder {
    /// Resolves the entry at `path`, and looks through the app's other entries for SQLite databases inside it.
    pub fn open(site: &StandbyApp<'_>, path: &str) -> Result<Self, String> {
        let mut folder = Self { root: disk::resolve(path)?, excluded: Vec::new(), listed: Vec::new() };
        for (_, data) in site.parts() {
            let (Data::Folder(path) | Data::Sqlite(path)) = data else { continue };
            let real = disk::resolve(path).ok();
            if matches!(data, Data::Sqlite(_)) {
                // `real` is `None` if the database's file is a link that is not safe to follow. Its name is excluded even
                // then, so that rsync does not copy it as an ordinary file.
                let (parent, name) = path.rsplit_once('/').unwrap_or_default();
                folder
                    .exclude_database(real.clone().or_else(|| Some(disk::resolve(parent).ok()?.join(name))));
            }
            folder.listed.extend(real);
        }
        Ok(folder)
    }

    /// Describes the folder completely, for the server that gives a copy.
    pub fn describe(&self) -> Result<DataState, String> {
        if !self.root.is_dir() {
            return Err(format!("{} is no folder", self.root.display()));
        }
        let FolderTotals { state, digest, uids, gids, .. } = self.tally()?;
        let Rights { has_acls, has_attributes, .. } = state.rights;
        let rights = Rights { has_acls, has_attributes, ..rights::describe(&self.root, &uids, &gids) };
        Ok(DataState { digest: digest.text(), rights, births: self.births(), ..state })
    }

    /// Like [`Self::describe`], but without the owners and births, and the folder need not exist. A standby uses it on
    /// its own folder.
    pub fn inspect(&self) -> Result<DataState, String> {
        let FolderTotals { state, digest, .. } = self.tally()?;
        Ok(DataState { digest: digest.text(), ..state })
    }

    /// The births of the folder's oldest children. See [`DataState::births`].
    pub fn births(&self) -> Vec<String> {
        let mut births =
            Vec::from_iter(disk::children(&self.root).iter().filter_map(|child| disk::birth(child)));
        births.sort_unstable();
        births.truncate(BIRTHS_MAX);
        births
    }

    /// Fails if the path is not a folder. It also fails if the folder has a SQLite database that is not an entry of its
    /// own, because rsync could copy that in the middle of a write.
    pub fn test(&self) -> Result<(), String> {
        let root = self.root.display();
        if self.root.exists() && !self.root.is_dir() {
            return Err(format!("{root} is no folder; for a SQLite database, write \"sqlite:{root}\""));
        }

        let mut advice = None;
        disk::walk(&self.root, &self.excluded, &mut |path, found| {
            if found.is_file() && is_sqlite(path) {
                advice = Some(format!("{0} is a database; add \"sqlite:{0}\" to \"copy\"", path.display()));
            }
        })?;
        advice.map_or(Ok(()), Err)
    }

    /// Excludes a SQLite database with its journal and WAL files, if it lies in this folder.
    fn exclude_database(&mut self, file: Option<PathBuf>) {
        if let Some(file) = file.filter(|file| file.starts_with(&self.root)) {
            self.excluded
                .extend(SQLITE_ENDINGS.map(|ending| PathBuf::from(format!("{}{ending}", file.display()))));
        }
    }

    /// Walks through the folder, and adds up what it finds.
    fn tally(&self) -> Result<FolderTotals, String> {
        let mut totals = FolderTotals::new();
        disk::walk(&self.root, &self.excluded, &mut |path, found| {
            let within = path.strip_prefix(&self.root).unwrap_or(path);
            totals.add(path, within, found, &self.listed);
        })?;

        totals.state.volumes = volumes(&self.root);
        totals.add_links_to_digest();
        Ok(totals)
    }
}

/// The file systems that are mounted at the folder, above it or in it, without the root file system.
fn volumes(root: &Path) -> Vec<Volume> {
    let table = fs::read("/proc/self/mountinfo").unwrap_or_default();
    let table = String::from_utf8_lossy(&table);
    // The fifth field of each line is the mount point, with `\040` for a space.
    let points = BTreeSet::from_iter(
        table.lines().filter_map(|line| Some(line.split(' ').nth(4)?.replace(r"\040", " "))),
    );

    let matters =
        |point: &String| point != "/" && (root.starts_with(point) || Path::new(point).starts_with(root));
    points
        .into_iter()
        .filter(matters)
        .map(|point| Volume { birth: disk::birth(point.as_ref()), mount_point: point })
        .collect()
}

fn is_sqlite(path: &Path) -> bool {
    let has_name = path
        .extension()
        .is_some_and(|ending| ["db", "sqlite", "sqlite3"].iter().any(|known| ending == *known));
    has_name && files::head_of(path, SQLITE_MAGIC.len()).is_ok_and(|head| head.starts_with(SQLITE_MAGIC))
}
