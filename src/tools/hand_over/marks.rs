//! The files that a web server looks for. `sites/NAME/X` is a link to the empty file `apps/APP/X`. The test makes the
//! link and the verdict makes the file, so the web server finds X only if both agree.

use core::net::IpAddr;
use std::os::unix::fs::symlink;
use std::os::unix::process::parent_id;
use std::path::{Path, PathBuf};
use std::{fs, io};

use super::plan::{Plan, Site};

/// This server takes no visitors from the others.
const OUT: &str = "out";
/// It passes its own on. Any other mark is the address of a peer that may get them.
const PASS: &str = "pass";

/// `input` is that of [`crate::agent::HandOverJob::Mark`].
pub fn write(plan: &Plan, input: &str) -> io::Result<()> {
    set_link(&plan.marks.join("running"), format!("/proc/{}/stat", parent_id()).as_ref())?;

    for line in input.lines() {
        let [app, state, takers @ ..] = &line.split('\t').collect::<Vec<_>>()[..] else { continue };
        let Some(site) = plan.sites.iter().find(|site| site.app == *app) else { continue };

        let peers = plan.peers_of(site).into_iter().filter(|(_, peer)| takers.contains(&&*peer.node));
        let wanted = entries(peers.map(|(_, peer)| peer.addr), *state == OUT);
        let folder = plan.marks.join("apps").join(app);
        fs::create_dir_all(&folder)?;
        for entry in &wanted {
            fs::write(folder.join(entry), "")?;
        }
        keep_only(&folder, &wanted)?;
    }
    Ok(())
}

/// `ways` are the peers to which this name can be handed over. It is `None` without the line.
pub fn link(plan: &Plan, site: &Site, name: &str, ways: Option<&[IpAddr]>) -> io::Result<()> {
    let folder = folder_of(plan, name);
    let Some(ways) = ways else { return keep_only(&folder, &[]) };

    let wanted = entries(ways.iter().copied(), true);
    fs::create_dir_all(&folder)?;
    for entry in &wanted {
        set_link(&folder.join(entry), &Path::new("../../apps").join(&site.app).join(entry))?;
    }
    keep_only(&folder, &wanted)
}

pub fn unlink_unknown_names(plan: &Plan) -> io::Result<()> {
    let names = plan.sites.iter().flat_map(|site| site.names.iter().chain(&site.aliases));
    keep_only(&plan.marks.join("sites"), &Vec::from_iter(names.cloned()))
}

pub fn had_line(plan: &Plan, name: &str) -> bool {
    folder_of(plan, name).join(OUT).is_symlink()
}

pub fn had_way(plan: &Plan, name: &str, peer: IpAddr) -> bool {
    folder_of(plan, name).join(peer.to_string()).is_symlink()
}

/// Whether the web server is told to pass all visitors on, and may choose this peer.
pub fn passes_to(plan: &Plan, name: &str, peer: IpAddr) -> bool {
    [PASS, &peer.to_string()].iter().all(|entry| folder_of(plan, name).join(entry).is_file())
}

fn folder_of(plan: &Plan, name: &str) -> PathBuf {
    plan.marks.join("sites").join(name)
}

fn entries(peers: impl Iterator<Item = IpAddr>, is_out: bool) -> Vec<String> {
    let mut entries = Vec::from_iter(peers.map(|addr| addr.to_string()));
    if is_out && !entries.is_empty() {
        entries.push(PASS.into());
    }
    if is_out {
        entries.push(OUT.into());
    }
    entries
}

fn set_link(path: &Path, target: &Path) -> io::Result<()> {
    match fs::read_link(path) {
        Ok(present) if present == target => return Ok(()),
        Ok(_) => fs::remove_file(path)?,
        Err(_) => {}
    }
    symlink(target, path)
}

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
