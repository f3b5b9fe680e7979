//! A SQLite database. Its dump has a single file, or *piece*: a backup made by SQLite. A backup keeps each page at its
//! place, so rsync has little to transfer.
//!
//! The piece is named `WHOLE`. A standby restores it if the *source* (the server that gives the copy) has sent a
//! different one, or if the file here has changed, which its *fingerprint* shows. The dump also has *counters*, the
//! tables' highest IDs, by which a standby notices a database that has gone back in time. The file's *birth* identifies
//! it, so that a new file under the same name is noticed.

mod client;
mod restore;
mod tables;

use core::time::Duration;
use std::fs::{self, File, Metadata};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, PermissionsExt, fchown};
use std::path::{Path, PathBuf};

use rustix::fs::{Mode, OFlags};

use super::applied::Fingerprints;
use super::dump::{self, Dump, DumpWriter, Piece, WHOLE};
use super::interface::{Database, Load, LoadReport, OmittedTables, RESCUE};
use crate::driver::disk::files;
use crate::tools::host::program;
use crate::tools::host::users;
use crate::tools::standby::state::DataState;
use crate::tools::standby::{disk, rights};
use client::{immutable, query, run};

/// The endings of a database's files: the main file, its write-ahead log (WAL), the WAL's index, and the rollback
/// journal.
pub const ENDINGS: [&str; 4] = ["", "-wal", "-shm", "-journal"];
/// The first bytes of every database.
const MAGIC: &[u8] = b"SQLite format 3\0";
/// The size of a database is a multiple of this.
const PAGE_BYTES_MIN: u64 = 512;
/// For how long after a write a database with an unusual name counts as being in use.
const IN_USE_FOR: Duration = Duration::from_hours(1);

/// Whether a file is a database that a program may write to, so that rsync could copy it in the middle of a write. Others, such
/// as an uploaded map or a damaged database, are ordinary files.
pub fn is_in_use(path: &Path, found: &Metadata) -> bool {
    if !found.is_file() || found.len() == 0 || !found.len().is_multiple_of(PAGE_BYTES_MIN) {
        return false;
    }
    let has_usual_name = path
        .extension()
        .is_some_and(|ending| ["db", "sqlite", "sqlite3"].iter().any(|known| ending == *known));
    let is_recent = found.modified().is_ok_and(|time| time.elapsed().unwrap_or_default() < IN_USE_FOR);
    let has_wal = Path::new(&format!("{}-wal", path.display())).exists();
    if !(has_usual_name || is_recent || has_wal) {
        return false;
    }

    files::head_of(path, MAGIC.len()).is_ok_and(|head| head.starts_with(MAGIC))
        && !query(path, &["-readonly"], "SELECT COUNT(*) FROM sqlite_master;")
            .is_err_and(|why| is_damage(&why))
}

/// Whether an error of SQLite says that the file is damaged.
pub fn is_damage(error: &str) -> bool {
    error.contains("not a database") || error.contains("malformed")
}

pub struct Sqlite {
    /// The path of the main file, with all symbolic links resolved.
    path: PathBuf,
    omitted: OmittedTables,
}

impl Sqlite {
    pub fn open(path: &str, omitted: OmittedTables) -> Result<Self, String> {
        program::require("sqlite3", "sqlite3")?;
        Ok(Self { path: disk::resolve(path)?, omitted })
    }

    /// The path of the database's file with one of the [`ENDINGS`].
    fn file(&self, ending: &str) -> PathBuf {
        format!("{}{ending}", self.path.display()).into()
    }

    fn main_size(&self) -> u64 {
        self.path.metadata().map_or(0, |found| found.len())
    }

    fn wal_size(&self) -> u64 {
        self.file("-wal").metadata().map_or(0, |found| found.len())
    }

    /// Gives the database's files the source's owner and mode. It creates the main one if that is missing.
    fn adopt_rights(&self, source: &DataState) -> Result<(), String> {
        let owner = users::owner_ids(&source.owner);
        if !self.path.exists() {
            self.create_file(source, owner)?;
        }

        let Some((uid, gid)) = owner else { return Ok(()) };
        for path in ENDINGS.map(|ending| self.file(ending)) {
            let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
            let Ok(file) = rustix::fs::open(&path, flags, Mode::empty()).map(File::from) else { continue };
            // Skip a file with several hard links. The site's user could have linked somebody else's file here, to
            // become its owner.
            if file.metadata().is_ok_and(|found| found.is_file() && found.nlink() == 1) {
                fchown(&file, Some(uid), Some(gid)).map_err(disk::error(&path))?;
                file.set_permissions(fs::Permissions::from_mode(source.mode & 0o666))
                    .map_err(disk::error(&path))?;
            }
        }
        Ok(())
    }

    /// Creates the empty main file. `owner` has the user and group IDs that the source's owner has here, if there is such a user.
    fn create_file(&self, source: &DataState, owner: Option<(u32, u32)>) -> Result<(), String> {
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
        File::create_new(&self.path).map(drop).map_err(disk::error(&self.path))
    }

    /// Adds the backup file in the dump's folder to the index, with its counters.
    fn add_backup(&self, dump: &mut DumpWriter<'_>) -> Result<(), String> {
        let path = dump.folder.join(WHOLE);
        dump.index.pieces.push(Piece {
            name: WHOLE.into(),
            digest: dump::digest_of(&path)?,
            bytes: path.metadata().map_err(disk::error(&path))?.len(),
            rows: tables::count_rows(&immutable(&path), &[], &self.omitted)?,
            ..Piece::default()
        });
        // Errors are ignored: a table that needs an extension of the application may be unreadable, and must not stop the
        // copy.
        dump.index.counters.extend(tables::counters(&immutable(&path), &self.omitted).unwrap_or_default());
        Ok(())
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
        // The host does not know the names of a container's users, so such an owner is given by number.
        let owner = if rights.is_in_container {
            format!("{}:{}", found.uid(), found.gid())
        } else {
            users::owner_names(found.uid(), found.gid())
        };
        Ok(DataState { owner, mode: found.mode() & 0o666, rights, ..DataState::default() })
    }

    fn births(&self) -> Result<Vec<String>, String> {
        match disk::birth(&self.path) {
            Some(birth) if self.main_size() > 0 => Ok(vec![birth]),
            _ => Ok(Vec::new()),
        }
    }

    fn count_rows(&self) -> Result<u64, String> {
        tables::count_rows(&self.path, &["-readonly"], &self.omitted)
    }

    fn export(&self, dump: &mut DumpWriter<'_>) -> Result<(), String> {
        self.test(true)?;
        // Estimate the backup's size. It has the main file's pages and the new ones in the WAL. The WAL may hold many
        // versions of the same page, so we count it with at most the main file's size.
        (dump.make_room)(dump.folder, self.main_size() + self.wal_size().min(self.main_size()))?;
        dump.index.births = self.births()?;

        // Outside a transaction, each write would make the backup begin again.
        let script = format!("BEGIN; SELECT COUNT(*) FROM sqlite_master;\n.backup {WHOLE}\n");
        run(&self.path, dump.folder, &["-readonly"], &script)?;
        tables::empty_omitted(&dump.folder.join(WHOLE), &self.omitted)?;
        self.add_backup(dump)
    }

    fn convert(&self, dump: &mut DumpWriter<'_>) -> Result<(), String> {
        self.add_backup(dump)
    }

    fn write_whole(&self, dump: &Dump, out: &mut dyn Write) -> io::Result<()> {
        dump.copy_piece(WHOLE, out)
    }

    fn rescue_commands(&self, file: &str) -> String {
        format!("zcat {file} >~/{RESCUE}.db\nsqlite3 ~/{RESCUE}.db\n")
    }

    fn fingerprints(&self) -> Result<Fingerprints, String> {
        let Ok(found) = self.path.metadata() else { return Ok(Fingerprints::new()) };
        let (secs, nanos) = (found.mtime(), found.mtime_nsec());
        let print = format!("{} {secs}.{nanos} {} {}", found.ino(), found.len(), self.wal_size());
        Ok([(WHOLE.into(), print)].into())
    }

    fn changed_tables(&self, earlier: &Dump, later: &Dump) -> Vec<String> {
        match [earlier, later].map(|dump| tables::digests(&dump.path(WHOLE))) {
            [Ok(earlier), Ok(later)] => later
                .into_iter()
                .filter(|(name, digest)| earlier.get(name) != Some(digest))
                .map(|(name, _)| name)
                .collect(),
            _ => vec![WHOLE.into()],
        }
    }

    fn load(&self, Load { dump, source, applied, make_room }: Load<'_>) -> Result<LoadReport, String> {
        self.adopt_rights(source)?;
        let piece = dump.index.piece(WHOLE).ok_or("the dump has no database")?;
        let has_changed = !applied.has(piece, &self.fingerprints()?);

        let mut differences = Vec::new();
        if has_changed {
            // The restore writes the whole database into the WAL, and then the main file grows to its new size.
            make_room(&self.path, piece.bytes + piece.bytes.saturating_sub(self.main_size()))?;
            applied.pieces.clear();
            match restore::run_and_prove(self, dump, make_room)? {
                Some(fingerprints) => applied.note_rows(dump, fingerprints),
                None => differences.push("the file".into()),
            }
        }
        Ok(LoadReport {
            has_changed,
            differences,
            lacks: rights::lacks(self.path.parent().unwrap_or(&self.path), &source.rights),
        })
    }
}
