//! Decides whether a standby keeps a database's old dump for the operator when a new one replaces it. `last_dump.rs` asks.
//!
//! The dump goes into a *save*, a folder in this server's store of replaced data. Saving each dump would fill the disk, so the
//! old one is normally saved once a day. It is also saved:
//!
//! - after a *doubtful* change: a table was emptied, dropped or created anew, which may be an accident;
//! - if the primary has rebooted, or its database has gone back in time, or the copy is forced or comes from another standby;
//! - if the data here is no earlier copy from this primary, for example because this server was the primary;
//! - if this standby has written to it while it served.

use super::context::{Context, CopyOccasion};
use crate::tools::standby::database::Database;
use crate::tools::standby::database::dump::{Dump, WHOLE};
use crate::tools::standby::record::{Doubt, Loaded};
use crate::tools::standby::rules::{self, Direction};
use crate::tools::standby::store::{NAMED_MAX, OWN_WRITES, SaveKind};

const DAY_SECS: u64 = 86_400;
/// The most extra saves a day for doubtful changes of one table. Without a limit, a site that empties a table every
/// minute would fill the disk.
const DOUBTFUL_SAVES_MAX: usize = 3;

/// The decision to save a dump.
pub struct DueSave {
    /// The name of the save, which decides how long it is kept.
    name: String,
    /// Which writes the primary lacks, as a sentence. `None` if it lacks none.
    lost_writes: Option<String>,
}

/// Decides whether to save old data that the same primary has given. `loaded` is the record of that earlier copy. `direction`
/// says how the data has changed since then, and is `None` if the old dump is not here to compare with.
pub fn for_earlier_copy(
    context: &Context<'_>,
    loaded: &mut Loaded,
    direction: Option<Direction>,
) -> Option<DueSave> {
    if direction == Some(Direction::Back) && context.occasion != CopyOccasion::FromStandby {
        let server = &context.link.server;
        let text =
            format!("The database on {server} has gone back in time. This is its last state before that.");
        return Some(DueSave { name: context.store.name(SaveKind::LastState), lost_writes: Some(text) });
    }
    // This is so if the copy is forced, or comes from another standby.
    if let Some(kind) = context.exceptional_save() {
        return Some(DueSave { name: context.store.name(kind), lost_writes: None });
    }

    let now = context.store.unix_secs();
    let is_doubtful = record_doubts(&mut loaded.doubts, doubtful_tables(direction), now);
    // After a reboot, the primary may have come back with an old volume. `boot` is the kernel's boot ID.
    let has_rebooted = loaded.boot != context.manifest.boot;
    let is_first_of_day = loaded.saved_at.is_none_or(|saved_at| now / DAY_SECS != saved_at / DAY_SECS);

    let is_due = is_first_of_day || is_doubtful || has_rebooted;
    // The operator can turn ordinary saves off, with a `copy_retention` of 0.
    if is_due && context.store.has_retention() {
        Some(DueSave { name: context.store.name(SaveKind::Ordinary), lost_writes: None })
    } else {
        None
    }
}

/// The tables whose change may be an accident. The name `WHOLE` stands for the whole database.
fn doubtful_tables(direction: Option<Direction>) -> Vec<String> {
    match direction {
        Some(Direction::Forward) => Vec::new(),
        Some(Direction::Doubtful(tables)) => tables,
        Some(Direction::Back) | None => vec![WHOLE.into()],
    }
}

/// Drops the `doubts` that are older than a day, and adds one for each of the `tables`. A table that has had
/// [`DOUBTFUL_SAVES_MAX`] of them gets no further one. Returns whether any was added.
fn record_doubts(doubts: &mut Vec<Doubt>, mut tables: Vec<String>, now: u64) -> bool {
    doubts.retain(|doubt| now.abs_diff(doubt.at) < DAY_SECS);
    tables.retain(|table| doubts.iter().filter(|doubt| doubt.table == *table).count() < DOUBTFUL_SAVES_MAX);

    let has_new_doubts = !tables.is_empty();
    doubts.extend(tables.into_iter().map(|table| Doubt { table, at: now }));
    has_new_doubts
}

/// Decides how to save data that is no earlier copy from this primary, and finds the tables with writes that the primary lacks.
pub fn for_unrelated_data(context: &Context<'_>, entry: &str, own: &Dump) -> Result<DueSave, String> {
    // `turnover` has the kind of save. Its `inherited` describes the last copy that the new primary got before its
    // promotion.
    let turnover = context.turnover(entry)?;
    let tables = match &turnover.inherited {
        Some(inherited) => rules::tables_with_later_writes(&own.index, inherited),
        None => Vec::new(),
    };
    let name = context.store.name(turnover.kind);
    if tables.is_empty() {
        return Ok(DueSave { name, lost_writes: None });
    }
    let text = format!(
        "It has changed here after the last copy that {} got.{}",
        context.link.server,
        look_at(&tables)
    );
    Ok(DueSave { name, lost_writes: Some(text) })
}

/// The save for the tables that this standby has written to while it served.
pub fn for_own_writes(name: String, tables: &[String]) -> DueSave {
    let tables = Vec::from_iter(tables.iter().map(String::as_str));
    DueSave { name, lost_writes: Some(format!("{OWN_WRITES}{}", look_at(&tables))) }
}

fn look_at(tables: &[&str]) -> String {
    // SQLite's dump is a single file named `WHOLE`, so there may be no tables to name.
    if tables == [WHOLE] {
        return String::new();
    }
    format!(" Look at these tables:\n{}", tables[..tables.len().min(NAMED_MAX)].join(", "))
}

impl DueSave {
    /// Puts the dump into the store. If the dump has writes that the primary lacks, a notice beside it tells the
    /// operator how to read them.
    pub fn write(
        &self,
        context: &Context<'_>,
        entry: &str,
        database: &dyn Database,
        dump: &Dump,
    ) -> Result<(), String> {
        let path = context.store.add_dump(&self.name, entry, database, dump)?;

        let Some(lost_writes) = &self.lost_writes else { return Ok(()) };
        let commands = database.rescue_commands(&format!("'{}'", path.display()));
        let notice =
            format!("{entry}\n{lost_writes}\nTo read it, load it into a database of its own:\n\n{commands}");
        context.store.add_notice(&self.name, &notice)
    }
}
