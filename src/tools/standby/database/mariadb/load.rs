//! Loads a dump from the primary into this standby's MariaDB, so that a reader sees all tables change at one moment.
//!
//! `plan.rs` decides which tables and other objects must change, and `script.rs` writes the SQL for that. This file runs the
//! SQL, and judges the result.
//!
//! A table is loaded if its checksum here differs from the one in the dump. The load proves itself with that checksum too.

use std::collections::BTreeMap;
use std::path::PathBuf;

use super::catalog::{self, Catalog};
use super::client::Client;
use super::plan::LoadPlan;
use super::schema::{Schema, Table};
use super::script::counter;
use super::{checksum, rows, script};
use crate::tools::standby::database::applied::Fingerprints;
use crate::tools::standby::database::dump::Dump;
use crate::tools::standby::database::interface::{HELD_BACK_MAX, Load, LoadReport};
use crate::tools::standby::docker;

/// The start of the error for a statement that has waited too long for a lock.
const LOCK_TIMEOUT: &str = "ERROR 1205";
/// The highest `max_allowed_packet` that the protocol allows.
const PACKET_BYTES_MAX: u64 = 1 << 30;
/// The bytes of a statement that are reserved for the words of an `INSERT` before its row.
const STATEMENT_MARGIN: u64 = 256 << 10;

/// Makes the database's schema, rows and counters equal to the dump.
pub fn run(client: &Client, schema: &Schema, load: Load<'_>) -> Result<LoadReport, String> {
    let Load { dump, applied, make_room, .. } = load;
    let pieces = BTreeMap::from_iter(dump.index.data().map(|piece| (piece.name.clone(), piece)));
    let mut own = catalog::read(client)?;
    let mut checksums = checksum::of_all(client, &own.tables)?;
    // The tables whose rows the server has refused, each with the error. They keep their old rows.
    let mut held_back = BTreeMap::new();
    let mut report = LoadReport::default();

    loop {
        let differs = |table: &Table| {
            let piece = pieces.get(&table.piece()).map(|piece| &piece.checksum);
            piece != checksums.get(&table.piece()) && !held_back.contains_key(&table.piece())
        };
        let plan =
            LoadPlan::new(dump, schema, &own, &applied.matches(&schema.objects, &own.objects), &differs);
        // `own.cleanup` has the SQL that drops the remains of an interrupted load.
        let changes_schema = plan.changes_objects() || !own.cleanup.is_empty();
        if !changes_schema && plan.refilled.is_empty() {
            break;
        }

        // `refilled` has the tables that get new rows. Reserve twice their size, for the indexes and the server's logs.
        let bytes: u64 =
            plan.refilled.iter().filter_map(|table| Some(pieces.get(&table.piece())?.bytes)).sum();
        make_room(&data_folder(client)?, 2 * bytes)?;
        match write_rows(client, &plan, &own.cleanup) {
            Ok(loaded) => checksums.extend(loaded),
            Err(RowsError { table: Some(table), why })
                if !held_back.contains_key(&table) && held_back.len() < HELD_BACK_MAX =>
            {
                held_back.insert(table, why);
                own = catalog::read(client)?;
                continue;
            }
            Err(RowsError { why, .. }) => return Err(why),
        }

        // If the schema changes, the rows are in new tables, which the second script swaps in.
        let errors = if changes_schema { client.run_all(&script::swap(&plan))? } else { Vec::new() };
        own = catalog::read(client)?;
        fail_if_incomplete(&errors, &own)?;
        match errors.first() {
            // The rows are in place, so the operator only gets a warning.
            Some(error) => report
                .lacks
                .push(format!("a view, trigger or routine of the primary cannot be created here: {error}")),
            None if changes_schema => applied.note_schema(&schema.objects, &own.objects),
            None => {}
        }
        let is_first_pass = !core::mem::replace(&mut report.has_changed, true);

        // MySQL computes the stored columns again when the swap adds a `CHECK`. A second pass then loads those rows in place.
        let mut recomputed = own.tables.clone();
        recomputed.retain(|table| changes_schema && !table.computed.is_empty());
        if recomputed.is_empty() {
            break;
        }
        checksums.extend(checksum::of_all(client, &recomputed)?);
        if !is_first_pass || !errors.is_empty() {
            break;
        }
    }
    set_counters(client, dump, &own)?;

    for (name, piece) in &pieces {
        if held_back.contains_key(name) || !checksums.get(name).is_some_and(|own| piece.is_proved_by(own)) {
            report
                .differences
                .push(held_back.get(name).map_or_else(|| name.clone(), |why| format!("{name} ({why})")));
            checksums.remove(name);
            applied.pieces.remove(name);
        }
    }
    applied.note_rows(dump, checksums);
    Ok(report)
}

/// Why the rows were not written.
struct RowsError {
    /// The table whose rows are the cause, if any are.
    table: Option<String>,
    why: String,
}

impl From<String> for RowsError {
    fn from(why: String) -> Self {
        Self { table: None, why }
    }
}

/// Runs the script that writes the rows, and returns the checksums that the tables have after it.
fn write_rows(client: &Client, plan: &LoadPlan<'_>, cleanup: &str) -> Result<Fingerprints, RowsError> {
    with_room_for_rows(client, plan, &|| {
        let (printed, result) = client.run(&|out| script::write_rows(plan, cleanup, out));
        let mut tables = plan.refilled.iter().map(|table| table.piece());
        let Err(why) = result else {
            return Ok(tables.zip(printed.iter().skip(1).map(|row| row.concat())).collect());
        };

        // These classes of SQLSTATE are for a bad value and for a violated constraint.
        let is_about_rows = why.contains(" (22") || why.contains(" (23");
        let table = printed.len().checked_sub(1).filter(|_| is_about_rows).and_then(|done| tables.nth(done));
        Err(RowsError { table, why })
    })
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
    work: &dyn Fn() -> Result<Fingerprints, RowsError>,
) -> Result<Fingerprints, RowsError> {
    let limit = client.server.packet_bytes_max;
    let row_bytes_max = limit.saturating_sub(STATEMENT_MARGIN);
    let Some(table) = plan.refilled.iter().find(|table| rows::has_row_over(plan.dump, table, row_bytes_max))
    else {
        return work();
    };
    if !client.server.is_admin {
        return work().map_err(|RowsError { why, .. }| {
            format!("{} has a large row, so raise max_allowed_packet here: {why}", table.name).into()
        });
    }

    client.query_server(&format!("SET GLOBAL max_allowed_packet = {PACKET_BYTES_MAX}"))?;
    let result = work();
    client.query_server(&format!("SET GLOBAL max_allowed_packet = {limit}"))?;
    result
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
