//! Loads a dump, so that a reader sees all tables change at one moment.
//!
//! Plain InnoDB tables get their new rows in one transaction, which blocks no reader. If a definition differs, or a table has
//! triggers or another engine, the new tables are filled under other names, and one `RENAME` swaps them in.
//!
//! The dump is from the *source*, the server that gives the copy, and `own` is what this server has. An *object* is one thing
//! in a schema, such as a table or a view, and a *piece* is the dump's file with one table's rows. `applied` has notes on
//! earlier loads, and a *fingerprint* is a table's checksum here. Together they show which tables need no load. A *lack* is
//! something that this server would miss as the primary.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write};
use std::path::PathBuf;

use super::catalog::{self, Catalog};
use super::client::{Client, identifier};
use super::rows;
use super::schema::{Kind, NEW_PREFIX, OLD_PREFIX, Object, Schema, Table};
use crate::tools::standby::database::dump::Dump;
use crate::tools::standby::database::interface::{Load, LoadReport};
use crate::tools::standby::docker;

/// The setting that keeps the wait for a table's lock short, because a waiting statement holds up the readers behind it.
const SHORT_WAIT: &str = "SET lock_wait_timeout = 2;\n";
const LOCK_TIMEOUT: &str = "ERROR 1205";
/// The highest `max_allowed_packet` that the protocol allows.
const PACKET_BYTES_MAX: u64 = 1 << 30;
/// Room for the words of an `INSERT` before its row.
const STATEMENT_MARGIN: u64 = 256 << 10;

/// What a load changes.
struct LoadPlan<'a> {
    dump: &'a Dump,
    /// The tables that get new rows.
    refilled: Vec<&'a Table>,
    /// The tables that are built anew and swapped in. If there is any, all of `refilled` are rebuilt too, so that the one
    /// `RENAME` shows all new rows at once.
    rebuilt: Vec<&'a Object>,
    /// This server's objects that are removed or replaced.
    stale: Vec<&'a Object>,
    /// The source's objects that are created, without the tables.
    missing: Vec<&'a Object>,
}

/// Makes the database's schema, rows and counters equal to the dump.
pub fn run(
    client: &Client,
    schema: &Schema,
    Load { dump, applied, make_room, .. }: Load<'_>,
) -> Result<LoadReport, String> {
    let own = catalog::read(client)?;
    let fingerprints = catalog::fingerprints(client, own.tables.iter())?;
    let pieces = BTreeMap::from_iter(dump.index.data().map(|piece| (&*piece.name, piece)));
    let differs =
        |table: &Table| !pieces.get(&*table.piece()).is_some_and(|piece| applied.has(piece, &fingerprints));

    let matches = applied.matches(&schema.objects, &own.objects);
    let plan = LoadPlan::new(dump, schema, &own, &matches, &differs);
    let changes_schema = !(plan.rebuilt.is_empty()
        && plan.stale.is_empty()
        && plan.missing.is_empty()
        && own.cleanup.is_empty());
    if !changes_schema && plan.refilled.is_empty() {
        set_counters(client, dump, &own)?;
        return Ok(LoadReport::default());
    }

    // The rows need indexes, and room in the logs.
    let bytes: u64 =
        plan.refilled.iter().filter_map(|table| pieces.get(&*table.piece())).map(|piece| piece.bytes).sum();
    make_room(&data_folder(client)?, 2 * bytes)?;
    with_room_for_rows(client, &plan, &|| client.run(&|out| plan.write_rows(&own.cleanup, out)))?;
    let errors = if changes_schema { client.run_all(&plan.switch())? } else { Vec::new() };

    let own = catalog::read(client)?;
    // The load has failed if a lock has timed out, or if an error has left temporary tables or broken views behind. After
    // any other error the rows are in place, and the error is reported as a lack.
    if let Some(error) =
        errors.iter().find(|error| error.starts_with(LOCK_TIMEOUT) || !own.cleanup.is_empty())
    {
        let remedy =
            if error.starts_with(LOCK_TIMEOUT) { "; a program here keeps a transaction open" } else { "" };
        return Err(format!("mariadb: {error}{remedy}"));
    }
    applied.note_rows(dump, catalog::fingerprints(client, plan.refilled.iter().copied())?);
    if errors.is_empty() && changes_schema {
        applied.note_schema(&schema.objects, &own.objects);
    }
    set_counters(client, dump, &own)?;

    let lacks = errors
        .iter()
        .take(1)
        .map(|error| format!("a view, trigger or routine of the primary cannot be created here: {error}"));
    Ok(LoadReport { has_changed: true, lacks: lacks.collect() })
}

impl<'a> LoadPlan<'a> {
    /// Plans a load. `matches` has, for each of our objects, the position of the same one in the source's schema. `differs`
    /// says whether a table's rows here differ from the dump.
    fn new(
        dump: &'a Dump,
        schema: &'a Schema,
        own: &'a Catalog,
        matches: &[Option<usize>],
        differs: &dyn Fn(&Table) -> bool,
    ) -> Self {
        // The positions of the source's objects that this server has with the same definition.
        let alike = BTreeSet::from_iter(matches.iter().flatten().copied());
        let mut redefined = BTreeSet::new();
        for (position, object) in schema.objects.iter().enumerate() {
            if object.kind == Kind::Table && !alike.contains(&position) {
                redefined.insert(&*object.name);
            }
        }
        let refilled = Vec::from_iter(
            schema.tables.iter().filter(|table| redefined.contains(&*table.name) || differs(table)),
        );

        // The names of the tables that the `RENAME` adds, replaces or removes.
        let mut swapped = redefined;
        for (object, found) in own.objects.iter().zip(matches) {
            if object.kind == Kind::Table && found.is_none() {
                swapped.insert(&*object.name);
            }
        }
        let can_refill_in_place = refilled
            .iter()
            .all(|table| own.tables.iter().any(|own| own.name == table.name && own.is_plain_innodb));
        // A transaction and a `RENAME` cannot take effect at the same moment. So once any table needs the swap, all changed
        // tables use it.
        if !swapped.is_empty() || !can_refill_in_place {
            swapped.extend(refilled.iter().map(|table| &*table.name));
        }

        let mut plan = Self { dump, refilled, rebuilt: Vec::new(), stale: Vec::new(), missing: Vec::new() };
        for (object, found) in own.objects.iter().zip(matches) {
            if found.is_none() || is_affected_by_swap(object, &swapped) {
                plan.stale.push(object);
            }
        }
        for (position, object) in schema.objects.iter().enumerate() {
            if alike.contains(&position) && !is_affected_by_swap(object, &swapped) {
                continue;
            }
            match object.kind {
                Kind::Table => plan.rebuilt.push(object),
                _ => plan.missing.push(object),
            }
        }
        plan
    }

    /// Writes the script that replaces the rows in place, or fills the new tables. Readers do not see the new tables yet.
    fn write_rows(&self, cleanup: &str, out: &mut dyn Write) -> io::Result<()> {
        write!(out, "{SHORT_WAIT}{cleanup}")?;
        // The database's defaults and the sequences come first, because a new table may use them.
        for sequence in
            self.stale.iter().filter(|object| object.kind == Kind::Sequence && !self.is_replaced(object))
        {
            out.write_all(sequence.removal.as_bytes())?;
        }
        for object in self.missing.iter().filter(|object| object.kind < Kind::Table) {
            out.write_all(object.sql.as_bytes())?;
        }
        for (position, table) in self.rebuilt.iter().enumerate() {
            out.write_all(
                table
                    .create_table(&format!("{NEW_PREFIX}{position}"), counter(self.dump, &table.name))
                    .as_bytes(),
            )?;
        }

        // If the script breaks off, it lacks its `COMMIT`, and no row changes.
        out.write_all(b"SET autocommit = 0;\n")?;
        for table in &self.refilled {
            match self.rebuilt.iter().position(|rebuilt| rebuilt.name == table.name) {
                Some(position) => {
                    rows::write_inserts(self.dump, table, &format!("{NEW_PREFIX}{position}"), out)?
                }
                None => {
                    writeln!(out, "DELETE FROM {};", table.piece())?;
                    rows::write_inserts(self.dump, table, &table.name, out)?;
                }
            }
        }
        out.write_all(b"COMMIT;\n")
    }

    /// The statements that swap the new tables in, and bring the other objects up to date.
    fn switch(&self) -> String {
        // `last` gets the removals that must wait until the new tables and views are in place.
        let (mut script, mut last) = (String::from(SHORT_WAIT), String::new());
        let mut moves = Vec::new();

        for (position, object) in self.stale.iter().enumerate() {
            match object.kind {
                Kind::Table => {
                    moves.push(format!("{} TO {OLD_PREFIX}{position}", identifier(&object.name)));
                    last += &format!("DROP TABLE `{OLD_PREFIX}{position}`;\n");
                }
                Kind::Constraints | Kind::Triggers => script += &object.removal,
                // `write_rows` has dealt with these.
                Kind::Defaults | Kind::Sequence => {}
                // The statement that creates the new object also removes the old one.
                _ if self.is_replaced(object) => {}
                // A view that is gone is dropped before the `RENAME`, because a new table may take its name.
                Kind::View => script += &object.removal,
                _ => last += &object.removal,
            }
        }
        moves.extend(
            self.rebuilt
                .iter()
                .enumerate()
                .map(|(position, table)| format!("{NEW_PREFIX}{position} TO {}", identifier(&table.name))),
        );

        script += &self.creations(&[Kind::Package, Kind::PackageBody, Kind::Function, Kind::Procedure]);
        if !moves.is_empty() {
            // The server executes what is in a `/*!50001 … */` comment. If the script breaks off in the middle, the comment
            // is not closed and nothing runs. A bare statement that was cut short could rename only some of the tables.
            script += &format!("/*!50001 RENAME TABLE {} */;\n", moves.join(", "));
        }
        script
            + &self.creations(&[Kind::View])
            + &last
            + &self.creations(&[Kind::Constraints, Kind::Triggers, Kind::Event])
    }

    /// The statements that create the missing objects of these kinds.
    fn creations(&self, kinds: &[Kind]) -> String {
        self.missing.iter().filter(|object| kinds.contains(&object.kind)).map(|object| &*object.sql).collect()
    }

    /// Whether the load creates an object of the same kind and name as this one.
    fn is_replaced(&self, own: &Object) -> bool {
        self.missing.iter().any(|object| object.kind == own.kind && object.name == own.name)
    }
}

/// Whether an object must be created again when the tables with these names are swapped.
///
/// Triggers would go away with the old table, and another table's foreign key would follow it.
fn is_affected_by_swap(object: &Object, swapped: &BTreeSet<&str>) -> bool {
    match object.kind {
        Kind::Table | Kind::Triggers => swapped.contains(&*object.name),
        Kind::Constraints => {
            swapped.iter().any(|table| object.name == *table || object.sql.contains(&identifier(table)))
        }
        _ => false,
    }
}

/// Lifts the server's limit on the size of a statement during the work, if a row is over it.
fn with_room_for_rows(
    client: &Client,
    plan: &LoadPlan<'_>,
    work: &dyn Fn() -> Result<(), String>,
) -> Result<(), String> {
    let limit = client.server.packet_bytes_max;
    let is_over =
        |table: &&&Table| rows::has_row_over(plan.dump, table, limit.saturating_sub(STATEMENT_MARGIN));
    let Some(table) = plan.refilled.iter().find(is_over) else { return work() };
    if !client.server.is_admin {
        return work().map_err(|why| {
            format!("{} has a large row, so raise max_allowed_packet here: {why}", table.name)
        });
    }

    client.query_server(&format!("SET GLOBAL max_allowed_packet = {PACKET_BYTES_MAX}"))?;
    let result = work();
    client.query_server(&format!("SET GLOBAL max_allowed_packet = {limit}")).and(result)
}

/// Sets each `AUTO_INCREMENT` that differs from the source's, so that a promoted server does not use the ID of a deleted row again.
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
    // It does not wait for a table that is being read. The next copy tries again.
    client.run_all(&format!("SET lock_wait_timeout = 0;\n{script}")).map(drop)
}

/// The next value of the table's `AUTO_INCREMENT` on the source, if it has one.
pub fn counter(dump: &Dump, table: &str) -> Option<u64> {
    dump.index.counters.get(table).map(|counter| counter.value)
}

/// A folder of the host on the disk that has the database.
fn data_folder(client: &Client) -> Result<PathBuf, String> {
    match client.container() {
        Some(container) => docker::disk_of(container, &client.server.data_folder),
        None => Ok(client.server.data_folder.clone()),
    }
}
