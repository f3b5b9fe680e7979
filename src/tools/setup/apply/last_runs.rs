//! Makes the *last runs* of a set-up: one more run of an old handler, for a DNS name that the new file no longer has.
//!
//! For example, the new file drops both the name old.example.com and the server par1. The daemon no longer updates that name,
//! so par1's address would stay there for ever. The last run takes it out, with the old configuration.

use core::time::Duration;
use std::collections::BTreeSet;
use std::os::unix::process::CommandExt;
use std::process::Command;

use serde_json::json;

use super::StepReport;
use super::notes::{owner_of, write_note, write_private};
use crate::driver::disk::files;
use crate::encoding::json;
use crate::tools::host::file::Owner;
use crate::tools::host::program::all_output;
use crate::tools::lookup::{self, DnsClient};
use crate::tools::setup::daemon::retry;
use crate::tools::setup::facts::{LAST_RUNS, LastRun, listed};
use crate::tools::setup::last_run::LAST_RUN;
use crate::tools::setup::plan::work::Work;

/// Where the old configuration is written, so that a handler's last run can load it.
const OLD_CONFIG: &str = "/etc/picored/.deploy/earlier.json";
/// The daemon's state folder. Its owner is the user that picored runs as.
const STATE_FOLDER: &str = "/var/lib/picored";
/// For how long failed runs are retried.
const LAST_RUN_PATIENCE: Duration = Duration::from_secs(15);
/// The pause before failed runs are retried.
const LAST_RUN_PAUSE: Duration = Duration::from_secs(7);

/// Runs the old handlers once more for the DNS names that the new file no longer has. `work` is the set-up's plan for
/// this server. A run that fails is noted in the file [`LAST_RUNS`], so that the next set-up tries it again.
pub fn finish_names(work: &Work) -> Result<StepReport, String> {
    let mut left = work.last_runs.clone();
    let mut done = StepReport::default();

    let _ = retry(LAST_RUN_PATIENCE, || {
        // Faults are left from the previous attempt, so this is a retry. They are dropped, because only those of the
        // last attempt are reported.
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

/// Makes a handler's last run in a child process, as the daemon's user.
fn perform(run: &LastRun, program: &str) -> Result<(), String> {
    let owner = owner_of(STATE_FOLDER.as_ref());
    // `run.config` is the text of the old file, and `run.kept` has the addresses that the name is to keep.
    write_private(OLD_CONFIG.as_ref(), &run.config, owner)?;

    let mut command = Command::new(program);
    command.args([LAST_RUN, OLD_CONFIG]);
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
    let Ok((config, _)) = files::load_parts(OLD_CONFIG.as_ref()) else { return false };
    let managed = lookup::managed(&config).into_iter().find(|managed| managed.name == run.name.dns);

    managed.and_then(|managed| DnsClient::default().look_up(&managed)).is_some_and(|answer| {
        answer.addresses.is_empty() || BTreeSet::from_iter(&answer.addresses).into_iter().eq(run.kept.keys())
    })
}
