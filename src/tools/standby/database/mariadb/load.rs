//! Loads a dump from the primary into this standby's MariaDB, so that a reader sees all tables change at one moment.
//!
//! `plan.rs` decides which tables and other objects must change, and `script.rs` writes the SQL for that. This file runs the
//! SQL, and judges the result.
//!
//! It also updates the notes in `applied`, from which the next load learns what is unchanged. They hold two values for
//! each table: the digest of its *piece*, which is its file in the dump, and its *fingerprint*, which is its checksum
//! here.

use std::collections::BTreeMap;
use std::path::PathBuf;

use super::catalog::{self, Catalog};
use super::client::Client;
use super::plan::LoadPlan;
use super::schema::{Schema, Table};
use super::script::counter;
use super::{rows, script};
use crate::tools::standby::database::dump::Dump;
use crate::tools::standby::database::interface::{Load, LoadReport};
use crate::tools::standby::docker;

/// The start of the error for a statement that has waited too long for a lock.
const LOCK_TIMEOUT: &str = "ERROR 1205";
/// The highest `max_allowed_packet` that the protocol allows.
const PACKET_BYTES_MAX: u64 = 1 << 30;
/// The bytes of a statement that are reserved for the words of an `INSERT` before its row.
const STATEMENT_MARGIN: u64 = 256 << 10;

/// Makes the database's schema, rows and counters equal to the dump.
pub fn run(
    client: &Client,
    schema: &Schema,
    Load { dump, applied, make_room, .. }: Load<'_>,
) -> Result<LoadReport, String> {
    // Compare the dump with what this server has. `own.cleanup` has the SQL that drops the remains of an interrupted
    // load.
    let own = catalog::read(client)?;
    let fingerprints = catalog::fingerprints(client, own.tables.iter())?;
    let pieces = BTreeMap::from_iter(dump.index.data().map(|piece| (&*piece.name, piece)));
    let differs =
        |table: &Table| !pieces.get(&*table.piece()).is_some_and(|piece| applied.has(piece, &fingerprints));

    let matches = applied.matches(&schema.objects, &own.objects);
    let plan = LoadPlan::new(dump, schema, &own, &matches, &differs);
    let changes_schema = plan.changes_objects() || !own.cleanup.is_empty();
    if !changes_schema && plan.refilled.is_empty() {
        set_counters(client, dump, &own)?;
        return Ok(LoadReport::default());
    }

    // `refilled` has the tables that get new rows. Reserve twice their size, for the indexes and the server's logs.
    let bytes: u64 =
        plan.refilled.iter().filter_map(|table| pieces.get(&*table.piece())).map(|piece| piece.bytes).sum();
    make_room(&data_folder(client)?, 2 * bytes)?;
    // Write the rows. If the schema changes, they go into new tables, which the second script swaps in.
    with_room_for_rows(client, &plan, &|| client.run(&|out| script::write_rows(&plan, &own.cleanup, out)))?;
    let errors = if changes_schema { client.run_all(&script::swap(&plan))? } else { Vec::new() };

    let own = catalog::read(client)?;
    // Judge the result, and note what has been loaded.
    fail_if_incomplete(&errors, &own)?;
    applied.note_rows(dump, catalog::fingerprints(client, plan.refilled.iter().copied())?);
    if errors.is_empty() && changes_schema {
        applied.note_schema(&schema.objects, &own.objects);
    }
    set_counters(client, dump, &own)?;

    // The rows are in place, so the operator only gets a warning about any other error.
    let warning = errors
        .first()
        .map(|error| format!("a view, trigger or routine of the primary cannot be created here: {error}"));
    Ok(LoadReport { has_changed: true, lacks: Vec::from_iter(warning) })
}

/// Fails if the swap of the tables may be incomplete. That is so if one of its `errors` is a lock's timeout, or if
/// there was an error and temporary tables or broken views remain.
fn fail_if_incomplete(errors: &[String], own: &Catalog) -> Result<(), String> {
    for error in errors {
        if error.starts_with(LOCK_TIMEOUT) {
            return Err(format!("mariadb: {error}; a program here keeps a transaction open"));
        }
        if !own.cleanup.is_empty() {
            return Err(format!("mariadb: {error}"));
        }
    }
    Ok(())
}

/// Runs `work`. If a row is too large for the server's `max_allowed_packet`, that limit is raised for the duration.
fn with_room_for_rows(
    client: &Client,
    plan: &LoadPlan<'_>,
    work: &dyn Fn() -> Result<(), String>,
) -> Result<(), String> {
    let limit = client.server.packet_bytes_max;
    let row_bytes_max = limit.saturating_sub(STATEMENT_MARGIN);
    let Some(table) = plan.refilled.iter().find(|table| rows::has_row_over(plan.dump, table, row_bytes_max))
    else {
        return work();
    };
    if !client.server.is_admin {
        return work().map_err(|why| {
            format!("{} has a large row, so raise max_allowed_packet here: {why}", table.name)
        });
    }

    client.query_server(&format!("SET GLOBAL max_allowed_packet = {PACKET_BYTES_MAX}"))?;
    let result = work();
    client.query_server(&format!("SET GLOBAL max_allowed_packet = {limit}")).and(result)
}

/// Sets each `AUTO_INCREMENT` that differs from the primary's, so that a promoted server does not use the ID of a deleted row again.
fn set_counters(client: &Client, dump: &Dump, own: &Catalog) -> Result<(), String> {
    let mut script = String::new();
    for table in &own.tables {
        let wanted = counter(dump, &table.name).unwrap_or(1);
        if wanted != own.counters.get(&table.name).copied().unwrap_or(1) {
            script += &format!("ALTER TABLE {} AUTO_INCREMENT = {wanted};\n", table.piece());
        }
    }
    if script.is_empty() {
        return Ok(());
    }
    // Do not wait for a table that is being read. If that makes a statement fail, the next copy tries again.
    client.run_all(&format!("SET lock_wait_timeout = 0;\n{script}")).map(drop)
}

/// A folder of the host on the disk that has the database.
fn data_folder(client: &Client) -> Result<PathBuf, String> {
    match client.container() {
        Some(container) => docker::disk_of(container, &client.server.data_folder),
        None => Ok(client.server.data_folder.clone()),
    }
}
