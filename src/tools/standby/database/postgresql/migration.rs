//! Plans the statements that turn this server's schema into the source's. It does no I/O.
//!
//! An object that is the same on both servers stays, unless it depends on one that must go. So only the affected tables
//! are rebuilt. A type also keeps its OID, which matters because drivers such as Django's look that up only once.
//!
//! The *source* is the server that gives the copy. A schema is a list of *entries*, as pg_dump writes them: each creates an
//! object, or sets something like a comment or a right. An entry of our `own` is *stale* if it must be taken back. For
//! example, the source adds a column to `posts`. Our entry for that table then matches none of the source's, so it is stale,
//! and so are the table's indexes and the views on it. They are dropped, and created from the source's entries.
//!
//! `stale.rs` finds the stale entries, and `undo.rs` takes back those that create no object, such as a right.

use std::collections::BTreeSet;

use super::client::literal;
use super::schema::Entry;
use super::stale::{Extent, RemovalMethod, find_stale, removal_method};
use super::undo;

/// The block that drops the stale objects. It skips any that an earlier `CASCADE` has dropped already, and fails if an
/// object that is not stale has gone too. [`drop_objects`] replaces `CATALOGS`, `OIDS` and `STALE` by lists with one
/// item for each object.
const DROP_OBJECTS: &str = "DECLARE object record; is_there boolean; command text; BEGIN
    FOR object IN SELECT * FROM unnest(ARRAY[CATALOGS]::oid[], ARRAY[OIDS]::oid[], ARRAY[STALE]::boolean[]) o (class, id, is_stale) LOOP
        EXECUTE format('SELECT EXISTS (SELECT FROM %s WHERE oid = $1)', object.class::regclass) INTO is_there USING object.id;
        IF NOT is_there AND NOT object.is_stale THEN RAISE 'an object has gone that should have stayed'; END IF;
        CONTINUE WHEN NOT is_there OR NOT object.is_stale;

        SELECT CASE type
            WHEN 'table constraint' THEN (SELECT format('ALTER TABLE %s DROP CONSTRAINT %I', conrelid::regclass, conname)
                                          FROM pg_constraint WHERE oid = object.id)
            WHEN 'domain constraint' THEN (SELECT format('ALTER DOMAIN %s DROP CONSTRAINT %I', contypid::regtype, conname)
                                           FROM pg_constraint WHERE oid = object.id)
            WHEN 'default value' THEN (SELECT format('ALTER TABLE ONLY %s ALTER COLUMN %I DROP DEFAULT', adrelid::regclass, attname)
                                       FROM pg_attrdef d JOIN pg_attribute ON (attrelid, attnum) = (adrelid, adnum) WHERE d.oid = object.id)
            WHEN 'composite type' THEN 'DROP TYPE ' || identity
            WHEN 'statistics object' THEN 'DROP STATISTICS ' || identity
            WHEN 'foreign-data wrapper' THEN 'DROP FOREIGN DATA WRAPPER ' || identity
            ELSE format('DROP %s %s', type, identity)
        END INTO command FROM pg_identify_object(object.class, object.id, 0);
        EXECUTE command || CASE WHEN command ~ 'DROP DEFAULT$' THEN '' ELSE ' CASCADE' END;
    END LOOP;
END";
/// The OID of `pg_class`, the catalog of tables and views.
const RELATIONS: u32 = 1259;

/// The statements that change the schema, to be run before and after the rows are loaded.
#[derive(Default)]
pub struct Migration {
    pub before_rows: String,
    pub after_rows: String,
    /// The OIDs of the tables and views that it drops.
    pub dropped_relations: BTreeSet<u32>,
}

/// Plans the migration. `matches` has, for each of our `own` entries, the position of the same one in `source`.
/// `extent` says whether to rebuild only what differs, or all tables.
pub fn plan(source: &[Entry], own: &[Entry], matches: &[Option<usize>], extent: Extent) -> Migration {
    let namespaces =
        BTreeSet::from_iter(source.iter().filter(|entry| entry.kind == "SCHEMA").map(|entry| &*entry.name));
    let removals = Vec::from_iter(own.iter().map(|entry| removal_method(entry, &namespaces)));
    let is_stale = find_stale(own, matches, &removals, extent);

    let mut migration = Migration::default();
    // Go through the stale entries, the last first. Those that cannot be dropped are undone by statements. For the
    // others, note which tables and views will be dropped. An entry's `origin` has its catalog and its OID.
    for (position, entry) in own.iter().enumerate().rev().filter(|(position, _)| is_stale[*position]) {
        if matches!(removals[position], RemovalMethod::Undo | RemovalMethod::Overwrite) {
            migration.before_rows += &undo::statements(entry);
        } else if entry.origin.catalog == RELATIONS {
            migration.dropped_relations.insert(entry.origin.oid);
        }
    }
    migration.before_rows += &drop_objects(own, &removals, &is_stale);

    // The positions of the source's entries that this server has and keeps. All others are created.
    let mut kept = BTreeSet::<usize>::new();
    for (found, &is_stale) in matches.iter().zip(&is_stale) {
        if !is_stale {
            kept.extend(*found);
        }
    }
    for (_, entry) in source.iter().enumerate().filter(|(position, _)| !kept.contains(position)) {
        let script = if entry.follows_rows { &mut migration.after_rows } else { &mut migration.before_rows };
        *script += &creation(entry);
    }
    migration
}

/// The statements that create an entry's object. `CREATE SCHEMA` gets `IF NOT EXISTS`, because the schema may be there
/// already.
pub fn creation(entry: &Entry) -> String {
    match entry.sql.strip_prefix("CREATE SCHEMA ") {
        Some(rest) if entry.kind == "SCHEMA" => format!("CREATE SCHEMA IF NOT EXISTS {rest}"),
        _ => entry.sql.clone(),
    }
}

/// The statement that drops the stale objects, and fails if that takes any other object along.
fn drop_objects(own: &[Entry], removals: &[RemovalMethod], is_stale: &[bool]) -> String {
    let mut objects =
        Vec::from_iter((0..own.len()).filter(|position| removals[*position] == RemovalMethod::Drop));
    // The stale objects come first, so that the others are checked after all drops. The sort keeps pg_dump's order, in
    // which an object comes before those that depend on it.
    objects.sort_by_key(|position| !is_stale[*position]);

    let list = |value: &dyn Fn(usize) -> String| Vec::from_iter(objects.iter().copied().map(value)).join(",");
    let block = DROP_OBJECTS
        .replace("CATALOGS", &list(&|position| own[position].origin.catalog.to_string()))
        .replace("OIDS", &list(&|position| own[position].origin.oid.to_string()))
        .replace("STALE", &list(&|position| is_stale[position].to_string()));
    format!("DO {};\n", literal(&block))
}
