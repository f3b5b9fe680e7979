//! A database of MariaDB or MySQL. It needs only the command-line client, and rights in that one database.
//!
//! A dump has the schema as a list of *objects*, such as tables and views, and a *piece* with the rows of each table. Its
//! *counters* are the values of `AUTO_INCREMENT`, and its *births* the tables' times of creation. A *lack* is something that
//! this server would miss as the primary. `DO 0` is a statement that does nothing.

mod accounts;
mod catalog;
mod checksum;
mod client;
mod columns;
mod constants;
mod definitions;
mod events;
mod json_value;
mod load;
mod plan;
mod rows;
mod schema;
mod script;
mod statements;

use std::fs::File;
use std::io::{self, Write};

use super::applied::Fingerprints;
use super::dump::{Dump, DumpWriter, WHOLE};
use super::interface::{Database, Load, LoadReport, OmittedTables, RESCUE};
use crate::config::data::DatabaseName;
use crate::tools::standby::state::DataState;
use client::{Client, identifier, literal};
use schema::{Kind, NEW_PREFIX, Schema};

const BINARY_LOG_ADVICE: &str = "each load would add to the binary log until the disk is full; start the database server with \
    --skip-log-bin";

pub struct MariaDb {
    client: Client,
}

impl MariaDb {
    pub fn open(name: DatabaseName<'_>, omitted: OmittedTables) -> Result<Self, String> {
        let mut client = Client::connect(name)?;
        client.omitted = omitted;
        Ok(Self { client })
    }

    /// Fails if each load would be written to the binary log. Only an administrator can keep a load out of it.
    fn refuse_binary_log(&self) -> Result<(), String> {
        let server = &self.client.server;
        if server.has_binary_log && !server.is_admin { Err(BINARY_LOG_ADVICE.into()) } else { Ok(()) }
    }

    fn create_if_missing(&self) -> Result<(), String> {
        let name = &self.client.database;
        let select =
            format!("SELECT 1 FROM information_schema.schemata WHERE schema_name = {}", literal(name));
        if self.client.query_server(&select)?.is_empty() {
            self.client.query_server(&format!("CREATE DATABASE {}", identifier(name)))?;
        }
        Ok(())
    }
}

impl Database for MariaDb {
    fn test(&self, is_source: bool) -> Result<(), String> {
        if is_source {
            // This fails if the database does not exist.
            self.client.query("DO 0")?;
        }
        // The source is tested for this too, because it becomes a standby after a promotion.
        self.refuse_binary_log()
    }

    fn describe(&self) -> Result<DataState, String> {
        Ok(DataState { version: Some(self.client.server.version.name()), ..DataState::default() })
    }

    fn births(&self) -> Result<Vec<String>, String> {
        catalog::births(&self.client)
    }

    fn count_rows(&self) -> Result<u64, String> {
        let tables = catalog::read(&self.client)?.tables;
        let lasting = tables.iter().filter(|table| !table.is_in_memory);
        let count =
            |table: &schema::Table| format!("SELECT COUNT(*) FROM {}{};\n", table.piece(), table.all_times());
        let counts = self.client.query(&format!("{}DO 0", String::from_iter(lasting.map(count))))?;
        Ok(counts.iter().filter_map(|row| row[0].parse::<u64>().ok()).sum())
    }

    fn export(&self, dump: &mut DumpWriter<'_>) -> Result<(), String> {
        let schema = export_tables(&self.client, dump)?;
        dump.index.births = self.births()?;
        let accounts = if self.client.server.is_admin { Some(accounts::read(&self.client)?) } else { None };
        dump.add_schema(&Schema { accounts, ..schema })
    }

    /// Loads the single file into a temporary database, and dumps that database.
    fn convert(&self, dump: &mut DumpWriter<'_>) -> Result<(), String> {
        let file = &dump.folder.join(WHOLE);
        let scratch = self.client.for_database(&format!("{NEW_PREFIX}{}", self.client.database))?;
        let name = identifier(&scratch.database);
        // The tables and their indexes may take twice the size of the file.
        (dump.make_room)(&scratch.server.data_folder, 2 * file.metadata().map_or(0, |found| found.len()))?;
        scratch.query_server(&format!("DROP DATABASE IF EXISTS {name}; CREATE DATABASE {name}"))?;

        let (_, loaded) = scratch.run(&|out| io::copy(&mut File::open(file)?, out).map(drop));
        let schema = loaded.and_then(|()| export_tables(&scratch, dump));
        scratch.query_server(&format!("DROP DATABASE {name}"))?;

        // The first object is the database's character set. The file does not have that, so take the one that the database
        // here has.
        self.create_if_missing()?;
        let mut schema = schema?;
        schema.objects[0] = catalog::read(&self.client)?.objects.swap_remove(0);
        dump.add_schema(&schema)
    }

    fn write_whole(&self, dump: &Dump, out: &mut dyn Write) -> io::Result<()> {
        let schema: Schema = dump.schema().map_err(io::Error::other)?;
        out.write_all(schema.version.dump_settings().as_bytes())?;

        // The kinds are ordered as they must be created: the character set, sequences and tables come before the rows.
        for object in schema.objects.iter().filter(|object| object.kind <= Kind::Table) {
            match object.kind {
                Kind::Table => out.write_all(
                    object.create_table(&object.name, script::counter(dump, &object.name)).as_bytes(),
                )?,
                _ => out.write_all(object.sql.as_bytes())?,
            }
        }
        for table in &schema.tables {
            rows::write_inserts(dump, table, &table.name, out)?;
        }

        let mut others = schema.objects.iter().filter(|object| object.kind > Kind::Table);
        others.try_for_each(|object| out.write_all(object.sql.as_bytes()))
    }

    fn rescue_commands(&self, file: &str) -> String {
        let name = if self.client.server.version.is_mariadb { "mariadb" } else { "mysql" };
        let client = match self.client.container() {
            Some(container) => format!("docker exec -i {container} {name} -uroot -pPASSWORD"),
            None => name.into(),
        };
        format!(
            "{client} -e 'CREATE DATABASE {RESCUE}'\nzcat {file} | {client} --binary-mode --max-allowed-packet=1G {RESCUE}\n"
        )
    }

    fn fingerprints(&self) -> Result<Fingerprints, String> {
        checksum::of_all(&self.client, &catalog::read(&self.client)?.tables)
    }

    fn changed_tables(&self, earlier: &Dump, later: &Dump) -> Vec<String> {
        let changed = later.index.changed_since(&earlier.index).map(|piece| piece.name.clone());
        changed.filter(|table| !rows::has_only_new_transients(earlier, later, table)).collect()
    }

    fn load(&self, Load { dump, source, applied, make_room }: Load<'_>) -> Result<LoadReport, String> {
        self.refuse_binary_log()?;
        self.create_if_missing()?;
        self.stop_jobs()?;
        let schema: Schema = dump.schema()?;
        applied.scheduler = schema.scheduler;
        let accounts = if self.client.server.is_admin { schema.accounts.as_deref() } else { None };

        let mut lacks = match accounts {
            Some(accounts) => accounts::create_missing(&self.client, accounts)?,
            None => Vec::new(),
        };
        let report = load::run(&self.client, &schema, Load { dump, source, applied, make_room })?;
        lacks.extend(report.lacks);
        if let Some(accounts) = accounts {
            lacks.extend(accounts::follow_rights(&self.client, accounts, applied)?);
            lacks.extend(accounts::follow_passwords(&self.client, accounts, applied));
        } else if schema.scheduler == Some(true)
            && !self.client.server.is_admin
            && !self.client.server.runs_events
        {
            lacks.push(
                "the primary runs scheduled events; start the database server with --event-scheduler".into(),
            );
        }
        if self.client.server.is_read_only {
            lacks.push("the database server here refuses the site's writes; switch read_only off".into());
        }
        Ok(LoadReport { lacks, ..report })
    }

    fn start_jobs(&self, starts_scheduler: bool) -> Result<(), String> {
        events::resume(&self.client, starts_scheduler)
    }

    fn stop_jobs(&self) -> Result<(), String> {
        events::pause(&self.client)
    }
}

/// Writes the pieces and the counters, and returns the schema without its accounts.
fn export_tables(client: &Client, dump: &mut DumpWriter<'_>) -> Result<Schema, String> {
    let before = catalog::read(client)?;
    rows::export(client, &before, dump)?;

    // No transaction covers the definitions, so read them again, and fail if they have changed. Sequences are not compared,
    // because their definitions include their next values. The dump gets the second reading, so that no counter or sequence
    // is behind the IDs in the rows.
    let after = catalog::read(client)?;
    let is_steady = |object: &&schema::Object| object.kind != Kind::Sequence;
    if !before.objects.iter().filter(is_steady).eq(after.objects.iter().filter(is_steady)) {
        return Err("the schema has changed during the dump".into());
    }

    for table in &after.tables {
        if table.is_in_memory {
            dump.note_volatile(&table.piece());
            continue;
        }
        dump.index.table_births.insert(table.piece(), after.births[&table.name].clone());
        if let Some(&value) = after.counters.get(&table.name) {
            dump.add_counter(&table.name, value, Some(&table.piece()));
        }
    }
    Ok(Schema {
        version: client.server.version,
        scheduler: after
            .objects
            .iter()
            .any(|object| object.kind == Kind::Event)
            .then_some(client.server.runs_events),
        objects: after.objects,
        tables: after.tables,
        accounts: None,
    })
}
