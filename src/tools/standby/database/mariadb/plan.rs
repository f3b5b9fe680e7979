//! Decides what the load of a dump must change in this server's MariaDB. It does no I/O, and `load.rs` calls it.
//!
//! An *object* is one thing in a schema, such as a table, a view, or a table's triggers. The *source* is the server that made the
//! dump, and `own` is what this server has.
//!
//! Plain InnoDB tables get their new rows in one transaction, which blocks no reader. If a definition differs, or a table has
//! triggers or another engine, new tables are filled under other names, and one `RENAME` *swaps* them in. For example, if `posts`
//! has a new column and `users` has only new rows, both are swapped, so that they change at the same moment.

use std::collections::BTreeSet;

use super::catalog::Catalog;
use super::client::identifier;
use super::schema::{Kind, Object, Schema, Table};
use crate::tools::standby::database::dump::Dump;

/// What a load changes.
pub struct LoadPlan<'a> {
    pub dump: &'a Dump,
    /// The tables that get new rows, whether in place or by a swap.
    pub refilled: Vec<&'a Table>,
    /// The tables that are built anew and swapped in. If there is any, all of `refilled` are among them.
    pub rebuilt: Vec<&'a Object>,
    /// This server's objects that are removed or replaced.
    pub stale: Vec<&'a Object>,
    /// The source's objects that must be created here, except for tables, which are in `rebuilt`.
    pub missing: Vec<&'a Object>,
}

impl<'a> LoadPlan<'a> {
    /// Plans a load. `matches` has, for each of our objects, the position of the same one in the source's schema. `differs`
    /// says whether a table's rows here differ from the dump.
    pub fn new(
        dump: &'a Dump,
        schema: &'a Schema,
        own: &'a Catalog,
        matches: &[Option<usize>],
        differs: &dyn Fn(&Table) -> bool,
    ) -> Self {
        // The positions of the source's objects that this server has with the same definition.
        let alike = BTreeSet::from_iter(matches.iter().flatten().copied());
        // The source's tables that this server lacks, or has with another definition.
        let mut redefined = BTreeSet::new();
        for (position, object) in schema.objects.iter().enumerate() {
            if object.kind == Kind::Table && !alike.contains(&position) {
                redefined.insert(&*object.name);
            }
        }
        let refilled = Vec::from_iter(
            schema.tables.iter().filter(|table| redefined.contains(&*table.name) || differs(table)),
        );

        let swapped = swapped_tables(redefined, &refilled, own, matches);

        // Our objects go if the source has no equal one, or if the swap affects them.
        let mut plan = Self { dump, refilled, rebuilt: Vec::new(), stale: Vec::new(), missing: Vec::new() };
        for (object, found) in own.objects.iter().zip(matches) {
            if found.is_none() || is_affected_by_swap(object, &swapped) {
                plan.stale.push(object);
            }
        }
        // The source's objects are created unless we keep an equal one.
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

    /// Whether the load does more than replace the rows of existing tables.
    pub fn changes_objects(&self) -> bool {
        !self.rebuilt.is_empty() || !self.stale.is_empty() || !self.missing.is_empty()
    }

    /// Whether the load creates an object of the same kind and name as this one.
    pub fn is_replaced(&self, own: &Object) -> bool {
        self.missing.iter().any(|object| object.kind == own.kind && object.name == own.name)
    }
}

/// The names of the tables that the `RENAME` adds, replaces or removes. `redefined` are the source's tables that this server
/// lacks, or has with another definition.
fn swapped_tables<'a>(
    redefined: BTreeSet<&'a str>,
    refilled: &[&'a Table],
    own: &'a Catalog,
    matches: &[Option<usize>],
) -> BTreeSet<&'a str> {
    let mut swapped = redefined;
    for (object, found) in own.objects.iter().zip(matches) {
        if object.kind == Kind::Table && found.is_none() {
            swapped.insert(&*object.name);
        }
    }
    // A plain InnoDB table has no triggers and keeps no history, so a transaction can replace its rows.
    let can_refill_in_place = refilled
        .iter()
        .all(|table| own.tables.iter().any(|own| own.name == table.name && own.is_plain_innodb));
    // A transaction and a `RENAME` cannot take effect at the same moment. So once any table needs the swap, all changed
    // tables use it.
    if !swapped.is_empty() || !can_refill_in_place {
        swapped.extend(refilled.iter().map(|table| &*table.name));
    }
    swapped
}

/// Whether an object must be created again when the tables with these names are swapped.
///
/// A table's triggers would be dropped with the old table. A foreign key in another table would keep pointing to the
/// old table under its new name.
fn is_affected_by_swap(object: &Object, swapped: &BTreeSet<&str>) -> bool {
    match object.kind {
        Kind::Table | Kind::Triggers => swapped.contains(&*object.name),
        Kind::Constraints => {
            swapped.iter().any(|table| object.name == *table || object.sql.contains(&identifier(table)))
        }
        _ => false,
    }
}
