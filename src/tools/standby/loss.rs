//! On the primary: whether it still has the data that it has given to its standbys.
//!
//! A primary that boots without its volume often creates an empty database, and passes its checks.

use std::collections::BTreeMap;
use std::fs::{self, File};

use rustix::fs::{FlockOperation, flock};
use serde::{Deserialize, Serialize};

use super::folder::survey::Folder;
use super::rules::{self, DataAge};
use super::site::Site;
use super::state::{self, State};
use super::{database, disk};
use crate::config::data::Data;
use crate::control::copy::CopyStep;
use crate::encoding::json;

const FILE: &str = "served.json";

/// The data that this server had at the last copy that it gave.
#[derive(Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Served {
    term: u64,
    serial: u64,
    /// By the entries of `copy`.
    parts: BTreeMap<String, Census>,
}

#[derive(PartialEq, Serialize, Deserialize)]
struct Census {
    births: Vec<String>,
    item_count: u64,
}

impl Served {
    pub fn read(site: &Site<'_>) -> Self {
        json::read(&fs::read(site.folder().join(FILE)).unwrap_or_default()).unwrap_or_default()
    }

    /// For a former primary, once all of its data is a copy of the new one's.
    pub fn remove(site: &Site<'_>) {
        let _ = fs::remove_file(site.folder().join(FILE));
    }

    pub fn age(&self) -> DataAge {
        DataAge { term: self.term, serial: self.serial }
    }
}

/// Notes the data of a copy. `states` are in the order of `copy`.
pub fn note(site: &Site<'_>, age: DataAge, states: &[State]) -> Result<(), String> {
    // Two standbys may copy at once.
    let lock_path = site.folder().join("out");
    let lock = fs::create_dir_all(&lock_path)
        .and_then(|()| File::open(&lock_path))
        .map_err(disk::error(&lock_path))?;
    flock(&lock, FlockOperation::LockExclusive).map_err(|errno| disk::error(&lock_path)(errno.into()))?;

    let mut served = Served::read(site);
    if served.term != age.term {
        served = Served { term: age.term, ..Served::default() };
    }
    served.serial = served.serial.max(age.serial);
    for ((entry, _), state) in
        site.parts().into_iter().zip(states).filter(|(_, state)| state.trouble.is_none())
    {
        served
            .parts
            .insert(entry.into(), Census { births: state.births.clone(), item_count: state.item_count });
    }
    disk::replace(&site.folder().join(FILE), &json::text(&served))
}

/// Notes the data of a server that has just been promoted, and may give no copy for a long time.
pub fn note_own_data(site: &Site<'_>) -> Result<(), String> {
    let census = |(_, data)| match count(site, data) {
        Ok(item_count) => {
            State { births: births(site, data).unwrap_or_default(), item_count, ..State::default() }
        }
        Err(why) => State { trouble: Some(why), ..State::default() },
    };
    let states = Vec::from_iter(site.parts().into_iter().map(census));
    note(site, DataAge { term: site.daemon().role()?.term, serial: 0 }, &states)
}

/// Tells the daemon whether the data is there. It tells nothing while a database does not answer.
pub fn inspect(site: &Site<'_>) -> Result<(), String> {
    let step = if is_lost(site, site.daemon().role()?.term)? { CopyStep::Emptied } else { CopyStep::Intact };
    site.daemon().report(step)
}

/// Whether all databases were created anew, and have less than half of their rows. A site without a database is judged by its folders.
///
/// Data that merely shrinks is not lost, and neither is one entry of several. The standbys hold those back.
pub fn is_lost(site: &Site<'_>, term: u64) -> Result<bool, String> {
    let served = Served::read(site);
    let mut parts = site.parts();
    let is_folder = |data: &Data<'_>| matches!(data, Data::Folder(_));
    if !parts.iter().all(|(_, data)| is_folder(data)) {
        parts.retain(|(_, data)| !is_folder(data));
    }

    let mut has_lost_one = false;
    for (entry, data) in parts.into_iter().filter(|_| served.term == term) {
        let Some(before) = served.parts.get(entry).filter(|before| before.item_count > 0) else { continue };
        let births = births(site, data)?;
        if !state::is_recreated(&before.births, &births) {
            return Ok(false);
        }
        let item_count = if births.is_empty() { 0 } else { count(site, data)? };
        if !rules::has_shrunk(before.item_count, item_count, 0) {
            return Ok(false);
        }
        has_lost_one = true;
    }
    Ok(has_lost_one)
}

fn births(site: &Site<'_>, data: Data<'_>) -> Result<Vec<String>, String> {
    match data {
        Data::Folder(path) => Ok(Folder::open(site, path)?.births()),
        _ => database::open(data)?.births(),
    }
}

fn count(site: &Site<'_>, data: Data<'_>) -> Result<u64, String> {
    match data {
        Data::Folder(path) => Ok(Folder::open(site, path)?.inspect()?.item_count),
        _ => database::open(data)?.count_rows(),
    }
}
