//! What `install` and deploy do for the copy once picored runs with the new file, and what the daemon repeats.
//!
//! `authorize` lets the other servers log in here. `follow_primary` makes one copy, or promotes this server if it is *called*
//! (`role.is_called`): the operator has changed `prefer` in the configuration file to name it first.
//!
//! `site.copying()` says who copies the data: picored (`Made`), or the operator, with a program that prints the data's age
//! (`Watched`) or without one (`Unknown`). `role.has_writes` means that the primary takes writes. A *lack* is something that
//! this server would miss as the primary, such as a user.

use core::time::Duration;
use std::path::Path;
use std::time::Instant;
use std::{fs, thread};

use super::fetch::repair::{self, Threshold};
use super::fetch::{self, CopyOccasion};
use super::key::{self, SshKey};
use super::link::SshLink;
use super::record::CopyRecord;
use super::site::{FOLDER, Say, StandbyApp};
use super::store::SaveStore;
use super::{promotion, record};
use crate::config::Config;
use crate::config::data::Data;
use crate::control::Role;
use crate::control::copy::CopyStep;
use crate::driver::disk::files;
use crate::safety::ranking::backup::Copying;
use crate::text::duration;
use crate::tools::host::program;
use crate::tools::host::sandbox;

/// The age at which a copy that the operator makes with other tools counts as failing.
const AGE_MAX: Duration = Duration::from_secs(15 * 60);
/// The longest wait for the daemon to settle, and to hear from the primary.
const PATIENCE: Duration = Duration::from_secs(30);
/// The name of the systemd drop-in that widens the sandbox. The shipped unit keeps picored from writing to /home and /usr,
/// and from setting a folder's set-group-ID bit.
const DROP_IN: &str = "copy.conf";
const DROP_IN_TEXT: &str =
    "# picored has written this, because the copy of the data must keep its owners and modes.
[Service]
ProtectSystem=no
ProtectHome=no
RestrictSUIDSGID=no
CapabilityBoundingSet=CAP_FSETID
";

/// Who has asked for a copy.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum CopyCaller {
    Daemon,
    Operator,
    /// The operator, with `--force`.
    ForcingOperator,
}

/// Lets the other servers copy from this one if an app needs that, and otherwise removes their access. Standbys do so too,
/// because every server may become the primary. Returns a line for the operator if `authorized_keys` has changed.
pub fn authorize(config: &Config, path: &Path, program: &str) -> Result<Option<&'static str>, String> {
    let is_needed = StandbyApp::all(config, path).any(|site| site.copying() == Copying::Made);
    let keys = if is_needed { SshKey::all(config)? } else { Vec::new() };

    if is_needed {
        sandbox::widen(DROP_IN, DROP_IN_TEXT)?;
    } else {
        remove_work();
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

/// Makes the first copy of each site, and any promotion that the file asks for. Returns the failures.
pub fn catch_up(config: &Config, path: &Path, say: Say<'_>) -> Vec<String> {
    let umask = rustix::process::umask(rustix::fs::Mode::from_raw_mode(0o077));
    let mut faults = Vec::new();

    for site in StandbyApp::all(config, path).filter(|site| site.copying() != Copying::Unknown) {
        let Some(role) = settled_role(&site) else { continue };
        if role.has_writes || role.is_called || role.primary.as_deref() == Some(site.node()) {
            let say = |line: &str| say(&format!("{}: {line}", site.app));
            let result =
                record::lock(&site).and_then(|_lock| follow_primary(&site, CopyCaller::Operator, &say));
            match result {
                Ok(lacks) => {
                    for lack in lacks {
                        say(&format!("WARNING: this standby could not take over fully: {lack}"));
                    }
                }
                Err(why) if role.is_called => {
                    faults.push(format!("{} was not promoted for {}: {why}", site.node(), site.app))
                }
                Err(why) => faults.push(format!("the data of {} was not copied: {why}", site.app)),
            }
        }
    }
    rustix::process::umask(umask);
    faults
}

/// Waits until the daemon has settled and knows of a primary or a copy, but at most for [`PATIENCE`]. Returns `None` if this
/// server is still the only member, or if the daemon does not answer.
fn settled_role(site: &StandbyApp<'_>) -> Option<Role> {
    let began = Instant::now();
    loop {
        let role = site.daemon().role().ok();
        let is_alone = site.daemon().members().is_ok_and(|members| members.len() == 1);
        if is_alone {
            return None;
        }
        let is_known = role.as_ref().is_some_and(|role| {
            role.has_settled && (role.has_writes || role.is_called || role.age_secs.is_some())
        });
        if is_known || began.elapsed() > PATIENCE {
            return role;
        }
        thread::sleep(PATIENCE / 100);
    }
}

/// Makes one copy from the primary, or the promotion that the file asks for. Returns what this standby would lack as the
/// primary.
///
/// The caller must hold the app's lock. A failed copy is also reported to the daemon.
pub(super) fn follow_primary(
    site: &StandbyApp<'_>,
    caller: CopyCaller,
    say: Say<'_>,
) -> Result<Vec<String>, String> {
    let role = site.daemon().role()?;
    if role.primary.as_deref() == Some(site.node()) {
        say(&format!("{} is the primary", site.node()));
        return Ok(Vec::new());
    }
    let record = CopyRecord::read(site);
    let was_refused = record.refusal.is_some();
    // The promotion is no longer asked for, so its refusal must not block a later one.
    if was_refused && !role.is_called {
        CopyRecord { refusal: None, ..record }.write(site)?;
    }
    // Each attempt stops the site's writes, so the daemon does not repeat a promotion that was refused.
    let waits_for_operator = was_refused && caller == CopyCaller::Daemon && role.has_writes;
    if role.is_called && !waits_for_operator {
        return promotion::run(site, false, say).map(|()| Vec::new());
    }

    let result = match (&site.parts()[..], &role.primary) {
        ([(_, Data::Age(program))], _) => return report_age(site, program, say).map(|()| Vec::new()),
        (_, None) => Err("no server is the primary; see `picored status`".into()),
        (_, Some(primary)) => {
            let occasion = if caller == CopyCaller::ForcingOperator {
                CopyOccasion::Forced
            } else {
                CopyOccasion::Routine
            };
            SshLink::open(site, primary).and_then(|link| fetch::run(&link, occasion, say))
        }
    };
    if let Err(why) = &result {
        let _ = site.daemon().report(CopyStep::Fail { why });
        SaveStore::of(site).review(site);
        // No new copy will come soon, and this server may be serving the readers. If a database here has lost half of its
        // rows, load the last dump again.
        if !role.has_writes {
            let _ = repair::run(site, Threshold::HalfLost);
        }
    }
    result
}

/// Asks the operator's program how old the data here is, and tells the daemon. It fails above [`AGE_MAX`].
fn report_age(site: &StandbyApp<'_>, program: &str, say: Say<'_>) -> Result<(), String> {
    let age = read_age(program).inspect_err(|why| drop(site.daemon().report(CopyStep::Fail { why })))?;
    let text = format!("the data here is {} old", duration(age));

    let fault = if age > AGE_MAX { Some(text.as_str()) } else { None };
    site.daemon().report(CopyStep::Done { age_secs: age.as_secs(), fault })?;
    if age > AGE_MAX {
        return Err(text);
    }
    say(&text);
    Ok(())
}

fn read_age(program: &str) -> Result<Duration, String> {
    files::check_program(program.as_ref())?;
    let said = program::run(program::command("timeout").args(["30", program]));
    let said = said.map_err(|why| format!("{program}{}", why.trim_start_matches("timeout")))?;

    let whole = said.trim().split('.').next().unwrap_or_default();
    whole.parse().map(Duration::from_secs).map_err(|_| format!("{program} prints no number of seconds"))
}

/// Removes the key and the working files of the copy, for the uninstaller. Returns the text to print.
pub(super) fn remove() -> Result<String, String> {
    key::authorize(&[], "", "")?;
    remove_work();
    Ok(if Path::new(FOLDER).exists() {
        format!("kept the data that copies have replaced, in {FOLDER}\n")
    } else {
        String::new()
    })
}

/// Removes the working files of the copy and its drop-in. The saves stay, because they may be the only copy of some writes.
fn remove_work() {
    let apps = Path::new(FOLDER).join("apps");
    for app in fs::read_dir(&apps).into_iter().flatten().flatten().map(|entry| entry.path()) {
        for name in ["dumps", "out", "tmp"] {
            let _ = fs::remove_dir_all(app.join(name));
        }
        for name in ["record.json", "served.json"] {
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
