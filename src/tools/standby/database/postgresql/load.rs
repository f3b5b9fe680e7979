//! Loads a dump from the primary into this standby's PostgreSQL, in one transaction. `transaction.rs` has the SQL.
//!
//! A dump has a *piece* with the rows of each table, and the schema as a list of pg_dump's *entries*. `own` are the entries of
//! this server. `applied` has notes on earlier loads, and a table's *fingerprint* changes with its rows here. Together they show
//! which pieces need no load.
//!
//! If the schemas differ, the same transaction runs a *migration*, which drops the objects that differ and creates them anew.
//! If PostgreSQL refuses that, a second attempt rebuilds all tables.

use core::time::Duration;
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::thread;

use super::catalog::{self, Relation};
use super::client::{Client, ScriptError};
use super::migration::{self, Migration};
use super::schema::{SEQUENCES, Schema};
use super::stale::Extent;
use super::transaction::LoadTransaction;
use crate::tools::standby::database::applied::{Applied, Fingerprints};
use crate::tools::standby::database::dump::{Dump, Piece};
use crate::tools::standby::database::interface::Load;
use crate::tools::standby::docker;

/// How often a load is tried while readers hold the locks that it needs.
const ATTEMPTS_MAX: u32 = 10;
/// The pause between two such attempts.
const PAUSE: Duration = Duration::from_secs(1);

/// Makes the database's schema and rows equal to the dump. Returns whether anything had to be changed.
pub fn run(
    client: &Client,
    schema: &Schema,
    Load { dump, applied, make_room, .. }: Load<'_>,
) -> Result<bool, String> {
    // Nothing is to do if neither side has changed since the last load.
    let relations = catalog::relations(client)?;
    let fingerprints = catalog::fingerprints(client, relations.iter())?;
    let own = catalog::entries(client, &schema.client_encoding)?;
    let has_schema = applied.has_schema(&schema.entries, &own);
    if has_schema && dump.index.data().all(|piece| applied.has(piece, &fingerprints)) {
        return Ok(false);
    }

    // Plan the migration, and choose the pieces. `matches` pairs our entries with the equal ones in the dump.
    let matches = applied.matches(&schema.entries, &own);
    let migration = if has_schema {
        Migration::default()
    } else {
        migration::plan(&schema.entries, &own, &matches, Extent::Differences)
    };
    let pieces = pieces_to_load(dump, applied, &fingerprints, &relations, &migration);

    // Run the load. An empty database is loaded without a transaction, because nobody can be reading it. Such a load is
    // not tried a second time, because it cannot be rolled back.
    let mut work = LoadTransaction { dump, schema, migration, pieces, is_atomic: !relations.is_empty() };
    make_room(&data_folder(client)?, work.bytes_needed(&relations))?;
    let mut result = commit(client, &work);
    let must_rebuild = work.is_atomic && result.as_ref().is_err_and(could_other_plan_succeed);
    if must_rebuild {
        work.migration = migration::plan(&schema.entries, &own, &matches, Extent::AllTables);
        work.pieces = pieces_to_load(dump, applied, &fingerprints, &relations, &work.migration);
        make_room(&data_folder(client)?, work.bytes_needed(&relations))?;
        result = commit(client, &work);
    }
    result.map_err(with_remedy)?;

    // Note what has been loaded, for the next time.
    applied.note_rows(dump, fingerprints_of(client, &work.pieces)?);
    if !has_schema || must_rebuild {
        applied.note_schema(&schema.entries, &catalog::entries(client, &schema.client_encoding)?);
    }

    // `VACUUM` lets the next load reuse the space of the old rows. If it fails, only that space is lost.
    let vacuum = String::from_iter(work.tables().map(|table| format!("VACUUM (ANALYZE) {table};\n")));
    let _ = client.query(&vacuum);
    Ok(true)
}

/// The pieces that a load must write: the sequences, the tables that differ here, and those that the migration drops.
fn pieces_to_load<'a>(
    dump: &'a Dump,
    applied: &Applied,
    fingerprints: &Fingerprints,
    relations: &[Relation],
    migration: &Migration,
) -> Vec<&'a Piece> {
    let dropped = relations.iter().filter(|relation| migration.dropped_relations.contains(&relation.oid));
    let dropped = BTreeSet::from_iter(dropped.map(|relation| &*relation.name));
    dump.index
        .data()
        .filter(|piece| {
            piece.name == SEQUENCES || dropped.contains(&*piece.name) || !applied.has(piece, fingerprints)
        })
        .collect()
}

/// Runs the transaction, and repeats it while it fails only because it cannot get a lock.
fn commit(client: &Client, work: &LoadTransaction<'_>) -> Result<(), ScriptError> {
    let mut attempts = 1;
    loop {
        match client.run(&|out| work.write(out)) {
            Err(refusal) if is_about_locks(&refusal) && work.is_atomic && attempts < ATTEMPTS_MAX => {
                thread::sleep(PAUSE)
            }
            result => return result.map(drop),
        }
        attempts += 1;
    }
}

/// The fingerprints that the tables of these pieces have now.
fn fingerprints_of(client: &Client, pieces: &[&Piece]) -> Result<Fingerprints, String> {
    let loaded = BTreeSet::from_iter(pieces.iter().map(|piece| &*piece.name));
    let relations = catalog::relations(client)?;
    let mut fingerprints =
        catalog::fingerprints(client, relations.iter().filter(|relation| loaded.contains(&*relation.name)))?;
    fingerprints.retain(|name, _| loaded.contains(&**name));
    Ok(fingerprints)
}

/// A folder of the host on the disk that has the database.
fn data_folder(client: &Client) -> Result<PathBuf, String> {
    let folder = PathBuf::from(catalog::settings(client)?.data_folder);
    match &client.container {
        Some(container) => docker::disk_of(container, &folder),
        None => Ok(folder),
    }
}

/// Whether the error is a lock's timeout or a deadlock. The codes are those of PostgreSQL's appendix A.
fn is_about_locks(refusal: &ScriptError) -> bool {
    matches!(refusal.code.as_deref(), Some("55P03" | "40P01"))
}

/// Whether rebuilding all tables could succeed after this error. It cannot if the cause lies outside the statements: a
/// lock, the connection, a lack of resources or the system.
fn could_other_plan_succeed(refusal: &ScriptError) -> bool {
    // The classes are connection errors (08), lack of resources (53), intervention by an operator (57) and system errors
    // (58).
    let is_external = |code: &String| ["08", "53", "57", "58"].iter().any(|class| code.starts_with(class));
    !is_about_locks(refusal) && refusal.code.as_ref().is_some_and(|code| !is_external(code))
}

/// The error's text, with advice for the operator if the cause is a known one.
fn with_remedy(refusal: ScriptError) -> String {
    let remedy = match refusal.code.as_deref() {
        _ if is_about_locks(&refusal) => "; a program here keeps a transaction open",
        // Out of memory, which includes a full table of locks.
        Some("53200") => "; raise max_locks_per_transaction here, and restart PostgreSQL",
        // A missing file or an unsupported feature, which is how a missing extension shows.
        Some("58P01" | "0A000") => "; install the primary's extensions here",
        _ => "",
    };
    refusal.text + remedy
}
