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

    /// Splits a dump of the stored format 1 into pieces. It is one file, which is in the dump's folder already.
    fn convert(&self, dump: &mut DumpWriter<'_>) -> Result<(), String>;

    /// Writes a dump as one file, which the operator can load with the database's own client.
    fn write_whole(&self, dump: &Dump, out: &mut dyn Write) -> io::Result<()>;

    /// The shell commands with which an operator can look at saved data. They load `file`, a compressed output of
    /// [`Self::write_whole`], into a separate database named [`RESCUE`].
    fn rescue_commands(&self, file: &str) -> String;

    /// The *fingerprint* of each table here: a short text that changes whenever its rows do.
    fn fingerprints(&self) -> Result<Fingerprints, String>;

    /// The tables that have rows in the `later` dump, and other rows than in the `earlier` one.
    fn changed_tables(&self, earlier: &Dump, later: &Dump) -> Vec<String> {
        later.index.changed_since(&earlier.index).map(|piece| piece.name.clone()).collect()
    }

    /// Makes the database equal to the dump, and reads the result back. Visitors see either the old data or the new.
    fn load(&self, load: Load<'_>) -> Result<LoadReport, String>;

    /// Lets the database's scheduled jobs run on this new primary. A load stops them.
    fn start_jobs(&self, _starts_scheduler: bool) -> Result<(), String> {
        Ok(())
    }

    /// Stops the database's scheduled jobs on a primary that resigns.
    fn stop_jobs(&self) -> Result<(), String> {
        Ok(())
    }
}

/// The tables whose rows are not copied, as `copy` names them after `except:`. Each kind of database makes an exception for a
/// table that a foreign key points to, because the key would be violated without its rows.
#[derive(Clone, Default)]
pub struct OmittedTables(pub Vec<String>);

impl OmittedTables {
    /// Whether a table of this unquoted name is among them. A `*` at the end of a name stands for any rest.
    pub fn has(&self, table: &str) -> bool {
        self.0
            .iter()
            .any(|name| name.strip_suffix('*').map_or(name == table, |start| table.starts_with(start)))
    }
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
    /// The tables that differ from the source's after the load, each with the reason if that is known.
    pub differences: Vec<String>,
    /// What this server would be missing if it became the primary, such as an account. Each text includes its remedy.
    pub lacks: Vec<String>,
}

/// The most tables that one load leaves as they are, because the database refuses their rows. Each costs another attempt.
pub const HELD_BACK_MAX: usize = 8;
/// The name of the database that [`Database::rescue_commands`] create.
pub const RESCUE: &str = "rescued";
