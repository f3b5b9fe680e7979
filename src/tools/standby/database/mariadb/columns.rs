//! Decides which columns of a table go into a dump, and how their values are written. `catalog.rs` calls it for each table.
//!
//! A computed column is left out, because the other server computes it again. A *system-versioned* table of MariaDB also keeps
//! its old rows, and two computed *period* columns say when each row was valid. These two columns are
//! dumped only if the old rows, the table's *history*, are dumped too.

use super::client::{Row, Version};
use super::schema::{Column, ColumnKind, Table};

/// The types whose values are bytes, and not text in a character set.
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

/// What `information_schema.columns` says about one column.
struct ListedColumn<'a> {
    name: &'a str,
    data_type: &'a str,
    /// Further attributes, such as `STORED GENERATED`.
    extra: &'a str,
    /// The expression that computes the column.
    expression: &'a str,
    /// The character set, or `NULL`.
    character_set: &'a str,
}

/// Describes a table for the dump. Each of the `rows` has the table's name, and then the fields of a [`ListedColumn`].
pub fn describe_table(name: &str, table_type: &str, engine: &str, rows: &[&Row], version: Version) -> Table {
    let columns = Vec::from_iter(rows.iter().map(|row| ListedColumn {
        name: &row[1],
        data_type: &row[2],
        extra: &row[3],
        expression: &row[4],
        character_set: &row[5],
    }));
    let is_versioned = table_type == "SYSTEM VERSIONED";
    let has_history = is_versioned && can_insert_history(&columns, version);

    let (mut dumped, mut computed) = (Vec::new(), Vec::new());
    for column in &columns {
        let described = Column { name: column.name.into(), kind: column.kind() };
        if !column.is_computed() || (has_history && column.is_period()) {
            dumped.push(described);
        } else if column.extra.contains("STORED") && !column.is_period() {
            computed.push(described);
        }
    }
    // A table that declares no period columns has two hidden ones.
    if has_history && !columns.iter().any(ListedColumn::is_period) {
        dumped.extend(
            ["row_start", "row_end"].map(|name| Column { name: name.into(), kind: ColumnKind::Timestamp }),
        );
    }

    Table {
        name: name.into(),
        columns: dumped,
        computed,
        has_history,
        // A transaction can replace the rows of such a table without side effects.
        is_plain_innodb: engine == "InnoDB" && !is_versioned,
        is_in_memory: engine == "MEMORY",
        has_snapshots: engine == "InnoDB" || engine == "ROCKSDB",
    }
}

/// Whether old rows can be inserted again. This needs MariaDB 10.11, and periods that are timestamps instead of transaction IDs.
fn can_insert_history(columns: &[ListedColumn<'_>], version: Version) -> bool {
    let mut periods = columns.iter().filter(|column| column.is_period());
    version.is_mariadb_from(10, 11) && periods.all(|column| column.data_type == "timestamp")
}

impl ListedColumn<'_> {
    fn is_period(&self) -> bool {
        matches!(self.expression, "ROW START" | "ROW END")
    }

    fn is_computed(&self) -> bool {
        ["VIRTUAL GENERATED", "STORED GENERATED"].iter().any(|extra| self.extra.contains(extra))
    }

    fn kind(&self) -> ColumnKind {
        match self.data_type {
            "float" => ColumnKind::Float,
            "timestamp" => ColumnKind::Timestamp,
            "json" => ColumnKind::Json,
            data_type if BYTE_TYPES.contains(&data_type) => ColumnKind::Bytes,
            _ if self.character_set == "NULL" || self.character_set.starts_with("utf8") => ColumnKind::Text,
            // Not every byte of such a character set has a character in Unicode.
            _ => ColumnKind::Bytes,
        }
    }
}
