//! Prepares one copy for a standby: dumps the databases, describes the folders, and has the daemon number the copy.
//!
//! The result is a *manifest*, with a description of each *entry*, which is a folder or database in the app's setting `copy`. The
//! dumps stay in a folder for that standby until it has fetched them. `takes_pieces` is unset for a standby of version 0.9, which
//! needs each dump as one file.

use std::fs;
use std::path::{Path, PathBuf};

use crate::config::data::Data;
use crate::control::Member;
use crate::control::copy::{CopyStep, Exported};
use crate::tools::standby::disk::{self, Scratch};
use crate::tools::standby::folder::survey::Folder;
use crate::tools::standby::protocol::Manifest;
use crate::tools::standby::rules::DataVersion;
use crate::tools::standby::site::StandbyApp;
use crate::tools::standby::state::DataState;
use crate::tools::standby::store::SaveStore;
use crate::tools::standby::{database, loss};
use crate::wire::base64;

/// Dumps the databases and describes all entries for the standby `node`.
///
/// `standby` has the term and serial of that standby's data, which the primary needs to number the copy. It is `None`
/// if this server is itself a standby, and is asked because the primary is dead.
pub fn run(
    site: &StandbyApp<'_>,
    node: &str,
    standby: Option<DataVersion>,
    takes_pieces: bool,
) -> Result<Manifest, String> {
    let members = site.daemon().members()?;
    if members.iter().all(|member| member.name != node) {
        return Err("the standby is no member here".into());
    }
    let (role, store) = (site.daemon().role()?, SaveStore::of(site));
    remove_dumps_of_former_members(site, &members);

    // Export each entry. One that fails gets a description with only its `trouble`, and does not stop the others.
    let dumps = Scratch::new(dumps_for(site, node))?;
    let mut parts = Vec::new();
    for (position, (_, data)) in site.parts().into_iter().enumerate() {
        let folder = dumps.0.join(position.to_string());
        parts.push(export_part(site, data, &folder, &store, takes_pieces).unwrap_or_else(|why| {
            let _ = fs::remove_dir_all(&folder);
            DataState { trouble: Some(why), ..DataState::default() }
        }));
    }

    // The copy is numbered only after the dumps are made. So any snapshot of this server that has the new serial also
    // has all the data in the dumps. In the other order, a server that is restored from a snapshot could seem as new as
    // the standby, and yet lack writes.
    let (term, serial, age_secs) = match standby {
        Some(standby) => {
            let DataVersion { term, serial } = number_copy(site, node, standby, role.term, &parts)?;
            (term, Some(serial), 0)
        }
        None => (role.term, None, role.age_secs.ok_or("there is no copy here")?),
    };
    // Version 0.9 would mistake an entry that cannot be read for an empty one.
    if !takes_pieces && let Some(why) = parts.iter().find_map(|part| part.trouble.clone()) {
        return Err(why);
    }
    let boot = fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default().trim().into();

    // Dropping `dumps` would delete the folder. It must stay until the standby has fetched it, and sends `Step::End`.
    core::mem::forget(dumps);
    Ok(Manifest { term, serial, boot, age_secs, parts, has_pieces: takes_pieces })
}

fn remove_dumps_of_former_members(site: &StandbyApp<'_>, members: &[Member]) {
    let kept = Vec::from_iter(members.iter().map(|member| dumps_for(site, &member.name)));
    for folder in disk::children(&site.folder().join("out")).iter().filter(|folder| !kept.contains(folder)) {
        let _ = fs::remove_dir_all(folder);
    }
}

/// Describes an entry, and puts a database's dump into `folder`.
fn export_part(
    site: &StandbyApp<'_>,
    data: Data<'_>,
    folder: &Path,
    store: &SaveStore,
    takes_pieces: bool,
) -> Result<DataState, String> {
    if let Data::Folder(path) = data {
        return Folder::open(site, path)?.describe();
    }
    let database = database::open(data)?;
    let make_room = |path: &_, bytes| store.make_room(path, bytes);
    let dump = database::export(&*database, folder, &make_room)?;
    let mut state = database::describe(&*database, &dump)?;
    if !takes_pieces {
        state.digest = database::join_for_0_9(&*database, &dump, &make_room)?;
    }
    Ok(state)
}

/// Asks the daemon for the copy's term and serial, and records which data is given. The daemon refuses if this server
/// has lost the data that a standby has.
fn number_copy(
    site: &StandbyApp<'_>,
    node: &str,
    standby: DataVersion,
    own_term: u64,
    parts: &[DataState],
) -> Result<DataVersion, String> {
    let daemon = site.daemon();
    // If the data here was created anew and is mostly gone, tell the daemon first (`Emptied`), so that it can refuse.
    // If it numbers the copy even so, it has accepted the loss. The present data is then recorded as the normal state,
    // and `Intact` withdraws the report.
    let is_lost = loss::is_lost(site, own_term) == Ok(true);
    if is_lost {
        daemon.report(CopyStep::Emptied)?;
    }
    let Exported { term, serial } = daemon.export(node, standby.term, standby.serial)?;
    loss::note(site, DataVersion { term, serial }, parts)?;
    if is_lost {
        daemon.report(CopyStep::Intact)?;
    }
    Ok(DataVersion { term, serial })
}

/// The folder with the dumps that the standby `node` is fetching.
pub fn dumps_for(site: &StandbyApp<'_>, node: &str) -> PathBuf {
    site.folder().join("out").join(base64::encode(node.as_bytes()).replace('/', "_") + "-dumps")
}
