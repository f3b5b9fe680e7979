//! Reads and writes the files of the history and of the status page.
//!
//! The history's file has a head line, and then one line for each *row*: the uptime of one app on one server, or of a whole
//! site. A [`Pending`] comes from the daemon, and has the file's path and the observations that are not written yet.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, BufWriter, Write};
use std::path::Path;

use serde::Serialize;

use crate::driver::disk::files;
use crate::driver::disk::paths::beside;
use crate::history::Pending;
use crate::history::archive::History;
use crate::history::row::Row;
pub use crate::tools::host::file::Access;
use crate::tools::host::file::{Owner, Replacement};

/// The suffix of a file beside the history's file, with rows to import. They are merged in whenever the history is
/// read, and so become part of it at the next write.
pub const IMPORT: &str = "import";

/// The stored history, together with what the daemon has not written yet.
pub fn read(pending: &Pending) -> Result<History, String> {
    let (mut history, _) = load(pending)?;
    // `record` asks the closure for the DNS TTL of each site. A reader makes no DNS look-ups, so it answers 0.
    history.record(pending, &mut |_| 0);
    Ok(history)
}

/// Reads the file, and merges the rows that wait to be imported. Also returns whether the file has lines that cannot be
/// read.
pub fn load(pending: &Pending) -> Result<(History, bool), String> {
    let (path, mut history, mut is_damaged) = (Path::new(&pending.file), History::default(), false);
    if path.try_exists().map_err(|error| error_text(path, &error))? {
        let mut file = BufReader::new(File::open(path).map_err(|error| error_text(path, &error))?);
        let mut bytes = Vec::new();
        while file.read_until(b'\n', &mut bytes).map_err(|error| error_text(path, &error))? > 0 {
            let line = str::from_utf8(&bytes).unwrap_or_default();
            // A line is either a row, or the head line, which gives an empty history and must come before all rows.
            match (Row::parse(line), History::with_head(line)) {
                (Some(row), _) => history.restore(row),
                (_, Some(empty)) if history.rows.is_empty() => history = empty,
                _ => is_damaged = true,
            }
            bytes.clear();
        }
    }
    if let Ok(rows) = fs::read_to_string(beside(path, IMPORT)) {
        history.merge(&rows, pending.now);
    }
    Ok((history, is_damaged))
}

/// The first bytes of a file. It is empty if the file cannot be read.
pub fn head(path: &Path) -> String {
    String::from_utf8_lossy(&files::head_of(path, 200).unwrap_or_default()).into()
}

/// Writes `status.json`.
pub fn write_page_data(path: &Path, data: &impl Serialize) -> Result<(), String> {
    replace(path, Access::Public, |out| {
        serde_json::to_writer(&mut *out, data)?;
        out.write_all(b"\n")
    })
}

/// Replaces a file in one step, and keeps its owner.
pub fn replace(
    path: &Path,
    access: Access,
    fill: impl FnOnce(&mut BufWriter<File>) -> io::Result<()>,
) -> Result<(), String> {
    let replacement = Replacement::of(path, access).owned_by(Owner::AsBefore);
    replacement.write_with(fill).map_err(|error| error_text(path, &error))
}

/// The message for an I/O error on this file.
pub fn error_text(path: &Path, error: &io::Error) -> String {
    format!("{}: {}", path.display(), files::reason(error))
}
