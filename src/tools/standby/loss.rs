//! On the primary: finds out whether it still has the data that it has given to its standbys.
//!
//! A primary that boots without its volume often creates an empty database, and passes its checks. To notice that, it notes
//! two facts about each *entry* (a folder or database in the app's setting `copy`) whenever it gives a copy: the number of
//! files or rows, and the *births*. Those are values, such as times of creation, of the oldest tables or files. If none of the
//! noted births is left, the entry was created anew. If over half of its rows or files are gone too, it is *lost*.

use core::convert::identity;
use std::collections::BTreeMap;
use std::fs::{self, File};

use rustix::fs::{FlockOperation, flock};
use serde::{Deserialize, Serialize};

use super::disk;
use super::folder::survey::Folder;
use super::rules::{self, DataVersion};
use super::site::StandbyApp;
use super::state::{self, DataState};
use crate::config::data::Data;
use crate::control::copy::CopyStep;
use crate::encoding::versioned;

/// The file in the app's folder that stores [`Served`].
const FILE: &str = "served.json";
const FORMAT: u64 = 2;

/// The data that this server had at the last copy that it gave.
#[derive(Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Served {
    term: u64,
    serial: u64,
    /// The data of each entry of `copy`, by the entry's text.
    parts: BTreeMap<String, ServedEntry>,
}

/// The facts about one entry that show later whether its data was lost.
#[derive(PartialEq, Serialize, Deserialize)]
struct ServedEntry {
    births: Vec<String>,
    item_count: u64,
}

impl Served {
    pub fn read(site: &StandbyApp<'_>) -> Result<Self, String> {
        disk::read_stored(&site.folder().join(FILE), FORMAT, identity)
    }

    /// Removes the file. A former primary does so once all of its data is a copy of the new primary's.
    pub fn remove(site: &StandbyApp<'_>) {
        let _ = fs::remove_file(site.folder().join(FILE));
    }

    pub fn version(&self) -> DataVersion {
        DataVersion { term: self.term, serial: self.serial }
    }
}

/// Records which data this server has given in a copy. `states` are in the order of `copy`.
pub fn note(site: &StandbyApp<'_>, version: DataVersion, states: &[DataState]) -> Result<(), String> {
    // Two standbys may copy at once, so take a lock. The folder `out`, which has the dumps for them, serves as its
    // file.
    let lock_path = site.folder().join("out");
    let lock = fs::create_dir_all(&lock_path)
        .and_then(|()| File::open(&lock_path))
        .map_err(disk::error(&lock_path))?;
    flock(&lock, FlockOperation::LockExclusive).map_err(|errno| disk::error(&lock_path)(errno.into()))?;

    let mut served = Served::read(site)?;
    if served.term != version.term {
        served = Served { term: version.term, ..Served::default() };
    }
    served.serial = served.serial.max(version.serial);
    for ((entry, _), state) in
        site.parts().into_iter().zip(states).filter(|(_, state)| state.trouble.is_none())
    {
        served
            .parts
            .insert(entry.into(), ServedEntry { births: state.births.clone(), item_count: state.item_count });
    }
    disk::replace(&site.folder().join(FILE), &versioned::text(&served, FORMAT))
}

/// Records the data of a server that has just been promoted. It may give no copy for a long time, and a loss must be
/// noticed even so.
pub fn note_own_data(site: &StandbyApp<'_>) -> Result<(), String> {
    let states = Vec::from_iter(site.parts().into_iter().map(|(_, data)| measure(site, data)));
    // The serial is 0, because no copy of this term has been given yet.
    note(site, DataVersion { term: site.daemon().role()?.term, serial: 0 }, &states)
}

/// Describes an entry by its births and its number of files or rows only.
fn measure(site: &StandbyApp<'_>, data: Data<'_>) -> DataState {
    match count(site, data) {
        Ok(item_count) => {
            DataState { births: births(site, data).unwrap_or_default(), item_count, ..DataState::default() }
        }
        Err(why) => DataState { trouble: Some(why), ..DataState::default() },
    }
}

/// Tells the daemon whether the data is there. It tells nothing while a database does not answer.
pub fn inspect(site: &StandbyApp<'_>) -> Result<(), String> {
    let step = if is_lost(site, site.daemon().role()?.term)? { CopyStep::Emptied } else { CopyStep::Intact };
    site.daemon().report(step)
}

/// Whether all databases were created anew, and have less than half of their rows. A site without a database is judged
/// by its folders. `term` is this server's current term.
pub fn is_lost(site: &StandbyApp<'_>, term: u64) -> Result<bool, String> {
    let served = Served::read(site)?;
    // Notes from another term say nothing about the data of this one.
    if served.term != term {
        return Ok(false);
    }
    // Judge by the databases alone, if there are any.
    let mut parts = site.parts();
    let is_folder = |data: &Data<'_>| matches!(data, Data::Folder(_));
    if !parts.iter().all(|(_, data)| is_folder(data)) {
        parts.retain(|(_, data)| !is_folder(data));
    }

    // Every entry that had data must be lost, and there must be at least one.
    let mut has_lost_one = false;
    for (entry, data) in parts {
        let Some(before) = served.parts.get(entry).filter(|before| before.item_count > 0) else { continue };
        let births = births(site, data)?;
        if !state::is_recreated(&before.births, &births) {
            return Ok(false);
        }
        let item_count = if births.is_empty() { 0 } else { count(site, data)? };
        // The 0 means that there is no margin for small data.
        if !rules::has_shrunk(before.item_count, item_count, 0) {
            return Ok(false);
        }
        has_lost_one = true;
    }
    Ok(has_lost_one)
}

fn births(site: &StandbyApp<'_>, data: Data<'_>) -> Result<Vec<String>, String> {
    match data {
        Data::Folder(path) => Ok(Folder::open(site, path)?.births()),
        _ => site.database(data)?.births(),
    }
}

fn count(site: &StandbyApp<'_>, data: Data<'_>) -> Result<u64, String> {
    match data {
        Data::Folder(path) => Folder::open(site, path)?.count_files(),
        _ => site.database(data)?.count_rows(),
    }
}
