//! Reads what this server's database has now, without changing it.
//!
//! The primary needs that for its dump, and a standby to find out what a load must change. An *entry* is pg_dump's SQL for
//! one object. A *fingerprint* is a short text that changes whenever a table's rows do.

use std::collections::BTreeMap;

use serde::Deserialize;

use super::client::Client;
use super::reader;
use super::role_queries::SETTING;
use super::schema::{DATABASE, Entry, LARGE_OBJECTS, SEQUENCES};
use crate::tools::host::program;
use crate::tools::standby::database::applied::Fingerprints;
use crate::tools::standby::state::BIRTHS_MAX;

/// The options of each run of pg_dump. Tablespaces are left out, because they are folders of one server. Subscriptions
/// are left out, because the standby's would compete with the primary's for the same replication slots.
pub const DUMP_OPTIONS: [&str; 3] = ["--no-password", "--no-tablespaces", "--no-subscriptions"];

/// The tables and materialized views that have rows of their own, each with its name as pg_dump writes it.
const RELATIONS: &str = "SELECT c.oid::bigint AS oid, format('%I.%I', nspname, relname) AS name, relkind = 'm' AS is_view,
        relpersistence = 'u' AS is_unlogged, pg_total_relation_size(c.oid) AS bytes
    FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
    WHERE relkind IN ('r', 'm') AND relispopulated AND nspname !~ '^pg_' AND nspname <> 'information_schema' ORDER BY c.oid";
/// The SQL expression for a table's fingerprint. Any insertion, update or deletion changes the number of rows, or the
/// sum of their `xmin`, which is the ID of the transaction that wrote a row.
const FINGERPRINT: &str = "count(*) || ' ' || COALESCE(sum(xmin::text::bigint), 0)";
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
    pub name: String,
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
    client.rows(RELATIONS)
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

/// The fingerprints of these relations, of the large objects and of the sequences.
pub fn fingerprints<'a>(
    client: &Client,
    relations: impl Iterator<Item = &'a Relation>,
) -> Result<Fingerprints, String> {
    let mut names = vec![LARGE_OBJECTS];
    let mut script = format!(
        "SELECT (SELECT {FINGERPRINT} FROM pg_largeobject) || ' ' || (SELECT {FINGERPRINT} FROM pg_largeobject_metadata);\n"
    );
    for Relation { oid, name, .. } in relations {
        names.push(name);
        script += &format!("SELECT '{oid} ' || {FINGERPRINT} FROM ONLY {name};\n");
    }

    let said = client.query(&script)?;
    let mut prints =
        BTreeMap::from_iter(names.into_iter().map(String::from).zip(said.lines().map(String::from)));
    // The sequences get a constant fingerprint, so a change here never causes a load. A sequence that has moved ahead
    // here does no harm, and each load sets all sequences anyway.
    prints.insert(SEQUENCES.into(), String::new());
    Ok(prints)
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
