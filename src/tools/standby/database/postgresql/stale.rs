//! Finds the parts of this server's PostgreSQL schema that a migration must remove. `migration.rs` calls it, and writes the SQL.
//!
//! A schema is a list of pg_dump's *entries*: each creates an object, or sets something like a comment or a right. An entry of
//! our `own` is *stale* if the *source*, the server that made the dump, has no equal one, or if it depends on a stale
//! one. For example, if the table `posts` differs, so that it must be dropped, then its indexes and the views on it are
//! stale too.

use std::collections::{BTreeMap, BTreeSet};

use super::schema::{DATABASE, Entry};

/// How much of the schema is created anew.
#[derive(Clone, Copy, PartialEq)]
pub enum Extent {
    /// What differs, and what depends on that.
    Differences,
    /// Everything except the unchanged namespaces (`CREATE SCHEMA`), extensions, types and collations. It is the
    /// fallback if PostgreSQL refuses the migration for `Differences`.
    AllTables,
}

/// How an entry is taken back.
#[derive(Clone, Copy, PartialEq)]
pub enum RemovalMethod {
    /// Its object is dropped.
    Drop,
    /// Statements that say the opposite are run, such as a `REVOKE` for a `GRANT`.
    Undo,
    /// It cannot be dropped alone, only together with the object that it is a part of, its *owner*.
    WithOwner,
    /// It stays, and the source's entry is applied on top of it.
    Overwrite,
}

/// For each of our `own` entries, whether it must be taken back. For each entry, `matches` has the position of the
/// equal one in the source's schema, and `removals` has its [`removal_method`].
pub fn find_stale(
    own: &[Entry],
    matches: &[Option<usize>],
    removals: &[RemovalMethod],
    extent: Extent,
) -> Vec<bool> {
    let followers = followers(own, removals);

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

/// For each entry, the positions of the entries that must be removed with it.
fn followers(own: &[Entry], removals: &[RemovalMethod]) -> Vec<Vec<usize>> {
    // An entry names its dependencies by their numbers in pg_dump's table of contents.
    let positions = BTreeMap::from_iter(own.iter().map(|entry| entry.origin.number).zip(0..));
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
    followers
}

/// Chooses how to take an entry back. `wanted_namespaces` are the names of the source's schemas, in the sense of
/// `CREATE SCHEMA`.
pub fn removal_method(entry: &Entry, wanted_namespaces: &BTreeSet<&str>) -> RemovalMethod {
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

/// Whether `part` is a part of `needed`, one of the entries that it depends on.
fn is_owner(needed: &Entry, part: &Entry) -> bool {
    match &*part.kind {
        "PUBLICATION TABLE" | "PUBLICATION TABLES IN SCHEMA" => needed.kind == "PUBLICATION",
        "RULE" => part.name == format!("{} _RETURN", needed.name),
        _ => needed.kind != "SCHEMA",
    }
}
