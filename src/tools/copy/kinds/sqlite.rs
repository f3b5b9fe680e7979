//! A SQLite database. Its dump is a backup, which keeps each page at its place, so rsync finds few differences.

use std::fs::{self, File};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;

use super::{DUMP, State, dump, folder};
use crate::tools::copy::{disk, program};
use crate::tools::users;

/// An index may need a collation that only the application has.
pub const LASTING_TABLES: &str = r#"SELECT printf('"%w" NOT INDEXED', name) FROM sqlite_master
    WHERE type = 'table' AND rootpage > 0 AND instr(name, char(10)) = 0 AND sql NOT LIKE '%COLLATE%WITHOUT ROWID%'"#;
/// It prints 1 first if a reader has kept it from finishing.
const CHECKPOINT: &str = "PRAGMA wal_checkpoint(TRUNCATE)";

pub fn size(path: &str) -> Result<u64, String> {
    let real = disk::resolve(path)?;
    Ok(real.metadata().map_or(0, |found| found.len()))
}

pub fn dump(path: &str, folder: &Path) -> Result<State, String> {
    let real = disk::resolve(path)?;
    let found = real.metadata().map_err(disk::error(&real))?;
    let wal = fs::metadata(format!("{}-wal", real.display())).map_or(0, |wal| wal.len());
    disk::require_room(&[(folder.into(), found.len() + wal.min(found.len()))])?;

    // Outside a transaction, each write would make the backup begin again.
    let begin = "BEGIN; SELECT COUNT(*) FROM sqlite_master";
    run(&real, folder, &["-readonly"], &[begin, &format!(".backup {DUMP}")])?;
    Ok(State {
        owner: users::owner_names(found.uid(), found.gid()),
        mode: found.mode() & 0o666,
        ..dump::describe(folder)?
    })
}

/// It writes through SQLite, so an application may keep its connection.
pub fn load(path: &str, folder: &Path, source: Option<&State>) -> Result<(), String> {
    let real = disk::resolve(path)?;
    if let Some(source) = source.filter(|_| !real.exists()) {
        create(&real, source)?;
    }

    // Each load puts the whole database into the WAL, and an open connection keeps SQLite from truncating that.
    if run(&real, folder, &[], &[CHECKPOINT])?.starts_with('1') {
        return Err(format!(
            "a program here keeps a transaction open in {path}, so its WAL would grow without end"
        ));
    }
    run(&real, folder, &[], &[&format!(".restore {DUMP}"), CHECKPOINT]).map(drop)
}

/// SQLite makes its journal beside the file, so a new folder gets the same owner.
fn create(path: &Path, source: &State) -> Result<(), String> {
    let chown =
        |path: &Path| program::run(program::command("chown").args(["-h", "--", &source.owner]).arg(path));
    if let Some(parent) = path.parent().filter(|parent| !parent.exists()) {
        folder::create_readable(parent)?;
        chown(parent)?;
    }

    let file = File::create_new(path).map_err(disk::error(path))?;
    file.set_permissions(fs::Permissions::from_mode(source.mode & 0o666)).map_err(disk::error(path))?;
    chown(path).map(drop).inspect_err(|_| drop(fs::remove_file(path)))
}

pub fn query(path: &str, statement: &str) -> Result<String, String> {
    run(&disk::resolve(path)?, "/".as_ref(), &["-readonly"], &[statement])
}

fn run(database: &Path, folder: &Path, options: &[&str], commands: &[&str]) -> Result<String, String> {
    let mut sqlite = program::command("sqlite3");
    sqlite.current_dir(folder).args(["-batch", "-bail", "-init", "/dev/null"]).args(options);
    program::run(sqlite.arg(database).arg(".timeout 30000").args(commands))
}
