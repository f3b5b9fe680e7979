//! Cuts the output of pg_dump into comments, whole statements, and the rows that follow a `COPY`. `reader.rs` calls it.
//!
//! A command for psql, which begins with a backslash, could run a program on this server. So a dump that has one is refused.

use std::io::{BufRead, Read};

use super::lexer::Quoting;
use crate::tools::standby::database::dump::PieceWriter;

/// The most bytes of a row that are read at once. A longer row is read in parts.
const ROW_PART_MAX: u64 = 64 << 10;

/// The output of pg_dump that has yet to be read.
pub struct DumpText<'a>(pub &'a mut dyn BufRead);

pub enum TextItem {
    /// The text after `--`.
    Comment(String),
    /// One statement, with its semicolon and newline.
    Statement(String),
}

impl DumpText<'_> {
    /// Reads the next comment or statement. Returns `None` at the end of the text.
    pub fn next_item(&mut self) -> Result<Option<TextItem>, String> {
        while let Some(line) = self.line()? {
            if let Some(comment) = line.strip_prefix("--") {
                return Ok(Some(TextItem::Comment(comment.trim_start().trim_end_matches('\n').into())));
            }
            if !line.trim().is_empty() && !is_restriction(&line) {
                return Ok(Some(TextItem::Statement(self.complete_statement(line)?)));
            }
        }
        Ok(None)
    }

    /// Writes the rows that follow a `COPY` statement into `piece`, the table's file. The line `\.` ends them.
    pub fn copy_rows(&mut self, piece: &mut PieceWriter<'_>) -> Result<(), String> {
        let (mut part, mut begins_row) = (Vec::new(), true);

        loop {
            part.clear();
            self.0.take(ROW_PART_MAX).read_until(b'\n', &mut part).map_err(|error| error.to_string())?;
            if part.is_empty() || (begins_row && part == b"\\.\n") {
                return Ok(());
            }
            piece.write(&part)?;
            begins_row = part.ends_with(b"\n");
            if begins_row {
                piece.end_row();
            }
        }
    }

    /// Reads the rest of a statement, up to a line that ends with a semicolon outside quotes.
    fn complete_statement(&mut self, first_line: String) -> Result<String, String> {
        let (mut statement, mut quoting, mut next) = (String::new(), Quoting::Outside, Some(first_line));

        while let Some(line) = next {
            let mut has_backslash = false;
            // The closure gets the position of each byte outside quotes. A backslash there begins a command for psql.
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

    fn line(&mut self) -> Result<Option<String>, String> {
        let mut line = Vec::new();
        self.0.read_until(b'\n', &mut line).map_err(|error| error.to_string())?;
        Ok((!line.is_empty()).then(|| String::from_utf8_lossy(&line).into()))
    }
}

/// Whether a line is `\restrict` or `\unrestrict`. Newer versions of pg_dump put these around a dump to forbid psql's
/// own commands. We leave them out, because they contain a random word that differs in each dump, and older versions of
/// psql do not know them.
fn is_restriction(line: &str) -> bool {
    line.starts_with("\\restrict") || line.starts_with("\\unrestrict")
}
