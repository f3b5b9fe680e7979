//! The *record* in which a standby notes what it has copied of one app, and the lock that allows one copy at a time.
//!
//! The record is a file in the app's folder.
//!
//! An *entry* is one folder or database in the app's setting `copy`, and the *source* is the server that gave the copy. A
//! *save* is a folder in this server's *store*, with the data that a copy has replaced. *Births*, such as times of
//! creation, tell tables and files from later ones of the same name. A *volume* is a mounted file system that a folder is on,
//! or has inside it. The fields named `own_…` describe the data on this server.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::Path;

use rustix::fs::{FlockOperation, flock};
use rustix::io::Errno;
use serde::{Deserialize, Serialize};

use super::database::Applied;
use super::database::dump::Dump;
use super::disk;
use super::site::StandbyApp;
use super::state::{self, Volume};
use super::writers::{self, HeldFile};
use crate::encoding::versioned;
use crate::migrations;
use crate::text::alike;

const FILE: &str = "record.json";
const FORMAT: u64 = 2;

/// The content of `record.json`: what this standby has copied of one app.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct CopyRecord {
    /// What this server has of each entry of `copy`, by the entry's text.
    pub parts: BTreeMap<String, Loaded>,
    /// Why the last promotion was refused. Each attempt stops the site's writes for a while. So while this is set and the
    /// primary takes writes, the daemon does not try again, and only the operator can.
    pub refusal: Option<String>,
    /// Set from the time at which this standby gets visitors, until a copy has saved what they have written.
    pub service: Option<Service>,
}

/// A time in which this standby has served instead of the primary.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Service {
    /// The name of the save with the writes of that time, once there are any.
    pub save: Option<String>,
    /// The number of dumps in that save.
    pub dump_count: u32,
}

/// What this server has of one entry.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Loaded {
    /// The digest on the source. It is empty while a copy of the entry is under way.
    pub digest: String,
    /// The number of files or rows on the source.
    #[serde(rename = "weight")]
    pub item_count: u64,
    /// The term of the primary that the data is from.
    pub term: u64,
    /// The serial of the copy that has brought it.
    pub serial: u64,
    /// The source's boot ID at the last copy.
    pub boot: String,
    /// The births of the data here, after the copy. They show if other data has taken its place since.
    pub own_births: Vec<String>,
    /// The tables or files that the last copy has found to differ from the source's.
    pub differences: Vec<String>,

    /// The digests of a folder's listings on the source and here. They are empty unless the two were proved equal.
    pub listings: [String; 2],
    /// The files that copies have replaced in a folder, and that a program still has open.
    pub held_files: Vec<HeldFile>,
    /// The digest of a folder here, after the copy.
    pub own_digest: String,
    /// The volumes of a folder here, after the copy. `None` in a record of format 1.
    pub own_volumes: Option<Vec<Volume>>,
    /// The volumes of a folder on the source. `None` unless the source has reported them.
    pub volumes: Option<Vec<Volume>>,
    /// Set if the last copy of a folder has left something out. It may have been forbidden to delete files, have
    /// skipped a symbolic link, or have met an owner who has no account here.
    pub is_partial: bool,
    /// Set while a volume of a folder is missing on the source.
    pub lacks_volume: bool,
    /// Set if a folder's owners are copied as numbers instead of names, because a container writes to it. It stays set once
    /// such a container has been seen, since the container may be down at the next copy.
    pub has_numeric_owners: bool,
    /// The save that gets what is replaced in a folder, until a copy is complete.
    pub saving: Option<PendingSave>,

    /// The notes on which tables and which schema have been loaded into a database, so that the next load can skip
    /// them.
    pub applied: Applied,
    /// The owner of a SQLite file on the source, in case the file must be created again.
    pub owner: String,
    /// The permission bits of that file.
    pub mode: u32,
    /// When a dump of a database was last put into the store, in Unix time.
    pub saved_at: Option<u64>,
    /// The last day's changes to a database that may have been accidents, and so have each caused an extra save.
    pub doubts: Vec<Doubt>,
}

/// A table that was emptied, dropped or created anew, which has caused an extra save.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub struct Doubt {
    pub table: String,
    /// When the change was seen, in Unix time.
    pub at: u64,
}

/// The save that a copy of a folder writes to. It is recorded, so that an interrupted copy goes on with the same save.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub struct PendingSave {
    /// The save's name in the store.
    pub name: String,
    /// Set if the folder has writes that the primary lacks.
    pub has_lost_writes: bool,
}

/// What a promoted server had copied last, by the entries of `copy`.
pub type Inheritance = BTreeMap<String, Inherited>;

/// What a promoted server had copied last of one entry. The former primary compares its data with this to find lost writes.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Inherited {
    pub term: u64,
    pub serial: u64,
    pub digest: String,
    /// The identity of each table's piece, by the table's name.
    pub pieces: BTreeMap<String, String>,
}

impl Loaded {
    /// Whether a copy of the entry has been made, and the last one was not interrupted.
    pub fn is_finished(&self) -> bool {
        !self.digest.is_empty()
    }

    /// Opens the last dump in this folder. Returns `None` if the last copy was stored in format 1. That has no index, so
    /// one that lies in the folder is out of date.
    pub fn last_dump(&self, folder: &Path) -> Option<Dump> {
        // A finished load of some rows always leaves notes in `applied`, except in format 1.
        let is_of_format1 = self.is_finished() && self.applied == Applied::default() && self.item_count > 0;
        Dump::open(folder).ok().filter(|_| !is_of_format1)
    }

    /// Whether the data that the last copy has left here was replaced by other data. `own_births` are the births of the
    /// data that is here now. Data that is just empty does not count as replaced.
    pub fn is_displaced(&self, own_births: &[String]) -> bool {
        self.is_finished() && !own_births.is_empty() && state::is_recreated(&self.own_births, own_births)
    }
}

impl CopyRecord {
    /// Reads the app's record. Without one, the next copy saves all that it replaces.
    pub fn read(site: &StandbyApp<'_>) -> Result<Self, String> {
        disk::read_stored(&site.folder().join(FILE), FORMAT, migrations::standby_record)
    }

    /// Reads the record, and writes it with a change.
    pub fn update(site: &StandbyApp<'_>, change: impl FnOnce(&mut Self)) -> Result<(), String> {
        let mut record = Self::read(site)?;
        change(&mut record);
        record.write(site)
    }

    /// Why this server's data is not fit for a primary, each with its remedy: what differs from the source's, and the replaced
    /// files that a program has open.
    pub fn flaws(&self, site: &StandbyApp<'_>) -> Vec<String> {
        let mut flaws = Vec::new();
        for (entry, loaded) in self.parts.iter().filter(|(_, loaded)| !loaded.differences.is_empty()) {
            flaws.push(format!("{entry} differs from the primary's in {}", alike::few(&loaded.differences)));
        }
        if site.policy.role_command().is_none() {
            flaws.extend(writers::lack(self.parts.values().flat_map(|loaded| &loaded.held_files)));
        }
        flaws
    }

    /// Writes the record, unless the file already has the same.
    pub fn write(&self, site: &StandbyApp<'_>) -> Result<(), String> {
        if *self == Self::read(site)? {
            return Ok(());
        }
        disk::replace(&site.folder().join(FILE), &versioned::text(self, FORMAT))
    }

    /// What this server had copied last, for a former primary that asks after this server's promotion.
    pub fn inheritance(self) -> Inheritance {
        let inherited = |Loaded { term, serial, digest, applied, .. }| {
            let pieces = applied.pieces.into_iter().map(|(name, outcome)| (name, outcome.source)).collect();
            Inherited { term, serial, digest, pieces }
        };
        self.parts.into_iter().map(|(entry, loaded)| (entry, inherited(loaded))).collect()
    }
}

/// Waits for the app's lock, which lets one copy or promotion run at a time. Dropping the file releases the lock.
pub fn lock(site: &StandbyApp<'_>) -> Result<File, String> {
    lock_with(site, FlockOperation::LockExclusive)?.ok_or("another copy is running".into())
}

/// Takes the app's lock without waiting. Returns `None` if another copy or promotion holds it.
pub fn try_lock(site: &StandbyApp<'_>) -> Result<Option<File>, String> {
    lock_with(site, FlockOperation::NonBlockingLockExclusive)
}

fn lock_with(site: &StandbyApp<'_>, operation: FlockOperation) -> Result<Option<File>, String> {
    let folder = site.folder();
    let file =
        fs::create_dir_all(&folder).and_then(|()| File::open(&folder)).map_err(disk::error(&folder))?;
    match flock(&file, operation) {
        Ok(()) => Ok(Some(file)),
        Err(Errno::WOULDBLOCK) => Ok(None),
        Err(errno) => Err(disk::error(&folder)(errno.into())),
    }
}
