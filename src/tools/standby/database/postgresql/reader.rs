//! Reads the SQL of pg_dump or pg_restore, and splits it into the entries of a schema and the pieces with data.
//!
//! pg_dump puts a comment with a name and a type, the *header*, before the statements for each object. A header and its
//! statements are one *entry*. The data does not become entries. Each table's rows go into a file of their own, a *piece*,
//! and so do the values of all sequences, and all large objects.

use std::io::{BufRead, Read};

use super::lexer::{self, Quoting};
use super::schema::{DATABASE, Entry, Filling, LARGE_OBJECTS, SEQUENCES, Schema, TocDetails};
use crate::tools::standby::database::dump::{DumpWriter, PieceWriter};

/// The most bytes of a row that are read at once. A longer row is read in parts.
const ROW_PART_MAX: u64 = 64 << 10;
const LAST_COMMENT: &str = "PostgreSQL database dump complete";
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

struct DumpReader<'a, 'w> {
    input: &'a mut dyn BufRead,
    /// Where the data is written. `None` for a text that has only a schema.
    output: Option<PieceOutput<'a, 'w>>,
    contents: DumpContents,
    /// The entry whose header came last. `None` before the first.
    entry: Option<Entry>,
    /// What the comments so far have said about the next entry.
    origin: TocDetails,
    /// The statement that chooses the access method of the next tables, unless that is the usual one.
    access_method: Option<String>,
    /// Set once a table's rows have come. The entries after that, such as indexes, are created after the rows.
    has_seen_rows: bool,
}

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
        Self { input, output, contents, entry: None, origin, access_method: None, has_seen_rows: false }
    }

    fn read(mut self) -> Result<DumpContents, String> {
        while let Some(line) = self.line()? {
            if let Some(comment) = line.strip_prefix("--") {
                self.take_comment(comment.trim_start().trim_end_matches('\n'));
            } else if !line.trim().is_empty() && !is_restriction(&line) {
                let statement = self.complete_statement(line)?;
                self.take_statement(&statement)?;
            }
        }
        self.end_entry();

        if let Some(PieceOutput { dump, sequences, large_objects }) = self.output {
            dump.end(sequences)?;
            dump.end(large_objects)?;
            for name in [SEQUENCES, LARGE_OBJECTS] {
                self.contents.schema.fillings.insert(name.into(), Filling::Statements);
            }
        }
        Ok(self.contents)
    }

    fn line(&mut self) -> Result<Option<String>, String> {
        let mut line = Vec::new();
        self.input.read_until(b'\n', &mut line).map_err(|error| error.to_string())?;
        Ok((!line.is_empty()).then(|| String::from_utf8_lossy(&line).into()))
    }

    /// Reads on until a line ends with a semicolon that is in no quotes.
    fn complete_statement(&mut self, first_line: String) -> Result<String, String> {
        let (mut statement, mut quoting, mut next) = (String::new(), Quoting::Outside, Some(first_line));

        while let Some(line) = next {
            let mut has_backslash = false;
            quoting.advance(line.as_bytes(), &mut |at| has_backslash |= line.as_bytes()[at] == b'\\');
            if has_backslash {
                return Err("the dump has a command for psql, which picored does not run".into());
            }

            statement += &line;
            if quoting == Quoting::Outside && line.trim_end().ends_with(';') {
                break;
            }
            next = self.line()?;
        }
        Ok(statement)
    }

    fn take_comment(&mut self, comment: &str) {
        let words = || comment.split([' ', '(', ')']).filter_map(|word| word.parse().ok());

        // With `--verbose`, comments like `TOC entry 215 (class 1259 OID 16386)` and `Dependencies: 5 214` precede a header.
        if comment.starts_with("TOC entry ") {
            let [number, catalog, oid] = Vec::from_iter(words())[..] else { return };
            self.origin = TocDetails { number, catalog, oid, dependencies: Vec::new() };
        } else if comment.starts_with("Dependencies:") {
            self.origin.dependencies = words().collect();
        } else if let Some(entry) = parse_header(comment) {
            self.end_entry();
            self.entry = Some(Entry { origin: core::mem::take(&mut self.origin), ..entry });
        } else if comment == LAST_COMMENT {
            // Version 0.9 appends the database's settings after the last comment. Begin an entry that takes them.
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
        // These precede the header of the entry that they are for.
        if statement.starts_with("SET default_") {
            return Ok(());
        }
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
        let (mut part, mut begins_row) = (Vec::new(), true);

        loop {
            part.clear();
            self.input.take(ROW_PART_MAX).read_until(b'\n', &mut part).map_err(|error| error.to_string())?;
            if part.is_empty() || (begins_row && part == b"\\.\n") {
                break;
            }
            piece.write(&part)?;
            begins_row = part.ends_with(b"\n");
            if begins_row {
                piece.end_row();
            }
        }

        self.contents.schema.fillings.insert((*table).into(), Filling::Copy(statement.into()));
        self.has_seen_rows = true;
        output.dump.end(piece)
    }

    fn end_entry(&mut self) {
        if let Some(entry) = self.entry.take().filter(|entry| !entry.sql.is_empty()) {
            self.contents.schema.entries.push(Entry { follows_rows: self.has_seen_rows, ..entry });
        }
    }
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

/// Whether a line is `\restrict` or `\unrestrict`, between which pg_dump forbids psql's own commands. Such lines are left
/// out, because they have a random word, and older versions of psql do not know them.
fn is_restriction(line: &str) -> bool {
    line.starts_with("\\restrict") || line.starts_with("\\unrestrict")
}
