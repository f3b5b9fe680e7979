//! Runs scripts with the program `sqlite3`.

use std::path::Path;

use crate::tools::host::program;

/// Runs a script with `sqlite3` in the working directory `folder`, and returns what it prints. `options` are further
/// arguments for `sqlite3`.
pub fn run(database: &Path, folder: &Path, options: &[&str], script: &str) -> Result<String, String> {
    let mut sqlite = program::command("sqlite3");
    // Stop at the first error, ignore `~/.sqliterc`, and wait up to 30 s for a lock.
    sqlite.current_dir(folder).args(["-batch", "-bail", "-init", "/dev/null", "-cmd", ".timeout 30000"]);
    let output =
        program::feed(sqlite.args(options).arg(database), &|input| input.write_all(script.as_bytes()))?;
    program::result(&sqlite, &output)
}

/// Like [`run`], for a script that reads or writes no other file, so that the working directory does not matter.
pub fn query(database: &Path, options: &[&str], script: &str) -> Result<String, String> {
    run(database, "/".as_ref(), options, script)
}
