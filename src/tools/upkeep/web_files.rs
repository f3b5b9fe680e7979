//! Brings picored's files for the web server up to date, as `picored install` would, but without an operator.
//!
//! So it is more careful than `install`. It changes only picored's own files. It reloads no web server whose operator has
//! edited the configuration without loading it. And it puts the old files back if the site answers differently.

use core::time::Duration;
use std::fs::{self, File};
use std::path::Path;

use rustix::fs::{FlockOperation, Mode, flock};
use rustix::process::{geteuid, umask};

use crate::agent::Setup;
use crate::config::Config;
use crate::control::Member;
use crate::control::children::upkeep::WebFilesState;
use crate::driver::disk::files;
use crate::driver::disk::paths::CONFIG_DEFAULT;
use crate::encoding::hash::Fnv;
use crate::encoding::json;
use crate::safety::Waiver;
use crate::tags::Name;
use crate::tools::host::file::Files;
use crate::tools::roster;
use crate::tools::visit::SiteAnswers;
use crate::tools::web::{HandOverPlan, Renewals, WebServers, WebSurvey, WebUpdate};

/// The file in which a running install or deploy notes its shell's process ID (`scripts/lib/deploy-here`).
const SET_UP_RUN: &str = "/etc/picored/.deploy/run";
/// This file exists while the web server may not have loaded the files that are on the disk.
const UNFINISHED: &str = "/etc/picored-web/.unfinished";
/// This file has the hash of the last files that were taken back, and the reason.
const TAKEN_BACK: &str = "/etc/picored-web/.taken-back";
/// How long files that were taken back are not tried again. Each try may cost visitors a second.
const RETRY_AFTER: Duration = Duration::from_secs(3600);

/// Updates the files. The error says why they stay out of date.
pub fn run(path: &Path) -> Result<WebFilesState, String> {
    // The web server's files belong to the installed configuration.
    if path != Path::new(CONFIG_DEFAULT) {
        return Ok(WebFilesState::Current);
    }
    // A set-up takes the same lock when it begins, and so waits for this update.
    let lock = File::open("/etc").map_err(|error| format!("/etc: {}", files::reason(&error)))?;
    if flock(&lock, FlockOperation::NonBlockingLockExclusive).is_err() || is_set_up_running() {
        return Ok(WebFilesState::Postponed);
    }

    let (mut config, _) = files::load_parts(path).map_err(|error| error.text(""))?;
    if config.agent.safety.without.contains(&Waiver::WebUpdates) {
        return Ok(WebFilesState::Current);
    }
    let Some(members) = roster::members(&config) else { return Ok(WebFilesState::Postponed) };
    if !is_loaded(&config, &members) {
        return Ok(WebFilesState::Current);
    }
    roster::complete(&mut config, &members, &|host| files::look_up_host(host).ok());

    // The web server runs as another user, and must be able to read the files.
    umask(Mode::from_raw_mode(0o022));
    update(&config)
}

/// Whether the daemon runs with the servers and checks that the file has now. If not, the operator is still editing it.
fn is_loaded(config: &Config, members: &[Member]) -> bool {
    let in_file = config.agent.setup.map(Setup::tag);
    members
        .iter()
        .any(|member| member.is_self && member.tags.get(&Name::Setup.to_string()) == in_file.as_ref())
}

fn is_set_up_running() -> bool {
    let run = fs::read_to_string(SET_UP_RUN).unwrap_or_default();
    let Some(shell) = run.split_whitespace().next() else { return false };
    fs::read_to_string(format!("/proc/{shell}/cmdline"))
        .is_ok_and(|command| command.contains("picored-deploy"))
}

fn update(config: &Config) -> Result<WebFilesState, String> {
    let installed = HandOverPlan::installed();
    let web_servers = WebServers::find(installed.as_ref().and_then(HandOverPlan::addr));
    // Nothing can be learned about a web server that is not running. One that lacks picored's line uses none of the files.
    let users = web_servers.users_of_picored();
    if users.is_empty() {
        return Ok(WebFilesState::Current);
    }

    let Some(mut sites) = WebSurvey::of(config, &|_| None) else { return Ok(WebFilesState::Current) };
    // That file would be among the operator's own.
    sites.pools_file = None;
    let renewals = Renewals::untested(config);
    let wanted = WebUpdate::own_files(&renewals, Some(&sites));
    let mut update = WebUpdate::plan(&wanted, Some(&sites), &renewals.token);
    if Path::new(UNFINISHED).exists() {
        users.iter().for_each(|name| update.add_reload(name));
    }
    if update.paths.is_empty() && update.reloads.is_empty() {
        return Ok(WebFilesState::Current);
    }

    if !geteuid().is_root() {
        return Err("only root can update them; run `picored install`".into());
    }
    if let Some(obstacle) = web_servers.reload_obstacle(&users) {
        return Err(obstacle);
    }
    replace(config, installed.as_ref(), &update, &wanted)?;
    Ok(WebFilesState::Updated)
}

/// Puts the `wanted` files into effect, and takes them back if the site answers differently.
fn replace(
    config: &Config,
    plan: Option<&HandOverPlan>,
    update: &WebUpdate,
    wanted: &Files,
) -> Result<(), String> {
    let hash = format!("{:08x} ", Fnv::start().write(json::text(wanted).as_bytes()).hash());
    if let Some(why) = recent_refusal(&hash) {
        return Err(why);
    }
    let old = update.paths.iter().filter_map(|path| Some((path.clone(), fs::read_to_string(path).ok()?)));
    let old = Files::from_iter(old);
    let before = SiteAnswers::of(Some(config), plan);

    fs::write(UNFINISHED, "")
        .map_err(|error| format!("cannot write {UNFINISHED}: {}", files::reason(&error)))?;
    let mut result = update.write(wanted);
    if result.is_ok()
        && let Err(change) = before.compare()
    {
        update.write(&old)?;
        let why = format!("they were taken back, because the site changed: {change}; run `picored install`");
        // If the site is not as before with the old files either, the new ones were not the cause.
        if before.compare().is_ok() {
            let _ = fs::write(TAKEN_BACK, hash + &why);
        }
        result = Err(why);
    }
    let _ = fs::remove_file(UNFINISHED);
    result
}

/// Why the files with this hash were taken back, if that was recently.
fn recent_refusal(hash: &str) -> Option<String> {
    let age = fs::metadata(TAKEN_BACK).and_then(|file| file.modified()).ok()?.elapsed().ok()?;
    let text = fs::read_to_string(TAKEN_BACK).ok().filter(|_| age < RETRY_AFTER)?;
    text.strip_prefix(hash).map(String::from)
}
