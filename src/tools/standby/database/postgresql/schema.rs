//! The schema in a PostgreSQL dump. A dump has one file, or *piece*, for each table's rows, and one for the [`Schema`]. The
//! sequences' values and the large objects have a piece each too.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::client::identifier;
use super::roles::Role;
use crate::tools::standby::database::applied::Definition;

/// The piece that sets all sequences.
pub const SEQUENCES: &str = "sequences";
/// The piece that creates all large objects.
pub const LARGE_OBJECTS: &str = "large objects";
/// The kind of the entry for the database's own owner, rights and settings, which pg_dump leaves out.
pub const DATABASE: &str = "DATABASE";

/// All that a dump has besides the data.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Schema {
    /// The encoding of the rows.
    pub client_encoding: String,
    /// The encoding of the database. `None` in a dump of format 1.
    pub server_encoding: Option<String>,
    /// The entries of the schema, in an order in which they can be created.
    pub entries: Vec<Entry>,
    /// How each piece is loaded, by its name. The name of a table or a view is qualified, and quoted where necessary.
    pub fillings: BTreeMap<String, Filling>,
    /// The roles that the database needs. `None` in a dump of format 1.
    pub roles: Option<Vec<Role>>,
    /// The checksum of the large objects. It is not that of their piece, which also has their owners and rights.
    pub large_objects: Option<String>,
}

/// An entry of pg_dump's table of contents, which creates or changes one object.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Entry {
    /// The kind of the object in pg_dump's words, such as `TABLE` or `FK CONSTRAINT`.
    pub kind: String,
    /// The object's schema in PostgreSQL's sense, such as `public`.
    pub namespace: String,
    pub name: String,
    pub sql: String,
    /// Set for an entry that comes after the rows, such as an index.
    pub follows_rows: bool,
    /// The entry's number, dependencies and OIDs. They are known only for this server's own schema.
    #[serde(skip)]
    pub origin: TocDetails,
}

/// What `pg_restore --verbose` tells about an entry of the table of contents (TOC).
#[derive(Clone, Default)]
pub struct TocDetails {
    /// The number in the table of contents.
    pub number: u32,
    /// The numbers of the entries that it depends on.
    pub dependencies: Vec<u32>,
    /// The OID of the system catalog that lists the object, such as that of `pg_class`. It is 0 if none does.
    pub catalog: u32,
    /// The object's own OID.
    pub oid: u32,
}

/// How a piece is loaded.
#[derive(Serialize, Deserialize)]
pub enum Filling {
    /// The piece has the rows for this `COPY` statement.
    Copy(String),
    /// The piece consists of SQL statements, which are run.
    Statements,
    /// The piece has the rows of a materialized view.
    View,
    /// In a dump of version 0.10: the piece stands for a materialized view, which is refreshed from the tables.
    Refresh,
}

impl Schema {
    /// The statement that lets a function find others without their namespace, as it does on the primary. A load runs the
    /// functions of indexes, constraints and generated columns.
    pub fn search_path(&self) -> String {
        let namespaces = self.entries.iter().filter(|entry| entry.kind == "SCHEMA");
        let names = String::from_iter(namespaces.map(|entry| format!(", {}", identifier(&entry.name))));
        format!("SET search_path = public{names};\n")
    }
}

impl Definition for Entry {
    fn key(&self) -> String {
        format!("{} {} {}", self.kind, self.namespace, self.name)
    }

    fn sql(&self) -> &str {
        &self.sql
    }
}
