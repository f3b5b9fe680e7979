//! Runs the operator's `role_command`, which restarts the application so that it reads the data that copies have brought.

use std::fs::{self, File};
use std::path::PathBuf;
use std::process::{Child, Stdio};

use super::disk;
use super::site::StandbyApp;
use crate::safety::ranking::position::Stage;
use crate::safety::role::COMMAND_TIME_MAX;
use crate::tools::host::program;

/// The exit code of `timeout` if the time is up.
const TIMED_OUT: i32 = 124;

/// An app's command that has been started.
struct RunningCommand {
    child: Child,
    log_path: PathBuf,
}

/// Runs the app's command, if it has one. `role` is what this server is about to be: `primary`, or a `standby` that serves.
pub fn run(site: &StandbyApp<'_>, role: &str) -> Result<(), String> {
    start(site, role)?.map_or(Ok(()), RunningCommand::wait)
}

/// Keeps other processes from running an app's command while it lives.
pub struct CommandLock(Option<File>);

impl CommandLock {
    /// Waits for a run that is under way. A broken disk gives no lock, and the application still follows its role.
    pub fn take(site: &StandbyApp<'_>) -> Self {
        let file = site.policy.role_command().and_then(|_| {
            let _ = fs::create_dir_all(site.folder());
            File::create(site.folder().join("role-command.lock")).ok()
        });
        Self(file.filter(|file| file.lock().is_ok()))
    }

    /// Lets a standby run its command during `wait`, so that an open question does not keep it from serving.
    pub fn released_during<T>(&self, wait: impl FnOnce() -> T) -> T {
        let _ = self.0.as_ref().map(File::unlock);
        let result = wait();
        let _ = self.0.as_ref().map(File::lock);
        result
    }
}

/// Runs the commands of the apps whose standby is about to serve. Returns a line for each that has failed.
///
/// They run side by side, so that their time limits do not add up.
pub fn run_due<'a>(sites: impl Iterator<Item = StandbyApp<'a>>) -> String {
    let mut started = Vec::new();
    for site in sites.filter(is_due) {
        let lock = CommandLock::take(&site);
        // A promotion that held the lock may have made this server the primary.
        if is_due(&site) {
            started.push((site.app, start(&site, "standby"), lock));
        }
    }

    let mut failures = Vec::new();
    for (app, command, _lock) in started {
        if let Err(why) = command.and_then(|command| command.map_or(Ok(()), RunningCommand::wait)) {
            failures.push(format!("{app}: {why}"));
        }
    }
    failures.join("\n")
}

fn is_due(site: &StandbyApp<'_>) -> bool {
    site.daemon().role().is_ok_and(|role| role.stage == Stage::Restarting)
}

fn start(site: &StandbyApp<'_>, role: &str) -> Result<Option<RunningCommand>, String> {
    let Some(line) = site.policy.role_command() else { return Ok(None) };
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
        Err(_) => command.stdout(Stdio::null()).stderr(Stdio::null()),
    };

    let child = command.spawn().map_err(|error| program::not_started(&command, &error))?;
    Ok(Some(RunningCommand { child, log_path }))
}

impl RunningCommand {
    fn wait(mut self) -> Result<(), String> {
        let status = self.child.wait().map_err(|error| format!("\"role_command\": {error}"))?;
        match status.code() {
            Some(0) => Ok(()),
            Some(TIMED_OUT) => {
                Err(format!("\"role_command\" has not ended within {} s", COMMAND_TIME_MAX.as_secs()))
            }
            _ => {
                let said = fs::read(&self.log_path).map_err(disk::error(&self.log_path));
                let cause = program::cause(&said.unwrap_or_else(String::into_bytes));
                Err(format!("\"role_command\" has failed: {}", cause.unwrap_or_else(|| status.to_string())))
            }
        }
    }
}
