//! The links in `sites/NAME/`, through which the web server sees the marks for the host name NAME.
//!
//! The daemon's child `prove` makes them after it has tested the hand-over. There is a link for another server, a *peer*, only
//! if a test has reached it, so no visitor is sent to an untested one. The links also tell the next test what earlier ones
//! have found.

use core::net::IpAddr;
use std::path::Path;
use std::{fs, io};

use super::files::{keep_only, set_file, set_link};
use super::{OUT, file_names, links_folder};
use crate::safety::hand_over::Mark;
use crate::tools::web::facts::plan::{HandOverPlan, SharedSite};

/// Makes the links of one host name. `peers` are those to which it can be handed over. If the name lacks picored's
/// line, `peers` is `None`, and all its links are removed.
pub fn link(plan: &HandOverPlan, site: &SharedSite, name: &str, peers: Option<&[IpAddr]>) -> io::Result<()> {
    let folder = links_folder(plan, name);
    let Some(peers) = peers else { return keep_only(&folder, &[]) };

    // `Mark::Out` gives the names of all marks that can ever be set. Each link leads to the app's mark of the same
    // name.
    let wanted = file_names(peers.iter().copied(), Mark::Out);
    fs::create_dir_all(&folder)?;
    for entry in &wanted {
        set_link(&folder.join(entry), &Path::new("../../apps").join(&site.app).join(entry))?;
    }
    keep_only(&folder, &wanted)
}

/// Removes the links of the host names that are no longer in the plan, which lists this server's sites.
pub fn unlink_unknown_names(plan: &HandOverPlan) -> io::Result<()> {
    let names = plan.sites.iter().flat_map(SharedSite::all_names);
    keep_only(&plan.marks.join("sites"), &Vec::from_iter(names.cloned()))
}

/// Whether the last test that got an answer has found picored's line in effect for the name. Every name with the line
/// has the link [`OUT`], even without peers.
pub fn had_line(plan: &HandOverPlan, name: &str) -> bool {
    links_folder(plan, name).join(OUT).is_symlink()
}

/// Whether earlier tests have found that the name can be handed over to this peer.
pub fn was_reached(plan: &HandOverPlan, name: &str, peer: IpAddr) -> bool {
    links_folder(plan, name).join(peer.to_string()).is_symlink()
}

/// Returns whether the site's hand-over has ever worked. If it `works` now, that is first recorded in the file
/// `worked/APP`. Deploy deletes that file for a site without picored's line.
///
/// The result is always false if the operator has chosen to do without the hand-over.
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
