//! Copies a primary's data to its read-only standbys, and promotes one. `README.md` beside this file has the steps.
//!
//! | Word | Meaning |
//! | --- | --- |
//! | entry, part | One folder or database in the app's setting `copy`. |
//! | source | The server that gives a copy. It is the primary, or another standby if the primary is dead. |
//! | save | A folder on a standby with the data that one copy has replaced. |
//! | store | The folder with all saves of an app. |
//! | lack | Something that a standby would miss as the primary, such as a user. Its text includes the remedy. |
//!
//! This file has the entry points of the commands. `site.copying()` says who copies an app's data: picored (`Made`), or
//! the operator, whose copy has a known age (`Watched`) or not (`Unknown`).

mod crypto;
mod daemon;
mod database;
mod disk;
mod docker;
mod drain;
mod fetch;
mod folder;
mod follow;
mod jobs;
mod key;
mod link;
mod look_up;
mod loss;
mod promotion;
mod proposal;
mod protocol;
mod readiness;
mod record;
mod rights;
mod role_command;
mod rules;
mod serve;
mod set_up;
mod site;
mod sshd;
mod state;
mod store;
mod turns;
mod writers;

pub use proposal::{find as find_site_data, restart_command};
pub use readiness::{CopyFinding, awaits_first_copy, findings as copy_findings};
pub use set_up::{authorize as authorize_peers, catch_up as set_up_copies};
pub use turns::{BeforeCommand, before_command};

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use rustix::fs::Mode;

use crate::agent::StandbyJob;
use crate::config::Config;
use crate::control::copy::CopyStep;
use crate::driver::os::console::{print, print_or_fail};
use crate::driver::os::exit;
use crate::safety::ranking::publish_limit::Copying;
use crate::text::{typed, visible};
use crate::tools::host::terminal;
use crate::tools::roster;
use follow::{CopyCaller, follow_primary};
use promotion::Consent;
use site::StandbyApp;
pub use site::saves_folder;

/// The niceness of a routine copy. It is raised, so that the site's visitors come first.
const NICE: i32 = 10;

/// Runs `__copy STEP CONFIG`, which the daemon, sshd and the uninstaller call.
pub fn run_internal(mut args: impl Iterator<Item = OsString>) -> u8 {
    let step = args.next().unwrap_or_default();
    let path = PathBuf::from(args.next().unwrap_or_default());

    let result = match (StandbyJob::parse(&step.to_string_lossy()), step.to_str()) {
        (Some(StandbyJob::Copy), _) => load(&path).map(|config| copy_all(&config, &path)),
        (Some(StandbyJob::LookUp), _) => load(&path).map(|config| look_up::lines(&config)),
        (Some(StandbyJob::Inspect), _) => load(&path).map(|config| inspect_all(&config, &path)),
        (Some(StandbyJob::Restart), _) => {
            load(&path).map(|config| role_command::run_due(StandbyApp::all(&config, &path)))
        }
        (None, Some(key::SERVE)) => load(&path).and_then(|config| serve::run(&config, &path)),
        (None, Some("remove")) => set_up::remove(),
        (None, _) => Err("there is no such step".into()),
    };
    print_or_fail(result, exit::REFUSED)
}

/// Runs `picored copy` for one app or all, with the configuration at `path`. Returns the exit code.
pub fn copy(path: &Path, app: Option<&str>, is_forced: bool) -> u8 {
    let result = load(path).and_then(|config| {
        let mut sites = named_sites(&config, path, app)?;
        sites.retain(|site| site.copying() != Copying::Unknown);
        if sites.is_empty() {
            return Err("there is nothing to copy; list the data in the app's \"copy\"".into());
        }

        let results = Vec::from_iter(sites.iter().map(|site| with_app(site, catch_up(site, is_forced))));
        results.into_iter().collect::<Result<(), _>>().map(|()| String::new())
    });
    print_or_fail(result, exit::REFUSED)
}

/// Runs `picored promote`, which makes this server the app's primary. Returns the exit code.
pub fn promote(path: &Path, app: &str, is_forced: bool) -> u8 {
    let result = load(path).and_then(|config| {
        let site = named_sites(&config, path, Some(app))?.remove(0);
        let _lock = record::lock(&site)?;
        let consent = match (is_forced, terminal::exists()) {
            (true, _) => Consent::Forced,
            (false, true) => Consent::Asked,
            (false, false) => Consent::Implied,
        };
        with_app(&site, promotion::run(&site, consent, &|line| say(&site, line)))?;

        // The configuration names the primary as the first server in the setting `prefer`.
        let (me, named) = (site.node(), site.policy.named_primary().unwrap_or_default());
        Ok(if me == named {
            String::new()
        } else {
            format!("Nothing else is needed now. With your next change of the configuration, name {me} first in \"prefer\".\n")
        })
    });
    print_or_fail(result, exit::REFUSED)
}

/// Loads the configuration. It also sets the umask, so that only root can read the files of this process.
fn load(path: &Path) -> Result<Config, String> {
    rustix::process::umask(Mode::from_raw_mode(0o077));
    roster::load(path).map(|(config, _)| config).map_err(|error| error.text(""))
}

/// The app that the operator has named, or else all apps with read-only standbys.
fn named_sites<'a>(
    config: &'a Config,
    path: &'a Path,
    app: Option<&str>,
) -> Result<Vec<StandbyApp<'a>>, String> {
    let sites =
        Vec::from_iter(StandbyApp::all(config, path).filter(|site| app.is_none_or(|app| app == site.app)));
    match app {
        Some(app) if sites.is_empty() => {
            Err(format!("this server has no app {} with \"standby\": \"read-only\"", typed(app)))
        }
        _ => Ok(sites),
    }
}

/// Makes the routine copy of each app. It prints nothing, because failures are reported through the control socket. An app is
/// left out while the operator copies or promotes it, or while a release pauses its copy.
fn copy_all(config: &Config, path: &Path) -> String {
    // Start a process group of our own, so that the daemon can end this process together with its children.
    let _ = rustix::process::setsid();
    let _ = rustix::process::setpriority_process(None, NICE);

    for site in StandbyApp::all(config, path).filter(|site| site.policy.has_standby_work()) {
        match record::try_lock(&site) {
            Ok(None) => {}
            Ok(Some(_lock)) if turns::is_paused(&site) => {}
            Ok(Some(_lock)) => drop(follow_primary(&site, CopyCaller::Daemon, &|_| {})),
            Err(why) => drop(site.daemon().report(CopyStep::Fail { why: &why })),
        }
    }
    String::new()
}

/// Makes one app's copy for `picored copy`. It also fails if this server would lack something as the primary.
fn catch_up(site: &StandbyApp<'_>, is_forced: bool) -> Result<(), String> {
    let _lock = record::lock(site)?;
    let caller = if is_forced { CopyCaller::ForcingOperator } else { CopyCaller::Operator };
    let lacks = follow_primary(site, caller, &|line| say(site, line))?;
    if lacks.is_empty() { Ok(()) } else { Err(lacks.join("; also, ")) }
}

/// Looks after each app whose primary this server is. It reports to the daemon whether the data is still there. It also
/// cleans up after this server's time as a standby: it deletes the last dumps, and the saves that have expired.
fn inspect_all(config: &Config, path: &Path) -> String {
    for site in StandbyApp::all(config, path).filter(|site| site.copying() == Copying::Made) {
        if site.daemon().role().is_ok_and(|role| role.primary.as_deref() == Some(site.node())) {
            let _ = loss::inspect(&site);
            if site.daemon().role().is_ok_and(|role| role.has_writes) {
                jobs::keep_running(&site);
            }
            if let Ok(Some(_lock)) = record::try_lock(&site) {
                let _ = std::fs::remove_dir_all(site.folder().join("dumps"));
                store::SaveStore::of(&site).review(&site);
            }
        }
    }
    String::new()
}

/// Puts the app's name before the error.
fn with_app(site: &StandbyApp<'_>, result: Result<(), String>) -> Result<(), String> {
    result.map_err(|why| format!("{}: {}", site.app, visible(&why)))
}

fn say(site: &StandbyApp<'_>, line: &str) {
    print(&format!("{}: {}\n", site.app, visible(line)));
}
