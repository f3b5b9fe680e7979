//! Asks MariaDB or MySQL for the SQL that creates each table, view, routine and so on, with `SHOW CREATE`.
//!
//! `catalog.rs` supplies the list of these *objects*. `statements.rs` turns each answer into statements that another server can
//! run.

use std::collections::BTreeMap;

use super::client::{Client, identifier};
use super::events;
use super::schema::{Kind, Object};
use super::statements::{self, StoredProgram};

/// An object whose definition the server is asked for.
pub struct ListedObject {
    pub kind: Kind,
    pub name: String,
    /// The table of a trigger.
    pub table: Option<String>,
}

/// The result of [`read`].
#[derive(Default)]
pub struct Definitions {
    /// The objects with their SQL. All triggers of a table are one object, and all its foreign keys are another.
    pub objects: Vec<Object>,
    /// The next value of each table's `AUTO_INCREMENT`, unless that is 1.
    pub counters: BTreeMap<String, u64>,
}

/// Asks for the definitions of the `listed` objects, in one session.
pub fn read(client: &Client, listed: &[ListedObject]) -> Result<Definitions, String> {
    let answers = client.query_each(&Vec::from_iter(listed.iter().map(show_definition)))?;
    let mut found = Definitions::default();
    let mut triggers_by_table: BTreeMap<&str, Vec<Object>> = BTreeMap::new();

    for (ListedObject { kind, name, table }, answer) in listed.iter().zip(&answers) {
        let rows = Vec::from_iter(answer.iter().map(Vec::as_slice));
        // The patterns are the columns that `SHOW CREATE` prints for each kind. A sequence has a second row, with its
        // next value and its number of cycles.
        match (*kind, &rows[..]) {
            (Kind::Table, [[_, creation]]) => found.add_table(client, name, creation),
            (Kind::Sequence, [[_, creation], [next, round]]) => {
                found.objects.push(statements::sequence(name, creation, next, round))
            }
            (Kind::View, [[_, creation, _, collation]]) => {
                found.objects.push(statements::view(name, creation, collation))
            }
            (Kind::Event, [[_, mode, zone, creation, _, collation, ..]]) => {
                let creation = &events::paused(name, creation);
                let event =
                    StoredProgram { kind: Kind::Event, name, mode, zone: Some(zone), creation, collation };
                found.objects.push(statements::program(event, client.server.version));
            }
            // A routine or a trigger.
            (kind, [[_, mode, creation, _, collation, ..]]) if creation.starts_with("CREATE") => {
                let program = StoredProgram { kind, name, mode, zone: None, creation, collation };
                let object = statements::program(program, client.server.version);
                match table {
                    Some(table) => triggers_by_table.entry(table).or_default().push(object),
                    None => found.objects.push(object),
                }
            }
            _ => {
                return Err(format!(
                    "the database server does not show the definition of {name}; let picored log in as root"
                ));
            }
        }
    }
    for (table, triggers) in triggers_by_table {
        found.objects.push(statements::triggers(table, &triggers));
    }
    Ok(found)
}

impl Definitions {
    /// Adds a table from the output of `SHOW CREATE TABLE`. Its foreign keys and its `AUTO_INCREMENT` are split off.
    fn add_table(&mut self, client: &Client, name: &str, creation: &str) {
        let parts = statements::table(&client.database, name, creation, client.server.version);
        self.objects.push(parts.table);
        self.objects.extend(parts.constraints);
        if let Some(value) = parts.counter {
            self.counters.insert(name.into(), value);
        }
    }
}

/// The query for an object's definition. For a sequence, it also asks for the next value.
fn show_definition(object: &ListedObject) -> String {
    let name = identifier(&object.name);
    let show = format!("SHOW CREATE {} {name}", statements::keyword(object.kind));
    match object.kind {
        Kind::Sequence => format!("{show}; SELECT next_not_cached_value, cycle_count FROM {name}"),
        _ => show,
    }
}
