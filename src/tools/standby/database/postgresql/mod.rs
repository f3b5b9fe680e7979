//! A PostgreSQL database, from version 12 on. pg_dump makes the dump, and `reader.rs` splits that into pieces.
//!
//! A *piece* is a file with the rows of one table, and an *entry* is pg_dump's SQL for one object. *Births* are values that
//! change when the database or a table is created anew. A *lack* is something that this server would miss as the primary.

mod catalog;
mod client;
mod dump_text;
mod export;
mod lexer;
mod load;
mod measure;
mod migration;
mod reader;
mod role_queries;
mod roles;
mod schema;
mod stale;
mod transaction;
mod undo;

use std::fs::File;
use std::io::{self, BufReader, Write};

use super::applied::Fingerprints;
use super::dump::{Dump, DumpWriter, WHOLE};
use super::interface::{Database, Load, LoadReport, OmittedTables, RESCUE};
use crate::config::data::DatabaseName;
use crate::tools::host::program;
use crate::tools::standby::disk;
use crate::tools::standby::state::DataState;
use client::{Client, SITE_PATH, literal};
use schema::{Entry, Filling, Schema};

pub struct PostgreSql {
    client: Client,
}

impl PostgreSql {
    pub fn open(name: DatabaseName<'_>, omitted: OmittedTables) -> Result<Self, String> {
        if name.container.is_none() {
            program::require("pg_dump", "postgresql-client")?;
        }
        Ok(Self { client: Client::new(name, omitted)? })
    }

    /// Whether the database exists. It fails if the server does not answer.
    fn exists(&self) -> Result<bool, String> {
        let select = format!("SELECT 1 FROM pg_database WHERE datname = {};", literal(&self.client.database));
        // If we can connect to it, it exists. Otherwise ask in `template1`, which every server has.
        Ok(self.client.query("").is_ok() || !self.client.query_in("template1", &select)?.is_empty())
    }
}

impl Database for PostgreSql {
    fn test(&self, _is_source: bool) -> Result<(), String> {
        if !self.exists()? {
            return Err(format!(
                "PostgreSQL has no database {0}; create it with `createdb {0}`",
                self.client.database
            ));
        }
        catalog::settings(&self.client).map(drop)
    }

    fn describe(&self) -> Result<DataState, String> {
        let version = format!("PostgreSQL {}", catalog::settings(&self.client)?.major_version);
        Ok(DataState { version: Some(version), ..DataState::default() })
    }

    fn births(&self) -> Result<Vec<String>, String> {
        if !self.exists()? {
            return Ok(Vec::new());
        }
        Ok(catalog::births(&catalog::settings(&self.client)?, &catalog::relations(&self.client)?))
    }

    fn count_rows(&self) -> Result<u64, String> {
        let mut script = String::from(SITE_PATH);
        for table in
            catalog::relations(&self.client)?.iter().filter(|found| found.is_copied() && !found.is_unlogged)
        {
            script += &format!("SELECT count(*) FROM ONLY {};\n", table.name);
        }
        Ok(self.client.query(&script)?.lines().filter_map(|count| count.parse::<u64>().ok()).sum())
    }

    fn export(&self, dump: &mut DumpWriter<'_>) -> Result<(), String> {
        let client = &self.client;
        let (settings, relations) = (catalog::settings(client)?, catalog::relations(client)?);

        // Dump in UTF-8. The exception is SQL_ASCII, which may hold any bytes and so cannot be converted.
        let encoding = if settings.encoding == "SQL_ASCII" { "SQL_ASCII" } else { "UTF8" };
        let mut schema = export::run(client, &relations, encoding, dump)?;
        schema.entries.push(catalog::database_entry(client)?);
        schema.roles = Some(roles::read(client)?);

        // Add the facts by which a standby notices lost data. A crash empties an unlogged table, so that is no loss.
        for sequence in catalog::sequences(client)? {
            dump.add_counter(&sequence.name, sequence.value, sequence.table.as_deref());
        }
        for table in relations.iter().filter(|relation| relation.is_unlogged) {
            dump.note_volatile(&table.name);
        }
        let tables = relations.iter().filter(|relation| !relation.is_view);
        dump.index.table_births = tables.map(|table| (table.name.clone(), table.oid.to_string())).collect();
        dump.index.births = catalog::births(&settings, &relations);
        schema.server_encoding = Some(settings.encoding);
        dump.add_schema(&schema)
    }

    fn convert(&self, dump: &mut DumpWriter<'_>) -> Result<(), String> {
        let file = &dump.folder.join(WHOLE);
        let contents =
            reader::read_dump(&mut BufReader::new(File::open(file).map_err(disk::error(file))?), dump)?;
        if !contents.is_complete {
            return Err(format!("{} is incomplete", file.display()));
        }
        let mut schema = contents.schema;
        for view in contents.views_to_refresh {
            dump.add_text(&view, "")?;
            schema.fillings.insert(view, Filling::Refresh);
        }
        dump.add_schema(&schema)
    }

    /// The file refreshes the materialized views from the tables, in the order of their creation.
    fn write_whole(&self, dump: &Dump, out: &mut dyn Write) -> io::Result<()> {
        let schema: Schema = dump.schema().map_err(io::Error::other)?;
        // Some entries, such as indexes, are created after the rows.
        let (late, early): (Vec<&Entry>, _) = schema.entries.iter().partition(|entry| entry.follows_rows);

        write!(out, "{}{}", transaction::DUMP_SETTINGS, schema.search_path())?;
        early.iter().try_for_each(|entry| writeln!(out, "{}", migration::creation(entry)))?;
        transaction::write_relaxed(out, &|out| {
            dump.index.data().try_for_each(|piece| transaction::write_rows(dump, &schema, piece, false, out))
        })?;
        late.iter().try_for_each(|entry| writeln!(out, "{}", entry.sql))?;

        // The tables may have changed since the last refresh, so that the view's query fails. That must not end the load.
        writeln!(out, "\\set ON_ERROR_STOP 0")?;
        let is_view =
            |name: &&str| matches!(schema.fillings.get(*name), Some(Filling::View | Filling::Refresh));
        let mut views = dump.index.data().map(|piece| &*piece.name).filter(is_view);
        views.try_for_each(|view| writeln!(out, "REFRESH MATERIALIZED VIEW {view};"))
    }

    fn rescue_commands(&self, file: &str) -> String {
        let psql = |arguments: &str| match &self.client.container {
            Some(container) => format!(
                "docker exec -i {container} sh -c 'psql -U \"${{POSTGRES_USER:-postgres}}\" {arguments}'"
            ),
            None => format!("(cd / && su postgres -c 'psql {arguments}')"),
        };
        let (create, load) = (psql("template1"), psql(&format!("-q -v ON_ERROR_STOP=1 {RESCUE}")));
        format!("echo 'CREATE DATABASE {RESCUE}' | {create}\nzcat {file} | {load}\n")
    }

    fn fingerprints(&self) -> Result<Fingerprints, String> {
        measure::fingerprints(&self.client, &catalog::relations(&self.client)?)
    }

    fn load(&self, load: Load<'_>) -> Result<LoadReport, String> {
        let schema: Schema = load.dump.schema()?;
        let mut lacks = match &schema.roles {
            Some(roles) => roles::follow(&self.client, roles, load.applied)?,
            None => Vec::new(),
        };
        let report = load::run(&self.client, &schema, load)?;

        let (name, settings) = (&self.client.database, catalog::settings(&self.client)?);
        if settings.is_read_only {
            lacks.push("PostgreSQL here refuses writes; switch default_transaction_read_only off".into());
        }
        if let Some(encoding) = schema.server_encoding.filter(|encoding| *encoding != settings.encoding) {
            let own = settings.encoding;
            lacks.push(format!("the database {name} is in {own} here, and in {encoding} on the primary; create it again with that encoding"));
        }
        Ok(LoadReport { lacks, ..report })
    }
}
