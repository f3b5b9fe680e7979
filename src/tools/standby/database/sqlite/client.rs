//! Runs scripts with the program `sqlite3`.

use std::path::Path;
use std::process::Command;

use crate::tools::host::program;

/// Runs a script with `sqlite3` in the working directory `folder`, and returns what it prints. `options` are further
/// arguments for `sqlite3`.
pub fn run(database: &Path, folder: &Path, options: &[&str], script: &str) -> Result<String, String> {
    let mut sqlite = command(database, folder, options);
    let output = program::feed(&mut sqlite, &|input| input.write_all(script.as_bytes()))?;
    program::result(&sqlite, &output)
}

/// Like [`run`], for a script that reads or writes no other file, so that the working directory does not matter.
pub fn query(database: &Path, options: &[&str], script: &str) -> Result<String, String> {
    run(database, "/".as_ref(), options, script)
}

pub fn command(database: &Path, folder: &Path, options: &[&str]) -> Command {
    let mut sqlite = program::command("sqlite3");
    // Stop at the first error, ignore `~/.sqliterc`, and wait up to 30 s for a lock.
    sqlite.current_dir(folder).args(["-batch", "-bail", "-init", "/dev/null", "-cmd", ".timeout 30000"]);
    // The site's user has written the schema, which must not call the functions of `sqlite3` that write files.
    sqlite.args(["-cmd", "PRAGMA trusted_schema = OFF"]).args(options).arg(database);
    sqlite
}

/// The name under which `sqlite3` opens a backup without making a journal or a WAL beside it.
pub fn immutable(backup: &Path) -> std::path::PathBuf {
    let path = backup.to_string_lossy().replace('%', "%25").replace('?', "%3f").replace('#', "%23");
    format!("file:{path}?immutable=1").into()
}
