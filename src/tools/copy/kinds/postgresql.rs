//! A PostgreSQL database. The tools run as the user `postgres`. The database and its roles must exist on the standby.

use std::fs::OpenOptions;
use std::io::{self, BufRead, BufReader, Read};
use std::os::unix::fs::FileExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::{DUMP, State, dump};
use crate::tools::copy::{disk, program};
use crate::tools::users;

const OWN_SCHEMAS: &str = "nspname !~ '^pg_' AND nspname <> 'information_schema'";

/// Moves the old schemas aside, which blocks no reader. A schema with an extension must go at once instead, because the
/// dump would not create that again. pg_dump expects `public` as a new database has it.
const BEFORE: &str = "DO $$ DECLARE old record; BEGIN
    FOR old IN SELECT oid, nspname FROM pg_namespace WHERE OWN_SCHEMAS LOOP
        IF EXISTS (SELECT FROM pg_extension WHERE extnamespace = old.oid) THEN
            EXECUTE format('DROP SCHEMA %I CASCADE', old.nspname);
        ELSE
            EXECUTE format('ALTER SCHEMA %I RENAME TO picored_old_%s', old.nspname, old.oid);
        END IF;
    END LOOP;
    PERFORM lo_unlink(oid) FROM pg_largeobject_metadata;

    CREATE SCHEMA public;
    IF current_setting('server_version_num')::int >= 150000 THEN
        ALTER SCHEMA public OWNER TO pg_database_owner;
        GRANT USAGE ON SCHEMA public TO PUBLIC;
    ELSE
        GRANT ALL ON SCHEMA public TO PUBLIC;
    END IF;
END $$";
const AFTER: &str = "DO $$ DECLARE old name; BEGIN
    FOR old IN SELECT nspname FROM pg_catalog.pg_namespace WHERE nspname ~ '^picored_old_' LOOP
        EXECUTE format('DROP SCHEMA %I CASCADE', old);
    END LOOP;
END $$";
/// pg_dump leaves out those of `ALTER DATABASE`. `FROM CURRENT` avoids the different quoting of lists.
const DATABASE_SETTINGS: &str = "SELECT format('ALTER DATABASE %I RESET ALL;', current_database()) UNION ALL
    SELECT format('SELECT pg_catalog.set_config(%L, %L, false); ALTER DATABASE %I SET %s FROM CURRENT; RESET %4$s;',
                  name, substr(pair, length(name) + 2), datname, name)
    FROM pg_db_role_setting JOIN pg_database d ON d.oid = setdatabase, unnest(setconfig) pair, split_part(pair, '=', 1) name
    WHERE setrole = 0 AND datname = current_database() AND name NOT LIKE 'default_transaction%'";
/// A crash empties the unlogged ones.
pub const LASTING_TABLES: &str =
    "SELECT format('ONLY %I.%I', nspname, relname) FROM pg_class JOIN pg_namespace n ON n.oid = relnamespace
    WHERE relkind = 'r' AND relpersistence = 'p' AND nspname !~ '^pg_' AND nspname <> 'information_schema'";
const LINE_MAX: u64 = 64 << 10;
const SETTINGS: &str = "SET lock_timeout = '30s'; SET client_min_messages = error";

pub fn size(name: &str) -> Result<u64, String> {
    let tables =
        format!("pg_class JOIN pg_namespace n ON n.oid = relnamespace WHERE relkind = 'r' AND {OWN_SCHEMAS}");
    let said = query(
        name,
        &format!("SELECT COALESCE(SUM(pg_total_relation_size(pg_class.oid) + 1), 0) FROM {tables}"),
    )?;
    Ok(said.trim().parse().unwrap_or_default())
}

pub fn data_folder(name: &str) -> Result<PathBuf, String> {
    Ok(query(name, "SHOW data_directory")?.trim().into())
}

pub fn dump(name: &str, folder: &Path) -> Result<State, String> {
    dump::append(as_postgres("pg_dump")?.args(["--no-password", name]), folder)?;
    remove_commits(&folder.join(DUMP)).map_err(disk::error(folder))?;
    dump::append_text(&query(name, DATABASE_SETTINGS)?, folder)?;
    dump::describe(folder)
}

/// pg_dump gives large objects a transaction of their own. Its `COMMIT` would end that of the load, so it becomes a comment.
fn remove_commits(path: &Path) -> io::Result<()> {
    let file = OpenOptions::new().read(true).write(true).open(path)?;
    let (mut reader, mut line, mut offset) = (BufReader::new(&file), Vec::new(), 0);
    let (mut is_in_rows, mut is_in_objects, mut begins_line) = (false, false, true);

    while reader.by_ref().take(LINE_MAX).read_until(b'\n', &mut line)? > 0 {
        match &line[..] {
            _ if !begins_line => {}
            b"\\.\n" => is_in_rows = false,
            _ if is_in_rows => {}
            b"COMMIT;\n" if core::mem::take(&mut is_in_objects) => file.write_all_at(b"--", offset)?,
            _ if line.starts_with(b"-- Data for Name: ") => {
                is_in_objects = line.windows(b"; Type: BLOBS;".len()).any(|words| words == b"; Type: BLOBS;")
            }
            _ => is_in_rows = line.starts_with(b"COPY ") && line.ends_with(b" FROM stdin;\n"),
        }
        offset += line.len() as u64;
        begins_line = line.ends_with(b"\n");
        line.clear();
    }
    Ok(())
}

pub fn load(name: &str, folder: &Path) -> Result<(), String> {
    let mut psql = psql(name)?;
    psql.args(["--single-transaction", "-c", SETTINGS, "-c", &BEFORE.replace("OWN_SCHEMAS", OWN_SCHEMAS)]);
    psql.args(["-f", "-", "-c", SETTINGS, "-c", AFTER]);
    program::run(psql.stdin(dump::open(folder)?)).map(drop)
}

pub fn query(name: &str, statement: &str) -> Result<String, String> {
    program::run(psql(name)?.args(["--tuples-only", "--no-align", "-c", statement]))
}

fn psql(name: &str) -> Result<Command, String> {
    let mut psql = as_postgres("psql")?;
    psql.args(["--no-psqlrc", "--no-password", "--quiet", "--set=ON_ERROR_STOP=1", "--dbname", name]);
    Ok(psql)
}

fn as_postgres(program: &str) -> Result<Command, String> {
    let user =
        users::find("postgres").ok_or("there is no user postgres; install PostgreSQL on this server")?;
    let mut command = program::command(program);
    command.uid(user.uid).gid(user.gid).env("HOME", user.home);
    Ok(command)
}
