//! The daemon's child that writes the history and the public status page, and answers a peer's request for rows.
//!
//! The history is made of *rows*, each with the uptime of one app on one server or of a whole site. Nodes exchange them: a
//! peer sends *hashes* of what it has, and gets the rows that it lacks. The first line of standard input is a [`Pending`],
//! with what the daemon has observed and not written yet. The rest is the peer's rows for `write`, or its hashes for
//! `answer`.

use std::ffi::OsString;
use std::fs;
use std::io::{self, Write};
use std::path::Path;

use crate::driver::children::WRITE;
use crate::driver::disk::paths::{beside, folder, make_folder, remove};
use crate::driver::os::console::{print, print_then};
use crate::encoding::json;
use crate::history::Pending;
use crate::tools::history_files::{Access, IMPORT, error_text, load, replace};
use crate::tools::lookup;
use crate::tools::workers::status_page::publish;

/// Runs `__store history write|answer CONFIG`. Returns the exit code, which is 1 after any failure.
pub fn run(mut args: impl Iterator<Item = OsString>) -> u8 {
    let (job, config) = (args.next().unwrap_or_default(), args.next().unwrap_or_default());
    let input = io::read_to_string(io::stdin()).unwrap_or_default();
    let (first, rest) = input.split_once('\n').unwrap_or_default();
    let Ok(pending) = json::read::<Pending>(first) else { return 1 };

    let config = Path::new(&config);
    let output = if job == WRITE { write(&pending, rest, config) } else { answer(&pending, rest, config) };
    output.map_or_else(|why| print_then(&why, 1), |text| print(&text))
}

/// The rows that a peer with these `hashes` lacks. This writes no file.
///
/// The pending observations are first added in memory, just as the next write will add them, with the TTLs of the
/// sites' DNS records. The peer may not ask again after that write, so it must get the rows in their final form now.
fn answer(pending: &Pending, hashes: &str, config: &Path) -> Result<String, String> {
    let (mut history, _) = load(pending)?;
    history.record(pending, &mut lookup::ttls(config));
    Ok(history.answer(hashes, pending.now))
}

/// Adds the pending observations and a peer's `rows` to the history, and writes the history and the status page.
/// Returns a line with the history's hashes, and a second one that describes a problem or is empty.
fn write(pending: &Pending, rows: &str, config: &Path) -> Result<String, String> {
    let (path, now) = (Path::new(&pending.file), pending.now);
    // A file beside the history may have rows that wait to be imported. `load` merges them, so the file is deleted
    // after the write.
    let has_import_file = beside(path, IMPORT).exists();
    let (mut history, is_damaged) = load(pending)?;
    let (mut problem, kept) = (String::new(), beside(path, "damaged"));
    // The file has lines that cannot be read. The write would lose them, so a copy is kept.
    if is_damaged {
        fs::copy(path, &kept).map_err(|error| error_text(&kept, &error))?;
        problem = format!("the history of uptime was damaged, and is kept as {}", kept.display());
    }

    history.record(pending, &mut lookup::ttls(config));
    history.merge(rows, now);
    make_folder(folder(path)).map_err(|error| error_text(path, &error))?;
    replace(path, Access::Private, |out| write!(out, "{history}"))?;
    if has_import_file {
        let _ = remove(&beside(path, IMPORT));
    }

    let hashes = history.hashes(now);
    if let Some(Err(why)) = pending.page.as_ref().map(|page| publish(page, history, now, config)) {
        problem = format!("cannot write the status page: {why}");
    }
    Ok(format!("{hashes}\n{problem}"))
}
