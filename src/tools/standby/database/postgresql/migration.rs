//! Plans the statements that turn this server's schema into the source's. It does no I/O.
//!
//! An object that both have alike stays, unless it depends on one that must go. So a migration rebuilds only the tables that
//! it touches, and a type keeps its OID, which drivers such as Django's look up only once.
//!
//! The *source* is the server that gives the copy. A schema is a list of *entries*, as pg_dump writes them: each creates an
//! object, or sets something like a comment or a right. An entry of our `own` is *stale* if it must be taken back. For
//! example, the source adds a column to `posts`. Our entry for that table then matches none of the source's, so it is stale,
//! and so are the table's indexes and the views on it. They are dropped, and created from the source's entries.

use std::collections::{BTreeMap, BTreeSet};

use super::client::literal;
use super::lexer;
use super::schema::{DATABASE, Entry};

/// Drops each object that `CASCADE` has not taken already. Then it makes sure that nothing else has gone.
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
/// Gives `public` the owner that it has in a new database, which pg_dump does not mention.
const RESET_PUBLIC: &str = "BEGIN
    EXECUTE format('ALTER SCHEMA public OWNER TO %s',
        CASE WHEN current_setting('server_version_num')::int >= 150000 THEN 'pg_database_owner' ELSE 'CURRENT_USER' END);
END";
const PUBLIC_COMMENT: &str = "COMMENT ON SCHEMA public IS 'standard public schema';\n";
/// The OID of `pg_class`.
const RELATIONS: u32 = 1259;

/// How much of the schema is created anew.
#[derive(Clone, Copy, PartialEq)]
pub enum Extent {
    /// What differs, and what depends on that.
    Differences,
    /// Everything except the schemas, extensions, types and collations that are alike. It is the fallback if PostgreSQL
    /// refuses `Differences`.
    AllTables,
}

/// The statements that change the schema, to be run before and after the rows are loaded.
#[derive(Default)]
pub struct Migration {
    pub before_rows: String,
    pub after_rows: String,
    /// The OIDs of the tables and views that it drops.
    pub dropped_relations: BTreeSet<u32>,
}

/// How an entry is taken back.
#[derive(Clone, Copy, PartialEq)]
enum RemovalMethod {
    /// Its object is dropped.
    Drop,
    /// Statements that say the opposite are run, such as a `REVOKE` for a `GRANT`.
    Undo,
    /// It can only be dropped together with the objects that it belongs to.
    WithOwner,
    /// It stays, and the source's entry is applied on top of it.
    Overwrite,
}

/// Plans the migration. `matches` has, for each of our `own` entries, the position of the same one in `source`.
pub fn plan(source: &[Entry], own: &[Entry], matches: &[Option<usize>], extent: Extent) -> Migration {
    let namespaces =
        BTreeSet::from_iter(source.iter().filter(|entry| entry.kind == "SCHEMA").map(|entry| &*entry.name));
    let removals = Vec::from_iter(own.iter().map(|entry| removal(entry, &namespaces)));
    let is_stale = find_stale(own, matches, &removals, extent);

    let mut migration = Migration::default();
    // Undo the stale entries that are no objects, the last first, and note which tables and views will be dropped.
    for (position, entry) in own.iter().enumerate().rev().filter(|(position, _)| is_stale[*position]) {
        if matches!(removals[position], RemovalMethod::Undo | RemovalMethod::Overwrite) {
            migration.before_rows += &undo(entry);
        } else if entry.origin.catalog == RELATIONS {
            migration.dropped_relations.insert(entry.origin.oid);
        }
    }
    migration.before_rows += &drop_objects(own, &removals, &is_stale);

    // The positions of the source's entries that this server has and keeps. All others are created.
    let kept = BTreeSet::from_iter(
        matches.iter().zip(&is_stale).filter(|(_, is_stale)| !**is_stale).flat_map(|(found, _)| *found),
    );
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

fn removal(entry: &Entry, wanted_namespaces: &BTreeSet<&str>) -> RemovalMethod {
    match &*entry.kind {
        "ACL" | "DEFAULT ACL" | "COMMENT" | "SECURITY LABEL" => RemovalMethod::Undo,
        DATABASE => RemovalMethod::Overwrite,
        "SCHEMA" if entry.name == "public" || wanted_namespaces.contains(&*entry.name) => {
            RemovalMethod::Overwrite
        }
        "PUBLICATION TABLE" | "PUBLICATION TABLES IN SCHEMA" => RemovalMethod::WithOwner,
        // The sequence of an identity column.
        "SEQUENCE" if entry.sql.starts_with("ALTER") => RemovalMethod::WithOwner,
        // The query of a view that pg_dump has to create in two steps.
        "RULE" if entry.name.ends_with("_RETURN") => RemovalMethod::WithOwner,
        // The entry is in no catalog, so it is no object that could be dropped by itself.
        _ if entry.origin.catalog == 0 => RemovalMethod::WithOwner,
        _ => RemovalMethod::Drop,
    }
}

/// For each entry, whether it must be taken back.
fn find_stale(
    own: &[Entry],
    matches: &[Option<usize>],
    removals: &[RemovalMethod],
    extent: Extent,
) -> Vec<bool> {
    let positions = BTreeMap::from_iter(own.iter().map(|entry| entry.origin.number).zip(0..));
    // For each entry, the positions of the entries that must be removed with it.
    let mut followers = vec![Vec::new(); own.len()];
    for (position, entry) in own.iter().enumerate() {
        for &needed in entry.origin.dependencies.iter().filter_map(|number| positions.get(number)) {
            // An entry goes with what it depends on, unless that is only overwritten and so stays.
            if removals[needed] != RemovalMethod::Overwrite {
                followers[needed].push(position);
            }
            // An entry that cannot be dropped alone takes its owner with it.
            if removals[position] == RemovalMethod::WithOwner && is_owner(&own[needed], entry) {
                followers[position].push(needed);
            }
        }
    }

    // Begin with the entries that are stale in themselves, and spread to their followers.
    let mut pending =
        Vec::from_iter((0..own.len()).filter(|&position| {
            matches[position].is_none() || is_redone_even_if_alike(&own[position], extent)
        }));
    let mut is_stale = vec![false; own.len()];
    while let Some(position) = pending.pop() {
        if !is_stale[position] {
            is_stale[position] = true;
            pending.extend(&followers[position]);
        }
    }
    is_stale
}

/// Whether an entry is taken back and applied again although the source has the same one.
fn is_redone_even_if_alike(entry: &Entry, extent: Extent) -> bool {
    match &*entry.kind {
        // Rights are always redone. Revoking a table's right also revokes those of its columns, which must then be granted
        // again. And default rights that stayed in force would be given to the tables that the migration creates.
        "ACL" | "DEFAULT ACL" => true,
        "SCHEMA" | "EXTENSION" | "TYPE" | "DOMAIN" | "COLLATION" => false,
        _ => extent == Extent::AllTables,
    }
}

/// Whether `part` belongs to `needed`, which it depends on.
fn is_owner(needed: &Entry, part: &Entry) -> bool {
    match &*part.kind {
        "PUBLICATION TABLE" | "PUBLICATION TABLES IN SCHEMA" => needed.kind == "PUBLICATION",
        "RULE" => part.name == format!("{} _RETURN", needed.name),
        _ => needed.kind != "SCHEMA",
    }
}

/// The statement that drops the stale objects, and fails if that takes any other object along.
fn drop_objects(own: &[Entry], removals: &[RemovalMethod], is_stale: &[bool]) -> String {
    let mut objects =
        Vec::from_iter((0..own.len()).filter(|position| removals[*position] == RemovalMethod::Drop));
    // The stale ones come first, and those that others depend on before those others.
    objects.sort_by_key(|position| !is_stale[*position]);

    let list = |value: &dyn Fn(usize) -> String| Vec::from_iter(objects.iter().copied().map(value)).join(",");
    let block = DROP_OBJECTS
        .replace("CATALOGS", &list(&|position| own[position].origin.catalog.to_string()))
        .replace("OIDS", &list(&|position| own[position].origin.oid.to_string()))
        .replace("STALE", &list(&|position| is_stale[position].to_string()));
    format!("DO {};\n", literal(&block))
}

/// The statements that take back an entry which creates no object.
fn undo(entry: &Entry) -> String {
    match (&*entry.kind, &*entry.name) {
        ("SCHEMA", "public") => format!("DO {};\n", literal(RESET_PUBLIC)),
        ("COMMENT", "SCHEMA public") => PUBLIC_COMMENT.into(),
        ("COMMENT" | "SECURITY LABEL", _) => {
            let statements = lexer::split(&entry.sql, ";\n");
            let subjects =
                statements.iter().filter(|text| !text.is_empty()).map(|text| lexer::split(text, " IS ")[0]);
            subjects.map(|subject| format!("{subject} IS NULL;\n")).collect()
        }
        ("ACL" | "DEFAULT ACL", _) => {
            lexer::split(&entry.sql, ";\n").into_iter().rev().filter_map(opposite).collect()
        }
        _ => String::new(),
    }
}

/// The `REVOKE` for a `GRANT`, and the other way round. Both may follow `ALTER DEFAULT PRIVILEGES`.
fn opposite(statement: &str) -> Option<String> {
    let statement = statement.trim_end_matches(" WITH GRANT OPTION");
    if let [start, rest] = lexer::split(statement, "GRANT ")[..]
        && let [right, role] = lexer::split(rest, " TO ")[..]
    {
        return Some(format!("{start}REVOKE {right} FROM {role} CASCADE;\n"));
    }
    if let [start, rest] = lexer::split(statement, "REVOKE ")[..]
        && let [right, role] = lexer::split(rest, " FROM ")[..]
    {
        return Some(format!("{start}GRANT {right} TO {role};\n"));
    }
    None
}
