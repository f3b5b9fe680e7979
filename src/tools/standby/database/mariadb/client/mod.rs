//! Runs SQL with the command-line client of MariaDB or MySQL. Each call starts the client anew, and so is a session of its own.
//!
//! `login.rs` starts the client, on the host or in a container. `server.rs` has the server's version and settings, and `text.rs`
//! quotes names and reads the client's output.

mod login;
mod server;
mod text;

pub use server::{DUMP_SETTINGS, Version};
pub use text::{Row, identifier, literal, unescape};

use std::io::Write;
use std::process::Output;

use crate::config::data::DatabaseName;
use crate::tools::host::dialogue::Dialogue;
use crate::tools::host::program::{self, Input};
use crate::tools::standby::crypto;
use crate::tools::standby::database::OmittedTables;
use login::{CONTAINER_LOGINS, Route, host_program};
use server::ServerFacts;
use text::parse_row;

/// The settings that keep the server's and the client's own defaults from cutting a result short.
const NO_LIMITS: &str =
    "SET sql_select_limit = 18446744073709551615, sql_safe_updates = 0, sql_big_selects = 1, \
    sql_quote_show_create = 1, autocommit = 1, net_write_timeout = 3600, wait_timeout = 28800;
    SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ;\n";

/// The way to one database, with a login that is known to work.
pub struct Client {
    pub database: String,
    pub server: ServerFacts,
    pub omitted: OmittedTables,
    /// Where the client runs, and how it logs in.
    route: Route,
}

impl Client {
    /// Finds a login that works, and asks for the server's settings.
    pub fn connect(DatabaseName { name, container }: DatabaseName<'_>) -> Result<Self, String> {
        let Some(container) = container else {
            program::require(host_program(), "mariadb-client")?;
            return Self::by_route(name, Route::Host);
        };

        let mut first_error = None;
        for login in CONTAINER_LOGINS {
            match Self::by_route(name, Route::Container { name: container.into(), login }) {
                Ok(client) => return Ok(client),
                Err(why) => first_error = first_error.or(Some(why)),
            }
        }
        Err(format!("no login in the container {container}: {}", first_error.unwrap_or_default()))
    }

    /// Tries one route by asking for the server's version and settings.
    fn by_route(database: &str, route: Route) -> Result<Self, String> {
        let output =
            program::feed(&mut route.command(), &|out| out.write_all(ServerFacts::QUERY.as_bytes()))?;
        let server = ServerFacts::parse(&parse_row(printed(output)?.trim_ascii_end()))?;
        Ok(Self { database: database.into(), server, omitted: OmittedTables::default(), route })
    }

    /// Connects to another database on the same server.
    pub fn for_database(&self, database: &str) -> Result<Self, String> {
        Self::by_route(database, self.route.clone())
    }

    pub fn container(&self) -> Option<&str> {
        match &self.route {
            Route::Container { name, .. } => Some(name),
            Route::Host => None,
        }
    }

    /// Runs statements without selecting a database, and returns the rows.
    pub fn query_server(&self, statements: &str) -> Result<Vec<Row>, String> {
        let output = program::feed(&mut self.route.command(), &|out| {
            writeln!(out, "{}{statements};", self.session())
        })?;
        Ok(parse_rows(&printed(output)?))
    }

    /// Runs statements in this database, and returns the rows.
    pub fn query(&self, statements: &str) -> Result<Vec<Row>, String> {
        self.query_server(&format!("USE {};\n{statements}", identifier(&self.database)))
    }

    /// Runs the queries in one session, and returns the rows of each.
    pub fn query_each(&self, queries: &[String]) -> Result<Vec<Vec<Row>>, String> {
        // A row with a random word ends each query's rows. `DO 0` does nothing, and takes the semicolon that `query` appends.
        let separator = crypto::random_word()?;
        let script =
            String::from_iter(queries.iter().map(|query| format!("{query};\nSELECT '{separator}';\n")));
        let rows = self.query(&format!("{script}DO 0"))?;
        Ok(rows.split(|row| row[..] == [&*separator]).take(queries.len()).map(<[Row]>::to_vec).collect())
    }

    /// Runs a script up to its first error. Returns the rows up to there, and the result.
    pub fn run(&self, script: Input<'_>) -> (Vec<Row>, Result<(), String>) {
        let input = |out: &mut dyn Write| out.write_all(self.session().as_bytes()).and_then(|()| script(out));
        match program::feed(self.route.command().arg(&self.database), &input) {
            Ok(output) => (parse_rows(&output.stdout), printed(output).map(drop)),
            Err(why) => (Vec::new(), Err(why)),
        }
    }

    /// Begins a session in this database, which ends at its first error.
    pub fn begin(&self) -> Result<Dialogue, String> {
        let mut command = self.route.command();
        let session = Dialogue::start(host_program(), command.args(["--unbuffered", &self.database]))?;
        session.say(self.session());
        Ok(session)
    }

    /// Runs a script to its end, even if statements fail. Returns the messages of those that have failed.
    pub fn run_all(&self, script: &str) -> Result<Vec<String>, String> {
        let mut command = self.route.command();
        command.args(["--force", &self.database]);
        let output = program::feed(&mut command, &|out| write!(out, "{}{script}", self.session()))?;

        let said = String::from_utf8_lossy(&output.stderr);
        let errors = Vec::from_iter(said.lines().filter(|line| line.starts_with("ERROR")).map(String::from));
        // If no statement has failed, the client itself may have.
        if errors.is_empty() { printed(output).map(|_| errors) } else { Ok(errors) }
    }

    /// The statements that begin each session.
    fn session(&self) -> String {
        let version = self.server.version;
        let no_timeouts = if version.is_mariadb {
            "SET max_statement_time = 0;\n"
        } else {
            "SET max_execution_time = 0; /*!80000 SET information_schema_stats_expiry = 0 */;\n"
        };
        // Switch the binary log off, because it would grow by a whole table with each load. Only an administrator may.
        let unlogged = if self.server.is_admin { "SET sql_log_bin = 0;\n" } else { "" };
        format!("{}{NO_LIMITS}{no_timeouts}{unlogged}", version.dump_settings())
    }
}

fn parse_rows(text: &[u8]) -> Vec<Row> {
    text.split_inclusive(|byte| *byte == b'\n').map(|line| parse_row(&line[..line.len() - 1])).collect()
}

/// Returns what the client has printed, unless it has failed.
fn printed(output: Output) -> Result<Vec<u8>, String> {
    if output.status.success() { Ok(output.stdout) } else { Err(program::failure(host_program(), &output)) }
}
