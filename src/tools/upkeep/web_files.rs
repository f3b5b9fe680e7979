//! Brings picored's files for the web server up to date, as `picored install` would, but without an operator.
//!
//! So it is more careful than `install`. It changes only picored's own files. It reloads no web server whose operator has
//! edited the configuration without loading it. And it puts the old files back if the site answers differently.

use core::time::Duration;
use std::fs::{self, File};
use std::path::Path;

use rustix::fs::{FlockOperation, Mode, flock};
use rustix::process::{geteuid, umask};
use serde::{Deserialize, Serialize};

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
use crate::tools::host::file::{Access, Files, Replacement};
use crate::tools::visit::{RELOAD_TIME, SiteAnswers};
use crate::tools::web::{HandOverPlan, Renewals, WebServers, WebSurvey, WebUpdate};
use crate::tools::{client, roster};

/// The file in which a running install or deploy notes its shell's process ID (`scripts/lib/deploy-here`).
const SET_UP_RUN: &str = "/etc/picored/.deploy/run";
/// The file with the [`Change`] that has begun, and has neither passed its test nor been taken back.
const UNFINISHED: &str = "/etc/picored-web/.unfinished";
/// The file with the last [`Failure`].
const FAILED: &str = "/etc/picored-web/.failed";
/// How long files that have failed are not tried again. The cause may have been brief, such as a line that was down.
const RETRY_SECS_MIN: u64 = 30;
/// That time doubles with each failure up to this limit, because each try may cost visitors a second.
const RETRY_SECS_MAX: u64 = 3_600;

/// Updates the files. The error says why they stay out of date.
pub fn run(path: &Path) -> Result<WebFilesState, String> {
    // The web server's files belong to the installed configuration.
    if path != Path::new(CONFIG_DEFAULT) {
        return Ok(WebFilesState::Current);
    }
    // The web server runs as another user, and must be able to read the files.
    umask(Mode::from_raw_mode(0o022));
    let Some(members) = roster::members_at(&client::named(path).control) else {
        return Ok(WebFilesState::Postponed);
    };

    // The marks come first, because they protect the site while anything stops the update.
    let present = roster::present_addresses(&members);
    let marked = HandOverPlan::installed().map_or(Ok(()), |plan| plan.trust_only(&present));
    let state = update_if_allowed(path, &members);
    // The status has one line for each problem, but a web server may print several.
    marked.and(state).map_err(|why| why.replace('\n', " "))
}

fn update_if_allowed(path: &Path, members: &[Member]) -> Result<WebFilesState, String> {
    // A set-up takes the same lock when it begins, and so waits for this update.
    let lock = File::open("/etc").map_err(|error| format!("/etc: {}", files::reason(&error)))?;
    if flock(&lock, FlockOperation::NonBlockingLockExclusive).is_err() || is_set_up_running() {
        return Ok(WebFilesState::Postponed);
    }

    let (mut config, _) = files::load_parts(path)
        .map_err(|_| format!("{CONFIG_DEFAULT} is invalid; run `picored check-config`"))?;
    if config.agent.safety.without.contains(&Waiver::WebUpdates) {
        return Ok(WebFilesState::Current);
    }
    roster::complete(&mut config, members, &|host| files::look_up_host(host).ok());
    update(&config, members)
}

fn is_set_up_running() -> bool {
    let run = fs::read_to_string(SET_UP_RUN).unwrap_or_default();
    let Some(shell) = run.split_whitespace().next() else { return false };
    fs::read_to_string(format!("/proc/{shell}/cmdline"))
        .is_ok_and(|command| command.contains("picored-deploy"))
}

fn update(config: &Config, members: &[Member]) -> Result<WebFilesState, String> {
    if let Some(interrupted) = Change::unfinished() {
        interrupted.take_back()?;
    }
    let Some(installed) = HandOverPlan::installed() else { return Ok(WebFilesState::Current) };
    let Some(mut sites) = WebSurvey::of(config, &|_| None) else { return Ok(WebFilesState::Current) };

    // If the right files are unknown, it can still be seen that the installed ones have a wrong address.
    let is_read = !WebServers::find(installed.addr()).users_of_picored().is_empty();
    if let Some(why) = why_unknown(config, members, is_read) {
        let is_outdated =
            (is_read || installed.had_line()) && installed.addresses() != sites.plan.addresses();
        return if is_outdated { Err(why) } else { Ok(WebFilesState::Current) };
    }

    // That file would be among the operator's own.
    sites.pools_file = None;
    let renewals = Renewals::untested(config);
    let wanted = WebUpdate::own_files(&renewals, Some(&sites));
    let update = WebUpdate::plan(&wanted, Some(&sites), &renewals.token);
    if update.paths.is_empty() {
        return Ok(WebFilesState::Current);
    }

    let change = Change::new(update, wanted);
    require_no_edit()?;
    if let Some(failure) = Failure::of(&change).filter(Failure::is_recent) {
        return Err(failure.why);
    }
    change.make(&SiteAnswers::of(Some(config), Some(&installed)))?;
    Ok(WebFilesState::Updated)
}

/// Why this process cannot render the files that `install` would. `is_read` is set if it has found a running web server
/// with picored's line.
fn why_unknown(config: &Config, members: &[Member], is_read: bool) -> Option<String> {
    if !geteuid().is_root() {
        // Another user cannot even read the settings of the ACME clients.
        Some("only root can update them; run `picored install`".into())
    } else if !is_loaded(config, members) {
        Some(format!("{CONFIG_DEFAULT} has changed since picored has loaded it; run `picored install`"))
    } else if !is_read {
        Some("picored finds no running web server with its line; start it, or run `picored install`".into())
    } else {
        None
    }
}

/// Whether the daemon runs with the servers and checks that the file has now. If not, the operator is still editing it.
fn is_loaded(config: &Config, members: &[Member]) -> bool {
    let in_file = config.agent.setup.map(Setup::tag);
    members
        .iter()
        .any(|member| member.is_self && member.tags.get(&Name::Setup.to_string()) == in_file.as_ref())
}

/// Fails if a reload would activate an edit of the operator's, or might do so.
fn require_no_edit() -> Result<(), String> {
    let web_servers = WebServers::find(HandOverPlan::installed().and_then(|plan| plan.addr()));
    web_servers.reload_obstacle(&web_servers.users_of_picored()).map_or(Ok(()), Err)
}

/// An update, with all that is needed to take it back.
#[derive(Serialize, Deserialize)]
struct Change {
    update: WebUpdate,
    /// The files that change, as far as they have existed before.
    old: Files,
    new: Files,
}

impl Change {
    fn new(update: WebUpdate, mut wanted: Files) -> Self {
        wanted.retain(|path, _| update.paths.contains(path));
        let old = update.paths.iter().filter_map(|path| Some((path.clone(), fs::read_to_string(path).ok()?)));
        Self { old: old.collect(), new: wanted, update }
    }

    /// The change that an earlier process has begun, unless a set-up has written other files since then.
    fn unfinished() -> Option<Self> {
        let change: Self = json::read(&fs::read(UNFINISHED).ok()?).ok()?;
        for (path, new) in &change.new {
            let current = fs::read_to_string(path).ok();
            if current.as_ref() != Some(new) && current.as_ref() != change.old.get(path) {
                let _ = fs::remove_file(UNFINISHED);
                return None;
            }
        }
        Some(change)
    }

    /// Puts the new files into effect, and takes them back unless the sites answer as `before`.
    fn make(&self, before: &SiteAnswers<'_>) -> Result<(), String> {
        // The visits have taken a while, in which the operator may have saved a file.
        require_no_edit()?;
        Replacement::of(UNFINISHED.as_ref(), Access::Private)
            .write(json::text(self).as_bytes())
            .map_err(|error| format!("cannot write to /etc/picored-web: {}", files::reason(&error)))?;

        if let Err(why) = self.update.write(&self.new) {
            let _ = fs::remove_file(UNFINISHED);
            return Err(Failure::record(self, why));
        }
        if let Err(difference) = before.compare() {
            self.take_back()?;
            let why = format!(
                "they were taken back, because the site changed: {difference}; run `picored install`"
            );
            return Err(Failure::record(self, why));
        }
        let _ = fs::remove_file(UNFINISHED);
        let _ = fs::remove_file(FAILED);
        Ok(())
    }

    /// Puts the old files into effect again. If that fails, the change stays unfinished, and the next run goes on here.
    fn take_back(&self) -> Result<(), String> {
        // The files come back even if no reload is possible, so that the web server can start.
        self.update.files_only().write(&self.old)?;
        require_no_edit()?;
        self.update.write(&Files::new())?;
        std::thread::sleep(RELOAD_TIME);
        let _ = fs::remove_file(UNFINISHED);
        Ok(())
    }

    fn hash(&self) -> u32 {
        Fnv::start().write(json::text(&self.new).as_bytes()).hash()
    }
}

/// A change that the web server has refused, or that was taken back.
#[derive(Serialize, Deserialize)]
struct Failure {
    /// The hash of its new files.
    hash: u32,
    why: String,
    /// How long the same files are not tried again.
    retry_secs: u64,
}

impl Failure {
    /// The last failure, if it was one of this change.
    fn of(change: &Change) -> Option<Self> {
        let failure: Self = json::read(&fs::read(FAILED).ok()?).ok()?;
        (failure.hash == change.hash()).then_some(failure)
    }

    fn is_recent(&self) -> bool {
        let Ok(written_at) = fs::metadata(FAILED).and_then(|file| file.modified()) else { return false };
        written_at.elapsed().is_ok_and(|age| age < Duration::from_secs(self.retry_secs))
    }

    /// Notes that `change` has failed, and returns `why`.
    fn record(change: &Change, why: String) -> String {
        let retry_secs =
            Self::of(change).map_or(RETRY_SECS_MIN, |last| (2 * last.retry_secs).min(RETRY_SECS_MAX));
        let failure = Self { hash: change.hash(), why, retry_secs };
        let _ = fs::write(FAILED, json::text(&failure));
        failure.why
    }
}
