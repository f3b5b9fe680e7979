//! Reads what this server's database has now, without changing it.
//!
//! The primary needs that for its dump, and a standby to find out what a load must change. An *entry* is pg_dump's SQL for
//! one object.

use std::collections::BTreeSet;

use serde::Deserialize;

use super::client::Client;
use super::reader;
use super::role_queries::SETTING;
use super::schema::{DATABASE, Entry};
use crate::tools::host::program;
use crate::tools::standby::state::BIRTHS_MAX;

/// The options of each run of pg_dump. Tablespaces are left out, because they are folders of one server. Subscriptions
/// are left out, because the standby's would compete with the primary's for the same replication slots.
pub const DUMP_OPTIONS: [&str; 3] = ["--no-password", "--no-tablespaces", "--no-subscriptions"];

/// The tables and materialized views that have rows of their own, with the fields of a [`Relation`].
///
/// The hash of an enum's value differs on each server, so a row may belong into another partition there. A partitioned table
/// with such a hash anywhere in it is a *tree*, which is copied as a whole.
const RELATIONS: &str = "WITH trees AS (SELECT pg_partition_root(partrelid)::oid AS root FROM pg_partitioned_table WHERE partstrat = 'h'
        AND EXISTS (SELECT FROM pg_opclass o WHERE o.oid = ANY (partclass) AND opcname = 'enum_ops'))
    SELECT c.oid::bigint AS oid, c.oid::regclass::text AS name, relname AS short_name, relkind = 'm' AS is_view,
        relpersistence = 'u' AS is_unlogged, pg_total_relation_size(c.oid) AS bytes, piece::regclass::text,
        (SELECT string_agg(quote_ident(attname), ', ' ORDER BY attnum) FROM pg_attribute
         WHERE attrelid = piece AND attnum > 0 AND NOT attisdropped AND attgenerated = '') AS columns,
        (SELECT extcondition[array_position(extconfig, c.oid)] FROM pg_extension WHERE c.oid = ANY (extconfig)) AS filter,
        EXISTS (SELECT FROM pg_depend WHERE classid = 'pg_class'::regclass AND objid = c.oid AND deptype = 'e') AS is_in_extension,
        EXISTS (SELECT FROM pg_constraint WHERE confrelid = c.oid AND conrelid <> c.oid) AS is_referenced
    FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace,
        COALESCE((SELECT min(root) FROM trees WHERE root = pg_partition_root(c.oid)), c.oid) piece
    WHERE relkind IN ('r', 'm') AND relispopulated AND nspname !~ '^pg_' AND nspname <> 'information_schema' ORDER BY c.oid";
/// Lists the sequences that only count up, each with the table whose IDs it supplies.
const COUNTERS: &str = "SELECT seqrelid::regclass::text AS name, GREATEST(pg_sequence_last_value(seqrelid), 0) AS value,
        (SELECT min(refobjid::regclass::text) FROM pg_depend WHERE classid = 'pg_class'::regclass AND objid = seqrelid
            AND refclassid = 'pg_class'::regclass AND deptype IN ('a', 'i')) AS table
    FROM pg_sequence JOIN pg_class c ON c.oid = seqrelid WHERE seqincrement > 0 AND NOT seqcycle AND relpersistence = 'p'";
/// Takes back the database's rights and settings.
const RESET_DATABASE: &str = "DO $$ DECLARE role text; BEGIN
    FOR role IN SELECT DISTINCT CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END
        FROM pg_database, aclexplode(COALESCE(datacl, acldefault('d', datdba))) WHERE datname = current_database() AND grantee <> datdba LOOP
        EXECUTE format('REVOKE ALL ON DATABASE %I FROM %s CASCADE', current_database(), role);
    END LOOP;
    FOR role IN SELECT setrole::regrole::text FROM pg_db_role_setting JOIN pg_database d ON d.oid = setdatabase
        WHERE datname = current_database() AND setrole <> 0 LOOP
        EXECUTE format('ALTER ROLE %s IN DATABASE %I RESET ALL', role, current_database());
    END LOOP;
END $$;
ALTER DATABASE :\"DBNAME\" RESET ALL;
";
/// The query that returns the statements which set the database's owner, rights and settings. They call the database
/// `:"DBNAME"`, which psql fills in, so a saved dump can be loaded into another database. The word `SETTING` is
/// replaced by the constant [`SETTING`].
const DATABASE_STATEMENTS: &str = r#"WITH here AS (SELECT oid, datdba, datacl FROM pg_database WHERE datname = current_database())
    SELECT format('ALTER DATABASE :"DBNAME" OWNER TO %s;', datdba::regrole) FROM here
    UNION ALL SELECT format('GRANT %s ON DATABASE :"DBNAME" TO %s%s;', privilege_type,
            CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END, CASE WHEN is_grantable THEN ' WITH GRANT OPTION' END)
        FROM here, aclexplode(COALESCE(datacl, acldefault('d', datdba))) WHERE grantee <> datdba
    UNION ALL SELECT format('ALTER %s DATABASE :"DBNAME" SET %s;', 'ROLE ' || NULLIF(setrole, 0)::regrole || ' IN', SETTING)
        FROM here JOIN pg_db_role_setting ON setdatabase = here.oid, unnest(setconfig) pair WHERE pair NOT LIKE 'default\_transaction\_read%'
    ORDER BY 1;"#;

/// A table or a materialized view.
#[derive(Deserialize)]
pub struct Relation {
    pub oid: u32,
    /// Its qualified name, as pg_dump writes it.
    pub name: String,
    short_name: String,
    /// The name of the piece with its rows. That is its own name, or that of its tree.
    pub piece: String,
    /// The columns that a load fills, with commas between them. `None` if there are none.
    pub columns: Option<String>,
    /// The `WHERE` clause for the rows that an extension wants dumped from its table.
    pub filter: Option<String>,
    is_in_extension: bool,
    is_referenced: bool,
    /// Set if `copy` leaves its rows out.
    #[serde(skip)]
    pub is_omitted: bool,
    pub is_view: bool,
    /// Set for an `UNLOGGED` table, which a crash empties.
    pub is_unlogged: bool,
    /// Its size on the disk, with its indexes.
    pub bytes: u64,
}

#[derive(Deserialize)]
pub struct Sequence {
    pub name: String,
    pub value: u64,
    /// The table whose IDs it supplies, if any.
    pub table: Option<String>,
}

#[derive(Deserialize)]
pub struct ServerSettings {
    pub major_version: u32,
    pub encoding: String,
    pub data_folder: String,
    pub is_read_only: bool,
    /// The ID of the database cluster, which differs after each `initdb`.
    pub system_id: String,
}

pub fn settings(client: &Client) -> Result<ServerSettings, String> {
    let select = "SELECT current_setting('server_version_num')::int / 10000 AS major_version,
        current_setting('server_encoding') AS encoding, current_setting('data_directory') AS data_folder,
        current_setting('default_transaction_read_only')::boolean AS is_read_only, system_identifier::text AS system_id
        FROM pg_control_system()";
    client.rows(select)?.pop().ok_or("PostgreSQL does not tell its settings".into())
}

pub fn relations(client: &Client) -> Result<Vec<Relation>, String> {
    let mut relations: Vec<Relation> = client.rows(RELATIONS)?;
    for relation in &mut relations {
        // A materialized view without rows could not even be read.
        let is_named = client.omitted.has(&relation.name) || client.omitted.has(&relation.short_name);
        relation.is_omitted =
            is_named && !relation.is_referenced && !relation.is_view && !relation.is_in_tree();
    }
    Ok(relations)
}

/// The names of the pieces with the rows of these relations.
pub fn pieces(relations: &[Relation]) -> BTreeSet<&str> {
    relations.iter().filter(|relation| relation.is_copied()).map(|relation| &*relation.piece).collect()
}

impl Relation {
    pub fn is_copied(&self) -> bool {
        !self.is_omitted && (!self.is_in_extension || self.filter.is_some())
    }

    pub fn is_in_tree(&self) -> bool {
        self.piece != self.name
    }
}

pub fn sequences(client: &Client) -> Result<Vec<Sequence>, String> {
    client.rows(COUNTERS)
}

/// A *birth* for each of the oldest relations: a text that identifies it, made of the cluster's ID and its OID. A
/// database that was created anew has none of its earlier births, which is how the copy notices that.
pub fn births(settings: &ServerSettings, relations: &[Relation]) -> Vec<String> {
    relations
        .iter()
        .take(BIRTHS_MAX)
        .map(|relation| format!("{}/{}", settings.system_id, relation.oid))
        .collect()
}

/// The entries of this server's schema, with their dependencies. The plain output of pg_dump lacks those, so this makes
/// an archive, and lets `pg_restore --verbose` print it.
pub fn entries(client: &Client, encoding: &str) -> Result<Vec<Entry>, String> {
    let mut pg_dump = client.tool("pg_dump");
    pg_dump.args(DUMP_OPTIONS).args([
        "--format=custom",
        "--schema-only",
        "--encoding",
        encoding,
        &client.database,
    ]);
    let archive = program::feed(&mut pg_dump, &|_| Ok(()))?;
    if !archive.status.success() {
        return Err(program::failure("pg_dump", &archive));
    }

    let mut pg_restore = client.tool("pg_restore");
    pg_restore.args(["--verbose", "--no-tablespaces", "--file=-"]);
    let text = program::feed(&mut pg_restore, &|input| input.write_all(&archive.stdout))?;
    if !text.status.success() {
        return Err(program::failure("pg_restore", &text));
    }

    let mut entries = reader::read_schema(&mut &text.stdout[..])?.schema.entries;
    entries.push(database_entry(client)?);
    Ok(entries)
}

/// The entry that sets the database's own owner, rights and settings.
pub fn database_entry(client: &Client) -> Result<Entry, String> {
    let statements = client.query(&DATABASE_STATEMENTS.replace("SETTING", SETTING))?;
    let sql = format!("{RESET_DATABASE}{statements}");
    Ok(Entry { kind: DATABASE.into(), sql, follows_rows: true, ..Entry::default() })
}
