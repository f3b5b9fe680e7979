//! Counts the rows of a SQLite database, and reads each table's *counter*, which is its highest ID.
//!
//! Both go into a dump's index. A standby compares them with those of the last dump, to notice that the primary's database has
//! shrunk or gone back in time. In all functions, `options` are further arguments for `sqlite3`.

use std::collections::BTreeMap;
use std::path::Path;

use super::client::query;
use crate::tools::standby::crypto;
use crate::tools::standby::database::dump::Counter;

/// Lists the tables whose rows can be counted, each with `1` if it has row IDs. It leaves out virtual and internal
/// tables, and names with a newline. It also leaves out a `WITHOUT ROWID` table that names a collation, because only
/// the application may have that collation, and the table cannot be read without it.
const TABLES: &str = r#"SELECT sql NOT LIKE '%WITHOUT%ROWID%', printf('"%w"', name) FROM sqlite_master
    WHERE type = 'table' AND rootpage > 0 AND instr(name, char(10)) = 0 AND sql NOT LIKE '%COLLATE%WITHOUT ROWID%'
    AND name NOT LIKE 'sqlite\_%' ESCAPE '\'"#;
/// Lists the counters of `AUTOINCREMENT`. It fails if no table has one.
const SEQUENCES: &str = r#"SELECT printf('"%w"', name), seq FROM sqlite_sequence;"#;

struct SqliteTable {
    quoted_name: String,
    has_row_ids: bool,
}

/// The number of rows in all tables.
pub fn count_rows(database: &Path, options: &[&str]) -> Result<u64, String> {
    let mut script = String::new();
    for table in tables(database, options)? {
        // `NOT INDEXED` avoids the indexes, which may need a collation that only the application has.
        script += &format!("SELECT COUNT(*) FROM {} NOT INDEXED;\n", table.quoted_name);
    }
    let counts = query(database, options, &script)?;
    Ok(counts.lines().filter_map(|count| count.parse::<u64>().ok()).sum())
}

/// The counter of each table: that of `AUTOINCREMENT`, or else the highest row ID.
pub fn counters(database: &Path) -> Result<Vec<(String, Counter)>, String> {
    let mut tables = tables(database, &[])?;
    tables.retain(|table| table.has_row_ids);
    let sequences = query(database, &[], SEQUENCES).unwrap_or_default();
    let sequences = BTreeMap::from_iter(sequences.lines().filter_map(|line| line.rsplit_once('|')));

    // A row may span lines, so a random word ends each table's answer.
    let separator = crypto::random_word()?;
    let mut script = String::from(".mode quote\n");
    for SqliteTable { quoted_name: name, .. } in &tables {
        script += &format!("SELECT COALESCE(MAX(rowid), 0) FROM {name};\n");
        script += &format!("SELECT * FROM {name} ORDER BY rowid LIMIT 1;\n.print {separator}\n");
    }
    let answers = query(database, &[], &script)?;

    // Each answer has the highest row ID on its first line, and then the table's first row. Without `AUTOINCREMENT`,
    // deleting the newest rows lowers the counter, which `reuses_numbers` says.
    let mut counters = Vec::new();
    for (table, answer) in tables.into_iter().zip(answers.split(&format!("{separator}\n"))) {
        let (highest_id, first_row) = answer.split_once('\n').unwrap_or_default();
        let sequence = sequences.get(&*table.quoted_name).copied();
        let Ok(value) = sequence.unwrap_or(highest_id).parse() else { continue };
        let first_row = (!first_row.is_empty()).then(|| crypto::digest(first_row));
        counters.push((table.quoted_name, Counter { value, first_row, reuses_numbers: sequence.is_none() }));
    }
    Ok(counters)
}

fn tables(database: &Path, options: &[&str]) -> Result<Vec<SqliteTable>, String> {
    let listing = query(database, options, &format!("{TABLES};\n"))?;
    let rows = listing.lines().filter_map(|line| line.split_once('|'));
    Ok(rows.map(|(flag, name)| SqliteTable { quoted_name: name.into(), has_row_ids: flag == "1" }).collect())
}
