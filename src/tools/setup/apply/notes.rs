//! The files in which a set-up notes what is still to do after the change, so that an interruption loses nothing.
//!
//! One lists the handler runs for the DNS names that have left the file, and another the test alerts. The next set-up's
//! survey finds them. A step that has finished writes its note again, with only what has failed.

use std::fs::{self, DirBuilder};
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::Path;

use serde::Serialize;

use crate::agent::state::{OF_NEWCOMER, Saved};
use crate::driver::disk::files;
use crate::encoding::json;
use crate::tools::host::file::{Access, Owner, Replacement};
use crate::tools::setup::facts::{LAST_RUNS, UNTESTED_ALERTS};
use crate::tools::setup::plan::json_edit::with_member;
use crate::tools::setup::plan::work::Work;
use crate::tools::setup::survey::read_text;

/// Stores what is left to do after the change, so that the next run can finish an interrupted one. Call it before the
/// change.
pub fn note(work: &Work) -> Result<(), String> {
    write_note(LAST_RUNS, &work.last_runs)?;
    write_note(UNTESTED_ALERTS, &work.untested_alerts)?;
    if !work.awaits_admission {
        return Ok(());
    }

    // No other server could test this one's web port. The flag in the state file keeps it out of DNS until a peer has
    // reached it. `OF_NEWCOMER` is a whole state file with that flag.
    let path = Path::new(&work.state_file);
    let saved = fs::read_to_string(path).ok().filter(|text| Saved::parse(text).is_ok());
    let text = saved.map_or(OF_NEWCOMER.into(), |text| with_member(&text, "is_newcomer", "true"));
    write_private(path, &text, path.parent().map_or(Owner::ThisProcess, owner_of))
}

/// Writes `entries` to `path` as JSON, or removes the file if there are none.
pub fn write_note(path: &str, entries: &[impl Serialize]) -> Result<(), String> {
    if entries.is_empty() {
        let _ = fs::remove_file(path);
        return Ok(());
    }
    let text = json::text(&entries);
    if read_text(path.as_ref()).as_ref() == Ok(&text) {
        Ok(())
    } else {
        write_private(path.as_ref(), &text, Owner::ThisProcess)
    }
}

/// Writes a private file. It replaces the file instead of overwriting it, because the undo keeps a link to the old one.
pub fn write_private(path: &Path, text: &str, owner: Owner) -> Result<(), String> {
    let created = DirBuilder::new().recursive(true).mode(0o700).create(path.parent().unwrap_or(path));
    let written =
        created.and_then(|()| Replacement::of(path, Access::Private).owned_by(owner).write(text.as_bytes()));
    written.map_err(|error| format!("cannot write {}: {}", path.display(), files::reason(&error)))
}

/// The owner of a folder, or this process's user if the folder is missing.
pub fn owner_of(folder: &Path) -> Owner {
    fs::metadata(folder)
        .map_or(Owner::ThisProcess, |found| Owner::Given { uid: found.uid(), gid: found.gid() })
}
