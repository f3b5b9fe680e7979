//! One copy, on the standby. Whenever it is killed, the databases are those of this copy or of the last.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Instant;

use super::kinds::{self, DUMP, State, folder};
use super::link::{Link, Manifest, Step};
use super::record::{self, AFTER_LOSS, BEFORE_REBOOT, Loaded, Record};
use super::site::{Say, Site};
use super::{disk, program};
use crate::config::data::Data;
use crate::control::CopyStep;
use crate::driver::os::clock::unix_now;

/// An unchanged database is loaded again after this time, which undoes what the standby has written itself. One that has
/// lost rows is loaded at once.
const RELOAD_AFTER_SECS: u64 = 24 * 3_600;

#[derive(Clone, Copy, PartialEq)]
pub enum Occasion {
    Routine,
    /// The operator accepts that the data has shrunk.
    Forced,
    /// The last one before a promotion. It loads everything.
    Last,
    /// The same from another standby, because the primary is dead.
    FromStandby,
}

/// An entry of `copy` that differs here.
struct Change<'a> {
    position: usize,
    entry: &'a str,
    data: Data<'a>,
    state: &'a State,
}

struct Fetch<'a> {
    link: &'a Link<'a>,
    site: &'a Site<'a>,
    record: Record,
}

pub fn run(link: &Link<'_>, occasion: Occasion, say: Say<'_>) -> Result<(), String> {
    let (site, began) = (link.site, Instant::now());
    let role = site.daemon().role()?;
    let manifest: Manifest = link.ask(Step::Export {
        entries: site.policy.copied().into(),
        term: role.term,
        serial: role.serial,
        asks_standby: occasion == Occasion::FromStandby,
    })?;

    let mut fetch = Fetch { link, site, record: Record::read(site) };
    let transferred = fetch.plan(&manifest, occasion).and_then(|changes| {
        // From here on, this server may have data that an older primary lacks.
        if let Some(serial) = manifest.serial.filter(|_| !changes.is_empty() || role.term != manifest.term) {
            site.daemon().step(CopyStep::Begin, manifest.term, serial)?;
        }
        fetch.record.write(site)?;
        changes.iter().try_for_each(|change| fetch.transfer(change))?;
        Ok(changes)
    });
    let _ = link.ask::<bool>(Step::End);

    let changes = transferred?;
    changes.iter().try_for_each(|change| fetch.load(change))?;
    let saved = fetch.finish()?;
    site.daemon().step(CopyStep::Done, 0, manifest.age_secs + began.elapsed().as_secs())?;

    let entries = Vec::from_iter(changes.iter().map(|change| change.entry));
    match entries[..] {
        [] => say(&format!("the data here is up to date with {}", link.server)),
        _ => say(&format!("copied {} from {}", entries.join(", "), link.server)),
    }
    if let Some(saved) = saved.filter(|saved| !saved.ends_with(BEFORE_REBOOT)) {
        say(&format!("saved what that has replaced in {}", saved.display()));
    }
    Ok(())
}

/// Completes a load that was killed, and brings back lost rows, for a promotion that cannot make a new copy.
pub fn finish_loads(site: &Site<'_>) -> Result<(), String> {
    let record = Record::read(site);
    for (entry, data) in site.parts() {
        let dump = dump_folder(site, entry);
        let Some(loaded) = record.parts.get(entry).filter(|_| dump.join(DUMP).exists()) else { continue };
        if loaded.digest.is_empty() || kinds::inspect(site, data)?.weight < loaded.weight {
            kinds::load(data, &dump, None)?;
        }
    }
    Ok(())
}

impl<'a> Fetch<'a> {
    /// Finds what differs, and whether it is saved first. It changes no data.
    fn plan(&mut self, manifest: &'a Manifest, occasion: Occasion) -> Result<Vec<Change<'a>>, String> {
        let (parts, record) = (self.site.parts(), &mut self.record);
        if record.term != manifest.term {
            record.parts.clear();
        }
        record.parts.retain(|entry, _| parts.iter().any(|(listed, _)| listed == entry));

        let (follows_reboot, mut has_less) = (record.boot != manifest.boot, false);
        for (&(entry, data), state) in parts.iter().zip(&manifest.parts) {
            let before = record.parts.get(entry).map_or(0, |loaded| loaded.weight);
            has_less |= state.weight < before;
            if occasion != Occasion::Forced && kinds::has_shrunk(data, before, state.weight, follows_reboot) {
                let (app, server) = (self.site.app, &self.link.server);
                return Err(format!(
                    "{entry} on {server} has shrunk by half; if that is intended, run `picored copy {app} --force` on {}",
                    self.site.node()
                ));
            }
        }

        let is_new = record.parts.len() < parts.len();
        if is_new || matches!(occasion, Occasion::Forced | Occasion::FromStandby) {
            record.begin_save("");
        } else if follows_reboot && has_less {
            record.begin_save(AFTER_LOSS);
        } else if follows_reboot && record.saving.is_none() {
            let _ = fs::remove_dir_all(record::save_folder(self.site, BEFORE_REBOOT));
            record.saving = Some(BEFORE_REBOOT.into());
        }
        record.term = manifest.term;
        record.boot.clone_from(&manifest.boot);

        let (mut changes, mut needs) = (Vec::new(), Vec::new());
        for (position, ((entry, data), state)) in parts.into_iter().zip(&manifest.parts).enumerate() {
            let loaded = record.parts.get(entry).cloned().unwrap_or_default();
            let own = kinds::inspect(self.site, data)?;
            let is_expired =
                occasion == Occasion::Last || unix_now().as_secs().abs_diff(loaded.at) > RELOAD_AFTER_SECS;
            let is_intact = loaded.own_digest == own.digest && own.weight >= loaded.weight;
            if loaded.digest == state.digest && is_intact && !is_expired {
                continue;
            }

            needs.extend(kinds::needs(data, state, &own, &self.site.folder(), record.saving.is_some())?);
            changes.push(Change { position, entry, data, state });
        }
        disk::require_room(&needs)?;
        Ok(changes)
    }

    fn transfer(&mut self, change: &Change<'_>) -> Result<(), String> {
        if let Data::Folder(path) = change.data {
            let saved = self.save_path(change.entry);
            return folder::receive(self.site, self.link.rsync(change.position), path, saved.as_deref());
        }

        // The last dump stays, so that rsync sends only the differences.
        let dump = dump_folder(self.site, change.entry);
        fs::create_dir_all(&dump).map_err(disk::error(&dump))?;
        let mut rsync = self.link.rsync(change.position);
        program::run(
            rsync.args(["--ignore-times", "--temp-dir"]).arg(self.link.scratch()).arg(dump.join(DUMP)),
        )?;

        if kinds::digest_of(&dump.join(DUMP))? != change.state.digest {
            let _ = fs::remove_dir_all(&dump);
            return Err(format!("the dump of {} has changed on its way", change.entry));
        }
        Ok(())
    }

    fn load(&mut self, &Change { entry, data, state, .. }: &Change<'_>) -> Result<(), String> {
        if !matches!(data, Data::Folder(_)) {
            if let Some(saved) = self.save_path(entry).filter(|saved| !saved.exists()) {
                self.save_database(data, state, &saved)?;
            }
            self.record.parts.entry(entry.into()).or_default().digest.clear();
            self.record.write(self.site)?;
            kinds::load(data, &dump_folder(self.site, entry), Some(state))?;
        }

        let State { digest: own_digest, weight, .. } = kinds::inspect(self.site, data)?;
        let loaded = Loaded { digest: state.digest.clone(), own_digest, weight, at: unix_now().as_secs() };
        self.record.parts.insert(entry.into(), loaded);
        self.record.write(self.site)
    }

    fn save_database(&self, data: Data<'_>, incoming: &State, to: &Path) -> Result<(), String> {
        if kinds::inspect(self.site, data)?.bytes == 0 {
            return Ok(());
        }
        let scratch = disk::Scratch::new(self.link.scratch().join("save"))?;
        let own = kinds::export(self.site, data, &scratch.0)
            .map_err(|why| format!("cannot save the data here: {why}"))?;
        if own.digest == incoming.digest {
            return Ok(());
        }

        let keep = || {
            fs::File::open(scratch.0.join(DUMP))?.sync_all()?;
            fs::create_dir_all(to.parent().unwrap_or(to))?;
            fs::rename(scratch.0.join(DUMP), to)
        };
        keep().map_err(disk::error(to))
    }

    /// Returns the folder of the save, if there is one.
    fn finish(&mut self) -> Result<Option<PathBuf>, String> {
        let saved = self.record.saving.take().and_then(|name| record::finish_save(self.site, &name));

        let kept = Vec::from_iter(self.record.parts.keys().map(|entry| dump_folder(self.site, entry)));
        for entry in fs::read_dir(self.site.folder().join("dumps")).into_iter().flatten().flatten() {
            if !kept.contains(&entry.path()) {
                let _ = fs::remove_dir_all(entry.path());
            }
        }
        self.record.write(self.site).map(|()| saved)
    }

    fn save_path(&self, entry: &str) -> Option<PathBuf> {
        Some(record::save_folder(self.site, self.record.saving.as_ref()?).join(file_name(entry)))
    }
}

fn dump_folder(site: &Site<'_>, entry: &str) -> PathBuf {
    site.folder().join("dumps").join(file_name(entry))
}

/// Such as `srv+uploads` or `sqlite+srv+site.db`.
fn file_name(entry: &str) -> String {
    Vec::from_iter(entry.split(['/', ':']).filter(|word| !word.is_empty())).join("+")
}
