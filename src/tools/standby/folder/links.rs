//! Handles the symbolic links in a copied folder that lead to something that is not copied.
//!
//! Such links are never followed, because the site's user could then choose what root reads.
//!
//! The operator must add the link's target to the setting `copy`. Until then, a standby keeps its own files at that
//! path.
//!
//! An *entry* is a folder or database in the app's setting `copy`. The *source* is the server that gives the copy. For
//! example, its `uploads/video` becomes a link to `/mnt/video`. A standby that copied the link would lose its videos and get
//! none in return. So it keeps its own `uploads/video`, and reports a *lack*: something that it would miss as the primary.

use std::path::{Path, PathBuf};

use crate::tools::standby::state::OutwardLink;

/// The most links of one folder that the source reports to a standby.
const LINKS_MAX: usize = 200;
/// The folders with packages and settings, of which each server has its own.
const SYSTEM_FOLDERS: [&str; 2] = ["/usr", "/etc"];

/// On the source: adds the link at `path` to `links`, unless its target is copied too. `within` is the link's path
/// relative to the folder, and `listed` has the paths of all entries.
pub fn note(links: &mut Vec<OutwardLink>, path: &Path, within: &Path, listed: &[PathBuf]) {
    let target = path.canonicalize().ok();
    if target.as_ref().is_some_and(|target| listed.iter().any(|entry| target.starts_with(entry))) {
        return;
    }
    let link = OutwardLink {
        path: within.to_string_lossy().into(),
        leads_to_folder: target.as_ref().is_some_and(|target| target.is_dir()),
        target: target.map(|target| target.to_string_lossy().into()),
    };

    // In a full list, a link to data takes the place of a less important one.
    if links.len() == LINKS_MAX
        && leads_to_data(&link)
        && let Some(position) = links.iter().position(|known| !leads_to_data(known))
    {
        links.remove(position);
    }
    if links.len() < LINKS_MAX {
        links.push(link);
    }
}

/// On a standby: whether the link must be left out, because it would replace files here with something that is not copied.
pub fn would_replace_data(link: &OutwardLink, root: &Path) -> bool {
    let is_real = root.join(&link.path).symlink_metadata().is_ok_and(|found| !found.is_symlink());
    is_real && lack(link, root).is_some()
}

/// On a standby: what it lacks because of this link, with the remedy.
pub fn lack(link: &OutwardLink, root: &Path) -> Option<String> {
    let here = root.join(&link.path);
    let path = here.display();

    match &link.target {
        Some(target) if leads_to_data(link) => {
            Some(format!("{path} is a link to {target}, which is not copied; add that to \"copy\""))
        }
        Some(target) if !Path::new(target).exists() => {
            Some(format!("{path} is a link to {target}, which is missing here; put it there"))
        }
        // The link's target does not exist on the source, and we have a real folder in its place.
        None if here.is_dir() && !here.is_symlink() => Some(format!(
            "{path} has become a link that leads nowhere, so it stays as it was here; repair or delete the link"
        )),
        Some(_) | None => None,
    }
}

/// Whether the link leads to a folder that may have the site's data. That is any folder outside [`SYSTEM_FOLDERS`].
fn leads_to_data(link: &OutwardLink) -> bool {
    let is_system =
        |target: &String| SYSTEM_FOLDERS.iter().any(|folder| Path::new(target).starts_with(folder));
    link.leads_to_folder && !link.target.as_ref().is_some_and(is_system)
}
