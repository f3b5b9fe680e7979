//! Sets and clears the marks below `apps/`, as the daemon's message says. The daemon's child `mark` calls this.
//!
//! A mark is set while its file exists. Setting one must also work while the disk cannot be written. So each mark that
//! is not set is prepared as a dangling link: `apps/APP/X` leads to a missing file under /run, which is in memory.
//! Creating that file sets the mark without touching the disk.
//!
//! A mark that is set is also written to the disk, as a regular file in place of the link. That is because it must
//! outlast a reboot, and because a container may mount only the folder on the disk.

use std::os::unix::process::parent_id;
use std::path::PathBuf;
use std::{fs, io};

use super::files::{keep_only, set_file, set_link};
use super::{ANY_NAME, PRIMARY_FOLDER, READ_ONLY_FOLDER, file_names, lapsing};
use crate::control::children::marks::{MarksMessage, SiteMarks};
use crate::safety::hand_over::Mark;
use crate::tools::web::facts::plan::{HandOverPlan, SharedSite};

/// One folder in `apps/`, such as that of a site or [`READ_ONLY_FOLDER`].
struct MarkFolder<'a> {
    /// The folder's name. For a site, it is the app's name.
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

    // The marks are written to memory first, because the disk may hang. Errors are ignored here, because the folder in
    // memory may be missing if picored does not run as root.
    for folder in &folders {
        let _ = folder.write_to_memory(plan);
    }

    let writable = message.sites().filter(|marks| !marks.is_read_only);
    let granted = lapsing::grant(plan, &Vec::from_iter(writable.map(|marks| marks.app)));

    // `running` leads to the daemon's entry in /proc, so it dangles once the daemon is gone. Apache then ignores the marks.
    let mut result = set_link(&plan.marks.join("running"), format!("/proc/{}/stat", parent_id()).as_ref());
    for folder in &folders {
        result = folder.put_into_effect(plan).and(result);
    }
    result.and(granted)
}

impl<'a> MarkFolder<'a> {
    /// The folder with one site's marks. Returns `None` if the plan, which lists this server's sites, has none for this
    /// app.
    fn of_site(plan: &HandOverPlan, marks: &SiteMarks<'a>) -> Option<Self> {
        let peers = plan.peers_of(plan.sites.iter().find(|site| site.app == marks.app)?);

        // The plan's peers are the servers that the web server is set up to reach. Only those can be takers.
        let known = marks.takers.iter().filter_map(|node| peers.iter().find(|(_, peer)| peer.node == *node));
        // The takers come best first, and `places` is how many of them may get the visitors.
        let chosen = known.take(marks.places).map(|(_, peer)| peer.addr);
        Some(Self {
            name: marks.app,
            // `Mark::Out` with all peers gives every file name that can occur.
            possible: file_names(peers.iter().map(|(_, peer)| peer.addr), Mark::Out),
            wanted: file_names(chosen, marks.mark),
        })
    }

    /// The folder with a file for each host name that refuses writes. That is possible for the sites with read-only
    /// standbys, which are those with an `only_writer`.
    fn read_only(plan: &HandOverPlan, message: MarksMessage<'_>) -> Self {
        Self {
            name: READ_ONLY_FOLDER,
            possible: read_only_entries(plan, |site| site.only_writer.is_some()),
            wanted: read_only_entries(plan, |site| message.is_read_only(&site.app)),
        }
    }

    /// The folder with a file for each app whose primary this server is.
    fn primary(plan: &HandOverPlan, message: MarksMessage<'_>) -> Self {
        let possible = plan.sites.iter().filter(|site| site.has_primary).map(|site| site.app.clone());
        let wanted = message.primary_apps().map(String::from);
        Self { name: PRIMARY_FOLDER, possible: possible.collect(), wanted: wanted.collect() }
    }

    /// Makes the folder in memory contain exactly the wanted marks.
    fn write_to_memory(&self, plan: &HandOverPlan) -> io::Result<()> {
        let Some(folder) = self.in_memory(plan) else { return Ok(()) };

        fs::create_dir_all(&folder)?;
        for entry in &self.wanted {
            set_file(&folder.join(entry))?;
        }
        keep_only(&folder, &self.wanted)
    }

    /// Writes the folder on the disk. A failure does no harm if the marks in memory have had the wanted effect.
    fn put_into_effect(&self, plan: &HandOverPlan) -> io::Result<()> {
        self.write_to_disk(plan).or_else(|error| if self.is_in_effect(plan) { Ok(()) } else { Err(error) })
    }

    /// Gives the folder on the disk a file for each wanted mark, and a dangling link for each other possible one.
    fn write_to_disk(&self, plan: &HandOverPlan) -> io::Result<()> {
        let folder = self.on_disk(plan);
        fs::create_dir_all(&folder)?;
        for entry in &self.wanted {
            set_file(&folder.join(entry))?;
        }

        // Each mark that is not wanted becomes a link to its place in memory. If a file is still there because it could
        // not be removed, such a link would set the mark. So that mark gets no link, and `keep_only` deletes it from
        // the disk.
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

/// The files in [`READ_ONLY_FOLDER`] that make the chosen sites refuse writes: one for each host name. If all sites are
/// chosen, [`ANY_NAME`] is added, so that unknown host names refuse writes too.
fn read_only_entries(plan: &HandOverPlan, is_chosen: impl Fn(&SharedSite) -> bool) -> Vec<String> {
    let sites = plan.sites.iter().filter(|site| is_chosen(site));
    let mut names = Vec::from_iter(sites.flat_map(SharedSite::all_names).cloned());
    if !names.is_empty() && plan.sites.iter().all(is_chosen) {
        names.push(ANY_NAME.into());
    }
    names
}
