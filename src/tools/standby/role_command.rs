//! Runs the operator's `role_command`, which restarts the application so that it reads the data that copies have brought.

use std::fs::{self, File};

use super::disk;
use super::site::StandbyApp;
use crate::safety::ranking::position::Stage;
use crate::safety::role::COMMAND_TIME_MAX;
use crate::tools::host::program;

/// The exit code of `timeout` if the time is up.
const TIMED_OUT: i32 = 124;

/// Runs the app's command, if it has one. `role` is what this server is about to be: `primary`, or a `standby` that serves.
pub fn run(site: &StandbyApp<'_>, role: &str) -> Result<(), String> {
    let Some(line) = site.policy.role_command() else { return Ok(()) };
    // `timeout` begins a process group, so what the command leaves running outlives this process. That would keep a pipe open,
    // so the output goes into a file.
    let log_path = site.folder().join("role-command.log");
    let _ = fs::create_dir_all(site.folder());
    let mut command = program::command("timeout");
    command.args([
        "-k",
        "5",
        &COMMAND_TIME_MAX.as_secs().to_string(),
        "sh",
        "-c",
        &format!("umask 022; {line}"),
    ]);
    command.env("PICORED_ROLE", role).env("PICORED_APP", site.app);
    match File::create(&log_path).and_then(|log| Ok((log.try_clone()?, log))) {
        Ok((stdout, stderr)) => command.stdout(stdout).stderr(stderr),
        // A full disk must not keep the application from following its role.
        Err(_) => command.stdout(std::process::Stdio::null()).stderr(std::process::Stdio::null()),
    };

    let status = command.status().map_err(|error| program::not_started(&command, &error))?;
    match status.code() {
        Some(0) => Ok(()),
        Some(TIMED_OUT) => {
            Err(format!("\"role_command\" has not ended within {} s", COMMAND_TIME_MAX.as_secs()))
        }
        _ => {
            let said = fs::read(&log_path).map_err(disk::error(&log_path)).unwrap_or_else(String::into_bytes);
            Err(format!(
                "\"role_command\" has failed: {}",
                program::cause(&said).unwrap_or_else(|| status.to_string())
            ))
        }
    }
}

/// Runs the commands of the apps whose standby is about to serve. Returns a line for each that has failed.
pub fn run_due<'a>(sites: impl Iterator<Item = StandbyApp<'a>>) -> String {
    let due = sites.filter(|site| site.daemon().role().is_ok_and(|role| role.stage == Stage::Restarting));
    let mut failures = Vec::new();
    for site in due {
        failures.extend(run(&site, "standby").err().map(|why| format!("{}: {why}", site.app)));
    }
    failures.join("\n")
}
