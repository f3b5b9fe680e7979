//! The kinds of data. A folder is sent as it is. A database is sent as a dump, which is loaded in one step.

mod dump;
pub mod folder;
mod mariadb;
mod postgresql;
mod sqlite;

use std::fs;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::disk;
use super::site::Site;
use crate::config::data::Data;
pub use dump::{DUMP, digest_of};

/// Data of a lower weight may shrink as it likes. Rows come and go, as those of sessions do.
const WEIGHT_MIN: u64 = 10;
const ROUTINE_ROWS_MIN: u64 = 200;
/// For one statement.
const TABLES_MAX: usize = 200;

/// Describes one entry of `copy` on one server.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct State {
    /// It changes with the data.
    pub digest: String,
    pub bytes: u64,
    /// The number of files or rows.
    pub weight: u64,
    /// For a SQLite file that does not exist on the standby: `USER:GROUP`, and the mode.
    pub owner: String,
    pub mode: u32,
}

/// Describes the data, and puts a database's [`DUMP`] into `folder`.
pub fn export(site: &Site<'_>, data: Data<'_>, folder: &Path) -> Result<State, String> {
    fs::create_dir_all(folder).map_err(disk::error(folder))?;
    let state = match data {
        Data::Folder(path) if !Path::new(path).is_dir() => return Err(format!("{path} is no folder")),
        Data::Folder(path) => return folder::inspect(site, path),
        Data::Sqlite(path) => sqlite::dump(path, folder)?,
        Data::MariaDb(name) => mariadb::dump(name, folder)?,
        Data::PostgreSql(name) => postgresql::dump(name, folder)?,
        Data::Age(_) => State::default(),
    };
    Ok(State { weight: count_rows(data)?, ..state })
}

/// A quick look at a standby's own data. For a database, `bytes` is an estimate, and the digest says only whether it is
/// empty.
pub fn inspect(site: &Site<'_>, data: Data<'_>) -> Result<State, String> {
    let bytes = match data {
        Data::Folder(path) => return folder::inspect(site, path),
        Data::Sqlite(path) => sqlite::size(path)?,
        Data::MariaDb(name) => mariadb::size(name)?,
        Data::PostgreSql(name) => postgresql::size(name)?,
        Data::Age(_) => 0,
    };
    // A damaged database must not hold up its own repair.
    let weight = count_rows(data).unwrap_or(0);
    Ok(State { digest: (bytes == 0).to_string(), bytes, weight, ..State::default() })
}

fn count_rows(data: Data<'_>) -> Result<u64, String> {
    type Query = fn(&str, &str) -> Result<String, String>;
    let (name, list, query): (_, _, Query) = match data {
        Data::Sqlite(path) => (path, sqlite::LASTING_TABLES, sqlite::query),
        Data::MariaDb(name) => (name, mariadb::LASTING_TABLES, mariadb::query_in),
        Data::PostgreSql(name) => (name, postgresql::LASTING_TABLES, postgresql::query),
        Data::Folder(_) | Data::Age(_) => return Ok(0),
    };

    let tables = query(name, list)?;
    let counts = Vec::from_iter(tables.lines().map(|table| format!("(SELECT COUNT(*) FROM {table})")));
    let add_up = |counts: &[String]| {
        let said = query(name, &format!("SELECT {}", counts.join(" + ")))?;
        said.trim().parse::<u64>().map_err(|_| format!("cannot count the rows of {name}"))
    };
    counts.chunks(TABLES_MAX).map(add_up).sum()
}

/// Replaces the database with the [`DUMP`] in `folder`. Visitors see either the old one or the new one.
pub fn load(data: Data<'_>, folder: &Path, source: Option<&State>) -> Result<(), String> {
    match data {
        Data::Sqlite(path) => sqlite::load(path, folder, source),
        Data::MariaDb(name) => mariadb::load(name, folder),
        Data::PostgreSql(name) => postgresql::load(name, folder),
        Data::Folder(_) | Data::Age(_) => Ok(()),
    }
}

/// Where a copy from `own` to `new` needs room. `work` is the folder of the dumps and the saves.
pub fn needs(
    data: Data<'_>,
    new: &State,
    own: &State,
    work: &Path,
    saves: bool,
) -> Result<Vec<(PathBuf, u64)>, String> {
    let growth = new.bytes.saturating_sub(own.bytes);
    let place = match data {
        Data::Folder(path) => return Ok(vec![(disk::resolve(path)?, growth)]),
        Data::Sqlite(path) => (disk::resolve(path)?, new.bytes + growth),
        // A dump has no indexes.
        Data::MariaDb(_) => (mariadb::data_folder()?, own.bytes.max(2 * new.bytes)),
        Data::PostgreSql(name) => (postgresql::data_folder(name)?, own.bytes.max(2 * new.bytes) + new.bytes),
        Data::Age(_) => return Ok(Vec::new()),
    };
    Ok(vec![place, (work.into(), new.bytes + if saves { own.bytes } else { 0 })])
}

/// That is more often a lost volume or a wrong command than the operator's wish.
pub fn has_shrunk(data: Data<'_>, before: u64, now: u64, follows_reboot: bool) -> bool {
    let is_routine = !follows_reboot && now > 0 && !matches!(data, Data::Folder(_));
    before > 2 * now + if is_routine { ROUTINE_ROWS_MIN } else { WEIGHT_MIN }
}

/// Whether this server could give the data, or could take it.
pub fn test(site: &Site<'_>, data: Data<'_>, is_source: bool) -> Result<(), String> {
    match data {
        Data::Folder(path) | Data::Sqlite(path) if is_source && !Path::new(path).exists() => {
            return Err(format!("{path} does not exist"));
        }
        Data::Folder(path) => return folder::test(site, path),
        Data::Sqlite(_) => require("sqlite3", "sqlite3")?,
        Data::MariaDb(_) => require(mariadb::dumper(), "mariadb-client")?,
        Data::PostgreSql(_) => require("pg_dump", "postgresql-client")?,
        Data::Age(_) => {}
    }

    let bytes = inspect(site, data)?.bytes;
    match data {
        Data::MariaDb(name) if is_source => mariadb::require(name)?,
        _ => {}
    }
    disk::require_room(&[(site.folder(), if is_source { bytes } else { 0 })])
}

fn require(program: &str, package: &str) -> Result<(), String> {
    if super::program::is_installed(program) {
        Ok(())
    } else {
        Err(format!("{program} is not installed; install the package {package}"))
    }
}
