//! Dumps a table's rows with `SELECT` into a *piece*, its file in the dump, and turns a piece into `INSERT` statements.
//!
//! We do not use mariadb-dump, because it would round each `FLOAT`, and double the size of each BLOB. A piece has one
//! line for each row, such as `('1',NULL,_binary'a\0')`, so a new row changes only that line. A line that begins with
//! `SET` changes the time zone for the rows after it.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Write};

use super::catalog::Catalog;
use super::client::{Client, identifier, literal, unescape};
use super::schema::{ColumnKind, Kind, Table};
use super::{checksum, json_value};
use crate::tools::host::dialogue::Dialogue;
use crate::tools::standby::crypto;
use crate::tools::standby::database::dump::{Dump, DumpWriter};

/// The size limit for the rows of one `INSERT`. A larger row has a statement of its own.
const STATEMENT_BYTES_MAX: usize = 512 << 10;
/// The line after a table's rows. No row looks like it, because each begins with a digit.
const END_OF_TABLE: &[u8] = b"end\n";
/// Makes the server send text in the column's own character set.
const AS_STORED: &str = "SET character_set_results = binary;\n";

/// Writes a piece for each table, with the rows of one moment.
///
/// A snapshot does not cover MyISAM and Aria. So a second session locks those tables before the snapshot begins, and holds up
/// the site's writes to them until it has read them.
pub fn export(client: &Client, catalog: &Catalog, dump: &mut DumpWriter<'_>) -> Result<(), String> {
    let (covered, locked): (Vec<&Table>, Vec<&Table>) =
        catalog.tables.iter().partition(|table| table.has_snapshots);
    let mut snapshot = client.begin()?;
    let begin = format!("{AS_STORED}START TRANSACTION WITH CONSISTENT SNAPSHOT; SAVEPOINT start");

    let began = if locked.is_empty() {
        execute(&mut snapshot, &begin)
    } else {
        let mut locker = client.begin()?;
        let locks = Vec::from_iter(locked.iter().map(|table| format!("{} READ", table.piece()))).join(", ");
        let result = execute(&mut locker, &format!("{AS_STORED}LOCK TABLES {locks}"))
            .and_then(|()| execute(&mut snapshot, &begin))
            .and_then(|()| read_tables(&mut locker, catalog, &locked, "", dump));
        locker.end(result)
    };
    // Rolling back to the savepoint releases the lock on a table's definition, so the site can alter it again.
    let result = began
        .and_then(|()| read_tables(&mut snapshot, catalog, &covered, "ROLLBACK TO SAVEPOINT start;", dump));
    snapshot.end(result)
}

/// Runs statements that print nothing, and waits for them.
fn execute(session: &mut Dialogue, statements: &str) -> Result<(), String> {
    session.say(format!("{statements}; SELECT 1;\n"));
    session.line().map(drop)
}

/// Adds the pieces of these tables. The rows of one are read only if the standby has no piece with its checksum.
fn read_tables(
    session: &mut Dialogue,
    catalog: &Catalog,
    tables: &[&Table],
    after_each: &str,
    dump: &mut DumpWriter<'_>,
) -> Result<(), String> {
    for table in tables {
        session.say(format!("{};\n", checksum::select(table, &table.name)));
        let checksum = session.line()?;

        if let Some(known) = dump.known(&table.piece()).filter(|known| known.checksum == checksum) {
            dump.index.pieces.push(known.clone());
        } else {
            let definition =
                catalog.objects.iter().find(|object| object.kind == Kind::Table && object.name == table.name);
            let offset = definition.and_then(|object| zone_offset(table, &object.sql));
            session.say(format!("{}; SELECT 'end';\n", select(table, offset.as_deref())));
            read_rows(&mut session.output, table, dump)?;
            dump.note_checksum(&table.piece(), checksum);
        }
        session.say(after_each);
    }
    Ok(())
}

/// The expression for the time zone in which a row must be inserted, in minutes from UTC. `None` if the zone does not matter.
///
/// It matters if a stored column is computed from a `TIMESTAMP`, as in `DATE(created)`. If UTC does not give the stored value, the
/// row was probably written in the server's own zone.
fn zone_offset(table: &Table, definition: &str) -> Option<String> {
    table.computed.iter().find_map(|computed| {
        let name = identifier(&computed.name);
        let line = definition.lines().find(|line| line.starts_with(&format!("  {name} ")))?;
        let (expression, _) = line.split_once(" GENERATED ALWAYS AS (")?.1.split_once(") STORED")?;

        let timestamps = table.columns.iter().filter(|column| column.kind == ColumnKind::Timestamp);
        let time =
            timestamps.map(|column| identifier(&column.name)).find(|time| expression.contains(time))?;
        let local = format!("CONVERT_TZ({time}, '+00:00', @@global.time_zone)");
        Some(format!("IF({name} <=> ({expression}), 0, IFNULL(TIMESTAMPDIFF(MINUTE, {time}, {local}), 0))"))
    })
}

/// The query for a table's rows. Each begins with two values of our own.
///
/// The client prints a null and the text `NULL` alike, so the first value tells them apart. It is a `0`, followed by one digit
/// for each column, which is 1 for a null. For example, `001` means that the second of two is null. The second value is the
/// row's [`zone_offset`].
fn select(table: &Table, offset: Option<&str>) -> String {
    let (mut nulls, mut values) = (String::from("CONCAT('0'"), String::new());
    for column in &table.columns {
        let name = identifier(&column.name);
        nulls += &format!(", ISNULL({name})");
        values += &match (column.kind, offset) {
            // Adding `0e0` makes it a `DOUBLE`, which the server prints with all digits.
            (ColumnKind::Float, _) => format!(", {name} + 0e0"),
            // Nothing can be added to the date 0000-00-00.
            (ColumnKind::Timestamp, Some(offset)) => {
                format!(", IFNULL({name} + INTERVAL {offset} MINUTE, {name})")
            }
            _ => format!(", {name}"),
        };
    }
    format!("SELECT {nulls}), {}{values} FROM {}{}", offset.unwrap_or("0"), table.piece(), table.all_times())
}

/// Writes one table's piece from the client's output.
fn read_rows(printed: &mut dyn BufRead, table: &Table, dump: &mut DumpWriter<'_>) -> Result<(), String> {
    let mut piece = dump.begin(&table.piece())?;
    let (mut line, mut row, mut zone) = (Vec::new(), Vec::new(), 0);
    loop {
        line.clear();
        printed.read_until(b'\n', &mut line).map_err(|error| error.to_string())?;
        if line == END_OF_TABLE {
            return dump.end(piece);
        }

        row.clear();
        let offset = line.strip_suffix(b"\n").and_then(|line| write_row(table, line, &mut row));
        let offset =
            offset.ok_or_else(|| format!("the client has printed a broken row of {}", table.name))?;
        if offset != zone {
            piece.write(format!("{}\n", zone_setting(offset)).as_bytes())?;
            zone = offset;
        }
        piece.write(&row)?;
        piece.end_row();
    }
}

fn zone_setting(minutes: i32) -> String {
    let sign = if minutes < 0 { '-' } else { '+' };
    format!("SET time_zone = '{sign}{:02}:{:02}';", minutes.abs() / 60, minutes.abs() % 60)
}

/// Turns a line that the client has printed into a row for `INSERT`, and returns its [`zone_offset`]. Returns `None` unless the
/// line has a value for each column.
///
/// The client's escapes stay, because they mean the same in a string constant.
fn write_row(table: &Table, line: &[u8], row: &mut Vec<u8>) -> Option<i32> {
    let mut values = line.split(|byte| *byte == b'\t');
    let nulls = values.next()?;
    let offset = str::from_utf8(values.next()?).ok()?.parse().ok()?;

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
        if column.kind == ColumnKind::Json {
            let text = unescape(value);
            row.extend(json_value::expression(&text).unwrap_or_else(|| literal(&text)).as_bytes());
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
    if values.next().is_none() { Some(offset) } else { None }
}

/// Writes the statements that put the rows of a table's piece into the table `target`.
pub fn write_inserts(dump: &Dump, table: &Table, target: &str, out: &mut dyn Write) -> io::Result<()> {
    let columns = Vec::from_iter(table.columns.iter().map(|column| identifier(&column.name)));
    let start = format!("INSERT INTO {} ({}) VALUES\n", identifier(target), columns.join(", "));
    let mut statement_bytes = 0;

    for row in BufReader::new(File::open(dump.path(&table.piece()))?).split(b'\n') {
        let row = row?;
        let is_setting = row.starts_with(b"SET");
        if statement_bytes > 0 && (is_setting || statement_bytes + row.len() > STATEMENT_BYTES_MAX) {
            out.write_all(b";\n")?;
            statement_bytes = 0;
        }
        if is_setting {
            out.write_all(&row)?;
            continue;
        }
        out.write_all(if statement_bytes == 0 { start.as_bytes() } else { b",\n" })?;
        out.write_all(&row)?;
        statement_bytes += row.len();
    }
    writeln!(out, "{}{}", if statement_bytes > 0 { ";\n" } else { "" }, zone_setting(0))
}

/// Whether a row of the table's piece is longer than this.
pub fn has_row_over(dump: &Dump, table: &Table, bytes: u64) -> bool {
    let Ok(file) = File::open(dump.path(&table.piece())) else { return false };
    let is_large = file.metadata().is_ok_and(|found| found.len() > bytes);
    is_large && BufReader::new(file).split(b'\n').map_while(Result::ok).any(|row| row.len() as u64 > bytes)
}

/// Whether a piece is WordPress's table of options, and differs between the dumps only in the rows that WordPress rewrites on any
/// request. That table has the site's settings too, so the operator cannot leave it out.
pub fn has_only_new_transients(earlier: &Dump, later: &Dump, piece: &str) -> bool {
    if !piece.ends_with("options`") {
        return false;
    }
    match [earlier, later]
        .map(|dump| File::open(dump.path(piece)).map(|file| lasting_options(BufReader::new(file))))
    {
        [Ok(earlier), Ok(later)] => earlier == later,
        _ => false,
    }
}

/// The digests of the rows whose second column, the option's name, is not that of a transient or of the schedule.
fn lasting_options(piece: impl BufRead) -> BTreeSet<String> {
    let is_lasting = |row: &Vec<u8>| {
        let name = row.split(|byte| *byte == b',').nth(1).unwrap_or_default();
        !(name.starts_with(b"'_transient_") || name.starts_with(b"'_site_transient_") || name == b"'cron'")
    };
    piece.split(b'\n').map_while(Result::ok).filter(is_lasting).map(crypto::digest).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_wordpress_own_bookkeeping_is_no_lasting_option() {
        let options =
            |rows: &str| lasting_options(format!("('1','blogname','Bakery','yes')\n{rows}").as_bytes());
        assert_eq!(
            options(""),
            options("('2','_transient_doing_cron','17','yes')\n('3','cron','a:1','yes')\n")
        );
        assert_ne!(options(""), options("('2','cron_key','_transient_','yes')\n"));
    }
}
