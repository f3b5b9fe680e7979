//! Describes a folder on this server, without changing it. Both the primary and the standby do so before each copy.
//!
//! One walk gives the folder's size, its number of files, a digest (`totals.rs`) and its listing. An *entry* is a folder or database in the
//! app's setting `copy`. A *birth* is a file's time of creation with its inode, which tells it from a later file of the same name.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, BufWriter, Write};
use std::path::{Component, Path, PathBuf};

use super::listing::Item;
use super::totals::FolderTotals;
use crate::config::data::Data;
use crate::tools::standby::database::{SQLITE_ENDINGS, dump, is_sqlite_in_use};
use crate::tools::standby::site::StandbyApp;
use crate::tools::standby::state::{BIRTHS_MAX, DataState, Rights, Volume};
use crate::tools::standby::{disk, rights};

/// The most SQLite databases that are found in one folder. Further ones are copied as ordinary files.
const DATABASES_MAX: usize = 100;

/// An entry of `copy` that is a folder.
pub struct Folder {
    /// The folder's path, with all symbolic links resolved.
    pub root: PathBuf,
    /// What rsync leaves alone: the paths that `copy` excepts, and the files of SQLite databases, which are copied as dumps.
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
        for excepted in site.exceptions().filter_map(|excepted| Path::new(excepted).strip_prefix(path).ok()) {
            folder.excluded.push(folder.root.join(excepted));
        }
        Ok(folder)
    }

    /// Leaves out the SQLite databases that the source has found in the folder. It fails if one would lie outside it here.
    pub fn without(mut self, databases: &[String]) -> Result<Self, String> {
        for within in databases {
            let file = self.root.join(within);
            let is_plain = Path::new(within).components().all(|part| matches!(part, Component::Normal(_)));
            if !is_plain {
                return Err(format!("{} is not inside the folder", file.display()));
            }
            self.exclude_database(Some(file));
        }
        Ok(self)
    }

    /// Describes the folder completely, for the server that gives a copy, and writes its `listing`. It leaves out the SQLite
    /// databases that are in use, and names them.
    pub fn describe(&self, listing: &Path) -> Result<DataState, String> {
        if !self.root.is_dir() {
            return Err(format!("{} is no folder", self.root.display()));
        }
        let FolderTotals { state, digest, uids, gids, .. } = self.list(listing, DATABASES_MAX)?;
        let Rights { has_acls, has_attributes, .. } = state.rights;
        let rights = Rights { has_acls, has_attributes, ..rights::describe(&self.root, &uids, &gids) };
        Ok(DataState { digest: digest.text(), rights, births: self.births(), ..state })
    }

    /// Like [`Self::describe`], but without the owners, births and databases, and the folder need not exist.
    pub fn inspect(&self, listing: &Path) -> Result<DataState, String> {
        let FolderTotals { state, digest, .. } = self.list(listing, 0)?;
        Ok(DataState { digest: digest.text(), ..state })
    }

    pub fn count_files(&self) -> Result<u64, String> {
        Ok(self.tally(&mut io::sink(), 0)?.state.item_count)
    }

    /// The births of the folder's oldest children. See [`DataState::births`].
    pub fn births(&self) -> Vec<String> {
        let mut births =
            Vec::from_iter(disk::children(&self.root).iter().filter_map(|child| disk::birth(child)));
        births.sort_unstable();
        births.truncate(BIRTHS_MAX);
        births
    }

    /// Fails if the path is not a folder.
    pub fn test(&self) -> Result<(), String> {
        let root = self.root.display();
        if self.root.exists() && !self.root.is_dir() {
            return Err(format!("{root} is no folder; for a SQLite database, write \"sqlite:{root}\""));
        }
        Ok(())
    }

    /// Excludes a SQLite database with its journal and WAL files, if it lies in this folder.
    fn exclude_database(&mut self, file: Option<PathBuf>) {
        if let Some(file) = file.filter(|file| file.starts_with(&self.root)) {
            self.excluded.extend(files_of_database(&file));
        }
    }

    /// Like [`Self::tally`], with the listing in a new file.
    fn list(&self, listing: &Path, databases_max: usize) -> Result<FolderTotals, String> {
        // An earlier listing may have a second link.
        let _ = fs::remove_file(listing);
        let mut file = BufWriter::new(File::create(listing).map_err(disk::error(listing))?);
        let mut totals = self.tally(&mut file, databases_max)?;
        file.flush().map_err(disk::error(listing))?;
        totals.state.listing = dump::digest_of(listing)?;
        Ok(totals)
    }

    /// Walks through the folder, adds up what it finds, and writes the listing. It looks for that many SQLite databases.
    fn tally(&self, listing: &mut dyn Write, databases_max: usize) -> Result<FolderTotals, String> {
        let (mut totals, mut database_files, mut written) = (FolderTotals::new(), Vec::new(), Ok(()));
        disk::walk(&self.root, &self.excluded, &mut |path, found| {
            let within = path.strip_prefix(&self.root).unwrap_or(path);
            if totals.state.databases.len() < databases_max
                && is_sqlite_in_use(path, found)
                && let Some(name) = within.to_str().filter(|name| !name.contains(char::is_control))
            {
                totals.state.databases.push(name.into());
                // The walk comes to the journal and the WAL later, because their names are longer.
                database_files.extend(files_of_database(path));
            }
            if database_files.iter().any(|file: &PathBuf| file.as_os_str() == path.as_os_str()) {
                return;
            }

            totals.add(path, within, found, &self.listed);
            if let Some(item) = Item::of(path, within, found)
                && written.is_ok()
            {
                written = item.write(listing);
            }
        })?;
        written.map_err(|error| {
            format!("cannot write the list of the files in {}: {error}", self.root.display())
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

fn files_of_database(file: &Path) -> [PathBuf; 4] {
    SQLITE_ENDINGS.map(|ending| PathBuf::from(format!("{}{ending}", file.display())))
}
