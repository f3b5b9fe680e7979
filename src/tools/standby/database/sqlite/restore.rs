//! Replaces a SQLite database's content with a backup, and reads it back.
//!
//! It writes through SQLite, so an application may keep its connection. SQLite copies each page unchanged, so the proof compares
//! the two files.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::Path;

use super::Sqlite;
use super::client::{command, immutable, query, run};
use crate::tools::host::dialogue::Dialogue;
use crate::tools::standby::database::Database;
use crate::tools::standby::database::applied::Fingerprints;
use crate::tools::standby::database::dump::{Dump, WHOLE};
use crate::tools::standby::disk::{self, MakeRoom};

/// Moves the WAL's content into the database, and truncates the WAL. Its output begins with 1 if a reader has kept it from
/// finishing.
const CHECKPOINT: &str = "PRAGMA wal_checkpoint(TRUNCATE);\n";
/// The size of the file's header, whose counters differ between a database and its backup.
const HEADER_BYTES: usize = 100;
/// The name of a backup with another page size, beside the dump's own.
const CONVERTED: &str = "converted";
/// How often a restore is tried while a program here writes before the result can be read.
const ATTEMPTS_MAX: usize = 3;

enum Outcome {
    /// The database equals the backup, and has these fingerprints.
    Proved(Fingerprints),
    Differs,
    /// Another program has written to the database since the restore.
    Disturbed,
}

/// Restores the dump. Returns the database's fingerprints, or `None` if it differs from the dump.
pub fn run_and_prove(
    sqlite: &Sqlite,
    dump: &Dump,
    make_room: MakeRoom<'_>,
) -> Result<Option<Fingerprints>, String> {
    let backup = with_own_page_size(sqlite, dump, make_room)?;
    let mut outcome = Ok(Outcome::Disturbed);
    for _ in 0..ATTEMPTS_MAX {
        let mut session = Dialogue::start("sqlite3", &mut command(&sqlite.path, &dump.folder, &[]))?;
        let result = attempt(&mut session, sqlite, &dump.folder, backup);
        outcome = session.end(result);
        if !matches!(outcome, Ok(Outcome::Disturbed)) {
            break;
        }
    }
    let _ = fs::remove_file(dump.folder.join(CONVERTED));

    match outcome? {
        Outcome::Proved(fingerprints) => Ok(Some(fingerprints)),
        Outcome::Differs => Ok(None),
        Outcome::Disturbed => Err(format!("a program here keeps writing to {}", sqlite.path.display())),
    }
}

/// The name of the backup to restore. A database with a WAL cannot change its page size, so the dump may have to be converted.
fn with_own_page_size(sqlite: &Sqlite, dump: &Dump, make_room: MakeRoom<'_>) -> Result<&'static str, String> {
    let (backup, own) =
        (dump.path(WHOLE), query(&sqlite.path, &[], "PRAGMA journal_mode; PRAGMA page_size;")?);
    let Some(own_size) = own.strip_prefix("wal\n") else { return Ok(WHOLE) };
    if query(&immutable(&backup), &[], "PRAGMA page_size;")? == own_size {
        return Ok(WHOLE);
    }

    make_room(&dump.folder, dump.index.bytes())?;
    let _ = fs::remove_file(dump.folder.join(CONVERTED));
    let script = format!("PRAGMA page_size = {own_size}; VACUUM INTO '{CONVERTED}';");
    run(&immutable(&backup), &dump.folder, &[], &script).map(|_| CONVERTED)
}

fn attempt(session: &mut Dialogue, sqlite: &Sqlite, folder: &Path, backup: &str) -> Result<Outcome, String> {
    // Each load writes the whole database into the WAL. If the WAL cannot be truncated first, it would grow with every load.
    checkpoint(session, sqlite)?;
    // `data_version` changes when another connection writes.
    session.say(format!(".restore {backup}\nPRAGMA data_version;\n"));
    let version = session.line()?;
    checkpoint(session, sqlite)?;
    session.say("BEGIN IMMEDIATE; PRAGMA data_version;\n");
    if session.line()? != version {
        return Ok(Outcome::Disturbed);
    }

    // The transaction keeps all writers out until the session ends.
    let is_equal = has_same_pages(&sqlite.path, &folder.join(backup)).map_err(disk::error(&sqlite.path))?;
    Ok(if is_equal { Outcome::Proved(sqlite.fingerprints()?) } else { Outcome::Differs })
}

fn checkpoint(session: &mut Dialogue, sqlite: &Sqlite) -> Result<(), String> {
    session.say(CHECKPOINT);
    if session.line()?.starts_with('1') {
        let path = sqlite.path.display();
        return Err(format!(
            "a program here keeps a transaction open in {path}, so its WAL would grow without end"
        ));
    }
    Ok(())
}

fn has_same_pages(database: &Path, backup: &Path) -> io::Result<bool> {
    let mut files = [File::open(database)?, File::open(backup)?];
    for file in &mut files {
        file.read_exact(&mut [0; HEADER_BYTES])?;
    }
    let [database, backup] = files;
    disk::begins_with(database, backup)
}
