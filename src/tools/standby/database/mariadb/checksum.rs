//! Has the database server compute a table's checksum from its stored values. No row passes through the client or the dump for
//! that, so a fault in either shows as a difference between the two servers.
//!
//! `CHECKSUM TABLE` would not do: it depends on the row format, and sees only the number of an `ENUM`'s value.

use super::client::{Client, identifier};
use super::schema::{Column, ColumnKind, Table};
use crate::encoding::json;
use crate::tools::standby::crypto;
use crate::tools::standby::database::applied::Fingerprints;

/// The checksums of these tables, by their quoted names. They take no lock that blocks a reader.
pub fn of_all(client: &Client, tables: &[Table]) -> Result<Fingerprints, String> {
    let script = String::from_iter(tables.iter().map(|table| format!("{};\n", select(table, &table.name))));
    // `DO 0` does nothing. It takes the semicolon that `query` appends.
    let sums = client.query(&format!("{script}DO 0"))?;
    Ok(tables.iter().map(Table::piece).zip(sums.iter().map(|row| row.concat())).collect())
}

/// The query for the checksum of the table `name`, which has the columns of `table`. The result has a digest of the columns, the
/// number of rows, and the sum of 60 bits of each row's SHA-256. So the order of the rows does not matter.
pub fn select(table: &Table, name: &str) -> String {
    let columns = Vec::from_iter(table.columns.iter().chain(&table.computed));
    let layout = &crypto::digest(json::text(&columns))[..8];
    let values = String::from_iter(columns.iter().map(|column| format!(", {}", value(column))));
    let row = format!("CAST(CONV(LEFT(SHA2(CONCAT_WS(',', ''{values}), 256), 15), 16, 10) AS UNSIGNED)");
    format!(
        "SELECT CONCAT_WS(' ', '{layout}', COUNT(*), SUM({row})) FROM {}{}",
        identifier(name),
        table.all_times()
    )
}

/// The expression for a short, exact text of a column's value. A long value is hashed, because the server would not join values
/// beyond `max_allowed_packet`.
fn value(column: &Column) -> String {
    let name = identifier(&column.name);
    match column.kind {
        ColumnKind::Float => format!("IFNULL({name} + 0e0, '-')"),
        _ => format!("IFNULL(IF(LENGTH({name}) > 127, SHA2({name}, 256), HEX(CAST({name} AS BINARY))), '-')"),
    }
}
