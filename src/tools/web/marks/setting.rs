//! Sets and clears the marks below `apps/`, as the daemon's message says. The daemon's child `mark` calls this.
//!
//! A mark is set while its file exists. That must also work while the disk cannot be written. So while the mark X is not set,
//! `apps/APP/X` is a link to a missing file under /run, and creating that file sets the mark without the disk. A set mark is
//! written to the disk too, because it must outlast a reboot, and a container may mount only the folder on the disk.

use std::os::unix::process::parent_id;
use std::path::PathBuf;
use std::{fs, io};

use super::files::{keep_only, set_file, set_link};
use super::{ANY_NAME, PRIMARY_FOLDER, READ_ONLY_FOLDER, file_names};
use crate::control::children::marks::{MarksMessage, SiteMarks};
use crate::safety::hand_over::Mark;
use crate::tools::web::facts::plan::{HandOverPlan, SharedSite};

/// One folder in `apps/`: that of a site, [`READ_ONLY_FOLDER`] or [`PRIMARY_FOLDER`].
struct MarkFolder<'a> {
    name: &'a str,
    /// All marks that can be set in this folder.
    possible: Vec<String>,
    /// The marks that should be set now.
    wanted: Vec<String>,
}

/// Sets the marks that the daemon asks for, and clears the others.
pub fn write(plan: &HandOverPlan, message: MarksMessage<'_>) -> io::Result<()> {
    let mut folders = vec![MarkFolder::read_only(plan, message), MarkFolder::primary(plan, message)];
    folders.extend(message.sites().filter_map(|marks| MarkFolder::of_site(plan, &marks)));

    // The disk comes second, because it may hang. Without root, the folder in memory may be missing.
    for folder in &folders {
        let _ = folder.write_to_memory(plan);
    }

    // `running` leads to the daemon's entry in /proc, so it dangles once the daemon is gone. Apache then ignores the marks.
    let mut result = set_link(&plan.marks.join("running"), format!("/proc/{}/stat", parent_id()).as_ref());
    for folder in &folders {
        if let Err(error) = folder.write_to_disk(plan)
            && !folder.is_in_effect(plan)
        {
            result = Err(error);
        }
    }
    result
}

impl<'a> MarkFolder<'a> {
    /// Returns `None` if the plan has no site for this app.
    fn of_site(plan: &HandOverPlan, marks: &SiteMarks<'a>) -> Option<Self> {
        let peers = plan.peers_of(plan.sites.iter().find(|site| site.app == marks.app)?);

        let known = marks.takers.iter().filter_map(|node| peers.iter().find(|(_, peer)| peer.node == *node));
        // The takers come best first, and `places` is how many of them may get the visitors.
        let chosen = known.take(marks.places).map(|(_, peer)| peer.addr);
        Some(Self {
            name: marks.app,
            possible: file_names(peers.iter().map(|(_, peer)| peer.addr), Mark::Out),
            wanted: file_names(chosen, marks.mark),
        })
    }

    fn read_only(plan: &HandOverPlan, message: MarksMessage<'_>) -> Self {
        Self {
            name: READ_ONLY_FOLDER,
            possible: read_only_entries(plan, |site| site.only_writer.is_some()),
            wanted: read_only_entries(plan, |site| message.is_read_only(&site.app)),
        }
    }

    fn primary(plan: &HandOverPlan, message: MarksMessage<'_>) -> Self {
        let possible = plan.sites.iter().filter(|site| site.has_primary).map(|site| site.app.clone());
        let wanted = message.primary_apps().map(String::from);
        Self { name: PRIMARY_FOLDER, possible: possible.collect(), wanted: wanted.collect() }
    }

    fn write_to_memory(&self, plan: &HandOverPlan) -> io::Result<()> {
        let Some(folder) = self.in_memory(plan) else { return Ok(()) };

        fs::create_dir_all(&folder)?;
        for entry in &self.wanted {
            set_file(&folder.join(entry))?;
        }
        keep_only(&folder, &self.wanted)
    }

    fn write_to_disk(&self, plan: &HandOverPlan) -> io::Result<()> {
        let folder = self.on_disk(plan);
        fs::create_dir_all(&folder)?;
        for entry in &self.wanted {
            set_file(&folder.join(entry))?;
        }

        // Each mark that is not wanted becomes a link to its place in memory. If the file there could not be removed, such
        // a link would set the mark. The entry is then deleted instead.
        let mut kept = self.wanted.clone();
        for entry in self.possible.iter().filter(|entry| !self.wanted.contains(entry)) {
            let Some(memory) = self.in_memory(plan) else { continue };
            let target = memory.join(entry);
            if target.exists() {
                continue;
            }
            if set_link(&folder.join(entry), &target).is_ok() {
                kept.push(entry.clone());
            }
        }
        keep_only(&folder, &kept)
    }

    /// Whether the web server sees exactly the wanted marks, on the disk or through a link into memory.
    fn is_in_effect(&self, plan: &HandOverPlan) -> bool {
        self.possible
            .iter()
            .all(|entry| self.on_disk(plan).join(entry).is_file() == self.wanted.contains(entry))
    }

    fn on_disk(&self, plan: &HandOverPlan) -> PathBuf {
        plan.marks.join("apps").join(self.name)
    }

    fn in_memory(&self, plan: &HandOverPlan) -> Option<PathBuf> {
        Some(plan.marks_in_memory.as_ref()?.join(self.name))
    }
}

/// The files in [`READ_ONLY_FOLDER`] that make the chosen sites refuse writes.
fn read_only_entries(plan: &HandOverPlan, is_chosen: impl Fn(&SharedSite) -> bool) -> Vec<String> {
    let sites = plan.sites.iter().filter(|site| is_chosen(site));
    let mut names = Vec::from_iter(sites.flat_map(SharedSite::all_names).cloned());
    if !names.is_empty() && plan.sites.iter().all(is_chosen) {
        names.push(ANY_NAME.into());
    }
    names
}
