//! Reads and writes the files of the history and of the status page.

use std::fs::{self, File, OpenOptions, Permissions};
use std::io::{self, BufRead, BufReader, BufWriter, Write};
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::Path;

use serde::Serialize;

use crate::driver::disk::files;
use crate::driver::disk::paths::{beside, give_to_owner, remove, temp_path};
use crate::history::Pending;
use crate::history::archive::History;
use crate::history::row::Row;

/// The suffix of a file whose rows the next write takes over.
pub const IMPORT: &str = "import";

#[derive(Clone, Copy, PartialEq)]
pub enum Access {
    Private,
    /// The web server may read the file.
    Public,
}

/// The file with all that is pending.
pub fn read(pending: &Pending) -> Result<History, String> {
    let (mut history, _) = load(pending)?;
    history.record(pending, &mut |_| 0);
    Ok(history)
}

/// Also returns whether the file has lines that cannot be read.
pub fn load(pending: &Pending) -> Result<(History, bool), String> {
    let (path, mut history, mut is_damaged) = (Path::new(&pending.file), History::default(), false);
    if path.try_exists().map_err(|error| error_text(path, &error))? {
        let mut file = BufReader::new(File::open(path).map_err(|error| error_text(path, &error))?);
        let mut bytes = Vec::new();
        while file.read_until(b'\n', &mut bytes).map_err(|error| error_text(path, &error))? > 0 {
            let line = str::from_utf8(&bytes).unwrap_or_default();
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

/// The first bytes of a file, or none.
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

/// Replaces a file atomically.
pub fn replace(
    path: &Path,
    access: Access,
    fill: impl FnOnce(&mut BufWriter<File>) -> io::Result<()>,
) -> Result<(), String> {
    let draft = temp_path(path);
    let written = create_draft(&draft, path, access).and_then(|mut out| {
        fill(&mut out)?;
        out.flush()?;
        // The public files need not survive a power cut, because they are made from the private ones.
        if access == Access::Private {
            out.get_ref().sync_all()?;
        }
        fs::rename(&draft, path)
    });

    if written.is_err() {
        let _ = remove(&draft);
    }
    written.map_err(|error| error_text(path, &error))
}

fn create_draft(draft: &Path, path: &Path, access: Access) -> io::Result<BufWriter<File>> {
    remove(draft)?;
    let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(draft)?;
    give_to_owner(&file, path);
    file.set_permissions(Permissions::from_mode(if access == Access::Public { 0o644 } else { 0o600 }))?;
    Ok(BufWriter::new(file))
}

pub fn error_text(path: &Path, error: &io::Error) -> String {
    format!("{}: {}", path.display(), files::reason(error))
}
