//! On a standby: loads the dump that `last_dump.rs` has fetched into the database.
//!
//! `mod.rs` calls [`load`] for each database, once all dumps and folders are here. The *source* is the server that gives the
//! copy, and `Loaded` is this server's record of what it has of the database.

use super::context::{Context, CopyPart, PartReport};
use crate::tools::standby::database::dump::Dump;
use crate::tools::standby::database::{Database, Load};
use crate::tools::standby::record::Loaded;
use crate::tools::standby::state::DataState;

/// Makes the database equal to the last dump, and updates the record. That also undoes what this server has written
/// itself. `part` says which database it is, and has the source's description of it.
pub fn load(
    context: &mut Context<'_>,
    part: &CopyPart<'_>,
    database: &dyn Database,
) -> Result<PartReport, String> {
    let dump = Dump::open(&context.site.dump_folder(part.entry))?;
    let mut loaded = context.loaded(part.entry).cloned().unwrap_or_default();
    // `applied` has the notes on earlier loads, by which this one skips the tables that have not changed.
    let load = Load {
        dump: &dump,
        source: part.source,
        applied: &mut loaded.applied,
        make_room: &context.make_room(),
    };
    let report = database.load(load)?;
    loaded.differences = report.differences;

    let is_new = loaded.digest != part.source.digest;
    if is_new {
        loaded.serial = context.serial(&loaded);
        loaded.digest.clone_from(&part.source.digest);
    }
    // Record the source's number of rows, and the owner and mode of a SQLite file. The *births* identify the tables
    // here, so that the next copy notices if the database has been replaced.
    let DataState { item_count, owner, mode, .. } = part.source.clone();
    context.note(part.entry, Loaded { item_count, owner, mode, own_births: database.births()?, ..loaded })?;
    Ok(PartReport { has_changed: is_new || report.has_changed, lacks: report.lacks })
}

/// A warning with its remedy if the two servers' databases have different versions, and so may not load each other's dumps.
pub fn version_lack(context: &Context<'_>, part: &CopyPart<'_>, database: &dyn Database) -> Option<String> {
    let source = part.source.version.as_ref()?;
    let own = database.describe().ok()?.version?;
    if own == *source {
        return None;
    }
    let (server, me) = (&context.link.server, context.site.node());
    Some(format!(
        "{server} has {source} and {me} has {own}, so a copy can fail in either direction; install the same version on both"
    ))
}
