//! The databases that a standby can copy: SQLite, MariaDB or MySQL, and PostgreSQL.
//!
//! The primary exports a database as a [`Dump`], a folder with an index and data files. The standby loads the dump, and
//! changes only what differs from it. In all functions, `make_room` makes sure that the disk has room for more bytes.

mod applied;
pub mod dump;
mod interface;
mod mariadb;
mod postgresql;
mod sqlite;

use std::fs::{self, File};
use std::io::{self, BufWriter, Write};
use std::path::Path;

use super::disk::{self, MakeRoom};
use super::state::DataState;
use crate::config::data::Data;
pub use applied::Applied;
use dump::{Dump, DumpWriter, WHOLE};
pub use interface::{Database, Load, WholeReader};
pub use sqlite::ENDINGS as SQLITE_ENDINGS;

/// Connects to the database that one entry of the setting `copy` names.
pub fn open(data: Data<'_>) -> Result<Box<dyn Database>, String> {
    Ok(match data {
        Data::Sqlite(path) => Box::new(sqlite::Sqlite::open(path)?),
        Data::MariaDb(name) => Box::new(mariadb::MariaDb::open(name)?),
        Data::PostgreSql(name) => Box::new(postgresql::PostgreSql::open(name)?),
        Data::Folder(path) | Data::Age(path) => return Err(format!("{path} is no database")),
    })
}

/// Dumps the database into an empty folder.
pub fn export(database: &dyn Database, folder: &Path, make_room: MakeRoom<'_>) -> Result<Dump, String> {
    fs::create_dir_all(folder).map_err(disk::error(folder))?;
    let mut writer = DumpWriter::new(folder, make_room);
    database.export(&mut writer)?;
    writer.finish()
}

/// Makes a dump from a primary that runs picored 0.9. That version sends a database as one file, which is in `folder`.
pub fn convert(database: &dyn Database, folder: &Path, make_room: MakeRoom<'_>) -> Result<Dump, String> {
    let mut writer = DumpWriter::new(folder, make_room);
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

/// Turns a dump into the single file that version 0.9 expects. Returns the digest of that file.
pub fn join_for_0_9(database: &dyn Database, dump: &Dump, make_room: MakeRoom<'_>) -> Result<String, String> {
    let path = dump.path(WHOLE);
    if !path.exists() {
        make_room(&path, dump.index.bytes())?;
        let write = || -> io::Result<()> {
            let mut file = BufWriter::new(File::create(&path)?);
            database.write_whole(dump, WholeReader::Version0_9, &mut file)?;
            file.flush()
        };
        write().map_err(disk::error(&path))?;
    }

    // Such a standby fetches only the single file, so the rest of the dump can go.
    for other in disk::children(&dump.folder).iter().filter(|other| **other != path) {
        let _ = fs::remove_file(other);
    }
    dump::digest_of(&path)
}
