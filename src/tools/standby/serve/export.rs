//! Prepares one copy for a standby: dumps the databases, describes the folders, and has the daemon number the copy.
//!
//! The result is a *manifest*, with a description of each *entry*, which is a folder or database in the app's setting `copy`. The
//! dumps stay in a folder for that standby until it has fetched them.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use crate::config::data::Data;
use crate::control::Member;
use crate::control::copy::{CopyStep, Exported};
use crate::tools::standby::database::dump::Piece;
use crate::tools::standby::disk::{self, Scratch};
use crate::tools::standby::folder::listing::LISTING;
use crate::tools::standby::folder::survey::Folder;
use crate::tools::standby::protocol::Manifest;
use crate::tools::standby::rules::DataVersion;
use crate::tools::standby::site::StandbyApp;
use crate::tools::standby::state::DataState;
use crate::tools::standby::store::SaveStore;
use crate::tools::standby::{database, jobs, loss};
use crate::wire::base64;

/// Dumps the databases and describes all entries for the standby `node`.
///
/// `standby` has the term and serial of that standby's data, which the primary needs to number the copy. It is `None`
/// if this server is itself a standby, and is asked because the primary is dead.
pub fn run(
    site: &StandbyApp<'_>,
    node: &str,
    standby: Option<DataVersion>,
    known: &BTreeMap<String, Vec<Piece>>,
) -> Result<Manifest, String> {
    let members = site.daemon().members()?;
    if members.iter().all(|member| member.name != node) {
        return Err("the standby is no member here".into());
    }
    let (role, store) = (site.daemon().role()?, SaveStore::of(site));
    remove_dumps_of_former_members(site, &members);

    // Export each entry. One that fails gets a description with only its `trouble`, and does not stop the others.
    let dumps = Scratch::new(dumps_for(site, node))?;
    let export = |position: usize, entry: &str| {
        let folder = dumps.0.join(position.to_string());
        let known = known.get(entry).map_or(&[][..], Vec::as_slice);
        export_part(site, entry, &folder, &store, known).unwrap_or_else(|why| {
            let _ = fs::remove_dir_all(&folder);
            DataState { trouble: Some(why), ..DataState::default() }
        })
    };
    let mut parts =
        Vec::from_iter(site.parts().iter().enumerate().map(|(position, (entry, _))| export(position, entry)));
    for entry in site.found_databases(&parts) {
        parts.push(export(parts.len(), &entry));
    }

    // The copy is numbered only after the dumps are made. So any snapshot of this server that has the new serial also
    // has all the data in the dumps. In the other order, a server that is restored from a snapshot could seem as new as
    // the standby, and yet lack writes.
    let (term, serial, age_secs) = match standby {
        Some(standby) => {
            let DataVersion { term, serial } = number_copy(site, node, standby, role.term, &parts)?;
            jobs::keep_running(site);
            (term, Some(serial), 0)
        }
        None => (role.term, None, role.age_secs.ok_or("there is no copy here")?),
    };
    let boot = fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default().trim().into();

    // Dropping `dumps` would delete the folder. It must stay until the standby has fetched it, and sends `Step::End`.
    core::mem::forget(dumps);
    Ok(Manifest { term, serial, boot, age_secs, parts })
}

/// Lists a folder again for the standby `node`, and returns the listing's digest.
pub fn list_again(
    site: &StandbyApp<'_>,
    node: &str,
    position: usize,
    databases: &[String],
) -> Result<String, String> {
    let Some(&(_, Data::Folder(path))) = site.parts().get(position) else {
        return Err("\"copy\" has no such folder".into());
    };
    let listing = dumps_for(site, node).join(position.to_string()).join(LISTING);
    Ok(Folder::open(site, path)?.without(databases)?.inspect(&listing)?.listing)
}

fn remove_dumps_of_former_members(site: &StandbyApp<'_>, members: &[Member]) {
    let kept = Vec::from_iter(members.iter().map(|member| dumps_for(site, &member.name)));
    for folder in disk::children(&site.folder().join("out")).iter().filter(|folder| !kept.contains(folder)) {
        let _ = fs::remove_dir_all(folder);
    }
}

/// Describes an entry, and puts a database's dump or a folder's listing into `folder`.
fn export_part(
    site: &StandbyApp<'_>,
    entry: &str,
    folder: &Path,
    store: &SaveStore,
    known: &[Piece],
) -> Result<DataState, String> {
    let data = Data::parse(entry).ok_or_else(|| format!("{entry} is no entry"))?;
    if let Data::Folder(path) = data {
        fs::create_dir_all(folder).map_err(disk::error(folder))?;
        return Folder::open(site, path)?.describe(&folder.join(LISTING));
    }
    let database = site.database(data).map_err(|why| format!("{entry}: {why}"))?;
    let dump = database::export(&*database, folder, known, &|path, bytes| store.make_room(path, bytes))?;
    database::describe(&*database, &dump)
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
