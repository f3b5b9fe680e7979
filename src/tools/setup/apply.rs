//! The third phase of a set-up: the steps before and after the change of a server. The change itself is made by the shell
//! functions `remember`, `run_installer` and `go_live`, which also undo it after a failure.
//!
//! A *last run* is one more run of an old handler, for a DNS name that the new file no longer has. It takes the retired
//! servers' addresses out of that name. A *note* is a file that lists the last runs or test alerts that are still to do, so
//! that they survive an interrupted set-up.

use core::time::Duration;
use std::collections::BTreeSet;
use std::fs::{self, DirBuilder};
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

use serde::Serialize;
use serde_json::{Value, json};

use super::daemon::{self, retry};
use super::facts::{CONFIG, LAST_RUNS, LastRun, UNTESTED_ALERTS, last_release, listed};
use super::last_run::LAST_RUN;
use super::plan::json_edit::with_member;
use super::plan::work::Work;
use super::survey::read_text;
use crate::agent::state::{OF_NEWCOMER, Saved};
use crate::config::Config;
use crate::control::{Request, TestResult};
use crate::driver::disk::files;
use crate::encoding::json;
use crate::text::visible;
use crate::tools::host::file::{Access, Owner, Replacement};
use crate::tools::host::program::all_output;
use crate::tools::lookup::{self, DnsClient};
use crate::tools::standby::{authorize_peers, set_up_copies};

/// Where the old configuration is written, so that a handler's last run can load it.
const EARLIER: &str = "/etc/picored/.deploy/earlier.json";
/// The daemon's state folder. Its owner is the user that picored runs as.
const STATE_FOLDER: &str = "/var/lib/picored";
const LAST_RUN_PATIENCE: Duration = Duration::from_secs(15);
const LAST_RUN_PAUSE: Duration = Duration::from_secs(7);
/// How long a test alert is retried. The daemon refuses a test while the handler is sending a real alert.
const ALERT_PATIENCE: Duration = Duration::from_secs(150);

/// The report of one step for the operator: what it has done, and what has failed.
#[derive(Default, Serialize)]
pub struct StepReport {
    pub lines: Vec<String>,
    pub faults: Vec<String>,
}

/// Stores what is left to do after the change, so that the next run can finish an interrupted one. Call it before the
/// change.
pub fn note(work: &Work) -> Result<(), String> {
    write_note(LAST_RUNS, &work.last_runs)?;
    write_note(UNTESTED_ALERTS, &work.untested_alerts)?;
    if !work.awaits_admission {
        return Ok(());
    }

    // No other server could test this one's web port. The flag in the state file keeps it out of DNS until a peer has
    // reached it. `OF_NEWCOMER` is a whole state file with that flag.
    let path = Path::new(&work.state_file);
    let saved = fs::read_to_string(path).ok().filter(|text| Saved::parse(text).is_ok());
    let text = saved.map_or(OF_NEWCOMER.into(), |text| with_member(&text, "is_newcomer", "true"));
    write_private(path, &text, path.parent().map_or(Owner::ThisProcess, owner_of))
}

/// Gives a new server the number of the last release, so that its copy of the sites counts as current. Call it once the
/// daemon runs.
pub fn number_release(work: &Work) {
    let Some(surveyed) = work.release else { return };
    let number = surveyed.max(last_release(&daemon::members()));
    if number > 0 {
        daemon::ask::<Value>(&Request::Release { number });
    }
}

/// Runs the old handlers once more for the DNS names that have left the file. A run that fails stays in [`LAST_RUNS`].
pub fn finish_names(work: &Work) -> Result<StepReport, String> {
    let mut left = work.last_runs.clone();
    let mut done = StepReport::default();

    let _ = retry(LAST_RUN_PATIENCE, || {
        // Only the faults of the last attempt are reported.
        if !done.faults.is_empty() {
            done.faults.clear();
            std::thread::sleep(LAST_RUN_PAUSE);
        }
        for run in core::mem::take(&mut left) {
            match perform(&run, &work.program()) {
                Ok(()) => done.lines.push(run.to_string()),
                Err(why) => {
                    done.faults.push(format!(
                        "{} should keep only {}: {why}",
                        run.name,
                        listed(run.kept.keys())
                    ));
                    left.push(run);
                }
            }
        }
        if left.is_empty() { Ok(()) } else { Err(()) }
    });

    if !left.is_empty() {
        done.faults.push(format!(
            "Try again. Or correct those records yourself, and delete {LAST_RUNS} on {}.",
            work.name
        ));
    }
    write_note(LAST_RUNS, &left).map(|()| done)
}

/// Lets the other servers copy this server's data. Call it once the daemon runs.
pub fn authorize_copy(work: &Work) -> Result<StepReport, String> {
    let line = authorize_peers(&installed_config()?, CONFIG.as_ref(), &work.program())?;
    Ok(StepReport { lines: line.into_iter().map(String::from).collect(), faults: Vec::new() })
}

/// Makes a standby's first copy, and carries out a promotion that the file asks for. Call it after [`authorize_copy`]
/// has run on the primary.
pub fn copy_data(say: &dyn Fn(&str)) -> Result<Vec<String>, String> {
    Ok(set_up_copies(&installed_config()?, CONFIG.as_ref(), &|line| say(&visible(line))))
}

fn installed_config() -> Result<Config, String> {
    files::load_parts(CONFIG.as_ref()).map(|(config, _)| config).map_err(|error| error.text(""))
}

/// Sends a real alert through each untested handler, because only that shows that alerts arrive. Every server must do
/// this, since each has its own mailer.
pub fn test_alerts(work: &Work) -> Result<StepReport, String> {
    let mut done = StepReport::default();
    let mut left = Vec::new();

    for handler in &work.untested_alerts {
        match send_test_alert(&work.program(), handler) {
            Ok(line) => done.lines.push(line),
            Err(why) => {
                done.faults.push(format!("the handler {handler} cannot send alerts: {}", why.trim()));
                left.push(handler);
            }
        }
    }
    write_note(UNTESTED_ALERTS, &left).map(|()| done)
}

fn send_test_alert(program: &str, handler: &str) -> Result<String, String> {
    let result = retry(ALERT_PATIENCE, || {
        let (Ok(said) | Err(said)) =
            all_output(Command::new(program).args(["test-handler", handler, "--send", "--json"]), "");
        let mut results = said.lines().filter_map(|line| json::read::<TestResult>(line).ok());
        results.find(|result| !result.handler.is_empty()).ok_or(said.clone())
    })?;

    match &result.argv[..] {
        _ if !result.succeeded => Err(result.output),
        [program, recipients @ ..] if program.ends_with("/mail") && !recipients.is_empty() => {
            Ok(format!("sent a test mail to {}; check that it arrives", recipients.join(", ")))
        }
        _ => Ok(format!("sent a test alert by {handler}; check that it arrives")),
    }
}

/// Makes a handler's last run in a child process, as the daemon's user.
fn perform(run: &LastRun, program: &str) -> Result<(), String> {
    let owner = owner_of(STATE_FOLDER.as_ref());
    write_private(EARLIER.as_ref(), &run.config, owner)?;

    let mut command = Command::new(program);
    command.args([LAST_RUN, EARLIER]);
    if let Owner::Given { uid, gid } = owner {
        command.uid(uid).gid(gid);
    }
    let (name, addresses) = (&run.name, Vec::from_iter(&run.kept));
    let request =
        json!({ "handler": name.handler, "app": name.app, "names": name.dns, "addresses": addresses });

    match all_output(&mut command, &json::text(&request)) {
        Err(why) if !is_right_already(run) => Err(why),
        _ => Ok(()),
    }
}

/// Whether DNS already has exactly the addresses to keep, or none at all. A failed run then does not matter. It may
/// have failed because the new token has no access to that name.
fn is_right_already(run: &LastRun) -> bool {
    let Ok((config, _)) = files::load_parts(EARLIER.as_ref()) else { return false };
    let managed = lookup::managed(&config).into_iter().find(|managed| managed.name == run.name.dns);

    managed.and_then(|managed| DnsClient::default().look_up(&managed)).is_some_and(|answer| {
        answer.addresses.is_empty() || BTreeSet::from_iter(&answer.addresses).into_iter().eq(run.kept.keys())
    })
}

/// The owner of a folder, or this process's user if the folder is missing.
fn owner_of(folder: &Path) -> Owner {
    fs::metadata(folder)
        .map_or(Owner::ThisProcess, |found| Owner::Given { uid: found.uid(), gid: found.gid() })
}

/// Writes `entries` to `path` as JSON, or removes the file if there are none.
fn write_note(path: &str, entries: &[impl Serialize]) -> Result<(), String> {
    if entries.is_empty() {
        let _ = fs::remove_file(path);
        return Ok(());
    }
    let text = json::text(&entries);
    if read_text(path.as_ref()).as_ref() == Ok(&text) {
        Ok(())
    } else {
        write_private(path.as_ref(), &text, Owner::ThisProcess)
    }
}

/// Writes a private file. It replaces the file instead of overwriting it, because the undo keeps a link to the old one.
fn write_private(path: &Path, text: &str, owner: Owner) -> Result<(), String> {
    let created = DirBuilder::new().recursive(true).mode(0o700).create(path.parent().unwrap_or(path));
    let written =
        created.and_then(|()| Replacement::of(path, Access::Private).owned_by(owner).write(text.as_bytes()));
    written.map_err(|error| format!("cannot write {}: {}", path.display(), files::reason(&error)))
}
