//! `check-config`: lists all problems in the configuration, or summarises a valid one.
//!
//! It runs on the servers, and also on the operator's workstation, which need not be listed in `nodes`, nor have the programs
//! and the secrets. `summary.rs` makes the usual output, and `effective.rs` that of `--show`.

mod effective;
mod secrets;
mod summary;
#[cfg(test)]
mod tests;

use std::os::unix::fs::MetadataExt;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};

use rustix::process::geteuid;

use super::{advice, copy_lists, unused_keys};
use crate::config::{self, Config, Problem};
use crate::driver::children::trampoline;
use crate::driver::disk::files::{self, LoadError, LoadErrorKind};
use crate::driver::disk::paths::CONFIG_DEFAULT;
use crate::driver::disk::statefile::StateFile;
use crate::driver::os::exit::{CONFIGURATION, DONE};
use crate::text::typed;
pub use secrets::{LIST, list, stand_in};

/// Validates the file, its permissions and its programs. Returns the output and the exit code.
///
/// With `show`, the output is the effective configuration as JSON, without secrets.
pub fn check_config(path: &Path, show: bool) -> (String, u8) {
    let (mut config, mut problems) = match load(path) {
        Ok(loaded) => loaded,
        Err(error) => return (error_text(error), CONFIGURATION),
    };
    add_notes(&mut config, path);
    // The daemon does not start if the state path names something other than a file.
    let state = StateFile::new(Path::new(&*config.state).into()).problem();
    problems.extend(state.map(|text| Problem::unplaced("", text)));

    if !problems.is_empty() {
        let error = LoadError { path: path.into(), kind: LoadErrorKind::Problems(problems) };
        return (error_text(error) + &summary::warnings(&config.notes), CONFIGURATION);
    }
    if show {
        return match effective::json(path, &config.agent.membership.node) {
            Some(text) => (text + "\n", DONE),
            None => (format!("picored: {}: changed while it was read\n", path.display()), CONFIGURATION),
        };
    }
    (summary::text(path, &config), DONE)
}

/// Loads the file. Returns it with the problems that do not stop the parser, such as wrong permissions or a missing program.
fn load(path: &Path) -> Result<(Config, Vec<Problem>), LoadError> {
    // The first attempt makes up the content of any file of secrets that this machine lacks. On a workstation, that is
    // the result. On a server, the file is loaded again with the real secrets, as the daemon would load it.
    let first_attempt = files::load_parts_from(path, &|secret| secrets::read_or_make_up(path, secret));
    // `unlisted` is set if `nodes` does not list this machine, and holds the complaint about that.
    let is_workstation = match &first_attempt {
        Ok((config, _)) => config.unlisted.is_some() && !is_on_server(path, config),
        Err(_) => path != Path::new(CONFIG_DEFAULT),
    };
    // The two lists have the problems with the programs: those that are unsafe, and those that are unusable.
    let (mut config, [mut problems, unusable]) =
        if is_workstation { first_attempt? } else { files::load_parts(path)? };
    problems.extend(unusable);

    // If `nodes` lacks this machine, the other problems are dropped. On a server that lack is the only error, and on a
    // workstation it is only a warning.
    if let Some(unlisted) = config.unlisted.take() {
        problems = Vec::new();
        if is_on_server(path, &config) {
            problems.push(unlisted);
        } else {
            config.notes.push(unlisted);
        }
    }
    Ok((config, problems))
}

/// Whether this machine is one of the servers, and not the operator's workstation.
fn is_on_server(path: &Path, config: &Config) -> bool {
    path == Path::new(CONFIG_DEFAULT) || Path::new(&*config.control).exists()
}

/// The message for a file that cannot be loaded. A very long path is shortened.
fn error_text(error: LoadError) -> String {
    format!("{}\n", LoadError { path: typed(&error.path.to_string_lossy()).into(), ..error })
}

/// Adds the warnings that only `check-config` and `doctor` give. `config.notes` already has those that the daemon logs
/// too.
pub fn add_notes(config: &mut Config, path: &Path) {
    config.notes.extend(unused_keys::notes(path));
    config.notes.extend(logs_nowhere(config));
    config.notes.extend(publishes_private(config));
    config.notes.extend(advice::notes(config));
    config.notes.extend(copy_lists::notes(config));
}

/// The warning for a missing `log.file`. The daemon does not give it, because standard error is fine in the foreground.
fn logs_nowhere(config: &Config) -> Option<Problem> {
    let text = "not set: the log goes to standard error, which is discarded under `run --cron`; for cron, set it \
         to \"/var/log/picored.log\"";
    config.log.file.is_none().then_some(Problem::unplaced("log.file", text.into()))
}

/// Detects the gossip address as the daemon would, and warns if a private one would be published.
fn publishes_private(config: &Config) -> Option<Problem> {
    if config.advertise.is_some() {
        return None;
    }
    let found = advice::own_address(config)?;
    let text = config::private_default(&config.agent, found.ip())?;
    Some(Problem::unplaced("publish", format!("{text} (found on this machine)")))
}

/// Runs the check as the user of the daemon at `socket`, because file permissions depend on the user.
pub fn check_for(socket: &Path, path: &Path) -> (String, u8) {
    check_as_owner(socket, path).unwrap_or_else(|| check_config(path, false))
}

/// If this process is root and the daemon is not, runs `check-config` in a child process as the owner of `socket`.
/// Otherwise it returns `None`.
fn check_as_owner(socket: &Path, path: &Path) -> Option<(String, u8)> {
    let owner = socket.metadata().ok().filter(|owner| owner.uid() != 0 && geteuid().is_root())?;
    let mut command = Command::new(trampoline());
    command.args(["check-config", "--config"]).arg(std::path::absolute(path).ok()?);
    let checked = command.uid(owner.uid()).gid(owner.gid()).stderr(Stdio::inherit()).output().ok()?;
    let code = u8::try_from(checked.status.code()?).ok()?;
    Some((String::from_utf8_lossy(&checked.stdout).into_owned(), code))
}
