//! The schema in a MariaDB dump. A dump has one file, or *piece*, for each table's rows, and one for all else, which is a
//! [`Schema`].

use serde::{Deserialize, Serialize};

use super::accounts::Account;
use super::client::{Version, identifier};
use crate::tools::standby::database::applied::Definition;

/// The start of the temporary names under which a load fills new tables.
pub const NEW_PREFIX: &str = "picored_new_";
/// The start of the temporary names that a load gives the tables which it replaces.
pub const OLD_PREFIX: &str = "picored_old_";

/// All that a dump has besides the rows.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Schema {
    /// The version of the database server that made the dump.
    pub version: Version,
    /// The objects of the schema, in an order in which they can be created.
    pub objects: Vec<Object>,
    /// The tables whose rows are in the dump. The name of a table's piece is its quoted name.
    pub tables: Vec<Table>,
    /// The accounts that the database needs. `None` if the server that made the dump was not allowed to read them.
    pub accounts: Option<Vec<Account>>,
    /// If the database has events: whether the server's scheduler runs.
    pub scheduler: Option<bool>,
}

/// A part of the schema that can be created and removed by itself, such as a table or a view.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub struct Object {
    pub kind: Kind,
    /// The name of the object, or of the table whose constraints or triggers it is.
    pub name: String,
    /// For a table, all that follows its name in `CREATE TABLE`. For any other object, the statements that create or
    /// replace it.
    pub sql: String,
    /// The statements that remove the object. It is empty for a table and for the defaults.
    pub removal: String,
}

/// The kind of an [`Object`]. Objects are created in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Kind {
    /// The database's character set.
    Defaults,
    Sequence,
    Table,
    /// A table's foreign keys, and in MySQL all its constraints. Their names must be unique in the database. A load
    /// builds the new table beside the old one, so it can add them only once the old one is gone.
    Constraints,
    Package,
    PackageBody,
    Function,
    Procedure,
    View,
    /// All triggers of one table.
    Triggers,
    Event,
}

/// What a load must know about a table with rows.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub struct Table {
    pub name: String,
    /// The columns whose values are stored, and not computed.
    pub columns: Vec<Column>,
    /// The columns whose values were computed when the row was written.
    #[serde(default)]
    pub computed: Vec<Column>,
    /// Set if the dump includes the old rows that a system-versioned table keeps.
    pub has_history: bool,
    /// Set for an InnoDB table without triggers, history or a full-text index. A transaction can replace its rows without side effects.
    pub is_plain_innodb: bool,
    /// Set if a restart empties it.
    pub is_in_memory: bool,
    /// Set if its engine has transactions, so that a snapshot covers it.
    #[serde(skip)]
    pub has_snapshots: bool,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub struct Column {
    pub name: String,
    pub kind: ColumnKind,
}

/// How a column's values are written in the dump.
#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
pub enum ColumnKind {
    /// As text. This includes numbers and dates.
    Text,
    /// As binary strings. This includes text in another character set than UTF-8.
    Bytes,
    /// A `FLOAT`, which is read as a `DOUBLE`, because the server would print only six of its digits.
    Float,
    /// A `TIMESTAMP`, whose text depends on the session's time zone.
    Timestamp,
    /// MySQL's `JSON`, whose numbers may have more digits than its parser keeps.
    Json,
}

impl Definition for Object {
    fn key(&self) -> String {
        format!("{:?} {}", self.kind, self.name)
    }

    fn sql(&self) -> &str {
        &self.sql
    }
}

impl Object {
    /// The statement that creates a table under this name, with this next value for `AUTO_INCREMENT`.
    pub fn create_table(&self, name: &str, counter: Option<u64>) -> String {
        let name = identifier(name);
        let counter = counter.map(|value| format!("ALTER TABLE {name} AUTO_INCREMENT = {value};\n"));
        format!("CREATE TABLE {name} {};\n{}", self.sql, counter.unwrap_or_default())
    }
}

impl Table {
    /// The name of the table's piece, which is also its quoted name in a statement.
    pub fn piece(&self) -> String {
        identifier(&self.name)
    }

    /// What follows the table's name in a query for all its rows. The old rows of a system-versioned table must be asked for.
    pub fn all_times(&self) -> &'static str {
        if self.has_history { " FOR SYSTEM_TIME ALL" } else { "" }
    }
}

/// Whether a table has one of a load's temporary names. Such a table was left behind by an interrupted load.
pub fn is_leftover(table: &str) -> bool {
    table.starts_with(NEW_PREFIX) || table.starts_with(OLD_PREFIX)
}
