//! A MariaDB database. root must be able to log in without a password, as on Debian, or have one in `~/.my.cnf`.
//!
//! The dump has the tables, [`OBJECTS`], and then the views, triggers and routines. The tables are loaded into another
//! database, and one `RENAME` swaps them in. The other objects cannot move between databases, so they come afterwards.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use super::{State, dump};
use crate::tools::copy::{disk, program};

const OBJECTS: &str = "-- picored: views, triggers and routines\n";
const OBJECT_NAMES: &str =
    "SELECT 'VIEW', table_name FROM information_schema.views WHERE table_schema = DATABASE();
    SELECT 'TRIGGER', trigger_name FROM information_schema.triggers WHERE trigger_schema = DATABASE();
    SELECT 'EVENT', event_name FROM information_schema.events WHERE event_schema = DATABASE();
    SELECT routine_type, routine_name FROM information_schema.routines
        WHERE routine_schema = DATABASE() AND routine_type IN ('FUNCTION', 'PROCEDURE')";
/// Without a date, the same data gives the same dump.
const DUMP_OPTIONS: [&str; 5] = [
    "--single-transaction",
    "--skip-comments",
    "--hex-blob",
    "--default-character-set=utf8mb4",
    "--max-allowed-packet=1G",
];
/// The binary log would grow by the whole database with each load.
const SESSION: &str = "--init-command=SET sql_log_bin = 0, lock_wait_timeout = 30, foreign_key_checks = 0";
/// A restart empties those in memory.
pub const LASTING_TABLES: &str =
    "SELECT CONCAT('`', REPLACE(table_name, '`', '``'), '`') FROM information_schema.tables
    WHERE table_schema = DATABASE() AND table_type <> 'VIEW' AND engine <> 'MEMORY'";

pub fn dumper() -> &'static str {
    either("mariadb-dump", "mysqldump")
}

pub fn require(name: &str) -> Result<(), String> {
    query(&format!("USE `{name}`")).map(drop)
}

pub fn size(name: &str) -> Result<u64, String> {
    let sum = "COALESCE(SUM(data_length + index_length), 0) + COUNT(*)";
    let said = query(&format!("SELECT {sum} FROM information_schema.tables WHERE table_schema = '{name}'"))?;
    Ok(said.trim().parse().unwrap_or_default())
}

pub fn data_folder() -> Result<PathBuf, String> {
    Ok(query("SELECT @@datadir")?.trim().into())
}

pub fn dump(name: &str, folder: &Path) -> Result<State, String> {
    let views = tables(name, "=")?;
    let command = |options: &[&str]| {
        let mut command = program::command(dumper());
        command.args(DUMP_OPTIONS).args(options);
        command
    };

    let ignored = views.iter().map(|view| format!("--ignore-table={name}.{view}"));
    let history = keeps_history(name)?.then_some("--dump-history");
    dump::append(command(&["--skip-triggers"]).args(history).args(ignored).arg(name), folder)?;
    dump::append_text(OBJECTS, folder)?;
    dump::append(command(&["--no-data", "--no-create-info", "--routines", "--events"]).arg(name), folder)?;
    if !views.is_empty() {
        dump::append(command(&["--no-data", "--skip-triggers", "--", name]).args(&views), folder)?;
    }
    dump::describe(folder)
}

/// Before 10.11, the dump cannot have the old rows of a system-versioned table.
fn keeps_history(name: &str) -> Result<bool, String> {
    let filter = format!("table_schema = '{name}' AND table_type = 'SYSTEM VERSIONED'");
    Ok(!query(&format!("SELECT 1 FROM information_schema.tables WHERE {filter}"))?.is_empty()
        && program::run(program::command(dumper()).arg("--help"))?.contains("--dump-history"))
}

pub fn load(name: &str, folder: &Path) -> Result<(), String> {
    let (new, old) = (format!("picored_new_{name}"), format!("picored_old_{name}"));
    let clear = format!("DROP DATABASE IF EXISTS `{old}`; DROP DATABASE IF EXISTS `{new}`");
    query(&format!(
        "{clear}; CREATE DATABASE `{new}`; CREATE DATABASE `{old}`; CREATE DATABASE IF NOT EXISTS `{name}`"
    ))?;

    let result = swap_in(name, &new, &old, folder);
    result.and(query(&clear).map(drop))
}

fn swap_in(name: &str, new: &str, old: &str, folder: &Path) -> Result<(), String> {
    let mut file = dump::open(folder)?;
    let length = length_of_tables(&mut file).map_err(disk::error(folder))?;
    feed(new, file.by_ref().take(length))?;

    let objects = query_in(name, OBJECT_NAMES)?;
    let objects = objects.lines().filter_map(|line| line.split_once('\t'));
    let mut statements =
        Vec::from_iter(objects.map(|(kind, object)| format!("DROP {kind} {}", quoted(object))));

    let mut moves = Vec::new();
    for (from, to) in [(name, old), (new, name)] {
        moves.extend(
            tables(from, "<>")?.iter().map(|table| format!("`{from}`.{0} TO `{to}`.{0}", quoted(table))),
        );
    }
    statements.extend((!moves.is_empty()).then(|| format!("RENAME TABLE {}", moves.join(", "))));

    feed(name, statements.join(";\n").as_bytes())?;
    feed(name, file)
}

/// It leaves the file at its start.
fn length_of_tables(file: &mut File) -> io::Result<u64> {
    let (mut length, mut line) = (0, Vec::new());
    let mut reader = BufReader::new(file.by_ref());
    while reader.read_until(b'\n', &mut line)? > 0 && line != OBJECTS.as_bytes() {
        length += line.len() as u64;
        line.clear();
    }
    file.seek(SeekFrom::Start(0))?;
    Ok(length)
}

/// The views with `=`, and all others with `<>`.
fn tables(name: &str, comparison: &str) -> Result<Vec<String>, String> {
    let filter = format!("table_schema = '{name}' AND table_type {comparison} 'VIEW'");
    let names =
        query(&format!("SELECT table_name FROM information_schema.tables WHERE {filter} ORDER BY 1"))?;
    Ok(names.lines().map(String::from).collect())
}

fn quoted(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

pub fn query_in(name: &str, statements: &str) -> Result<String, String> {
    query(&format!("USE `{name}`; {statements}"))
}

fn query(statements: &str) -> Result<String, String> {
    program::run(client().args(["--raw", "--skip-column-names", "--execute", statements]))
}

fn feed(database: &str, mut statements: impl Read) -> Result<(), String> {
    let mut client = client();
    client.arg(database).stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::piped());
    let mut child = client.spawn().map_err(|error| program::not_started(&client, &error))?;

    let fed = io::copy(&mut statements, &mut child.stdin.take().expect("it is piped"));
    let output = child.wait_with_output().map_err(|error| program::not_started(&client, &error))?;
    program::result(&client, &output)?;
    fed.map(drop).map_err(|error| program::not_started(&client, &error))
}

/// In binary mode, a dump cannot make the client run a shell command.
fn client() -> Command {
    let mut client = program::command(either("mariadb", "mysql"));
    client.args([
        "--batch",
        "--binary-mode",
        "--default-character-set=utf8mb4",
        "--max-allowed-packet=1G",
        SESSION,
    ]);
    client
}

/// MariaDB had only MySQL's names before 10.4.
fn either(name: &'static str, older: &'static str) -> &'static str {
    if !program::is_installed(name) && program::is_installed(older) { older } else { name }
}
