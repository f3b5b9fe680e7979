//! The marks that permit something, and so must not outlast their reason.
//!
//! - A *grant* lets a site with read-only standbys take writes. It lapses at a boot, because another server may have been
//!   promoted meanwhile.
//! - A *lease* makes the web server trust an address without a proof. It also lapses when the daemon ends.
//!
//! Both are kept in memory, and a lease is a link to the daemon's entry in /proc. A web server that cannot see these gets
//! files on the disk. systemd then deletes them at a boot, and the daemon's last child ends the leases.

use core::net::IpAddr;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{fs, io};

use rustix::fs::{Access, access};

use super::files::{keep_only, set_file, set_link};
use crate::tools::web::facts::plan::{HandOverPlan, Sight};

/// The grant that exists whenever another does. It counts for unknown host names, if all sites have read-only standbys.
pub const ANY_APP: &str = ".any";
pub(super) const GRANTS: &str = "writable";
const LEASES: &str = "leases";

/// The addresses that get a lease.
#[derive(Default)]
pub struct Leases {
    /// Those at which the daemon hears a member.
    pub heard: BTreeSet<IpAddr>,
    /// The daemon's process ID.
    pub daemon: Option<i32>,
    /// Those whose lease does not depend on the daemon.
    pub advanced: BTreeSet<IpAddr>,
}

/// The folder of the grants on the disk.
pub fn grants_on_disk(plan: &HandOverPlan) -> PathBuf {
    plan.marks.join(GRANTS)
}

/// The folder of the grants in memory. A web server looks into both, because it may be forbidden to follow a link.
pub fn grants_in_memory(plan: &HandOverPlan) -> PathBuf {
    in_memory(plan, GRANTS).unwrap_or_else(|| grants_on_disk(plan))
}

/// The folder of the leases, or the link to it.
pub fn leases(plan: &HandOverPlan) -> PathBuf {
    plan.marks.join(LEASES)
}

/// Whether the web server finds a grant for this app.
pub fn is_granted(plan: &HandOverPlan, app: &str) -> bool {
    [grants_in_memory(plan), grants_on_disk(plan)].iter().any(|folder| folder.join(app).is_file())
}

pub fn has_lease(plan: &HandOverPlan, addr: IpAddr) -> bool {
    leases(plan).join(addr.to_string()).is_file()
}

/// Gives exactly these apps a grant, until the next boot.
pub fn grant(plan: &HandOverPlan, apps: &[&str]) -> io::Result<()> {
    let on_disk = grants_on_disk(plan);
    let Some(in_memory) = usable_memory(plan, GRANTS) else {
        return keep_only(&on_disk, &add_grants(&on_disk, apps)?);
    };

    keep_only(&in_memory, &add_grants(&in_memory, apps)?)?;
    keep_only(&on_disk, &[])
}

/// Gives these apps a grant on the disk, for a time in which no daemon would renew it after a boot.
pub fn grant_for_good(plan: &HandOverPlan, apps: &[&str]) -> io::Result<()> {
    add_grants(&grants_on_disk(plan), apps).map(drop)
}

/// Returns the names of the grants.
fn add_grants(folder: &Path, apps: &[&str]) -> io::Result<Vec<String>> {
    let mut names = Vec::from_iter(apps.iter().map(ToString::to_string));
    if !names.is_empty() {
        names.push(ANY_APP.into());
        fs::create_dir_all(folder)?;
    }
    for name in &names {
        set_file(&folder.join(name))?;
    }
    Ok(names)
}

/// Gives exactly these addresses a lease. It ends the others first, which needs no room on the disk.
pub fn write_leases(plan: &HandOverPlan, leases: &Leases) -> io::Result<()> {
    let folder = self::leases(plan);
    keep_only(&folder, &Vec::from_iter(leases.heard.union(&leases.advanced).map(IpAddr::to_string)))?;
    if leases.heard.is_empty() && leases.advanced.is_empty() {
        return Ok(());
    }
    make_lease_folder(plan, &folder)?;

    let daemon = leases.daemon.filter(|_| plan.sight == Sight::All);
    for addr in leases.heard.union(&leases.advanced) {
        let lease = folder.join(addr.to_string());
        match daemon {
            Some(pid) if !leases.advanced.contains(addr) => {
                set_link(&lease, format!("/proc/{pid}/stat").as_ref())?
            }
            _ => set_file(&lease)?,
        }
    }
    Ok(())
}

/// Makes `folder` a link into memory, or else a real folder.
fn make_lease_folder(plan: &HandOverPlan, folder: &Path) -> io::Result<()> {
    match usable_memory(plan, LEASES) {
        Some(in_memory) => {
            if !folder.is_symlink() && folder.exists() {
                fs::remove_dir_all(folder)?;
            }
            set_link(folder, &in_memory)
        }
        None => {
            if folder.is_symlink() {
                fs::remove_file(folder)?;
            }
            fs::create_dir_all(folder)
        }
    }
}

/// The folder in memory. Its name begins with a dot, because the apps have their folders beside it.
fn in_memory(plan: &HandOverPlan, name: &str) -> Option<PathBuf> {
    Some(plan.marks_in_memory.as_ref()?.join(format!(".{name}")))
}

/// Makes the folder in memory. Returns `None` if the web server would not see it, or if this user may not write there.
fn usable_memory(plan: &HandOverPlan, name: &str) -> Option<PathBuf> {
    let folder = in_memory(plan, name).filter(|_| plan.sight != Sight::Disk && plan.container.is_none())?;
    fs::create_dir_all(&folder).ok()?;
    access(&folder, Access::WRITE_OK).ok().map(|()| folder)
}
