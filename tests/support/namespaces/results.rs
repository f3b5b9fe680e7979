//! Where tests put their lines of a table.

use std::fs::OpenOptions;
use std::io::Write as _;
use std::{env, thread};

/// Appends a tab-separated line to the file that `variable` names, if it is set. The first column is the test's
/// name, by which the script sorts its table.
pub fn append(variable: &str, columns: &[&str]) {
    let Some(path) = env::var_os(variable) else { return };
    let test = thread::current().name().unwrap_or_default().to_owned();
    let file = OpenOptions::new().create(true).append(true).open(&path);
    let line = format!("{test}\t{}\n", columns.join("\t"));
    let written = file.and_then(|mut file| file.write_all(line.as_bytes()));
    assert!(written.is_ok() || thread::panicking(), "{}: {written:?}", path.display());
}
