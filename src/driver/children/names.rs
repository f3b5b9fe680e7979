//! The names of picored's internal commands, with which the daemon starts its children.
//!
//! `command.rs` builds these command lines, and `tools/workers/` reads them. Operators never type them.

/// The internal command that executes a program: `__exec [--check] [--user NAME] -- PROGRAM [ARGUMENT…]`.
pub const EXEC: &str = "__exec";
/// The internal command that resolves a host name: `__resolve HOST`.
pub const RESOLVE: &str = "__resolve";
/// The internal command that compares DNS with the published sets: `__audit CONFIG`.
pub const AUDIT: &str = "__audit";
/// The internal command that starts, ends or tests the proxying of visitors to another server: `__hand-over STEP CONFIG`.
pub const HAND_OVER: &str = "__hand-over";
/// The internal command that follows a changing address, or updates the web server's files: `__upkeep STEP CONFIG`.
pub const UPKEEP: &str = "__upkeep";
/// The internal command that copies a primary's data: `__copy STEP CONFIG`.
pub const COPY: &str = "__copy";

/// The internal command that parses a file at start-up: `__parse config FILE`, or `__parse state LENGTH` with the text on
/// stdin.
pub const PARSE: &str = "__parse";
/// The subcommand of [`PARSE`] for the configuration.
pub const CONFIG: &str = "config";
/// The subcommand of [`PARSE`] for the state file.
pub const STATE: &str = "state";

/// The internal command for file I/O. Subcommands such as [`READ`] handle the other files.
///
/// `__store DAEMON LENGTH UNREAD PATH` writes the state from stdin. `DAEMON` is the daemon's process id, and `LENGTH` the
/// size of the state. `UNREAD` says that the old file could not be read, so it must be set aside and not overwritten.
pub const STORE: &str = "__store";
/// `__store read FILE OPEN_LOG PROGRAM BUILD` loads the configuration `FILE` for a reload. `OPEN_LOG` is the log file
/// in use. `PROGRAM` is the path through which the child was started, and `BUILD` identifies the daemon's build.
///
/// If `PROGRAM` is still that build, the child prints the parsed configuration, in a form that only the same build can
/// read. Otherwise it prints nothing.
pub const READ: &str = "read";
/// `__store try log|state FILE` opens the file, to find out whether its disk hangs.
pub const TRY: &str = "try";
/// `__store secrets FILE` reads a handler's secrets, and prints the file's text or the error, packed.
pub const SECRETS: &str = "secrets";
/// `__store keys FILE` replaces the key file. Stdin has the new keys, a NUL, and the keys expected in the file.
pub const KEYS: &str = "keys";
/// `__store history write CONFIG` updates the file with the history of uptime.
pub const WRITE: &str = "write";
