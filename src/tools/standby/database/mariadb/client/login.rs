//! Builds the command that starts the client of MariaDB or MySQL, and logs in.
//!
//! In a container, the user and the password are in the container's own environment variables. Only the names of those variables
//! are passed, so no password appears on a command line. `Client::connect` tries the usual names in turn.

use std::process::Command;

use crate::tools::host::program;
use crate::tools::standby::docker;

/// The options of the command-line client. In binary mode, a dump cannot make the client run a shell command. The `--skip`
/// options overrule `~/.my.cnf`.
const OPTIONS: &[&str] = &[
    "--batch",
    "--quick",
    "--binary-mode",
    "--comments",
    "--skip-column-names",
    "--skip-table",
    "--skip-vertical",
    "--skip-html",
    "--skip-xml",
    "--skip-raw",
    "--skip-binary-as-hex",
    "--skip-show-warnings",
    "--skip-force",
    "--skip-reconnect",
    "--default-character-set=utf8mb4",
    "--max-allowed-packet=1G",
];
/// The script that starts the client in a container. Its first two arguments are the names of the variables with the
/// user and the password. `docker::script` defines the shell function `value`, which prints a variable's value.
const LOGIN_IN_CONTAINER: &str = r#"user=$(value "$1") password=$(value "$2"); shift 2
client=$(command -v mariadb || command -v mysql) || { echo 'the container has no client' >&2; exit 127; }
MYSQL_PWD=$password exec "$client" --user="${user:-root}" "$@""#;
/// The variables of the official images, in the order in which they are tried. No container sets `PICORED_UNSET`. As
/// the user it stands for root, and as the password for none.
pub const CONTAINER_LOGINS: [LoginVariables; 5] = [
    LoginVariables { user: "PICORED_UNSET", password: "MARIADB_ROOT_PASSWORD" },
    LoginVariables { user: "PICORED_UNSET", password: "MYSQL_ROOT_PASSWORD" },
    LoginVariables { user: "PICORED_UNSET", password: "PICORED_UNSET" },
    LoginVariables { user: "MARIADB_USER", password: "MARIADB_PASSWORD" },
    LoginVariables { user: "MYSQL_USER", password: "MYSQL_PASSWORD" },
];

/// How the client gets to the server.
#[derive(Clone)]
pub enum Route {
    /// On the host, as root, who needs no password or has one in `~/.my.cnf`.
    Host,
    /// With `docker exec` in the container `name`.
    Container { name: String, login: LoginVariables },
}

/// The names of a container's variables that have a user and its password.
#[derive(Clone, Copy)]
pub struct LoginVariables {
    user: &'static str,
    password: &'static str,
}

impl Route {
    /// The command that starts the client.
    pub fn command(&self) -> Command {
        let mut command;
        match self {
            Route::Host => command = program::command(host_program()),
            Route::Container { name, login } => {
                command = docker::script(name, LOGIN_IN_CONTAINER);
                command.args([login.user, login.password]);
            }
        }
        command.args(OPTIONS);
        command
    }
}

/// The name of the client on the host. Before 10.4, MariaDB's client was only called `mysql`.
pub fn host_program() -> &'static str {
    program::either("mariadb", "mysql")
}
