//! Dumps the rows and the schema of one moment, with the checksum of each table.
//!
//! A session of psql locks the tables as pg_dump does, and shares its snapshot with pg_dump. It computes the checksums. It also
//! reads the rows that pg_dump would not give as we need them: those of materialized views, and of trees (see `catalog.rs`).

use std::collections::BTreeSet;

use super::catalog::{self, Relation};
use super::client::{Client, SITE_PATH, literal};
use super::dump_text::DumpText;
use super::measure;
use super::reader;
use super::schema::{Filling, LARGE_OBJECTS, Schema};
use crate::tools::host::dialogue::Dialogue;
use crate::tools::host::program;
use crate::tools::standby::database::dump::DumpWriter;

/// A migration of the site may wait for psql's locks, and pg_dump would then wait for the migration for ever.
const LOCK_WAIT: &str = "--lock-wait-timeout=2s";
/// The line that ends a table's rows, and the checksums.
const END: &str = r"\.";

/// Writes the pieces with rows. Returns the schema.
pub fn run(
    client: &Client,
    relations: &[Relation],
    encoding: &str,
    dump: &mut DumpWriter<'_>,
) -> Result<Schema, String> {
    let mut session = client.begin()?;
    let result = take_snapshot(&mut session, relations).and_then(|snapshot| {
        let pieces = Vec::from_iter(catalog::pieces(relations).into_iter().chain([LARGE_OBJECTS]));
        // psql works on these statements while pg_dump runs.
        session.say(format!(
            "SAVEPOINT start;\n{}ROLLBACK TO SAVEPOINT start; SELECT '{END}';\n",
            measure::script(&pieces, true)
        ));
        let mut schema = run_pg_dump(client, relations, &snapshot, encoding, dump)?;

        let mut printed = String::new();
        while !printed.ends_with(END) {
            printed += &format!("\n{}", session.line()?);
        }
        for relation in own_rows(relations) {
            schema
                .fillings
                .insert(relation.piece.clone(), read_rows(&mut session, relation, encoding, dump)?);
        }

        for (name, measure) in measure::parse(&pieces, &printed) {
            match &*name {
                LARGE_OBJECTS => schema.large_objects = Some(measure.checksum),
                _ => dump.note_checksum(&name, measure.checksum),
            }
        }
        // A table that was created or renamed after `relations` were listed has no checksum.
        let is_table = |name: &String| !matches!(schema.fillings.get(name), Some(Filling::Statements));
        if dump.index.pieces.iter().any(|piece| piece.checksum.is_empty() && is_table(&piece.name)) {
            return Err("the schema has changed during the dump".into());
        }
        Ok(schema)
    });
    session.end(result)
}

/// Begins the transaction, and returns the name of its snapshot. The locks come first, because a table that is rewritten later
/// would look empty. A materialized view can be locked only by reading it.
fn take_snapshot(session: &mut Dialogue, relations: &[Relation]) -> Result<String, String> {
    let (views, tables): (Vec<&Relation>, Vec<&Relation>) =
        relations.iter().filter(|relation| relation.is_copied()).partition(|relation| relation.is_view);

    session
        .say(format!("{SITE_PATH}SET lock_timeout = 0; BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY;\n"));
    session.say(String::from_iter(
        tables.iter().map(|table| format!("LOCK TABLE ONLY {} IN ACCESS SHARE MODE;\n", table.name)),
    ));
    session.say(String::from_iter(
        views.iter().map(|view| format!("SELECT FROM {} LIMIT 0 \\g /dev/null\n", view.name)),
    ));
    session.say("SELECT pg_export_snapshot();\n");
    session.line()
}

/// One relation for each piece whose rows psql reads, the oldest first.
fn own_rows(relations: &[Relation]) -> impl Iterator<Item = &Relation> {
    let mut pieces = BTreeSet::new();
    let special = relations.iter().filter(|relation| relation.is_copied() && is_special(relation));
    special.filter(move |relation| pieces.insert(&relation.piece))
}

fn is_special(relation: &Relation) -> bool {
    relation.is_view || relation.is_in_tree()
}

fn read_rows(
    session: &mut Dialogue,
    relation: &Relation,
    encoding: &str,
    dump: &mut DumpWriter<'_>,
) -> Result<Filling, String> {
    let (name, columns) = (&relation.piece, relation.columns.as_deref().unwrap_or_default());
    session.say(format!(
        "SET client_encoding = {}; COPY (SELECT {columns} FROM {name}) TO STDOUT; SELECT '{END}';\n",
        literal(encoding)
    ));
    let mut piece = dump.begin(name)?;
    DumpText(&mut session.output).copy_rows(&mut piece)?;
    dump.end(piece)?;

    Ok(if relation.is_view {
        Filling::View
    } else {
        Filling::Copy(format!("COPY {name} ({columns}) FROM stdin;\n"))
    })
}

/// Runs pg_dump, and writes its data into `dump` as pieces.
fn run_pg_dump(
    client: &Client,
    relations: &[Relation],
    snapshot: &str,
    encoding: &str,
    dump: &mut DumpWriter<'_>,
) -> Result<Schema, String> {
    let mut pg_dump = client.tool("pg_dump");
    pg_dump.args(catalog::DUMP_OPTIONS).args([LOCK_WAIT, "--snapshot", snapshot, "--encoding", encoding]);
    for relation in relations.iter().filter(|relation| relation.is_omitted || is_special(relation)) {
        pg_dump.args(["--exclude-table-data", &relation.name]);
    }

    let mut contents = reader::DumpContents::default();
    let output = program::stream(pg_dump.arg(&client.database), &|_| Ok(()), &mut |text| {
        contents = reader::read_dump(text, dump)?;
        Ok(())
    })?;
    if !output.status.success() || !contents.is_complete {
        return Err(program::failure("pg_dump", &output));
    }
    Ok(contents.schema)
}
