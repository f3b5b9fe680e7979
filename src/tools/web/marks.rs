//! Writes and reads the marks: the files that a web server looks for to decide whether it hands a request over.
//!
//! A mark X has two parts. `sites/NAME/X`, where NAME is a host name, is a link to `apps/APP/X`. The hand-over's test makes
//! that link once it has seen the hand-over work. The daemon's verdict makes the empty file at its end. The web server
//! follows the link, so it finds X only if both exist. For example, `pass` and `192.0.2.2` together send all visitors to
//! the *peer* (the other server) with that address. A *way* is a peer to which the test has found a working hand-over.
//!
//! Marks must also work while the disk cannot be written. So while X is not set, `apps/APP/X` is itself a link, to a
//! missing file under /run. Creating that file sets the mark without the disk. A set mark is written to the disk too,
//! because it must outlast a reboot, and a container may mount only the folder on the disk.

use core::net::IpAddr;
use std::os::unix::fs::symlink;
use std::os::unix::process::parent_id;
use std::path::{Path, PathBuf};
use std::{fs, io};

use rustix::io::Errno;
use rustix::process::{Pid, test_kill_process};

use super::facts::plan::{HandOverPlan, SharedSite};
use crate::control::children::marks::{MarksMessage, SiteMarks};
use crate::safety::hand_over::Mark;
use crate::text::typed;

/// The mark that makes this server refuse the visitors of other servers.
const OUT: &str = "out";
/// The mark that makes this server pass its visitors' writes on.
const WRITES: &str = "writes";
/// The mark that makes this server pass all its visitors' requests on. The remaining marks are named after the addresses of
/// the peers that may get them.
const PASS: &str = "pass";
/// The folder in `apps/` with a file for each name whose writes are refused. The web server looks there directly, not
/// through a link, so that no failed test can lift the refusal.
pub const READ_ONLY_FOLDER: &str = ".read-only";
/// The file in [`READ_ONLY_FOLDER`] that is set if all sites refuse writes. Then the names that picored does not know
/// refuse them too.
pub const ANY_NAME: &str = "_any";
/// The folder in `apps/` with a file for each app whose primary this server is.
const PRIMARY_FOLDER: &str = ".primary";

pub const MARKS: &str = "/var/lib/picored-web";
pub const MARKS_IN_MEMORY: &str = "/run/picored-web";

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
            possible: entries(peers.iter().map(|(_, peer)| peer.addr), Mark::Out),
            wanted: entries(chosen, marks.mark),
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
            let spare = self.in_memory(plan).map(|memory| memory.join(entry));
            if spare.is_some_and(|spare| !spare.exists() && set_link(&folder.join(entry), &spare).is_ok()) {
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

/// Records that a site's hand-over works, if it does now, and returns whether it ever has. deploy deletes that record for a
/// site without picored's line.
pub fn has_ever_worked(plan: &HandOverPlan, site: &SharedSite, works: bool) -> bool {
    if plan.is_waived {
        return false;
    }
    let folder = plan.marks.join("worked");
    if works {
        let _ = fs::create_dir_all(&folder).and_then(|()| set_file(&folder.join(&site.app)));
    }
    works || folder.join(&site.app).exists()
}

/// Makes the links of one name. `ways` are the peers to which it can be handed over. If the name lacks picored's line,
/// `ways` is `None`, and all its links are removed.
pub fn link(plan: &HandOverPlan, site: &SharedSite, name: &str, ways: Option<&[IpAddr]>) -> io::Result<()> {
    let folder = folder_of(plan, name);
    let Some(ways) = ways else { return keep_only(&folder, &[]) };

    let wanted = entries(ways.iter().copied(), Mark::Out);
    fs::create_dir_all(&folder)?;
    for entry in &wanted {
        set_link(&folder.join(entry), &Path::new("../../apps").join(&site.app).join(entry))?;
    }
    keep_only(&folder, &wanted)
}

/// Removes the links of the names that are no longer in the plan.
pub fn unlink_unknown_names(plan: &HandOverPlan) -> io::Result<()> {
    let names = plan.sites.iter().flat_map(SharedSite::all_names);
    keep_only(&plan.marks.join("sites"), &Vec::from_iter(names.cloned()))
}

impl HandOverPlan {
    /// Whether the daemon has told the web server to refuse this site's writes.
    pub fn is_marked_read_only(&self, site: &SharedSite) -> bool {
        site.names.iter().any(|name| self.marks.join("apps").join(READ_ONLY_FOLDER).join(name).is_file())
    }

    /// Whether the daemon has marked this server as the site's primary.
    pub fn is_marked_primary(&self, site: &SharedSite) -> bool {
        self.marks.join("apps").join(PRIMARY_FOLDER).join(&site.app).is_file()
    }
}

/// Whether this server is the app's primary. This works for a user who can read neither the configuration nor the plan. It
/// reads the marks in memory, because those do not outlast a reboot.
pub fn is_primary_for_anyone(app: &str) -> Result<bool, String> {
    let running = fs::read_link(Path::new(MARKS).join("running")).unwrap_or_default();
    // The link's target is `/proc/PID/stat`.
    let daemon = running.iter().nth(2).and_then(|pid| Pid::from_raw(pid.to_str()?.parse().ok()?));
    let memory = Path::new(MARKS_IN_MEMORY);

    if daemon.is_none_or(|pid| test_kill_process(pid) == Err(Errno::SRCH))
        || !memory.join(PRIMARY_FOLDER).is_dir()
    {
        return Err("no primary is known, because picored is not running or has just started".into());
    }
    if app.contains('/') || app.starts_with('.') || !memory.join(app).is_dir() {
        return Err(format!("there is no app {}", typed(app)));
    }
    Ok(memory.join(PRIMARY_FOLDER).join(app).is_file())
}

/// The marks that are in effect for one name, for a web server that cannot look at the files itself.
pub struct NameMarks {
    pub is_read_only: bool,
    pub is_out: bool,
    pub passes_writes: bool,
    pub passes_all: bool,
    /// The number of the first peer that may get the name's visitors.
    pub peer: Option<usize>,
}

pub fn of_name(plan: &HandOverPlan, site: &SharedSite, name: &str) -> NameMarks {
    let has = |entry: &str| folder_of(plan, name).join(entry).is_file();
    let peer = plan.peers_of(site).into_iter().find(|(_, peer)| has(&peer.addr.to_string()));
    NameMarks {
        is_read_only: plan.is_marked_read_only(site),
        is_out: has(OUT),
        passes_writes: has(WRITES),
        passes_all: has(PASS),
        peer: peer.map(|(number, _)| number),
    }
}

/// Whether the last test that got an answer has found picored's line in effect for the name.
pub fn had_line(plan: &HandOverPlan, name: &str) -> bool {
    folder_of(plan, name).join(OUT).is_symlink()
}

/// Whether earlier tests have found that the name can be handed over to this peer.
pub fn had_way(plan: &HandOverPlan, name: &str, peer: IpAddr) -> bool {
    folder_of(plan, name).join(peer.to_string()).is_symlink()
}

/// Whether this server is out, and has not chosen this peer for its visitors.
pub fn is_out_without(plan: &HandOverPlan, site: &SharedSite, peer: IpAddr) -> bool {
    let has = |entry: &str| plan.marks.join("apps").join(&site.app).join(entry).is_file();
    has(OUT) && !has(&peer.to_string())
}

/// Whether the web server is told to pass all visitors on, and may choose this peer.
pub fn passes_to(plan: &HandOverPlan, name: &str, peer: IpAddr) -> bool {
    [OUT, PASS, &peer.to_string()].iter().all(|entry| folder_of(plan, name).join(entry).is_file())
}

fn folder_of(plan: &HandOverPlan, name: &str) -> PathBuf {
    plan.marks.join("sites").join(name)
}

/// The names of the files that express this mark, with these peers to take the visitors:
///
/// - `In` has only the peers' addresses.
/// - `Standby` adds [`WRITES`], if there is a peer.
/// - `Doubt` also adds [`PASS`], if there is a peer.
/// - `Out` also adds [`OUT`], even without a peer. So it gives all the names that are possible.
fn entries(peers: impl Iterator<Item = IpAddr>, mark: Mark) -> Vec<String> {
    let mut entries = Vec::from_iter(peers.map(|addr| addr.to_string()));
    if mark != Mark::In && !entries.is_empty() {
        entries.push(WRITES.into());
        if mark != Mark::Standby {
            entries.push(PASS.into());
        }
    }
    if mark == Mark::Out {
        entries.push(OUT.into());
    }
    entries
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

/// Makes sure that the path is a regular file. A link is replaced in one step.
fn set_file(path: &Path) -> io::Result<()> {
    if path.is_file() && !path.is_symlink() {
        return Ok(());
    }
    let new = path.with_file_name(".new");
    fs::write(&new, "")?;
    fs::rename(new, path)
}

fn set_link(path: &Path, target: &Path) -> io::Result<()> {
    if fs::read_link(path).is_ok_and(|present| present == target) {
        return Ok(());
    }
    if path.symlink_metadata().is_ok() {
        fs::remove_file(path)?;
    }
    symlink(target, path)
}

/// Deletes everything in the folder except the `wanted` names.
fn keep_only(folder: &Path, wanted: &[String]) -> io::Result<()> {
    for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
        if wanted.iter().any(|name| entry.file_name() == **name) {
            continue;
        }
        if entry.file_type()?.is_dir() {
            keep_only(&entry.path(), &[])?;
            fs::remove_dir(entry.path())?;
        } else {
            fs::remove_file(entry.path())?;
        }
    }
    Ok(())
}
