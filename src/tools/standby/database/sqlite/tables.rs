//! Counts the rows of a SQLite database, and reads each table's *counter*, which is its highest ID.
//!
//! Both go into a dump's index. A standby compares them with those of the last dump, to notice that the primary's database has
//! shrunk or gone back in time. In all functions, `options` are further arguments for `sqlite3`.

use std::collections::BTreeMap;
use std::path::Path;

use super::client::{immutable, query};
use crate::tools::standby::crypto;
use crate::tools::standby::database::OmittedTables;
use crate::tools::standby::database::dump::Counter;

/// Lists the tables whose rows can be counted, each with `1` if it has row IDs. It leaves out virtual and internal
/// tables, and names with a newline. It also leaves out a `WITHOUT ROWID` table that names a collation, because only
/// the application may have that collation, and the table cannot be read without it.
const TABLES: &str = r#"SELECT sql NOT LIKE '%WITHOUT%ROWID%', name FROM sqlite_master
    WHERE type = 'table' AND rootpage > 0 AND instr(name, char(10)) = 0 AND sql NOT LIKE '%COLLATE%WITHOUT ROWID%'
    AND name NOT LIKE 'sqlite\_%' ESCAPE '\'"#;
/// Lists the counters of `AUTOINCREMENT`. It fails if no table has one.
const SEQUENCES: &str = r#"SELECT printf('"%w"', name), seq FROM sqlite_sequence;"#;
/// Lists the tables that a foreign key of another table points to.
const REFERENCED: &str = r#"SELECT "table" FROM sqlite_master, pragma_foreign_key_list(name) WHERE rootpage > 0 AND "table" <> name;"#;

struct SqliteTable {
    name: String,
    quoted_name: String,
    has_row_ids: bool,
}

/// Deletes the rows of the omitted tables from a backup, and overwrites them.
pub fn empty_omitted(backup: &Path, omitted: &OmittedTables) -> Result<(), String> {
    let mut script = String::new();
    if !omitted.0.is_empty() {
        let referenced = query(&immutable(backup), &[], REFERENCED)?;
        let is_referenced =
            |table: &SqliteTable| referenced.lines().any(|name| name.eq_ignore_ascii_case(&table.name));
        for table in tables(&immutable(backup), &[])?
            .iter()
            .filter(|table| omitted.has(&table.name) && !is_referenced(table))
        {
            script += &format!("DELETE FROM {};\n", table.quoted_name);
        }
    }
    if script.is_empty() {
        return Ok(());
    }
    query(backup, &[], &format!(".dbconfig enable_trigger off\nPRAGMA secure_delete = ON;\n{script}"))
        .map(drop)
}

/// SQLite's own digest of each table's rows in a backup, by the table's name in small letters.
pub fn digests(backup: &Path) -> Result<BTreeMap<String, String>, String> {
    let listing = query(&immutable(backup), &[], ".sha3sum %\n")?;
    let rows = listing.lines().filter_map(|line| line.split_once('|'));
    // The counters of an omitted table change with its rows.
    let rows = rows.filter(|(_, name)| !name.starts_with("sqlite_"));
    Ok(rows.map(|(digest, name)| (name.into(), digest.into())).collect())
}

/// The number of rows in all tables but the omitted ones.
pub fn count_rows(database: &Path, options: &[&str], omitted: &OmittedTables) -> Result<u64, String> {
    let mut script = String::new();
    for table in tables(database, options)?.iter().filter(|table| !omitted.has(&table.name)) {
        // `NOT INDEXED` avoids the indexes, which may need a collation that only the application has.
        script += &format!("SELECT COUNT(*) FROM {} NOT INDEXED;\n", table.quoted_name);
    }
    let counts = query(database, options, &script)?;
    Ok(counts.lines().filter_map(|count| count.parse::<u64>().ok()).sum())
}

/// The counter of each table: that of `AUTOINCREMENT`, or else the highest row ID.
pub fn counters(database: &Path, omitted: &OmittedTables) -> Result<Vec<(String, Counter)>, String> {
    let mut tables = tables(database, &[])?;
    tables.retain(|table| table.has_row_ids && !omitted.has(&table.name));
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
    let table = |(flag, name): (&str, &str)| SqliteTable {
        name: name.into(),
        quoted_name: format!("\"{}\"", name.replace('"', "\"\"")),
        has_row_ids: flag == "1",
    };
    Ok(rows.map(table).collect())
}
