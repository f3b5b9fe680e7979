//! Brings a standby's databases back to its last dumps while the primary cannot give a new copy.
//!
//! A standby's database can lose rows by itself, for example if its container restarts without its volume. The next copy
//! would mend that, but none comes while the primary is down. The standby still has the last dump of each database, and a
//! record (`Loaded`) of how many rows or files it had copied. It keeps no second copy of a folder, so a folder can only be
//! checked.

use crate::config::data::Data;
use crate::tools::standby::database::dump::WHOLE;
use crate::tools::standby::database::{self, Database, Load};
use crate::tools::standby::disk::Scratch;
use crate::tools::standby::folder::survey::Folder;
use crate::tools::standby::record::{CopyRecord, Loaded};
use crate::tools::standby::rules;
use crate::tools::standby::site::StandbyApp;
use crate::tools::standby::state::{DataState, SHRINK_MARGIN};
use crate::tools::standby::store::{SaveKind, SaveStore};

/// Which databases are loaded again, besides those whose load was killed.
#[derive(Clone, Copy, PartialEq)]
pub enum Threshold {
    /// The databases that have lost over half of their rows. Smaller losses are normal, because the application on a
    /// standby that serves visitors may delete a few rows.
    HalfLost,
    /// The databases that have lost any row, because the standby is about to be promoted.
    AnyLost,
}

/// Loads the last dump again into each database that needs it. It fails if a database cannot be repaired. With
/// [`Threshold::AnyLost`], it also fails if a folder has lost over half of its files.
pub fn run(site: &StandbyApp<'_>, threshold: Threshold) -> Result<(), String> {
    let (mut record, term) = (CopyRecord::read(site)?, site.daemon().role()?.term);
    let mut result = Ok(());

    for (entry, data) in site.parts() {
        // Skip a record from another term. A former primary still has the record from its time as a standby, and the dump of
        // that time would overwrite newer data.
        let Some(loaded) = record.parts.get_mut(entry).filter(|loaded| loaded.term == term) else { continue };
        result = result.and(match data {
            Data::Folder(_) if threshold == Threshold::HalfLost => Ok(()),
            Data::Folder(path) => require_files(site, path, loaded),
            _ => site.database(data).and_then(|database| reload(site, entry, &*database, loaded, threshold)),
        });
    }
    record.write(site).and(result)
}

/// Fails if the folder has lost over half of the files of the last copy.
fn require_files(site: &StandbyApp<'_>, path: &str, loaded: &Loaded) -> Result<(), String> {
    let (before, now) = (loaded.item_count, Folder::open(site, path)?.count_files()?);
    if rules::has_shrunk(before, now, SHRINK_MARGIN) {
        return Err(format!(
            "{path} has only {now} of the {before} files of the last copy; is its volume mounted?"
        ));
    }
    Ok(())
}

/// Loads the last dump again if the database has lost rows, or if its last load was killed.
fn reload(
    site: &StandbyApp<'_>,
    entry: &str,
    database: &dyn Database,
    loaded: &mut Loaded,
    threshold: Threshold,
) -> Result<(), String> {
    // `births` lists the oldest tables. If it is empty, the database is missing or has no table, and cannot be queried.
    let rows = if database.births()?.is_empty() { 0 } else { database.count_rows()? };
    // The 0 means that no number of rows may go without counting.
    let has_lost_rows = match threshold {
        Threshold::HalfLost => rules::has_shrunk(loaded.item_count, rows, 0),
        Threshold::AnyLost => rows < loaded.item_count,
    };
    if !has_lost_rows && loaded.is_finished() {
        return Ok(());
    }

    let (store, folder) = (SaveStore::of(site), site.dump_folder(entry));
    let make_room = |path: &_, bytes| store.make_room(path, bytes);
    let dump = match loaded.last_dump(&folder) {
        Some(dump) => dump,
        // The stored format 1 has the dump as one file.
        None if folder.join(WHOLE).exists() => database::convert(database, &folder, &make_room)?,
        None if has_lost_rows => {
            return Err(format!(
                "{entry} has only {rows} of the {} rows of the last copy",
                loaded.item_count
            ));
        }
        None => return Ok(()),
    };

    // The rows that are left may include new ones, so save them before they are replaced.
    if has_lost_rows && rows > 0 {
        let scratch = Scratch::new(site.folder().join("tmp"))?;
        let own = database::export(database, &scratch.0, &[], &make_room)?;
        store.add_dump(&store.name(SaveKind::LastState), entry, database, &own)?;
    }

    // Of the source's description, a load needs only the owner and the mode of a SQLite file, which the record has.
    let source = DataState { owner: loaded.owner.clone(), mode: loaded.mode, ..DataState::default() };
    let report = database.load(Load {
        dump: &dump,
        source: &source,
        applied: &mut loaded.applied,
        make_room: &make_room,
    })?;
    loaded.differences = report.differences;
    loaded.own_births = database.births()?;
    loaded.digest = dump.digest();
    loaded.item_count = dump.index.row_count();
    Ok(())
}
