//! What the copies of all entries share during one copy.
//!
//! An *entry*, or *part*, is one folder or database in the app's setting `copy`. The *source* is the server that gives the
//! copy, and its *manifest* describes its data. The *record* is this standby's file about what it has loaded.
//!
//! Data that a copy replaces goes into a *save*, a folder in the *store*. A save of the kind `LastState` expires after
//! `copy_retention`, and a `Lasting` one does not.

use std::path::Path;

use crate::tools::standby::link::SshLink;
use crate::tools::standby::protocol::{Manifest, Step};
use crate::tools::standby::record::{CopyRecord, Inheritance, Inherited, Loaded};
use crate::tools::standby::rules::{self, DataVersion};
use crate::tools::standby::site::StandbyApp;
use crate::tools::standby::state::DataState;
use crate::tools::standby::store::{SaveKind, SaveStore};

/// Why a copy is made.
#[derive(Clone, Copy, PartialEq)]
pub enum CopyOccasion {
    Routine,
    /// A routine copy that `install` or deploy makes. It names all entries, because the daemon may have been first.
    SetUp,
    /// The operator accepts that the data has shrunk, or that a volume is gone.
    Forced,
    /// The source is another standby, because the primary is dead.
    FromStandby,
}

impl CopyOccasion {
    pub fn is_routine(self) -> bool {
        matches!(self, Self::Routine | Self::SetUp)
    }
}

/// The state of one copy on the standby, from the source's manifest to the last entry.
pub struct Context<'a> {
    pub link: &'a SshLink<'a>,
    pub site: &'a StandbyApp<'a>,
    pub manifest: &'a Manifest,
    pub occasion: CopyOccasion,
    pub store: &'a SaveStore,
    /// If this server has been the primary: the term and serial of the last copy that it gave. Otherwise both are 0.
    pub served: DataVersion,
    /// Set if some of the data here is from another primary.
    pub has_new_primary: bool,
    /// The entries that this server has never copied.
    pub new_entries: Vec<&'a str>,
    pub record: CopyRecord,
}

/// One entry of `copy`.
pub struct CopyPart<'a> {
    /// The entry's index in the manifest, by which the source is asked for it.
    pub position: usize,
    /// Set for a SQLite database that the source has found in a folder.
    pub is_found: bool,
    pub entry: &'a str,
    /// The source's description of the entry's data.
    pub source: &'a DataState,
}

/// The result of copying one entry.
#[derive(Default)]
pub struct PartReport {
    pub has_changed: bool,
    /// What this server would lack as the primary, each with its remedy.
    pub lacks: Vec<String>,
}

/// How to save this server's data of an entry when that is no earlier copy of the source's data, as after a change of
/// primary.
pub struct Turnover {
    /// The kind of the save that gets the data.
    pub kind: SaveKind,
    /// What the new primary had copied of this data before its promotion. The caller compares the data with it, to find
    /// writes that the new primary lacks. `None` if no write can be missing there, or if that cannot be told.
    pub inherited: Option<Inherited>,
}

impl<'a> Context<'a> {
    /// The record of this server's last copy of an entry, if that copy is from the source's current term.
    pub fn loaded(&self, entry: &str) -> Option<&Loaded> {
        self.record.parts.get(entry).filter(|loaded| loaded.term == self.manifest.term)
    }

    /// Decides how to save an entry whose data here is no copy of the source's. Such data is from another primary, from
    /// before the first copy, or from a volume that was mounted after the last copy.
    pub fn turnover(&self, entry: &str) -> Result<Turnover, String> {
        let loaded = self
            .record
            .parts
            .get(entry)
            .map(|loaded| DataVersion { term: loaded.term, serial: loaded.serial });
        // The data from before the first copy has never been on any primary, so its save must never expire.
        let is_first_copy = loaded.is_none() && !self.has_new_primary;
        if is_first_copy {
            return Ok(Turnover { kind: SaveKind::Lasting, inherited: None });
        }

        // Find the version of the data here. It is that of the last copy that this server has loaded, unless it has
        // been the primary since then. Then ask the source what it had copied before its promotion. If that is a later
        // version, the source lacks none of our writes.
        let own = loaded.filter(|loaded| loaded.term > self.served.term).unwrap_or(self.served);
        let inherited = self.link.ask::<Inheritance>(Step::Inheritance)?.remove(entry).unwrap_or_default();
        Ok(Turnover {
            kind: SaveKind::LastState,
            inherited: if rules::is_superseded(own, &inherited) { None } else { Some(inherited) },
        })
    }

    /// The kind of save for an entry whose data here is an earlier copy from the same primary. A forced copy, or one
    /// from another standby, needs a special save. `None` for a routine copy.
    pub fn exceptional_save(&self) -> Option<SaveKind> {
        match self.occasion {
            CopyOccasion::Routine | CopyOccasion::SetUp => None,
            CopyOccasion::Forced | CopyOccasion::FromStandby => Some(SaveKind::LastState),
        }
    }

    /// Writes to the record what this server has of an entry now. It adds the source's term and boot ID.
    pub fn note(&mut self, entry: &str, loaded: Loaded) -> Result<(), String> {
        let (term, boot) = (self.manifest.term, self.manifest.boot.clone());
        self.record.parts.insert(entry.into(), Loaded { term, boot, ..loaded });
        self.record.write(self.site)
    }

    /// Like [`Self::note`], but records the entry's copy as unfinished, so that the next one repeats it after an interruption.
    pub fn note_unfinished(&mut self, entry: &str, loaded: Loaded) -> Result<(), String> {
        self.note(entry, Loaded { digest: String::new(), ..loaded })
    }

    /// The name of the save for what this standby has written while it served. `None` if it has not served. All copies of that
    /// time share one save, so that they cause one alert.
    pub fn save_for_own_writes(&mut self) -> Option<String> {
        let name = self.store.name(SaveKind::LastState);
        let first = self.record.service.as_mut()?.save.get_or_insert_with(|| name.clone());
        Some(if *first == name { name } else { format!("{first}/{}", self.store.name(SaveKind::Lasting)) })
    }

    /// Whether the source has just found this database in a folder, from which earlier copies have brought it as a file.
    pub fn was_ordinary_file(&self, part: &CopyPart<'_>) -> bool {
        let is_first_copy = self.site.parts().iter().any(|(entry, _)| self.new_entries.contains(entry));
        part.is_found && self.new_entries.contains(&part.entry) && !is_first_copy && !self.has_new_primary
    }

    /// The serial to record for this copy. Only the primary numbers copies, so after a copy from another standby the
    /// entry keeps the serial that it had `before`.
    pub fn serial(&self, before: &Loaded) -> u64 {
        self.manifest.serial.unwrap_or(before.serial)
    }

    /// A function that makes room on the disk, by deleting saves if it must. It does not keep the context borrowed.
    pub fn make_room(&self) -> impl Fn(&Path, u64) -> Result<(), String> + use<'a> {
        let store = self.store;
        move |path, bytes| store.make_room(path, bytes)
    }

    /// The command with which the operator accepts a loss on the source, for use in a message.
    pub fn force_command(&self) -> String {
        format!("`picored copy {} --force` on {}", self.site.app, self.site.node())
    }
}
