//! Turns the answers to `SHOW CREATE` into the objects of a schema. It does no I/O.
//!
//! An *object* is one part of a schema, such as a table or a view, with the SQL that creates it and the SQL that
//! removes it.

use super::client::{DUMP_SETTINGS, Version, identifier, literal};
use super::schema::{Kind, Object};

/// The table option that has the next ID.
const COUNTER_OPTION: &str = " AUTO_INCREMENT=";

/// What `SHOW CREATE TABLE` has printed.
pub struct TableParts {
    pub table: Object,
    /// The constraints that are split off from the table's definition, if there are any.
    pub constraints: Option<Object>,
    /// The next value of `AUTO_INCREMENT`, which changes with the rows.
    pub counter: Option<u64>,
}

/// A routine, a trigger or an event. It keeps the settings of the session that has created it.
pub struct StoredProgram<'a> {
    pub kind: Kind,
    pub name: &'a str,
    /// The value of `sql_mode`.
    pub mode: &'a str,
    /// The time zone of an event.
    pub zone: Option<&'a str>,
    /// The `CREATE` statement that the server has printed.
    pub creation: &'a str,
    pub collation: &'a str,
}

/// The word for an object of this kind in `CREATE`, `SHOW CREATE` and `DROP`.
pub fn keyword(kind: Kind) -> &'static str {
    match kind {
        Kind::Defaults => "DATABASE",
        Kind::Sequence => "SEQUENCE",
        Kind::Table | Kind::Constraints => "TABLE",
        Kind::Package => "PACKAGE",
        Kind::PackageBody => "PACKAGE BODY",
        Kind::Function => "FUNCTION",
        Kind::Procedure => "PROCEDURE",
        Kind::View => "VIEW",
        Kind::Triggers => "TRIGGER",
        Kind::Event => "EVENT",
    }
}

/// Makes the object for the database's default character set and collation.
pub fn defaults(character_set: &str, collation: &str) -> Object {
    let sql = format!(
        "ALTER DATABASE CHARACTER SET {} COLLATE {};\n",
        identifier(character_set),
        identifier(collation)
    );
    Object { kind: Kind::Defaults, name: String::new(), sql, removal: String::new() }
}

/// Splits the output of `SHOW CREATE TABLE`. The server prints each column, key and constraint on a line of its own, and the
/// options on the line that ends them.
pub fn table(database: &str, name: &str, creation: &str, version: Version) -> TableParts {
    let quoted = identifier(name);
    let body = creation.split_once(&quoted).map_or(creation, |(_, body)| body.trim_start());
    // A default such as ``nextval(`shop`.`ids`)`` names the database, and could not be loaded into another. Remove that name.
    let body = body.replace(&format!("val({}.", identifier(database)), "val(");
    let (items, options) = body.trim_start_matches("(\n").split_once("\n)").unwrap_or_default();

    // The name of a foreign key, and in MySQL that of any constraint, must be unique in the database. A load builds the new
    // table beside the old one, so such constraints are split off and added after the old table is gone.
    let is_unique_in_database = |item: &&str| {
        item.starts_with("  CONSTRAINT `") && (!version.is_mariadb || item.contains("` FOREIGN KEY ("))
    };
    let (constraints, items): (Vec<&str>, Vec<&str>) = items.split(",\n").partition(is_unique_in_database);

    let (mut options, mut counter) = (options.to_owned(), None);
    // Take `AUTO_INCREMENT=N` out of the options, because it changes with the rows. Only the engine precedes the real option.
    // After a quote, the same words would be the text of the table's comment.
    if let Some((before, rest)) =
        options.split_once(COUNTER_OPTION).filter(|(before, _)| !before.contains('\''))
    {
        let (number, after) = rest.split_at(rest.find(|c: char| !c.is_ascii_digit()).unwrap_or(rest.len()));
        counter = number.parse().ok();
        options = format!("{before}{after}");
    }

    let sql = format!("(\n{}\n){options}", items.join(",\n"));
    TableParts {
        table: Object { kind: Kind::Table, name: name.into(), sql, removal: String::new() },
        constraints: (!constraints.is_empty()).then(|| constraints_of(name, &constraints)),
        counter,
    }
}

/// Makes one object of a table's constraints. Each item is like ``CONSTRAINT `name` FOREIGN KEY (…) REFERENCES …``, or has
/// `CHECK`.
fn constraints_of(table: &str, items: &[&str]) -> Object {
    let (mut sql, mut removal, quoted) = (String::new(), String::new(), identifier(table));
    for item in items.iter().map(|item| item.trim_start()) {
        let (start, kind) = match item.split_once(" FOREIGN KEY (") {
            Some((start, _)) => (start, "FOREIGN KEY"),
            None => (item.split_once(" CHECK (").map_or(item, |(start, _)| start), "CHECK"),
        };
        sql += &format!("ALTER TABLE {quoted} ADD {item};\n");
        removal +=
            &format!("ALTER TABLE {quoted} DROP {kind} {};\n", start.trim_start_matches("CONSTRAINT "));
    }
    Object { kind: Kind::Constraints, name: table.into(), sql, removal }
}

/// Makes the object for a sequence. `next` is its next value, and `round` how often it has wrapped around. Both
/// are in the object's SQL, so a standby recreates the sequence whenever they differ, even if its own value is higher.
pub fn sequence(name: &str, creation: &str, next: &str, round: &str) -> Object {
    // The 0 tells `SETVAL` that the value has not been used yet.
    let sql = format!("{};\nDO SETVAL({}, {next}, 0, {round});\n", or_replace(creation), identifier(name));
    Object { kind: Kind::Sequence, name: name.into(), sql, removal: removal(Kind::Sequence, name) }
}

/// Makes the object for a view. Its SQL restores the session's settings at its end.
pub fn view(name: &str, creation: &str, collation: &str) -> Object {
    let sql = format!(
        "SET collation_connection = {};\n{};\n{DUMP_SETTINGS}",
        literal(collation),
        or_replace(creation)
    );
    Object { kind: Kind::View, name: name.into(), sql, removal: removal(Kind::View, name) }
}

/// Makes the object for a routine, a trigger or an event. MariaDB replaces an old one in one step, and MySQL must drop it
/// first.
pub fn program(
    StoredProgram { kind, name, mode, zone, creation, collation }: StoredProgram<'_>,
    version: Version,
) -> Object {
    let removal = removal(kind, name);
    let (clearing, creation) =
        if version.is_mariadb { ("", or_replace(creation)) } else { (&*removal, creation.into()) };
    let zone = zone.map(|zone| format!(", time_zone = {}", literal(zone))).unwrap_or_default();
    let settings =
        format!("SET collation_connection = {}, sql_mode = {}{zone};", literal(collation), literal(mode));

    // The program's body has semicolons, so the client needs another delimiter that does not occur in it.
    let mut delimiter = String::from(";;");
    while creation.contains(&delimiter) {
        delimiter.push(';');
    }
    let sql = format!(
        "{clearing}{settings}\nDELIMITER {delimiter}\n{creation}\n{delimiter}\nDELIMITER ;\n{DUMP_SETTINGS}"
    );
    Object { kind, name: name.into(), sql, removal }
}

/// Joins a table's triggers into one object, because they fire in the order of their creation.
pub fn triggers(table: &str, triggers: &[Object]) -> Object {
    Object {
        kind: Kind::Triggers,
        name: table.into(),
        sql: triggers.iter().map(|trigger| &*trigger.sql).collect(),
        removal: triggers.iter().map(|trigger| &*trigger.removal).collect(),
    }
}

/// Turns `CREATE …` into `CREATE OR REPLACE …`.
fn or_replace(creation: &str) -> String {
    format!("CREATE OR REPLACE{}", creation.trim_start_matches("CREATE"))
}

/// The statements that drop an object. A package can be dropped only in Oracle mode.
fn removal(kind: Kind, name: &str) -> String {
    let statement = format!("DROP {} IF EXISTS {};\n", keyword(kind), identifier(name));
    match kind {
        Kind::Package | Kind::PackageBody => format!("SET sql_mode = ORACLE;\n{statement}{DUMP_SETTINGS}"),
        _ => statement,
    }
}
