//! Writes the SQL script that loads a dump into PostgreSQL. `load.rs` decides what it loads, and runs it.
//!
//! A dump has a *piece* with the rows of each table. The script deletes the old rows of the tables that have changed, fills them
//! from their pieces, and refreshes the materialized views. None of that takes a lock that blocks a reader. If the schema has
//! changed too, a *migration* adds its statements before and after the rows.

use std::io::{self, Write};

use super::catalog::Relation;
use super::client::literal;
use super::migration::Migration;
use super::schema::{Filling, LARGE_OBJECTS, Schema};
use crate::tools::standby::database::dump::{Dump, Piece};

/// The settings that pg_dump's statements need. They also begin a dump that is one file. Do not put a comment first:
/// picored 0.9 would then compute that file's digest differently than we do.
pub const DUMP_SETTINGS: &str = "SET client_encoding = 'UTF8';
SET standard_conforming_strings = on;
SET search_path = '';
SET check_function_bodies = false;
SET xmloption = content;
SET client_min_messages = error;
SET statement_timeout = 0;
SET row_security = off;
";
/// The settings of a load's session. In the role `replica`, PostgreSQL fires no ordinary trigger and checks no foreign key.
///
/// The two timeouts make sure that a deadlock aborts the load, and never a visitor's query. PostgreSQL aborts the
/// session that notices the deadlock, and a visitor's session checks for one only after waiting for a second. The load
/// checks after 20 ms, and gives up on any lock after 900 ms.
const LOAD_SETTINGS: &str = "SET session_replication_role = replica; SET default_transaction_read_only = off; \
    SET deadlock_timeout = '20ms'; SET lock_timeout = '900ms';\n";
/// The block that deletes the old rows of the tables that replace the word `TABLES`. In a table of an extension, it
/// deletes only the rows that pg_dump dumps, and keeps those that the extension has installed.
///
/// It first switches off the triggers that fire even for a replica, and the publications that would forbid deletions from a
/// table without a key. It stores the statements that switch them on again in a setting, for [`RESUME`].
const EMPTY_TABLES: &str = "DECLARE tables regclass[] := ARRAY[TABLES]::regclass[]; item record; resume text := ''; BEGIN
    FOR item IN SELECT tgrelid::regclass AS name, tgname, tgenabled FROM pg_trigger WHERE tgrelid = ANY (tables) AND tgenabled IN ('A', 'R') LOOP
        EXECUTE format('ALTER TABLE %s DISABLE TRIGGER %I', item.name, item.tgname);
        resume := resume || format('ALTER TABLE %s ENABLE %s TRIGGER %I;',
            item.name, CASE item.tgenabled WHEN 'A' THEN 'ALWAYS' ELSE 'REPLICA' END, item.tgname);
    END LOOP;
    FOR item IN SELECT * FROM pg_publication WHERE pubdelete LOOP
        EXECUTE format('ALTER PUBLICATION %I SET (publish = insert)', item.pubname);
        resume := resume || format('ALTER PUBLICATION %I SET (publish = %L);', item.pubname, concat_ws(',', CASE WHEN item.pubinsert THEN 'insert' END,
            CASE WHEN item.pubupdate THEN 'update' END, 'delete', CASE WHEN item.pubtruncate THEN 'truncate' END));
    END LOOP;
    PERFORM set_config('picored.resume', resume, false);

    FOR item IN SELECT name, (SELECT extcondition[array_position(extconfig, name::oid)] FROM pg_extension WHERE name::oid = ANY (extconfig)) AS filter
        FROM unnest(tables) name LOOP
        EXECUTE format('DELETE FROM ONLY %s %s', item.name, item.filter);
    END LOOP;
END";
/// Switches the triggers and publications on again that [`EMPTY_TABLES`] has switched off.
const RESUME: &str = "DO $$ BEGIN EXECUTE current_setting('picored.resume'); END $$;\n";
/// The block that refreshes the materialized view `NAME`. A view that has a unique index is refreshed while others read it.
const REFRESH: &str = "BEGIN REFRESH MATERIALIZED VIEW CONCURRENTLY NAME;
    EXCEPTION WHEN object_not_in_prerequisite_state OR feature_not_supported THEN REFRESH MATERIALIZED VIEW NAME; END";
const REMOVE_LARGE_OBJECTS: &str = "SELECT count(lo_unlink(oid)) FROM pg_largeobject_metadata;\n";

/// What one load does.
pub struct LoadTransaction<'a> {
    pub dump: &'a Dump,
    pub schema: &'a Schema,
    pub migration: Migration,
    /// The pieces to load.
    pub pieces: Vec<&'a Piece>,
    /// Set if the load runs as one transaction. An empty database is loaded without one: nobody can be reading it, and
    /// a transaction can lock only a few thousand objects.
    pub is_atomic: bool,
}

impl LoadTransaction<'_> {
    /// Writes the script of the load. If the script breaks off, it lacks its `COMMIT`, and nothing changes.
    pub fn write(&self, out: &mut dyn Write) -> io::Result<()> {
        let (begin, commit) = if self.is_atomic { ("BEGIN;\n", "COMMIT;\n") } else { ("", "") };
        write!(out, "{DUMP_SETTINGS}{LOAD_SETTINGS}{begin}{}", self.migration.before_rows)?;

        if self.is_atomic {
            let tables = Vec::from_iter(self.tables().map(literal)).join(",");
            writeln!(out, "DO {};", literal(&EMPTY_TABLES.replace("TABLES", &tables)))?;
        }
        if self.pieces.iter().any(|piece| piece.name == LARGE_OBJECTS) {
            out.write_all(REMOVE_LARGE_OBJECTS.as_bytes())?;
        }
        write_rows(self.dump, self.schema, &self.pieces, self.is_atomic, out)?;
        if self.is_atomic {
            out.write_all(RESUME.as_bytes())?;
        }

        out.write_all(self.migration.after_rows.as_bytes())?;
        for view in views(self.schema, &self.pieces) {
            writeln!(out, "DO {};", literal(&REFRESH.replace("NAME", view)))?;
        }
        out.write_all(commit.as_bytes())
    }

    /// The names of the tables that get new rows.
    pub fn tables(&self) -> impl Iterator<Item = &str> {
        let names = self.pieces.iter().map(|piece| &*piece.name);
        names.filter(|name| matches!(self.schema.fillings.get(*name), Some(Filling::Copy(_))))
    }

    /// Estimates the disk space for the load. The old rows stay until the end, so the new ones need room of their own.
    ///
    /// A table with its indexes is taken to need as much as it has here now, but between two and four times the size of its
    /// piece. The WAL needs the size of the piece once more.
    pub fn bytes_needed(&self, relations: &[Relation]) -> u64 {
        let size_here = |piece: &Piece| {
            relations.iter().find(|relation| relation.name == piece.name).map_or(0, |found| found.bytes)
        };
        self.pieces
            .iter()
            .map(|piece| size_here(piece).clamp(2 * piece.bytes, 4 * piece.bytes) + piece.bytes)
            .sum()
    }
}

/// Writes the statements that fill the tables, and those for sequences and large objects.
pub fn write_rows(
    dump: &Dump,
    schema: &Schema,
    pieces: &[&Piece],
    is_in_transaction: bool,
    out: &mut dyn Write,
) -> io::Result<()> {
    writeln!(out, "SET client_encoding = {};", literal(&schema.client_encoding))?;
    for piece in pieces {
        match schema.fillings.get(&piece.name) {
            Some(Filling::Copy(statement)) => {
                out.write_all(statement.as_bytes())?;
                dump.copy_piece(&piece.name, out)?;
                out.write_all(b"\\.\n")?;
            }
            Some(Filling::Statements) if is_in_transaction => dump.copy_piece(&piece.name, out)?,
            // A large object can be written only in a transaction.
            Some(Filling::Statements) => {
                out.write_all(b"BEGIN;\n")?;
                dump.copy_piece(&piece.name, out)?;
                out.write_all(b"COMMIT;\n")?;
            }
            Some(Filling::Refresh) | None => {}
        }
    }
    writeln!(out, "SET client_encoding = 'UTF8';")
}

/// The materialized views among these pieces.
pub fn views<'a>(schema: &'a Schema, pieces: &'a [&Piece]) -> impl Iterator<Item = &'a str> {
    let names = pieces.iter().map(|piece| &*piece.name);
    names.filter(|name| matches!(schema.fillings.get(*name), Some(Filling::Refresh)))
}
