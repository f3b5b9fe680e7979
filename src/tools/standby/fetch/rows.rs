//! On a standby: copies one database. It fetches the dump, saves the data that this replaces, and loads the dump.
//!
//! The *source* is the server that gives the copy. A *save* is a folder in this server's *store* of replaced data. `Loaded`
//! is this server's record of the last copy. *Births* are marks, such as the tables' times of creation, that show whether a
//! database was created anew.
//!
//! Saving each dump would fill the disk, so the old one is normally saved once a day. It is also saved:
//!
//! - after a *doubtful* change: a table was emptied, dropped or created anew, which may be an accident;
//! - if the source has rebooted, or its database has gone back in time, or the copy is forced or comes from another standby;
//! - at a *turnover*: the data here is no earlier copy from this primary, for example because this server was the primary.

use std::fs;

use super::context::{Context, CopyOccasion, CopyPart, PartReport};
use super::download;
use crate::tools::standby::database::dump::{Dump, WHOLE};
use crate::tools::standby::database::{self, Applied, Database, Load};
use crate::tools::standby::disk::{self, Scratch};
use crate::tools::standby::record::{Doubt, Loaded};
use crate::tools::standby::rules::{self, Direction, ROUTINE_ROWS};
use crate::tools::standby::state::{self, DataState, SHRINK_MARGIN};
use crate::tools::standby::store::SaveKind;

const DAY_SECS: u64 = 86_400;
/// The most extra saves a day for doubtful changes of one table. Some sites empty a table every minute.
const DOUBTFUL_SAVES_MAX: usize = 3;
/// How many tables a notice names.
const NAMED_TABLES_MAX: usize = 20;

/// A dump that is to go into the store.
struct DueSave {
    kind: SaveKind,
    /// Which writes the primary lacks, as a sentence. `None` if it lacks none.
    loss: Option<String>,
}

/// Fetches the source's dump, saves the data that it replaces, and keeps it as this server's last dump. It does not change
/// the database.
pub fn fetch(context: &mut Context<'_>, part: &CopyPart<'_>, database: &dyn Database) -> Result<(), String> {
    let folder = context.site.dump_folder(part.entry);
    // `earlier` is the record of the last copy in this term, and `last` is its dump. Neither counts if other data has
    // taken the database's place here since then.
    let mut earlier = context.loaded(part.entry).cloned();
    let mut last = earlier.as_ref().and_then(|loaded| loaded.last_dump(&folder));
    if let Some(loaded) = &earlier {
        refuse_shrunk_data(context, part, loaded, last.as_ref())?;
        if loaded.is_displaced(&database.births()?) {
            earlier = None;
            last = None;
        } else if last
            .as_ref()
            .is_some_and(|last| loaded.digest == part.source.digest || last.digest() == part.source.digest)
        {
            return Ok(());
        }
    }

    // Without a last dump, only the database itself can tell what is replaced.
    let mut loaded = earlier.clone().unwrap_or_default();
    let own_folder = Scratch::new(context.link.scratch().join("own"))?;
    let own = match last {
        Some(_) => None,
        None => dump_own(context, database, &own_folder, &mut loaded.applied)
            .map_err(|why| format!("cannot save the data here: {why}"))?,
    };
    // `old` is the data that the new dump replaces. It is `None` if there is no last dump, and the database here is empty.
    let old = last.as_ref().or(own.as_ref());

    let new_folder = Scratch::new(context.link.scratch().join("new"))?;
    let new = download::run(context, part, database, old, &new_folder.0)?;

    if let Some(old) = old.filter(|old| has_other_data(old, &new)) {
        let direction = last.as_ref().map(|last| rules::direction(&last.index, &new.index));
        // With a record from this term, the old data is an earlier copy from the same primary. Without one, this is a
        // turnover.
        let due = match earlier {
            Some(_) => save_in_term(context, &mut loaded, direction),
            None => Some(save_at_turnover(context, part.entry, old)?),
        };
        if let Some(due) = due {
            save(context, part.entry, database, old, &due)?;
            loaded.saved_at = Some(context.store.unix_secs());
        }
    }

    // Remove the old dump, then write the record, and only then put the new dump in place. In another order, an interruption
    // could leave the old primary's dump beside a record with the new primary's term. The empty digest says that the load is
    // still to come.
    let _ = fs::remove_dir_all(&folder);
    context.note(part.entry, Loaded { digest: String::new(), ..loaded })?;
    fs::create_dir_all(&folder)
        .and_then(|()| fs::rename(&new_folder.0, &folder))
        .map_err(disk::error(&folder))
}

/// Makes the database equal to the last dump. That also undoes what this server has written itself.
pub fn load(
    context: &mut Context<'_>,
    part: &CopyPart<'_>,
    database: &dyn Database,
) -> Result<PartReport, String> {
    let dump = Dump::open(&context.site.dump_folder(part.entry))?;
    let mut loaded = context.loaded(part.entry).cloned().unwrap_or_default();
    let load = Load {
        dump: &dump,
        source: part.source,
        applied: &mut loaded.applied,
        make_room: &context.make_room(),
    };
    let report = database.load(load)?;

    let is_new = loaded.digest != part.source.digest;
    if is_new {
        loaded.serial = context.serial(&loaded);
        loaded.digest.clone_from(&part.source.digest);
    }
    let DataState { item_count, owner, mode, .. } = part.source.clone();
    context.note(part.entry, Loaded { item_count, owner, mode, own_births: database.births()?, ..loaded })?;
    Ok(PartReport { has_changed: is_new || report.has_changed, lacks: report.lacks })
}

/// A warning with its remedy if the two servers' databases have different versions, and so may not load each other's dumps.
pub fn version_lack(context: &Context<'_>, part: &CopyPart<'_>, database: &dyn Database) -> Option<String> {
    let (source, own) = (part.source.version.as_ref()?, database.describe().ok()?.version?);
    let (server, me) = (&context.link.server, context.site.node());
    (own != *source).then(|| {
        format!("{server} has {source} and {me} has {own}, so a copy can fail in either direction; install the same version on both")
    })
}

/// Fails if the source's database has lost over half of its rows, unless the copy is forced.
fn refuse_shrunk_data(
    context: &Context<'_>,
    part: &CopyPart<'_>,
    earlier: &Loaded,
    last: Option<&Dump>,
) -> Result<(), String> {
    let source = part.source;
    let is_recreated = last.is_some_and(|last| state::is_recreated(&last.index.births, &source.births));
    // `margin` is a number of rows that may always go, so that a small database can shrink by half in normal use. The wider
    // margin applies only if the source has not rebooted, and its database is neither new nor empty.
    let is_routine = earlier.boot == context.manifest.boot && !is_recreated && source.item_count > 0;
    let margin = if is_routine { ROUTINE_ROWS } else { SHRINK_MARGIN };

    if context.occasion != CopyOccasion::Forced
        && rules::has_shrunk(earlier.item_count, source.item_count, margin)
    {
        let (entry, server) = (part.entry, &context.link.server);
        return Err(format!(
            "{entry} on {server} has shrunk by half; if that is intended, run {}",
            context.force_command()
        ));
    }
    Ok(())
}

/// Dumps this server's database, unless it is empty. It notes the tables in `applied`, so that those which equal the source's
/// are not loaded again.
fn dump_own(
    context: &Context<'_>,
    database: &dyn Database,
    folder: &Scratch,
    applied: &mut Applied,
) -> Result<Option<Dump>, String> {
    if database.births()?.is_empty() {
        return Ok(None);
    }
    let fingerprints = database.fingerprints()?;
    let dump = database::export(database, &folder.0, &context.make_room())?;
    applied.note_rows(&dump, fingerprints);
    Ok(Some(dump))
}

fn has_other_data(old: &Dump, new: &Dump) -> bool {
    !old.index.pieces.iter().map(|piece| &piece.digest).eq(new.index.pieces.iter().map(|piece| &piece.digest))
}

/// Decides whether to save the old data when the same primary has given it. `direction` is `None` if the last dump is not
/// here.
fn save_in_term(
    context: &Context<'_>,
    earlier: &mut Loaded,
    direction: Option<Direction>,
) -> Option<DueSave> {
    if direction == Some(Direction::Back) && context.occasion != CopyOccasion::FromStandby {
        let loss = format!(
            "The database on {} has gone back in time. This is its last state before that.",
            context.link.server
        );
        return Some(DueSave { kind: SaveKind::LastState, loss: Some(loss) });
    }
    if let Some(kind) = context.exceptional_save() {
        return Some(DueSave { kind, loss: None });
    }

    let now = context.store.unix_secs();
    earlier.doubts.retain(|doubt| now.abs_diff(doubt.at) < DAY_SECS);
    // A doubtful change gets a save of its own, up to a daily limit for each table. `WHOLE` stands for all tables.
    let mut doubted = match direction {
        Some(Direction::Forward) => Vec::new(),
        Some(Direction::Doubtful(tables)) => tables,
        Some(Direction::Back) | None => vec![WHOLE.into()],
    };
    doubted.retain(|table| {
        earlier.doubts.iter().filter(|doubt| doubt.table == *table).count() < DOUBTFUL_SAVES_MAX
    });
    let is_doubtful = !doubted.is_empty();
    earlier.doubts.extend(doubted.into_iter().map(|table| Doubt { table, at: now }));

    // The primary may have come back with an old volume.
    let has_rebooted = earlier.boot != context.manifest.boot;
    let is_first_of_day = earlier.saved_at.is_none_or(|saved_at| now / DAY_SECS != saved_at / DAY_SECS);
    let is_due = is_first_of_day || is_doubtful || has_rebooted;
    if is_due && context.store.has_retention() {
        Some(DueSave { kind: SaveKind::Ordinary, loss: None })
    } else {
        None
    }
}

/// Decides how to save data that is no copy of the source's, and finds the tables with writes that the source lacks.
fn save_at_turnover(context: &Context<'_>, entry: &str, own: &Dump) -> Result<DueSave, String> {
    let turnover = context.turnover(entry)?;
    let tables = turnover
        .inherited
        .map(|inherited| rules::tables_with_later_writes(&own.index, &inherited))
        .unwrap_or_default();

    let mut loss = format!("It has changed here after the last copy that {} got.", context.link.server);
    // SQLite's dump is a single piece named `WHOLE`, so there are no tables to name.
    if tables != [WHOLE] {
        loss +=
            &format!(" Look at these tables:\n{}", tables[..tables.len().min(NAMED_TABLES_MAX)].join(", "));
    }
    Ok(DueSave { kind: turnover.kind, loss: if tables.is_empty() { None } else { Some(loss) } })
}

/// Puts a dump into the store. If it has lost writes, it gets a notice that says how to read them.
fn save(
    context: &Context<'_>,
    entry: &str,
    database: &dyn Database,
    dump: &Dump,
    due: &DueSave,
) -> Result<(), String> {
    let name = context.store.name(due.kind);
    let path = context.store.add_dump(&name, entry, database, dump)?;

    let Some(loss) = &due.loss else { return Ok(()) };
    let commands = database.rescue_commands(&format!("'{}'", path.display()));
    context.store.add_notice(
        &name,
        &format!("{entry}\n{loss}\nTo read it, load it into a database of its own:\n\n{commands}"),
    )
}
