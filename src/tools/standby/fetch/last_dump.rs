//! On a standby: replaces the last dump of one database with a new one from the *source*, the server that gives the copy.
//!
//! `mod.rs` calls [`update`] for each database. The database itself is not changed here: `rows.rs` loads the dump later. Before
//! the old data is given up, `dump_saves.rs` may save it for the operator.
//!
//! `Loaded` is this server's record of the last copy. A database's *births* are values, such as its tables' times of creation,
//! that change when it is created anew. An empty database has none.

use core::cmp::Reverse;
use std::fs;
use std::path::Path;

use super::context::{Context, CopyOccasion, CopyPart};
use super::{download, dump_saves};
use crate::tools::standby::database::dump::{Dump, Piece};
use crate::tools::standby::database::{self, Applied, Database};
use crate::tools::standby::disk::{self, Scratch};
use crate::tools::standby::record::Loaded;
use crate::tools::standby::rules::{self, ROUTINE_ROWS};
use crate::tools::standby::state::{self, SHRINK_MARGIN};

/// The smallest piece that is worth telling the source about, and the most of them for one database.
const KNOWN_BYTES_MIN: u64 = 256 << 10;
const KNOWN_PIECES_MAX: usize = 100;

/// The last copy of the database from the same primary. The default stands for no such copy.
#[derive(Default)]
struct EarlierCopy {
    loaded: Loaded,
    /// The dump of that copy, if it is still here.
    dump: Option<Dump>,
}

/// Fetches the source's dump, saves the data that it replaces, and keeps it as this server's last dump.
pub fn update(context: &mut Context<'_>, part: &CopyPart<'_>, database: &dyn Database) -> Result<(), String> {
    let folder = context.site.dump_folder(part.entry);
    let earlier = earlier_copy(context, part, database, &folder)?;
    // The last dump may be from an earlier primary.
    let recorded = context.record.parts.get(part.entry).cloned();
    let basis = recorded.as_ref().and_then(|loaded| loaded.last_dump(&folder));
    if let Some((loaded, last)) = recorded.as_ref().zip(basis.as_ref()) {
        save_own_writes(context, part, database, loaded, last)?;
    }
    if earlier.as_ref().is_some_and(|earlier| earlier.has_dump_with(&part.source.digest)) {
        return Ok(());
    }
    let follows_earlier_copy = earlier.is_some();
    let EarlierCopy { mut loaded, dump: last_dump } = earlier.unwrap_or_default();

    // We need the old data as a dump, in case it must be saved. If there is no last dump, we dump our own database.
    let own_folder = Scratch::new(context.link.scratch().join("own"))?;
    let own_dump = match last_dump {
        Some(_) => None,
        None => match dump_own_database(context, database, &own_folder, &mut loaded.applied) {
            Ok(dump) => dump,
            // rsync may have copied it in the middle of a write.
            Err(why) if context.was_ordinary_file(part) && database::is_damage(&why) => {
                remove_sqlite(part.entry).map(|()| None)?
            }
            Err(why) => return Err(format!("cannot save the data here: {why}")),
        },
    };
    let old = last_dump.as_ref().or(own_dump.as_ref());

    let new_folder = Scratch::new(context.link.scratch().join("new"))?;
    // The source has left out the pieces that the last dump has, even if the database here has been replaced since.
    let new = download::run(context, part, basis.as_ref().or(old), &new_folder.0)?;

    // Save the old data for the operator, if that is due. `direction` says whether the database has gone back in time.
    if let Some(old) = old
        && has_other_data(old, &new)
    {
        let due = if follows_earlier_copy || context.was_ordinary_file(part) {
            let direction = last_dump.as_ref().map(|last| rules::direction(&last.index, &new.index));
            dump_saves::for_earlier_copy(context, &mut loaded, direction)
        } else {
            Some(dump_saves::for_unrelated_data(context, part.entry, old)?)
        };
        if let Some(due) = due {
            due.write(context, part.entry, database, old)?;
            loaded.saved_at = Some(context.store.unix_secs());
        }
    }

    // Remove the old dump, then write the record, and only then put the new dump in place. In another order, an interruption
    // could leave the old primary's dump beside a record with the new primary's term.
    let _ = fs::remove_dir_all(&folder);
    context.note_unfinished(part.entry, loaded)?;
    fs::create_dir_all(&folder)
        .and_then(|()| fs::rename(&new_folder.0, &folder))
        .map_err(disk::error(&folder))
}

/// The large pieces of an entry's last dump that were proved equal here. The source need not dump them again if its tables still
/// have their checksums.
pub fn proved_pieces(folder: &Path, loaded: &Loaded) -> Vec<Piece> {
    let Some(dump) = loaded.last_dump(folder) else { return Vec::new() };
    let is_proved = |piece: &Piece| {
        loaded.applied.pieces.get(&piece.name).is_some_and(|note| note.source == piece.checksum)
    };

    let mut pieces =
        Vec::from_iter(dump.index.data().filter(|piece| piece.bytes >= KNOWN_BYTES_MIN).cloned());
    pieces.retain(|piece| is_proved(piece) && dump.path(&piece.name).exists());
    pieces.sort_by_key(|piece| Reverse(piece.bytes));
    pieces.truncate(KNOWN_PIECES_MAX);
    pieces
}

/// Saves the database if this standby has served, and has rows that the `last` dump lacks.
fn save_own_writes(
    context: &mut Context<'_>,
    part: &CopyPart<'_>,
    database: &dyn Database,
    loaded: &Loaded,
    last: &Dump,
) -> Result<(), String> {
    if context.record.service.is_none()
        || database.births()?.is_empty()
        || !loaded.applied.has_own_writes(&database.fingerprints()?)
    {
        return Ok(());
    }
    let folder = Scratch::new(context.link.scratch().join("own"))?;
    let own = database::export(database, &folder.0, &[], &context.make_room())?;
    let tables = database.changed_tables(last, &own);
    if tables.is_empty() {
        return Ok(());
    }

    let Some(name) = context.save_for_own_writes() else { return Ok(()) };
    dump_saves::for_own_writes(name, &tables).write(context, part.entry, database, &own)?;
    if let Some(service) = &mut context.record.service {
        service.dump_count += 1;
    }
    context.record.write(context.site)
}

/// Finds the last copy from this primary, with its dump in `folder`. `None` if there was none, or if other data has taken the
/// database's place here since then. It fails if the source has lost too many rows since that copy.
fn earlier_copy(
    context: &Context<'_>,
    part: &CopyPart<'_>,
    database: &dyn Database,
    folder: &Path,
) -> Result<Option<EarlierCopy>, String> {
    let Some(loaded) = context.loaded(part.entry) else { return Ok(None) };
    let earlier = EarlierCopy { dump: loaded.last_dump(folder), loaded: loaded.clone() };
    refuse_shrunk_data(context, part, &earlier)?;

    if loaded.is_displaced(&database.births()?) { Ok(None) } else { Ok(Some(earlier)) }
}

impl EarlierCopy {
    /// Whether the dump is here, and has the data with this digest. The record's digest is empty until the dump has
    /// been loaded, so the dump's own is compared too.
    fn has_dump_with(&self, digest: &str) -> bool {
        let Some(dump) = &self.dump else { return false };
        self.loaded.digest == digest || dump.digest() == digest
    }
}

/// Fails if the source's database has lost over half of its rows, unless the copy is forced.
fn refuse_shrunk_data(
    context: &Context<'_>,
    part: &CopyPart<'_>,
    earlier: &EarlierCopy,
) -> Result<(), String> {
    // Nobody has asked to keep a database that was only found, and it may be a cache. Its last dump is still saved.
    if context.occasion == CopyOccasion::Forced || part.is_found {
        return Ok(());
    }
    let source = part.source;
    let has_rebooted = earlier.loaded.boot != context.manifest.boot;
    let is_recreated =
        earlier.dump.as_ref().is_some_and(|dump| state::is_recreated(&dump.index.births, &source.births));
    let looks_like_accident = has_rebooted || is_recreated || source.item_count == 0;
    // The margin is a number of rows that may always disappear, so that a small database can shrink by half in normal
    // use. It is much smaller if there are signs of an accident.
    let margin = if looks_like_accident { SHRINK_MARGIN } else { ROUTINE_ROWS };

    if rules::has_shrunk(earlier.loaded.item_count, source.item_count, margin) {
        let (entry, server, force) = (part.entry, &context.link.server, context.force_command());
        return Err(format!("{entry} on {server} has shrunk by half; if that is intended, run {force}"));
    }
    Ok(())
}

/// Dumps this server's database, unless it is empty. It also notes the dump's tables in `applied`, as if they had been
/// loaded. The next load then skips those that already equal the source's.
fn dump_own_database(
    context: &Context<'_>,
    database: &dyn Database,
    folder: &Scratch,
    applied: &mut Applied,
) -> Result<Option<Dump>, String> {
    if database.births()?.is_empty() {
        return Ok(None);
    }
    let fingerprints = database.fingerprints()?;
    let dump = database::export(database, &folder.0, &[], &context.make_room())?;
    applied.note_rows(&dump, fingerprints);
    Ok(Some(dump))
}

fn remove_sqlite(entry: &str) -> Result<(), String> {
    let path = disk::resolve(entry.trim_start_matches("sqlite:"))?;
    for ending in database::SQLITE_ENDINGS {
        let _ = fs::remove_file(format!("{}{ending}", path.display()));
    }
    Ok(())
}

fn has_other_data(old: &Dump, new: &Dump) -> bool {
    let (old, new) = (&old.index.pieces, &new.index.pieces);
    old.len() != new.len() || old.iter().zip(new).any(|(old, new)| !old.has_rows_of(new))
}
