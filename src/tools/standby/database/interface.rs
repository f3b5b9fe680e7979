//! What the copy needs from each kind of database.
//!
//! The *source*, which is the server that gives the copy, exports its database as a dump with one *piece* for each table. A
//! standby loads that dump.

use std::io::{self, Write};

use super::applied::{Applied, Fingerprints};
use super::dump::{Dump, DumpWriter};
use crate::tools::standby::disk::MakeRoom;
use crate::tools::standby::state::DataState;

/// One database on this server.
pub trait Database: Sync {
    /// Fails unless this server could give the data (if `is_source` is set) or take it (if not).
    fn test(&self, is_source: bool) -> Result<(), String>;

    /// The fields of [`DataState`] that a dump does not tell: the version and the rights.
    fn describe(&self) -> Result<DataState, String>;

    /// The database's *births*, such as the times of creation of its oldest tables. They show whether it was created anew.
    /// A database that is missing or has no table has none. The query is quick.
    fn births(&self) -> Result<Vec<String>, String>;

    /// Counts the rows that survive a restart. The database must exist.
    fn count_rows(&self) -> Result<u64, String>;

    /// Dumps the database as it is at one moment.
    fn export(&self, dump: &mut DumpWriter<'_>) -> Result<(), String>;

    /// Makes a dump from the single file that version 0.9 sends, which is in the dump's folder.
    fn convert(&self, dump: &mut DumpWriter<'_>) -> Result<(), String>;

    /// Writes a dump as one file, for this reader.
    fn write_whole(&self, dump: &Dump, reader: WholeReader, out: &mut dyn Write) -> io::Result<()>;

    /// The shell commands that load a compressed file from [`Self::write_whole`] into a separate database, named [`RESCUE`].
    fn rescue_commands(&self, file: &str) -> String;

    /// For each table here, a short text that changes whenever its rows do.
    fn fingerprints(&self) -> Result<Fingerprints, String>;

    /// Makes the database equal to the dump. Visitors see either the old data or the new.
    fn load(&self, load: Load<'_>) -> Result<LoadReport, String>;
}

/// Who loads a dump that is one file.
#[derive(Clone, Copy, PartialEq)]
pub enum WholeReader {
    /// The operator, with the database's own client.
    Client,
    /// A standby of version 0.9, which loads the file inside a transaction.
    Version0_9,
}

/// The arguments of [`Database::load`].
pub struct Load<'a> {
    pub dump: &'a Dump,
    /// What the source has said about the database.
    pub source: &'a DataState,
    /// What earlier loads have put into the database. The load updates it.
    pub applied: &'a mut Applied,
    pub make_room: MakeRoom<'a>,
}

#[derive(Default)]
pub struct LoadReport {
    pub has_changed: bool,
    /// What this server would lack as the primary, each with its remedy.
    pub lacks: Vec<String>,
}

/// The name of the database that [`Database::rescue_commands`] create.
pub const RESCUE: &str = "rescued";
