//! Builds the command line, environment and input for each kind of child.
//!
//! Every child starts as picored itself, with one of the internal commands that `names.rs` describes. For example, the
//! handler `/bin/notify` starts as `picored __exec -- /bin/notify`. In that role picored is called the *trampoline*: it
//! prepares the process, and then executes the handler.

use core::time::Duration;
use std::ffi::{OsStr, OsString};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::names::{
    AUDIT, CONFIG, COPY, EXEC, HAND_OVER, KEYS, PARSE, READ, RESOLVE, SECRETS, STATE, STORE, UPKEEP, WRITE,
};
use crate::agent::{HandOverJob, HistoryJob, StandbyJob, UpkeepJob};
use crate::check::attempt::Target;
use crate::check::{https, version};
use crate::config::keys;
use crate::delivery::Run;
use crate::driver::disk::files::PATH;
use crate::driver::disk::paths::HISTORY;
use crate::driver::disk::statefile::StateFile;
use crate::wire::crypt::KeyRing;

/// The arguments, environment and input of a child.
pub struct ChildCommand<'a> {
    /// The arguments for picored itself, through which every child starts (see [`trampoline`]).
    args: Vec<OsString>,
    env: &'a [(Box<str>, Box<str>)],
    pub stdin: Vec<u8>,
}

impl<'a> ChildCommand<'a> {
    /// Builds the command for one run of a handler, and takes the run's input.
    pub fn run(run: &'a mut Run) -> Self {
        let stdin = core::mem::take(&mut run.stdin);
        Self { args: exec_args(run.user.as_deref(), &run.argv), env: &run.env, stdin }
    }

    /// Converts this to a process that is ready to be spawned, with a clean environment.
    pub(in crate::driver) fn command(&self, trampoline: &Path) -> Command {
        let mut command = Command::new(trampoline);
        command.arg0("picored").args(&self.args);
        command.env_clear().env("PATH", PATH).env("LANG", "C");
        // A member's name may contain a NUL, but a variable may not. Such a member must not stop handlers from running.
        command.envs(self.env.iter().map(|(name, value)| (&**name, value.replace('\0', "\u{fffd}"))));
        command
    }

    /// Builds the command for one attempt of a check. Returns `None` for a target that needs no child, such as plain
    /// HTTP. `trusted` has the certificate chains that earlier HTTPS checks have verified.
    pub fn check(target: &'a Target, timeout: Duration, trusted: &https::Trusted) -> Option<Self> {
        let mut stdin = Vec::new();
        let mut args = match target {
            // The check that prints a file's digest is an internal command, so no other program is executed.
            Target::Exec(exec) if *exec.argv[0] == *version::READ_FILE => {
                return Some(Self::internal(&[&version::READ_FILE, &&*exec.argv[1]], String::new()));
            }
            Target::Exec(exec) => exec_args(None, &exec.argv),
            Target::Http(http) => {
                stdin = https::request(http, http.tls.as_deref()?, timeout, trusted);
                exec_args(None, &[https::PROGRAM.into()])
            }
            _ => return None,
        };
        // The option goes right after `__exec`.
        args.insert(1, "--check".into());
        Some(Self { args, env: &[], stdin })
    }

    /// Builds one of picored's internal commands.
    fn internal(args: &[&dyn AsRef<OsStr>], stdin: String) -> Self {
        Self { args: args.iter().map(OsString::from).collect(), env: &[], stdin: stdin.into_bytes() }
    }

    /// Builds the command that looks up the addresses of `host`.
    pub fn resolve(host: &str) -> Self {
        Self::internal(&[&RESOLVE, &host], String::new())
    }

    /// Builds the command that loads the configuration at start-up.
    pub fn parse_config(path: &Path) -> Self {
        Self::internal(&[&PARSE, &CONFIG, &path], String::new())
    }

    /// Builds the command that parses `text`, the content of the state file, at start-up.
    pub fn parse_state(text: &str) -> Self {
        Self::internal(&[&PARSE, &STATE, &text.len().to_string()], text.into())
    }

    /// Builds the command that loads the configuration for a reload (see [`READ`]). `open_log` is the log file in use,
    /// or empty. The child compares `build`, which identifies the daemon's build, with the program at `trampoline`.
    pub fn read(config: &Path, open_log: &str, trampoline: &Path, build: &str) -> Self {
        Self::internal(&[&STORE, &READ, &config, &open_log, &trampoline, &build], String::new())
    }

    /// Builds the command that reads a handler's `env_file`.
    pub fn secrets(path: &str) -> Self {
        Self::internal(&[&STORE, &SECRETS, &path], String::new())
    }

    /// Builds the command that writes `ring` to the key file. `known` is what the file should contain now.
    pub fn keys(path: &str, ring: &KeyRing, known: &KeyRing) -> Self {
        Self::internal(&[&STORE, &KEYS, &path], [keys::file_text(ring), keys::file_text(known)].join("\0"))
    }

    /// Builds the command that updates the history of uptime, or answers a peer's request for it.
    pub fn history(job: HistoryJob, config: &Path, input: String) -> Self {
        let step = if job == HistoryJob::Write { WRITE } else { "answer" };
        Self::internal(&[&STORE, &HISTORY, &step, &config], input)
    }

    /// Builds the command that asks the name servers for their records, to compare those with the published sets.
    pub fn audit(config: &Path, questions: String) -> Self {
        Self::internal(&[&AUDIT, &config], questions)
    }

    /// Builds the command that tests the hand-over, or writes its marks.
    pub fn hand_over(job: HandOverJob, config: &Path, input: String) -> Self {
        Self::internal(&[&HAND_OVER, &job.as_str(), &config], input)
    }

    /// Builds the command for a task of a standby or its primary, such as copying the data.
    pub fn standby(job: StandbyJob, config: &Path) -> Self {
        Self::internal(&[&COPY, &job.as_str(), &config], String::new())
    }

    /// Builds the command that looks for this server's new address, or updates the web server's files.
    pub fn upkeep(job: UpkeepJob, config: &Path, input: String) -> Self {
        Self::internal(&[&UPKEEP, &job.as_str(), &config], input)
    }

    /// Builds the command that writes `text` to the state file.
    pub fn store(state: &StateFile, text: String) -> Self {
        let daemon = std::process::id().to_string();
        let length = text.len().to_string();
        Self::internal(&[&STORE, &daemon, &length, &state.is_unread().to_string(), &state.path()], text)
    }
}

/// The arguments of [`EXEC`] for this program.
fn exec_args(user: Option<&str>, argv: &[Box<str>]) -> Vec<OsString> {
    let user_option = user.into_iter().flat_map(|user| ["--user", user]);
    let program_and_args = argv.iter().map(|arg| &**arg);
    let args = core::iter::once(EXEC).chain(user_option).chain(["--"]).chain(program_and_args);
    args.map(OsString::from).collect()
}

/// Builds a subcommand of [`STORE`] for a child that its caller starts and reaps itself, outside the event loop's table
/// of children.
pub(in crate::driver) fn store_command(trampoline: &Path, subcommand: &str) -> Command {
    let mut command = Command::new(trampoline);
    command.arg0("picored").env_clear().args([STORE, subcommand]);
    command
}

/// Returns the path of the running program, through which all children start.
pub fn trampoline() -> PathBuf {
    // The link names the running program even if its file was replaced or removed by an upgrade.
    let link = Path::new("/proc/self/exe");
    if std::fs::metadata(link).is_ok() {
        return link.to_owned();
    }
    std::env::current_exe().unwrap_or_else(|_| std::env::args_os().next().unwrap_or_default().into())
}
