//! A SQLite database. Its dump is one piece: a backup, which keeps each page at its place, so rsync finds few differences.
//!
//! The piece is named `WHOLE`. A standby restores it if the *source* (the server that gives the copy) has sent another, or if
//! the file here has changed, which its *fingerprint* shows. The dump also has *counters*, the tables' highest IDs, by which
//! a standby notices a database that has gone back in time. *Births* tell the file from a later one of the same name.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, PermissionsExt, fchown};
use std::path::{Path, PathBuf};

use rustix::fs::{Mode, OFlags};

use super::applied::Fingerprints;
use super::dump::{self, Counter, Dump, DumpWriter, Piece, WHOLE};
use super::interface::{Database, Load, LoadReport, RESCUE, WholeReader};
use crate::tools::host::program;
use crate::tools::host::users;
use crate::tools::standby::state::DataState;
use crate::tools::standby::{crypto, disk, rights};

/// The endings of a database's files.
pub const ENDINGS: [&str; 4] = ["", "-wal", "-shm", "-journal"];
/// Lists the tables whose rows can be counted, each with `1` if it has row IDs. An index may need a collation that only the
/// application has.
const TABLES: &str = r#"SELECT sql NOT LIKE '%WITHOUT%ROWID%', printf('"%w"', name) FROM sqlite_master
    WHERE type = 'table' AND rootpage > 0 AND instr(name, char(10)) = 0 AND sql NOT LIKE '%COLLATE%WITHOUT ROWID%'
    AND name NOT LIKE 'sqlite\_%' ESCAPE '\'"#;
/// Lists the counters of `AUTOINCREMENT`. It fails if no table has one.
const SEQUENCES: &str = r#"SELECT printf('"%w"', name), seq FROM sqlite_sequence;"#;
/// Moves the WAL's content into the database, and truncates the WAL. Its output begins with 1 if a reader has kept it from
/// finishing.
const CHECKPOINT: &str = "PRAGMA wal_checkpoint(TRUNCATE);\n";

pub struct Sqlite {
    /// The file, without links on the way.
    path: PathBuf,
}

struct SqliteTable {
    quoted_name: String,
    has_row_ids: bool,
}

impl Sqlite {
    pub fn open(path: &str) -> Result<Self, String> {
        program::require("sqlite3", "sqlite3")?;
        Ok(Self { path: disk::resolve(path)? })
    }

    /// The path of the database's file with one of the [`ENDINGS`].
    fn file(&self, ending: &str) -> PathBuf {
        format!("{}{ending}", self.path.display()).into()
    }

    fn size(&self, ending: &str) -> u64 {
        self.file(ending).metadata().map_or(0, |found| found.len())
    }

    /// Gives the database's files the source's owner and mode. It creates the main one if that is missing.
    fn adopt_rights(&self, source: &DataState) -> Result<(), String> {
        let owner = users::owner_ids(&source.owner);
        if !self.path.exists() {
            let Some((uid, gid)) = owner else {
                return Err(format!(
                    "{} belongs to {}; create that user here",
                    self.path.display(),
                    source.owner
                ));
            };
            // SQLite makes its journal beside the file, so a new folder gets the same owner.
            if let Some(parent) = self.path.parent().filter(|parent| !parent.exists()) {
                disk::create_readable(parent)?;
                std::os::unix::fs::lchown(parent, Some(uid), Some(gid)).map_err(disk::error(parent))?;
            }
            File::create_new(&self.path).map_err(disk::error(&self.path))?;
        }

        let Some((uid, gid)) = owner else { return Ok(()) };
        for path in ENDINGS.map(|ending| self.file(ending)) {
            let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
            let Ok(file) = rustix::fs::open(&path, flags, Mode::empty()).map(File::from) else { continue };
            // A hard link could be somebody else's file.
            if file.metadata().is_ok_and(|found| found.is_file() && found.nlink() == 1) {
                fchown(&file, Some(uid), Some(gid)).map_err(disk::error(&path))?;
                file.set_permissions(fs::Permissions::from_mode(source.mode & 0o666))
                    .map_err(disk::error(&path))?;
            }
        }
        Ok(())
    }

    /// Replaces the database's content with the dump. It writes through SQLite, so an application may keep its connection.
    fn restore(&self, dump: &Dump) -> Result<(), String> {
        // Each load puts the whole database into the WAL, and an open connection keeps SQLite from truncating that.
        if run(&self.path, &dump.folder, &[], CHECKPOINT)?.starts_with('1') {
            let path = self.path.display();
            return Err(format!(
                "a program here keeps a transaction open in {path}, so its WAL would grow without end"
            ));
        }
        run(&self.path, &dump.folder, &[], &format!(".restore {WHOLE}\n{CHECKPOINT}")).map(drop)
    }
}

impl Database for Sqlite {
    fn test(&self, is_source: bool) -> Result<(), String> {
        if is_source && !self.path.exists() {
            return Err(format!("{} does not exist", self.path.display()));
        }
        Ok(())
    }

    fn describe(&self) -> Result<DataState, String> {
        let found = self.path.metadata().map_err(disk::error(&self.path))?;
        let folder = self.path.parent().unwrap_or(&self.path);
        let rights = rights::describe(folder, &[found.uid()].into(), &[found.gid()].into());
        let owner = if rights.is_in_container {
            format!("{}:{}", found.uid(), found.gid())
        } else {
            users::owner_names(found.uid(), found.gid())
        };
        Ok(DataState { owner, mode: found.mode() & 0o666, rights, ..DataState::default() })
    }

    fn births(&self) -> Result<Vec<String>, String> {
        match disk::birth(&self.path) {
            Some(birth) if self.size("") > 0 => Ok(vec![birth]),
            _ => Ok(Vec::new()),
        }
    }

    fn count_rows(&self) -> Result<u64, String> {
        count_rows(&self.path, &["-readonly"])
    }

    fn export(&self, dump: &mut DumpWriter<'_>) -> Result<(), String> {
        self.test(true)?;
        // The backup has the file's pages and the new ones in the WAL. The WAL repeats pages, so it counts for at most the
        // file's size.
        (dump.make_room)(dump.folder, self.size("") + self.size("-wal").min(self.size("")))?;
        dump.index.births = self.births()?;

        // Outside a transaction, each write would make the backup begin again.
        let script = format!("BEGIN; SELECT COUNT(*) FROM sqlite_master;\n.backup {WHOLE}\n");
        run(&self.path, dump.folder, &["-readonly"], &script)?;
        add_backup(dump)
    }

    fn convert(&self, dump: &mut DumpWriter<'_>) -> Result<(), String> {
        add_backup(dump)
    }

    fn write_whole(&self, dump: &Dump, _: WholeReader, out: &mut dyn Write) -> io::Result<()> {
        dump.copy_piece(WHOLE, out)
    }

    fn rescue_commands(&self, file: &str) -> String {
        format!("zcat {file} >/root/{RESCUE}.db\nsqlite3 /root/{RESCUE}.db\n")
    }

    fn fingerprints(&self) -> Result<Fingerprints, String> {
        let Ok(found) = self.path.metadata() else { return Ok(Fingerprints::new()) };
        let (secs, nanos) = (found.mtime(), found.mtime_nsec());
        let print = format!("{} {secs}.{nanos} {} {}", found.ino(), found.len(), self.size("-wal"));
        Ok([(WHOLE.into(), print)].into())
    }

    fn load(&self, Load { dump, source, applied, make_room }: Load<'_>) -> Result<LoadReport, String> {
        self.adopt_rights(source)?;
        let piece = dump.index.piece(WHOLE).ok_or("the dump has no database")?;
        let has_changed = !applied.has(piece, &self.fingerprints()?);

        if has_changed {
            // The restore writes the whole database into the WAL, and then the main file grows to its new size.
            make_room(&self.path, piece.bytes + piece.bytes.saturating_sub(self.size("")))?;
            self.restore(dump)?;
            applied.note_rows(dump, self.fingerprints()?);
        }
        Ok(LoadReport {
            has_changed,
            lacks: rights::lacks(self.path.parent().unwrap_or(&self.path), &source.rights),
        })
    }
}

/// Adds the backup file in the dump's folder to the index, with its counters.
fn add_backup(dump: &mut DumpWriter<'_>) -> Result<(), String> {
    let path = dump.folder.join(WHOLE);
    // With `immutable`, SQLite makes no journal or WAL beside the backup.
    let uri = PathBuf::from(format!("file:{}?immutable=1", path.display()));

    dump.index.pieces.push(Piece {
        name: WHOLE.into(),
        digest: dump::digest_of(&path)?,
        bytes: path.metadata().map_err(disk::error(&path))?.len(),
        rows: count_rows(&uri, &[])?,
        is_volatile: false,
    });
    // A table that only the application can read must not stop the copy.
    dump.index.counters.extend(counters(&uri).unwrap_or_default());
    Ok(())
}

fn count_rows(database: &Path, options: &[&str]) -> Result<u64, String> {
    let mut script = String::new();
    for table in tables(database, options)? {
        script += &format!("SELECT COUNT(*) FROM {} NOT INDEXED;\n", table.quoted_name);
    }
    let counts = run(database, "/".as_ref(), options, &script)?;
    Ok(counts.lines().filter_map(|count| count.parse::<u64>().ok()).sum())
}

/// The counter of each table: that of `AUTOINCREMENT`, or else the highest row ID.
fn counters(database: &Path) -> Result<Vec<(String, Counter)>, String> {
    let mut tables = tables(database, &[])?;
    tables.retain(|table| table.has_row_ids);
    let sequences = run(database, "/".as_ref(), &[], SEQUENCES).unwrap_or_default();
    let sequences = BTreeMap::from_iter(sequences.lines().filter_map(|line| line.rsplit_once('|')));

    // A row may span lines, so a random word ends each table's answer.
    let separator = crypto::random_word()?;
    let mut script = String::from(".mode quote\n");
    for SqliteTable { quoted_name: name, .. } in &tables {
        script += &format!("SELECT COALESCE(MAX(rowid), 0) FROM {name};\n");
        script += &format!("SELECT * FROM {name} ORDER BY rowid LIMIT 1;\n.print {separator}\n");
    }
    let answers = run(database, "/".as_ref(), &[], &script)?;

    let mut counters = Vec::new();
    for (table, answer) in tables.into_iter().zip(answers.split(&format!("{separator}\n"))) {
        let (highest_id, first_row) = answer.split_once('\n').unwrap_or_default();
        let sequence = sequences.get(&*table.quoted_name).copied();
        let Ok(value) = sequence.unwrap_or(highest_id).parse() else { continue };
        let first_row = (!first_row.is_empty()).then(|| crypto::digest(first_row));
        counters.push((table.quoted_name, Counter { value, first_row, reuses_numbers: sequence.is_none() }));
    }
    Ok(counters)
}

fn tables(database: &Path, options: &[&str]) -> Result<Vec<SqliteTable>, String> {
    let listing = run(database, "/".as_ref(), options, &format!("{TABLES};\n"))?;
    let rows = listing.lines().filter_map(|line| line.split_once('|'));
    Ok(rows.map(|(flag, name)| SqliteTable { quoted_name: name.into(), has_row_ids: flag == "1" }).collect())
}

/// Runs a script with `sqlite3` in the working directory `folder`, and returns what it prints.
fn run(database: &Path, folder: &Path, options: &[&str], script: &str) -> Result<String, String> {
    let mut sqlite = program::command("sqlite3");
    sqlite.current_dir(folder).args(["-batch", "-bail", "-init", "/dev/null", "-cmd", ".timeout 30000"]);
    let output =
        program::feed(sqlite.args(options).arg(database), &|input| input.write_all(script.as_bytes()))?;
    program::result(&sqlite, &output)
}
