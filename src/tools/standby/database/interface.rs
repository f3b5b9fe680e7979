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

    /// What a standby must know about the database beyond its dump: the server's version, and for a file its owner and
    /// rights. The other fields of the result stay empty.
    fn describe(&self) -> Result<DataState, String>;

    /// The database's *births*, such as the times of creation of its oldest tables. They show whether it was created anew.
    /// A database that is missing or has no table has none. The query is quick.
    fn births(&self) -> Result<Vec<String>, String>;

    /// Counts the rows that survive a restart. The database must exist.
    fn count_rows(&self) -> Result<u64, String>;

    /// Dumps the database as it is at one moment.
    fn export(&self, dump: &mut DumpWriter<'_>) -> Result<(), String>;

    /// Makes a dump with pieces from a source that runs picored 0.9. That version sends the whole database as one file,
    /// which is in the dump's folder already.
    fn convert(&self, dump: &mut DumpWriter<'_>) -> Result<(), String>;

    /// Writes a dump as one file. `reader` says who will load it.
    fn write_whole(&self, dump: &Dump, reader: WholeReader, out: &mut dyn Write) -> io::Result<()>;

    /// The shell commands with which an operator can look at saved data. They load `file`, a compressed output of
    /// [`Self::write_whole`], into a separate database named [`RESCUE`].
    fn rescue_commands(&self, file: &str) -> String;

    /// The *fingerprint* of each table here: a short text that changes whenever its rows do.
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
    /// Makes sure that the disk of a path has room for a number of bytes, or fails.
    pub make_room: MakeRoom<'a>,
}

/// The result of [`Database::load`].
#[derive(Default)]
pub struct LoadReport {
    /// Whether the load has changed the database.
    pub has_changed: bool,
    /// What this server would be missing if it became the primary, such as an account. Each text includes its remedy.
    pub lacks: Vec<String>,
}

/// The name of the database that [`Database::rescue_commands`] create.
pub const RESCUE: &str = "rescued";
