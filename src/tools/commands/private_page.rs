//! `picored uptime --page`, for `etc/status/write-status`: writes the data of a status page that is meant for the operator
//! only. Unlike the public page, it has the names of all apps and servers, and the replies to `status` and `why`.

use core::time::Duration;
use std::fs;
use std::io::Write;
use std::path::Path;

use serde::Serialize;
use serde_json::value::RawValue;

use super::uptime;
use crate::control::{Request, Status};
use crate::driver::disk::paths::{HISTORY, beside};
use crate::driver::os::{clock, exit};
use crate::encoding::hash::Fnv;
use crate::encoding::json;
use crate::history::archive::page::PageData;
use crate::tools::client::{Failure, reply_to};
use crate::tools::history_files::{self, Access, IMPORT};
use crate::tools::roster;
use crate::tools::workers::status_page::{assets, removed};

/// An unchanged page is written again after this time, to show that it is current.
const PAGE_AGE_MAX: Duration = Duration::from_mins(10);

/// The content of `status.json`.
#[derive(Serialize)]
struct PrivatePage<'a> {
    /// The hash of all that the page shows. It must be the first field, because `write-status` and [`is_current`] look
    /// there.
    hash: u32,
    #[serde(flatten)]
    daemon: DaemonState,
    /// The uptime history, in the same form as on the public page.
    #[serde(flatten)]
    shared: PageData<'a>,
}

/// What the daemon says now. `code` and `problems` are from its reply to `status`, and `why` is its whole reply to
/// `why`.
#[derive(Serialize)]
#[serde(tag = "daemon", rename_all = "lowercase")]
enum DaemonState {
    Running { node: String, code: u8, problems: Vec<String>, why: Box<RawValue> },
    Stopped,
}

/// Brings the page in `folder` up to date: its static files, and its data in `status.json`.
pub fn write(socket: &Path, config: &Path, folder: &Path) -> Result<u8, Failure> {
    assets::update(folder).map_err(Failure::system)?;

    // The part of the uptime history that the daemon has not written yet, with the path of the history's file.
    let pending = uptime::pending(socket, config)?;
    import_old_rows(folder, Path::new(&pending.file)).map_err(Failure::system)?;
    let mut history = history_files::read(&pending).map_err(Failure::system)?;
    let daemon = ask_daemon(socket).unwrap_or(DaemonState::Stopped);

    // Hide the apps and servers that the configuration no longer has. With `--socket`, the configuration may belong to
    // another daemon. So it is used only if its history file is the one that the daemon has named.
    if let Ok((config, _)) = roster::load(config)
        && beside(Path::new(&*config.state), HISTORY) == Path::new(&pending.file)
    {
        removed::hide(&config, &mut history);
    }

    let hash = Fnv::start()
        .write(json::text(&daemon).as_bytes())
        .write(history.hashes(pending.now).as_bytes())
        .hash();
    let path = folder.join("status.json");
    if !is_current(&path, hash) {
        let shared = PageData::new(&history, pending.now, clock::unix_now().as_secs());
        history_files::write_page_data(&path, &PrivatePage { hash, daemon, shared })
            .map_err(Failure::system)?;
    }
    Ok(exit::DONE)
}

/// Passes the uptime history of a page of version 0.2 or 0.3 on to the daemon. `write-status` has converted it into
/// `.status.import` in the page's folder. This moves it next to `history_file`, where the daemon looks for rows to
/// import.
fn import_old_rows(folder: &Path, history_file: &Path) -> Result<(), String> {
    let converted = folder.join(".status.import");
    if let Ok(rows) = fs::read(&converted) {
        history_files::replace(&beside(history_file, IMPORT), Access::Private, |out| out.write_all(&rows))?;
        let _ = fs::remove_file(converted);
    }
    Ok(())
}

fn ask_daemon(socket: &Path) -> Result<DaemonState, Failure> {
    let Status { node, code, problems, .. } =
        reply_to(socket, &Request::Status { verbose: false })?.parse()?;
    let why = reply_to(socket, &Request::Why { app: None })?.parse()?;
    Ok(DaemonState::Running { node, code, problems, why })
}

/// Whether the file at `path` has this hash, and is younger than [`PAGE_AGE_MAX`].
fn is_current(path: &Path, hash: u32) -> bool {
    let Ok(modified) = path.metadata().and_then(|metadata| metadata.modified()) else { return false };
    modified.elapsed().is_ok_and(|age| age < PAGE_AGE_MAX)
        && history_files::head(path).starts_with(&format!("{{\"hash\":{hash},"))
}
