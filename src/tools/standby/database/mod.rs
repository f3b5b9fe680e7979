//! The databases that a standby can copy: SQLite, MariaDB or MySQL, and PostgreSQL.
//!
//! The primary exports a database as a [`Dump`], a folder with an index and data files. The standby loads the dump, changes
//! only what differs from it, and reads the result back. In all functions, `make_room` makes sure that the disk has room for
//! more bytes.

mod applied;
pub mod dump;
mod interface;
mod mariadb;
mod postgresql;
mod sqlite;

use std::fs;
use std::path::Path;

use super::disk::{self, MakeRoom};
use super::state::DataState;
use crate::config::data::Data;
pub use applied::Applied;
use dump::{Dump, DumpWriter, Piece};
pub use interface::{Database, Load, OmittedTables};
pub use sqlite::{ENDINGS as SQLITE_ENDINGS, is_damage, is_in_use as is_sqlite_in_use};

/// Connects to the database that one entry of the setting `copy` names.
pub fn open(data: Data<'_>, omitted: OmittedTables) -> Result<Box<dyn Database>, String> {
    Ok(match data {
        Data::Sqlite(path) => Box::new(sqlite::Sqlite::open(path, omitted)?),
        Data::MariaDb(name) => Box::new(mariadb::MariaDb::open(name, omitted)?),
        Data::PostgreSql(name) => Box::new(postgresql::PostgreSql::open(name, omitted)?),
        Data::Folder(path) | Data::Age(path) | Data::Except(path) => {
            return Err(format!("{path} is no database"));
        }
    })
}

/// Dumps the database into an empty folder. The standby has the `known` pieces, so the files of unchanged ones may be missing.
pub fn export(
    database: &dyn Database,
    folder: &Path,
    known: &[Piece],
    make_room: MakeRoom<'_>,
) -> Result<Dump, String> {
    fs::create_dir_all(folder).map_err(disk::error(folder))?;
    let mut writer = DumpWriter::new(folder, known, make_room);
    database.export(&mut writer)?;
    writer.finish()
}

/// Migrates a last dump of the stored format 1, which is one file in `folder`.
pub fn convert(database: &dyn Database, folder: &Path, make_room: MakeRoom<'_>) -> Result<Dump, String> {
    let mut writer = DumpWriter::new(folder, &[], make_room);
    database.convert(&mut writer)?;
    writer.finish()
}

/// Describes a database and its dump for a standby.
pub fn describe(database: &dyn Database, dump: &Dump) -> Result<DataState, String> {
    Ok(DataState {
        digest: dump.digest(),
        bytes: dump.index.bytes(),
        item_count: dump.index.row_count(),
        births: dump.index.births.clone(),
        ..database.describe()?
    })
}
