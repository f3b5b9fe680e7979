//! Runs the client of MariaDB or MySQL, on the host or in a container, and reads what it prints.

use std::io::{BufRead, Write};
use std::path::PathBuf;
use std::process::{Command, Output};

use serde::{Deserialize, Serialize};

use crate::config::data::DatabaseName;
use crate::tools::host::program::{self, Input};
use crate::tools::standby::{crypto, docker};

/// The options of the command-line client. In binary mode, a dump cannot make the client run a shell command. The `--skip`
/// options overrule `~/.my.cnf`.
const OPTIONS: [&str; 12] = [
    "--batch",
    "--quick",
    "--binary-mode",
    "--comments",
    "--skip-column-names",
    "--skip-table",
    "--skip-vertical",
    "--skip-raw",
    "--skip-force",
    "--skip-reconnect",
    "--default-character-set=utf8mb4",
    "--max-allowed-packet=1G",
];
/// The script that starts the client in a container. Its first two arguments are the names of the variables with the user and
/// the password.
const LOGIN_IN_CONTAINER: &str = r#"user=$(value "$1") password=$(value "$2"); shift 2
client=$(command -v mariadb || command -v mysql) || { echo 'the container has no client' >&2; exit 127; }
MYSQL_PWD=$password exec "$client" --user="${user:-root}" "$@""#;
/// The variables of the official images, in the order in which they are tried. An unset one means root, or no password.
const CONTAINER_LOGINS: [LoginVariables; 5] = [
    LoginVariables { user: "PICORED_UNSET", password: "MARIADB_ROOT_PASSWORD" },
    LoginVariables { user: "PICORED_UNSET", password: "MYSQL_ROOT_PASSWORD" },
    LoginVariables { user: "PICORED_UNSET", password: "PICORED_UNSET" },
    LoginVariables { user: "MARIADB_USER", password: "MARIADB_PASSWORD" },
    LoginVariables { user: "MYSQL_USER", password: "MYSQL_PASSWORD" },
];
const SERVER_FACTS: &str = "SELECT VERSION(), @@datadir, @@log_bin, @@read_only, @@max_allowed_packet,
    EXISTS (SELECT 1 FROM information_schema.user_privileges WHERE privilege_type = 'SUPER');";
/// The session's settings for a dump and a load. With them, each value that a server has stored can be stored again, and
/// means the same.
pub const DUMP_SETTINGS: &str = "SET NAMES utf8mb4;
SET time_zone = '+00:00', foreign_key_checks = 0, sql_mode = 'NO_AUTO_VALUE_ON_ZERO,ALLOW_INVALID_DATES,NO_ENGINE_SUBSTITUTION';
";
/// The settings that keep the server's and the client's own defaults from cutting a result short.
const NO_LIMITS: &str = "SET sql_select_limit = 18446744073709551615, sql_safe_updates = 0, sql_big_selects = 1, \
    sql_quote_show_create = 1, autocommit = 1, net_write_timeout = 3600;\n";

pub struct Client {
    pub database: String,
    pub server: ServerFacts,
    route: Route,
}

/// How the client gets to the server.
#[derive(Clone)]
enum Route {
    /// On the host, as root, who needs no password or has one in `~/.my.cnf`.
    Host,
    Container {
        name: String,
        login: LoginVariables,
    },
}

/// The names of a container's variables that have a user and its password.
#[derive(Clone, Copy)]
struct LoginVariables {
    user: &'static str,
    password: &'static str,
}

#[derive(Default)]
pub struct ServerFacts {
    pub version: Version,
    pub data_folder: PathBuf,
    pub has_binary_log: bool,
    pub is_read_only: bool,
    pub packet_bytes_max: u64,
    /// Set if picored's account has the privilege `SUPER`. The site's own user usually lacks it.
    pub is_admin: bool,
}

#[derive(Clone, Copy, Default, Serialize, Deserialize)]
pub struct Version {
    pub is_mariadb: bool,
    pub major: u32,
    pub minor: u32,
}

/// The values of one row of a result. A null is the text `NULL`.
pub type Row = Vec<String>;

impl Client {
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

    fn by_route(database: &str, route: Route) -> Result<Self, String> {
        let mut client = Self { database: database.into(), server: ServerFacts::default(), route };
        let output = program::feed(&mut client.command(), &|out| out.write_all(SERVER_FACTS.as_bytes()))?;
        let row = parse_row(client.check(output)?.trim_ascii_end());
        let [version, data_folder, log_bin, read_only, packet, is_admin] = &row[..] else {
            return Err("the database server does not tell its settings".into());
        };

        let mut numbers = version.split('.').map(|number| number.parse().unwrap_or_default());
        let (major, minor) = (numbers.next().unwrap_or_default(), numbers.next().unwrap_or_default());
        client.server = ServerFacts {
            version: Version { is_mariadb: version.contains("MariaDB"), major, minor },
            data_folder: data_folder.into(),
            has_binary_log: is_on(log_bin),
            is_read_only: is_on(read_only),
            packet_bytes_max: packet.parse().unwrap_or_default(),
            is_admin: is_on(is_admin),
        };
        Ok(client)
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

    /// Runs statements in no database, and returns the rows.
    pub fn query_server(&self, statements: &str) -> Result<Vec<Row>, String> {
        let output =
            program::feed(&mut self.command(), &|out| writeln!(out, "{}{statements};", self.session()))?;
        Ok(self
            .check(output)?
            .split_inclusive(|byte| *byte == b'\n')
            .map(|line| parse_row(&line[..line.len() - 1]))
            .collect())
    }

    pub fn query(&self, statements: &str) -> Result<Vec<Row>, String> {
        self.query_server(&format!("USE {};\n{statements}", identifier(&self.database)))
    }

    /// Runs the queries in one session, and returns the rows of each.
    pub fn query_each(&self, queries: &[String]) -> Result<Vec<Vec<Row>>, String> {
        let separator = crypto::random_word()?;
        let script =
            String::from_iter(queries.iter().map(|query| format!("{query};\nSELECT '{separator}';\n")));
        let rows = self.query(&format!("{script}DO 0"))?;
        Ok(rows.split(|row| row[..] == [&*separator]).take(queries.len()).map(<[Row]>::to_vec).collect())
    }

    /// Runs a script up to its first error.
    pub fn run(&self, script: Input<'_>) -> Result<(), String> {
        self.stream(script, &mut |printed| {
            std::io::copy(printed, &mut std::io::sink()).map(drop).map_err(|error| error.to_string())
        })
    }

    /// Runs a script up to its first error, and passes the rows to `read` as they come.
    pub fn stream(
        &self,
        script: Input<'_>,
        read: &mut dyn FnMut(&mut dyn BufRead) -> Result<(), String>,
    ) -> Result<(), String> {
        let mut command = self.command();
        let input = |out: &mut dyn Write| out.write_all(self.session().as_bytes()).and_then(|()| script(out));
        self.check(program::stream(command.arg(&self.database), &input, read)?).map(drop)
    }

    /// Runs a script to its end, whatever fails. Returns the errors.
    pub fn run_all(&self, script: &str) -> Result<Vec<String>, String> {
        let mut command = self.command();
        command.args(["--force", &self.database]);
        let output = program::feed(&mut command, &|out| write!(out, "{}{script}", self.session()))?;

        let said = String::from_utf8_lossy(&output.stderr);
        let errors = Vec::from_iter(said.lines().filter(|line| line.starts_with("ERROR")).map(String::from));
        if errors.is_empty() { self.check(output).map(|_| errors) } else { Ok(errors) }
    }

    /// The statements that begin each session.
    fn session(&self) -> String {
        let version = self.server.version;
        let own = if version.is_mariadb {
            "SET max_statement_time = 0;\n"
        } else {
            "SET max_execution_time = 0; /*!80000 SET information_schema_stats_expiry = 0 */;\n"
        };
        // The binary log would grow by a whole table with each load.
        let unlogged = if self.server.is_admin { "SET sql_log_bin = 0;\n" } else { "" };
        format!("{}{NO_LIMITS}{own}{unlogged}", version.dump_settings())
    }

    fn command(&self) -> Command {
        let mut command;
        match &self.route {
            Route::Host => command = program::command(host_program()),
            Route::Container { name, login } => {
                command = docker::script(name, LOGIN_IN_CONTAINER);
                command.args([login.user, login.password]);
            }
        }
        command.args(OPTIONS);
        command
    }

    /// Returns what the client has printed, unless it has failed.
    fn check(&self, output: Output) -> Result<Vec<u8>, String> {
        if output.status.success() {
            Ok(output.stdout)
        } else {
            Err(program::failure(host_program(), &output))
        }
    }
}

impl Version {
    pub fn is_mariadb_from(self, major: u32, minor: u32) -> bool {
        self.is_mariadb && (self.major, self.minor) >= (major, minor)
    }

    /// [`DUMP_SETTINGS`], and those that only this version has.
    pub fn dump_settings(self) -> String {
        let mut settings = String::from(DUMP_SETTINGS);
        if self.is_mariadb_from(10, 3) {
            settings += "SET check_constraint_checks = 0, system_versioning_alter_history = KEEP;\n";
        }
        if self.is_mariadb_from(10, 11) {
            settings += "SET system_versioning_insert_history = 1;\n";
        }
        settings
    }

    pub fn name(self) -> String {
        format!("{} {}.{}", if self.is_mariadb { "MariaDB" } else { "MySQL" }, self.major, self.minor)
    }
}

pub fn identifier(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

pub fn literal(text: &str) -> String {
    format!("'{}'", text.replace('\\', "\\\\").replace('\'', "''"))
}

/// Splits a line that the client has printed. The client separates values with tabs, and writes `\0`, `\t`, `\n` and `\\` for
/// those bytes.
fn parse_row(line: &[u8]) -> Row {
    line.split(|byte| *byte == b'\t').map(unescape).collect()
}

fn unescape(field: &[u8]) -> String {
    let (mut value, mut bytes) = (Vec::new(), field.iter().copied());
    while let Some(byte) = bytes.next() {
        if byte != b'\\' {
            value.push(byte);
            continue;
        }
        value.push(match bytes.next() {
            Some(b'0') => 0,
            Some(b't') => b'\t',
            Some(b'n') => b'\n',
            _ => b'\\',
        });
    }
    String::from_utf8_lossy(&value).into()
}

fn is_on(value: &str) -> bool {
    !matches!(value, "0" | "OFF")
}

/// The name of the client on the host. Before 10.4, MariaDB's client was only called `mysql`.
fn host_program() -> &'static str {
    program::either("mariadb", "mysql")
}
