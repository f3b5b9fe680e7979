//! What `install`, deploy and the uninstaller do for the copy.
//!
//! Once picored runs with the new configuration file, [`authorize`] lets the other servers log in here, and [`catch_up`] makes the
//! first copy. [`remove`] takes back all that the copy has set up.
//!
//! `site.copying()` is `Made` if picored copies the data, `Watched` if the operator does and a program reports the
//! copy's age, and `Unknown` if picored knows nothing about the copy.

use core::time::Duration;
use std::path::Path;
use std::time::Instant;
use std::{fs, thread};

use super::follow::{CopyCaller, follow_primary};
use super::key::{self, SshKey};
use super::record;
use super::site::{FOLDER, Say, StandbyApp};
use crate::config::Config;
use crate::control::Role;
use crate::safety::ranking::publish_limit::Copying;
use crate::tools::host::sandbox;

/// The longest wait for a daemon that has just started to learn the cluster (to *settle*), and to hear from the
/// primary.
const SETTLE_WAIT_MAX: Duration = Duration::from_secs(30);
/// The name of the systemd drop-in that gives picored's service the rights that the copy needs. Without it, the shipped
/// unit keeps picored from writing to /home and /usr, from setting a folder's set-group-ID bit, and from seeing which
/// files the application has open.
const DROP_IN: &str = "copy.conf";
const DROP_IN_TEXT: &str =
    "# picored has written this, because the copy of the data must keep its owners and modes.
[Service]
ProtectSystem=no
ProtectHome=no
RestrictSUIDSGID=no
CapabilityBoundingSet=CAP_FSETID CAP_SYS_PTRACE
";

/// Lets the other servers copy from this one if an app needs that, and otherwise removes their access. A standby grants
/// that access too, because every server may become the primary.
///
/// `path` is the configuration file, and `program` is picored's own path. Both go into the command that the key may
/// run. Returns a line for the operator if `authorized_keys` has changed.
pub fn authorize(config: &Config, path: &Path, program: &str) -> Result<Option<&'static str>, String> {
    let is_needed = StandbyApp::all(config, path).any(|site| site.copying() == Copying::Made);
    let keys = if is_needed { SshKey::all(config)? } else { Vec::new() };

    if is_needed {
        sandbox::widen(DROP_IN, DROP_IN_TEXT)?;
    } else {
        remove_working_files();
    }
    let has_changed = key::authorize(&keys, program, &path.to_string_lossy())?;
    if !has_changed {
        return Ok(None);
    }
    Ok(Some(if is_needed {
        "added a key to root's authorized_keys, which opens no shell, and serves only to copy the data and to promote a standby"
    } else {
        "removed the key of the copy from root's authorized_keys"
    }))
}

/// Makes the first copy of each site, and any promotion that the configuration file at `path` asks for. Returns the
/// failures.
pub fn catch_up(config: &Config, path: &Path, say: Say<'_>) -> Vec<String> {
    // The files that are created meanwhile are private to their owner.
    let umask = rustix::process::umask(rustix::fs::Mode::from_raw_mode(0o077));
    let mut failures = Vec::new();
    for site in StandbyApp::all(config, path).filter(|site| site.policy.has_standby_work()) {
        failures.extend(catch_up_site(&site, &|line| say(&format!("{}: {line}", site.app))).err());
    }
    rustix::process::umask(umask);
    failures
}

/// Copies one site's data from its primary, or promotes this server if the configuration asks for that.
fn catch_up_site(site: &StandbyApp<'_>, say: Say<'_>) -> Result<(), String> {
    let Some(role) = settled_role(site) else { return Ok(()) };
    let is_primary = role.primary.as_deref() == Some(site.node());
    let (primary_takes_writes, is_promotion_wanted) = (role.has_writes, role.is_called);
    if !primary_takes_writes && !is_promotion_wanted && !is_primary {
        return Ok(()); // This standby has no working primary to copy from, and is not to be promoted.
    }

    match record::lock(site).and_then(|_lock| follow_primary(site, CopyCaller::SetUp, say)) {
        // Each `lack` is something that this standby would miss as the primary, such as a user.
        Ok(lacks) => {
            for lack in lacks {
                say(&format!("WARNING: this standby could not take over fully: {lack}"));
            }
            Ok(())
        }
        Err(why) if is_promotion_wanted => {
            Err(format!("{} was not promoted for {}: {why}", site.node(), site.app))
        }
        // The upgrade must go on to the primary.
        Err(why) if role.primary.as_deref().is_some_and(|primary| site.version_gap(primary).is_some()) => {
            say(&why);
            Ok(())
        }
        Err(why) => Err(format!("the data of {} was not copied: {why}", site.app)),
    }
}

/// Asks the daemon for this server's role in the site. It waits until the daemon has settled and the role is
/// informative, but at most for [`SETTLE_WAIT_MAX`]. Returns `None` if this server is still the only member, or if the
/// daemon does not answer.
fn settled_role(site: &StandbyApp<'_>) -> Option<Role> {
    let began = Instant::now();
    loop {
        let role = site.daemon().role().ok();
        let is_alone = site.daemon().members().is_ok_and(|members| members.len() == 1);
        if is_alone {
            return None;
        }
        // The role is informative once the primary takes writes (`has_writes`), this server is to be promoted
        // (`is_called`), or this server has a copy already (`age_secs`).
        let is_known = role.as_ref().is_some_and(|role| {
            role.has_settled && (role.has_writes || role.is_called || role.age_secs.is_some())
        });
        if is_known || began.elapsed() > SETTLE_WAIT_MAX {
            return role;
        }
        thread::sleep(SETTLE_WAIT_MAX / 100);
    }
}

/// Removes the key and the working files of the copy, for the uninstaller. Returns the text to print.
pub(super) fn remove() -> Result<String, String> {
    // An empty list of keys removes picored's lines. The paths of the program and the configuration are then not
    // needed.
    key::authorize(&[], "", "")?;
    remove_working_files();
    Ok(if Path::new(FOLDER).exists() {
        format!("kept the data that copies have replaced, in {FOLDER}\n")
    } else {
        String::new()
    })
}

/// Removes the working files of the copy, and its drop-in. Each app's folder `saved` stays unless it is empty. It has
/// the data that copies have replaced, and some writes may exist nowhere else.
fn remove_working_files() {
    let apps = Path::new(FOLDER).join("apps");
    for app in fs::read_dir(&apps).into_iter().flatten().flatten().map(|entry| entry.path()) {
        for name in ["dumps", "out", "tmp"] {
            let _ = fs::remove_dir_all(app.join(name));
        }
        for name in ["record.json", "served.json", "role-command.log", "role-command.lock"] {
            let _ = fs::remove_file(app.join(name));
        }
        let _ = fs::remove_dir(app.join("saved"));
        let _ = fs::remove_dir(app);
    }
    let _ = fs::remove_file(Path::new(FOLDER).join("key"));
    sandbox::narrow(DROP_IN);
    let _ = fs::remove_dir(apps);
    let _ = fs::remove_dir(FOLDER);
}
