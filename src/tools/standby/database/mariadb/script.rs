//! Writes the two SQL scripts that carry out a [`LoadPlan`] in MariaDB. `load.rs` runs them in this order:
//!
//! 1. [`write_rows`] replaces the rows of the existing tables in one transaction. If tables must be rebuilt, it fills new ones
//!    under temporary names instead.
//! 2. [`swap`] puts those in place with one `RENAME`, and updates the other *objects*, such as views and triggers.
//!
//! An object's `sql` creates it, and its `removal` drops it. In the plan, `refilled` are the tables that get new rows,
//! and `rebuilt` those that are created anew. `stale` are this server's objects that must go, and `missing` the ones to
//! create.

use std::io::{self, Write};

use super::client::identifier;
use super::plan::LoadPlan;
use super::schema::{Kind, NEW_PREFIX, OLD_PREFIX};
use super::{checksum, rows};
use crate::tools::standby::database::dump::Dump;

/// The setting that keeps the wait for a table's lock short, because a waiting statement holds up the readers behind it.
const SHORT_WAIT: &str = "SET lock_wait_timeout = 2;\n";

/// Writes the script that replaces the rows in place, or fills the new tables. Readers do not see the new tables yet.
/// `cleanup` removes what an interrupted load has left behind.
///
/// The script prints an empty line before it fills the first table, and each table's checksum once that is filled. It does so
/// inside the transaction, so that no write on this server can change the checksum.
pub fn write_rows(plan: &LoadPlan<'_>, cleanup: &str, out: &mut dyn Write) -> io::Result<()> {
    write!(out, "{SHORT_WAIT}{cleanup}")?;
    write_definitions(plan, out)?;

    // If the script breaks off, it lacks its `COMMIT`, and no row changes.
    out.write_all(b"SET autocommit = 0; SELECT '';\n")?;
    for table in &plan.refilled {
        let rebuilt = plan.rebuilt.iter().position(|rebuilt| rebuilt.name == table.name);
        let target = rebuilt.map_or_else(|| table.name.clone(), temporary_name);
        if rebuilt.is_none() {
            writeln!(out, "DELETE FROM {};", table.piece())?;
        }
        rows::write_inserts(plan.dump, table, &target, out)?;
        writeln!(out, "{} LOCK IN SHARE MODE;", checksum::select(table, &target))?;
    }
    out.write_all(b"COMMIT;\n")
}

/// Creates the new, empty tables. The database's defaults and the sequences come first, because a new table may use them.
fn write_definitions(plan: &LoadPlan<'_>, out: &mut dyn Write) -> io::Result<()> {
    for object in &plan.stale {
        if object.kind == Kind::Sequence && !plan.is_replaced(object) {
            out.write_all(object.removal.as_bytes())?;
        }
    }
    // The kinds before `Table` are the defaults and the sequences.
    for object in plan.missing.iter().filter(|object| object.kind < Kind::Table) {
        out.write_all(object.sql.as_bytes())?;
    }
    for (position, table) in plan.rebuilt.iter().enumerate() {
        let statement = table.create_table(&temporary_name(position), counter(plan.dump, &table.name));
        out.write_all(statement.as_bytes())?;
    }
    Ok(())
}

/// The script that swaps the new tables in, and brings the other objects up to date.
pub fn swap(plan: &LoadPlan<'_>) -> String {
    let mut script = String::from(SHORT_WAIT);
    // The removals that must wait until the new tables and views are in place.
    let mut late_removals = String::new();
    // The parts of the `RENAME`, each as `OLD TO NEW`.
    let mut moves = Vec::new();

    for (position, object) in plan.stale.iter().enumerate() {
        match object.kind {
            Kind::Table => {
                moves.push(format!("{} TO {OLD_PREFIX}{position}", identifier(&object.name)));
                late_removals += &format!("DROP TABLE `{OLD_PREFIX}{position}`;\n");
            }
            Kind::Constraints | Kind::Triggers => script += &object.removal,
            // `write_rows` has dealt with these.
            Kind::Defaults | Kind::Sequence => {}
            // The statement that creates the new object also removes the old one.
            _ if plan.is_replaced(object) => {}
            // A view that is gone is dropped before the `RENAME`, because a new table may take its name.
            Kind::View => script += &object.removal,
            _ => late_removals += &object.removal,
        }
    }
    for (position, table) in plan.rebuilt.iter().enumerate() {
        moves.push(format!("{} TO {}", temporary_name(position), identifier(&table.name)));
    }

    // Routines come first, because views may call them. Constraints and triggers come last, once their names are free.
    script += &creations(plan, &[Kind::Package, Kind::PackageBody, Kind::Function, Kind::Procedure]);
    if !moves.is_empty() {
        // The server executes what is in a `/*!50001 … */` comment. If the script breaks off in the middle, the comment
        // is not closed and nothing runs. A bare statement that was cut short could rename only some of the tables.
        script += &format!("/*!50001 RENAME TABLE {} */;\n", moves.join(", "));
    }
    script += &creations(plan, &[Kind::View]);
    script += &late_removals;
    script += &creations(plan, &[Kind::Constraints, Kind::Triggers, Kind::Event]);
    script
}

/// The statements that create the missing objects of these kinds.
fn creations(plan: &LoadPlan<'_>, kinds: &[Kind]) -> String {
    plan.missing.iter().filter(|object| kinds.contains(&object.kind)).map(|object| &*object.sql).collect()
}

/// The name under which the table at this position of [`LoadPlan::rebuilt`] is filled.
fn temporary_name(position: usize) -> String {
    format!("{NEW_PREFIX}{position}")
}

/// The next value of the table's `AUTO_INCREMENT` in the dump, if it has one.
pub fn counter(dump: &Dump, table: &str) -> Option<u64> {
    dump.index.counters.get(table).map(|counter| counter.value)
}
