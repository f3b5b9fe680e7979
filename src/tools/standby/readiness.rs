//! What `doctor` finds about the copy, and about a promotion that a new file asks for. It changes nothing.
//!
//! `site.copying()` says who copies the data: picored (`Made`), or the operator, whose copy has a known age (`Watched`) or
//! not (`Unknown`). An *entry* is a folder or database in the app's setting `copy`. A *save* is a folder in the *store* with
//! data that a copy has replaced. `Role` is the running daemon's view, in which `has_writes` means that the primary takes
//! writes.

use std::path::Path;

use super::folder::survey::Folder;
use super::key::{self, SshKey};
use super::site::{StandbyApp, saves_folder};
use super::store::{NOTICE, SaveKind, SaveStore};
use super::{disk, promotion, sshd};
use crate::config::Config;
use crate::config::data::Data;
use crate::control::Role;
use crate::safety::ranking::publish_limit::Copying;
use crate::tools::host::program;

/// One result of the tests, with its text. Only `Fail` stops a set-up.
pub enum CopyFinding {
    Ok(String),
    Note(String),
    Fail(String),
}

/// Whether this server is a standby that has yet to get the app's data. Until then, failed checks and a wrong home page
/// are expected.
pub fn awaits_first_copy(config: &Config, app: &str) -> bool {
    // The path of the configuration file is not needed here, so it is empty.
    let Some(site) = StandbyApp::all(config, Path::new(""))
        .find(|site| site.app == app && site.copying() == Copying::Made)
    else {
        return false;
    };
    match site.daemon().role() {
        // The data has no age before the first copy.
        Ok(role) => role.age_secs.is_none() && role.primary.as_deref() != Some(site.node()),
        // No daemon runs yet, so every server but the configured primary has yet to get the data.
        Err(_) => site.policy.named_primary() != Some(site.node()),
    }
}

/// Returns all findings, each with the name of its app. `is_staged` is set for a file that is not installed yet.
pub fn findings<'a>(config: &'a Config, path: &'a Path, is_staged: bool) -> Vec<(&'a str, CopyFinding)> {
    let mut all = Vec::new();
    for site in StandbyApp::all(config, path) {
        let role = site.daemon().role().ok();
        let mut found = Vec::new();

        if site.copying() == Copying::Made {
            found.extend(obstacles(&site, role.as_ref(), is_staged).into_iter().map(CopyFinding::Fail));
            found.extend(sshd::obstacles(&site, role.as_ref()).into_iter().map(|obstacle| {
                if obstacle.is_certain {
                    CopyFinding::Fail(obstacle.text)
                } else {
                    CopyFinding::Note(obstacle.text)
                }
            }));
        }
        match &role {
            Some(role) if is_staged => found.extend(of_new_file(&site, role)),
            Some(role) => found.extend(of_copy(&site, role)),
            None => {}
        }
        if !is_staged {
            found.extend(of_store(&site));
        }
        all.extend(found.into_iter().map(|finding| (site.app, finding)));
    }
    all
}

/// What keeps this server from giving or taking a copy, apart from sshd's settings.
fn obstacles(site: &StandbyApp<'_>, role: Option<&Role>, is_staged: bool) -> Vec<String> {
    if !rustix::process::geteuid().is_root() {
        return vec!["\"copy\" needs a picored that runs as root".into()];
    }
    let mut found = Vec::new();
    match SshKey::all(site.config) {
        Err(why) => return vec![why],
        Ok(keys) if !is_staged && !key::is_authorized(&keys[0]) => {
            found.push("root's authorized_keys lacks the key of the copy; run `picored install`".into());
        }
        Ok(_) => {}
    }

    if !program::is_installed("rsync") {
        found.push("rsync is not installed; install the package rsync".into());
    }
    // `-Q kex` only lists algorithms. It works with OpenSSH's ssh, and fails with that of Dropbear.
    if program::run(program::command("ssh").args(["-Q", "kex"])).is_err() {
        found.push("OpenSSH's ssh is not installed; install the package openssh-client".into());
    }

    let primary = role.and_then(|role| role.primary.as_deref()).or(site.policy.named_primary());
    let is_source = primary == Some(site.node());
    found.extend(site.parts().into_iter().filter_map(|(_, data)| test_entry(site, data, is_source).err()));
    found
}

/// Fails unless this server could give the entry's data (if `is_source` is set) or take it (if not).
fn test_entry(site: &StandbyApp<'_>, data: Data<'_>, is_source: bool) -> Result<(), String> {
    match data {
        Data::Folder(path) if is_source && !Path::new(path).exists() => Err(format!("{path} does not exist")),
        Data::Folder(path) => Folder::open(site, path)?.test(),
        _ => {
            program::require("gzip", "gzip")?;
            site.database(data)?.test(is_source)?;
            // Asking for 0 bytes tests whether the disk is nearly full.
            disk::require_room(&site.folder(), 0)
        }
    }
}

/// The findings about the saves: how far back the ordinary ones go, and a note for each that never expires.
fn of_store(site: &StandbyApp<'_>) -> Vec<CopyFinding> {
    let (saves, mut found) = (SaveStore::of(site).saves(), Vec::new());
    if let Some(oldest) = saves.first().filter(|save| save.kind == SaveKind::Ordinary) {
        let (folder, day) = (saves_folder(site.app), oldest.stamp.split('T').next().unwrap_or_default());
        found
            .push(CopyFinding::Ok(format!("{} has what copies have replaced since {day}", folder.display())));
    }
    for save in saves.iter().filter(|save| save.kind == SaveKind::Lasting) {
        let (notice, path) = (save.path.join(NOTICE), save.path.display());
        found.push(CopyFinding::Note(match notice.exists() {
            true => format!("this server has saved writes that the primary lacks; read {}", notice.display()),
            false => format!("{path} has data that a copy has replaced; delete it when you like"),
        }));
    }
    found
}

/// The finding about a standby's last copy. `None` on the primary, and without `copy`.
fn of_copy(site: &StandbyApp<'_>, role: &Role) -> Option<CopyFinding> {
    if site.copying() == Copying::Unknown || role.primary.as_deref() == Some(site.node()) {
        return None;
    }
    Some(match role.age_secs {
        _ if !role.failure.is_empty() => {
            CopyFinding::Fail(format!("{}; `picored copy` tries again", role.failure))
        }
        None => CopyFinding::Fail("this server has no copy of the data yet; run `picored copy`".into()),
        Some(_) => CopyFinding::Ok(promotion::describe_age(site.node(), role)),
    })
}

/// The finding about a new file that names another primary than the current one.
fn of_new_file(site: &StandbyApp<'_>, role: &Role) -> Option<CopyFinding> {
    let (app, new) = (site.app, site.policy.named_primary()?);
    let old = role.primary.as_deref().unwrap_or("no server");
    if new == old {
        return None;
    }
    // The setting `prefer` names the primary, and only a change of that name starts a promotion. Here the daemon's file
    // already names the same server (`role.named`), and no promotion is pending (`is_called`). So installing this file
    // would change nothing.
    if new == role.named && !role.is_called {
        return Some(CopyFinding::Note(format!(
            "the file names {new}, but {old} is the primary; to change that, run `picored promote {app}` on {new}"
        )));
    }

    Some(of_promotion(site, role, old, new))
}

/// Says whether the server `new` could become the primary in place of `old`.
fn of_promotion(site: &StandbyApp<'_>, role: &Role, old: &str, new: &str) -> CopyFinding {
    let change = format!("{new} becomes the primary, in place of {old}");
    let (copying, is_this_server) = (site.copying(), new == site.node());
    if copying == Copying::Made && !is_this_server {
        return CopyFinding::Note(format!("{change}, once {new} has this file"));
    }

    // While the old primary takes writes, the switch needs a last copy, which only picored can make.
    if role.has_writes {
        return if copying != Copying::Made {
            CopyFinding::Fail(format!(
                "{new} lacks the latest writes to {old}; run `picored maint on` there and copy its data, or name {old} \
                 first in \"prefer\""
            ))
        } else if role.failure.is_empty() {
            CopyFinding::Note(format!("{change}. Writes pause for the last copy"))
        } else {
            CopyFinding::Fail(format!(
                "{new} cannot become the primary until `picored copy` works: {}",
                role.failure
            ))
        };
    }

    // Otherwise it depends on the data that the new primary already has, and only that server can judge it.
    if !is_this_server {
        return CopyFinding::Note(change);
    }
    match promotion::obstacle(site, role) {
        Some(obstacle) => CopyFinding::Fail(obstacle),
        None if copying == Copying::Unknown => CopyFinding::Note(change),
        None => CopyFinding::Note(format!("{change}; {}", promotion::describe_age(new, role))),
    }
}
