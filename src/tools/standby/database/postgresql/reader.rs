//! Reads the SQL of pg_dump or pg_restore, and splits it into the entries of a schema and the pieces with data.
//!
//! pg_dump puts a comment with a name and a type, the *header*, before the statements for each object. A header and its
//! statements are one *entry*. The data does not become entries. Each table's rows go into a file of their own, a *piece*,
//! and so do the values of all sequences, and all large objects.
//!
//! `dump_text.rs` cuts the text into comments, statements and rows. This file puts each in its place.

use std::io::BufRead;

use super::dump_text::{DumpText, TextItem};
use super::lexer;
use super::schema::{DATABASE, Entry, Filling, LARGE_OBJECTS, SEQUENCES, Schema, TocDetails};
use crate::tools::standby::database::dump::{DumpWriter, PieceWriter};

/// The comment with which pg_dump ends a complete dump.
const LAST_COMMENT: &str = "PostgreSQL database dump complete";
/// The start of the statement that chooses how the next tables are stored. The usual method is `heap`.
const ACCESS_METHOD: &str = "SET default_table_access_method = ";

/// What a text of pg_dump has, besides the pieces that were written.
#[derive(Default)]
pub struct DumpContents {
    pub schema: Schema,
    /// The materialized views that have rows, in the order in which to refresh them.
    pub views_to_refresh: Vec<String>,
    /// Set once the text's last comment has come.
    pub is_complete: bool,
}

/// The state while one text is read.
struct DumpReader<'a, 'w> {
    text: DumpText<'a>,
    /// Where the data is written. `None` for a text that has only a schema.
    output: Option<PieceOutput<'a, 'w>>,
    contents: DumpContents,
    /// The entry whose header came last. `None` before the first.
    entry: Option<Entry>,
    /// The next entry's number, OIDs and dependencies, from the comments before its header.
    origin: TocDetails,
    /// The statement that chooses the access method of the next tables, unless that is the usual one.
    access_method: Option<String>,
    /// Set once a table's rows have come. The entries after that, such as indexes, are created after the rows.
    has_seen_rows: bool,
}

/// The dump that gets the data, with the two pieces that stay open until the end of the text.
struct PieceOutput<'a, 'w> {
    dump: &'a mut DumpWriter<'w>,
    sequences: PieceWriter<'w>,
    large_objects: PieceWriter<'w>,
}

/// Reads a text that has no data.
pub fn read_schema(input: &mut dyn BufRead) -> Result<DumpContents, String> {
    DumpReader::new(input, None).read()
}

/// Reads a whole dump, and writes its data as pieces.
pub fn read_dump(input: &mut dyn BufRead, dump: &mut DumpWriter<'_>) -> Result<DumpContents, String> {
    let output =
        PieceOutput { sequences: dump.begin(SEQUENCES)?, large_objects: dump.begin(LARGE_OBJECTS)?, dump };
    DumpReader::new(input, Some(output)).read()
}

impl<'a, 'w> DumpReader<'a, 'w> {
    fn new(input: &'a mut dyn BufRead, output: Option<PieceOutput<'a, 'w>>) -> Self {
        let (contents, origin) = Default::default();
        Self {
            text: DumpText(input),
            output,
            contents,
            entry: None,
            origin,
            access_method: None,
            has_seen_rows: false,
        }
    }

    fn read(mut self) -> Result<DumpContents, String> {
        while let Some(item) = self.text.next_item()? {
            match item {
                TextItem::Comment(comment) => self.take_comment(&comment),
                TextItem::Statement(statement) => self.take_statement(&statement)?,
            }
        }
        self.end_entry();

        if let Some(PieceOutput { dump, sequences, large_objects }) = self.output {
            dump.end(sequences)?;
            dump.end(large_objects)?;
            // `fillings` says how each piece is loaded. These two consist of SQL statements.
            for name in [SEQUENCES, LARGE_OBJECTS] {
                self.contents.schema.fillings.insert(name.into(), Filling::Statements);
            }
        }
        Ok(self.contents)
    }

    fn take_comment(&mut self, comment: &str) {
        // With `--verbose`, comments like `TOC entry 215 (class 1259 OID 16386)` and `Dependencies: 5 214` precede a header.
        if comment.starts_with("TOC entry ") {
            let [number, catalog, oid] = numbers_in(comment)[..] else { return };
            self.origin = TocDetails { number, catalog, oid, dependencies: Vec::new() };
        } else if comment.starts_with("Dependencies:") {
            self.origin.dependencies = numbers_in(comment);
        } else if let Some(entry) = parse_header(comment) {
            self.end_entry();
            self.entry = Some(Entry { origin: core::mem::take(&mut self.origin), ..entry });
        } else if comment == LAST_COMMENT {
            // The stored format 1 has the database's settings after the last comment. Begin an entry that takes them.
            self.end_entry();
            self.entry = Some(Entry { kind: DATABASE.into(), ..Entry::default() });
            self.contents.is_complete = true;
        }
    }

    fn take_statement(&mut self, statement: &str) -> Result<(), String> {
        if let Some(method) = statement.strip_prefix(ACCESS_METHOD) {
            self.access_method = (method.trim_end() != "heap;").then(|| statement.into());
            return Ok(());
        }
        // Other defaults, such as the tablespace, are dropped. They precede the header of the entry that they are meant
        // for, and would be added to the wrong one.
        if statement.starts_with("SET default_") {
            return Ok(());
        }
        // Of the statements before the first header, only the encoding is kept.
        let Some(entry) = &mut self.entry else {
            if let Some(value) = statement.strip_prefix("SET client_encoding = ") {
                self.contents.schema.client_encoding = value.trim_matches(['\'', ';', '\n']).into();
            }
            return Ok(());
        };

        match (&*entry.kind, &mut self.output) {
            ("TABLE DATA", Some(_)) => self.read_rows(statement)?,
            ("SEQUENCE SET", Some(output)) => output.sequences.write(statement.as_bytes())?,
            ("MATERIALIZED VIEW DATA", _) => {
                let name =
                    statement.trim_start_matches("REFRESH MATERIALIZED VIEW ").trim_end_matches([';', '\n']);
                self.contents.views_to_refresh.push(name.into());
            }
            (_, Some(output)) if is_about_large_objects(entry) => {
                // pg_dump gives them a transaction of their own, whose `COMMIT` would end that of the load.
                if !matches!(statement.trim_end(), "BEGIN;" | "COMMIT;") {
                    output.large_objects.write(statement.as_bytes())?;
                }
            }
            ("TABLE" | "MATERIALIZED VIEW", _) if self.access_method.is_some() => {
                let choice = self.access_method.as_deref().unwrap_or_default();
                entry.sql += &format!("{choice}{statement}RESET default_table_access_method;\n");
            }
            _ => entry.sql += statement,
        }
        Ok(())
    }

    /// Writes the lines that follow a `COPY` statement into the table's piece.
    fn read_rows(&mut self, statement: &str) -> Result<(), String> {
        let (["COPY", table, ..], Some(output)) = (&lexer::split(statement, " ")[..], &mut self.output)
        else {
            return Err("the dump has rows that are in no COPY statement".into());
        };
        let mut piece = output.dump.begin(table)?;
        self.text.copy_rows(&mut piece)?;

        self.contents.schema.fillings.insert((*table).into(), Filling::Copy(statement.into()));
        self.has_seen_rows = true;
        output.dump.end(piece)
    }

    /// Adds the current entry to the schema, unless it has no statements.
    fn end_entry(&mut self) {
        if let Some(entry) = self.entry.take().filter(|entry| !entry.sql.is_empty()) {
            self.contents.schema.entries.push(Entry { follows_rows: self.has_seen_rows, ..entry });
        }
    }
}

/// The words of a comment that are numbers.
fn numbers_in(comment: &str) -> Vec<u32> {
    comment.split([' ', '(', ')']).filter_map(|word| word.parse().ok()).collect()
}

/// Reads the comment before an entry, which looks like `Name: posts; Type: TABLE; Schema: public; Owner: site`.
fn parse_header(comment: &str) -> Option<Entry> {
    let rest = comment.trim_start_matches("Data for ").strip_prefix("Name: ")?;
    let (name, rest) = rest.rsplit_once("; Type: ")?;
    let (kind, rest) = rest.split_once("; Schema: ")?;
    let (namespace, _owner) = rest.split_once("; Owner:")?;
    Some(Entry { kind: kind.into(), namespace: namespace.into(), name: name.into(), ..Entry::default() })
}

fn is_about_large_objects(entry: &Entry) -> bool {
    match &*entry.kind {
        "BLOB" | "BLOB METADATA" | "BLOBS" => true,
        "ACL" | "COMMENT" | "SECURITY LABEL" => entry.name.starts_with("LARGE OBJECT"),
        _ => false,
    }
}
