//! Writes the SQL script that loads a dump into PostgreSQL. `load.rs` decides what it loads, and runs it.
//!
//! A dump has a *piece* with the rows of each table. The script reads a piece into a temporary table, and changes only the rows
//! that differ. So the table does not swell while a long reader keeps old rows from being vacuumed. None of that takes a lock
//! that blocks a reader. If the schema has changed too, a *migration* adds its statements before and after the rows. Last, the
//! script measures the tables, before anything else here can write to them.

use std::io::{self, Write};

use super::catalog::Relation;
use super::client::literal;
use super::measure;
use super::migration::Migration;
use super::schema::{Filling, LARGE_OBJECTS, Schema};
use crate::tools::standby::database::dump::{Dump, Piece};

/// The settings that pg_dump's statements need. They also begin a dump that is one file.
pub const DUMP_SETTINGS: &str = "SET client_encoding = 'UTF8';
SET standard_conforming_strings = on;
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
    SET deadlock_timeout = '20ms'; SET lock_timeout = '900ms'; SET jit = off;\n";
/// The start of the line that the script prints before each piece, with its position. After the last one it has none.
const PROGRESS: &str = "loading ";

/// The block that switches off what would disturb the writes to the `$tables`: the triggers that fire even for a replica, and the
/// publications that would forbid deletions from a table without a key. It stores the statements that switch them on again in
/// a setting, for [`RESUME`].
const SUSPEND: &str = "DECLARE item record; resume text := ''; BEGIN
    FOR item IN SELECT tgrelid::regclass AS name, tgname, tgenabled FROM pg_trigger
        WHERE tgrelid = ANY (ARRAY[$tables]::regclass[]) AND tgenabled IN ('A', 'R') LOOP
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
END";
/// The block that drops the `CHECK` constraints which stored rows may violate: those that are `NOT VALID`, and those whose result
/// can change, such as `CHECK (at > now())`. [`RESUME`] adds them again without a test, and marks them as they were.
const RELAX: &str = r"DECLARE item record; resume text := current_setting('picored.resume'); BEGIN
    FOR item IN SELECT conrelid::regclass AS name, conname, convalidated, pg_get_constraintdef(oid) AS definition,
            obj_description(oid, 'pg_constraint') AS comment
        FROM pg_constraint WHERE contype = 'c' AND conrelid <> 0 AND coninhcount = 0
        AND (NOT convalidated OR conbin::text ~ 'SQLVALUEFUNCTION' OR EXISTS (
            SELECT FROM regexp_matches(conbin::text, 'funcid (\d+)', 'g') id JOIN pg_proc ON pg_proc.oid = id[1]::oid WHERE provolatile <> 'i')) LOOP
        EXECUTE format('ALTER TABLE %s DROP CONSTRAINT %I', item.name, item.conname);
        resume := resume || format('ALTER TABLE %1$s ADD CONSTRAINT %2$I %3$s %4$s; COMMENT ON CONSTRAINT %2$I ON %1$s IS %5$L;',
            item.name, item.conname, item.definition, CASE WHEN item.convalidated THEN 'NOT VALID' END, item.comment);
        resume := resume || CASE WHEN item.convalidated THEN format('UPDATE pg_constraint SET convalidated = true WHERE conname = %L AND conrelid IN (
            WITH RECURSIVE heirs (id) AS (SELECT %L::regclass::oid UNION SELECT inhrelid FROM pg_inherits JOIN heirs ON inhparent = id) TABLE heirs);',
            item.conname, item.name) ELSE '' END;
    END LOOP;
    PERFORM set_config('picored.resume', resume, false);
END";
const RESUME: &str = "DO $$ BEGIN EXECUTE current_setting('picored.resume'); END $$;\n";
/// The block that deletes the rows which a new extension has put into its `$tables`, and which the dump has too.
const EMPTY_TABLES: &str = "DECLARE item record; BEGIN
    FOR item IN SELECT name, (SELECT extcondition[array_position(extconfig, name::oid)] FROM pg_extension WHERE name::oid = ANY (extconfig)) AS filter
        FROM unnest(ARRAY[$tables]::regclass[]) name LOOP
        EXECUTE format('DELETE FROM ONLY %s %s', item.name, item.filter);
    END LOOP;
END";
/// The block that refreshes the materialized view `$view`. A view that has a unique index is refreshed while others read it.
const REFRESH: &str = "BEGIN REFRESH MATERIALIZED VIEW CONCURRENTLY $view;
    EXCEPTION WHEN object_not_in_prerequisite_state OR feature_not_supported THEN REFRESH MATERIALIZED VIEW $view; END";
/// The block that fills the materialized view `$name` from the temporary table, by running `$refresh`.
///
/// No statement writes to such a view, and its query would give other rows than at the primary's last refresh. So the view gets
/// the query of a temporary view for the refresh, and then its own again. No other session sees that. The updates of `pg_class` make
/// this session notice.
const FILL_VIEW: &str = "DECLARE target regclass := $name; query pg_node_tree; BEGIN
    CREATE TEMPORARY VIEW picored_query AS TABLE picored_incoming;
    GRANT SELECT ON picored_incoming TO PUBLIC;
    SELECT ev_action INTO query FROM pg_rewrite WHERE ev_class = target;
    UPDATE pg_rewrite SET ev_action = (SELECT ev_action FROM pg_rewrite WHERE ev_class = 'picored_query'::regclass) WHERE ev_class = target;
    UPDATE pg_class SET relname = relname WHERE oid = target;
    $refresh;
    UPDATE pg_rewrite SET ev_action = query WHERE ev_class = target;
    UPDATE pg_class SET relname = relname WHERE oid = target;
    DROP VIEW picored_query;
END";
const REMOVE_LARGE_OBJECTS: &str = "SELECT count(lo_unlink(oid)) FROM pg_largeobject_metadata;\n";

/// What one load does.
pub struct LoadTransaction<'a> {
    pub dump: &'a Dump,
    pub schema: &'a Schema,
    /// What this server has before the load.
    pub relations: &'a [Relation],
    pub migration: Migration,
    /// The pieces to load.
    pub pieces: Vec<&'a Piece>,
    /// Set if the load runs [`RELAX`], which blocks the readers of the affected tables.
    pub is_relaxed: bool,
}

impl<'a> LoadTransaction<'a> {
    /// Whether the load runs as one transaction. An empty database is loaded without one: nobody can be reading it, and
    /// a transaction can lock only a few thousand objects.
    pub fn is_atomic(&self) -> bool {
        !self.relations.is_empty()
    }

    /// Writes the script of the load. If the script breaks off, it lacks its `COMMIT`, and nothing changes.
    pub fn write(&self, out: &mut dyn Write) -> io::Result<()> {
        const BEGIN: &str = "BEGIN ISOLATION LEVEL REPEATABLE READ;\n";
        let (early_begin, late_begin) = if self.is_atomic() { (BEGIN, "") } else { ("", BEGIN) };
        let search_path = self.schema.search_path();
        write!(
            out,
            "{DUMP_SETTINGS}{LOAD_SETTINGS}{search_path}{early_begin}{}",
            self.migration.before_rows
        )?;

        write_block(out, SUSPEND, self.tables())?;
        if self.is_atomic() {
            write_block(out, EMPTY_TABLES, self.tables().filter(|table| self.kept(table).is_none()))?;
        }
        if self.is_relaxed {
            writeln!(out, "DO {};", literal(RELAX))?;
        }
        for (position, piece) in self.pieces.iter().enumerate() {
            writeln!(out, "\\echo {PROGRESS}{position}")?;
            self.write_piece(piece, out)?;
        }
        write!(out, "\\echo {PROGRESS}\n{RESUME}{}", self.migration.after_rows)?;

        for view in self.pieces.iter().filter(|piece| matches!(self.filling(piece), Some(Filling::Refresh))) {
            writeln!(out, "DO {};", literal(&REFRESH.replace("$view", &view.name)))?;
        }
        writeln!(out, "{late_begin}{}COMMIT;", measure::script(&self.names(), true))
    }

    pub fn names(&self) -> Vec<&'a str> {
        self.pieces.iter().map(|piece| &*piece.name).collect()
    }

    /// The piece that was being loaded when the script had printed this.
    pub fn last_piece(&self, printed: &str) -> Option<&'a Piece> {
        let position = printed.lines().rev().find_map(|line| line.strip_prefix(PROGRESS.trim_end()))?;
        self.pieces.get(position.trim().parse::<usize>().ok()?).copied()
    }

    /// The names of the tables that get new rows.
    pub fn tables(&self) -> impl Iterator<Item = &str> {
        let tables = self.pieces.iter().filter(|piece| matches!(self.filling(piece), Some(Filling::Copy(_))));
        tables.map(|piece| &*piece.name)
    }

    /// Estimates the disk space for the load. All rows may differ, and the old ones stay until the end.
    ///
    /// A table with its indexes is taken to need as much as it has here now, but between two and three times the size of its
    /// piece. The temporary table and the WAL share the size of the piece once more.
    pub fn bytes_needed(&self) -> u64 {
        let size_here = |piece: &Piece| self.kept(&piece.name).map_or(0, |found| found.bytes);
        self.pieces
            .iter()
            .map(|piece| size_here(piece).clamp(2 * piece.bytes, 3 * piece.bytes) + piece.bytes)
            .sum()
    }

    fn filling(&self, piece: &Piece) -> Option<&Filling> {
        self.schema.fillings.get(&piece.name)
    }

    /// A relation of this piece that the migration leaves with its rows.
    fn kept(&self, piece: &str) -> Option<&Relation> {
        let is_kept = |relation: &&Relation| !self.migration.dropped_relations.contains(&relation.oid);
        self.relations.iter().filter(is_kept).find(|relation| relation.piece == piece)
    }

    fn write_piece(&self, piece: &Piece, out: &mut dyn Write) -> io::Result<()> {
        let name = &piece.name;
        if name == LARGE_OBJECTS {
            out.write_all(REMOVE_LARGE_OBJECTS.as_bytes())?;
        }
        match (self.filling(piece), self.kept(name)) {
            (Some(Filling::View), _) => {
                self.write_incoming(piece, "*", out)?;
                let fill = FILL_VIEW
                    .replace("$refresh", REFRESH)
                    .replace("$name", &literal(name))
                    .replace("$view", name);
                writeln!(out, "DO {};\nDROP TABLE picored_incoming;", literal(&fill))
            }
            (Some(Filling::Copy(statement)), Some(relation)) => {
                // The statement is `COPY NAME (COLUMNS) FROM stdin;`, without the parentheses if there is no column.
                let list = statement
                    .trim_end()
                    .strip_circumfix(&*format!("COPY {name} "), " FROM stdin;")
                    .unwrap_or_default();
                let columns = list.strip_circumfix('(', ')').unwrap_or_default();
                self.write_incoming(piece, columns, out)?;
                out.write_all(merge(relation, columns, list).as_bytes())
            }
            _ => write_rows(self.dump, self.schema, piece, self.is_atomic(), out),
        }
    }

    /// Writes the statements that read a piece into the temporary table.
    fn write_incoming(&self, piece: &Piece, columns: &str, out: &mut dyn Write) -> io::Result<()> {
        writeln!(
            out,
            "CREATE TEMPORARY TABLE picored_incoming AS SELECT {columns} FROM {} WITH NO DATA;",
            piece.name
        )?;
        write_in_encoding(
            self.dump,
            self.schema,
            piece,
            ["COPY picored_incoming FROM stdin;\n", "\\.\n"],
            out,
        )
    }
}

/// The statements that make a table equal to the temporary one. Equal rows are paired by their hash and their rank among
/// the rows with that hash, so no key is needed. `list` has the `columns` in parentheses.
fn merge(table: &Relation, columns: &str, list: &str) -> String {
    let (name, filter) = (&table.piece, table.filter.as_deref().unwrap_or_default());
    let only = if table.is_in_tree() { "" } else { "ONLY" };
    let ranked = |source: &str| {
        format!(
            "(SELECT *, row_number() OVER (PARTITION BY hash) AS rank FROM (SELECT tableoid AS home, ctid AS place,
                hashtextextended(ROW({columns})::text COLLATE \"C\", 0) AS hash FROM {source}) hashed)"
        )
    };
    let (own, incoming) = (ranked(&format!("{only} {name} {filter}")), ranked("picored_incoming"));
    format!(
        "CREATE TEMPORARY TABLE picored_changes AS SELECT own.home, own.place AS gone, incoming.place AS added
            FROM {own} own FULL JOIN {incoming} incoming USING (hash, rank) WHERE own.place IS NULL OR incoming.place IS NULL;
        ANALYZE picored_changes;
        DELETE FROM {only} {name} WHERE (tableoid, ctid) IN (SELECT home, gone FROM picored_changes);
        INSERT INTO {name} {list} OVERRIDING SYSTEM VALUE SELECT * FROM picored_incoming WHERE ctid IN (SELECT added FROM picored_changes);
        DROP TABLE picored_incoming, picored_changes;\n"
    )
}

/// Writes `rows` for a dump that is one file, between the statements that suspend the `CHECK` constraints and restore them.
pub fn write_relaxed(out: &mut dyn Write, rows: &dyn Fn(&mut dyn Write) -> io::Result<()>) -> io::Result<()> {
    writeln!(out, "SET picored.resume = '';\nDO {};", literal(RELAX))?;
    rows(out)?;
    out.write_all(RESUME.as_bytes())
}

fn write_block<'a>(
    out: &mut dyn Write,
    block: &str,
    tables: impl Iterator<Item = &'a str>,
) -> io::Result<()> {
    writeln!(
        out,
        "DO {};",
        literal(&block.replace("$tables", &Vec::from_iter(tables.map(literal)).join(",")))
    )
}

/// Writes the statements that fill an empty table from its piece, or those for the sequences or the large objects.
pub fn write_rows(
    dump: &Dump,
    schema: &Schema,
    piece: &Piece,
    is_in_transaction: bool,
    out: &mut dyn Write,
) -> io::Result<()> {
    let frame = match schema.fillings.get(&piece.name) {
        Some(Filling::Copy(statement)) => [statement, "\\.\n"],
        Some(Filling::Statements) if is_in_transaction => ["", ""],
        // A large object can be written only in a transaction.
        Some(Filling::Statements) => ["BEGIN;\n", "COMMIT;\n"],
        Some(Filling::View | Filling::Refresh) | None => return Ok(()),
    };
    write_in_encoding(dump, schema, piece, frame, out)
}

/// Writes a piece between the two parts of its `frame`.
fn write_in_encoding(
    dump: &Dump,
    schema: &Schema,
    piece: &Piece,
    frame: [&str; 2],
    out: &mut dyn Write,
) -> io::Result<()> {
    write!(out, "SET client_encoding = {};\n{}", literal(&schema.client_encoding), frame[0])?;
    dump.copy_piece(&piece.name, out)?;
    writeln!(out, "{}SET client_encoding = 'UTF8';", frame[1])
}
