//! Makes one copy of an app's data, on the standby.
//!
//! The *source*, which is the server that gives the copy, first sends a *manifest* that describes each *entry* (or *part*): a
//! folder or database in the app's setting `copy`. The entries are then copied one by one, and trouble with one stops
//! only that one. What they replace goes into *saves*, folders in this server's *store*. The *record* notes what was loaded.
//!
//! A *failure* means that an entry was not copied. A *lack* is something that this server would miss as the primary although
//! the copy has worked, such as a user. If the process is killed at any point, each database is left with the
//! complete data of either this copy or the previous one.

mod context;
mod deletions;
mod download;
mod dump_saves;
mod file_saves;
mod files;
mod last_dump;
pub mod repair;
mod rows;

use std::fs;
use std::time::Instant;

use super::database::{self, Database};
use super::disk;
use super::link::SshLink;
use super::loss::Served;
use super::protocol::{Manifest, Step};
use super::record::CopyRecord;
use super::site::Say;
use super::store::{NOTICE, SaveKind, SaveStore};
use crate::config::data::Data;
use crate::control::copy::CopyStep;
pub use context::CopyOccasion;
use context::{Context, CopyPart, PartReport};

/// The results of all entries of one copy.
#[derive(Default)]
struct CopyResults<'a> {
    changed: Vec<&'a str>,
    failures: Vec<String>,
    lacks: Vec<String>,
}

/// Makes one copy over this link. Returns what this server would lack as the primary, each with its remedy. It fails if an
/// entry was not copied.
pub fn run(link: &SshLink<'_>, occasion: CopyOccasion, say: Say<'_>) -> Result<Vec<String>, String> {
    let (site, began) = (link.site, Instant::now());
    let role = site.daemon().role()?;
    // The source dumps its databases. `takes_pieces` asks for a file for each table, instead of one for each database.
    let manifest: Manifest = link.ask(Step::Export {
        entries: site.policy.copied().into(),
        term: role.term,
        serial: role.serial,
        asks_standby: occasion == CopyOccasion::FromStandby,
        takes_pieces: true,
    })?;

    let store = SaveStore::of(site);
    let mut context = begin(link, &manifest, occasion, &store, role.term)?;
    let CopyResults { changed, failures, lacks } = copy_parts(&mut context);
    let finished = finish(context);
    // Delete the saves that have expired.
    store.review(site);

    if !changed.is_empty() {
        say(&format!("copied {} from {}", changed.join(", "), link.server));
    } else if failures.is_empty() {
        say(&format!("the data here is up to date with {}", link.server));
    }
    announce_saves(&store, &link.server, say);
    if !failures.is_empty() {
        return Err([failures, lacks].concat().join("; also, "));
    }
    finished?;

    // The data has aged while it was being copied.
    site.daemon().report_copy(manifest.age_secs + began.elapsed().as_secs(), &lacks)?;
    Ok(lacks)
}

/// Tells the operator about the saves of this copy, except for an ordinary one.
fn announce_saves(store: &SaveStore, source: &str, say: Say<'_>) {
    let saves = [SaveKind::LastState, SaveKind::Lasting].map(|kind| store.path(&store.name(kind)));
    for save in saves.iter().filter(|save| save.exists()) {
        say(&format!("saved what that has replaced in {}", save.display()));
        if save.join(NOTICE).exists() {
            say(&format!("{source} lacks some of those writes; read {NOTICE} there"));
        }
    }
}

/// Reads the record, and tells the daemon if new data is about to arrive. `own_term` is the term of the data that this server
/// has had so far, or 0.
fn begin<'a>(
    link: &'a SshLink<'a>,
    manifest: &'a Manifest,
    occasion: CopyOccasion,
    store: &'a SaveStore,
    own_term: u64,
) -> Result<Context<'a>, String> {
    let (site, parts) = (link.site, link.site.parts());
    let (mut record, served) = (CopyRecord::read(site), Served::read(site).version());
    record.parts.retain(|entry, _| parts.iter().any(|(listed, _)| listed == entry));

    // The primary is new if any of our data is from another term. Three places may show that: the record, the daemon,
    // and `served`, which is the last copy that this server gave as the primary. The daemon's term alone is not enough,
    // because it changes at the first attempt to copy, even if that fails and the old data stays.
    let mut terms = record.parts.values().map(|loaded| loaded.term).chain([own_term, served.term]);
    let has_new_primary = terms.any(|term| term > 0 && term != manifest.term);

    // Before any new data arrives, the daemon must have stored its term and serial. Even a copy that breaks off may
    // leave data here that an older primary lacks.
    let has_all_entries = parts.iter().zip(&manifest.parts).all(|((entry, _), state)| {
        record.parts.get(*entry).is_some_and(|loaded| loaded.digest == state.digest)
    });
    let is_new = own_term != manifest.term || !has_all_entries;
    if is_new && let Some(serial) = manifest.serial {
        site.daemon().report_durably(CopyStep::Begin { term: manifest.term, serial })?;
    }

    let new_entries =
        parts.iter().map(|(entry, _)| *entry).filter(|entry| !record.parts.contains_key(*entry)).collect();
    Ok(Context { link, site, manifest, occasion, store, served, has_new_primary, new_entries, record })
}

/// Copies all entries. The databases are loaded last, so that no row refers to a file that is not here yet.
fn copy_parts<'a>(context: &mut Context<'a>) -> CopyResults<'a> {
    let mut results = CopyResults::default();
    let mut fetched: Vec<(CopyPart<'a>, Box<dyn Database>)> = Vec::new();

    for (position, ((entry, data), source)) in
        context.site.parts().into_iter().zip(&context.manifest.parts).enumerate()
    {
        let part = CopyPart { position, entry, source };
        if let Some(why) = &source.trouble {
            results.failures.push(format!("on {}: {why}", context.link.server));
        } else if let Data::Folder(path) = data {
            results.add(entry, files::copy(context, &part, path));
        } else {
            match database::open(data)
                .and_then(|database| last_dump::update(context, &part, &*database).map(|()| database))
            {
                Ok(database) => fetched.push((part, database)),
                Err(why) => results.failures.push(why),
            }
        }
    }
    // All dumps are here, so the source may delete its own.
    let _ = context.link.ask::<bool>(Step::End);

    for (part, database) in fetched {
        results.lacks.extend(rows::version_lack(context, &part, &*database));
        results.add(part.entry, rows::load(context, &part, &*database));
    }
    results
}

/// Removes the dumps of entries that are no longer copied, and writes the record.
fn finish(Context { site, manifest, mut record, .. }: Context<'_>) -> Result<(), String> {
    let kept = Vec::from_iter(record.parts.keys().map(|entry| site.dump_folder(entry)));
    for folder in disk::children(&site.folder().join("dumps")).iter().filter(|folder| !kept.contains(folder))
    {
        let _ = fs::remove_dir_all(folder);
    }

    let mut terms = record.parts.values().map(|loaded| loaded.term);
    // Once every entry is from the source's term, the notes from this server's own time as the primary are obsolete.
    if terms.len() == manifest.parts.len() && terms.all(|term| term == manifest.term) {
        Served::remove(site);
        // picored 0.9 stores the term and the boot ID once for all entries. Keep them right, in case it reads this
        // record.
        record.term = manifest.term;
        record.boot.clone_from(&manifest.boot);
    }
    record.write(site)
}

impl<'a> CopyResults<'a> {
    fn add(&mut self, entry: &'a str, result: Result<PartReport, String>) {
        match result {
            Ok(PartReport { has_changed, lacks }) => {
                if has_changed {
                    self.changed.push(entry);
                }
                self.lacks.extend(lacks);
            }
            Err(why) => self.failures.push(why),
        }
    }
}
