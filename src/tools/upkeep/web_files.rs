//! Writes picored's files for the web server anew when the operator has changed a setting that they depend on.
//!
//! It tests them, but reloads nothing. A reload would load whatever else lies on the disk, and end connections.

use std::fs::{self, File};
use std::path::Path;

use rustix::fs::{FlockOperation, Mode, flock};
use rustix::process::{geteuid, umask};
use serde::{Deserialize, Serialize};

use crate::agent::Setup;
use crate::config::Config;
use crate::control::Member;
use crate::control::children::upkeep::UpkeepResult;
use crate::driver::disk::files;
use crate::driver::disk::paths::CONFIG_DEFAULT;
use crate::encoding::hash::Fnv;
use crate::encoding::json;
use crate::safety::Waiver;
use crate::tags::Name;
use crate::tools::host::file::Files;
use crate::tools::web::{HandOverPlan, Renewals, WebServers, WebSurvey, WebUpdate};
use crate::tools::{client, roster};

/// The file in which a running install or deploy notes its shell's process ID (`scripts/lib/deploy-here`).
const SET_UP_RUN: &str = "/etc/picored/.deploy/run";
/// The file with the last [`Refusal`].
const REFUSED: &str = "/etc/picored-web/.refused";
const ADVICE: &str = "run `picored install`";

/// Updates the files. The error says why the web server does not have current ones.
pub fn run(path: &Path) -> Result<UpkeepResult, String> {
    // The files belong to the installed configuration. Another user than root cannot read all that they are made from.
    if path != Path::new(CONFIG_DEFAULT) || !geteuid().is_root() {
        return Ok(UpkeepResult::Current);
    }
    // The web server runs as another user, and must be able to read the files.
    umask(Mode::from_raw_mode(0o022));
    let Some(members) = roster::members_at(&client::named(path).control) else {
        return Ok(UpkeepResult::Postponed);
    };

    // A set-up takes the same lock when it begins, and so waits for this update.
    let lock = File::open("/etc").map_err(|error| format!("/etc: {}", files::reason(&error)))?;
    if flock(&lock, FlockOperation::NonBlockingLockExclusive).is_err() || is_set_up_running() {
        return Ok(UpkeepResult::Postponed);
    }

    let (mut config, _) = files::load_parts(path)
        .map_err(|_| format!("{CONFIG_DEFAULT} is invalid; run `picored check-config`"))?;
    if config.agent.safety.without.contains(&Waiver::WebUpdates) || !is_loaded(&config, &members) {
        return Ok(UpkeepResult::Current);
    }
    roster::complete(&mut config, &members, &|_| None);
    update(&config)
}

fn is_set_up_running() -> bool {
    let run = fs::read_to_string(SET_UP_RUN).unwrap_or_default();
    let Some(shell) = run.split_whitespace().next() else { return false };
    fs::read_to_string(format!("/proc/{shell}/cmdline"))
        .is_ok_and(|command| command.contains("picored-deploy"))
}

/// Whether the daemon runs with the servers and checks that the file has now. If not, the operator is still editing it.
fn is_loaded(config: &Config, members: &[Member]) -> bool {
    let in_file = config.agent.setup.map(Setup::tag);
    members
        .iter()
        .any(|member| member.is_self && member.tags.get(&Name::Setup.to_string()) == in_file.as_ref())
}

fn update(config: &Config) -> Result<UpkeepResult, String> {
    let Some(installed) = HandOverPlan::installed() else { return Ok(UpkeepResult::Current) };
    // The right files are known only while a web server runs with them.
    let web_servers = WebServers::find(installed.addr());
    if web_servers.users_of_picored().is_empty() {
        return Ok(UpkeepResult::Current);
    }
    let Some(mut sites) = WebSurvey::of(config, &|_| None) else { return Ok(UpkeepResult::Current) };
    // That file would be among the operator's own.
    sites.pools_file = None;

    let renewals = Renewals::untested(config);
    let wanted = WebUpdate::own_files(&renewals, Some(&sites));
    let update = WebUpdate::plan(&wanted, Some(&sites), &renewals.token).without_reload();
    if !update.reloads.is_empty() {
        // Without an answer of picored's line, the operator's reload could not be seen.
        installed.is_loaded().ok_or(ADVICE)?;
        // A configuration that fails already would be no test of the new files.
        web_servers.test(&update.reloads).map_err(|why| format!("{why}; {ADVICE}"))?;
    }
    if !update.paths.is_empty() {
        write(&update, &wanted)?;
    }

    if !update.reloads.is_empty()
        && HandOverPlan::installed().and_then(|plan| plan.is_loaded()) == Some(false)
    {
        return Err(format!("new ones are written and tested; reload {}", update.reloads.join(" and ")));
    }
    Ok(if update.has_files_to_load() { UpkeepResult::Updated } else { UpkeepResult::Current })
}

/// New files that have failed their test. They are not tried again, because the web server could start during a try.
#[derive(Serialize, Deserialize)]
struct Refusal {
    /// The hash of the files.
    hash: u32,
    why: String,
}

/// Writes and tests the files. After an error, the old ones are back.
fn write(update: &WebUpdate, wanted: &Files) -> Result<(), String> {
    let hash = Fnv::start().write(json::text(wanted).as_bytes()).hash();
    let last = fs::read(REFUSED).ok().and_then(|bytes| json::read::<Refusal>(&bytes).ok());
    if let Some(last) = last.filter(|last| last.hash == hash) {
        return Err(last.why);
    }

    update.stage(wanted)?;
    let Some(failure) = update.apply().failure else { return Ok(()) };
    let refusal = Refusal { hash, why: format!("{failure}; {ADVICE}") };
    let _ = fs::write(REFUSED, json::text(&refusal));
    Err(refusal.why)
}
