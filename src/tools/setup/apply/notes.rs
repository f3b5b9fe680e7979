//! The files in which a set-up notes what is still to do after the change, so that an interruption loses nothing.
//!
//! `LAST_RUNS` lists the final handler runs for the DNS names that the new configuration no longer has.
//! `UNTESTED_ALERTS` lists the handlers that must send a test alert. The next set-up reads both. When a step has
//! finished, it writes its file again, with only the entries that have failed.
//!
//! This file also sets the flag in the state file that keeps an untested new server out of DNS.

use std::fs::{self, DirBuilder};
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::Path;

use serde::Serialize;

use crate::agent::state::OF_NEWCOMER;
use crate::driver::disk::files;
use crate::encoding::json;
use crate::migrations;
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

    // No other server could test this one's web port. So the flag `is_newcomer` is set in the state file, which keeps
    // the server out of DNS until a peer has reached it. If there is no valid state file, `OF_NEWCOMER` is written: a
    // whole state file with only that flag.
    let path = Path::new(&work.state_file);
    let saved = fs::read_to_string(path).ok().filter(|text| migrations::state(text).is_ok());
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

/// Writes a file that only its owner may read. It renames a new file into place instead of overwriting the old one,
/// because the set-up keeps a hard link to the old one in order to undo the change.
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
