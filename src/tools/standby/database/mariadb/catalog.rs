//! Reads what this server's database has now, without changing it.
//!
//! The result is a list of *objects* (tables, views, routines and so on), each with the SQL that creates it. The primary puts
//! that list into its dump. A standby reads its own too, and changes only the objects that differ.

use std::collections::{BTreeMap, BTreeSet};

use super::client::{Client, Row, Version, identifier, literal};
use super::schema::{self, Column, ColumnKind, Kind, Object, Table};
use super::statements::{self, StoredProgram};
use crate::tools::standby::database::applied::Fingerprints;
use crate::tools::standby::state::BIRTHS_MAX;

/// The queries that list the database's defaults, tables, columns, views, routines, triggers and events.
///
/// A view that refers to a missing table cannot be created anywhere. It has an error as its comment, but only if the query
/// makes the server open it, as `create_time` does.
const LISTS: [&str; 7] = [
    "SELECT default_character_set_name, default_collation_name FROM information_schema.schemata WHERE schema_name = DATABASE()",
    "SELECT table_name, table_type, engine, table_comment = 'VIEW', create_time FROM information_schema.tables
        WHERE table_schema = DATABASE() ORDER BY BINARY table_name",
    "SELECT table_name, column_name, data_type, extra, generation_expression FROM information_schema.columns
        WHERE table_schema = DATABASE() ORDER BY ordinal_position",
    "SELECT table_name, view_definition FROM information_schema.views WHERE table_schema = DATABASE()",
    "SELECT routine_type, routine_name FROM information_schema.routines WHERE routine_schema = DATABASE() ORDER BY 2",
    "SELECT event_object_table, trigger_name FROM information_schema.triggers WHERE trigger_schema = DATABASE()
        ORDER BY action_timing, event_manipulation, action_order",
    "SELECT event_name FROM information_schema.events WHERE event_schema = DATABASE() ORDER BY 1",
];
/// The engines whose tables keep their rows in other tables, or on other servers.
const ENGINES_WITHOUT_ROWS: [&str; 6] = ["MRG_MYISAM", "FEDERATED", "SPIDER", "CONNECT", "OQGRAPH", "SPHINX"];
const BYTE_TYPES: [&str; 17] = [
    "binary",
    "varbinary",
    "tinyblob",
    "blob",
    "mediumblob",
    "longblob",
    "bit",
    "vector",
    "geometry",
    "point",
    "linestring",
    "polygon",
    "multipoint",
    "multilinestring",
    "multipolygon",
    "geometrycollection",
    "geomcollection",
];

#[derive(Default)]
pub struct Catalog {
    /// The objects of the schema, in an order in which they can be created.
    pub objects: Vec<Object>,
    pub tables: Vec<Table>,
    /// The next value of each table's `AUTO_INCREMENT`, unless that is 1.
    pub counters: BTreeMap<String, u64>,
    /// When each table was created, by its name.
    pub births: BTreeMap<String, String>,
    /// The statements that remove the tables of a killed load, and the views that are broken.
    pub cleanup: String,
}

/// An object whose definition the server is asked for.
struct ListedObject {
    kind: Kind,
    name: String,
    /// The table of a trigger.
    table: Option<String>,
}

pub fn read(client: &Client) -> Result<Catalog, String> {
    let lists = client.query_each(&LISTS.map(String::from))?;
    let [defaults, tables, columns, views, routines, triggers, events] = &lists[..] else {
        return Err("the database server has not answered all queries".into());
    };
    let (mut catalog, mut listed) = (Catalog::default(), Vec::new());
    catalog.objects.extend(defaults.iter().map(|row| statements::defaults(&row[0], &row[1])));

    let mut columns_of: BTreeMap<&str, Vec<&Row>> = BTreeMap::new();
    for column in columns {
        columns_of.entry(&column[0]).or_default().push(column);
    }
    let has_triggers = BTreeSet::from_iter(triggers.iter().map(|row| &*row[0]));

    for row in tables {
        let [name, table_type, engine, is_sound_view, created] = &row[..] else { continue };
        let kind = match &**table_type {
            "VIEW" if is_sound_view != "1" => {
                catalog.cleanup += &format!("DROP VIEW IF EXISTS {};\n", identifier(name));
                continue;
            }
            _ if schema::is_leftover(name) => {
                catalog.cleanup += &format!("DROP TABLE IF EXISTS {};\n", identifier(name));
                continue;
            }
            "VIEW" => Kind::View,
            "SEQUENCE" => Kind::Sequence,
            _ => Kind::Table,
        };
        listed.push(ListedObject { kind, name: name.clone(), table: None });

        if kind == Kind::Table && !ENGINES_WITHOUT_ROWS.iter().any(|known| known.eq_ignore_ascii_case(engine))
        {
            let columns = columns_of.remove(&**name).unwrap_or_default();
            let mut table = describe_table(name, table_type, engine, &columns, client.server.version);
            table.is_plain_innodb &= !has_triggers.contains(&**name);
            catalog.tables.push(table);
            catalog.births.insert(name.clone(), created.clone());
        }
    }
    listed.extend(routines.iter().filter_map(|row| {
        Some(ListedObject { kind: routine_kind(&row[0])?, name: row[1].clone(), table: None })
    }));
    listed.extend(triggers.iter().map(|row| ListedObject {
        kind: Kind::Triggers,
        name: row[1].clone(),
        table: Some(row[0].clone()),
    }));
    listed.extend(events.iter().map(|row| ListedObject {
        kind: Kind::Event,
        name: row[0].clone(),
        table: None,
    }));

    catalog.add_definitions(client, &listed)?;
    let depths = view_depths(&client.database, views);
    catalog.objects.sort_by_key(|object| {
        // A view comes after the views that it uses.
        let depth = if object.kind == Kind::View { depths.get(&*object.name).copied() } else { None };
        (object.kind, depth)
    });
    Ok(catalog)
}

impl Catalog {
    fn add_definitions(&mut self, client: &Client, listed: &[ListedObject]) -> Result<(), String> {
        let answers = client.query_each(&Vec::from_iter(listed.iter().map(show_definition)))?;
        let mut triggers: BTreeMap<&str, Vec<Object>> = BTreeMap::new();

        for (ListedObject { kind, name, table }, answer) in listed.iter().zip(&answers) {
            let rows =
                Vec::from_iter(answer.iter().map(|row| Vec::from_iter(row.iter().map(String::as_str))));
            let program = |mode, zone, creation, collation| {
                statements::program(
                    StoredProgram { kind: *kind, name, mode, zone, creation, collation },
                    client.server.version,
                )
            };
            // The patterns are the columns that `SHOW CREATE` prints for each kind. A sequence has a second row, with its
            // next value and its number of cycles.
            match (kind, &Vec::from_iter(rows.iter().map(Vec::as_slice))[..]) {
                (Kind::Table, [[_, creation]]) => self.add_table(client, name, creation),
                (Kind::Sequence, [[_, creation], [next, round]]) => {
                    self.objects.push(statements::sequence(name, creation, next, round))
                }
                (Kind::View, [[_, creation, _, collation]]) => {
                    self.objects.push(statements::view(name, creation, collation))
                }
                (Kind::Event, [[_, mode, zone, creation, _, collation, ..]]) => {
                    self.objects.push(program(mode, Some(*zone), creation, collation))
                }
                (_, [[_, mode, creation, _, collation, ..]]) if creation.starts_with("CREATE") => match table
                {
                    Some(table) => {
                        triggers.entry(table).or_default().push(program(mode, None, creation, collation))
                    }
                    None => self.objects.push(program(mode, None, creation, collation)),
                },
                _ => {
                    return Err(format!(
                        "the database server does not show the definition of {name}; let picored log in as root"
                    ));
                }
            }
        }
        self.objects
            .extend(triggers.into_iter().map(|(table, triggers)| statements::triggers(table, &triggers)));
        Ok(())
    }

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

/// Describes which of a table's values are dumped, and how they can be loaded. Each row in `columns` has the table, the
/// column's name, its type, its extras and the expression that computes it.
fn describe_table(name: &str, table_type: &str, engine: &str, columns: &[&Row], version: Version) -> Table {
    let is_period = |column: &&&Row| matches!(&*column[4], "ROW START" | "ROW END");
    let period = Vec::from_iter(columns.iter().filter(is_period));
    let is_versioned = table_type == "SYSTEM VERSIONED";
    // A system-versioned table keeps its old rows, and two *period* columns say when each was valid. That history is copied
    // only if it can be inserted again. This needs MariaDB 10.11, and periods that are timestamps instead of transaction IDs.
    let has_history = is_versioned
        && version.is_mariadb_from(10, 11)
        && period.iter().all(|column| column[2] == "timestamp");

    let mut stored = Vec::new();
    for column in columns {
        let is_computed =
            ["VIRTUAL GENERATED", "STORED GENERATED"].iter().any(|extra| column[3].contains(extra));
        let kind = match &*column[2] {
            "float" => ColumnKind::Float,
            data_type if BYTE_TYPES.contains(&data_type) => ColumnKind::Bytes,
            _ => ColumnKind::Text,
        };
        if !is_computed || (has_history && is_period(&column)) {
            stored.push(Column { name: column[1].clone(), kind });
        }
    }
    // A table that declares no period columns has two hidden ones.
    if has_history && period.is_empty() {
        stored.extend(
            ["row_start", "row_end"].map(|name| Column { name: name.into(), kind: ColumnKind::Text }),
        );
    }

    let (is_plain_innodb, is_in_memory) = (engine == "InnoDB" && !is_versioned, engine == "MEMORY");
    Table { name: name.into(), columns: stored, has_history, is_plain_innodb, is_in_memory }
}

fn routine_kind(routine_type: &str) -> Option<Kind> {
    [Kind::Package, Kind::PackageBody, Kind::Function, Kind::Procedure]
        .into_iter()
        .find(|kind| statements::keyword(*kind) == routine_type)
}

/// For each view, how many views lie below it. Each row has a view's name and its query, in which all names are qualified.
fn view_depths<'a>(database: &str, views: &'a [Row]) -> BTreeMap<&'a str, usize> {
    let mut depths = BTreeMap::from_iter(views.iter().map(|view| (&*view[0], 0)));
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

/// The checksums of these tables. The server reads all rows for them, but takes no lock that blocks a reader.
pub fn fingerprints<'a>(
    client: &Client,
    tables: impl Iterator<Item = &'a Table>,
) -> Result<Fingerprints, String> {
    let pieces = Vec::from_iter(tables.map(Table::piece));
    let script = String::from_iter(pieces.iter().map(|table| format!("CHECKSUM TABLE {table};\n")));
    let sums = client.query(&format!("{script}DO 0"))?;
    Ok(pieces.into_iter().zip(sums.into_iter().filter_map(|mut row| row.pop())).collect())
}

/// The time of creation and the name of each of the oldest tables, which show whether the database was created anew. It also
/// works while the database is missing.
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
