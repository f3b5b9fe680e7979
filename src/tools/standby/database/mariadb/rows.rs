//! Dumps a table's rows with `SELECT` into a *piece*, its file in the dump, and turns a piece into `INSERT` statements.
//!
//! We do not use mariadb-dump, because it would round each `FLOAT`, and double the size of each BLOB. A piece has one
//! line for each row, such as `('1',NULL,_binary'a\0')`, so a new row changes only that line.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Write};

use super::client::{Client, identifier};
use super::schema::{ColumnKind, Table};
use crate::tools::standby::database::dump::{Dump, DumpWriter};

/// The size limit for the rows of one `INSERT`. A larger row has a statement of its own.
const STATEMENT_BYTES_MAX: usize = 512 << 10;
/// The line after a table's rows. No row looks like it, because each begins with a digit.
const END_OF_TABLE: &[u8] = b"end\n";

/// Writes a piece for each table, with the rows of one moment.
pub fn export(client: &Client, tables: &[Table], dump: &mut DumpWriter<'_>) -> Result<(), String> {
    let mut script = String::from(
        "SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ; START TRANSACTION WITH CONSISTENT SNAPSHOT; SAVEPOINT start;\n",
    );
    for table in tables {
        // Rolling back to the savepoint releases the lock on the table's definition, so the site can alter it again.
        script += &format!("{}; ROLLBACK TO SAVEPOINT start; SELECT 'end';\n", select(table));
    }

    // The number of tables that have been read to their end.
    let mut complete = 0;
    client.stream(&|out| out.write_all(script.as_bytes()), &mut |printed| {
        for table in tables {
            let is_complete = read_table(printed, table, dump)?;
            if !is_complete {
                break;
            }
            complete += 1;
        }
        Ok(())
    })?;
    if complete < tables.len() {
        return Err(format!("the dump has ended in the table {}", tables[complete].name));
    }
    Ok(())
}

/// The query for a table's rows.
///
/// The client prints a null and the text `NULL` alike. So the query adds a first value that tells them apart. It is a
/// `0`, followed by one digit for each column, which is 1 for a null. For example, `001` means that the second of two
/// is null.
fn select(table: &Table) -> String {
    let (mut nulls, mut values) = (String::from("CONCAT('0'"), String::new());
    for column in &table.columns {
        let name = identifier(&column.name);
        nulls += &format!(", ISNULL({name})");
        values += &match column.kind {
            // Adding `0e0` makes it a `DOUBLE`, which the server prints with all digits.
            ColumnKind::Float => format!(", {name} + 0e0"),
            ColumnKind::Text | ColumnKind::Bytes => format!(", {name}"),
        };
    }
    // A system-versioned table also keeps its old rows, which must be asked for.
    let history = if table.has_history { " FOR SYSTEM_TIME ALL" } else { "" };
    format!("SELECT {nulls}){values} FROM {}{history}", table.piece())
}

/// Writes one table's piece from the client's output. Returns false if the output ends before the table does.
fn read_table(printed: &mut dyn BufRead, table: &Table, dump: &mut DumpWriter<'_>) -> Result<bool, String> {
    let mut piece = dump.begin(&table.piece())?;
    let (mut line, mut row) = (Vec::new(), Vec::new());
    loop {
        line.clear();
        printed.read_until(b'\n', &mut line).map_err(|error| error.to_string())?;
        if line == END_OF_TABLE {
            return dump.end(piece).map(|()| true);
        }
        let Some(line) = line.strip_suffix(b"\n") else { return Ok(false) };

        row.clear();
        write_row(table, line, &mut row)
            .ok_or_else(|| format!("the client has printed a broken row of {}", table.name))?;
        piece.write(&row)?;
        piece.end_row();
    }
}

/// Turns a line that the client has printed into a row for `INSERT`. Returns `None` unless the line has a value for each
/// column.
///
/// The client's escapes stay, because they mean the same in a string constant.
fn write_row(table: &Table, line: &[u8], row: &mut Vec<u8>) -> Option<()> {
    let mut values = line.split(|byte| *byte == b'\t');
    let nulls = values.next()?;

    row.push(b'(');
    for (position, column) in table.columns.iter().enumerate() {
        let value = values.next()?;
        if position > 0 {
            row.push(b',');
        }
        // `nulls` begins with a `0` that belongs to no column.
        if *nulls.get(position + 1)? == b'1' {
            row.extend(b"NULL");
            continue;
        }

        row.extend(if column.kind == ColumnKind::Bytes { &b"_binary'"[..] } else { b"'" });
        for part in value.split_inclusive(|byte| *byte == b'\'') {
            row.extend(part);
            if part.ends_with(b"'") {
                row.push(b'\''); // A quote is doubled inside a string.
            }
        }
        row.push(b'\'');
    }
    row.extend(b")\n");
    if values.next().is_none() { Some(()) } else { None }
}

/// Writes the statements that put the rows of a table's piece into the table `target`.
pub fn write_inserts(dump: &Dump, table: &Table, target: &str, out: &mut dyn Write) -> io::Result<()> {
    let columns = Vec::from_iter(table.columns.iter().map(|column| identifier(&column.name)));
    let start = format!("INSERT INTO {} ({}) VALUES\n", identifier(target), columns.join(", "));
    let mut statement_bytes = 0;

    for row in BufReader::new(File::open(dump.path(&table.piece()))?).split(b'\n') {
        let row = row?;
        if statement_bytes > 0 && statement_bytes + row.len() > STATEMENT_BYTES_MAX {
            out.write_all(b";\n")?;
            statement_bytes = 0;
        }
        out.write_all(if statement_bytes == 0 { start.as_bytes() } else { b",\n" })?;
        out.write_all(&row)?;
        statement_bytes += row.len();
    }
    out.write_all(if statement_bytes > 0 { b";\n" } else { b"" })
}

/// Whether a row of the table's piece is longer than this.
pub fn has_row_over(dump: &Dump, table: &Table, bytes: u64) -> bool {
    let Ok(file) = File::open(dump.path(&table.piece())) else { return false };
    let is_large = file.metadata().is_ok_and(|found| found.len() > bytes);
    is_large && BufReader::new(file).split(b'\n').map_while(Result::ok).any(|row| row.len() as u64 > bytes)
}
