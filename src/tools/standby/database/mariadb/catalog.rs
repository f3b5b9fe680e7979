//! Reads what this server's database has now, without changing it.
//!
//! The result is a list of *objects* (tables, views, routines and so on), each with the SQL that creates it. The primary puts
//! that list into its dump. A standby reads its own too, and changes only the objects that differ.
//!
//! This file asks which objects there are. `definitions.rs` asks for their SQL, and `columns.rs` describes a table's rows.

use std::collections::{BTreeMap, BTreeSet};

use super::client::{Client, Row, Version, identifier, literal};
use super::definitions::{self, ListedObject};
use super::schema::{self, Kind, Object, Table};
use super::{columns, constants, statements};
use crate::tools::standby::state::BIRTHS_MAX;

/// The queries that list the database's defaults, tables, columns, views, routines, triggers and events.
///
/// The second query also finds broken views, which refer to a missing table and could not be created on a standby. The
/// comment of a sound view is `VIEW`, and that of a broken one is an error. The server notices the error only if it
/// opens the view, and selecting `create_time` makes it do that.
const LISTS: [&str; 7] = [
    "SELECT default_character_set_name, default_collation_name FROM information_schema.schemata WHERE schema_name = DATABASE()",
    "SELECT table_name, table_type, engine, table_comment = 'VIEW', create_time FROM information_schema.tables
        WHERE table_schema = DATABASE() ORDER BY BINARY table_name",
    "SELECT table_name, column_name, data_type, extra, generation_expression, character_set_name FROM information_schema.columns
        WHERE table_schema = DATABASE() ORDER BY ordinal_position",
    "SELECT table_name, view_definition FROM information_schema.views WHERE table_schema = DATABASE()",
    "SELECT routine_type, routine_name FROM information_schema.routines WHERE routine_schema = DATABASE() ORDER BY 2",
    "SELECT event_object_table, trigger_name FROM information_schema.triggers WHERE trigger_schema = DATABASE()
        ORDER BY action_timing, event_manipulation, action_order",
    "SELECT event_name FROM information_schema.events WHERE event_schema = DATABASE() ORDER BY 1",
];
/// The engines whose tables keep their rows in other tables, or on other servers.
const ENGINES_WITHOUT_ROWS: [&str; 6] = ["MRG_MYISAM", "FEDERATED", "SPIDER", "CONNECT", "OQGRAPH", "SPHINX"];

/// What the database has now.
#[derive(Default)]
pub struct Catalog {
    /// The objects of the schema, in an order in which they can be created.
    pub objects: Vec<Object>,
    /// The tables that store rows of their own, unless those are left out of the copy.
    pub tables: Vec<Table>,
    /// The next value of each table's `AUTO_INCREMENT`, unless that is 1.
    pub counters: BTreeMap<String, u64>,
    /// When each table was created, by its name.
    pub births: BTreeMap<String, String>,
    /// The statements that drop the broken views, and the temporary tables that an interrupted load has left behind.
    pub cleanup: String,
}

pub fn read(client: &Client) -> Result<Catalog, String> {
    let lists = client.query_each(&LISTS.map(String::from))?;
    let [defaults, tables, columns, views, routines, triggers, events] = &lists[..] else {
        return Err("the database server has not answered all queries".into());
    };
    let mut catalog = Catalog::default();
    catalog.objects.extend(defaults.iter().map(|row| statements::defaults(&row[0], &row[1])));
    let mut listed = catalog.add_tables(tables, columns, triggers, client.server.version);
    listed.extend(list_programs(routines, triggers, events));

    let definitions = definitions::read(client, &listed)?;
    catalog.objects.extend(definitions.objects);
    catalog.counters = definitions.counters;
    let is_referenced = |table: &Table| {
        let reference = format!(" REFERENCES {} (", table.piece());
        let mut constraints = catalog.objects.iter().filter(|object| object.kind == Kind::Constraints);
        constraints.any(|object| object.name != table.name && object.sql.contains(&reference))
    };
    catalog.tables.retain(|table| !client.omitted.has(&table.name) || is_referenced(table));
    for object in catalog.objects.iter_mut().filter(|object| object.kind == Kind::Table) {
        constants::restore(client, object);
        // InnoDB keeps the words of deleted rows in a full-text index, which would grow with each load in place.
        if object.sql.contains("\n  FULLTEXT KEY ")
            && let Some(table) = catalog.tables.iter_mut().find(|table| table.name == object.name)
        {
            table.is_plain_innodb = false;
        }
    }

    let depths = view_depths(&client.database, views);
    catalog.objects.sort_by_key(|object| {
        // A view comes after the views that it uses.
        let depth = if object.kind == Kind::View { depths.get(&*object.name).copied() } else { None };
        (object.kind, depth)
    });
    Ok(catalog)
}

impl Catalog {
    /// Fills in `tables`, `births` and `cleanup` from the answers to three of the [`LISTS`]. Returns the tables, views
    /// and sequences whose definitions are needed.
    fn add_tables(
        &mut self,
        tables: &[Row],
        columns: &[Row],
        triggers: &[Row],
        version: Version,
    ) -> Vec<ListedObject> {
        let mut columns_of: BTreeMap<&str, Vec<&Row>> = BTreeMap::new();
        for column in columns {
            columns_of.entry(&column[0]).or_default().push(column);
        }
        let has_triggers = BTreeSet::from_iter(triggers.iter().map(|row| &*row[0]));

        let mut listed = Vec::new();
        for row in tables {
            let [name, table_type, engine, is_sound_view, created] = &row[..] else { continue };
            let kind = match &**table_type {
                "VIEW" if is_sound_view != "1" => {
                    self.cleanup += &format!("DROP VIEW IF EXISTS {};\n", identifier(name));
                    continue;
                }
                _ if schema::is_leftover(name) => {
                    self.cleanup += &format!("DROP TABLE IF EXISTS {};\n", identifier(name));
                    continue;
                }
                "VIEW" => Kind::View,
                "SEQUENCE" => Kind::Sequence,
                _ => Kind::Table,
            };
            listed.push(ListedObject { kind, name: name.clone(), table: None });

            let has_own_rows = !ENGINES_WITHOUT_ROWS.iter().any(|known| known.eq_ignore_ascii_case(engine));
            if kind == Kind::Table && has_own_rows {
                let columns = columns_of.remove(&**name).unwrap_or_default();
                let mut table = columns::describe_table(name, table_type, engine, &columns, version);
                // A load may replace the rows of a plain InnoDB table in place. With triggers it may not, as they would
                // fire.
                table.is_plain_innodb &= !has_triggers.contains(&**name);
                self.tables.push(table);
                self.births.insert(name.clone(), created.clone());
            }
        }
        listed
    }
}

/// Lists the routines, triggers and events, from the answers to the last three of the [`LISTS`].
fn list_programs(routines: &[Row], triggers: &[Row], events: &[Row]) -> Vec<ListedObject> {
    let mut listed = Vec::new();
    for row in routines {
        if let Some(kind) = routine_kind(&row[0]) {
            listed.push(ListedObject { kind, name: row[1].clone(), table: None });
        }
    }
    for row in triggers {
        listed.push(ListedObject { kind: Kind::Triggers, name: row[1].clone(), table: Some(row[0].clone()) });
    }
    for row in events {
        listed.push(ListedObject { kind: Kind::Event, name: row[0].clone(), table: None });
    }
    listed
}

fn routine_kind(routine_type: &str) -> Option<Kind> {
    [Kind::Package, Kind::PackageBody, Kind::Function, Kind::Procedure]
        .into_iter()
        .find(|kind| statements::keyword(*kind) == routine_type)
}

/// The depth of each view: 0 if it uses no other view, and otherwise one more than the deepest view that it uses. Each
/// row has a view's name and its query, in which all names are qualified.
fn view_depths<'a>(database: &str, views: &'a [Row]) -> BTreeMap<&'a str, usize> {
    let mut depths = BTreeMap::from_iter(views.iter().map(|view| (&*view[0], 0)));
    // Pairs of a view and another view that its query uses.
    let mut uses = Vec::new();
    for used in views {
        let qualified = format!("{}.{}", identifier(database), identifier(&used[0]));
        let users = views.iter().filter(|view| view[0] != used[0] && view[1].contains(&qualified));
        uses.extend(users.map(|user| (&*user[0], &*used[0])));
    }

    // Each round carries the depths at least one level up, and no chain is longer than the number of views.
    for _ in views {
        for (user, used) in &uses {
            depths.insert(user, depths[user].max(depths[used] + 1));
        }
    }
    depths
}

/// The creation time and the name of each of the oldest tables. These *births* show whether the database was created
/// anew. The list is empty if the database is missing.
pub fn births(client: &Client) -> Result<Vec<String>, String> {
    let tables = format!(
        "information_schema.tables WHERE table_schema = {} AND table_type <> 'VIEW'",
        literal(&client.database)
    );
    let select = format!(
        "SELECT create_time, table_name FROM {tables} AND engine <> 'MEMORY' ORDER BY 1, 2 LIMIT {BIRTHS_MAX}"
    );
    Ok(client.query_server(&select)?.iter().map(|row| row.join(" ")).collect())
}
