//! Runs PostgreSQL's tools: on the host as the user `postgres`, and in a container as the image's superuser.

use std::io::Write;
use std::os::unix::process::CommandExt;
use std::process::{Command, Output};

use serde::de::DeserializeOwned;

use crate::config::data::DatabaseName;
use crate::encoding::json;
use crate::tools::host::dialogue::Dialogue;
use crate::tools::host::program::{self, Input};
use crate::tools::host::users;
use crate::tools::standby::database::OmittedTables;
use crate::tools::standby::docker;

/// The script that runs a tool in a container as the superuser, whom the official image names in its variables.
/// `docker::script` defines the shell function `value`, which prints a variable's value.
const LOGIN_IN_CONTAINER: &str = r#"user=$(value POSTGRES_USER); PGUSER=${user:-postgres} PGPASSWORD=$(value POSTGRES_PASSWORD) exec "$@""#;
/// The statements that begin each session. The database's owner can give it default settings, so these statements
/// override the ones that would affect a dump or a load.
const SESSION: &str = "SET search_path = ''; SET standard_conforming_strings = on; SET client_min_messages = error; \
    SET statement_timeout = 0; SET idle_in_transaction_session_timeout = 0; SET row_security = off; SET ROLE NONE;
    DO $$ BEGIN PERFORM set_config(name, '0', false) FROM pg_settings WHERE name IN ('transaction_timeout', 'idle_session_timeout'); END $$;
    SET DateStyle = ISO; SET IntervalStyle = postgres; SET extra_float_digits = 3; SET TimeZone = UTC; SET bytea_output = hex;\n";

/// The statement that lets a function find others without their namespace, as it does for the site. PostgreSQL looks into the
/// functions of a table's indexes whenever it plans a query. After it, our own functions need `pg_catalog.` unless their arguments
/// have exactly the declared types.
pub const SITE_PATH: &str = "DO $$ BEGIN PERFORM set_config('search_path', (
    SELECT string_agg(quote_ident(nspname::text), ', ' ORDER BY nspname <> 'public', nspname) FROM pg_namespace
    WHERE nspname !~ '^pg_' AND nspname <> 'information_schema'), false); END $$;\n";

/// The way to one database.
pub struct Client {
    pub database: String,
    pub container: Option<String>,
    pub omitted: OmittedTables,
    /// The user `postgres` of the host. `None` if the database is in a container.
    host_user: Option<users::User>,
}

/// The error of a script that psql has run.
pub struct ScriptError {
    /// PostgreSQL's error code, the SQLSTATE. `None` if psql has printed none, as when it cannot connect.
    pub code: Option<String>,
    pub text: String,
    /// What the script has printed before the error.
    pub printed: String,
}

impl Client {
    pub fn new(
        DatabaseName { name, container }: DatabaseName<'_>,
        omitted: OmittedTables,
    ) -> Result<Self, String> {
        let host_user = match container {
            Some(_) => None,
            None => Some(users::find("postgres").ok_or(
                "there is no user postgres; install PostgreSQL here, or name its container as in \"postgresql:NAME@CONTAINER\"",
            )?),
        };
        Ok(Self { database: name.into(), container: container.map(Into::into), omitted, host_user })
    }

    /// Builds the command for one of PostgreSQL's programs, such as `psql`, in the container or on the host.
    pub fn tool(&self, name: &str) -> Command {
        let mut command = match &self.container {
            Some(container) => docker::script(container, LOGIN_IN_CONTAINER),
            None => program::command(name),
        };
        // On the host, the tool runs as `postgres`. In a container, its name is the first argument of the login script.
        match &self.host_user {
            Some(user) => command.uid(user.uid).gid(user.gid).env("HOME", &user.home),
            None => command.arg(name),
        };
        command
    }

    /// Runs a script in this database. Returns one line for each row, with `|` between the values.
    pub fn query(&self, script: &str) -> Result<String, String> {
        self.query_in(&self.database, script)
    }

    /// Like [`Self::query`], but in another database of the same server.
    pub fn query_in(&self, database: &str, script: &str) -> Result<String, String> {
        let input = format!("SET client_encoding = 'UTF8';\n{script}\n");
        self.run_in(database, &|out| out.write_all(input.as_bytes())).map_err(|refusal| refusal.text)
    }

    /// Runs a query, and reads each row into a `T` whose fields are named like the columns.
    pub fn rows<T: DeserializeOwned>(&self, select: &str) -> Result<Vec<T>, String> {
        let said = self.query(&format!("SELECT COALESCE(json_agg(found), '[]') FROM ({select}) found;"))?;
        json::read(&said).map_err(|error| format!("psql has printed no list: {error}"))
    }

    /// Runs a script up to its first error.
    pub fn run(&self, script: Input<'_>) -> Result<String, ScriptError> {
        self.run_in(&self.database, script)
    }

    /// Begins a session in this database, which ends at its first error.
    pub fn begin(&self) -> Result<Dialogue, String> {
        let session = Dialogue::start("psql", &mut self.psql(&self.database))?;
        session.say(format!("{SESSION}SET client_encoding = 'UTF8';\n"));
        Ok(session)
    }

    fn psql(&self, database: &str) -> Command {
        let mut psql = self.tool("psql");
        psql.args(["--no-psqlrc", "--no-password", "--quiet", "--tuples-only", "--no-align"]);
        psql.args(["--set=ON_ERROR_STOP=1", "--set=VERBOSITY=verbose", "--dbname", database]);
        psql
    }

    fn run_in(&self, database: &str, script: Input<'_>) -> Result<String, ScriptError> {
        let input = |out: &mut dyn Write| out.write_all(SESSION.as_bytes()).and_then(|()| script(out));
        let output = program::feed(&mut self.psql(database), &input);
        match output {
            Ok(output) if output.status.success() => Ok(String::from_utf8_lossy(&output.stdout).into()),
            Ok(output) => Err(ScriptError::of(&output)),
            Err(text) => Err(ScriptError { code: None, text, printed: String::new() }),
        }
    }
}

impl ScriptError {
    /// Reads the error from psql's output. It looks like `ERROR:  42P01: relation "a" does not exist`, in the server's
    /// language.
    fn of(output: &Output) -> Self {
        let said = String::from_utf8_lossy(&output.stderr);
        let mut errors = said.lines().filter_map(|line| line.split_once(":  ")?.1.split_once(": "));
        let printed = String::from_utf8_lossy(&output.stdout).into();

        match errors.find(|(code, _)| is_sqlstate(code)) {
            Some((code, text)) => {
                Self { code: Some(code.into()), text: format!("PostgreSQL: {text}"), printed }
            }
            None => Self { code: None, text: program::failure("psql", output), printed },
        }
    }
}

/// Whether a word looks like one of PostgreSQL's error codes, such as `42P01`.
fn is_sqlstate(word: &str) -> bool {
    word.len() == 5
        && word.contains(|c: char| c.is_ascii_digit())
        && word.bytes().all(|byte| byte.is_ascii_alphanumeric())
}

/// A string constant, for a session with `standard_conforming_strings`.
pub fn literal(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}

/// Quotes the name of a role or another object.
pub fn identifier(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}
