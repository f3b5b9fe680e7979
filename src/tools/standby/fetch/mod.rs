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
mod listings;
pub mod repair;
mod rows;

use std::fs;
use std::time::Instant;

use super::database::Database;
use super::disk;
use super::link::SshLink;
use super::loss::Served;
use super::protocol::{Manifest, Step};
use super::record::CopyRecord;
use super::site::{Say, StandbyApp};
use super::store::{NOTICE, SaveKind, SaveStore};
use crate::config::data::Data;
use crate::control::Role;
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
    note_service(site, &role)?;
    let record = CopyRecord::read(site)?;
    let proved = |(entry, loaded): (&String, _)| {
        (entry.clone(), last_dump::proved_pieces(&site.dump_folder(entry), loaded))
    };
    let offer = link.ask(Step::Offer {
        entries: site.policy.copied().into(),
        term: role.term,
        serial: role.serial,
        asks_standby: occasion == CopyOccasion::FromStandby,
        known: record.parts.iter().map(proved).collect(),
    });
    let manifest: Manifest = offer.map_err(|why| site.version_gap(&link.server).unwrap_or(why))?;

    let found = site.found_databases(&manifest.parts);
    let entries = Vec::from_iter(
        site.parts().into_iter().map(|(entry, _)| entry).chain(found.iter().map(String::as_str)),
    );
    let store = SaveStore::of(site);
    let mut context = begin(link, &manifest, &entries, occasion, &store, role.term)?;
    let CopyResults { changed, failures, lacks } = copy_parts(&mut context, &entries);
    let lacks = [context.record.flaws(site), lacks].concat();
    let finished = finish(context);
    // Delete the saves that have expired.
    store.review(site);

    let copied = if occasion == CopyOccasion::SetUp && failures.is_empty() { &entries } else { &changed };
    if !copied.is_empty() {
        say(&format!("copied {} from {}", copied.join(", "), link.server));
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
    if !site.daemon().role()?.has_served {
        CopyRecord::update(site, |record| record.service = None)?;
    }
    Ok(lacks)
}

/// Records that this standby has served, if it has. The daemon would forget that at a restart.
pub fn note_service(site: &StandbyApp<'_>, role: &Role) -> Result<(), String> {
    if !role.has_served {
        return Ok(());
    }
    CopyRecord::update(site, |record| _ = record.service.get_or_insert_default())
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
    entries: &[&'a str],
    occasion: CopyOccasion,
    store: &'a SaveStore,
    own_term: u64,
) -> Result<Context<'a>, String> {
    let site = link.site;
    let (mut record, served) = (CopyRecord::read(site)?, Served::read(site)?.version());
    record.parts.retain(|entry, _| entries.contains(&entry.as_str()));

    // The primary is new if any of our data is from another term. Three places may show that: the record, the daemon,
    // and `served`, which is the last copy that this server gave as the primary. The daemon's term alone is not enough,
    // because it changes at the first attempt to copy, even if that fails and the old data stays.
    let mut terms = record.parts.values().map(|loaded| loaded.term).chain([own_term, served.term]);
    let has_new_primary = terms.any(|term| term > 0 && term != manifest.term);

    // Before any new data arrives, the daemon must have stored its term and serial. Even a copy that breaks off may
    // leave data here that an older primary lacks.
    let has_all_entries = entries.iter().zip(&manifest.parts).all(|(entry, state)| {
        record
            .parts
            .get(*entry)
            .is_some_and(|loaded| loaded.digest == state.digest && loaded.listings[0] == state.listing)
    });
    let is_new = own_term != manifest.term || !has_all_entries;
    if is_new && let Some(serial) = manifest.serial {
        site.daemon().report_durably(CopyStep::Begin { term: manifest.term, serial })?;
    }

    let new_entries = entries.iter().copied().filter(|entry| !record.parts.contains_key(*entry)).collect();
    Ok(Context { link, site, manifest, occasion, store, served, has_new_primary, new_entries, record })
}

/// Copies all entries. The databases are loaded last, so that no row refers to a file that is not here yet.
fn copy_parts<'a>(context: &mut Context<'a>, entries: &[&'a str]) -> CopyResults<'a> {
    let mut results = CopyResults::default();
    let mut fetched: Vec<(CopyPart<'a>, Box<dyn Database>)> = Vec::new();
    let listed_count = context.site.parts().len();

    for (position, (&entry, source)) in entries.iter().zip(&context.manifest.parts).enumerate() {
        let part = CopyPart { position, is_found: position >= listed_count, entry, source };
        let Some(data) = Data::parse(entry) else { continue };
        if let Some(why) = &source.trouble {
            results.failures.push(format!("on {}: {why}", context.link.server));
        } else if let Data::Folder(path) = data {
            results.add(entry, files::copy(context, &part, path));
        } else {
            match open_database(context.site, &part, data)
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

/// Opens an entry's database. The source chooses the path of one that it has found, which must not lead out of the folders here.
fn open_database(
    site: &StandbyApp<'_>,
    part: &CopyPart<'_>,
    data: Data<'_>,
) -> Result<Box<dyn Database>, String> {
    if let (Data::Sqlite(path), true) = (data, part.is_found) {
        let real = disk::resolve(path)?;
        let contains_it = |(_, data): &(&str, Data<'_>)| matches!(data, Data::Folder(folder) if disk::resolve(folder).is_ok_and(|folder| real.starts_with(folder)));
        if !site.parts().iter().any(contains_it) {
            return Err(format!("{path} leads out of the copied folders"));
        }
    }
    site.database(data).map_err(|why| format!("{}: {why}", part.entry))
}

/// Removes the dumps of entries that are no longer copied, and writes the record.
fn finish(Context { site, manifest, record, .. }: Context<'_>) -> Result<(), String> {
    let kept = Vec::from_iter(record.parts.keys().map(|entry| site.dump_folder(entry)));
    for folder in disk::children(&site.folder().join("dumps")).iter().filter(|folder| !kept.contains(folder))
    {
        let _ = fs::remove_dir_all(folder);
    }

    let mut terms = record.parts.values().map(|loaded| loaded.term);
    // Once every entry is from the source's term, the notes from this server's own time as the primary are obsolete.
    if terms.len() == manifest.parts.len() && terms.all(|term| term == manifest.term) {
        Served::remove(site);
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
