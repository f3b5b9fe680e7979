//! Loads a dump in one transaction. While the schema stays the same, it takes no lock that blocks a reader.
//!
//! The dump is from the *source*, the server that gives the copy. It has a *piece* with the rows of each table, and the
//! schema as a list of pg_dump's *entries*. `own` are the entries of this server. `applied` has notes on earlier loads, and a
//! table's *fingerprint* changes with its rows here. Together they show which pieces need no load.
//!
//! If the schemas differ, the same transaction runs a *migration*, which drops the objects that differ and creates them anew.
//! If PostgreSQL refuses that, a second attempt rebuilds all tables.

use core::time::Duration;
use std::collections::BTreeSet;
use std::io::{self, Write};
use std::path::PathBuf;
use std::thread;

use super::catalog::{self, Relation};
use super::client::{Client, ScriptError, literal};
use super::migration::{self, Extent, Migration};
use super::schema::{Filling, LARGE_OBJECTS, SEQUENCES, Schema};
use crate::tools::standby::database::applied::{Applied, Fingerprints};
use crate::tools::standby::database::dump::{Dump, Piece};
use crate::tools::standby::database::interface::Load;
use crate::tools::standby::docker;

/// The settings that pg_dump's statements need. The first line of a dump must not be a comment, or version 0.9 hashes it in another way.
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
/// In a deadlock, PostgreSQL aborts the session that notices it. A visitor's session looks for one only after a second. The
/// load looks sooner, and also stops waiting for a lock before then, so it is always the load that is aborted.
const LOAD_SETTINGS: &str = "SET session_replication_role = replica; SET default_transaction_read_only = off; \
    SET deadlock_timeout = '20ms'; SET lock_timeout = '900ms';\n";
/// The block that deletes the old rows of `TABLES`. An extension keeps its own rows.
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
const RESUME: &str = "DO $$ BEGIN EXECUTE current_setting('picored.resume'); END $$;\n";
/// The block that refreshes the materialized view `NAME`. A view that has a unique index is refreshed while others read it.
const REFRESH: &str = "BEGIN REFRESH MATERIALIZED VIEW CONCURRENTLY NAME;
    EXCEPTION WHEN object_not_in_prerequisite_state OR feature_not_supported THEN REFRESH MATERIALIZED VIEW NAME; END";
const REMOVE_LARGE_OBJECTS: &str = "SELECT count(lo_unlink(oid)) FROM pg_largeobject_metadata;\n";
/// How often a load is tried while readers hold the locks that it needs.
const ATTEMPTS_MAX: u32 = 10;
const PAUSE: Duration = Duration::from_secs(1);

/// What one transaction does.
struct LoadTransaction<'a> {
    dump: &'a Dump,
    schema: &'a Schema,
    migration: Migration,
    /// The pieces to load.
    pieces: Vec<&'a Piece>,
    /// Set if the load runs as one transaction. That of an empty database does not, because nobody can be reading it, and one
    /// transaction can lock only some thousands of objects.
    is_atomic: bool,
}

/// Makes the database's schema and rows equal to the dump. Returns whether anything had to be changed.
pub fn run(
    client: &Client,
    schema: &Schema,
    Load { dump, applied, make_room, .. }: Load<'_>,
) -> Result<bool, String> {
    let relations = catalog::relations(client)?;
    let fingerprints = catalog::fingerprints(client, relations.iter())?;
    let own = catalog::entries(client, &schema.client_encoding)?;
    let has_schema = applied.has_schema(&schema.entries, &own);
    if has_schema && dump.index.data().all(|piece| applied.has(piece, &fingerprints)) {
        return Ok(false);
    }

    let matches = applied.matches(&schema.entries, &own);
    let migration = if has_schema {
        Migration::default()
    } else {
        migration::plan(&schema.entries, &own, &matches, Extent::Differences)
    };
    let pieces = pieces_to_load(dump, applied, &fingerprints, &relations, &migration);

    let mut work = LoadTransaction { dump, schema, migration, pieces, is_atomic: !relations.is_empty() };
    make_room(&data_folder(client)?, work.bytes_needed(&relations))?;
    let mut result = work.commit(client);
    let must_rebuild = work.is_atomic && result.as_ref().is_err_and(could_other_plan_succeed);
    if must_rebuild {
        work.migration = migration::plan(&schema.entries, &own, &matches, Extent::AllTables);
        work.pieces = pieces_to_load(dump, applied, &fingerprints, &relations, &work.migration);
        make_room(&data_folder(client)?, work.bytes_needed(&relations))?;
        result = work.commit(client);
    }
    result.map_err(with_remedy)?;

    let loaded = BTreeSet::from_iter(work.pieces.iter().map(|piece| &*piece.name));
    let relations = catalog::relations(client)?;
    let mut fingerprints =
        catalog::fingerprints(client, relations.iter().filter(|relation| loaded.contains(&*relation.name)))?;
    fingerprints.retain(|name, _| loaded.contains(&**name));
    applied.note_rows(dump, fingerprints);
    if !has_schema || must_rebuild {
        applied.note_schema(&schema.entries, &catalog::entries(client, &schema.client_encoding)?);
    }

    // The next load can then reuse the space of the old rows. A failure costs only that space.
    let _ =
        client.query(&String::from_iter(work.tables().map(|table| format!("VACUUM (ANALYZE) {table};\n"))));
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

impl LoadTransaction<'_> {
    /// Runs the transaction, and repeats it while it fails only for want of a lock.
    fn commit(&self, client: &Client) -> Result<(), ScriptError> {
        let mut attempts = 1;
        loop {
            match client.run(&|out| self.write(out)) {
                Err(refusal) if is_about_locks(&refusal) && self.is_atomic && attempts < ATTEMPTS_MAX => {
                    thread::sleep(PAUSE)
                }
                result => return result.map(drop),
            }
            attempts += 1;
        }
    }

    /// Writes the script of the load. If the script breaks off, it lacks its `COMMIT`, and nothing changes.
    fn write(&self, out: &mut dyn Write) -> io::Result<()> {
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

    fn tables(&self) -> impl Iterator<Item = &str> {
        let names = self.pieces.iter().map(|piece| &*piece.name);
        names.filter(|name| matches!(self.schema.fillings.get(*name), Some(Filling::Copy(_))))
    }

    /// Estimates the disk space for the load. The old rows stay until the end, so the new ones need room of their own.
    ///
    /// A table with its indexes is taken to need as much as it has here now, but between two and four times the size of its
    /// piece. The WAL needs the size of the piece once more.
    fn bytes_needed(&self, relations: &[Relation]) -> u64 {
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

/// Whether other statements could succeed after this error. They cannot if a lock, the connection, a resource or the system
/// has failed.
fn could_other_plan_succeed(refusal: &ScriptError) -> bool {
    // The classes are connection errors (08), lack of resources (53), intervention by an operator (57) and system errors
    // (58).
    let is_external = |code: &String| ["08", "53", "57", "58"].iter().any(|class| code.starts_with(class));
    !is_about_locks(refusal) && refusal.code.as_ref().is_some_and(|code| !is_external(code))
}

fn with_remedy(refusal: ScriptError) -> String {
    let remedy = match refusal.code.as_deref() {
        _ if is_about_locks(&refusal) => "; a program here keeps a transaction open",
        Some("53200") => "; raise max_locks_per_transaction here, and restart PostgreSQL",
        Some("58P01" | "0A000") => "; install the primary's extensions here",
        _ => "",
    };
    refusal.text + remedy
}
